/**
 * The one model of a member's space. Admission, placement, repair, plans and `health` compare the free space with the same thresholds.
 *
 * A Kubo's *total* is what it may store: `Datastore.StorageMax`, or less if its disk ends sooner. The last part of that is a *reserve*,
 * which nothing new may use. The rest is *usable*, and what is free of it is the member's *room*. Garbage counts as used, because Kubo
 * cannot tell it from pins without reading them all. If the blocks or the inodes of the disk end sooner than Kubo's count of bytes says,
 * the same share of the total counts as used (`disk-usage.ts`).
 */

/** What a member reports of its space. The total and the limit are absent until its Kubo has answered. */
export interface ReportedSpace {
  /** Bytes that its Kubo can still store, with the reserve, and without what running pins will take. 0 if it is full, `null` if unknown. */
  readonly freeBytes: number | null
  /** `Datastore.StorageMax`. */
  readonly maxBytes?: number | undefined
  readonly totalBytes?: number | undefined
}

/**
 * The thresholds, in the order in which a filling Kubo reaches them.
 *
 * | threshold | from there on |
 * |---|---|
 * | `crowded` | reads leave no copies of distant pins, and a lost member gets its pins back when it returns |
 * | `short` | garbage is worth collecting, and reads go to the holders |
 * | `nearly full` | `health` warns |
 * | `moves stop` | no repair, drain or balance brings a pin here, so that the last room is left to clients |
 * | `full` | uploads and new pins go elsewhere, or fail |
 */
export type Threshold = 'crowded' | 'short' | 'nearly full' | 'moves stop' | 'full'

/** The room that is left at each threshold, as a share of the usable space. */
const roomShares = { crowded: 0.4, short: 0.25, 'moves stop': 0.05, full: 0 } as const
/** The free space at `nearly full`, as a share of the total. */
const nearlyFullShare = 0.1
/** On a small disk, a high `Datastore.StorageMax` raises the reserve up to `smallDiskBytes`, which is that of Kubo's default limit. */
const reserve = { share: 0.01, smallDiskBytes: 100e6, bytesMax: 1 << 30 } as const

/** Pins are still being fetched when a Kubo becomes full, and a disk without a free byte can damage a repository. */
export function reserveOf({ maxBytes = 0, totalBytes = maxBytes }: Omit<ReportedSpace, 'freeBytes'>): number {
  return Math.min(reserve.bytesMax, reserve.share * maxBytes, Math.max(reserve.smallDiskBytes, reserve.share * totalBytes))
}

/** The bytes that fit until the member reaches `threshold`. Negative beyond it, and `null` if its free space is unknown. */
export function roomUntil(threshold: Threshold, space: ReportedSpace): number | null {
  return space.freeBytes === null ? null : space.freeBytes - freeBytesAt(threshold, space)
}

/** A member whose free space is unknown has reached no threshold, and has no room either. */
export function hasReached(threshold: Threshold, space: ReportedSpace): boolean {
  return (roomUntil(threshold, space) ?? 1) <= 0
}

/** The free bytes that a member reports at the moment when it reaches `threshold`. */
export function freeBytesAt(threshold: Threshold, space: Omit<ReportedSpace, 'freeBytes'>): number {
  const { maxBytes = 0, totalBytes = maxBytes } = space
  const reserveBytes = reserveOf(space)
  if (threshold !== 'nearly full') return reserveBytes + roomShares[threshold] * Math.max(0, totalBytes - reserveBytes)
  // The reserve of a very small disk is more than a tenth, and the warning must come before it.
  return Math.max(freeBytesAt('moves stop', space), nearlyFullShare * totalBytes)
}
