/**
 * Has pins and unpins that arrive in quick succession start in groups, unless a client waits for them. A group shares its calls to Kubo
 * and one write of its records, and wakes this peer and Kubo far less often than its members would one by one.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PinBatches } from '../pin-batches.ts'
import type { Queue } from './queue.ts'

interface StartGroupsParts {
  readonly queue: Pick<Queue, 'linger' | 'endLinger'>
  readonly batches: Pick<PinBatches, 'arePinsQuick'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
}

type GroupedLane = 'main' | 'unpin'

/** The longest delay of a start. One client makes about as many pins in this time as run at once by default. */
const lingerMs = 50
/** No call waits for an unpin, so unpins form larger groups. */
const delayMs: Readonly<Record<GroupedLane, number>> = { main: lingerMs, unpin: 200 }

export class StartGroups {
  readonly #parts: StartGroupsParts
  /** When the last pin arrived, on the monotonic clock. It is forgotten once a client waits. */
  #lastPinMs = Number.NEGATIVE_INFINITY
  #lastUnpinMs = Number.NEGATIVE_INFINITY
  readonly #timed = new Set<GroupedLane>()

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
    if (this.isActive) void this.#linger('main')
    this.#lastPinMs = this.#parts.clock.monotonicMs()
  }

  /** Call it before an unpin is queued. */
  onUnpin(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    if (nowMs - this.#lastUnpinMs < lingerMs) void this.#linger('unpin')
    this.#lastUnpinMs = nowMs
  }

  /** A client that waits for one pin will probably wait for its next one too. */
  onWaiter({ isUnpin }: { readonly isUnpin: boolean }): void {
    this.#lastPinMs = Number.NEGATIVE_INFINITY
    this.#parts.queue.endLinger('main')
    if (isUnpin) this.#parts.queue.endLinger('unpin')
  }

  async #linger(lane: GroupedLane): Promise<void> {
    const { queue, clock } = this.#parts
    queue.linger(lane)
    if (this.#timed.has(lane)) return
    this.#timed.add(lane)
    await clock.sleep(delayMs[lane])
    this.#timed.delete(lane)
    queue.endLinger(lane)
  }
}
