/**
 * Limits all throttled checks together to about a tenth of the time. A check reads one round of blocks, and then owes a rest that is nine
 * times as long. Checks that rest at the same moment divide the passing time by the weights of their causes (weighted processor sharing).
 *
 * Only rests are shared, and a round takes no lock. So a new check begins at once, and a round that hangs delays no other check.
 */
import { type Clock, sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import { Wakeup } from '../../../src/runtime/worker.ts'
import { type CheckCause, checkCauses } from './check-causes.ts'

const restFactor = 9
/** A round in which Kubo was frozen must not stop its check for hours. */
const owedMsMax = 600_000

export class CheckBudget {
  readonly #clock: Clock
  /** The number of resting checks of each cause. */
  readonly #resting = new Map<CheckCause, number>()
  readonly #sharesChanged = new Wakeup()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns when a check that has worked for `workedMs` may go on. @throws the reason of `signal` */
  async rest(cause: CheckCause, workedMs: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (checkCauses[cause].weight === null) return
    const clock = this.#clock
    let owedMs = Math.min(owedMsMax, workedMs * restFactor)
    this.#count(cause, 1)
    try {
      while (owedMs > 0) {
        const share = this.#shareOf(cause)
        const startMs = clock.monotonicMs()
        await sleepUnlessWoken(clock, Math.ceil(owedMs / share), { woken: this.#sharesChanged.woken, signal })
        owedMs -= (clock.monotonicMs() - startMs) * share
      }
    } finally {
      this.#count(cause, -1)
    }
  }

  #count(cause: CheckCause, change: 1 | -1): void {
    this.#resting.set(cause, (this.#resting.get(cause) ?? 0) + change)
    this.#sharesChanged.wake()
    void this.#sharesChanged.reset()
  }

  /** The share of one resting check. The checks of a cause divide its weight, so that their number takes nothing from other causes. */
  #shareOf(cause: CheckCause): number {
    let totalWeight = 0
    for (const [other, checks] of this.#resting) if (checks > 0) totalWeight += weightOf(other)
    return weightOf(cause) / totalWeight / (this.#resting.get(cause) ?? 1)
  }
}

function weightOf(cause: CheckCause): number {
  return checkCauses[cause].weight ?? 0
}
