/**
 * How long each member has been unreachable for all live members. A member that only some of them cannot reach is not absent. Every peer
 * tracks and reports this, so a new leader knows it at once, even if it has just started.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import type { Monitor } from './monitor.ts'
import type { Report } from './report.ts'

export interface AbsencesParts {
  readonly self: PeerId
  readonly members: () => readonly PeerId[]
  readonly isConnected: (peer: PeerId) => boolean
  readonly monitor: Pick<Monitor, 'of'>
  /** How long this peer's Kubo has been unreachable, in milliseconds. `null` while it responds. */
  readonly kuboGoneMs: () => number | null
  readonly clock: Clock
}

type Absence = NonNullable<Report['away']>[number]

/** The result is cached for this long, because it is needed for each pin and changes slowly. */
const cacheMs = 500

export class Absences {
  readonly #parts: AbsencesParts
  readonly #startedMs: number
  #cached: ReadonlyMap<PeerId, number> = new Map()
  #cachedMs = Number.NEGATIVE_INFINITY

  constructor(parts: AbsencesParts) {
    this.#parts = parts
    this.#startedMs = parts.clock.monotonicMs()
  }

  /**
   * Members that this peer cannot reach. For one that has not reported since this peer started, the duration is only a lower bound.
   */
  get own(): Absence[] {
    const { self, members, isConnected, monitor, clock } = this.#parts
    return members().flatMap((peer): readonly Absence[] => {
      if (peer === self || isConnected(peer)) return []
      const last = monitor.of(peer)
      return [[peer, Math.round(last?.ageMs ?? clock.monotonicMs() - this.#startedMs), last !== undefined]]
    })
  }

  /**
   * How long a member has been absent, in milliseconds; 0 if it is present. A member whose Kubo is unreachable counts as absent, because
   * no content can be fetched from it.
   */
  of(peer: PeerId): number {
    const nowMs = this.#parts.clock.monotonicMs()
    if (nowMs - this.#cachedMs >= cacheMs) {
      this.#cached = this.#compute()
      this.#cachedMs = nowMs
    }
    return this.#cached.get(peer) ?? 0
  }

  #compute(): ReadonlyMap<PeerId, number> {
    const { self, members, isConnected, monitor, kuboGoneMs } = this.#parts
    const own = this.own
    const durations = new Map<PeerId, number>([[self, kuboGoneMs() ?? 0]])
    const reports = members().flatMap(peer => {
      const last = peer !== self && isConnected(peer) ? monitor.of(peer) : undefined
      if (last?.report.kuboGoneMs !== undefined) durations.set(peer, last.report.kuboGoneMs + last.ageMs)
      return last?.report.away === undefined ? [] : [{ away: last.report.away, ageMs: last.ageMs }]
    })
    for (const [peer, ms, hasReported] of own) {
      const others = reports.map(({ away, ageMs }) => {
        const entry = away.find(([id]) => id === peer)
        return entry ? { ms: entry[1] + ageMs, hasReported: entry[2] } : { ms: 0, hasReported: true }
      })
      const all = [{ ms, hasReported }, ...others]
      const exact = all.filter(one => one.hasReported)
      durations.set(peer as PeerId, exact.length > 0 ? Math.min(...exact.map(one => one.ms)) : Math.max(...all.map(one => one.ms)))
    }
    return durations
  }
}
