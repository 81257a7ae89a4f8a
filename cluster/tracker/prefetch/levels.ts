/**
 * Has Bitswap fetch a DAG level by level, hundreds of blocks at a time where `pin/add` asks for 32. It is breadth first like `pin/add`, which
 * therefore follows closely. It may leave blocks out: `pin/add` fetches whatever is missing.
 */
import { blockCid, inlineBytes, partsOf, rawCodec } from '../../../src/blocks/cids.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import type { FoundBlock } from '../../../src/blocks/types.ts'
import { tryParse } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid } from '../../../src/types.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'

export interface LevelsParts {
  readonly kubo: Pick<BlockBatches, 'read'>
  /** Has Kubo fetch the blocks. @returns whether all have come in time, and before an abort */
  readonly fetch: (cids: readonly Cid[], options: Abortable) => Promise<boolean>
  readonly isDenied: (cid: Cid) => boolean
}

/** Blocks in one call, and calls at a time. With the wants of the running pins, that is about the 1,024 that a Kubo queues for one peer. */
export const roundBlocksMax = 200
export const roundsMax = 3
/** A round that is late is repeated with a quarter of its blocks. Below this size the link is too slow, or a block is nowhere. */
const roundBlocksMin = 10
/** The most CIDs in each list. Further ones are left to `pin/add`. */
const listedMax = 100_000
/** A block that comes again after so many others is asked for again. */
const seenMax = 20_000
/** A level with fewer blocks is narrow: `pin/add` asks for all of it at once. */
export const narrowBlocks = 32

export class Levels {
  /** Blocks that were asked for or passed over. */
  taken = 0
  /** Narrow levels in a row. */
  narrowLevels = 0
  readonly #parts: LevelsParts
  readonly #root: Cid
  #seen = new Recent<Cid, true>(seenMax)
  readonly #wanted: Cid[] = []
  /** Fetched blocks that may have links. They are read as late as possible, so the leaves of most DAGs never pass through this process. */
  readonly #unread: Cid[] = []
  #roundBlocks = roundBlocksMax
  /** A block was gone when its links were read, as after a garbage collection. So the blocks below it were never listed. */
  #hasGap = false

  constructor(parts: LevelsParts, root: Cid) {
    this.#parts = parts
    this.#root = blockCid(root)
    this.#want(this.#root)
  }

  get isDone(): boolean {
    return this.#roundBlocks < roundBlocksMin || this.listed === 0
  }

  /** The number of {@link open} blocks. */
  get listed(): number {
    return this.#wanted.length + this.#unread.length
  }

  /** The blocks below which the rest of the DAG lies. */
  get open(): readonly Cid[] {
    return [...this.#unread, ...this.#wanted]
  }

  /** Allows small rounds again after late ones have ended the run. If it has ended with a gap, it begins again at the root. */
  resume(): void {
    this.#roundBlocks = Math.max(this.#roundBlocks, roundBlocksMin)
    if (!this.#hasGap || this.listed > 0) return
    this.#hasGap = false
    this.taken = 0
    this.narrowLevels = 0
    this.#seen = new Recent(seenMax)
    this.#want(this.#root)
  }

  /**
   * Goes on until the DAG ends, `mayGoOn` says no, or `signal` aborts. It can be called again then.
   * @param options.known how many blocks `pin/add` is past. These are not asked for
   */
  async run({ mayGoOn, known, signal }: { mayGoOn: () => boolean; known: () => number; signal: AbortSignal }): Promise<void> {
    const rounds = new Set<Promise<void>>()
    const errors: unknown[] = []
    try {
      while (errors.length === 0 && this.#roundBlocks >= roundBlocksMin && mayGoOn()) {
        signal.throwIfAborted()
        // The next level is worth waiting for if this one is narrow, or a chain would look like many small rounds.
        if (rounds.size >= roundsMax || (rounds.size > 0 && this.listed < narrowBlocks)) await Promise.race(rounds)
        else if (this.#wanted.length < this.#roundBlocks && this.#unread.length > 0 && (rounds.size === 0 || this.#wanted.length === 0))
          await this.#read(signal)
        else if (this.#wanted.length === 0) break
        else {
          const round: Promise<void> = this.#fetch(known(), signal)
            .catch(error => void errors.push(error))
            .finally(() => rounds.delete(round))
          rounds.add(round)
        }
      }
    } finally {
      await Promise.all(rounds)
    }
    if (errors.length > 0) throw errors[0]
  }

  async #fetch(known: number, signal: AbortSignal): Promise<void> {
    const size = this.#roundBlocks
    const cids = this.#wanted.splice(0, size)
    this.narrowLevels = cids.length < narrowBlocks && this.#wanted.length === 0 ? this.narrowLevels + 1 : 0
    this.taken += cids.length
    // In wide levels the order of `pin/add` is only roughly the same.
    const isKnown = this.taken + (this.narrowLevels > 0 ? 0 : roundsMax * roundBlocksMax) < known
    if (isKnown || (await this.#parts.fetch(cids, { signal }))) {
      if (this.#unread.length < listedMax) this.#unread.push(...cids.filter(mayHaveLinks))
      if (this.#roundBlocks >= roundBlocksMin) this.#roundBlocks = Math.min(roundBlocksMax, this.#roundBlocks + 1)
      return
    }
    this.taken -= cids.length
    this.#wanted.unshift(...cids)
    if (!signal.aborted) this.#roundBlocks = Math.min(this.#roundBlocks, Math.floor(Math.min(size, cids.length) / 4))
  }

  async #read(signal: AbortSignal): Promise<void> {
    const cids = this.#unread.slice(0, roundBlocksMax)
    let found = 0
    for await (const { links } of readLinksOf(this.#parts.kubo, cids, { signal })) {
      found++
      for (const link of links) this.#want(link)
    }
    this.#hasGap ||= found < cids.length
    this.#unread.splice(0, cids.length)
  }

  #want(cid: Cid): void {
    if (this.#wanted.length >= listedMax || this.#seen.get(cid) || !isFetchable(cid, this.#parts)) return
    this.#seen.set(cid, true)
    this.#wanted.push(cid)
  }
}

/** The links of each of the blocks that Kubo has. A block that cannot be decoded has none here, and `pin/add` reports it. */
export async function* readLinksOf(kubo: LevelsParts['kubo'], cids: readonly Cid[], options: Abortable): AsyncIterable<FoundBlock> {
  for await (const block of kubo.read(cids, options)) yield { cid: block.cid, links: tryParse(() => linksOf(block)) ?? [] }
}

export function mayHaveLinks(cid: Cid): boolean {
  return !cid.startsWith('bafk') && partsOf(cid).codec !== rawCodec
}

export function isFetchable(cid: Cid, { isDenied }: Pick<LevelsParts, 'isDenied'>): boolean {
  return inlineBytes(cid) === undefined && !isDenied(cid)
}
