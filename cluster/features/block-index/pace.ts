/** Limits the rate of work: each piece costs some milliseconds, and the costs may not run ahead of the clock. */

import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { TokenBucket } from '../../../src/runtime/token-bucket.ts'

/** After a pause, work of this cost is done without waiting. */
const burstMs = 200
/** A shorter wait costs more than it saves, so it is added to the next one. */
const waitMsMin = 10

export class Pace {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  /** A token is a millisecond. */
  readonly #time = new TokenBucket({ perSecond: 1_000, burst: burstMs })

  constructor(clock: Pick<Clock, 'monotonicMs' | 'sleep'>) {
    this.#clock = clock
  }

  /** Call it after a piece of work. Resolves when the next may begin. */
  async pay(costMs: number, { signal }: Abortable): Promise<void> {
    const debtMs = this.#time.take(costMs, this.#clock.monotonicMs())
    if (debtMs >= waitMsMin) await this.#clock.sleep(debtMs, { signal })
  }
}
