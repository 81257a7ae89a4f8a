/**
 * Keeps a little space for a garbage collection on a full disk. Kubo begins one by writing the root of its MFS, and cannot go on without.
 * Removing a single block needs no write, so a Kubo whose disk is getting full has one block without a pin that is only there to be removed.
 */
import { createHash } from 'node:crypto'
import { blockCidOf, rawCid, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import type { Block } from '../../src/blocks/types.ts'
import { ClusterError, isFault, messageOf, refused } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { formatSize } from '../../src/text/size.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import { type CollectionWatchdog, mfsIsLocked } from '../kubo/collection-watchdog.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { LocalBlocks } from '../kubo/local-blocks.ts'
import type { Informer } from '../reports/informer.ts'

export interface SpareBlockParts {
  readonly self: PeerId
  readonly kubo: Pick<Kubo, 'diskSpace'> & {
    readonly batches: Pick<BlockBatches, 'write'>
    readonly localBlocks: Pick<LocalBlocks, 'has' | 'remove' | 'mfsRoot'>
    readonly watchdog: Pick<CollectionWatchdog, 'watch' | 'requireReadablePins'>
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
export const fullDiskAdvice = `Kubo writes a block before it collects, and the ${formatSize(spareBytes)} that the peer keeps for that were missing or too little: free 1 MB on that disk, or a few files if "df -i" shows no free inode, and collect again`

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

  /**
   * Call it right before a collection, while no pin runs: Kubo takes its pin lock for this too.
   *
   * @throws ClusterError `refused` if Kubo still cannot write, or cannot remove a block; `timeout` if it is stuck
   */
  async removeIfDiskIsFull(options: Abortable): Promise<void> {
    const { kubo } = this.#parts
    const diskBytes = await kubo.diskSpace(options)
    const isNearlyFull = diskBytes !== null && diskBytes < spareBytes
    if (!isNearlyFull && (await this.#tryWrite(options)) === undefined) return
    if (await kubo.localBlocks.has(this.#cid, options)) await this.#remove(options)
    // Before 0.43, Kubo would never answer the collection.
    const failure = await this.#tryWrite(options)
    if (failure !== undefined) throw refused(`nothing was collected: ${failure}. ${fullDiskAdvice}`)
  }

  /** Call it after a collection, which removes the block like all garbage. */
  renew(): void {
    this.#wakeup.wake()
  }

  /**
   * Reading the root of MFS makes the same write as a collection. That also reveals a lack of inodes, a quota, and a disk that Kubo does not measure.
   *
   * @returns Kubo's error if there is no space for it
   */
  async #tryWrite(options: Abortable): Promise<string | undefined> {
    try {
      await this.#parts.kubo.localBlocks.mfsRoot(options)
      return undefined
    } catch (error) {
      if (isFault(error, 'timeout') && !options.signal?.aborted) throw mfsIsLocked()
      if (!isFault(error, 'kubo_error')) throw error
      return /no space left on device|disk quota exceeded/.test(error.message) ? messageOf(error) : undefined
    }
  }

  async #remove(options: Abortable): Promise<void> {
    const { localBlocks, watchdog } = this.#parts.kubo
    await watchdog.requireReadablePins(options)
    using watch = watchdog.watch(options)
    await localBlocks.remove(this.#cid, watch)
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
