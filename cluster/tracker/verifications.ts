/**
 * Verifies a copy before another peer removes its own: Kubo has to read every block. That it lists the pin proves nothing, because a disk may
 * have lost blocks, and a file that was added with `--nocopy` may have been moved.
 *
 * A large pin takes longer to read than a peer waits for an answer. The read then goes on, and its result is kept for the next request.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, Limit, type Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'

export interface VerificationsParts {
  /** Has Kubo read all blocks of the pin. @returns `true` only if it did */
  readonly read: (pin: KuboPin, options: Abortable) => Promise<boolean>
  readonly tasks: Pick<Tasks, 'runToEnd'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
}

interface Read {
  readonly beganMs: number
  readonly isWhole: Promise<boolean>
  /** A caller has stopped waiting for the result. */
  isLate: boolean
}

/** How long a caller waits for a read. Its peer runs only a few unpins at a time, so it must not wait long. */
const waitMs = 3_000
/** Reads at the same time. Further requests are answered with no, and repeated by their peers. */
const readsMax = 16
const resultsMax = 2_000
/** A result also counts for this many times as long as its read took, because all holders must have one at the same moment. */
const validFactor = 3

export class Verifications {
  readonly #parts: VerificationsParts
  readonly #validMs: number
  readonly #reads = new Map<string, Read>()
  /** Until when the reads count that nobody waited for any more, on the monotonic clock. */
  readonly #validUntilMs = new Recent<string, number>(resultsMax)

  /** @param settings.recoverIntervalMs a peer that has to keep a copy asks again within about this time */
  constructor(parts: VerificationsParts, { recoverIntervalMs }: { readonly recoverIntervalMs: number }) {
    this.#parts = parts
    this.#validMs = 2 * recoverIntervalMs
  }

  /** Whether Kubo has read all blocks of the pin. `false` also while that is not known. */
  async isWhole(pin: KuboPin, { signal }: Abortable = {}): Promise<boolean> {
    const { clock } = this.#parts
    const key = `${pin.mode} ${pin.cid}`
    if (clock.monotonicMs() < (this.#validUntilMs.get(key) ?? Number.NEGATIVE_INFINITY)) return true
    if (!this.#reads.has(key) && this.#reads.size >= readsMax) return false
    const read = this.#reads.get(key) ?? this.#begin(key, pin)
    using waiting = new Limit([signal])
    try {
      const timeout = clock.sleep(Math.max(0, read.beganMs + waitMs - clock.monotonicMs()), waiting)
      const isWhole = await unlessAborted(Promise.race([read.isWhole, timeout]), signal)
      read.isLate ||= isWhole === undefined
      return isWhole === true
    } finally {
      waiting.abort(undefined)
    }
  }

  #begin(key: string, pin: KuboPin): Read {
    const { tasks, clock } = this.#parts
    let isWhole = false
    const ended = tasks.runToEnd('verification', async signal => {
      isWhole = await this.#parts.read(pin, { signal })
    })
    const read: Read = {
      beganMs: clock.monotonicMs(),
      isLate: false,
      isWhole: ended.then(() => {
        this.#reads.delete(key)
        const nowMs = clock.monotonicMs()
        if (isWhole && read.isLate) this.#validUntilMs.set(key, nowMs + this.#validMs + validFactor * (nowMs - read.beganMs))
        return isWhole
      })
    }
    this.#reads.set(key, read)
    return read
  }
}
