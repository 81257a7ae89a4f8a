/** Limits how many pins Kubo fetches at the same time: the configured number if it answers quickly, and fewer if it answers slowly. */

/** Kubo is overloaded if a question that needs no block takes longer than this. Usually it takes some milliseconds. */
const slowMs = 500
/** Time between two changes of the limit. */
const stepMs = 1_000
/** Weight of the newest answer in the moving average. */
const weight = 0.2

export class Pace {
  readonly #most: number
  #limit: number
  #meanMs = 0
  #changedMs = Number.NEGATIVE_INFINITY

  constructor(most: number) {
    this.#most = most
    this.#limit = most
  }

  get limit(): number {
    return this.#limit
  }

  /** Call it if Kubo took `ms` to answer a question that needs no block. @returns whether the limit has changed */
  answered(ms: number, nowMs: number): boolean {
    this.#meanMs += weight * (ms - this.#meanMs)
    if (nowMs - this.#changedMs < stepMs) return false
    const before = this.#limit
    if (this.#meanMs > slowMs) this.#limit = Math.max(1, Math.floor((before * 2) / 3))
    else if (this.#meanMs < slowMs / 2) this.#limit = Math.min(this.#most, before + 1)
    if (this.#limit === before) return false
    this.#changedMs = nowMs
    return true
  }
}
