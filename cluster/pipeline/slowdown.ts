/** Notices when the hops of a receiver have become slower. Single hops vary too much, so it compares the sums of several. */

const hopsPerSum = 8
const slowerFactor = 1.3

export class SlowdownDetector {
  #hops = 0
  #sumMs = 0
  /** The lowest sum since the last slowdown. */
  #usualMs = Number.POSITIVE_INFINITY

  /** @returns whether the latest hops were slower than usual. Their time then counts as usual, so each slowdown is reported once */
  add(tookMs: number): boolean {
    this.#sumMs += tookMs
    if (++this.#hops % hopsPerSum !== 0) return false
    const isSlower = this.#sumMs > slowerFactor * this.#usualMs
    this.#usualMs = isSlower ? this.#sumMs : Math.min(this.#usualMs, this.#sumMs)
    this.#sumMs = 0
    return isSlower
  }
}
