/**
 * A JSON file in the data folder, for state whose loss does little harm. It is not in the store, because a failed write there stops the
 * peer. Here a failure is only logged.
 */
import { join } from 'node:path'
import { messageOf } from '../../src/errors.ts'
import { readIfExists, writeStateFile } from '../../src/runtime/files.ts'
import type { Log } from '../../src/runtime/log.ts'

export interface StateFileParts {
  /** The store creates this folder. */
  readonly folder: string
  readonly log: Log
}

export class StateFile {
  readonly #path: string
  readonly #log: Log

  constructor({ folder, log }: StateFileParts, name: string) {
    this.#path = join(folder, name)
    this.#log = log
  }

  /** @returns `undefined` if there is no file. `null` if it cannot be read or parsed, and then `warning` is logged */
  async read<Value>(shape: { parse(json: unknown): Value }, warning: string): Promise<Value | null | undefined> {
    try {
      const text = await readIfExists(this.#path)
      return text === undefined ? undefined : shape.parse(JSON.parse(text))
    } catch (error) {
      this.#log.warn({ reason: messageOf(error) }, warning)
      return null
    }
  }

  /** @returns whether the value was written */
  async write(value: unknown): Promise<boolean> {
    try {
      await writeStateFile(this.#path, JSON.stringify(value))
      return true
    } catch (error) {
      this.#log.debug({ file: this.#path, reason: messageOf(error) }, 'state file not saved')
      return false
    }
  }
}
