/** A `Clock` whose time moves only when the test moves it. */
import { setImmediate as nextTask } from 'node:timers/promises'
import type { Clock } from '../../src/runtime/clock.ts'

interface Timer {
  dueMs: number
  /** Set for the timers of `every`. */
  readonly intervalMs?: number
  readonly run: () => void
}

/**
 * Timers fire in the order of their due times, and in the order of their creation if those are equal. After each, all pending promise
 * callbacks run, so a loop that sleeps again is seen by the same `advance`. Real I/O is not waited for: use `until` for that.
 */
export class ManualClock implements Clock {
  #nowMs = 0
  #wallOffsetMs: number
  readonly #timers = new Set<Timer>()

  /** @param options.wallMs the Unix time at the start. Monotonic time starts at 0. */
  constructor({ wallMs = 1_700_000_000_000 }: { readonly wallMs?: number } = {}) {
    this.#wallOffsetMs = wallMs
  }

  // The members of `Clock` are properties, so that `{ ...clock, sleep }` and `const { sleep } = clock` work.
  readonly wallMs = (): number => this.#wallOffsetMs + this.#nowMs
  readonly monotonicMs = (): number => this.#nowMs

  readonly sleep: Clock['sleep'] = (ms, { signal } = {}) =>
    new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason)
      const abort = () => {
        this.#timers.delete(timer)
        reject(signal?.reason)
      }
      const run = () => {
        signal?.removeEventListener('abort', abort)
        resolve()
      }
      const timer: Timer = { dueMs: this.#nowMs + Math.max(0, ms), run }
      this.#timers.add(timer)
      signal?.addEventListener('abort', abort, { once: true })
    })

  readonly every: Clock['every'] = (ms, run) => {
    const intervalMs = Math.max(1, ms)
    const timer: Timer = { dueMs: this.#nowMs + intervalMs, intervalMs, run }
    this.#timers.add(timer)
    return { [Symbol.dispose]: () => void this.#timers.delete(timer) }
  }

  /** The time left on each pending timer, shortest first. */
  get pendingMs(): number[] {
    return [...this.#timers].map(({ dueMs }) => Math.max(0, dueMs - this.#nowMs)).sort((one, other) => one - other)
  }

  /** Moves time forward by `ms`, and fires every timer that falls due on the way. `advance(0)` only runs what is ready. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms
    await nextTask()
    while (this.#fireNext(endMs)) await nextTask()
    this.#nowMs = Math.max(this.#nowMs, endMs)
  }

  /**
   * Fires one timer after another until `condition` is truthy, and returns its value.
   *
   * @throws Error with `what` if no timer is left within `limitMs` of this clock's time
   */
  async advanceUntil<T>(what: string, condition: () => T | Promise<T>, limitMs = 3_600_000): Promise<NonNullable<T>> {
    const endMs = this.#nowMs + limitMs
    for (;;) {
      await nextTask()
      const value = await condition()
      if (value) return value
      if (!this.#fireNext(endMs)) throw new Error(`${what}: did not happen within ${limitMs} ms of the manual clock`)
    }
  }

  /** Advances time until `promise` settles, and returns its result. @throws as `advanceUntil` */
  async settle<T>(promise: Promise<T>, limitMs?: number): Promise<T> {
    let isSettled = false
    const note = () => {
      isSettled = true
    }
    promise.then(note, note)
    await this.advanceUntil('the promise settles', () => isSettled, limitMs)
    return promise
  }

  /** Moves time forward without firing timers, as if the process had been suspended. Overdue timers fire once at the next `advance`. */
  jump(ms: number): void {
    this.#nowMs += ms
  }

  /** Sets the wall clock, also backwards. Monotonic time and timers are not affected. */
  setWallMs(wallMs: number): void {
    this.#wallOffsetMs = wallMs - this.#nowMs
  }

  /** @returns whether a timer was due by `endMs` */
  #fireNext(endMs: number): boolean {
    let next: Timer | undefined
    for (const timer of this.#timers) if (timer.dueMs <= endMs && (next === undefined || timer.dueMs < next.dueMs)) next = timer
    if (next === undefined) return false
    this.#nowMs = Math.max(this.#nowMs, next.dueMs)
    if (next.intervalMs === undefined) this.#timers.delete(next)
    else next.dueMs = this.#nowMs + next.intervalMs
    next.run()
    return true
  }
}
