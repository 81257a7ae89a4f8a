/**
 * The time of the cluster, in whole Unix milliseconds. One wrong clock must end nothing early, and of two clocks either may be the wrong
 * one. So a deadline starts from the latest time that may be right, and is judged by the earliest.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { LastReport, Monitor } from './monitor.ts'

export interface ClusterTimeParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'members' | 'timeSources' | 'readBarrier'>
  readonly isConnected: (peer: PeerId) => boolean
  readonly monitor: Pick<Monitor, 'of'>
  readonly clock: Clock
}

export interface ClockReading {
  /** What the clock shows now, in Unix milliseconds. */
  readonly ms: number
  /** Whether its member answers. The clock of an absent one may have been set since its last report. */
  readonly isLive: boolean
}

/** Unix milliseconds between which the true time lies, if at most one of several clocks is wrong. */
export interface TimeBounds {
  readonly earliestMs: number
  readonly latestMs: number
}

/** What a part needs that sets and judges deadlines. */
export type DeadlineTime = Pick<ClusterTime, 'latestMs' | 'passedMs' | 'awaitClocks'>

/** The time is read for each pin of a list, so no more live clocks are compared than this. */
const liveClocksMax = 5
/** A member that runs has connected and reported within this time. */
const firstReportMs = 3_000
const pollMs = 20

export class ClusterTime {
  readonly #parts: ClusterTimeParts
  /** When {@link awaitClocks} stops waiting, on the monotonic clock. */
  #waitUntilMs: number | undefined

  constructor(parts: ClusterTimeParts) {
    this.#parts = parts
  }

  /** The earliest time that may be right. It is that of this peer until another member has reported. */
  readonly nowMs = (): number => boundsOf(this.#readings()).earliestMs

  /** The time from which a new deadline starts. A call that can come right after a start needs {@link awaitClocks} first. */
  readonly latestMs = (): number => boundsOf(this.#readings()).latestMs

  /** A time that has certainly passed: {@link nowMs}, or 0 until another member has reported. */
  readonly passedMs = (): number => (this.#isCompared() ? this.nowMs() : 0)

  /** The time for what cannot be undone: a majority of the time sources has reached it too, and answers. `null` if there is none. */
  readonly agreedMs = (): number | null => {
    // An absent peer's last report may come from a clock that has since been corrected, and could form a majority with the next wrong one.
    const sources = this.#parts.consensus.timeSources.map(peer => this.#readingOf(peer))
    const majorityMs = timeOfMajority(sources.map(reading => (reading?.isLive ? reading.ms : null)))
    // The only voter, or the only peer at etcd, is a majority by itself.
    return majorityMs === null || !this.#isCompared() ? null : Math.min(Math.round(majorityMs), this.nowMs())
  }

  /**
   * Waits for a second clock after a start. A peer that can make changes alone goes on with its own clock if no member answers.
   *
   * @throws ClusterError `no_leader`
   */
  async awaitClocks({ signal }: Abortable): Promise<void> {
    if (this.#isCompared()) return
    const { consensus, clock } = this.#parts
    await consensus.readBarrier({ signal })
    this.#waitUntilMs ??= clock.monotonicMs() + firstReportMs
    while (!this.#isCompared() && clock.monotonicMs() < this.#waitUntilMs) await clock.sleep(pollMs, { signal })
  }

  #isCompared(): boolean {
    const { self, consensus, monitor } = this.#parts
    return consensus.members.length <= 1 || consensus.members.some(({ id }) => id !== self && monitor.of(id) !== undefined)
  }

  #readings(): readonly ClockReading[] {
    const { self, consensus, clock } = this.#parts
    const readings: ClockReading[] = [{ ms: clock.wallMs(), isLive: true }]
    let live = 1
    for (const { id } of consensus.members) {
      const reading = id === self ? undefined : this.#readingOf(id)
      if (reading !== undefined) readings.push(reading)
      if (reading?.isLive && ++live === liveClocksMax) break
    }
    return readings
  }

  #readingOf(peer: PeerId): ClockReading | undefined {
    const { self, monitor, isConnected, clock } = this.#parts
    if (peer === self) return { ms: clock.wallMs(), isLive: true }
    const ms = clockOf(monitor.of(peer))
    return ms === undefined ? undefined : { ms, isLive: isConnected(peer) }
  }
}

/**
 * The time that a majority agrees on, so that one wrong clock cannot expire pins for the whole cluster.
 *
 * @param clocks the clocks of all voters in Unix milliseconds, `null` if one is unknown
 * @returns the latest time that a majority of them has reached, or `null` if fewer clocks than a majority are known
 */
export function timeOfMajority(clocks: readonly (number | null)[]): number | null {
  const known = clocks.filter(time => time !== null).sort((a, b) => b - a)
  return known[Math.floor(clocks.length / 2)] ?? null
}

/** What the clock of a member shows now, or `undefined` if it has not reported. */
export function clockOf(last: LastReport | undefined): number | undefined {
  return last?.report.wallMs === undefined ? undefined : last.report.wallMs + last.ageMs
}

/** The lower and the upper median. Absent members count only if the others are too few to outvote one clock. @param readings at least one */
export function boundsOf(readings: readonly ClockReading[]): TimeBounds {
  const live = readings.filter(({ isLive }) => isLive)
  const times = (live.length >= 3 ? live : readings).map(({ ms }) => Math.round(ms)).sort((one, other) => one - other)
  const middle = (times.length - 1) / 2
  return { earliestMs: times[Math.floor(middle)] ?? 0, latestMs: times[Math.ceil(middle)] ?? 0 }
}
