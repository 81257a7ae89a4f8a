/**
 * Whether the blocks or the inodes of a Kubo's disk run out before its count of bytes says so. This is pure.
 *
 * Kubo's default datastore keeps each block in a file. That takes an inode and at least 4 KiB, of which Kubo counts nothing. Each share
 * here is Kubo's part of what it has and what is still free. So on a disk of its own the shares are those of `df` and `df -i`, and other
 * programs' files only make the disk smaller.
 */
import type { InodeSupply } from '../tracker/space-guard.ts'

/** What the peer sees of a disk that is mounted on its own machine. */
export interface SeenDisk {
  readonly usedBytes: number
  /** `null` if the file system has no fixed number of inodes. */
  readonly inodes: { readonly used: number; readonly free: number } | null
}

export interface DiskFacts {
  /** Kubo's count, and its limit. */
  readonly repoBytes: number
  readonly maxBytes: number
  readonly freeBytes: number
  /** The blocks in Kubo. Infinite if they are not counted, which on a disk that is seen gives an upper bound. */
  readonly objects: number
  /** The magic number of `statfs`. */
  readonly fileSystem: number
  readonly seen: SeenDisk | undefined
  /** What Kubo has, as a share of what it had when a write failed for lack of space, although bytes were free. */
  readonly shareOfFailure: number | undefined
}

export interface Scarcity {
  readonly resource: 'blocks' | 'inodes'
  /** From 0 to 1. */
  readonly usedShare: number
  /** What Kubo may take of its disk. */
  readonly totalBytes: number
  readonly isEstimate: boolean
  /** The limit is known only from a failed write, so `resource` is a guess. */
  readonly hasWriteFailed?: boolean
}

export const ext4 = 0xef53
/** A file wastes less than this at its end. */
const blockBytes = 4_096
/** Smaller blocks use up the inodes of a default ext4 before its bytes. */
const smallBlockBytes = 16_384
/** The folders over which flatfs spreads its files, and about the other files of a repository. */
const layout = { foldersMax: 1_024, otherFiles: 30 } as const
/** The defaults of `mke2fs`, by the size of the disk. */
const ext4Ratios = [
  { belowBytes: 2 ** 29, bytesPerInode: 4_096 },
  { belowBytes: 2 ** 42, bytesPerInode: 16_384 },
  { belowBytes: 2 ** 44, bytesPerInode: 32_768 },
  { belowBytes: Number.POSITIVE_INFINITY, bytesPerInode: 65_536 }
] as const
/**
 * An estimate never makes a member full, because only further writes can show that it was wrong. An assumed limit reaches `nearly full`,
 * and one at which a write has failed reaches `moves stop`.
 */
const estimatedShareMax = { assumed: 0.92, failed: 0.97 } as const
/** Large files waste up to 1.6 % of their blocks, and that should not change what the members report. */
const differenceMin = 0.02
const inodeReserve = { share: 0.01, min: 16, max: 65_536 } as const
/** More inodes than this do not end between two polls. */
const ampleInodes = 250_000

/** `undefined` if Kubo's own count is about right. */
export function scarcityOf(facts: DiskFacts): Scarcity | undefined {
  const { repoBytes, maxBytes, freeBytes, objects, seen, shareOfFailure = 0 } = facts
  const takenBytes = Math.min(repoBytes + objects * blockBytes, seen?.usedBytes ?? Number.POSITIVE_INFINITY)
  const diskBytes = takenBytes + freeBytes
  const [ofBlocks, ofInodes] = [takenBytes / diskBytes, inodeShareOf(facts, diskBytes)]
  const ofFailure = Math.min(estimatedShareMax.failed, shareOfFailure)
  const usedShare = Math.max(ofBlocks, ofInodes, ofFailure)
  const countedShare = repoBytes / Math.min(maxBytes, repoBytes + freeBytes)
  if (!(usedShare - countedShare > differenceMin)) return undefined
  const totalBytes = Math.round(Math.min(maxBytes, diskBytes))
  if (usedShare > ofFailure) return { resource: ofInodes > ofBlocks ? 'inodes' : 'blocks', usedShare, totalBytes, isEstimate: !seen }
  const resource = repoBytes < objects * smallBlockBytes ? 'inodes' : 'blocks'
  return { resource, usedShare, totalBytes, isEstimate: true, hasWriteFailed: true }
}

export function inodeSupplyOf(seen: SeenDisk | undefined): InodeSupply {
  if (seen === undefined) return 'unknown'
  if (seen.inodes === null || seen.inodes.free >= ampleInodes) return 'ample'
  const { used, free } = seen.inodes
  const reserve = Math.max(inodeReserve.min, Math.min(inodeReserve.max, inodeReserve.share * (used + free)))
  return free < reserve ? 'exhausted' : 'few'
}

function inodeShareOf({ objects, seen, fileSystem, shareOfFailure }: DiskFacts, diskBytes: number): number {
  const files = filesFor(objects)
  if (seen !== undefined) {
    if (seen.inodes === null) return 0
    const taken = Math.min(files, seen.inodes.used)
    return Math.max(taken / (taken + seen.inodes.free), inodeSupplyOf(seen) === 'exhausted' ? 1 - inodeReserve.share : 0)
  }
  if (shareOfFailure !== undefined) return 0
  const ratio = fileSystem === ext4 ? ext4Ratios.find(({ belowBytes }) => diskBytes < belowBytes) : undefined
  const share = ratio ? files / (diskBytes / ratio.bytesPerInode) : 0
  // More files than the default allows show that the disk was formatted with more inodes.
  return share > 1 ? 0 : Math.min(estimatedShareMax.assumed, share)
}

function filesFor(objects: number): number {
  return objects + Math.min(objects, layout.foldersMax) + layout.otherFiles
}
