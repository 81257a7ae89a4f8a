/**
 * Keeps a little space for a garbage collection on a full disk. Kubo begins one by writing the root of its MFS, and cannot go on without.
 * Removing a single block needs no write, so a Kubo whose disk is getting full has one block without a pin that is only there to be removed.
 * One that may run out of inodes also has a few tiny ones, because the lists of an automatic collection need inodes too.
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
import { isOutOfSpace } from '../kubo/kubo-faults.ts'
import type { LocalBlocks } from '../kubo/local-blocks.ts'
import type { Informer } from '../reports/informer.ts'

export interface SpareBlockParts {
  readonly self: PeerId
  readonly kubo: Pick<Kubo, 'diskSpace'> & {
    readonly batches: Pick<BlockBatches, 'write'>
    readonly localBlocks: Pick<LocalBlocks, 'has' | 'removeUnpinned' | 'mfsRoot'>
    readonly watchdog: Pick<CollectionWatchdog, 'watch' | 'requireReadablePins'>
  }
  readonly informer: Pick<Informer, 'lastSpace'>
  readonly isCollecting: () => boolean
}

/** The size at which Kubo shards a folder, so the root of MFS fits. */
const spareBytes = 256 << 10
/** A disk with more free space does not fill up between two polls. */
const ampleBytes = 4 * 2 ** 30
const spareInodes = 8
/** A collection that the cluster has not started removes the block unnoticed. */
const recheckMs = 60_000

/** Follows Kubo's error if a collection fails on a full disk. */
export const fullDiskAdvice = `Kubo writes a block before it collects, and the ${formatSize(spareBytes)} that the peer keeps for that were missing or too little: free 1 MB on that disk, or a few files if "df -i" shows no free inode, and collect again`

export class SpareBlock {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = { name: 'spare block', intervalMs: 2_000, wakeup: this.#wakeup, work: signal => this.#store({ signal }) }
  readonly #parts: SpareBlockParts
  readonly #cid: Cid
  readonly #tinyBlocks: readonly Block[]

  constructor(parts: SpareBlockParts) {
    this.#parts = parts
    this.#cid = spareBlockOf(parts.self).cid
    this.#tinyBlocks = tinySpareBlocksOf(parts.self)
  }

  is(cid: Cid | null): boolean {
    return cid !== null && this.#cids.includes(rawCid(cid))
  }

  /**
   * Call it right before a collection, while no pin runs: Kubo takes its pin lock for this too.
   *
   * @throws ClusterError `refused` if Kubo still cannot write, or cannot remove a block; `timeout` if it is stuck
   */
  async removeIfDiskIsFull(options: Abortable): Promise<void> {
    const { kubo, informer } = this.#parts
    const diskBytes = await kubo.diskSpace(options)
    const isNearlyFull = (diskBytes !== null && diskBytes < spareBytes) || informer.lastSpace?.inodes === 'exhausted'
    if (!isNearlyFull && (await this.#tryWrite(options)) === undefined) return
    const present = await this.#among(this.#cids, options)
    if (present.length > 0) await this.#remove(present, options)
    // Before 0.43, Kubo would never answer the collection.
    const failure = await this.#tryWrite(options)
    if (failure !== undefined) throw refused(`nothing was collected: ${failure}. ${fullDiskAdvice}`)
  }

  /** Call it after a collection, which removes the block like all garbage. */
  renew(): void {
    this.#wakeup.wake()
  }

  get #cids(): readonly Cid[] {
    return [this.#cid, ...this.#tinyBlocks.map(({ cid }) => cid)]
  }

  /** Those of the blocks that Kubo has. */
  async #among(cids: readonly Cid[], options: Abortable): Promise<readonly Cid[]> {
    const isPresent = await Promise.all(cids.map(cid => this.#parts.kubo.localBlocks.has(cid, options)))
    return cids.filter((_, at) => isPresent[at])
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
      return isOutOfSpace(error.message) ? messageOf(error) : undefined
    }
  }

  async #remove(cids: readonly Cid[], options: Abortable): Promise<void> {
    const { localBlocks, watchdog } = this.#parts.kubo
    await watchdog.requireReadablePins(options)
    using watch = watchdog.watch(options)
    await localBlocks.removeUnpinned(cids, watch)
  }

  async #store({ signal }: Abortable): Promise<number | undefined> {
    const { self, kubo, informer, isCollecting } = this.#parts
    const { diskBytes = null, reserveBytes = 0, inodes = 'ample' } = informer.lastSpace ?? {}
    if (diskBytes === null || diskBytes < reserveBytes + spareBytes || isCollecting()) return undefined
    const wanted = [...(diskBytes < ampleBytes ? [spareBlockOf(self)] : []), ...(inodes === 'ample' ? [] : this.#tinyBlocks)]
    if (wanted.length === 0) return undefined
    try {
      const present = await this.#among(
        wanted.map(({ cid }) => cid),
        { signal }
      )
      const missing = wanted.filter(({ cid }) => !present.includes(cid))
      if (missing.length > 0) await kubo.batches.write(missing, { purpose: 'fetch', signal })
    } catch (error) {
      // A Kubo that is down or full has a problem of its own.
      if (!(error instanceof ClusterError)) throw error
    }
    return recheckMs
  }
}

/** No file system can compress these bytes. They differ between peers, so that announcing them does not mark a Kubo as part of a cluster. */
export function spareBlockOf(self: PeerId): Block {
  return blockOf(`spare block of ${self}`, spareBytes)
}

export function tinySpareBlocksOf(self: PeerId): readonly Block[] {
  return Array.from({ length: spareInodes }, (_, number) => blockOf(`spare inode ${number} of ${self}`, 32))
}

function blockOf(seed: string, outputLength: number): Block {
  const bytes = createHash('shake256', { outputLength }).update(seed).digest()
  const digest = createHash('sha256').update(bytes).digest()
  return { cid: blockCidOf(withCodec(rawCodec, Uint8Array.of(0x12, digest.length, ...digest))), bytes }
}
