/**
 * Measures what Kubo has and what is free for it. Kubo reports the disk of `$IPFS_PATH`, which need not have the blocks, and a running
 * count of bytes, which misses whatever happens to its files by hand or in a crash. So a peer that can enter Kubo's folders goes by those.
 * Another one has Kubo count its blocks, and learns from writes that fail.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Kubo, ReportedDisk } from '../kubo/kubo.ts'
import { isOutOfSpace } from '../kubo/kubo-faults.ts'
import type { InodeSupply } from '../tracker/space-guard.ts'
import type { DiskFinder, FoundDisk } from './disk-finder.ts'
import { type DiskFacts, inodeSupplyOf, type Scarcity, scarcityOf } from './disk-usage.ts'
import type { FolderSize } from './folder-size.ts'
import { PacedMeasurement, type PacedMeasurementParts, type Usage } from './paced-measurement.ts'

export interface KuboDiskParts extends PacedMeasurementParts {
  readonly kubo: Pick<Kubo, 'space' | 'countBlocks'>
  readonly finder: Pick<DiskFinder, 'find'>
  readonly sizeOf: (folder: string, options: Abortable) => Promise<FolderSize>
  /** Whether Kubo keeps its blocks in files. */
  readonly hasFiles: () => boolean
  /** The error with which Kubo fails to store pins at present. */
  readonly failure: () => string | undefined
}

export interface DiskReading {
  /** Kubo's count, corrected by the size of its files. */
  readonly repoBytes: number
  readonly freeBytes: number
  readonly scarcity?: Scarcity | undefined
  /** Absent if the blocks need no inodes. */
  readonly inodes?: InodeSupply
  /** Kubo's count could be wrong, and the peer cannot read the files to check it. */
  readonly isSizeUnchecked?: boolean
}

type Size = Pick<DiskFacts, 'repoBytes' | 'maxBytes'>
type Folders = NonNullable<FoundDisk['folders']>

interface Sample {
  readonly objects: number
  /** What the files have more than Kubo counts. Kubo counts later writes correctly, so this holds until the next sample. */
  readonly correctionBytes: number
  /** The correction has changed. Writes and removals during the sample can cause that too, so another one follows. */
  readonly isUnconfirmed: boolean
}

/** A count that is wrong by less than this is left as it is. */
const tolerance = { share: 0.01, bytesMin: 1 << 20 } as const
/** Files that are deleted by hand change nothing that Kubo reports, except the free bytes. */
const sampleValidMs = 3_600_000
/** With fewer bytes free, they explain a failed write. */
const fewBytes = 8 << 20
/** A failed write is disproved by this many times the content, and forgotten after this time, in which the disk may have been replaced. */
const proof = { growth: 1.02, validMs: 7 * 86_400_000 } as const

export class KuboDisk {
  readonly #parts: KuboDiskParts
  readonly #sample: PacedMeasurement<Sample>
  readonly #count: PacedMeasurement<Awaited<ReturnType<Kubo['countBlocks']>>>
  #correctionBytes = 0
  #hasWriteFailed = false
  #werePinsFailing = false
  #proof: { readonly repoBytes: number; objects: number | undefined; readonly untilMs: number } | undefined

  constructor(parts: KuboDiskParts) {
    this.#parts = parts
    this.#sample = new PacedMeasurement(parts, { name: 'sample blocks' })
    this.#count = new PacedMeasurement(parts, { name: 'count blocks' })
  }

  /** The size of the repository for which Kubo counts these bytes. */
  corrected(repoBytes: number): number {
    return Math.max(0, repoBytes + this.#correctionBytes)
  }

  /** Call it with each error of an upload that Kubo has refused. */
  onWriteError(message: string): void {
    if (!showsFullDisk(message)) return
    this.#hasWriteFailed = true
    this.#parts.onChange()
  }

  /** Does not wait for a sample or a count. */
  async read(disk: ReportedDisk, size: Size): Promise<DiskReading> {
    const { finder, hasFiles } = this.#parts
    const { fileSystem, folder = this.#count.last?.value.folder } = disk
    if (fileSystem === undefined) return { repoBytes: size.repoBytes, freeBytes: disk.freeBytes }
    const seen = await finder.find({ ...disk, folder })
    const usage = { ...size, freeBytes: seen?.freeBytes ?? disk.freeBytes, usedInodes: seen?.inodes?.used }
    // Without `$IPFS_PATH`, Kubo names its folder only with a count.
    if (folder === undefined) this.#countIfDue(usage)
    if (!hasFiles()) return { repoBytes: size.repoBytes, freeBytes: usage.freeBytes }
    const sample = this.#currentSample(usage, seen?.folders)
    this.#correctionBytes = sample?.correctionBytes ?? 0
    const repoBytes = this.corrected(size.repoBytes)
    const inodes = inodeSupplyOf(seen)
    const isExplained = seen?.folders !== undefined || usage.freeBytes <= fewBytes || inodes === 'exhausted'
    this.#noteFailure(usage, { isExplained })
    const facts = { ...usage, repoBytes, fileSystem, seen, objects: Number.POSITIVE_INFINITY, shareOfFailure: undefined }
    const reading = { repoBytes, freeBytes: usage.freeBytes, inodes, isSizeUnchecked: sample === undefined }
    // If all that is on the disk would make no difference, it does not matter how much of it is Kubo's.
    if (seen !== undefined && this.#proof === undefined && scarcityOf(facts) === undefined) return reading
    if (sample === undefined && (seen?.folders === undefined || this.#sample.hasFailed)) this.#countIfDue(usage)
    const objects = objectsIn(sample ? this.#sample : this.#count, usage)
    if (objects === undefined) return reading
    return { ...reading, scarcity: scarcityOf({ ...facts, objects, shareOfFailure: this.#shareOfFailure(usage, objects) }) }
  }

  #countIfDue(usage: Usage): void {
    this.#count.startIfDue(usage, signal => this.#parts.kubo.countBlocks({ signal }))
  }

  /** A busy disk can be out of sight for a moment, so a sample outlasts that. */
  #currentSample(usage: Usage, folders: Folders | undefined): Sample | undefined {
    const last = this.#sample.last?.value
    const isOld = this.#sample.ageMs >= sampleValidMs
    const isOutdated = isOld || last?.isUnconfirmed
    if (folders) this.#sample.startIfDue(usage, signal => this.#takeSample(folders, usage, { signal }), { isOutdated })
    return isOld && (folders === undefined || this.#sample.hasFailed) ? undefined : last
  }

  async #takeSample({ blocks, others }: Folders, before: Usage, options: Abortable): Promise<Sample> {
    const { kubo, sizeOf } = this.#parts
    let { bytes, marginBytes, files: objects } = await sizeOf(blocks, options)
    for (const folder of others) {
      const size = await sizeOf(folder, options)
      bytes += size.bytes
      marginBytes += size.marginBytes
    }
    const after = await kubo.space(options)
    const differenceBytes = Math.round(bytes - (before.repoBytes + after.repoBytes) / 2)
    const toleratedBytes = Math.max(tolerance.bytesMin, tolerance.share * Math.min(before.maxBytes, bytes + before.freeBytes))
    const doubtBytes = marginBytes + Math.abs(after.repoBytes - before.repoBytes) + toleratedBytes
    // A figure changes only if the sample disproves it, so that it does not follow the noise.
    const last = this.#correctionBytes
    const correctionBytes = [last, 0].find(known => Math.abs(differenceBytes - known) <= doubtBytes) ?? differenceBytes
    return { objects, correctionBytes, isUnconfirmed: correctionBytes !== last }
  }

  #noteFailure(usage: Usage, { isExplained }: { readonly isExplained: boolean }): void {
    const { failure, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    // The error of a pin is still shown for a while after a collection, so only its beginning says how much had fitted.
    const arePinsFailing = showsFullDisk(failure() ?? '')
    const hasJustFailed = this.#hasWriteFailed || (arePinsFailing && !this.#werePinsFailing)
    this.#hasWriteFailed = false
    this.#werePinsFailing = arePinsFailing
    if (hasJustFailed && !isExplained) this.#proof = { repoBytes: usage.repoBytes, objects: undefined, untilMs: nowMs + proof.validMs }
    if (this.#proof && nowMs > this.#proof.untilMs) this.#proof = undefined
  }

  /** Either the inodes or the bytes of some disk have ended, so Kubo is surely at that limit again only once it has as much of both. */
  #shareOfFailure({ repoBytes }: Usage, objects: number): number | undefined {
    if (this.#proof === undefined) return undefined
    this.#proof.objects ??= objects
    const share = Math.min(repoBytes / Math.max(1, this.#proof.repoBytes), (objects + 1) / (this.#proof.objects + 1))
    if (share > proof.growth) this.#proof = undefined
    return this.#proof && share
  }
}

/**
 * The blocks in Kubo, from the last measurement. New bytes may be one large block or many tiny ones, so they do not raise the number, but new
 * inodes do. A collection lowers it at once.
 */
function objectsIn({ last }: Pick<PacedMeasurement<{ readonly objects: number }>, 'last'>, now: Usage): number | undefined {
  if (last === undefined) return undefined
  const { value, usage: then } = last
  const byBytes = Math.round(value.objects * (now.repoBytes < then.repoBytes ? now.repoBytes / then.repoBytes : 1))
  if (now.usedInodes === undefined || then.usedInodes === undefined) return byBytes
  return Math.max(byBytes, value.objects + now.usedInodes - then.usedInodes)
}

/** After one failed write to its journal, Kubo's database repeats that error until a restart, however much is free. */
function showsFullDisk(message: string): boolean {
  return isOutOfSpace(message) && !/\d\.log: /.test(message)
}
