/** A log line that clients can cause. It is written at most every ten seconds by default, so that clients cannot fill the disk. */
import type { Log } from './log.ts'

const defaultIntervalMs = 10_000

export class RateLimitedLine {
  readonly #log: Log
  readonly #intervalMs: number
  #nextMs = Number.NEGATIVE_INFINITY
  #omitted = 0

  constructor(log: Log, intervalMs = defaultIntervalMs) {
    this.#log = log
    this.#intervalMs = intervalMs
  }

  /** Adds the number of lines that were left out since the last one. */
  warn(fields: Readonly<Record<string, unknown>>, event: string): void {
    const nowMs = performance.now()
    if (nowMs < this.#nextMs) {
      this.#omitted++
      return
    }
    this.#nextMs = nowMs + this.#intervalMs
    this.#log.warn(this.#omitted === 0 ? fields : { ...fields, omitted: this.#omitted }, event)
    this.#omitted = 0
  }
}
