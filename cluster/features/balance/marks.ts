/**
 * Since when pins that are placed by hand are known to carry a mark: since this peer first saw that all members write it. An older pin
 * without a mark may have been placed by hand all the same.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Capabilities } from '../../peers/capabilities.ts'
import { key, numberKey, numberOf } from '../../state/keys.ts'
import type { Store } from '../../state/store.ts'
import { balanceTable } from './balance-table.ts'

export interface MarksParts {
  readonly store: Pick<Store, 'getMany' | 'write'>
  readonly capabilities: Pick<Capabilities, 'has'>
  /** Before that, this peer does not know all members. */
  readonly isReady: () => boolean
  readonly nowMs: () => number
  readonly clock: Clock
}

const row = 'p/marks'
const checkMs = 1_000

export class Marks {
  readonly #parts: MarksParts
  #since: number | undefined

  constructor(parts: MarksParts) {
    this.#parts = parts
  }

  /** Unix milliseconds. */
  get since(): number | undefined {
    return this.#since
  }

  /** Returns once the time is known. */
  async run(stop: AbortSignal): Promise<void> {
    const { store, capabilities, isReady, nowMs, clock } = this.#parts
    const [stored] = await store.getMany([key(row)])
    while (stored === undefined && !(isReady() && capabilities.has(balanceTable))) await clock.sleep(checkMs, { signal: stop })
    this.#since = stored === undefined ? nowMs() : numberOf('', stored)
    if (stored === undefined) await store.write([{ type: 'put', key: key(row), value: numberKey('', this.#since) }], { sync: false })
  }
}
