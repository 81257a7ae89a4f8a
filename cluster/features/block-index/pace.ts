/** Limits the rate of work: each piece costs some milliseconds, and the costs may not run ahead of the clock. A token bucket. */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'

/** After a pause, work of this cost is done without waiting. */
const burstMs = 200
/** A shorter wait costs more than it saves, so it is added to the next one. */
const waitMsMin = 10

export class Pace {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  #paidUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs' | 'sleep'>) {
    this.#clock = clock
  }

  /** Call it after a piece of work. Resolves when the next may begin. */
  async pay(costMs: number, { signal }: Abortable): Promise<void> {
    const nowMs = this.#clock.monotonicMs()
    this.#paidUntilMs = Math.max(this.#paidUntilMs, nowMs - burstMs) + costMs
    if (this.#paidUntilMs - nowMs >= waitMsMin) await this.#clock.sleep(this.#paidUntilMs - nowMs, { signal })
  }
}
