/**
 * Estimates whether the other members have room for the copies of any one machine. It reads only the counts of the groups of pins, so the
 * pins of a Kubo are taken to be of equal size. Its garbage counts as part of them.
 */
import type { Capacity } from '../../../src/types.ts'
import type { Candidate } from '../../placement/allocator.ts'
import { bytesWithoutRoom, type CountedGroup, groupsByKubo, kuboKeyOf, pinsIn, roomForMoves } from '../../placement/move-estimates.ts'
import { isKuboUp } from '../../reports/availability.ts'

export type ReplacementRoom = Pick<Capacity, 'missingBytes' | 'hardestToReplace'>

/** The failure of each member costs a pass over its groups, and fifty members have up to 20,000 groups. */
const triedMax = 5

/** @returns no fields if that is not known, or if every pin is on all machines, so that nothing would move */
export function roomForReplacement(members: readonly Candidate[], groups: readonly CountedGroup[]): ReplacementRoom {
  const staying = members.filter(({ isDraining, isLeaving }) => !isDraining && !isLeaving)
  if (!isAtRest(staying, groups)) return {}
  const byKubo = groupsByKubo(groups, staying)
  const kubos = [...byKubo.values()]
  const movable = new Set(groups.filter(group => group.allocations.length > 0 && kubos.some(held => !held.has(group))))
  if (movable.size === 0) return {}
  const heldBy = (member: Candidate): Iterable<CountedGroup> => byKubo.get(kuboKeyOf(member)) ?? []
  const failures = likelyHardest(staying, member => pinsIn(heldBy(member))).map(member => {
    const held = [...heldBy(member)]
    const moving = held.filter(group => movable.has(group))
    const missingIfSharedBy = (pins: number): number => {
      const bytesEach = (member.usedBytes ?? 0) / pins
      const moves = moving.map(({ allocations, count }) => ({ holders: allocations, copies: count, bytesEach }))
      return bytesWithoutRoom(moves, members)
    }
    const missingBytes = missingIfSharedBy(pinsIn(held))
    // The pins that move may be much larger than those that stay, so there is surely room only if there is for the whole repository.
    return { id: member.id, missingBytes, isDoubtful: moving.length < held.length && missingIfSharedBy(pinsIn(moving)) > 0 }
  })
  const worst = failures.reduce((one, other) => (other.missingBytes > one.missingBytes ? other : one))
  if (worst.missingBytes > 0) return { missingBytes: worst.missingBytes, hardestToReplace: worst.id }
  return failures.some(({ isDoubtful }) => isDoubtful) ? {} : { missingBytes: 0 }
}

/** The largest members, whose copies and room would both be gone, and those with the largest pins. They keep their order. */
function likelyHardest(members: readonly Candidate[], pinsOf: (member: Candidate) => number): readonly Candidate[] {
  const topBy = (bytesOf: (member: Candidate) => number, count: number): readonly Candidate[] => {
    const ranked = members.map(member => ({ member, bytes: bytesOf(member) })).sort((a, b) => b.bytes - a.bytes)
    return ranked.slice(0, count).map(({ member }) => member)
  }
  const largest = topBy(member => (member.usedBytes ?? 0) + roomForMoves(member), triedMax)
  const withLargestPins = topBy(member => (member.usedBytes ?? 0) / Math.max(1, pinsOf(member)), 2)
  return members.filter(member => largest.includes(member) || withLargestPins.includes(member))
}

/** Whether all sizes are known, and no outage, drain or removal is about to use up an unknown part of the room. */
function isAtRest(staying: readonly Candidate[], groups: readonly CountedGroup[]): boolean {
  const ids = new Set(staying.map(({ id }) => id))
  return (
    staying.every(member => isKuboUp(member) && member.freeBytes !== null && member.usedBytes !== undefined) &&
    groups.every(({ allocations }) => allocations.every(id => ids.has(id)))
  )
}
