/** Estimates the size of copies that move, and whether the other members have room for them. Plans and `status` share it. */
import type { PeerId } from '../../src/types.ts'
import { afterCollection, reasons, unavailabilityOf } from '../reports/availability.ts'
import { roomUntil } from '../reports/member-space.ts'
import type { PinGroup } from '../state/indexes/pin-groups.ts'
import type { Candidate } from './allocator.ts'

export type CountedGroup = Pick<PinGroup, 'type' | 'allocations' | 'count'>

/** Copies of equal size that need a new holder, which is none of `holders`. */
export interface Moves {
  readonly holders: readonly PeerId[]
  readonly copies: number
  readonly bytesEach: number
}

/** Members that share a Kubo share its space, and have the same key. */
export function kuboKeyOf({ id, kuboId }: Candidate): string {
  return kuboId ?? id
}

/** One member for each Kubo that takes new copies, or would if it were not full. */
export function takersAmong(members: readonly Candidate[]): readonly Candidate[] {
  const able = members.filter(member => {
    const reason = unavailabilityOf(afterCollection(member))
    return !member.isLost && (reason === undefined || reason === reasons.full)
  })
  return [...new Map(able.map(member => [kuboKeyOf(member), member])).values()]
}

/** The bytes that moves may still bring to a member. */
export function roomForMoves(member: Candidate): number {
  return Math.max(0, roomUntil('moves stop', member) ?? 0)
}

/** The groups of pins that each Kubo holds, by {@link kuboKeyOf}. */
export function groupsByKubo(
  groups: Iterable<CountedGroup>,
  members: readonly Candidate[]
): ReadonlyMap<string, ReadonlySet<CountedGroup>> {
  const byKubo = new Map(members.map(member => [kuboKeyOf(member), new Set<CountedGroup>()]))
  const byMember = new Map(members.map(member => [member.id, byKubo.get(kuboKeyOf(member))]))
  for (const group of groups) {
    if (group.type === 'meta-pin') continue
    for (const id of group.allocations.length === 0 ? byMember.keys() : group.allocations) byMember.get(id)?.add(group)
  }
  return byKubo
}

export function pinsIn(groups: Iterable<CountedGroup>): number {
  return Iterator.from(groups).reduce((sum, { count }) => sum + count, 0)
}

/** The bytes of these moves that find no room. As in placement, the members that may take a copy share it in proportion to their room. */
export function bytesWithoutRoom(all: readonly Moves[], members: readonly Candidate[]): number {
  const byKubo = new Map(takersAmong(members).map(taker => [kuboKeyOf(taker), { roomBytes: roomForMoves(taker) }]))
  const byMember = new Map(members.map(member => [member.id, byKubo.get(kuboKeyOf(member))]))
  const disks = [...byKubo.values()]
  let missingBytes = 0
  // The copies with the least choice go first.
  for (const { holders, copies, bytesEach } of all.toSorted((a, b) => b.holders.length - a.holders.length || b.bytesEach - a.bytesEach)) {
    const held = holders.map(id => byMember.get(id))
    const possible = disks.filter(disk => disk.roomBytes > bytesEach && !held.includes(disk))
    const roomBytes = possible.reduce((sum, disk) => sum + disk.roomBytes, 0)
    const placedBytes = Math.min(roomBytes, copies * bytesEach)
    for (const disk of possible) disk.roomBytes *= 1 - placedBytes / roomBytes
    missingBytes += copies * bytesEach - placedBytes
  }
  return Math.round(missingBytes)
}
