/**
 * Walks the roots of snapshots through the index: which pins lack blocks, and which copies are in use. Unlike the walk of a backup it
 * remembers every block, in one byte, so that what many snapshots share is visited once; and it goes on below a damaged block, whose links
 * the index still has, so that a prune keeps what a repair will need.
 *
 * Blocks are marked in batches, because single lookups are slow in a large index. Only if a batch of roots has met a gap are these roots
 * walked again, block by block, to tell which of them it belongs to.
 */

import { blockCid, inlineBytes } from '../../../src/blocks/cids.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { tryParse } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import type { Cid } from '../../../src/types.ts'
import type { Snapshot } from './catalog.ts'
import type { Verdict } from './documents.ts'
import { remainderAfter } from './erasures.ts'
import { sectionOf, unpackLinks } from './index-file.ts'
import { isReadable, neededRoots, type Root } from './parts.ts'
import type { Repository } from './repository.ts'
import type { Copy, StoredBlocks } from './stored-blocks.ts'

/** What the surveyed snapshots use of one pack. Of several copies of a block they use the best. */
export interface Usage {
  /** This counts the sections of the sound copies. */
  bytes: number
  /** It has the only trace of a block that is needed and damaged. */
  hasDamagedBlock: boolean
  /** Flags, by the ordinal of the copy. */
  marks: Uint8Array
}

/** The links of a block were followed for a saved pin if it is `expanded`, and for a missing pin, whose gaps are no damage, if it is `kept`. */
const [used, expanded, kept] = [1, 2, 4]
/** Known only below roots that have met a gap. An expanded block without `broken` is whole once its batch of roots is done. */
const [judged, broken] = [8, 16]
/** Blocks that are sorted together, so that each table of the index is opened once for them. */
const sortedMax = 16_384
/** Blocks whose links are in memory at once. */
const lookupsMax = 256
/** At most this many damaged blocks of one pin are named. */
const namedBlocksMax = 10

interface Frame {
  /** Its own block, and those above that wait for nothing else, each as its usage and its ordinal. So a chain takes one frame. */
  readonly blocks: (Usage | number)[]
  links: Cid[]
  isBroken: boolean
}

export class Survey {
  /** The key is the name of a pack. */
  readonly usage = new Map<string, Usage>()
  /** That are in use. */
  blocks = 0
  readonly #repository: Repository
  readonly #stored: StoredBlocks
  readonly #counts: (copy: Copy) => boolean
  readonly #slicer = new TimeSlicer()
  #label = ''

  /** @param counts whether a block is there, given its best copy */
  constructor(repository: Repository, stored: StoredBlocks, counts: (copy: Copy) => boolean) {
    this.#repository = repository
    this.#stored = stored
    this.#counts = counts
  }

  /** @param onDamagedPin is called for each saved pin that lacks a block */
  async judge(snapshot: Snapshot, onDamagedPin?: (root: Root) => void): Promise<Verdict> {
    const { target, options } = this.#repository
    this.#label = `snapshot ${snapshot.id}`
    if (!(await isReadable(target, snapshot, options))) return 'unreadable'
    let damagedPins = 0
    for await (const roots of batches(neededRoots(target, snapshot, options), sortedMax)) {
      for (const { erased } of roots) if (erased) await this.#keepReplaced(erased.original, snapshot)
      let hasGap = false
      for (const [flag, some] of Map.groupBy(roots, root => (root.isDirect ? used : isSaved(root) ? expanded : kept)))
        if ((await this.#mark(some, flag)) && some.some(isSaved)) hasGap = true
      for (const root of hasGap ? roots.filter(isSaved) : []) {
        if (!(await this.isBroken(root))) continue
        damagedPins++
        onDamagedPin?.(root)
      }
    }
    return damagedPins
  }

  isUsed(copy: Copy): boolean {
    return this.#has(copy, used)
  }

  /** The first blocks that a judged pin lacks. */
  lackedBy({ cid, isDirect }: Root): readonly Cid[] {
    const lacked: Cid[] = []
    const open = new Set([blockCid(cid)])
    for (const cid of open) {
      const block = this.#stored.findNow(cid)
      const inline = block ? undefined : inlineLinks(cid)
      if (inline === undefined && !(block && this.#counts(block.copies[0])) && lacked.push(cid) === namedBlocksMax) break
      if (isDirect || (block && !this.#has(block.copies[0], broken))) continue
      for (const link of block ? unpackLinks(block.links) : (inline ?? [])) open.add(link)
    }
    return lacked
  }

  /** Keeps all that was not erased of the original pin. Paths below its CID then lead to its other files, also if the remainder is lost. */
  async #keepReplaced(root: Cid, { erasures }: Snapshot): Promise<void> {
    const untouched: Pick<Root, 'cid'>[] = []
    const open = new Set([blockCid(root)])
    for (const cid of open) {
      const replacement = remainderAfter(erasures, { cid, isDirect: false })
      if (replacement === cid) untouched.push({ cid })
      const block = replacement === null || replacement === cid ? undefined : this.#stored.findNow(cid)
      // No snapshot needs such a block, so a damaged one must not keep its pack from being rewritten.
      if (block?.copies[0].isSound) this.#use(block.copies[0], used)
      for (const link of block ? unpackLinks(block.links) : []) open.add(link)
    }
    await this.#mark(untouched, kept)
  }

  /** @param flag with `used` no link is followed @returns whether a block is lacking, or was known to be broken */
  async #mark(roots: readonly Pick<Root, 'cid'>[], flag: number): Promise<boolean> {
    const open = roots.map(({ cid }) => blockCid(cid))
    let hasGap = false
    while (open.length > 0) {
      const batch = open.splice(-sortedMax).sort()
      const below: Cid[] = []
      // Many links go first, and the rest of the batch waits, so that wide trees take little memory.
      while (batch.length > 0 && below.length < sortedMax) {
        if (this.#slicer.isOver) await this.#pause()
        const cids = batch.splice(-lookupsMax)
        const blocks = await this.#stored.find(cids)
        for (const [at, cid] of cids.entries()) {
          const { links, isGap } = this.#markBlock(cid, blocks[at], flag)
          hasGap ||= isGap
          for (const link of links) below.push(link)
        }
      }
      for (const cids of [batch, below]) for (const cid of cids) open.push(cid)
    }
    return hasGap
  }

  /** @returns the links that have to be followed, and whether the block is lacking or was known to be broken */
  #markBlock(cid: Cid, block: ReturnType<StoredBlocks['findNow']>, flag: number): { links: readonly Cid[]; isGap: boolean } {
    if (block === undefined) {
      const links = inlineLinks(cid)
      return { links: flag === used ? [] : (links ?? []), isGap: links === undefined }
    }
    const [copy] = block.copies
    const before = this.#use(copy, flag)
    const links = flag === used || before & flag ? [] : unpackLinks(block.links)
    return { links, isGap: !this.#counts(copy) || (before & broken) !== 0 }
  }

  /** @returns the flags as they were */
  #use(copy: Copy, flag: number): number {
    const usage = this.#usageOf(copy)
    const before = mark(usage, copy.ordinal, used | flag)
    if (before & used) return before
    const [from, to] = sectionOf(copy)
    this.blocks++
    if (copy.isSound) usage.bytes += to - from
    else usage.hasDamagedBlock = true
    return before
  }

  /** Whether a root lacks a block. Depth first, with its own stack, because a chain may be millions of blocks long. */
  async isBroken({ cid, isDirect }: Pick<Root, 'cid' | 'isDirect'>): Promise<boolean> {
    const top: Frame = { blocks: [], links: [blockCid(cid)], isBroken: false }
    const stack = [top]
    for (let frame = stack.at(-1); frame !== undefined; frame = stack.at(-1)) {
      if (this.#slicer.isOver) await this.#pause()
      const link = frame.links.pop()
      if (link !== undefined) {
        const child = this.#enter(link, { isDirect })
        if (typeof child === 'boolean') frame.isBroken ||= child
        else if (frame.links.length > 0 || frame.isBroken) stack.push(child)
        else Object.assign(frame, { links: child.links, isBroken: child.isBroken }).blocks.push(...child.blocks)
        continue
      }
      stack.pop()
      if (!frame.isBroken) continue
      // They alternate.
      for (let at = 0; at < frame.blocks.length; at += 2) mark(frame.blocks[at] as Usage, frame.blocks[at + 1] as number, broken)
      ;(stack.at(-1) ?? top).isBroken = true
    }
    return top.isBroken
  }

  /** @returns whether the block is broken, if that is known without going below it */
  #enter(cid: Cid, { isDirect }: Pick<Root, 'isDirect'>): Frame | boolean {
    const block = this.#stored.findNow(cid)
    if (block === undefined) {
      const links = inlineLinks(cid)
      return links === undefined || (!isDirect && { blocks: [], links, isBroken: false })
    }
    const [copy] = block.copies
    const isBroken = !this.#counts(copy)
    if (isDirect) return isBroken
    const usage = this.#usageOf(copy)
    const before = mark(usage, copy.ordinal, judged)
    if (before & judged) return (before & broken) !== 0
    // Links are taken from the end, so raw leaves go first, and a chain whose blocks also link to data still takes one frame.
    const links = unpackLinks(block.links).sort((one, other) => +one.startsWith('bafk') - +other.startsWith('bafk'))
    return { blocks: [usage, copy.ordinal], links, isBroken }
  }

  #usageOf({ pack }: Copy): Usage {
    return this.usage.getOrInsertComputed(pack.name, () => ({ bytes: 0, hasDamagedBlock: false, marks: new Uint8Array() }))
  }

  #has({ pack, ordinal }: Copy, flag: number): boolean {
    return ((this.usage.get(pack.name)?.marks[ordinal] ?? 0) & flag) !== 0
  }

  /** Lets the lock be renewed. */
  async #pause(): Promise<void> {
    const { onProgress, signal } = this.#repository.options
    if (this.#label !== '') onProgress(`${this.#label}: ${this.blocks} blocks so far`)
    await this.#slicer.next()
    signal?.throwIfAborted()
  }
}

/** What was saved of a missing pin is kept, but it promises nothing. */
function isSaved({ missing }: Root): boolean {
  return missing === undefined
}

/** Adds flags to the copy with this ordinal in a pack. @returns the flags as they were */
export function mark(usage: Pick<Usage, 'marks'>, ordinal: number, flags: number): number {
  if (ordinal >= usage.marks.length) {
    const marks = new Uint8Array(2 * ordinal + 1)
    marks.set(usage.marks)
    usage.marks = marks
  }
  const before = usage.marks[ordinal] ?? 0
  usage.marks[ordinal] = before | flags
  return before
}

/** `undefined` unless the CID contains its block. */
function inlineLinks(cid: Cid): Cid[] | undefined {
  const bytes = inlineBytes(cid)
  return bytes && tryParse(() => [...linksOf({ cid, bytes })])
}
