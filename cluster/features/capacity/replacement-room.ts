/**
 * Estimates whether the other members have room for the copies of any one machine. It reads only the counts of the groups of pins, so the
 * pins of a Kubo are taken to be of equal size. Its garbage counts as part of them.
 */
import type { Capacity } from '../../../src/types.ts'
import type { Candidate } from '../../placement/allocator.ts'
import { bytesWithoutRoom, type CountedGroup, groupsByKubo, kuboKeyOf, pinsIn } from '../../placement/move-estimates.ts'
import { isKuboUp } from '../../reports/availability.ts'

export type ReplacementRoom = Pick<Capacity, 'missingBytes' | 'hardestToReplace'>

/** @returns no fields if that is not known, or if every pin is on all machines, so that nothing would move */
export function roomForReplacement(members: readonly Candidate[], groups: readonly CountedGroup[]): ReplacementRoom {
  const staying = members.filter(({ isDraining, isLeaving }) => !isDraining && !isLeaving)
  if (!isAtRest(staying, groups)) return {}
  const byKubo = groupsByKubo(groups, staying)
  const kubos = [...byKubo.values()]
  const movable = new Set(groups.filter(group => group.allocations.length > 0 && kubos.some(held => !held.has(group))))
  if (movable.size === 0) return {}
  const failures = staying.map(member => {
    const held = [...(byKubo.get(kuboKeyOf(member)) ?? [])]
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

/** Whether all sizes are known, and no outage, drain or removal is about to use up an unknown part of the room. */
function isAtRest(staying: readonly Candidate[], groups: readonly CountedGroup[]): boolean {
  const ids = new Set(staying.map(({ id }) => id))
  return (
    staying.every(member => isKuboUp(member) && member.freeBytes !== null && member.usedBytes !== undefined) &&
    groups.every(({ allocations }) => allocations.every(id => ids.has(id)))
  )
}
