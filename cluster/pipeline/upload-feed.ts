/**
 * Puts the predicted blocks of an upload into a pipeline, and ends that if the predictions are wrong, or if Bitswap would be faster. The
 * expected holders are invited once the content proves to be new. Otherwise only those join that the agreed pin names.
 */
import type { UploadPipeline } from '../../src/api/upload-pipeline.ts'
import type { Block } from '../../src/blocks/types.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { BlockCache } from '../content/block-cache.ts'
import { announceRoot, batchBlocksMax, measureLink, reportUpload, rootsMax } from './endpoints.ts'
import { NewContentDetector, type NewContentParts } from './new-content.ts'
import { batchBytes, type Pipeline, type PipelineParts } from './pipeline.ts'
import { hopsMax } from './schedule.ts'

export interface UploadFeedParts extends NewContentParts, Pick<PipelineParts, 'clock'> {
  readonly cache: Pick<BlockCache, 'add'>
  readonly isDenied: (cid: Cid) => boolean
  /** Called for each root, with the members that have received blocks of it, or are about to. */
  readonly onRoot: (root: Cid, receivers: readonly PeerId[]) => void
}

const checkMs = 250
const heartbeatMs = 2_000
/** Kubo holds back up to 100 MiB of an upload (`Import.BatchMaxSize`). A block that it still lacks after this much more was not made. */
const lateBytesMax = 128 << 20
/** An upload that is further ahead of its receivers waits for the links, or else for processors, of which Bitswap needs less. */
const aheadBytesMax = (hopsMax.near + 1) * batchBytes
/** The links are measured again after this time, and then ever more rarely. */
const measureAgainMs = 2_000

export class UploadFeed implements UploadPipeline {
  readonly #parts: UploadFeedParts
  readonly #pipeline: Pipeline
  readonly #expected: readonly PeerId[]
  readonly #detector: NewContentDetector
  readonly #timers = new DisposableStack()
  readonly #roots: Cid[] = []
  readonly #startMs: number
  readonly #batch = new Set<Cid>()
  #batchBytes = 0
  #bytes = 0
  /** A predicted block that Kubo is not known to have yet, and the bytes up to it. */
  #sample: { readonly cid: Cid; readonly bytes: number } | undefined
  #isSampling = false
  #measureAtMs = 0

  /** @param expected the other members that a new pin would get as holders */
  constructor(parts: UploadFeedParts, pipeline: Pipeline, expected: readonly PeerId[]) {
    this.#parts = parts
    this.#pipeline = pipeline
    this.#startMs = parts.clock.monotonicMs()
    this.#expected = expected
    this.#detector = new NewContentDetector(parts, () => this.#invite())
    pipeline.holdOpen()
    this.#timers.use(parts.clock.every(checkMs, () => this.#check()))
    this.#timers.use(parts.clock.every(heartbeatMs, () => this.#report({ isOpen: true })))
  }

  get isOpen(): boolean {
    return !this.#pipeline.signal.aborted
  }

  add(block: Block): void {
    const { cid, bytes } = block
    if (this.#parts.isDenied(cid)) return this.#pipeline.end('the upload has a denied block')
    this.#detector.onBlock(cid)
    this.#parts.cache.add(block)
    this.#batch.add(cid)
    this.#batchBytes += bytes.length
    this.#bytes += bytes.length
    this.#sample ??= { cid, bytes: this.#bytes }
    if (this.#batchBytes >= batchBytes || this.#batch.size === batchBlocksMax) this.#flush()
  }

  onRoot(root: Cid): void {
    const { rpc, tasks, onRoot, isDenied } = this.#parts
    const receivers = this.#detector.isNew ? [...this.#pipeline.receivers.keys()] : this.#expected
    onRoot(root, receivers)
    if (this.#roots.length < rootsMax) this.#roots.push(root)
    if (isDenied(root)) this.#pipeline.end('the upload has a denied root')
    if (!this.isOpen) return
    this.#flush()
    this.#pipeline.markRoot(root)
    // A holder that gets this too late finds the pipeline once its fetch is slow.
    for (const peer of receivers)
      tasks.run('pipeline', async signal => void (await announceRoot.callOr(rpc, peer, root, { signal, fallback: () => null })))
  }

  [Symbol.dispose](): void {
    this.#timers.dispose()
    this.#report({ isOpen: false })
    if (this.#roots.length > 0) this.#pipeline.complete()
    else this.#pipeline.end('the upload has pinned nothing')
  }

  #invite(): void {
    for (const peer of this.#expected) this.#pipeline.invite(peer)
    if (!this.#timers.disposed) this.#report({ isOpen: true })
  }

  #report({ isOpen }: { readonly isOpen: boolean }): void {
    const { rpc, tasks } = this.#parts
    const report = { pipeline: this.#pipeline.id, roots: this.#roots, isOpen }
    for (const peer of this.#detector.isNew ? this.#expected : [])
      tasks.run('pipeline', async signal => void (await reportUpload.callOr(rpc, peer, report, { signal, fallback: () => null })))
  }

  #flush(): void {
    this.#pipeline.add([...this.#batch])
    this.#batch.clear()
    this.#batchBytes = 0
  }

  #check(): void {
    const { clock, tasks } = this.#parts
    const pipeline = this.#pipeline
    if (!this.isOpen) return
    const receivedBytes = Math.max(0, ...pipeline.receivers.values().map(({ bytes }) => bytes))
    const isDue = this.#bytes - receivedBytes > aheadBytesMax && clock.monotonicMs() >= this.#measureAtMs
    if (isDue && this.#detector.isNew && this.#roots.length === 0) tasks.run('pipeline', () => this.#checkLink())
    if (!this.#isSampling) tasks.run('pipeline', () => this.#checkSample())
  }

  async #checkLink(): Promise<void> {
    const { rpc, clock } = this.#parts
    const { receivers, signal } = this.#pipeline
    const nowMs = clock.monotonicMs()
    this.#measureAtMs = nowMs + Math.max(measureAgainMs, 2 * (nowMs - this.#startMs))
    for (const peer of [...receivers.keys()]) if (!(await measureLink.call(rpc, peer, null, { signal }).catch(() => false))) return
    this.#pipeline.end('the upload is faster than the pipeline, and the links are not the limit')
  }

  async #checkSample(): Promise<void> {
    if (this.#sample === undefined) return
    const isOverdue = this.#bytes - this.#sample.bytes > lateBytesMax
    this.#isSampling = true
    const isStored = await this.#parts.localBlocks.has(this.#sample.cid, { signal: this.#pipeline.signal }).catch(() => false)
    this.#isSampling = false
    if (isStored) this.#sample = undefined
    else if (isOverdue) this.#pipeline.end('Kubo has not made the predicted blocks')
  }
}
