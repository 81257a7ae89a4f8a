/** Gathers the blocks that one collection keeps: it walks their DAGs as far as Kubo has them, and passes them to `kept-lists.ts`. */
import { blockCid, inlineBytes, isRaw, rawCid } from '../../../src/blocks/cids.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid } from '../../../src/types.ts'
import type { LocalBlocks, Node } from '../../kubo/local-blocks.ts'
import type { KeptLists } from './kept-lists.ts'

export interface KeptBlocksParts {
  readonly blocks: Pick<LocalBlocks, 'node' | 'walk' | 'walkTogether' | 'stat'>
  readonly lists: Pick<KeptLists, 'pin'>
  /** Whether the CID has a pin, and Kubo a recursive copy. If the pin is removed afterwards, the next pass walks that copy. */
  readonly isPinned: (cid: Cid) => Promise<boolean>
  readonly isDenied: (cid: Cid) => boolean
}

/** The nodes that walks have entered. Walks that share it leave out what an earlier one has seen. */
export type Visited = Recent<Cid, true>

/** Such a list is under 1 MiB, also with digests of 64 bytes. */
const listMax = 10_000
const visitedMax = 200_000
const readsAtOnce = 8
/** A file of one default chunk is smaller than this. So many CIDs fit into the 8 KiB that nginx allows for a request line. */
const smallEntries = { bytesMax: 257 << 10, perCall: 100 } as const

export class KeptBlocks {
  readonly #parts: KeptBlocksParts
  readonly #onGap: ((cid: Cid) => void) | undefined
  readonly #roots = newVisited()
  #unlisted = new Set<Cid>()
  #listed = 0

  /** @param options.onGap called for each node that a walk cannot enter */
  constructor(parts: KeptBlocksParts, { onGap }: { readonly onGap?: (cid: Cid) => void } = {}) {
    this.#parts = parts
    this.#onGap = onGap
  }

  /** About how many there are. */
  get count(): number {
    return this.#listed + this.#unlisted.size
  }

  /** Whether {@link addBelow} has walked this root. The earliest of very many are forgotten. */
  hasWalked(root: Cid): boolean {
    return this.#roots.get(blockCid(root)) === true
  }

  /** Keeps this one block. */
  async add(cid: Cid, options: Abortable): Promise<void> {
    const { blocks, isDenied } = this.#parts
    if (inlineBytes(cid) !== undefined || isDenied(cid)) return
    const raw = rawCid(cid)
    // A pinned link with a hash that Kubo does not allow would fail every collection. Kubo has no such block.
    if (!raw.startsWith('bafkrei') && 'fault' in (await blocks.stat(raw, options))) return
    if (this.#unlisted.add(raw).size >= listMax) await this.flush(options)
  }

  /** Keeps `root` and the blocks below it. */
  async addBelow(root: Cid, visited: Visited, options: Abortable): Promise<void> {
    const waiting = [root]
    while (waiting.length > 0) {
      options.signal?.throwIfAborted()
      const linked = await Promise.all(waiting.splice(-readsAtOnce).map(cid => this.#enter(cid, visited, options)))
      for (const link of linked.flat()) waiting.push(link)
    }
    this.#roots.set(blockCid(root), true)
  }

  /** Has Kubo pin the blocks that are in no list yet. */
  async flush(options: Abortable): Promise<void> {
    const blocks = [...this.#unlisted]
    this.#unlisted = new Set()
    try {
      for await (const list of batches(blocks, listMax)) await this.#parts.lists.pin(list, options)
      this.#listed += blocks.length
    } catch (error) {
      // The collection may go on after the time limit of one walk, and most of these blocks belong to others.
      for (const cid of blocks) this.#unlisted.add(cid)
      throw error
    }
  }

  /** @returns the links that still have to be entered */
  async #enter(cid: Cid, visited: Visited, options: Abortable): Promise<readonly Cid[]> {
    const { blocks, isPinned } = this.#parts
    const name = blockCid(cid)
    if (visited.get(name)) return []
    visited.set(name, true)
    await this.add(name, options)
    if (isRaw(name) || (await isPinned(cid))) return []
    const walking = { onGap: this.#onGap, signal: options.signal }
    const node = await blocks.node(name, walking)
    if (node.links.every(isRaw)) return node.links
    if (!node.isFile) return await this.#addSmallEntries(node, visited, options)
    // Each leaf would be a call that sends all its bytes. Kubo reads them by itself instead.
    for await (const below of blocks.walk(name, walking)) await this.add(below, options)
    return []
  }

  /**
   * Keeps the small entries of a folder, with one call for many of them. A call for each takes over an hour for a million files.
   * @returns the links that still have to be entered: the others, and those of a call that has met a gap
   */
  async #addSmallEntries({ links, statedSizes }: Node, visited: Visited, options: Abortable): Promise<readonly Cid[]> {
    const isSmall = (at: number): boolean => (statedSizes[at] ?? Number.POSITIVE_INFINITY) <= smallEntries.bytesMax
    const small = links.filter((cid, at) => isSmall(at) && !isRaw(cid) && !visited.get(blockCid(cid)))
    const left = new Set(links)
    for await (const cids of batches(small, smallEntries.perCall)) {
      if (!(await this.#parts.blocks.walkTogether(cids.map(blockCid), cid => this.add(cid, options), options))) continue
      for (const cid of cids) {
        await this.add(cid, options)
        visited.set(blockCid(cid), true)
        left.delete(cid)
      }
    }
    return [...left]
  }
}

export function newVisited(): Visited {
  return new Recent(visitedMax)
}
