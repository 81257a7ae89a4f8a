/**
 * Verified blocks of a backup for one depth-first traversal. The reader keeps the traversal's stack, and the index has the links and sizes of
 * all blocks, so a few range requests fetch what will be needed next. Calls must not overlap.
 */
import { setImmediate } from 'node:timers/promises'
import { blockCid, inlineBytes, isRaw } from '../../../src/blocks/cids.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { unpackLinks } from '../repository/index-file.ts'
import type { StoredBlocks } from '../repository/stored-blocks.ts'

/** A fault of one file or folder, after which the others can still be read. */
export class EntryError extends ClusterError {
  constructor(message: string, cause?: unknown) {
    super({ code: 'refused' }, message, { cause })
  }
}

export interface ReaderOptions extends Abortable {
  /** What is read ahead: everything below the waiting links, or only those of their own blocks that a listing must decode. */
  readonly ahead: 'content' | 'entries'
}

const windowBytes = 16 << 20
/** A window ends with a block of up to 8 MiB, and must fit. */
const cacheBytesMax = 2 * windowBytes
/** Each block counts as this much larger, which limits the number of tiny ones. */
const overheadBytes = 4 << 10
/** Cached blocks need no I/O, so without a pause Ctrl-C would not be noticed. */
const blocksPerTurn = 256

export class BlockReader<Link extends { readonly cid: Cid }> {
  readonly #blocks: StoredBlocks
  readonly #options: ReaderOptions
  /** The next link is the last. */
  readonly #stack: { readonly link: Link; wasReadAhead: boolean }[] = []
  /** The oldest first. `null` stands for a block that the target did not deliver. */
  readonly #cache = new Map<Cid, Uint8Array | null>()
  #cacheBytes = 0
  #calls = 0

  constructor(blocks: StoredBlocks, options: ReaderOptions) {
    this.#blocks = blocks
    this.#options = options
  }

  /** Yields the links, and those that {@link descend} adds meanwhile. Visits may be nested. */
  *visit(links: readonly Link[]): Generator<Link> {
    const height = this.#stack.length
    this.descend(links)
    try {
      while (this.#stack.length > height) for (const { link } of this.#stack.splice(-1)) yield link
    } finally {
      this.#stack.length = height
    }
  }

  /** Makes these links the next ones of the innermost visit. */
  descend(links: readonly Link[]): void {
    for (const link of links.toReversed()) this.#stack.push({ link, wasReadAhead: false })
  }

  /** By the index alone. `undefined` if that knows no sound copy. */
  sizeOf(cid: Cid): number | undefined {
    const copy = this.#blocks.findNow(blockCid(cid))?.copies[0]
    return copy?.isSound ? copy.size : undefined
  }

  /** @throws EntryError if the block is absent or damaged; TargetError if the target fails as a whole */
  async get(given: Cid): Promise<Uint8Array> {
    if (++this.#calls % blocksPerTurn === 0) await setImmediate()
    this.#options.signal?.throwIfAborted()
    const cid = blockCid(given)
    const inline = inlineBytes(cid)
    if (inline !== undefined) return inline
    if (!this.#cache.has(cid)) {
      if (this.#blocks.findNow(cid) === undefined) throw new EntryError(`the backup does not have the block ${given}`)
      await this.#load(this.#windowFrom(cid))
    }
    // One bad sector fails a whole range request, so a block that did not come is requested once more, alone.
    const bytes = this.#cache.get(cid) ?? (await Array.fromAsync(this.#blocks.read([cid], 0, this.#options)))[0]?.bytes
    if (!bytes) throw new EntryError(`the pack with the block ${given} is missing or cannot be read`)
    const flaw = flawOf({ cid, bytes })
    if (flaw !== undefined) throw new EntryError(`the block ${given} is ${flaw.kind}: ${flaw.reason}`)
    return bytes
  }

  /** `first`, and the uncached blocks that the traversal needs after it. */
  #windowFrom(first: Cid): readonly Cid[] {
    const isDeep = this.#options.ahead === 'content'
    const window = new Set<Cid>()
    const waiting = this.#takeWaiting()
    const below = [first]
    for (let bytes = 0; bytes < windowBytes; bytes += overheadBytes) {
      const cid = below.pop() ?? waiting.next().value
      if (cid === undefined) break
      const isNeeded = (isDeep || cid === first || !isRaw(cid)) && !window.has(cid) && !this.#cache.has(cid)
      const block = isNeeded ? this.#blocks.findNow(cid) : undefined
      if (block === undefined) continue
      window.add(cid)
      bytes += block.copies[0].size
      if (isDeep) for (const link of unpackLinks(block.links).reverse()) below.push(link)
    }
    return [...window]
  }

  /** The next links on the stack, up to one that an earlier window has covered. */
  *#takeWaiting(): Generator<Cid, undefined> {
    for (let at = this.#stack.length - 1; ; at--) {
      const waiting = this.#stack[at]
      if (waiting === undefined || waiting.wasReadAhead) return
      waiting.wasReadAhead = true
      yield blockCid(waiting.link.cid)
    }
  }

  async #load(cids: readonly Cid[]): Promise<void> {
    for (const cid of cids) this.#cache.set(cid, null)
    this.#cacheBytes += cids.length * overheadBytes
    for await (const { cid, bytes } of this.#blocks.read(cids, 0, this.#options)) {
      this.#cache.set(cid, bytes)
      this.#cacheBytes += bytes.length
    }
    for (const [cid, bytes] of this.#cache) {
      if (this.#cacheBytes <= cacheBytesMax) break
      this.#cache.delete(cid)
      this.#cacheBytes -= overheadBytes + (bytes?.length ?? 0)
    }
  }
}
