/**
 * A bounded, compacted log: the latest change of each key, ordered by positions that only grow. A key that changes again moves to the end,
 * so a reader that was away gets only its latest value. If there are too many keys, the oldest are dropped.
 */
import { partitionPoint } from '../../../src/runtime/partition-point.ts'

export interface Entry<Key, Value> {
  readonly at: number
  readonly key: Key
  readonly value: Value
}

/** The log is compacted at this multiple of its maximum. At a few changes a second, a larger one makes memory grow for hours. */
const compactionFactor = 1.125

export class ChangeLog<Key, Value> {
  readonly #max: number
  /** The entries ascend by position. They include those whose key has changed again since. */
  #entries: Entry<Key, Value>[] = []
  #latest = new Map<Key, Entry<Key, Value>>()
  #from: number
  #last: number

  /** @param options.max at least this many keys are kept. `from`: the position up to which nothing is known */
  constructor({ from, max }: { readonly from: number; readonly max: number }) {
    this.#from = this.#last = from
    this.#max = max
  }

  /** No change after this position is missing. */
  get from(): number {
    return this.#from
  }

  /** Everything up to this position is here. */
  get last(): number {
    return this.#last
  }

  get(key: Key): Value | undefined {
    return this.#latest.get(key)?.value
  }

  /** @param at not below {@link last} */
  add(at: number, key: Key, value: Value): void {
    const entry = { at, key, value }
    this.#entries.push(entry)
    this.#latest.set(key, entry)
    this.#last = at
    if (this.#entries.length >= compactionFactor * this.#max) this.#compact()
  }

  /** Records that nothing else has changed up to `at`. */
  advanceTo(at: number): void {
    this.#last = Math.max(this.#last, at)
  }

  /** Forgets everything: it is not known what has changed up to `at`. */
  reset(at: number): void {
    this.#entries = []
    this.#latest = new Map()
    this.#from = this.#last = at
  }

  /**
   * What has changed after `after`, up to `until`.
   *
   * @param options.max stops after this many entries, but never between two of the same position
   * @returns the entries, and `at`: the position up to which none is missing
   */
  between(after: number, until: number, { max }: { readonly max: number }): { entries: Entry<Key, Value>[]; at: number } {
    const entries: Entry<Key, Value>[] = []
    for (let index = this.#indexAfter(after); index < this.#entries.length; index++) {
      const entry = this.#entries[index] as Entry<Key, Value> // below the length
      if (entry.at > until) break
      if (this.#latest.get(entry.key) !== entry) continue
      const last = entries.at(-1)
      if (last && entries.length >= max && entry.at > last.at) return { entries, at: last.at }
      entries.push(entry)
    }
    return { entries, at: Math.max(after, until) }
  }

  /** Returns the index of the first entry after `at`. */
  #indexAfter(at: number): number {
    return partitionPoint(this.#entries.length, index => (this.#entries[index]?.at ?? 0) <= at)
  }

  #compact(): void {
    const live = this.#entries.filter(entry => this.#latest.get(entry.key) === entry)
    const dropped = live.length - this.#max
    this.#entries = dropped > 0 ? live.slice(dropped) : live
    if (dropped <= 0) return
    this.#from = Math.max(this.#from, live[dropped - 1]?.at ?? 0)
    // V8 counts deleted keys as used, and would double the table of the old map.
    this.#latest = new Map()
    for (const entry of this.#entries) this.#latest.set(entry.key, entry)
  }
}
