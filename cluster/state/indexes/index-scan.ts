/**
 * Reads the name and time indexes, and the pins that their keys point to. The rows of requests can be merged in, in the layout of the
 * pins' rows. A pin then has a key for each request, and a list shows it at one of them.
 */
import { Recent } from '../../../src/runtime/recent.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Brand, Cid, Pin } from '../../../src/types.ts'
import { byNamePrefix, indexKey, indexKeyOf, indexNameStart, isNameIndexKey, pinKey, timeBytes } from '../pin-rows.ts'
import { decodePin } from '../record.ts'
import { isSameBytes, keyText } from '../store/keys.ts'
import type { Range, Rows } from '../store/store.ts'
import { inPinLayout, requestNameStart, requestRange } from './request-rows.ts'

export interface ScanOptions {
  readonly reverse?: boolean
  readonly hasRequests: boolean
}

/** A key of the name index from the name on, with one character for each byte. */
export type NameKey = Brand<string, 'NameKey'>

/** Decoded pins with many requests. Decoding one takes milliseconds, and it may be on the page of each of its owners. */
export type LargePins = Recent<Cid, { readonly record: Uint8Array; readonly pin: Pin }>

/** Lists that need another order than the name index has sort the keys of a prefix in memory, up to this many. */
export const sortedKeysMax = 50_000
/** Bytes from which a record counts as large. */
const largeBytes = 8 << 10
const largeShownMax = 128

/** The keys in a range of the name or time index, each once. `limit` applies to each of the two kinds of rows. */
export async function* keysIn(
  rows: Pick<Rows, 'pages'>,
  range: Range,
  { hasRequests, ...options }: ScanOptions & { readonly limit?: number }
): AsyncGenerator<readonly Uint8Array[], void, undefined> {
  if (Buffer.compare(range.gte, range.lt) >= 0) return
  const read = (range: Range) => rows.pages(range, { ...options, keysOnly: true })
  const ofPins = read(range)
  if (!hasRequests) {
    for await (const page of ofPins) yield page.map(([row]) => row)
    return
  }
  const sign = options.reverse ? -1 : 1
  const [one, other] = [new KeyQueue(ofPins, row => row), new KeyQueue(read(requestRange(range)), inPinLayout)]
  try {
    for (;;) {
      await Promise.all([one.fill(), other.fill()])
      const merged = takeMerged(one, other, sign)
      if (merged.length === 0) return
      yield merged
    }
  } finally {
    await Promise.all([one.close(), other.close()])
  }
}

/** Takes keys from both queues in order, each once, until one of the queues needs its next page. */
function takeMerged(one: KeyQueue, other: KeyQueue, sign: 1 | -1): readonly Uint8Array[] {
  const merged: Uint8Array[] = []
  while (!one.needsFilling && !other.needsFilling) {
    const [a, b] = [one.first, other.first]
    const order = a === undefined ? 1 : b === undefined ? -1 : sign * Buffer.compare(a, b)
    const next = order <= 0 ? a : b
    if (next === undefined) break
    merged.push(next)
    if (order <= 0) one.shift()
    if (order >= 0) other.shift()
  }
  return merged
}

/** The first `limit` of {@link keysIn}. */
export async function firstKeys(
  rows: Pick<Rows, 'pages'>,
  range: Range,
  options: ScanOptions & { readonly limit: number }
): Promise<readonly Uint8Array[]> {
  const found: Uint8Array[] = []
  for await (const keys of keysIn(rows, range, options)) if (found.push(...keys) >= options.limit) break
  return found.slice(0, options.limit)
}

/**
 * The keys of pins and requests under a prefix, each once and unordered; `undefined` if there are more than `max` of either. They are
 * texts, which are several times cheaper to compare and to deduplicate than buffers.
 */
export async function keysUnder(rows: Pick<Rows, 'pages'>, prefix: string, max: number): Promise<readonly NameKey[] | undefined> {
  const range = byNamePrefix(prefix)
  const found = new Set<NameKey>()
  const read = async (range: Range, nameStart: number) => {
    let count = 0
    for await (const page of rows.pages(range, { limit: max + 1, keysOnly: true })) {
      for (const [row] of page) found.add(keyText(row, nameStart) as NameKey) // both kinds of rows have this layout
      count += page.length
    }
    return count
  }
  const counts = await Promise.all([read(range, indexNameStart), read(requestRange(range), requestNameStart)])
  return Math.max(...counts) > max ? undefined : [...found]
}

/** The time and the CID of a key. Such texts sort like the time index. */
export function suffixOf(text: NameKey): string {
  return text.slice(text.indexOf('\0') + 1)
}

/** The bytes of the CIDs of these keys, as texts. */
export function cidTextsOf(keys: readonly NameKey[]): ReadonlySet<string> {
  return new Set(keys.map(text => text.slice(text.indexOf('\0') + 1 + timeBytes)))
}

/** The CIDs of these keys, each once, in the order of their bytes. */
export function sortedCids(keys: readonly NameKey[]): readonly Cid[] {
  return [...cidTextsOf(keys)].sort().map(text => cidFromBytes(Buffer.from(text, 'latin1')))
}

/** @param text a {@link NameKey} if `isByName`, else its suffix */
export function keyOfText(text: string, isByName: boolean): Uint8Array {
  return indexKey(Buffer.from(text, 'latin1'), isByName)
}

/** Whether a pin, as it is shown, belongs at this key. Otherwise the key is of another request, or the pin has changed. */
export function isAt(pin: Pin, row: Uint8Array): boolean {
  return isSameBytes(indexKeyOf(pin, cidBytes(pin.cid), isNameIndexKey(row)), row)
}

/** Reads pins for one list or page. */
export class PinReader<Shown extends Pin = Pin> {
  readonly #rows: Pick<Rows, 'getMany'>
  readonly #show: (pin: Pin) => Shown | undefined
  readonly #decoded: LargePins | undefined
  /** Large pins are read once, because they have many keys. `null`: it is not shown. */
  readonly #shown = new Recent<Cid, Shown | null>(largeShownMax)

  /** @param show gives the pin as the list shows it, or `undefined` to leave it out */
  constructor(rows: Pick<Rows, 'getMany'>, show: (pin: Pin) => Shown | undefined, decoded?: LargePins) {
    this.#rows = rows
    this.#show = show
    this.#decoded = decoded
  }

  /** One result for each CID, which may be repeated. */
  async read(cids: readonly Cid[]): Promise<readonly (Shown | undefined)[]> {
    const found = new Map(cids.map(cid => [cid, this.#shown.get(cid)]))
    const unknown = [...found.keys()].filter(cid => found.get(cid) === undefined)
    const records = await this.#rows.getMany(unknown.map(cid => pinKey(cidBytes(cid))))
    for (const [at, cid] of unknown.entries()) {
      const record = records[at]
      if (record !== undefined) found.set(cid, record.length < largeBytes ? this.#show(decodePin(cid, record)) : this.#large(cid, record))
    }
    return cids.map(cid => found.get(cid) ?? undefined)
  }

  #large(cid: Cid, record: Uint8Array): Shown | undefined {
    const known = this.#decoded?.get(cid)
    const pin = known && isSameBytes(known.record, record) ? known.pin : decodePin(cid, record)
    this.#decoded?.set(cid, { record, pin })
    const shown = this.#show(pin)
    this.#shown.set(cid, shown ?? null)
    return shown
  }
}

/** The keys of one iterator, for a merge that waits only between pages. */
class KeyQueue {
  readonly #pages: AsyncIterator<readonly (readonly [Uint8Array, Uint8Array])[]>
  readonly #keyOf: (row: Uint8Array) => Uint8Array
  #keys: readonly Uint8Array[] = []
  #at = 0
  #hasEnded = false

  constructor(pages: ReturnType<Rows['pages']>, keyOf: (row: Uint8Array) => Uint8Array) {
    this.#pages = pages[Symbol.asyncIterator]()
    this.#keyOf = keyOf
  }

  get first(): Uint8Array | undefined {
    return this.#keys[this.#at]
  }

  get needsFilling(): boolean {
    return !this.#hasEnded && this.#at === this.#keys.length
  }

  shift(): void {
    this.#at++
  }

  async fill(): Promise<void> {
    while (this.needsFilling) {
      const page = await this.#pages.next()
      this.#hasEnded = page.done === true
      this.#keys = page.done ? [] : page.value.map(([row]) => this.#keyOf(row))
      this.#at = 0
    }
  }

  async close(): Promise<void> {
    await this.#pages.return?.()
  }
}
