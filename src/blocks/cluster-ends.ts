/** A cluster as the source or the sink of a walk. Both wait for a peer that restarts, or is busy. */
import { setTimeout } from 'node:timers/promises'
import { ClusterError, refused } from '../errors.ts'
import type { Clock } from '../runtime/clock.ts'
import { type Abortable, unlessAborted } from '../runtime/lifetime.ts'
import type { Cid } from '../types.ts'
import type { Block, BlockSink, BlockSource, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from './types.ts'

/** Both are parts of `ClusterApi`. */
interface ReadingApi {
  readBlocks(wanted: readonly WantedBlock[], options: ReadBlocksOptions): AsyncIterable<Block | MissingBlock>
}

interface WritingApi {
  findBlocks(cids: readonly Cid[], options: KuboOfPeer): AsyncIterable<FoundBlock | MissingBlock>
  writeBlocks(blocks: readonly Block[], options: KuboOfPeer): Promise<readonly MissingBlock[]>
}

interface Waiting {
  /** Default: a timer that keeps the process alive. */
  readonly clock?: Pick<Clock, 'sleep'> | undefined
}

/** Together about a minute. */
const pausesMs = [250, 1_000, 2_000, 4_000, 8_000, 15_000, 30_000]
const transientFaults = new Set(['peer_unreachable', 'kubo_unreachable', 'outcome_unknown', 'timeout', 'overloaded', 'not_ready'])
/** One call of `writeBlocks`. With the largest block it stays below `writtenBytesMax`. */
const batchBytes = 4 << 20
const batchBlocks = 4_000
/** One batch travels while Kubo stores another. */
const writesMax = 2
const unreplacedMax = 10_000

/** Reads from whichever member has a block. If the answering peer stays away, the walk fails. */
export function clusterSource(api: ReadingApi, { clock }: Waiting = {}): BlockSource {
  /** A walk asks several times before it gives up, and need not wait each time. */
  let givenUp: { readonly error: unknown } | undefined
  return {
    name: 'the cluster',
    isRequired: true,
    hasCopies: true,
    silenceMs: Number.POSITIVE_INFINITY,
    async *read(wanted, { ahead, wasDamaged, signal }) {
      const left = new Map(wanted.map(block => [block.cid, block]))
      for (let failures = 0; left.size > 0; failures++) {
        if (givenUp) throw givenUp.error
        try {
          for await (const item of api.readBlocks([...left.values()], { ahead, isUnverified: !wasDamaged, signal })) {
            if (left.delete(item.cid)) failures = 0
            yield item
          }
          return
        } catch (error) {
          if (failures === pausesMs.length) givenUp = { error }
          await pauseAfter(error, failures, { clock, signal })
        }
      }
    }
  }
}

/**
 * Stores blocks in the Kubo of one member, without a pin. A garbage collection may take them, and Kubo does not say so: content is safe
 * only once a Kubo has pinned it.
 */
export class ClusterSink implements BlockSink {
  readonly #api: WritingApi
  readonly #options: KuboOfPeer & Waiting
  /** Blocks that Kubo does not have yet, with their links. */
  readonly #unwritten = new Map<Cid, readonly Cid[]>()
  /** Blocks of which Kubo has kept its bad bytes. */
  readonly #unreplaced = new Map<Cid, MissingBlock>()
  readonly #writes: Promise<void>[] = []
  #batch: Block[] = []
  #batchBytes = 0

  /** @param options.signal aborts the writes, which go on after the walk has ended */
  constructor(api: WritingApi, options: KuboOfPeer & Waiting = {}) {
    this.#api = api
    this.#options = options
  }

  /** Whether a write has left a bad block as it was. Another walk with this sink finds the roots that it spoils. */
  get hasUnreplaced(): boolean {
    return this.#unreplaced.size > 0
  }

  async look(wanted: readonly WantedBlock[], { signal }: Abortable = {}): Promise<readonly (FoundBlock | MissingBlock)[]> {
    const known: (FoundBlock | MissingBlock)[] = []
    const others: Cid[] = []
    for (const { cid } of wanted) {
      const links = this.#unwritten.get(cid)
      const unreplaced = this.#unreplaced.get(cid)
      if (unreplaced !== undefined) known.push(unreplaced)
      else if (links === undefined) others.push(cid)
      else known.push({ cid, links })
    }
    if (others.length === 0) return known
    const find = () => Array.fromAsync(this.#api.findBlocks(others, { peer: this.#options.peer, signal }))
    const found = await this.#retried(find, signal)
    return [...known, ...found.filter(block => 'links' in block || !block.isReplaceable)]
  }

  async put({ cid, bytes, links }: Block & FoundBlock): Promise<void> {
    this.#unwritten.set(cid, links)
    this.#batch.push({ cid, bytes })
    this.#batchBytes += bytes.length
    if (this.#batchBytes < batchBytes && this.#batch.length < batchBlocks) return
    if (this.#writes.length >= writesMax) await this.#writes.shift()
    this.#send()
  }

  /** Returns when Kubo has stored all blocks that were put, except those that were taken down meanwhile. */
  async flush({ signal }: Abortable = {}): Promise<void> {
    if (this.#batch.length > 0) this.#send()
    await unlessAborted(Promise.all(this.#writes.splice(0)), signal)
  }

  #send(): void {
    const { peer, signal } = this.#options
    const blocks = this.#batch
    this.#batch = []
    this.#batchBytes = 0
    const write = this.#retried(() => this.#api.writeBlocks(blocks, { peer, signal }), signal).then(refusals => {
      for (const refusal of refusals) if (refusal.kind === 'damaged') this.#unreplaced.set(refusal.cid, refusal)
      if (this.#unreplaced.size > unreplacedMax) throw refused(`its Kubo has kept over ${unreplacedMax} bad blocks: check its disk`)
      for (const { cid } of blocks) this.#unwritten.delete(cid)
    })
    // Its error is thrown by a later `put`, or by `flush`.
    write.catch(() => {})
    this.#writes.push(write)
  }

  async #retried<T>(call: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    for (let failures = 0; ; failures++) {
      try {
        return await call()
      } catch (error) {
        await pauseAfter(error, failures, { clock: this.#options.clock, signal })
      }
    }
  }
}

/** @throws `error`, unless another attempt may succeed */
async function pauseAfter(error: unknown, failures: number, { clock, signal }: Waiting & Abortable): Promise<void> {
  const ms = pausesMs[failures]
  if (ms === undefined || signal?.aborted || !(error instanceof ClusterError && transientFaults.has(error.code))) throw error
  await (clock ? clock.sleep(ms, { signal }) : setTimeout(ms, undefined, { signal }))
}
