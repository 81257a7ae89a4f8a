/**
 * Keeps content from delaying the rest of a peer. In one turn of the event loop, Node reads up to 32 times from each socket that is ready,
 * so beside 50 downloads a message of Raft waits for hundreds of milliseconds. Here all readers together get about one chunk in a turn.
 * Those that want more are paused, and go on in the order in which they came.
 */
import { chunkBytes } from './chunks.ts'

/** After a long turn of other work, readers get a chunk for each of its milliseconds, or downloads would crawl. That adds about a third. */
const chunksMax = 8

export class PacedReader {
  static readonly #waiting = new Set<PacedReader>()
  static #leftBytes = chunkBytes
  /** When the end of this turn was scheduled; `undefined` if it is not. */
  static #scheduledAtMs: number | undefined

  readonly #source: { pause(): unknown; resume(): unknown }
  #isHeld = false

  /** @param source may be resumed after it was closed */
  constructor(source: { pause(): unknown; resume(): unknown }) {
    this.#source = source
  }

  /** Call after each read. */
  count(bytes: number): void {
    PacedReader.#leftBytes -= bytes
    PacedReader.#schedule()
    if (PacedReader.#leftBytes > 0 || this.#isHeld) return
    PacedReader.#waiting.add(this)
    this.#source.pause()
  }

  /** Backpressure: pauses the source until {@link release}. */
  hold(): void {
    this.#isHeld = true
    PacedReader.#waiting.delete(this)
    this.#source.pause()
  }

  release(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    if (PacedReader.#leftBytes > 0 && PacedReader.#waiting.size === 0) this.#source.resume()
    else PacedReader.#waiting.add(this)
  }

  static #schedule(): void {
    if (PacedReader.#scheduledAtMs !== undefined) return
    PacedReader.#scheduledAtMs = performance.now()
    setImmediate(PacedReader.#endTurn)
  }

  static #endTurn(): void {
    const waiting = PacedReader.#waiting
    let chunks = Math.min(Math.max(1, Math.floor(performance.now() - (PacedReader.#scheduledAtMs ?? 0))), chunksMax)
    PacedReader.#scheduledAtMs = undefined
    PacedReader.#leftBytes = chunks * chunkBytes
    for (const reader of waiting) {
      if (chunks-- === 0) break
      waiting.delete(reader)
      reader.#source.resume()
    }
    if (waiting.size > 0) PacedReader.#schedule()
  }
}
