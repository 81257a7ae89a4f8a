/**
 * Limits the pins that Kubo announces at once. For each it starts a walk of the DHT of up to 10 s, and has no limit on their number (kubo,
 * cmdenv.ExecuteFastProvideRoot). The other pins are announced from Kubo's provide queue, which shares one walk among many CIDs.
 */

import type { Clock } from '../../src/runtime/clock.ts'
import { TokenBucket } from '../../src/runtime/token-bucket.ts'

/** `awaited`: a new pin for which a client waits. `old`: an old pin that moves or comes back, or another attempt. */
export type Recency = 'awaited' | 'new' | 'old'

/** Tokens that a pin leaves to more urgent ones, so that these are announced at once during a backlog too. */
const reserves: Readonly<Record<Recency, number>> = { awaited: 0, new: 10, old: 30 }
const newMs = 600_000

export class Announcements {
  readonly #clock: Clock
  readonly #walks = new TokenBucket({ perSecond: 2, burst: 40 })

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @param pin.timestamp when it was requested, in Unix milliseconds */
  isOld({ timestamp, attempts }: { readonly timestamp: number; readonly attempts: number }): boolean {
    return attempts > 0 || this.#clock.wallMs() - timestamp > newMs
  }

  /** Whether Kubo may announce one more pin at once. */
  take(recency: Recency): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (this.#walks.tokensAt(nowMs) < reserves[recency] + 1) return false
    this.#walks.take(1, nowMs)
    return true
  }
}
