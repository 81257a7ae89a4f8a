/** When disks differ enough for an automatic balance, and which of them may give. This is pure. */
import type { PeerId } from '../../../src/types.ts'
import { type Candidate, isInService } from '../../placement/allocator.ts'
import { kuboKeyOf } from '../../placement/move-estimates.ts'
import type { PinGroups } from '../../state/indexes/pin-groups.ts'
import { levelOf } from './balance-plan.ts'
import type { Disk } from './balance-table.ts'

/** A balance ends within 5 points, so these gaps do not come back by themselves. From `crowded` on, the smaller one counts. */
const gaps = { roomy: 0.2, crowded: 0.1 } as const
export const crowdedShare = 0.6
/** A collection reads all pins, so a member runs none for another's sake unless it is likely to free this share. */
const garbageShareMin = 0.1

export function isFarAbove(share: number, emptiestShare: number): boolean {
  return share - emptiestShare > (share >= crowdedShare ? gaps.crowded : gaps.roomy)
}

export function areFarApart(disks: readonly Disk[]): boolean {
  const shares = disks.map(({ usedBytes, capacityBytes }) => usedBytes / capacityBytes)
  return disks.length > 1 && isFarAbove(Math.max(...shares), Math.min(...shares))
}

/** The used share that a member reports, with garbage. `undefined` if it takes no part in a balance. */
export function reportedShareOf(member: Candidate): number | undefined {
  const { usedBytes, totalBytes, freeBytes } = member
  return isInService(member) && freeBytes !== null && usedBytes !== undefined && totalBytes ? usedBytes / totalBytes : undefined
}

/** Whether a member's garbage keeps it from taking enough copies from a crowded one. All are shares of the space. */
export function hidesRoom({ used, garbage }: { readonly used: number; readonly garbage: number }, fullestPinned: number): boolean {
  return garbage >= garbageShareMin && fullestPinned >= crowdedShare && isFarAbove(fullestPinned, used - garbage)
}

/**
 * The emptiest member, if `member` reports far more than that, and has pins that are not on every peer. This reads no pin.
 * @param garbageShareOf what is likely to be garbage at another member
 */
export function muchEmptierThan(
  member: Candidate,
  { members, groups }: { readonly members: readonly Candidate[]; readonly groups: Pick<PinGroups, 'count'> },
  garbageShareOf: (peer: PeerId) => number = () => 0
): Candidate | undefined {
  const shareOf = (one: Candidate): number => (reportedShareOf(one) ?? Number.POSITIVE_INFINITY) - garbageShareOf(one.id)
  const [emptiest] = members.filter(one => kuboKeyOf(one) !== kuboKeyOf(member)).sort((one, other) => shareOf(one) - shareOf(other))
  if (emptiest === undefined || !isFarAbove(reportedShareOf(member) ?? 0, shareOf(emptiest))) return undefined
  return groups.count(({ allocations }) => allocations.includes(member.id) && allocations.length < members.length) > 0
    ? emptiest
    : undefined
}

/** The figures of the members that pins fill far more than the emptiest disk. Any other may be a taker, and so counts with all that it has. */
export function ofFullest(disks: readonly Disk[], pinnedBytes: ReadonlyMap<PeerId, number>): ReadonlyMap<PeerId, number> {
  const emptiest = Math.min(...disks.map(({ usedBytes, capacityBytes }) => usedBytes / capacityBytes))
  const fullest = disks.filter(({ peer, usedBytes, garbageBytes, capacityBytes }) =>
    isFarAbove(Math.min(usedBytes + garbageBytes, pinnedBytes.get(peer) ?? 0) / capacityBytes, emptiest)
  )
  return new Map(fullest.map(({ peer }) => [peer, pinnedBytes.get(peer) ?? 0]))
}

/**
 * The disks, with all that a member has not shown to be in use counted as garbage. That figure also replaces the garbage of the last
 * balance, which may have been collected unnoticed. Disks without such a figure stay as they are.
 */
export function withPinnedBytes(disks: readonly Disk[], pinnedBytes: ReadonlyMap<PeerId, number>): readonly Disk[] {
  return disks.map(disk => {
    const repoBytes = disk.usedBytes + disk.garbageBytes
    const usedBytes = Math.min(repoBytes, Math.round(pinnedBytes.get(disk.peer) ?? disk.usedBytes))
    return { ...disk, usedBytes, garbageBytes: repoBytes - usedBytes }
  })
}

/**
 * Leaves out the disks that would give although their members have not shown that pins fill them, and those that would take although only
 * a lower bound of their use is known.
 */
export function withProvenGivers(disks: readonly Disk[], proven: ReadonlySet<PeerId>): readonly Disk[] {
  const level = levelOf(disks)
  const gives = ({ usedBytes, capacityBytes }: Disk): boolean => usedBytes / capacityBytes > level
  // Leaving these out lowers the level, so they come first.
  const unproven = disks.filter(disk => gives(disk) && !proven.has(disk.peer))
  const leftOut = unproven.length > 0 ? unproven : disks.filter(disk => !gives(disk) && proven.has(disk.peer) && disk.garbageBytes > 0)
  const kept = disks.filter(disk => !leftOut.includes(disk))
  return leftOut.length === 0 ? disks : withProvenGivers(kept, proven)
}
