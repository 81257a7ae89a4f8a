/**
 * Pages of the pins that meet some criteria, by time or by name. The cursor of a page is a key of the time or name index, so it stays valid
 * while other pins are added, removed or renamed.
 *
 * If few pins match, the in-memory search index gives their positions, and they are read one by one. If many do, or that index is not
 * ready, the index on disk is scanned until the page is full or the time budget is spent.
 */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { isSameBytes } from './keys.ts'
import {
  byNamePrefix,
  byTime,
  cidOfNameKey,
  cidOfTimeKey,
  indexKeyOf,
  isNameIndexKey,
  keyPrefixOf,
  type Position,
  pinKey,
  positionOfKey
} from './pin-rows.ts'
import type { Pinset } from './pinset.ts'
import { decodePin } from './record.ts'
import type { SearchIndex } from './search-index.ts'
import { type Criteria, type Nearest, positionOrder } from './search-run.ts'
import { folded } from './search-text.ts'
import type { Range, Rows } from './store.ts'

export interface PageOptions extends Abortable {
  readonly isByName: boolean
  readonly isReverse: boolean
  readonly limit: number
  /** The index key after which the page begins. */
  readonly indexKey: Uint8Array | null
}

export interface Page {
  readonly pins: readonly Pin[]
  /** `null` if no pin follows. */
  readonly next: Uint8Array | null
}

export interface CountedPage extends Page {
  /** Number of matching pins on all pages. `null` if it is not known. */
  readonly total: number | null
}

export interface PinFinderParts {
  readonly state: Pick<Rows, 'getMany' | 'pages'>
  readonly pinset: Pick<Pinset, 'count'>
  readonly index: Pick<SearchIndex, 'find' | 'isReady' | 'isCached' | 'nearest' | 'prepare'>
}

export interface PinFinderSettings {
  /** Time budget of a scan. */
  readonly scanMs: number
  /** The budget if the search index can find the rest of the page. */
  readonly shortScanMs: number
  /** Rows that a filtered scan reads at a time. */
  readonly scanStep: number
}

const defaults: PinFinderSettings = { scanMs: 150, shortScanMs: 15, scanStep: 500 }
/** The first search after a start waits this long for the index, which is enough for some ten thousand pins. */
const indexMs = 300
/** If more pins have the same name and time, they are not read for a single hit. */
const sameMax = 10_000

export class PinFinder {
  readonly #parts: PinFinderParts
  readonly #settings: PinFinderSettings

  constructor(parts: PinFinderParts, settings: Partial<PinFinderSettings> = {}) {
    this.#parts = parts
    this.#settings = { ...defaults, ...settings }
  }

  async page(criteria: Criteria, options: PageOptions): Promise<CountedPage> {
    const { pinset, index } = this.#parts
    const { scanMs, shortScanMs } = this.#settings
    if (isEmpty(criteria)) {
      void index.prepare()
      return { ...(await this.#scanPage(criteria, options, scanMs)), total: pinset.count }
    }
    // If matches are common, a short scan fills the page. If not, the new search also collects the rest of the page, so that it passes over
    // all pins only once.
    const scanned = index.isReady && !index.isCached(criteria, options) ? await this.#scanPage(criteria, options, shortScanMs) : undefined
    const wanted = scanned && restOf(scanned, options)
    const search = (await index.find(criteria, options, wanted)) ?? (await this.#findAfterBuild(criteria, options))
    const { hits = null, total = null } = search ?? {}
    if (scanned !== undefined && wanted === undefined) return { ...scanned, total }
    const page = hits === null ? undefined : await this.#read(hits, criteria, { ...options, isWhole: true })
    if (page !== undefined) return { ...page, total }
    const begun = scanned ?? (await this.#scanPage(criteria, options, search === undefined ? scanMs : shortScanMs))
    return { ...(search === undefined ? begun : await this.#completed(begun, criteria, options, search.nearest)), total }
  }

  /** Fills the page with pins from the search index. @param known their positions, if a search has just found them */
  async #completed(begun: Page, criteria: Criteria, options: PageOptions, known: readonly Position[] | null): Promise<Page> {
    const wanted = restOf(begun, options)
    if (wanted === undefined) return begun
    const near = known ?? (await this.#parts.index.nearest(criteria, wanted))
    const rest = await this.#read(near, criteria, { ...options, limit: wanted.limit - 1, indexKey: begun.next, isWhole: false })
    return rest === undefined ? begun : { pins: [...begun.pins, ...rest.pins], next: rest.next }
  }

  async #findAfterBuild(criteria: Criteria, options: PageOptions): ReturnType<SearchIndex['find']> {
    const { index } = this.#parts
    const late = Promise.withResolvers<void>()
    const timer = setTimeout(late.resolve, indexMs)
    await Promise.race([index.prepare(), late.promise])
    clearTimeout(timer)
    return index.find(criteria, options)
  }

  async #scanPage(criteria: Criteria, options: PageOptions, forMs: number): Promise<Page> {
    const { isByName, indexKey, limit } = options
    if (!isByName || criteria.isNameless) return this.#scan(criteria, { ...options, isByName: false }, forMs)
    if (indexKey !== null && !isNameIndexKey(indexKey)) return this.#nameless(criteria, options)
    const { pins, next } = await this.#scan(criteria, options, forMs)
    if (next !== null) return { pins, next }
    const left = limit - pins.length
    const rest = await this.#nameless(criteria, { ...options, indexKey: null, limit: Math.max(1, left) })
    if (left > 0) return { pins: [...pins, ...rest.pins], next: rest.next }
    const last = pins.at(-1)
    const isOver = rest.pins.length === 0 && rest.next === null
    return { pins, next: isOver || last === undefined ? null : indexKeyOf(last, cidBytes(last.cid), true) }
  }

  /** In the list by name, pins without a name come last. */
  async #nameless(criteria: Criteria, options: PageOptions): Promise<Page> {
    const { part } = criteria
    if (part) return { pins: [], next: null }
    return this.page({ ...criteria, isNameless: true }, { ...options, isByName: false })
  }

  async #scan(criteria: Criteria, { isByName, isReverse, limit, indexKey, signal }: PageOptions, forMs: number): Promise<Page> {
    const { state } = this.#parts
    const endMs = performance.now() + forMs
    const whole = isByName ? byNamePrefix('') : byTime(criteria)
    const cidOf = isByName ? cidOfNameKey : cidOfTimeKey
    // One extra row shows whether another page follows.
    const step = isEmpty(criteria) ? limit + 1 : this.#settings.scanStep
    const pins: Pin[] = []
    for (let last = indexKey; ; ) {
      signal?.throwIfAborted()
      const rows = await firstRows(state, rangeAfter(whole, last, isReverse), { reverse: isReverse, limit: step })
      const found = await this.#pins(rows.map(cidOf))
      for (const [at, row] of rows.entries()) {
        const pin = found[at]
        last = row
        // A pin that was changed meanwhile has another key now.
        if (pin === undefined || !meets(pin, criteria) || !isSameBytes(indexKeyOf(pin, cidBytes(pin.cid), isByName), row)) continue
        pins.push(pin)
        if (pins.length === limit) return { pins, next: at === rows.length - 1 && rows.length < step ? null : row }
      }
      if (rows.length < step) return { pins, next: null }
      if (performance.now() > endMs) return { pins, next: last }
    }
  }

  /** Reads a page at the positions in `hits`. `isWhole`: no other pins match. `undefined` if too many pins share one position. */
  async #read(
    hits: readonly Position[],
    criteria: Criteria,
    { isByName, isReverse, limit, indexKey, isWhole, signal }: PageOptions & { readonly isWhole: boolean }
  ): Promise<Page | undefined> {
    const order = positionOrder({ isByName, isReverse })
    const from = indexKey && positionOfKey(indexKey)
    const waiting = hits.filter(hit => from === null || order(hit, from) >= 0).sort(order)
    const pins: { readonly pin: Pin; readonly indexKey: Uint8Array }[] = []
    let end = indexKey
    for (let at = 0; at < waiting.length && pins.length <= limit; ) {
      signal?.throwIfAborted()
      const some: Position[] = []
      // Pins at the same position are read together, because only their CIDs order them.
      for (let last: Position | undefined; at < waiting.length; at++) {
        const hit = waiting[at] as Position // below the length
        const isSame = last !== undefined && order(hit, last) === 0
        if (!isSame && some.length > limit - pins.length) break
        if (!isSame) some.push(hit)
        last = hit
      }
      const cids = await Promise.all(some.map(hit => this.#cidsAt(hit)))
      if (cids.includes(null)) return undefined
      const found = (await this.#pins([...new Set(cids.flatMap(some => some ?? []))])).flatMap(pin => {
        if (pin === undefined || !meets(pin, criteria)) return []
        const own = indexKeyOf(pin, cidBytes(pin.cid), isByName)
        const isAfterCursor = indexKey === null || compare(own, indexKey, isReverse) > 0
        // A pin that was changed meanwhile is skipped here, and found at its new position.
        return isAfterCursor && some.some(hit => order(hit, positionOfKey(own)) === 0) ? [{ pin, indexKey: own }] : []
      })
      pins.push(...found.sort((one, other) => compare(one.indexKey, other.indexKey, isReverse)))
      const start = keyPrefixOf(some.at(-1) as Position) // there is one in each round
      end = isReverse ? start : Buffer.concat([start, last])
    }
    const page = pins.slice(0, limit)
    const next = pins.length > limit ? page.at(-1)?.indexKey : isWhole || waiting.length === 0 ? null : end
    return { pins: page.map(({ pin }) => pin), next: next ?? null }
  }

  /** `null` if there are too many. */
  async #cidsAt(position: Position): Promise<readonly Cid[] | null> {
    const start = keyPrefixOf(position)
    const rows = await firstRows(this.#parts.state, { gte: start, lt: Buffer.concat([start, last]) }, { reverse: false, limit: sameMax })
    return rows.length === sameMax ? null : rows.map(position.name === '' ? cidOfTimeKey : cidOfNameKey)
  }

  async #pins(cids: readonly Cid[]): Promise<readonly (Pin | undefined)[]> {
    const values = await this.#parts.state.getMany(cids.map(cid => pinKey(cidBytes(cid))))
    return cids.map((cid, at) => {
      const value = values[at]
      return value && decodePin(cid, value)
    })
  }
}

const zero = new Uint8Array(1)
/** Sorts after every CID. */
const last = new Uint8Array([0xff])

export function isEmpty(criteria: Criteria): boolean {
  return Object.values(criteria).every(value => value === undefined)
}

export function meets(pin: Pin, { part, isNameless, metadata, peer, after, before }: Criteria): boolean {
  return (
    (after === undefined || pin.timestamp >= after) &&
    (before === undefined || pin.timestamp <= before) &&
    (!isNameless || pin.name === '') &&
    (part === undefined || folded(pin.name).includes(folded(part))) &&
    (peer === undefined || (pin.type !== 'meta-pin' && (pin.allocations.length === 0 || pin.allocations.includes(peer)))) &&
    Object.entries(metadata ?? {}).every(([key, value]) => Object.hasOwn(pin.metadata, key) && pin.metadata[key] === value)
  )
}

/** What a page still needs; `undefined` if it is full, or the last one. One extra pin shows whether another page follows. */
function restOf({ pins, next }: Page, { isByName, isReverse, limit }: PageOptions): Nearest | undefined {
  if (next === null || pins.length === limit) return undefined
  return { isByName, isReverse, from: positionOfKey(next), limit: limit - pins.length + 1 }
}

/** The order of the pages: pins with a name are in front of those without one, in both directions. */
export function compare(one: Uint8Array, other: Uint8Array, isReverse: boolean): number {
  const order = Buffer.compare(one, other)
  return isReverse && one[0] === other[0] ? -order : one[0] === other[0] ? order : isNameIndexKey(one) ? -1 : 1
}

function rangeAfter(range: Range, indexKey: Uint8Array | null, isReverse: boolean): Range {
  if (indexKey === null) return range
  if (isReverse) return { gte: range.gte, lt: Buffer.compare(indexKey, range.lt) < 0 ? indexKey : range.lt }
  const gte = Buffer.concat([indexKey, zero])
  return { gte: Buffer.compare(gte, range.gte) > 0 ? gte : range.gte, lt: range.lt }
}

async function firstRows(
  state: Pick<Rows, 'pages'>,
  range: Range,
  options: { readonly reverse: boolean; readonly limit: number }
): Promise<readonly Uint8Array[]> {
  const keys: Uint8Array[] = []
  if (Buffer.compare(range.gte, range.lt) >= 0) return keys
  for await (const rows of state.pages(range, options)) for (const [row] of rows) keys.push(row)
  return keys
}
