/**
 * The blocks that have just passed through this peer, for the next member of a pipeline. Reading them from Kubo again would cost more than
 * the rest of their way, and Kubo stores the latest blocks of an upload only with its next batch.
 *
 * It is one ring buffer, because a buffer for each block would leave far more garbage than the cache holds.
 */
import type { Block } from '../../src/blocks/types.ts'
import { blockBuffer } from '../../src/runtime/chunks.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid } from '../../src/types.ts'

export const cacheBytes = 32 << 20
/** A smaller block takes this much, which bounds the number of entries. */
const entryBytesMin = 1_024
/** The memory is given back if no block was added for one such interval. */
const idleMs = 5_000

export class BlockCache implements Disposable {
  readonly #clock: Pick<Clock, 'every'>
  /** The oldest first. Positions grow for good, and wrap around in the ring. */
  readonly #entries = new Map<Cid, { readonly position: number; readonly length: number }>()
  #ring: Buffer | undefined
  #end = 0
  #timer: Disposable | undefined

  constructor(clock: Pick<Clock, 'every'>) {
    this.#clock = clock
  }

  /** Copies a block whose bytes match its CID. */
  add({ cid, bytes }: Block): void {
    const { length } = bytes
    const ring = this.#ring ?? this.#allocate()
    const restBytes = cacheBytes - (this.#end % cacheBytes)
    const position = length <= restBytes ? this.#end : this.#end + restBytes
    this.#end = position + Math.max(length, entryBytesMin)
    for (const [oldest, entry] of this.#entries) {
      if (entry.position >= this.#end - cacheBytes) break
      this.#entries.delete(oldest)
    }
    ring.set(bytes, position % cacheBytes)
    this.#entries.delete(cid)
    this.#entries.set(cid, { position, length })
  }

  /** A copy of the block, which the caller may `recycle`. */
  get(cid: Cid): Block | undefined {
    const entry = this.#entries.get(cid)
    if (entry === undefined || this.#ring === undefined) return undefined
    const bytes = blockBuffer(entry.length)
    this.#ring.copy(bytes, 0, entry.position % cacheBytes)
    return { cid, bytes }
  }

  [Symbol.dispose](): void {
    this.#timer?.[Symbol.dispose]()
    this.#entries.clear()
    this.#ring = undefined
  }

  #allocate(): Buffer {
    let lastEnd = this.#end
    this.#timer = this.#clock.every(idleMs, () => {
      if (this.#end === lastEnd) this[Symbol.dispose]()
      lastEnd = this.#end
    })
    return (this.#ring = Buffer.allocUnsafeSlow(cacheBytes))
  }
}
