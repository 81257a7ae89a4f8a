/**
 * How far the leader is with moving pins. Only it can know: a new holder gets a few pins at a time, so its own queue is always short. The
 * pins that are left are counted by a scan beside the moves, and only if these take time.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { estimateAfterMs, TransferMeter } from '../../src/runtime/estimates.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin, Transfer } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'

interface MoveProgressParts {
  readonly pinset: Pick<Pinset, 'list'>
  readonly clock: Clock
}

interface Count {
  readonly key: string
  readonly stop: AbortController
  pins: number
  /** The pin that was counted last. */
  at: Cid | undefined
  isComplete: boolean
}

/** Moves are still shown for this time after the last has ended, because the next ones may be about to begin. */
const lingerMs = 2_000
/** After a longer pause the figures begin anew. */
const pauseMsMax = 60_000
const pageMax = 500
/** The share of one processor for counting. */
const dutyCycle = 0.1

export class MoveProgress {
  readonly #parts: MoveProgressParts
  #meter: TransferMeter | undefined
  #count: Count | undefined
  #running = 0
  /** When the last move ended, or the next may begin, on the monotonic clock. */
  #idleSinceMs = Number.NEGATIVE_INFINITY

  constructor(parts: MoveProgressParts) {
    this.#parts = parts
  }

  /** `undefined` while nothing moves. @param balanceBytes what a running balance still has to move. It plans bytes, not pins */
  read(balanceBytes?: number): Transfer | undefined {
    const count = this.#count
    // A count that is used up while moves go on was too low.
    const queued = count?.isComplete && count.pins >= 0 ? count.pins : undefined
    if (this.#running === 0 && (queued === 0 || this.#idleMs >= lingerMs)) return undefined
    const moves = this.#meter?.read(queued === undefined ? undefined : { queued, unsized: this.#running, sized: 0, missingBytes: 0 })
    if (count !== undefined || !balanceBytes || !moves?.bytesPerSecond) return moves
    return { ...moves, leftMs: Math.ceil((1_000 * balanceBytes) / moves.bytesPerSecond) }
  }

  /** A pin has got new holders. Call {@link end} once they have it, or have failed. */
  begin(): TransferMeter {
    if (this.#meter === undefined || (this.#running === 0 && this.#idleMs >= pauseMsMax)) this.#meter = new TransferMeter(this.#parts.clock)
    this.#running++
    return this.#meter
  }

  /** @param notBeforeMs when the limit of the rate allows the next move, on the monotonic clock */
  end(notBeforeMs: number): void {
    this.#running--
    this.#idleSinceMs = Math.max(notBeforeMs, this.#parts.clock.monotonicMs())
  }

  /** `cid` no longer matches. Counts the pins that do, unless that was done for the same `key`. */
  onMoved(cid: Cid, { key, matches }: { readonly key: string; readonly matches: (pin: Pin) => boolean }): void {
    const count = this.#count
    if (count?.key === key) {
      if (count.isComplete || (count.at !== undefined && Buffer.compare(cidBytes(cid), cidBytes(count.at)) <= 0)) count.pins--
      return
    }
    this.dropCount()
    this.#count = { key, stop: new AbortController(), pins: 0, at: undefined, isComplete: false }
    // After a failure the number stays unknown.
    this.#scan(this.#count, matches).catch(() => {})
  }

  /** The search for pins to move has ended. */
  dropCount(): void {
    this.#count?.stop.abort()
    this.#count = undefined
  }

  get #idleMs(): number {
    return this.#parts.clock.monotonicMs() - this.#idleSinceMs
  }

  async #scan(count: Count, matches: (pin: Pin) => boolean): Promise<void> {
    const { pinset, clock } = this.#parts
    for (let restMs = estimateAfterMs; !count.isComplete; ) {
      await clock.sleep(restMs, { signal: count.stop.signal })
      const startedMs = clock.monotonicMs()
      let read = 0
      for await (const pin of pinset.list({ after: count.at })) {
        count.at = pin.cid
        if (matches(pin)) count.pins++
        if (++read === pageMax) break
      }
      count.isComplete = read < pageMax
      restMs = (clock.monotonicMs() - startedMs) * (1 / dutyCycle - 1)
    }
  }
}
