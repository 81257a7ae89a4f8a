/**
 * Decides how long a fetch may make no progress before Kubo is called again.
 *
 * Kubo's Bitswap can stall although a connected node has every block: after too many DONT_HAVE responses a session drops the node, and
 * never repeats its requests. A new call asks again. But it also discards the block that is being received, so a fetch over a slow link
 * must not be interrupted again and again. Therefore the third call without a new block gets the whole limit, and a fetch may always
 * pause twice as long as its longest pause so far.
 */
export class StallTimeout {
  readonly #limitMs: number
  readonly #firstMs: number
  #longestMs = 0
  #nextMs: number

  /** @param limitMs after this time without a new block, the content counts as unavailable */
  constructor(limitMs: number) {
    this.#limitMs = limitMs
    // With the default limit of two minutes, this is 10 s.
    this.#firstMs = limitMs / 12
    this.#nextMs = this.#firstMs
  }

  /** How long the next call may make no progress. */
  get nextMs(): number {
    return this.#nextMs
  }

  /** Call it if a new block has arrived, `pauseMs` after the last progress. */
  onBlock(pauseMs: number): void {
    this.#longestMs = Math.max(this.#longestMs, pauseMs)
    this.#nextMs = Math.min(this.#limitMs, Math.max(this.#firstMs, 2 * this.#longestMs))
  }

  /** Call it if a call has ended after `forMs` without progress. @returns whether to call Kubo again */
  onStall(forMs: number): boolean {
    this.#nextMs = forMs > this.#firstMs ? this.#limitMs : 2 * forMs
    return forMs < this.#limitMs
  }
}
