/** Copies the batches of other members' pipelines into this peer's Kubo. */
import type { Block, SizedBlock } from '../../src/blocks/types.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { recycle } from '../../src/runtime/chunks.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Cid } from '../../src/types.ts'
import type { BlockCache } from '../content/block-cache.ts'
import type { KuboBlocks } from '../content/kubo-blocks.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Fragments } from '../space/fragments.ts'
import type { SpaceGuard } from '../tracker/space-guard.ts'
import { type BatchRequest, type Copied, copyBatch, reportUpload } from './endpoints.ts'
import { batchBytes } from './pipeline.ts'
import { hopsMax } from './schedule.ts'

export interface PipelineReceiverParts {
  readonly rpc: Pick<Rpc, 'self' | 'handle'>
  readonly kubos: Pick<KuboBlocks, 'ask'>
  readonly batches: Pick<BlockBatches, 'sizes'>
  readonly cache: Pick<BlockCache, 'add'>
  readonly fragments: Pick<Fragments, 'onWritten' | 'onUpload' | 'areArriving'>
  readonly fetches: Pick<SpaceGuard, 'hasPromised'>
  /** @throws ClusterError `not_ready` while this peer cannot know the deny rules */
  readonly requireState: () => void
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

/** Batches of all pipelines at a time, and the bytes at which each writes what it holds. */
const runningMax = 3 * hopsMax.near
const heldBytesMax = 1.5 * batchBytes
/** After so many blocks in a row that Kubo has lacked, the content counts as new. */
const newBlocksMin = 24

export class PipelineReceiver {
  /** Since the peer started. */
  fetchedBytes = 0
  readonly #parts: PipelineReceiverParts
  #running = 0
  #newBlocks = 0

  constructor(parts: PipelineReceiverParts) {
    this.#parts = parts
  }

  /** Whether a batch is arriving, or an upload goes on that has sent some. */
  get isBusy(): boolean {
    return this.#running > 0 || this.#parts.fragments.areArriving
  }

  start(): void {
    reportUpload.serve(this.#parts.rpc, async ({ pipeline, ...upload }) => {
      await this.#parts.fragments.onUpload(pipeline, upload)
      return null
    })
    copyBatch.serve(this.#parts.rpc, async (batch, { signal }) => {
      this.#parts.requireState()
      if (this.#running >= runningMax) throw new ClusterError({ code: 'overloaded', retryAfterMs: 250 }, 'it is receiving too many batches')
      this.#running++
      try {
        return await this.#copy(batch, { signal })
      } finally {
        this.#running--
      }
    })
  }

  /** @throws ClusterError if this peer's Kubo fails, or may not take the blocks */
  async #copy(batch: BatchRequest, options: Abortable): Promise<Copied> {
    const { clock } = this.#parts
    const { cids } = batch
    const startMs = clock.monotonicMs()
    const lacking = new Set(cids)
    let knownBytes = 0
    for (const { cid, size = 0 } of await this.#stored([...lacking], options)) if (lacking.delete(cid)) knownBytes += size
    const held: Block[] = []
    let fetchedBytes = 0
    let writtenBytes = 0
    let hasSenderFailed = false
    for await (const block of this.#read({ ...batch, cids: [...lacking] }, options)) {
      if (block === 'failed') hasSenderFailed = true
      if (block === 'failed' || !lacking.delete(block.cid)) continue
      held.push(block)
      fetchedBytes += block.bytes.length
      if (fetchedBytes - writtenBytes < heldBytesMax) continue
      await this.#write(held.splice(0), batch)
      writtenBytes = fetchedBytes
    }
    await this.#write(held, batch)
    this.fetchedBytes += fetchedBytes
    return {
      blocks: cids.length - lacking.size,
      bytes: knownBytes + fetchedBytes,
      fetchedBytes,
      hasSenderFailed,
      tookMs: clock.monotonicMs() - startMs
    }
  }

  /** Each lookup is a call of Kubo, which costs nearly as much as copying the block. So of new content only the ends of a batch are looked up. */
  async #stored(cids: readonly Cid[], options: Abortable): Promise<readonly SizedBlock[]> {
    const lookUp = (some: readonly Cid[]) => Array.fromAsync(this.#parts.batches.sizes(some, options))
    const ends = cids.filter((_, at) => at === 0 || at === cids.length - 1)
    if (this.#newBlocks >= newBlocksMin && (await lookUp(ends)).length === 0) return []
    const stored = await lookUp(cids)
    this.#newBlocks = stored.length === 0 ? this.#newBlocks + cids.length : 0
    return stored
  }

  async *#read({ pipeline, from, cids }: BatchRequest, { signal }: Abortable): AsyncIterable<Block | 'failed'> {
    const { kubos, log } = this.#parts
    if (cids.length === 0) return
    try {
      for await (const item of kubos.ask(from, { action: 'read', cids, ahead: 0, usesCache: true }, { streamKey: pipeline, signal }))
        if ('bytes' in item) yield item
    } catch (error) {
      signal?.throwIfAborted()
      log.debug({ peer: from, reason: messageOf(error) }, 'batch of a pipeline not read')
      yield 'failed'
    }
  }

  /**
   * Kubo hashes what it imports, so the blocks are cached only after that, and need no hashing in the thread that runs Raft. The write does
   * not end with its pipeline, or it could leave blocks that are on no list.
   */
  async #write(blocks: readonly Block[], { pipeline, root }: BatchRequest): Promise<void> {
    const { rpc, kubos, cache, fragments, fetches } = this.#parts
    if (blocks.length === 0) return
    const purpose = root !== undefined && fetches.hasPromised(root) ? 'stream' : 'pipeline'
    const refusals = await Array.fromAsync(kubos.ask(rpc.self, { action: 'write', cids: [], ahead: 0 }, { blocks, purpose }))
    await fragments.onWritten(pipeline, blocks, root)
    for (const block of blocks) {
      if (refusals.length === 0) cache.add(block)
      recycle(block.bytes)
    }
  }
}
