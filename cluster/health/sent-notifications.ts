/**
 * Which problems somebody outside of the cluster was told of. The members that tell share it in their reports, and each keeps it on disk, so
 * that nothing is told twice if the sender is lost or all peers start again. For each problem the latest message counts.
 */
import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { z } from 'zod'
import { messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'

/** The latest message about a problem. */
export interface Mark {
  /** When it was sent, in Unix milliseconds. */
  readonly at: number
  /** When the problem began, in Unix milliseconds. */
  readonly since: number
  readonly isOver: boolean
  /** How often it has begun without a long pause in between. */
  readonly times: number
}

export const markRows = z.array(z.tuple([z.string(), z.number(), z.number(), z.boolean(), z.number()]))
export type MarkRows = z.infer<typeof markRows>

/** Reports have them all. */
const marksMax = 100
/** After this time the end of a problem is forgotten, and how often it came. */
const pauseMs = 6 * 3_600_000

export class Told {
  readonly #file: string
  readonly #log: Log
  #marks = new Map<string, Mark>()
  #isChanged = false

  /** @param folder of the store */
  constructor({ folder, log }: { readonly folder: string; readonly log: Log }) {
    this.#file = join(folder, 'notices.json')
    this.#log = log
  }

  get marks(): ReadonlyMap<string, Mark> {
    return this.#marks
  }

  get rows(): MarkRows {
    return [...this.#marks].map(([id, { at, since, isOver, times }]) => [id, at, since, isOver, times])
  }

  /** Takes over what others have told later. */
  merge(rows: MarkRows): void {
    for (const [id, at, since, isOver, times] of rows) if (at > (this.#marks.get(id)?.at ?? 0)) this.#set(id, { at, since, isOver, times })
  }

  /** @param nowMs in Unix milliseconds */
  note(id: string, { isOver, since }: Pick<Mark, 'isOver' | 'since'>, nowMs: number): void {
    const last = this.#marks.get(id)
    const times = (last?.times ?? 0) + (isOver ? 0 : 1)
    this.#set(id, { at: Math.max(nowMs, (last?.at ?? 0) + 1), since, isOver, times: Math.max(1, times) })
  }

  /** Ends that are long ago, and the oldest if there are too many. */
  forget(nowMs: number): void {
    for (const [id, { isOver, at }] of this.#marks) if (isOver && nowMs - at > pauseMs) this.#marks.delete(id)
    if (this.#marks.size <= marksMax) return
    const byUse = [...this.#marks].sort(([, a], [, b]) => Number(a.isOver) - Number(b.isOver) || b.at - a.at)
    this.#marks = new Map(byUse.slice(0, marksMax))
  }

  async read(): Promise<void> {
    try {
      this.merge(markRows.parse(JSON.parse(await readFile(this.#file, 'utf8'))))
      this.#isChanged = false
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        this.#log.warn({ reason: messageOf(error) }, 'it is not known which problems were told, so some are told again')
    }
  }

  async write(): Promise<void> {
    if (!this.#isChanged) return
    this.#isChanged = false
    try {
      await writeFile(`${this.#file}.new`, JSON.stringify(this.rows), { mode: 0o600 })
      await rename(`${this.#file}.new`, this.#file)
    } catch (error) {
      // Other members know it too.
      this.#log.debug({ reason: messageOf(error) }, 'told problems not written')
    }
  }

  #set(id: string, mark: Mark): void {
    this.#marks.set(id, mark)
    this.#isChanged = true
  }
}
