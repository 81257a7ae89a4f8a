/** The pipelines that begin at this member: for uploads, and for pins whose content its Kubo has. */
import type { UploadPipeline } from '../../src/api/upload-pipeline.ts'
import { blockCid, blockCidOf, inlineBytes } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import type { Blocks } from '../kubo/blocks.ts'
import type { Rpc } from '../net/rpc.ts'
import { askSupply, followRoot, type Supply } from './endpoints.ts'
import { batchBytes, Pipeline, type PipelineParts } from './pipeline.ts'
import { UploadFeed, type UploadFeedParts } from './upload-feed.ts'

export interface PipelineSourceParts extends PipelineParts, Omit<UploadFeedParts, keyof PipelineParts | 'onRoot'> {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly kubo: { readonly blocks: Pick<Blocks, 'below'>; readonly batches: Pick<BlockBatches, 'get'> }
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
}

/**
 * Further uploads and pins are copied by Bitswap. Each pipeline holds its CIDs, its streams and one chunk of its upload. The batches in
 * flight are bounded by the receivers, for all pipelines together.
 */
const pipelinesMax = 32
/** The batches that a walk lists ahead of the receivers. */
const backlogMax = 32
/** A walk does not know the sizes of its blocks, and large ones may follow small ones. */
const walkedBatchBlocks = { first: 8, max: 64 } as const
const depthMax = 16

export class PipelineSource {
  readonly #parts: PipelineSourceParts
  readonly #pipelines = new Set<Pipeline>()
  readonly #receivers = new Recent<Cid, readonly PeerId[]>(100)

  constructor(parts: PipelineSourceParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc } = this.#parts
    askSupply.serve(rpc, (root, { signal }) => this.#supplyOf(root, { signal }))
    followRoot.serve(rpc, ({ root, mayStart }, { from, signal }) => {
      const pipeline = this.#pipelineOf(root) ?? (mayStart ? this.#openWalk(root) : undefined)
      return pipeline?.follow(from, root, { signal }) ?? null
    })
  }

  /** @param receivers the other members that are expected to hold the upload */
  openUpload(receivers: readonly PeerId[]): UploadPipeline | undefined {
    const pipeline = receivers.length === 0 ? undefined : this.#open()
    if (pipeline === undefined) return undefined
    return new UploadFeed({ ...this.#parts, onRoot: (root, peers) => this.#receivers.set(root, peers) }, pipeline, receivers)
  }

  /** The members that have received blocks of a recent upload. */
  receiversOf(root: Cid): readonly PeerId[] {
    return this.#receivers.get(root) ?? []
  }

  #pipelineOf(root: Cid): Pipeline | undefined {
    return this.#pipelines.values().find(({ roots }) => roots.get(root) !== undefined)
  }

  #open(): Pipeline | undefined {
    if (this.#pipelines.size >= pipelinesMax) return undefined
    const pipeline = new Pipeline(this.#parts)
    this.#pipelines.add(pipeline)
    pipeline.signal.addEventListener('abort', () => this.#pipelines.delete(pipeline))
    return pipeline
  }

  #openWalk(root: Cid): Pipeline | undefined {
    const pipeline = this.#open()
    pipeline?.roots.set(root, Number.POSITIVE_INFINITY)
    if (pipeline) this.#parts.tasks.run('pipeline', () => this.#walk(root, pipeline))
    return pipeline
  }

  /** It ends at the first block that Kubo lacks. The holders then look for the rest by themselves. */
  async #walk(root: Cid, pipeline: Pipeline): Promise<void> {
    const { kubo, log } = this.#parts
    const { signal } = pipeline
    const batch: Cid[] = []
    try {
      for await (const bytes of kubo.blocks.below(root, { signal })) {
        const cid = blockCidOf(bytes)
        if (inlineBytes(cid) === undefined) batch.push(cid)
        const wanted = pipeline.blockBytes === undefined ? walkedBatchBlocks.first : Math.round(batchBytes / pipeline.blockBytes)
        if (batch.length >= Math.min(wanted, walkedBatchBlocks.max)) pipeline.add(batch.splice(0))
        while (pipeline.backlog >= backlogMax && !signal.aborted) await pipeline.changed
      }
    } catch (error) {
      log.debug({ cid: root, reason: messageOf(error) }, 'walk of a pipeline ended early')
    }
    pipeline.add(batch)
    pipeline.complete()
  }

  /** A fetch gets the last leaf last, so a Kubo that has it is likely to have all. */
  async #supplyOf(root: Cid, options: Abortable): Promise<Supply> {
    const { kubo, isRecorded } = this.#parts
    if (this.#pipelineOf(root) !== undefined) return 'sending'
    if (await isRecorded(root)) return 'pinned'
    let cid: Cid | undefined = blockCid(root)
    for (let depth = 0; cid !== undefined && depth < depthMax; depth++) {
      const block = await kubo.batches.get(cid, options)
      if ('fault' in block) return 'none'
      cid = linksOf(block).findLast(link => inlineBytes(link) === undefined)
    }
    return cid === undefined ? 'likely' : 'none'
  }
}
