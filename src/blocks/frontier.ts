/**
 * The open part of a walk: blocks that are not decided yet, each with those that wait for it. It goes depth first, so it holds about one
 * round's links for each level of a DAG. A decided block is forgotten, apart from a cache of the latest.
 */
import { Recent } from '../runtime/recent.ts'
import type { Cid } from '../types.ts'
import { blockCid, inlineBytes } from './cids.ts'
import { examine } from './links.ts'
import type { MissingBlock } from './types.ts'

/** A `Pin` is one. */
export interface Root {
  readonly cid: Cid
  /** `direct`: only the block itself. Default: `recursive`. */
  readonly mode?: 'recursive' | 'direct' | undefined
}

export interface RootOutcome<R extends Root> {
  readonly root: R
  /** Empty if the root is whole. Otherwise the first blocks that are missing, at most {@link missingMax}. */
  readonly missing: readonly MissingBlock[]
}

export interface OpenBlock {
  readonly cid: Cid
  /** The first root that has led here. */
  readonly root: Cid
  readonly isDirect: boolean
  parents: (OpenBlock | Top)[]
  /** Links that are not decided, and holds. The block itself counts until its links are known. */
  pending: number
  hasLinks: boolean
  missing: readonly MissingBlock[]
}

/** What waits for the block of a root. */
interface Top {
  readonly given: Root
}

interface FrontierOptions {
  /** Called for a block with links once all below it is there. Blocks of a long chain may be left out. */
  readonly onWholeParent?: ((cid: Cid) => void) | undefined
  /** How many decided blocks without links are remembered. */
  readonly leavesMax?: number
}

export const missingMax = 100
/** Links that the blocks of one round are expected to bring. */
const roundLinksMax = 200_000
const guessedLinksMax = 1_024
const rememberedMax = 100_000
const compactAtMin = 20_000
const whole: readonly MissingBlock[] = []

export class Frontier<R extends Root> {
  /** The owner takes them out. */
  readonly decided: RootOutcome<R>[] = []
  /** By `keyOf`. */
  readonly #open = new Map<string, OpenBlock>()
  /** Blocks with links have their own cache: one of them may save a walk over millions. */
  readonly #recentLeaves: Recent<string, readonly MissingBlock[]>
  readonly #recentParents = new Recent<string, readonly MissingBlock[]>(rememberedMax)
  /** Links stay plain text until their turn, which takes a third of the memory. */
  readonly #waiting: (OpenBlock | { readonly parent: OpenBlock; readonly links: readonly Cid[]; next: number })[] = []
  readonly #onWholeParent: FrontierOptions['onWholeParent']
  #compactAt = compactAtMin

  constructor({ onWholeParent, leavesMax = rememberedMax }: FrontierOptions = {}) {
    this.#recentLeaves = new Recent(leavesMax)
    this.#onWholeParent = onWholeParent
  }

  /** Whether `take` has work. */
  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** @returns its block, unless that is open or decided already. The caller must `expand`, `fail` or give back what it gets */
  add(root: R): readonly OpenBlock[] {
    const block = this.#link({ given: root }, blockCid(root.cid))
    return block === undefined ? [] : [block]
  }

  take(count: number): OpenBlock[] {
    const taken: OpenBlock[] = []
    let links = 0
    for (let top = this.#waiting.at(-1); top !== undefined && taken.length < count && links < roundLinksMax; top = this.#waiting.at(-1)) {
      if (!('links' in top) || top.next === top.links.length - 1) this.#waiting.pop()
      const block = 'links' in top ? this.#link(top.parent, top.links[top.next++] as Cid) : top // `next` is below the length
      if (block === undefined) continue
      taken.push(block)
      // A block that is not raw may have as many links as its parent.
      if ('links' in top && !block.cid.startsWith('bafk')) links += Math.min(top.links.length, guessedLinksMax)
    }
    return taken
  }

  giveBack(blocks: Iterable<OpenBlock>): void {
    for (const block of [...blocks].reverse()) this.#waiting.push(block)
  }

  /** The block is there, and its links wait for their turn. */
  expand(block: OpenBlock, links: readonly Cid[]): void {
    if (this.#count(block, links)) this.#waiting.push({ parent: block, links, next: 0 })
    this.release(block)
  }

  /** As {@link expand}, but the caller takes the links at once. */
  expandNow(block: OpenBlock, links: readonly Cid[]): readonly OpenBlock[] {
    const children = this.#count(block, links) ? links.flatMap(link => this.#link(block, link) ?? []) : []
    this.release(block)
    return children
  }

  fail(block: OpenBlock, missing: MissingBlock): void {
    block.missing = [missing, ...block.missing].slice(0, missingMax)
    this.release(block)
  }

  /** Keeps a block undecided until one more {@link release}. */
  hold(block: OpenBlock): OpenBlock {
    block.pending++
    return block
  }

  /** In a loop, because a chain may be deeper than the stack. */
  release(first: OpenBlock): void {
    const released = [first]
    for (let block = released.pop(); block !== undefined; block = released.pop()) {
      if (--block.pending > 0) continue
      const key = keyOf(block)
      this.#open.delete(key)
      ;(block.hasLinks ? this.#recentParents : this.#recentLeaves).set(key, block.missing)
      if (block.hasLinks && block.missing.length === 0) this.#onWholeParent?.(block.cid)
      for (const parent of block.parents) if (this.#report(parent, block.missing)) released.push(parent)
    }
  }

  #count(block: OpenBlock, links: readonly Cid[]): boolean {
    block.hasLinks = !block.isDirect && links.length > 0
    if (block.hasLinks) block.pending += links.length
    return block.hasLinks
  }

  /** @returns the block, if it is newly open */
  #link(parent: OpenBlock | Top, cid: Cid): OpenBlock | undefined {
    const isRoot = !('parents' in parent)
    const isDirect = isRoot && parent.given.mode === 'direct'
    const key = keyOf({ cid, isDirect })
    const missing = this.#recentLeaves.get(key) ?? this.#recentParents.get(key)
    if (missing !== undefined) {
      if (this.#report(parent, missing)) this.release(parent)
      return undefined
    }
    const open = this.#open.get(key)
    if (open !== undefined) return void open.parents.push(parent)
    if (this.#open.size >= this.#compactAt) this.#compact()
    const root = isRoot ? parent.given.cid : parent.root
    const block: OpenBlock = { cid, root, isDirect, parents: [parent], pending: 1, hasLinks: false, missing: whole }
    this.#open.set(key, block)
    const bytes = inlineBytes(cid)
    if (bytes === undefined) return block
    const found = examine({ cid, bytes })
    if ('links' in found) this.expand(block, found.links)
    else this.fail(block, found)
    return undefined
  }

  /** Tells a parent the outcome of one link. @returns whether it is a block, which the caller releases */
  #report(parent: OpenBlock | Top, missing: readonly MissingBlock[]): parent is OpenBlock {
    if (!('parents' in parent)) {
      this.decided.push({ root: parent.given as R, missing }) // from `add`
      return false
    }
    if (missing.length > 0 && parent.missing.length < missingMax) {
      const others = missing.filter(({ cid }) => !parent.missing.some(known => known.cid === cid))
      parent.missing = [...parent.missing, ...others].slice(0, missingMax)
    }
    return true
  }

  /** Drops blocks that only pass on the outcome of their last open link. Otherwise a chain would stay in memory up to its end. */
  #compact(): void {
    for (const block of this.#open.values()) {
      block.parents = block.parents.flatMap(parent => {
        if (!('parents' in parent) || parent.pending > 1 || parent.missing.length > 0) return [parent]
        this.#open.delete(keyOf(parent))
        return parent.parents
      })
    }
    this.#compactAt = Math.max(compactAtMin, 2 * this.#open.size)
  }
}

function keyOf({ cid, isDirect }: Pick<OpenBlock, 'cid' | 'isDirect'>): string {
  return isDirect ? `${cid} alone` : cid
}
