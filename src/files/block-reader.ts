/** Verified blocks for one depth-first traversal. The reader keeps its stack, and so reads ahead what comes next. Calls must not overlap. */
import { setImmediate } from 'node:timers/promises'
import { blockCid, inlineBytes, isRaw } from '../blocks/cids.ts'
import type { Block, MissingBlock } from '../blocks/types.ts'
import { flawOf } from '../blocks/verify.ts'
import { ClusterError } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid } from '../types.ts'

export interface TreeSource {
  /** The ends of two error messages. */
  readonly advice: Readonly<Record<'missingEntry' | 'otherFormat', string>>
  /** Only for a source with an index. @param cid in version 1 */
  indexed?(cid: Cid): { readonly size: number; readonly isSound: boolean; links(): readonly Cid[] } | undefined
  /** The blocks need not be verified. @param cids in version 1 */
  read(cids: readonly Cid[], options: Abortable): AsyncIterable<Block | MissingBlock>
  whyMissing(cid: Cid, note: MissingBlock | undefined): string
}

export interface SizedLink {
  readonly cid: Cid
  /** The size of all blocks below the link, as its author states it. */
  readonly bytes?: number | undefined
}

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
/** Bitswap moves no larger block, so a link to more leads to a node with further links. */
const leafBytesMax = 2 << 20
const guessedBytes = 256 << 10

export class BlockReader<Link extends SizedLink> {
  readonly #source: TreeSource
  readonly #options: ReaderOptions
  /** The next link is the last. */
  readonly #stack: { readonly link: Link; wasReadAhead: boolean }[] = []
  /** The oldest first. `null` stands for a block that the source did not deliver. */
  readonly #cache = new Map<Cid, Uint8Array | null>()
  #cacheBytes = 0
  #calls = 0

  constructor(source: TreeSource, options: ReaderOptions) {
    this.#source = source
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
    const copy = this.#source.indexed?.(blockCid(cid))
    return copy?.isSound ? copy.size : undefined
  }

  /** @throws EntryError if the block is absent or damaged; the error of the source if that fails as a whole */
  async get(given: Cid): Promise<Uint8Array> {
    if (++this.#calls % blocksPerTurn === 0) await setImmediate()
    this.#options.signal?.throwIfAborted()
    const cid = blockCid(given)
    const inline = inlineBytes(cid)
    if (inline !== undefined) return inline
    if (!this.#cache.has(cid)) await this.#load(this.#windowFrom(cid))
    const cached = this.#cache.get(cid)
    // One bad sector fails a whole range request, so a block that did not come is requested once more, alone.
    const [block] = cached ? [{ cid, bytes: cached }] : await Array.fromAsync(this.#source.read([cid], this.#options))
    if (block === undefined || 'kind' in block) throw new EntryError(this.#source.whyMissing(given, block))
    const { bytes } = block
    const flaw = flawOf({ cid, bytes })
    if (flaw !== undefined) throw new EntryError(`the block ${given} is ${flaw.kind}: ${flaw.reason}`)
    return bytes
  }

  /** `first`, and the uncached blocks that the traversal needs after it. */
  #windowFrom(first: Cid): readonly Cid[] {
    const isDeep = this.#options.ahead === 'content'
    const window = new Set<Cid>()
    const waiting = this.#takeWaiting()
    const below: SizedLink[] = [{ cid: first }]
    for (let bytes = 0; bytes < windowBytes; bytes += overheadBytes) {
      const link = below.pop() ?? waiting.next().value
      if (link === undefined) break
      const cid = blockCid(link.cid)
      const isWanted = (isDeep || cid === first || !isRaw(cid)) && inlineBytes(cid) === undefined
      if (!isWanted || window.has(cid) || this.#cache.has(cid)) continue
      const block = this.#source.indexed?.(cid)
      window.add(cid)
      bytes += block?.size ?? (link.bytes && link.bytes <= leafBytesMax ? link.bytes : guessedBytes)
      if (isDeep) for (const cid of block?.links().toReversed() ?? []) below.push({ cid })
    }
    return [...window]
  }

  /** The next links on the stack, up to one that an earlier window has covered. */
  *#takeWaiting(): Generator<Link, undefined> {
    for (let at = this.#stack.length - 1; ; at--) {
      const waiting = this.#stack[at]
      if (waiting === undefined || waiting.wasReadAhead) return
      waiting.wasReadAhead = true
      yield waiting.link
    }
  }

  async #load(cids: readonly Cid[]): Promise<void> {
    for (const cid of cids) this.#cache.set(cid, null)
    this.#cacheBytes += cids.length * overheadBytes
    let loadedBytes = 0
    for await (const block of this.#source.read(cids, this.#options)) {
      if ('kind' in block) continue
      this.#cache.set(block.cid, block.bytes)
      this.#cacheBytes += block.bytes.length
      loadedBytes += block.bytes.length
      // Links may understate their sizes.
      if (loadedBytes > cacheBytesMax) break
    }
    for (const [cid, bytes] of this.#cache) {
      if (this.#cacheBytes <= cacheBytesMax) break
      this.#cache.delete(cid)
      this.#cacheBytes -= overheadBytes + (bytes?.length ?? 0)
    }
  }
}
