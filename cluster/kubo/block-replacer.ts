/**
 * Overwrites bad blocks in Kubo with verified bytes, and reads them back. It removes nothing, so a passing read error cannot cost a block.
 *
 * Kubo skips the write, without an error, while its key cache knows the block (boxo, `tqcache.Put`). No command clears that cache, so its
 * entries are evicted by looking up as many other keys as it holds. With the default size that takes about a second.
 */

import { rawCid } from '../../src/blocks/cids.ts'
import type { Block } from '../../src/blocks/types.ts'
import { flawOf } from '../../src/blocks/verify.ts'
import { isFault, messageOf } from '../../src/errors.ts'
import { settingOf } from '../../src/kubo/recommended-settings.ts'
import { isAtLeast } from '../../src/kubo/versions.ts'
import { type Abortable, AbortScope, unlessAborted } from '../../src/runtime/lifetime.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import { NextRun } from '../../src/runtime/next-run.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import type { Cid } from '../../src/types.ts'
import type { Bitswap } from './bitswap.ts'
import type { BlockBatches } from './block-batches.ts'
import { blockFaultOf } from './block-faults.ts'

interface ReplacerKubo {
  readonly batches: Pick<BlockBatches, 'get' | 'fetch' | 'lookUpUnusedKeys'>
  readonly bitswap: Pick<Bitswap, 'supply'>
  config(options: Abortable): Promise<unknown>
  version(options: Abortable): Promise<string | null>
}

interface Job extends Abortable {
  readonly block: Block
  /** Why the block is still bad. `null` once it was read intact. */
  failure: string | null
}

const defaultCacheKeys = 65_536
/** The lists of an eviction take 41 bytes for each key, until the next garbage collection. */
const cacheKeysMax = 1 << 20
const listKeysMax = 8_192
/** Any read of a block during an eviction puts its key back. */
const evictionsMax = 3
const concurrency = 8
const callMs = 60_000
/** Time for Bitswap to find blocks that no member has. */
const refetchMs = 10_000
const cacheAdvice = 'set Datastore.BlockKeyCacheSize to 0, and restart Kubo'

export class BlockReplacer {
  readonly #kubo: ReplacerKubo
  readonly #listeners = new Listeners<[cids: readonly Cid[]]>()
  /** Callers share a round, and so its evictions. Rounds do not overlap, or their reads would undo those. */
  readonly #rounds = new NextRun((jobs: readonly Job[]) => this.#runRound(jobs))
  #replaced = 0

  constructor(kubo: ReplacerKubo) {
    this.#kubo = kubo
  }

  /** Blocks that were bad and are intact now, since the peer started. */
  get replaced(): number {
    return this.#replaced
  }

  /** `listener` must neither throw nor wait. */
  onReplaced(listener: (cids: readonly Cid[]) => void): Disposable {
    return this.#listeners.add(listener)
  }

  /**
   * Writes those of the blocks that Kubo does not have intact.
   *
   * @returns the blocks that are still bad, each with the reason
   * @throws ClusterError if Kubo as a whole fails
   */
  async replace(blocks: readonly Block[], options: Abortable): Promise<ReadonlyMap<Cid, string>> {
    if (blocks.length === 0) return new Map()
    const jobs = blocks.map((block): Job => ({ ...options, block, failure: 'the new bytes do not match its hash either' }))
    await unlessAborted(this.#rounds.join(jobs.filter(({ block }) => flawOf(block) === undefined)), options.signal)
    return new Map(jobs.flatMap(({ block, failure }) => (failure === null ? [] : [[block.cid, failure]])))
  }

  /**
   * Has Kubo get corrupt blocks from any node. It does so only with `HashOnRead`, and stores them only without a key cache (boxo, `getBlocks`).
   * @returns those that are intact now
   */
  async refetch(cids: readonly Cid[], { signal }: Abortable): Promise<readonly Cid[]> {
    if (cids.length === 0) return []
    try {
      using limit = new AbortScope([signal], { ms: refetchMs })
      await this.#kubo.batches.fetch(cids.map(rawCid), { purpose: 'repair', signal: limit.signal })
    } catch (error) {
      if (signal?.aborted || isFault(error, 'kubo_unreachable')) throw error
    }
    const intact = await filter(cids, cid => this.isIntact(cid, { signal }))
    this.count(intact)
    return intact
  }

  /** Counts blocks that were bad, and have been read intact since. */
  count(cids: readonly Cid[]): void {
    this.#replaced += cids.length
    if (cids.length > 0) this.#listeners.notify(cids)
  }

  /** Reads and hashes one block. If its file is gone, the read also corrects the key cache. */
  async isIntact(cid: Cid, { signal }: Abortable = {}): Promise<boolean> {
    using limit = new AbortScope([signal], { ms: callMs })
    const block = await this.#kubo.batches.get(cid, limit)
    return 'bytes' in block && flawOf(block) === undefined
  }

  /** Why this Kubo overwrites no block, with the way on. `undefined` if it does, or hides its settings. */
  async obstacle(options: Abortable = {}): Promise<string | undefined> {
    const config = await this.#kubo.config(options)
    if (settingOf(config, 'Experimental.FilestoreEnabled') || settingOf(config, 'Experimental.UrlstoreEnabled'))
      return (
        'a Kubo with a filestore overwrites no block: put back the file that was added with --nocopy, or drop the block by ' +
        '"ipfs filestore verify --remove-bad-blocks" or, if it is in no such file, by "ipfs repo verify --drop" (both drop all that they cannot read)'
      )
    if (isAtLeast(await this.#kubo.version(options), '0.33.0') === false) return 'Kubo overwrites no block before version 0.33: upgrade it'
    if (settingOf(config, 'Datastore.WriteThrough') === false)
      return 'Kubo overwrites no block: set Datastore.WriteThrough to true, and restart Kubo'
    // A Bloom filter answers the lookups of an eviction before they reach the cache.
    const keysMax = settingOf(config, 'Datastore.BloomFilterSize') ? 0 : cacheKeysMax
    return cacheKeysOf(config) > keysMax ? `Kubo overwrites no block that is in its key cache: ${cacheAdvice}` : undefined
  }

  async #runRound(jobs: readonly Job[]): Promise<void> {
    const bad = await filter(jobs, job => this.#isStillBad(job))
    try {
      await this.#overwrite(bad)
    } finally {
      this.count([...new Set(bad.flatMap(({ block, failure }) => (failure === null ? block.cid : [])))])
    }
  }

  async #overwrite(jobs: readonly Job[]): Promise<void> {
    const isSkipped = async (job: Job) => (await this.#put(job)) && (await this.#isStillBad(job))
    let skipped = await filter(jobs, isSkipped)
    if (skipped.length === 0) return
    const obstacle = await this.obstacle()
    for (let evictions = 0; obstacle === undefined && skipped.length > 0 && evictions < evictionsMax; evictions++) {
      await this.#evictKeys()
      skipped = await filter(skipped, isSkipped)
    }
    if (skipped.length === 0) return
    const failure = obstacle ?? (await this.#whyStillBad())
    for (const job of skipped) job.failure = failure
  }

  async #whyStillBad(): Promise<string> {
    if (cacheKeysOf(await this.#kubo.config({})) > 0) return `Kubo overwrites no block that reads keep in its key cache: ${cacheAdvice}`
    return 'it is still bad after it was written: restart Kubo if its settings have changed, and otherwise check the disk'
  }

  async #isStillBad(job: Job): Promise<boolean> {
    if (await this.isIntact(job.block.cid)) job.failure = null
    return job.failure !== null
  }

  /** @returns whether Kubo has accepted the block */
  async #put(job: Job): Promise<boolean> {
    const { block, signal } = job
    if (signal?.aborted) {
      job.failure = 'it is no longer wanted'
      return false
    }
    try {
      await this.#kubo.bitswap.supply({ cid: rawCid(block.cid), bytes: block.bytes }, { purpose: 'repair' })
      return true
    } catch (error) {
      if (isFault(error, 'refused')) job.failure = error.message
      else if (blockFaultOf(error) !== undefined) job.failure = `Kubo cannot write it: ${messageOf(error)}`
      else throw error
      return false
    }
  }

  /**
   * The cache is a 2Q: only keys that are used twice displace others that were, and it keeps a quarter of its size for those used once.
   * The keys are the same each time, so that their lists are stored once.
   */
  async #evictKeys(): Promise<void> {
    // A Kubo whose configuration says 0 may not have been restarted since.
    const keys = cacheKeysOf(await this.#kubo.config({})) || defaultCacheKeys
    const length = Math.min(listKeysMax, Math.ceil(keys / 8))
    for (let first = 0; first < keys; first += length) {
      using limit = new AbortScope([], { ms: callMs })
      await this.#kubo.batches.lookUpUnusedKeys({ first, length }, limit)
    }
  }
}

function cacheKeysOf(config: unknown): number {
  return Number(settingOf(config, 'Datastore.BlockKeyCacheSize') ?? defaultCacheKeys)
}

async function filter<Item>(items: readonly Item[], test: (item: Item) => Promise<boolean>): Promise<readonly Item[]> {
  const results: boolean[] = []
  await inParallel(items, async (item, at) => (results[at] = await test(item)), { concurrency, afterError: 'await' })
  return items.filter((_, at) => results[at])
}
