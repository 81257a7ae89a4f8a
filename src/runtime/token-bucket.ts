/** A rate limit that allows bursts. It starts full. All times are on the monotonic clock. */
export class TokenBucket {
  readonly #perSecond: number
  readonly #burst: number
  #tokens = 0
  #countedMs = Number.NEGATIVE_INFINITY

  /** @param settings.perSecond the tokens that it gains, above 0 @param settings.burst the most that it holds */
  constructor({ perSecond, burst }: { readonly perSecond: number; readonly burst: number }) {
    this.#perSecond = perSecond
    this.#burst = burst
  }

  /** Negative while more was taken than it had. */
  tokensAt(nowMs: number): number {
    return Math.min(this.#burst, this.#tokens + (this.#perSecond * (nowMs - this.#countedMs)) / 1_000)
  }

  /** Takes the tokens even if there are too few, for work whose cost is known only afterwards. @returns the milliseconds until that debt is paid */
  take(tokens: number, nowMs: number): number {
    this.#tokens = this.tokensAt(nowMs) - tokens
    this.#countedMs = nowMs
    return Math.max(0, (-1_000 * this.#tokens) / this.#perSecond)
  }
}
