/**
 * Compares an old DAG that Kubo holds with a new one, level by level, and fetches the blocks that only the new one has. Shared blocks are
 * not descended into, so the work grows with the difference, not with the DAGs. Content that has moved to another depth may count as
 * different, so the result is an upper bound.
 */
import { isRaw } from '../../../../src/blocks/cids.ts'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../../src/types.ts'
import type { Blocks } from '../../../kubo/blocks.ts'
import type { Kubo } from '../../../kubo/kubo.ts'

export type DiffKubo = Pick<Kubo, 'links'> & { readonly blocks: Pick<Blocks, 'size'> }

/** Bytes of the blocks that only the old DAG has, and of those that only the new one has. */
export interface Difference {
  readonly removedBytes: number
  readonly addedBytes: number
}

/** One DAG. Its blocks are read breadth first. */
interface Side {
  readonly seen: Set<Cid>
  /** Blocks of the current level whose sizes are still to be read. */
  level: Cid[]
  /** Blocks whose links are still to be read, which needs the whole block. */
  readonly measured: Cid[]
  nextLevel: Cid[]
  bytes: number
}

/** Concurrent block reads. A caller's byte limit can be exceeded by this many blocks. */
const readsMax = 8
/** CIDs in memory, some 100 bytes each. */
const seenMax = 1_000_000

export class DagDiff {
  readonly #kubo: DiffKubo
  readonly #old: Side
  readonly #new: Side

  constructor(kubo: DiffKubo, roots: { readonly old: Cid; readonly new: Cid }) {
    this.#kubo = kubo
    this.#old = { seen: new Set([roots.old]), level: [roots.old], measured: [], nextLevel: [], bytes: 0 }
    this.#new = { seen: new Set([roots.new]), level: [roots.new], measured: [], nextLevel: [], bytes: 0 }
  }

  /** The difference found so far. */
  get difference(): Difference {
    return { removedBytes: this.#old.bytes, addedBytes: this.#new.bytes }
  }

  get isDone(): boolean {
    return this.#unfinished === undefined
  }

  get isTooLarge(): boolean {
    return this.#old.seen.size + this.#new.seen.size > seenMax
  }

  /** Reads a few blocks. After an error it can be called again. @throws ClusterError if a block does not arrive, or Kubo fails */
  async step({ signal }: Abortable): Promise<void> {
    const side = this.#unfinished
    if (side === undefined) return
    if (side.level.length > 0) await this.#measure(side, { signal })
    else await this.#descend(side, { signal })
    if (!this.isDone) return
    this.#old.level = this.#old.nextLevel.splice(0).filter(cid => !this.#new.seen.has(cid))
    this.#new.level = this.#new.nextLevel.splice(0).filter(cid => !this.#old.seen.has(cid))
  }

  /** The old side is read first: it is local, and its sizes may show that the DAGs are unrelated before much is fetched. */
  get #unfinished(): Side | undefined {
    return [this.#old, this.#new].find(({ level, measured }) => level.length + measured.length > 0)
  }

  async #measure(side: Side, { signal }: Abortable): Promise<void> {
    const cids = side.level.slice(-readsMax)
    const sizes = await Promise.all(cids.map(cid => this.#kubo.blocks.size(cid, { isOffline: side === this.#old, signal })))
    side.level.length -= cids.length
    side.bytes += sizes.reduce((sum, size) => sum + size, 0)
    side.measured.push(...cids.filter(cid => !isRaw(cid)))
  }

  async #descend(side: Side, { signal }: Abortable): Promise<void> {
    const cids = side.measured.slice(-readsMax)
    const links = await Promise.all(cids.map(cid => this.#kubo.links(cid, { signal })))
    if (links.includes(null)) throw new Error('Kubo does not list the links of a block')
    side.measured.length -= cids.length
    for (const link of links.flatMap(some => some ?? [])) {
      if (!side.seen.has(link)) side.nextLevel.push(link)
      side.seen.add(link)
    }
  }
}
