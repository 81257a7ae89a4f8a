/**
 * Periodic resends for a stateless receiver such as Alertmanager: open problems, and ended ones for five minutes. Alertmanager identifies an
 * alert by its labels, including the severity, so when a problem's urgency changes, the alert with the old urgency has to be resolved.
 *
 * @see https://prometheus.io/docs/alerting/latest/alerts_api/
 */
import type { NoticedProblem } from '../../../src/api/notice.ts'

const resendMs = 60_000
const endedMs = 5 * 60_000
const endedMax = 500

export class Resends {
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

  /** Call it after a successful resend, or when another peer is the sender. No ended problem is forgotten before that. */
  settle(nowMs: number): void {
    this.#nextMs = nowMs + resendMs
    for (const [key, { ms }] of this.#ended) if (nowMs - ms >= endedMs) this.#ended.delete(key)
  }
}

function keyOf({ id, urgency }: NoticedProblem): string {
  return `${id} ${urgency}`
}
