/** A client's `timeout`, which counts once for the search for holders and for all Kubos that are asked. */
import { changedQuery, splitTarget } from '../http/target.ts'

/** If a source sends nothing for this time, another is asked too. Its Kubo may be frozen, or wait for a bad block. */
const silenceMsMax = 5_000
/** A short `timeout` must leave time for several sources. */
const silenceShare = 1 / 4
/** Kubo ends a call at its `timeout` by itself, and what it has sent until then gets this long to arrive. */
const silenceMsMin = 250

export class ReadTimeout {
  /** How long one source, or the search for holders, is waited for. */
  readonly silenceMs: number
  readonly #endMs: number

  /** @param timeoutMs `null` if the client has set none */
  constructor(timeoutMs: number | null) {
    const limitMs = timeoutMs ?? Number.POSITIVE_INFINITY
    this.silenceMs = Math.min(silenceMsMax, Math.max(silenceMsMin, limitMs * silenceShare))
    this.#endMs = performance.now() + limitMs
  }

  get isOver(): boolean {
    return performance.now() >= this.#endMs
  }

  /** When sources count as silent that have last sent something at `activeAtMs`. Both are times of `performance.now`. */
  silentAtMs(activeAtMs: number): number {
    return Math.min(activeAtMs + this.silenceMs, Math.max(this.#endMs, activeAtMs + silenceMsMin))
  }

  /** The target of a request, with the time that is left. */
  appliedTo(target: string): string {
    if (this.#endMs === Number.POSITIVE_INFINITY) return target
    const { path, query } = splitTarget(target)
    const leftMs = Math.max(0, Math.ceil(this.#endMs - performance.now()))
    return `${path}?${changedQuery(query, ['timeout'], [['timeout', `${leftMs}ms`]])}`
  }
}
