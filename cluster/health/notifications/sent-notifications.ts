/**
 * The latest notification sent for each problem. Peers with a receiver exchange this list in their reports and persist it, so that nothing
 * is sent twice after a change of sender or a restart of the whole cluster. For each problem, the newest entry wins.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf } from '../../../src/errors.ts'
import { writeStateFile } from '../../../src/runtime/files.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { type SentRows, sentRows } from '../../reports/report.ts'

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
  readonly #file: string
  readonly #log: Log
  #byProblem = new Map<string, SentNotification>()
  #isChanged = false

  /** @param folder the store's folder */
  constructor({ folder, log }: { readonly folder: string; readonly log: Log }) {
    this.#file = join(folder, 'notices.json')
    this.#log = log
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
    try {
      this.merge(sentRows.parse(JSON.parse(await readFile(this.#file, 'utf8'))))
      this.#isChanged = false
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        this.#log.warn({ reason: messageOf(error) }, 'sent notifications cannot be read, so some may be repeated')
    }
  }

  async write(): Promise<void> {
    if (!this.#isChanged) return
    this.#isChanged = false
    try {
      await writeStateFile(this.#file, JSON.stringify(this.rows))
    } catch (error) {
      // The other members have the same list.
      this.#log.debug({ reason: messageOf(error) }, 'sent notifications not saved')
    }
  }

  #set(id: string, notification: SentNotification): void {
    this.#byProblem.set(id, notification)
    this.#isChanged = true
  }
}
