/**
 * The sorted index keys of the owners that were listed last. Reading a thousand keys takes several times as long as the rest of a page, and
 * readers come back for the next page, or poll. A change of one of its pins drops the keys of an owner.
 */
import { hasRequests, requestsOf } from '../../../src/pin-requests.ts'
import type { Pin } from '../../../src/types.ts'
import type { PinChange } from '../draft.ts'
import { nameBytes, nameBytesMax } from '../pin-rows.ts'
import type { Rows } from '../store/store.ts'
import { cidTextsOf, keysUnder, type NameKey, suffixOf } from './index-scan.ts'

export interface OwnerKeysParts {
  readonly state: Pick<Rows, 'pages'>
  readonly pinset: {
    onChange(listener: (changes: readonly PinChange[]) => void): Disposable
    onReplaced(listener: () => void): Disposable
  }
}

/** About 15 MiB with short names. */
const keysMax = 100_000
const ownersMax = 1_000

export class OwnerKeys {
  readonly #parts: OwnerKeysParts
  /** By prefix, the least recently used first. `keys` is absent while they are being read. */
  readonly #cached = new Map<string, { keys?: SortedKeys }>()
  /** Of the prefixes that were cached. */
  readonly #lengths = new Set<number>()
  #isStarted = false

  constructor(parts: OwnerKeysParts) {
    this.#parts = parts
  }

  /** Keys are cached only until the result is disposed of. */
  start(): Disposable {
    const { pinset } = this.#parts
    const subscriptions = new DisposableStack()
    subscriptions.use(
      pinset.onChange(changes => {
        for (const { before, after } of changes) for (const pin of [before, after]) if (pin && this.#cached.size > 0) this.#drop(pin)
      })
    )
    subscriptions.use(pinset.onReplaced(() => this.#cached.clear()))
    subscriptions.defer(() => {
      this.#isStarted = false
      this.#cached.clear()
    })
    this.#isStarted = true
    return subscriptions
  }

  /** `undefined` if they are not cached, and more than `max`. */
  async of(prefix: string, max: number): Promise<SortedKeys | undefined> {
    const entry = this.#cached.get(prefix) ?? {}
    // Entered before the read, so that a change during it drops the entry. The range of a truncated prefix also has other names.
    this.#cached.delete(prefix)
    if (this.#isStarted && nameBytes(prefix).length < nameBytesMax) this.#cached.set(prefix, entry)
    this.#lengths.add(prefix.length)
    if (entry.keys !== undefined) return entry.keys
    const found = await keysUnder(this.#parts.state, prefix, max)
    if (found !== undefined) entry.keys = new SortedKeys(found)
    this.#trim()
    return entry.keys
  }

  #drop(pin: Pin): void {
    for (const { name } of hasRequests(pin) ? [pin, ...requestsOf(pin)] : [pin])
      for (const length of this.#lengths) this.#cached.delete(name.slice(0, length))
  }

  #trim(): void {
    let total = 0
    for (const { keys } of this.#cached.values()) total += keys?.length ?? 0
    for (const [prefix, { keys }] of this.#cached) {
      if (total <= keysMax && this.#cached.size <= ownersMax) return
      this.#cached.delete(prefix)
      total -= keys?.length ?? 0
    }
  }
}

export class SortedKeys {
  /** The number of different CIDs. */
  readonly pins: number
  readonly #keys: readonly NameKey[]
  #byName: readonly string[] | undefined
  #byTime: readonly string[] | undefined

  constructor(keys: readonly NameKey[]) {
    this.#keys = keys
    this.pins = cidTextsOf(keys).size
  }

  get length(): number {
    return this.#keys.length
  }

  /** Ascending, as `keyOfText` takes them. */
  inOrder(isByName: boolean): readonly string[] {
    if (isByName) return (this.#byName ??= this.#keys.toSorted())
    if (this.#byTime !== undefined) return this.#byTime
    const suffixes = this.#keys.map(suffixOf)
    // Requests of one pin may have the same time.
    return (this.#byTime = (this.pins === suffixes.length ? suffixes : [...new Set(suffixes)]).sort())
  }
}
