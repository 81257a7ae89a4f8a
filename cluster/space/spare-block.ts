/**
 * Keeps a little space for a garbage collection on a full disk. Kubo begins one by writing the root of its MFS, and fails if it cannot.
 * Removing a single block needs no write, so a Kubo whose disk is getting full has one block without a pin that is only there to be removed.
 */
import { createHash } from 'node:crypto'
import { blockCidOf, rawCid, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import type { Block } from '../../src/blocks/types.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { formatSize } from '../../src/text/size.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { LocalBlocks } from '../kubo/local-blocks.ts'
import type { Informer } from '../reports/informer.ts'

export interface SpareBlockParts {
  readonly self: PeerId
  readonly kubo: Pick<Kubo, 'diskSpace'> & {
    readonly batches: Pick<BlockBatches, 'write'>
    readonly localBlocks: Pick<LocalBlocks, 'has' | 'remove'>
  }
  readonly informer: Pick<Informer, 'lastSpace'>
  readonly isCollecting: () => boolean
}

/** The size at which Kubo shards a folder, so the root of MFS fits. */
const spareBytes = 256 << 10
/** A disk with more free space does not fill up between two polls. */
const ampleBytes = 4 * 2 ** 30
/** A collection that the cluster has not started removes the block unnoticed. */
const recheckMs = 60_000

/** Follows Kubo's error if a collection fails on a full disk. */
export const fullDiskAdvice = `Kubo writes a block before it collects, and the ${formatSize(spareBytes)} that the peer keeps for that were missing or too little: free 1 MB on that disk, and collect again`

export class SpareBlock {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = { name: 'spare block', intervalMs: 2_000, wakeup: this.#wakeup, work: signal => this.#store({ signal }) }
  readonly #parts: SpareBlockParts
  readonly #cid: Cid

  constructor(parts: SpareBlockParts) {
    this.#parts = parts
    this.#cid = spareBlockOf(parts.self).cid
  }

  is(cid: Cid | null): boolean {
    return cid !== null && rawCid(cid) === this.#cid
  }

  /** Call it right before a collection, while no pin runs: Kubo takes its pin lock for this too. */
  async removeIfDiskIsFull(options: Abortable): Promise<void> {
    const { kubo } = this.#parts
    const diskBytes = await kubo.diskSpace(options)
    if (diskBytes === null || diskBytes >= spareBytes) return
    if (await kubo.localBlocks.has(this.#cid, options)) await kubo.localBlocks.remove(this.#cid, options)
  }

  /** Call it after a collection, which removes the block like all garbage. */
  renew(): void {
    this.#wakeup.wake()
  }

  async #store({ signal }: Abortable): Promise<number | undefined> {
    const { self, kubo, informer, isCollecting } = this.#parts
    const { diskBytes = null, reserveBytes = 0 } = informer.lastSpace ?? {}
    if (diskBytes === null || diskBytes >= ampleBytes || diskBytes < reserveBytes + spareBytes || isCollecting()) return undefined
    try {
      if (!(await kubo.localBlocks.has(this.#cid, { signal }))) await kubo.batches.write([spareBlockOf(self)], { purpose: 'fetch', signal })
    } catch (error) {
      // A Kubo that is down or full has a problem of its own.
      if (!(error instanceof ClusterError)) throw error
    }
    return recheckMs
  }
}

/** No file system can compress these bytes. They differ between peers, so that announcing them does not mark a Kubo as part of a cluster. */
export function spareBlockOf(self: PeerId): Block {
  const bytes = createHash('shake256', { outputLength: spareBytes }).update(`spare block of ${self}`).digest()
  const digest = createHash('sha256').update(bytes).digest()
  return { cid: blockCidOf(withCodec(rawCodec, Uint8Array.of(0x12, digest.length, ...digest))), bytes }
}
