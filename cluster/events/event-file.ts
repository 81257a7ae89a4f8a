/**
 * Persists this peer's events. They have their own files because a write error in the store stops the peer, while a failure to write
 * events should not.
 */
import { appendFile, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf, tryParse } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { eventOf, type OwnEvent } from './event-messages.ts'

export interface EventFileParts {
  /** Created by the store, before the first event. */
  readonly folder: string
  readonly log: Log
}

/** Events per file. A full file is rotated, and replaces the previous one. */
const linesMax = 5_000

export class EventFile implements AsyncDisposable {
  readonly #log: Log
  readonly #current: string
  readonly #previous: string
  readonly #pending: string[] = []
  #writing: Promise<void> | undefined
  /** Events in the current file. `null` until it has been read. */
  #lines: number | null = null
  /** The last line may be incomplete, after a crash or on a full disk. */
  #isTorn = false
  #hasFailed = false

  constructor({ folder, log }: EventFileParts) {
    this.#log = log
    this.#current = join(folder, 'events.jsonl')
    this.#previous = join(folder, 'events.former.jsonl')
  }

  /** All events, the oldest first. Damaged lines are left out. */
  async read(): Promise<readonly OwnEvent[]> {
    await this.#writing
    const texts = await Promise.all([this.#previous, this.#current].map(file => this.#textOf(file)))
    return texts.flatMap(text => text.split('\n')).flatMap(line => parseLine(line) ?? [])
  }

  /** Writes the event soon. Returns at once, and never fails. */
  add(event: OwnEvent): void {
    this.#pending.push(JSON.stringify(event))
    this.#writing ??= this.#write().finally(() => {
      this.#writing = undefined
    })
  }

  /** Returns when everything is written. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writing
  }

  async #write(): Promise<void> {
    while (this.#pending.length > 0) {
      const lines = this.#pending.splice(0)
      try {
        if (this.#lines === null) {
          const text = await this.#textOf(this.#current)
          this.#lines = text.split('\n').length - 1
          this.#isTorn = text !== '' && !text.endsWith('\n')
        }
        if (this.#lines >= linesMax) {
          await rename(this.#current, this.#previous)
          this.#lines = 0
          this.#isTorn = false
        }
        await appendFile(this.#current, `${this.#isTorn ? '\n' : ''}${lines.join('\n')}\n`, { mode: 0o600 })
        this.#lines += lines.length
        this.#isTorn = false
        this.#hasFailed = false
      } catch (error) {
        this.#isTorn = true
        if (!this.#hasFailed) this.#log.warn({ reason: messageOf(error) }, 'events cannot be saved, and will be lost on restart')
        this.#hasFailed = true
      }
    }
  }

  async #textOf(file: string): Promise<string> {
    try {
      return await readFile(file, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#log.warn({ file, reason: messageOf(error) }, 'events cannot be read')
      return ''
    }
  }
}

function parseLine(line: string): OwnEvent | undefined {
  return line === '' ? undefined : tryParse(() => eventOf(JSON.parse(line)))
}
