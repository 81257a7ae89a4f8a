/**
 * What a receiver that keeps no state, as Alertmanager, is sent again: open problems, and for five minutes those that have ended. It tells alerts
 * apart by their labels, the severity among them, so a problem whose urgency changes ends under the old one.
 *
 * @see https://prometheus.io/docs/alerting/latest/alerts_api/
 */
import type { NoticedProblem } from '../../src/notice.ts'

const repeatMs = 60_000
const endedMs = 5 * 60_000
const endedMax = 500

export class Repeats {
  /** By problem and urgency, the oldest first. */
  readonly #ended = new Map<string, { readonly problem: NoticedProblem; readonly ms: number }>()
  #nextMs = 0

  /** @param nowMs here and below: on the monotonic clock */
  noteEnd(problem: NoticedProblem, nowMs: number): void {
    this.#ended.delete(keyOf(problem))
    this.#ended.set(keyOf(problem), { problem, ms: nowMs })
    for (const key of this.#ended.keys()) if (this.#ended.size > endedMax) this.#ended.delete(key)
    this.#nextMs = 0
  }

  /** @returns what to send now; empty if it is too early */
  due(open: readonly NoticedProblem[], nowMs: number): readonly NoticedProblem[] {
    for (const problem of open) this.#ended.delete(keyOf(problem))
    return nowMs < this.#nextMs ? [] : [...open, ...this.#ended.values().map(({ problem }) => problem)]
  }

  /** Call it when the receiver has got what was due, or if another peer sends. Until then no end is forgotten. */
  settle(nowMs: number): void {
    this.#nextMs = nowMs + repeatMs
    for (const [key, { ms }] of this.#ended) if (nowMs - ms >= endedMs) this.#ended.delete(key)
  }
}

function keyOf({ id, urgency }: NoticedProblem): string {
  return `${id} ${urgency}`
}
