/**
 * The time from which every member records that a user chose a pin's holders, by a mark on the pin. STORED(0.3.0): an older pin has no
 * mark, but may have been placed by hand all the same. Each peer stores the earliest time that it has heard of, so that the time outlasts
 * the machines that the cluster began with. A backup carries the time into the cluster that it is restored in.
 */

import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import { predatesMarks } from '../../placement/spread-rules.ts'
import type { Pinset } from '../../state/pinset.ts'
import { key, numberKey, numberOf } from '../../state/store/keys.ts'
import type { Store } from '../../state/store/store.ts'

export interface MarksParts {
  readonly store: Pick<Store, 'getMany' | 'write'>
  readonly pinset: Pick<Pinset, 'list'>
  /** Whether this peer is ready. Until then, it may lack pins that the cluster already has. */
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

  /**
   * Takes the earlier time of a saved cluster, before its pins are restored. That time is no evidence about the pins which this cluster
   * has already, so it is not taken if it would let one of those move.
   */
  async adopt(savedMs: number, { signal }: Abortable): Promise<void> {
    const { pinset, reportedMs, nowMs } = this.#parts
    const ownMs = Math.min(this.#since ?? nowMs(), ...reportedMs())
    if (savedMs >= ownMs) return
    for await (const pin of pinset.list()) {
      signal?.throwIfAborted()
      if (predatesMarks(pin, ownMs) && !predatesMarks(pin, savedMs)) return
    }
    await this.#lowerTo(savedMs)
  }

  async #read(): Promise<void> {
    const [stored] = await this.#parts.store.getMany([key(row)])
    this.#since = stored === undefined ? undefined : numberOf('', stored)
  }

  async #recordEarliest(): Promise<Pause> {
    const { isReady, reportedMs, nowMs } = this.#parts
    if (!isReady()) return checkMs
    await this.#lowerTo(Math.min(this.#since ?? nowMs(), ...reportedMs()))
    return recheckMs
  }

  async #lowerTo(sinceMs: number): Promise<void> {
    if (this.#since !== undefined && this.#since <= sinceMs) return
    this.#since = sinceMs
    await this.#parts.store.write([{ type: 'put', key: key(row), value: numberKey('', sinceMs) }], { sync: false })
  }
}
