/**
 * Has pins that arrive in quick succession start in groups, unless a client waits for them. A group shares one list of Kubo's direct pins,
 * one write of its records and one `pin/add`, and wakes this peer and Kubo far less often than its pins would one by one.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PinBatches } from '../pin-batches.ts'
import type { Queue } from './queue.ts'

interface StartGroupsParts {
  readonly queue: Pick<Queue, 'linger' | 'endLinger'>
  readonly batches: Pick<PinBatches, 'arePinsQuick'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
}

/** The longest delay of a start. One client makes about as many pins in this time as run at once by default. */
const lingerMs = 50

export class StartGroups {
  readonly #parts: StartGroupsParts
  /** When the last pin arrived, on the monotonic clock. It is forgotten once a client waits. */
  #lastPinMs = Number.NEGATIVE_INFINITY
  #isTimed = false

  constructor(parts: StartGroupsParts) {
    this.#parts = parts
  }

  /** Whether a pin that arrives now waits for others. Pins that must be fetched would gain nothing. */
  get isActive(): boolean {
    const { batches, clock } = this.#parts
    return batches.arePinsQuick && clock.monotonicMs() - this.#lastPinMs < lingerMs
  }

  /** Call it before a pin for which no client waits is queued. */
  onPin(): void {
    if (this.isActive) void this.#linger()
    this.#lastPinMs = this.#parts.clock.monotonicMs()
  }

  /** A client that waits for one pin will probably wait for its next one too. */
  onWaiter(): void {
    this.#lastPinMs = Number.NEGATIVE_INFINITY
    this.#parts.queue.endLinger()
  }

  async #linger(): Promise<void> {
    const { queue, clock } = this.#parts
    queue.linger()
    if (this.#isTimed) return
    this.#isTimed = true
    await clock.sleep(lingerMs)
    this.#isTimed = false
    queue.endLinger()
  }
}
