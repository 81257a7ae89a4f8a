/**
 * Gathers the facts for `disk-usage.ts`. Kubo reports only the type and the free bytes of its disk, so the peer looks for that disk on its
 * own machine, and has Kubo count its blocks now and then.
 */
import type { StatsFs } from 'node:fs'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, type Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Kubo, ReportedDisk } from '../kubo/kubo.ts'
import { isOutOfSpace } from '../kubo/kubo-faults.ts'
import type { InodeSupply } from '../tracker/space-guard.ts'
import { type DiskFacts, inodeSupplyOf, type Scarcity, type SeenDisk, scarcityOf } from './disk-usage.ts'

type Stats = Pick<StatsFs, 'type' | 'bsize' | 'blocks' | 'bfree' | 'bavail' | 'files' | 'ffree'>

export interface KuboDiskParts {
  readonly kubo: Pick<Kubo, 'size'>
  readonly statfs: (folder: string) => Promise<Stats>
  /** Whether Kubo keeps its blocks in files. */
  readonly hasFiles: () => boolean
  /** The error with which Kubo fails to store pins at present. */
  readonly failure: () => string | undefined
  /** There is something new for the next {@link KuboDisk.read}. */
  readonly onChange: () => void
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

export interface DiskReading {
  readonly scarcity: Scarcity | undefined
  readonly inodes: InodeSupply
}

type Size = Pick<DiskFacts, 'repoBytes' | 'maxBytes'>

/** Two readings of one disk differ by what was written in between. */
const tolerance = { share: 0.001, bytes: 4 << 20 } as const
/** A disk that was found counts as lost only after so many readings in a row have differed from Kubo's. */
const missesMax = 3
const statMs = 2_000
/** Kubo lists all its blocks to count them. So it rests this many times as long, and counts only after its size has changed by this share. */
const counting = { restFactor: 100, changeShare: 0.01 } as const
/** With fewer bytes free, they explain a failed write. */
const fewBytes = 8 << 20
/** A failed write is disproved by this many times the objects, and forgotten after this time, in which the disk may have been replaced. */
const proof = { growth: 1.02, validMs: 7 * 86_400_000 } as const

export class KuboDisk {
  readonly #parts: KuboDiskParts
  readonly #ownFolder: string
  #found: { readonly folder: string; readonly misses: number } | undefined
  /** A disk that hangs would otherwise take one thread of Node.js after the other. */
  readonly #pendingStats = new Map<string, Promise<Stats | undefined>>()
  #count: { readonly objects: number; readonly repoBytes: number } | undefined
  #nextCountMs = Number.NEGATIVE_INFINITY
  #hasWriteFailed = false
  #werePinsFailing = false
  #proof: { readonly objects: number; readonly untilMs: number } | undefined

  /** @param settings.ownFolder is often on Kubo's disk too, also if both run in containers */
  constructor(parts: KuboDiskParts, { ownFolder }: { readonly ownFolder: string }) {
    this.#parts = parts
    this.#ownFolder = ownFolder
  }

  /** Call it if Kubo has refused a write for lack of space. */
  onOutOfSpace(): void {
    this.#hasWriteFailed = true
    this.#parts.onChange()
  }

  /** Does not wait for a count. @returns `undefined` if only Kubo's bytes can be judged */
  async read(disk: ReportedDisk, size: Size): Promise<DiskReading | undefined> {
    const { fileSystem, freeBytes } = disk
    if (fileSystem === undefined || !this.#parts.hasFiles()) return undefined
    const seen = await this.#look(disk)
    const inodes = inodeSupplyOf(seen)
    const uncounted = { ...size, freeBytes, fileSystem, seen, objects: Number.POSITIVE_INFINITY, objectsAtFailure: undefined }
    // If all that is on the disk would make no difference, it does not matter how much of it is Kubo's.
    if (seen !== undefined && scarcityOf(uncounted) === undefined) return { scarcity: undefined, inodes }
    this.#countIfDue(size)
    if (this.#count === undefined) return { scarcity: undefined, inodes }
    const objects = Math.round(this.#count.objects * (size.repoBytes / Math.max(1, this.#count.repoBytes)))
    return { scarcity: scarcityOf({ ...uncounted, objects, objectsAtFailure: this.#objectsAtFailure(objects, disk) }), inodes }
  }

  async #look(disk: ReportedDisk): Promise<SeenDisk | undefined> {
    const found = this.#found
    this.#found = undefined
    for (const folder of new Set([found?.folder, disk.folder, this.#ownFolder])) {
      const stats = folder === undefined ? undefined : await this.#stat(folder)
      if (folder === undefined || stats === undefined || stats.type !== disk.fileSystem) continue
      const misses = hasSameFreeBytes(stats, disk) ? 0 : folder === found?.folder ? found.misses + 1 : missesMax
      if (misses >= missesMax) continue
      this.#found = { folder, misses }
      const { blocks, bfree, bsize, files, ffree } = stats
      return { usedBytes: (blocks - bfree) * bsize, inodes: files > 0 ? { used: files - ffree, free: ffree } : null }
    }
    return undefined
  }

  async #stat(folder: string): Promise<Stats | undefined> {
    const begin = (): Promise<Stats | undefined> =>
      this.#parts
        .statfs(folder)
        .catch(() => undefined)
        .finally(() => this.#pendingStats.delete(folder))
    const stats = this.#pendingStats.get(folder) ?? begin()
    this.#pendingStats.set(folder, stats)
    using limit = new AbortScope([], { ms: statMs })
    return await unlessAborted(stats, limit.signal).catch(() => undefined)
  }

  #countIfDue({ repoBytes }: Size): void {
    const { kubo, tasks, clock, onChange } = this.#parts
    const beganMs = clock.monotonicMs()
    const isCurrent = this.#count && Math.abs(repoBytes - this.#count.repoBytes) <= counting.changeShare * repoBytes
    if (isCurrent || beganMs < this.#nextCountMs) return
    this.#nextCountMs = Number.POSITIVE_INFINITY
    tasks.run('count blocks', async signal => {
      // A Kubo that fails has a problem of its own, and the last count stays.
      const size = await kubo.size({ isSizeOnly: false, signal }).catch(() => undefined)
      const endMs = clock.monotonicMs()
      this.#nextCountMs = endMs + counting.restFactor * (endMs - beganMs)
      if (size === undefined) return
      this.#count = { objects: Number(size.objects), repoBytes: Number(size.repoBytes) }
      onChange()
    })
  }

  #objectsAtFailure(objects: number, { freeBytes }: ReportedDisk): number | undefined {
    const { failure, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    // The error of a pin is still shown for a while after a collection, so only its beginning says how much had fitted.
    const arePinsFailing = isOutOfSpace(failure() ?? '')
    const hasJustFailed = this.#hasWriteFailed || (arePinsFailing && !this.#werePinsFailing)
    this.#hasWriteFailed = false
    this.#werePinsFailing = arePinsFailing
    if (hasJustFailed && freeBytes > fewBytes) this.#proof = { objects, untilMs: nowMs + proof.validMs }
    if (this.#proof && (objects > proof.growth * this.#proof.objects || nowMs > this.#proof.untilMs)) this.#proof = undefined
    return this.#proof?.objects
  }
}

function hasSameFreeBytes({ blocks, bavail, bsize }: Stats, { freeBytes }: ReportedDisk): boolean {
  return Math.abs(bavail * bsize - freeBytes) <= tolerance.share * blocks * bsize + tolerance.bytes
}
