/**
 * Keeps content from delaying the rest of a peer. In one turn of the event loop, Node reads up to 32 times from each socket that is ready,
 * so beside 50 downloads a message of Raft waits for hundreds of milliseconds. Here all readers together get about one chunk in a turn.
 * Those that want more are paused, and go on in the order in which they came.
 */
import { chunkBytes } from './chunks.ts'

/**
 * After a long turn of other work, readers get a chunk for each `msPerChunk` of it, or downloads would crawl. That is several times what a
 * chunk takes on a busy machine, so long turns do not keep themselves going.
 */
const msPerChunk = 4
const chunksMax = 4
/**
 * How long waiting readers stay paused after a message of consensus: about a write to disk and an answer. On a busy machine short turns are
 * not enough, because the system makes a thread that never sleeps wait for the processor after each of them.
 */
const pauseMs = 5
/** Such pauses take at most this part of the time, after a burst of `creditMsMax`. */
const pausedPartMax = 1 / 2
const creditMsMax = 30

export class PacedReader {
  static readonly #waiting = new Set<PacedReader>()
  static #leftBytes = chunkBytes
  /** When the end of this turn was scheduled; `undefined` if it is not. */
  static #scheduledAtMs: number | undefined

  static #pausedUntilMs = 0
  /** Time that pauses may still take, and when that was computed. */
  static #credit = { ms: 0, atMs: Number.NEGATIVE_INFINITY }

  readonly #source: { pause(): unknown; resume(): unknown }
  #isHeld = false

  /** @param source may be resumed after it was closed */
  constructor(source: { pause(): unknown; resume(): unknown }) {
    this.#source = source
  }

  /** Call for each message between peers. It costs nothing unless readers wait for their turns. */
  static giveWay(): void {
    if (PacedReader.#waiting.size === 0) return
    const nowMs = performance.now()
    const before = PacedReader.#credit
    const creditMs = Math.min(before.ms + (nowMs - before.atMs) * pausedPartMax, creditMsMax)
    const fromMs = Math.max(nowMs, PacedReader.#pausedUntilMs)
    const addedMs = nowMs + pauseMs - fromMs
    if (addedMs > creditMs) return
    PacedReader.#credit = { ms: creditMs - addedMs, atMs: nowMs }
    PacedReader.#pausedUntilMs = nowMs + pauseMs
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
    const nowMs = performance.now()
    if (nowMs < PacedReader.#pausedUntilMs) {
      PacedReader.#scheduledAtMs = PacedReader.#pausedUntilMs
      return void setTimeout(PacedReader.#endTurn, PacedReader.#pausedUntilMs - nowMs)
    }
    let chunks = Math.min(Math.max(1, Math.floor((nowMs - (PacedReader.#scheduledAtMs ?? 0)) / msPerChunk)), chunksMax)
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
