/** Puts the predicted blocks of an upload into a pipeline, and ends that if the predictions are wrong, or if Bitswap would be faster. */
import type { UploadPipeline } from '../../src/api/upload-pipeline.ts'
import type { Block } from '../../src/blocks/types.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { BlockCache } from '../content/block-cache.ts'
import type { LocalBlocks } from '../kubo/local-blocks.ts'
import { announceRoot, batchBlocksMax, measureLink } from './endpoints.ts'
import { batchBytes, type Pipeline, type PipelineParts } from './pipeline.ts'
import { hopsMax } from './schedule.ts'

export interface UploadFeedParts extends Pick<PipelineParts, 'rpc' | 'tasks' | 'clock'> {
  readonly cache: Pick<BlockCache, 'add'>
  readonly localBlocks: Pick<LocalBlocks, 'has'>
  readonly isDenied: (cid: Cid) => boolean
  /** Called for each root, with the members that have received blocks of it. */
  readonly onRoot: (root: Cid, receivers: readonly PeerId[]) => void
}

const checkMs = 250
/** Kubo holds back up to 100 MiB of an upload (`Import.BatchMaxSize`). A block that it still lacks after this much more was not made. */
const lateBytesMax = 128 << 20
/** An upload that is further ahead of its receivers waits for the links, or else for processors, of which Bitswap needs less. */
const aheadBytesMax = (hopsMax.near + 1) * batchBytes
/** The links are measured again after this time, and then ever more rarely. */
const measureAgainMs = 2_000

export class UploadFeed implements UploadPipeline {
  readonly #parts: UploadFeedParts
  readonly #pipeline: Pipeline
  readonly #checks: Disposable
  readonly #startMs: number
  readonly #batch = new Set<Cid>()
  #batchBytes = 0
  #bytes = 0
  /** A predicted block that Kubo is not known to have yet, and the bytes up to it. */
  #sample: { readonly cid: Cid; readonly bytes: number } | undefined
  #isSampling = false
  #measureAtMs = 0
  #hasRoot = false

  constructor(parts: UploadFeedParts, pipeline: Pipeline) {
    this.#parts = parts
    this.#pipeline = pipeline
    this.#startMs = parts.clock.monotonicMs()
    this.#checks = parts.clock.every(checkMs, () => this.#check())
  }

  get isOpen(): boolean {
    return !this.#pipeline.signal.aborted
  }

  add(block: Block): void {
    const { cid, bytes } = block
    if (this.#parts.isDenied(cid)) return this.#pipeline.end('the upload has a denied block')
    this.#parts.cache.add(block)
    this.#batch.add(cid)
    this.#batchBytes += bytes.length
    this.#bytes += bytes.length
    this.#sample ??= { cid, bytes: this.#bytes }
    if (this.#batchBytes >= batchBytes || this.#batch.size === batchBlocksMax) this.#flush()
  }

  onRoot(root: Cid): void {
    const { rpc, tasks, onRoot } = this.#parts
    const receivers = [...this.#pipeline.receivers.keys()]
    onRoot(root, receivers)
    if (!this.isOpen) return
    this.#hasRoot = true
    this.#flush()
    this.#pipeline.markRoot(root)
    // A holder that gets this too late finds the pipeline once its fetch is slow.
    for (const peer of receivers)
      tasks.run('pipeline', async signal => void (await announceRoot.callOr(rpc, peer, root, { signal, fallback: () => null })))
  }

  [Symbol.dispose](): void {
    this.#checks[Symbol.dispose]()
    if (this.#hasRoot) this.#pipeline.complete()
    else this.#pipeline.end('the upload has pinned nothing')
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
    if (isDue && !this.#hasRoot) tasks.run('pipeline', () => this.#checkLink())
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
