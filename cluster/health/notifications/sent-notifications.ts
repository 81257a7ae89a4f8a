/**
 * The latest notification sent for each problem. Peers with a receiver exchange this list in their reports and persist it, so that nothing
 * is sent twice after a change of sender or a restart of the whole cluster. For each problem, the newest entry wins.
 */

import { type SentRows, sentRows } from '../../reports/report.ts'
import { StateFile, type StateFileParts } from '../state-file.ts'

/** The latest notification about a problem. */
export interface SentNotification {
  /** When it was sent, in Unix milliseconds. */
  readonly at: number
  /** When the problem began, in Unix milliseconds. */
  readonly since: number
  readonly isOver: boolean
  /** How often the problem has begun without a long quiet period in between. */
  readonly times: number
}

/** Bounds the size of reports, which contain all entries. */
const entriesMax = 100
/** An ended problem, and its count of recurrences, is forgotten after this time. */
const retentionMs = 6 * 3_600_000

export class SentNotifications {
  readonly #file: StateFile
  #byProblem = new Map<string, SentNotification>()
  #isChanged = false

  constructor(parts: StateFileParts) {
    this.#file = new StateFile(parts, 'notices.json')
  }

  get byProblem(): ReadonlyMap<string, SentNotification> {
    return this.#byProblem
  }

  get rows(): SentRows {
    return [...this.#byProblem].map(([id, { at, since, isOver, times }]) => [id, at, since, isOver, times])
  }

  /** Adopts the entries that are newer than the local ones. */
  merge(rows: SentRows): void {
    for (const [id, at, since, isOver, times] of rows)
      if (at > (this.#byProblem.get(id)?.at ?? 0)) this.#set(id, { at, since, isOver, times })
  }

  /** @param nowMs in Unix milliseconds */
  note(id: string, { isOver, since }: Pick<SentNotification, 'isOver' | 'since'>, nowMs: number): void {
    const last = this.#byProblem.get(id)
    const times = (last?.times ?? 0) + (isOver ? 0 : 1)
    this.#set(id, { at: Math.max(nowMs, (last?.at ?? 0) + 1), since, isOver, times: Math.max(1, times) })
  }

  /** Drops expired entries, and the oldest ones if there are too many. */
  forget(nowMs: number): void {
    for (const [id, { isOver, at }] of this.#byProblem) if (isOver && nowMs - at > retentionMs) this.#byProblem.delete(id)
    if (this.#byProblem.size <= entriesMax) return
    const byImportance = [...this.#byProblem].sort(([, a], [, b]) => Number(a.isOver) - Number(b.isOver) || b.at - a.at)
    this.#byProblem = new Map(byImportance.slice(0, entriesMax))
  }

  async read(): Promise<void> {
    const rows = await this.#file.read(sentRows, 'sent notifications cannot be read, so some may be repeated')
    if (!rows) return
    this.merge(rows)
    this.#isChanged = false
  }

  async write(): Promise<void> {
    if (!this.#isChanged) return
    this.#isChanged = false
    // A failed write is not repeated, because the other members have the same list.
    await this.#file.write(this.rows)
  }

  #set(id: string, notification: SentNotification): void {
    this.#byProblem.set(id, notification)
    this.#isChanged = true
  }
}
