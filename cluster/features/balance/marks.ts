/**
 * Since when pins that are placed by hand are known to carry a mark: since this peer first saw that all members write it. An older pin
 * without a mark may have been placed by hand all the same.
 */

import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import type { Capabilities } from '../../peers/capabilities.ts'
import { key, numberKey, numberOf } from '../../state/keys.ts'
import type { Store } from '../../state/store.ts'
import { balanceTable } from './balance-table.ts'

export interface MarksParts {
  readonly store: Pick<Store, 'getMany' | 'write'>
  readonly capabilities: Pick<Capabilities, 'has'>
  /** Whether this peer is ready. Until then, it does not know all members. */
  readonly isReady: () => boolean
  readonly nowMs: () => number
}

const row = 'p/marks'
const checkMs = 1_000

export class Marks {
  readonly #parts: MarksParts
  #since: number | undefined

  constructor(parts: MarksParts) {
    this.#parts = parts
  }

  /** When this peer first saw that all members write marks, in Unix milliseconds. */
  get since(): number | undefined {
    return this.#since
  }

  /** This worker ends once the time is known. */
  readonly worker: Worker = { name: 'marks', intervalMs: checkMs, setUp: () => this.#read(), work: () => this.#recordOnceSupported() }

  async #read(): Promise<void> {
    const [stored] = await this.#parts.store.getMany([key(row)])
    this.#since = stored === undefined ? undefined : numberOf('', stored)
  }

  async #recordOnceSupported(): Promise<Pause> {
    const { store, capabilities, isReady, nowMs } = this.#parts
    if (this.#since !== undefined) return 'done'
    if (!isReady() || !capabilities.has(balanceTable)) return checkMs
    this.#since = nowMs()
    await store.write([{ type: 'put', key: key(row), value: numberKey('', this.#since) }], { sync: false })
    return 'done'
  }
}
