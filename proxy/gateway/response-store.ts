/** Keeps responses in memory, within a size and for a limited time. The least recently used ones make room. */
import type { Clock } from '../../src/runtime/clock.ts'
import { BufferedAnswer, type BufferedResponse } from './buffered-answer.ts'

interface Entry {
  readonly key: string
  readonly response: BufferedResponse
  readonly bytes: number
  readonly expiresMs: number
  /** Answers that were handed out, and are not known to have been sent. */
  readers: number
}

/** Content under a CID never changes, but Kubo's answer can: its own denylist may grow. */
export const lifetimeMs = 60_000
/** Charged for the objects of an entry, with the room that the garbage collector keeps around them. */
const overheadBytes = 8 << 10
/** While entries are replaced all the time, the allocator keeps gaps, and the buffers of the reads await the garbage collector. */
const bodyFactor = 1.5

export class ResponseStore implements Disposable {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'every'>
  readonly #bytesMax: number
  /** The least recently used is first. */
  readonly #entries = new Map<string, Entry>()
  #bytes = 0
  /** Runs only while there are entries. */
  #sweeper: Disposable | undefined

  constructor(clock: Pick<Clock, 'monotonicMs' | 'every'>, bytesMax: number) {
    this.#clock = clock
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  get(key: string): BufferedAnswer | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined || entry.expiresMs <= this.#clock.monotonicMs()) return undefined
    this.#entries.delete(entry.key)
    this.#entries.set(entry.key, entry)
    return lend(entry, { source: 'cache', resumes: 0, isChecked: true })
  }

  /**
   * @param response its body must have an `ArrayBuffer` of its own, which then belongs to the store
   * @param origin a response is not kept if a source that does not hash has continued it
   * @returns the answer for the request that has read it
   */
  add(key: string, response: BufferedResponse, origin: Origin): BufferedAnswer {
    const textLength = response.rawHeaders.reduce((sum, { length }) => sum + length, key.length)
    const bytes = Math.ceil(bodyFactor * response.body.length) + 2 * textLength + overheadBytes
    const entry = { key, response, bytes, expiresMs: this.#clock.monotonicMs() + lifetimeMs, readers: 0 }
    const answer = lend(entry, origin)
    if (bytes > this.#bytesMax || !origin.isChecked) return answer
    const replaced = this.#entries.get(key)
    if (replaced !== undefined) this.#remove(replaced)
    for (const oldest of this.#entries.values()) {
      if (this.#bytes + bytes <= this.#bytesMax) break
      this.#remove(oldest)
    }
    this.#entries.set(key, entry)
    this.#bytes += bytes
    this.#sweeper ??= this.#clock.every(lifetimeMs, () => this.#removeExpired())
    return answer
  }

  [Symbol.dispose](): void {
    this.#sweeper?.[Symbol.dispose]()
    this.#sweeper = undefined
  }

  #removeExpired(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const entry of this.#entries.values()) if (entry.expiresMs <= nowMs) this.#remove(entry)
    if (this.#entries.size === 0) this[Symbol.dispose]()
  }

  #remove({ key, bytes, readers, response }: Entry): void {
    this.#entries.delete(key)
    this.#bytes -= bytes
    // Detaching frees the memory at once. The garbage collector would let tens of megabytes of old buffers pile up first.
    const memory = response.body.buffer
    if (readers === 0 && memory instanceof ArrayBuffer && memory.byteLength > 0) memory.transfer(0)
  }
}

type Origin = Pick<BufferedAnswer, 'source' | 'resumes' | 'isChecked'>

function lend(entry: Entry, { source, resumes, isChecked }: Origin): BufferedAnswer {
  entry.readers++
  return new BufferedAnswer(entry.response, { source, resumes, isChecked, onSent: () => entry.readers-- })
}
