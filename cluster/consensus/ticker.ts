/**
 * Drives the ticks of the core. A busy peer has a timer for every tick. An idle one wakes only for heartbeats and accounts for the skipped
 * ticks afterwards, because waking a process costs more than the work of a tick.
 */
import { type Clock, everyCoalesced } from '../../src/runtime/clock.ts'
import type { Raft } from '../raft/raft.ts'
import type { RaftTiming } from './settings.ts'

/** Idle ticks after which the timer slows down. */
const idleTicksMin = 20

export interface TickerParts {
  readonly clock: Clock
  readonly core: Pick<Raft, 'skip' | 'isBetweenHeartbeats'>
  readonly onTick: () => void
  /** Interval of the slow timer. */
  readonly idleMs: () => number
}

export class Ticker implements Disposable {
  readonly #parts: TickerParts
  readonly #timing: RaftTiming
  #timer: Disposable
  /** Up to when ticks are accounted for, on the monotonic clock. `null` while every tick has its timer. */
  #accountedMs: number | null = null
  #idleTicks = 0
  #idleMs = 0

  constructor(parts: TickerParts, timing: RaftTiming) {
    this.#parts = parts
    this.#timing = timing
    this.#timer = this.#every(timing.tickMs)
  }

  get isSlow(): boolean {
    return this.#accountedMs !== null
  }

  /** Call it after each timer, before the tick of the core. */
  beforeTick(): void {
    this.#accountSkipped(1)
  }

  /** Brings the core's time up to date. Call it before the core handles a message. */
  update(): void {
    this.#accountSkipped(0)
  }

  /** Switches between the fast and the slow timer. `isIdle`: nothing depends on ticks. `isTick`: a tick has just passed. */
  adjust({ isIdle, isTick }: { readonly isIdle: boolean; readonly isTick: boolean }): void {
    if (!isIdle) {
      this.#idleTicks = 0
      if (!this.isSlow) return
      this.update()
      this.#accountedMs = null
      this.#idleMs = 0
      this.#setInterval(this.#timing.tickMs)
    } else if (isTick && (this.isSlow || ++this.#idleTicks >= idleTicksMin)) {
      // The first slow interval would add to the time since the last heartbeat, and the followers allow only for the interval.
      if (!this.isSlow && this.#parts.core.isBetweenHeartbeats) return
      this.#accountedMs ??= this.#parts.clock.monotonicMs()
      const idleMs = this.#parts.idleMs()
      if (this.#idleMs !== idleMs) this.#setInterval(idleMs)
      this.#idleMs = idleMs
    }
  }

  [Symbol.dispose](): void {
    this.#timer[Symbol.dispose]()
  }

  /** A pause of this process counts as one slow interval at most: it must not look like a failed leader. */
  #accountSkipped(ownTicks: number): void {
    if (this.#accountedMs === null) return
    const { tickMs } = this.#timing
    const nowMs = this.#parts.clock.monotonicMs()
    const ticks = Math.floor((nowMs - this.#accountedMs) / tickMs)
    const most = Math.ceil(this.#idleMs / tickMs)
    this.#accountedMs = ticks > most ? nowMs : this.#accountedMs + Math.max(ticks, ownTicks) * tickMs
    this.#parts.core.skip(Math.max(0, Math.min(ticks, most) - ownTicks))
  }

  #setInterval(ms: number): void {
    this.#timer[Symbol.dispose]()
    this.#timer = this.#every(ms)
  }

  #every(ms: number): Disposable {
    return everyCoalesced(this.#parts.clock, ms, this.#parts.onTick)
  }
}
