/**
 * Pins that should be removed, but may still be in Kubo: other holders do not have their copies yet, or Kubo may have completed an
 * interrupted pin. Only a limited number is in memory, each with the time of its next attempt. The next sweep finds the others.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid } from '../../src/types.ts'
import { jittered, retryMinMs } from '../kubo/retries.ts'

const keptMax = 1_000

export class DeferredUnpins {
  readonly #clock: Clock
  readonly #waitMaxMs: number
  readonly #byCid = new Map<Cid, { readonly sinceMs: number; readonly atMs: number }>()

  constructor({ clock }: { readonly clock: Clock }, { waitMaxMs }: { readonly waitMaxMs: number }) {
    this.#clock = clock
    this.#waitMaxMs = waitMaxMs
  }

  has(cid: Cid): boolean {
    return this.#byCid.has(cid)
  }

  /**
   * Plans the next attempt: the longer a pin has been kept, the later.
   *
   * @param sinceMs when it should first have been removed, on the monotonic clock
   */
  add(cid: Cid, sinceMs: number): void {
    if (this.#byCid.size >= keptMax) return
    const nowMs = this.#clock.monotonicMs()
    this.#byCid.set(cid, { sinceMs, atMs: nowMs + jittered(Math.min(this.#waitMaxMs, Math.max(retryMinMs, nowMs - sinceMs))) })
  }

  delete(cid: Cid): void {
    this.#byCid.delete(cid)
  }

  /** The pins to try again now, each with the time since which it should be removed. */
  *due(): Iterable<readonly [Cid, number]> {
    const nowMs = this.#clock.monotonicMs()
    for (const [cid, { sinceMs, atMs }] of this.#byCid) if (atMs <= nowMs) yield [cid, sinceMs]
  }
}
