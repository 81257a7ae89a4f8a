/**
 * Notices that the disk of this peer's Kubo hangs. Such a Kubo answers its heartbeats and reports no error, and its pins stall like those of
 * content that no node has. Only a write of a new block tells the two apart.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { BlockBatches } from './block-batches.ts'

export interface HungDiskParts {
  readonly kubo: { readonly batches: Pick<BlockBatches, 'probeWrite'> }
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly tasks: Pick<Tasks, 'run'>
}

/** A disk that is only busy can take seconds for a synced write. */
export const hungMs = 20_000
/** Each probe leaves a small block until the next garbage collection. */
const probeIntervalMs = 10_000
/** An unanswered write is repeated after this time, in case its connection was lost. Each one blocks a thread in a Kubo whose disk hangs. */
const repeatMs = 600_000

export class HungDiskDetector {
  readonly #parts: HungDiskParts
  #probedMs = Number.NEGATIVE_INFINITY
  #isProbing = false

  constructor(parts: HungDiskParts) {
    this.#parts = parts
  }

  /** Whether a write has been under way for {@link hungMs}. That is also so while Kubo is frozen. */
  get isHung(): boolean {
    return this.#isProbing && this.#parts.clock.monotonicMs() - this.#probedMs >= hungMs
  }

  /** Call it repeatedly while a pin stalls. One stall causes at most one probe. @param stalledSinceMs on the monotonic clock */
  suspect(stalledSinceMs: number): void {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#isProbing || this.#probedMs >= stalledSinceMs || nowMs - this.#probedMs < probeIntervalMs) return
    this.#probedMs = nowMs
    this.#isProbing = true
    this.#parts.tasks.run('hung disk probe', stop => this.#untilAnswered(stop).finally(() => (this.#isProbing = false)))
  }

  /** An error is an answer too: `tracker/kubo-failures.ts` deals with writes that fail. */
  async #untilAnswered(stop: AbortSignal): Promise<void> {
    for (;;) {
      using limit = new AbortScope([stop], { ms: repeatMs })
      await this.#parts.kubo.batches.probeWrite({ signal: limit.signal })
      if (!limit.signal.aborted || stop.aborted) return
    }
  }
}
