/**
 * Since when pins that are placed by hand are known to carry a mark: since any member first saw that all members write it. An older pin
 * without a mark may have been placed by hand all the same. Each peer stores the earliest time that it has heard of, so that the time
 * outlasts the machines that the cluster began with.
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
  /** The times that the members report, in Unix milliseconds. */
  readonly reportedMs: () => readonly number[]
  readonly nowMs: () => number
}

const row = 'p/marks'
const checkMs = 1_000
/** Once a time is stored, an earlier one can come only from a member that had not reported yet. */
const recheckMs = 10_000

export class Marks {
  readonly #parts: MarksParts
  #since: number | undefined

  constructor(parts: MarksParts) {
    this.#parts = parts
  }

  /** Since when all members are known to write marks, in Unix milliseconds. */
  get since(): number | undefined {
    return this.#since
  }

  readonly worker: Worker = { name: 'marks', intervalMs: checkMs, setUp: () => this.#read(), work: () => this.#recordEarliest() }

  async #read(): Promise<void> {
    const [stored] = await this.#parts.store.getMany([key(row)])
    this.#since = stored === undefined ? undefined : numberOf('', stored)
  }

  async #recordEarliest(): Promise<Pause> {
    const { store, capabilities, isReady, reportedMs, nowMs } = this.#parts
    if (!isReady() || !capabilities.has(balanceTable)) return checkMs
    const earliest = Math.min(this.#since ?? nowMs(), ...reportedMs())
    if (earliest === this.#since) return recheckMs
    this.#since = earliest
    await store.write([{ type: 'put', key: key(row), value: numberKey('', this.#since) }], { sync: false })
    return recheckMs
  }
}
