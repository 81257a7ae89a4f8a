/**
 * Gives the core its time. While something is going on, every tick has a timer. At rest a timer comes only with the heartbeats, and the ticks between
 * are made up for, because to wake a process costs more than what it does in a tick.
 */
import { type Clock, everyCoalesced } from '../../src/runtime/clock.ts'
import type { Raft } from '../raft/raft.ts'
import type { Pace } from './settings.ts'

/** Ticks without anything to do before the timer gets slower. */
const calmTicks = 20

export interface TicksParts {
  readonly clock: Clock
  readonly core: Pick<Raft, 'skip'>
  readonly onTick: () => void
  /** Interval of the timer at rest. */
  readonly restMs: () => number
}

export class Ticks implements Disposable {
  readonly #parts: TicksParts
  readonly #pace: Pace
  #timer: Disposable
  /** Up to when ticks are counted, on the monotonic clock. `null` while every tick has its timer. */
  #countedMs: number | null = null
  #calm = 0
  #restMs = 0

  constructor(parts: TicksParts, pace: Pace) {
    this.#parts = parts
    this.#pace = pace
    this.#timer = this.#every(pace.tickMs)
  }

  get isSlow(): boolean {
    return this.#countedMs !== null
  }

  /** Call it after each timer, before the tick of the core. */
  begin(): void {
    this.#makeUp(1)
  }

  /** Brings the time of the core up to date, before it hears of something. */
  update(): void {
    this.#makeUp(0)
  }

  /** @param isCalm whether nothing waits for time to pass. `isTick`: whether a tick has just passed */
  look({ isCalm, isTick }: { readonly isCalm: boolean; readonly isTick: boolean }): void {
    if (!isCalm) {
      this.#calm = 0
      if (!this.isSlow) return
      this.update()
      this.#countedMs = null
      this.#restMs = 0
      this.#change(this.#pace.tickMs)
    } else if (isTick && (this.isSlow || ++this.#calm >= calmTicks)) {
      this.#countedMs ??= this.#parts.clock.monotonicMs()
      const restMs = this.#parts.restMs()
      if (this.#restMs !== restMs) this.#change(restMs)
      this.#restMs = restMs
    }
  }

  [Symbol.dispose](): void {
    this.#timer[Symbol.dispose]()
  }

  /** A pause of this process counts as one interval of the slow timer at most: it must not look like a silent leader. */
  #makeUp(ownTicks: number): void {
    if (this.#countedMs === null) return
    const { tickMs } = this.#pace
    const nowMs = this.#parts.clock.monotonicMs()
    const ticks = Math.floor((nowMs - this.#countedMs) / tickMs)
    const most = Math.ceil(this.#restMs / tickMs)
    this.#countedMs = ticks > most ? nowMs : this.#countedMs + Math.max(ticks, ownTicks) * tickMs
    this.#parts.core.skip(Math.max(0, Math.min(ticks, most) - ownTicks))
  }

  #change(ms: number): void {
    this.#timer[Symbol.dispose]()
    this.#timer = this.#every(ms)
  }

  #every(ms: number): Disposable {
    return everyCoalesced(this.#parts.clock, ms, this.#parts.onTick)
  }
}
