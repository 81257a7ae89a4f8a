/**
 * Leaves half of the time to clients. A thousand small moves keep the Kubos and the peers busy, and uploads then fall to a quarter of their
 * rate. So while clients change pins, small moves run in bursts, and each burst is followed by a pause of the same length. Unlike a lower
 * limit, that suits slow and fast machines alike.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Pinset } from '../state/pinset.ts'

interface MoveBurstsParts {
  readonly pinset: Pick<Pinset, 'count'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Burst {
  readonly startMs: number
  begun: number
  ended: number
}

/** Clients count as active for this long after the number of pins has changed. */
const activeMs = 5_000
/** A burst has this share of the moves that the limit allows. */
const burstShare = 0.4
/** It is over once this share of its moves has ended, or after this time, so that one slow member does not hold up the others. */
const burstEnd = { share: 0.9, msMax: 10_000 } as const

export class MoveBursts {
  readonly #parts: MoveBurstsParts
  #pins: { readonly count: number; readonly changedMs: number } | undefined
  #burst: Burst | undefined
  #pausedUntilMs = Number.NEGATIVE_INFINITY

  constructor(parts: MoveBurstsParts) {
    this.#parts = parts
  }

  /** Call it every second, so that the first moves of a repair already know whether clients are active. */
  watchClients(): void {
    const { pinset, clock } = this.#parts
    const { count } = pinset
    if (count !== this.#pins?.count) this.#pins = { count, changedMs: this.#pins ? clock.monotonicMs() : Number.NEGATIVE_INFINITY }
  }

  /** How many more small moves may begin now. @param limit how many may run at a time */
  allowance(limit: number): number {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#pins === undefined || nowMs - this.#pins.changedMs >= activeMs) {
      this.#burst = undefined
      return Number.POSITIVE_INFINITY
    }
    const burst = this.#burst
    const left = Math.floor(burstShare * limit) - (burst?.begun ?? 0)
    const isDrained = burst !== undefined && left <= 0 && burst.ended >= burstEnd.share * burst.begun
    if (burst && (isDrained || nowMs - burst.startMs >= burstEnd.msMax)) {
      // Moves that a rate limit or large pins have kept from filling a burst need no pause.
      if (left <= 0) this.#pausedUntilMs = burst.startMs + 2 * Math.min(burstEnd.msMax, nowMs - burst.startMs)
      this.#burst = undefined
    }
    return nowMs < this.#pausedUntilMs ? 0 : left
  }

  /** Counts a small move. @returns what to call at its end */
  begin(): () => void {
    const burst = (this.#burst ??= { startMs: this.#parts.clock.monotonicMs(), begun: 0, ended: 0 })
    burst.begun++
    return () => void burst.ended++
  }
}
