/**
 * Pages of the pins that meet some criteria, by time or by name. The cursor of a page is a key of the time or name index, so it stays valid
 * while other pins are added, removed or renamed.
 *
 * If few pins match, the in-memory search index gives their positions, and they are read one by one. If many do, or that index is not
 * ready, the index on disk is scanned until the page is full or the time budget is spent. The pins of an owner are one range of the name
 * index. Unless that is large, its keys alone give the total and any order.
 */

import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import {
  firstKeys,
  isAt,
  keyOfText,
  keysUnder,
  type LargePins,
  PinReader,
  sortedCids,
  sortedKeysMax
} from '../../state/indexes/index-scan.ts'
import { OwnerKeys, type SortedKeys } from '../../state/indexes/owner-keys.ts'
import { type Criteria, isAboutRequests, isEmpty, selected } from '../../state/indexes/pin-match.ts'
import {
  byNamePrefix,
  byTime,
  cidOfKey,
  indexKeyOf,
  indexNameStart,
  isNameIndexKey,
  keyPrefixOf,
  nameBytes,
  nameBytesMax,
  type Position,
  positionOfKey
} from '../../state/pin-rows.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import type { Range, Rows } from '../../state/store/store.ts'
import type { SearchIndex } from './search-index.ts'
import { type Nearest, positionOrder } from './search-run.ts'

export interface PageOptions extends Abortable {
  readonly isByName: boolean
  readonly isReverse: boolean
  readonly limit: number
  /** The index key after which the page begins. */
  readonly indexKey: Uint8Array | null
  /** Gives a pin as the page shows it, or `undefined` if it does not meet the criteria. Default: `selected`. */
  readonly show?: (pin: Pin, criteria: Criteria) => Pin | undefined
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
  readonly pinset: Pick<Pinset, 'count' | 'requireRequestRows' | 'onChange' | 'onReplaced'>
  readonly index: Pick<SearchIndex, 'find' | 'isReady' | 'isCached' | 'nearest' | 'prepare'>
}

export interface PinFinderSettings {
  /** Time budget of a scan. */
  readonly scanMs: number
  /** The budget if the search index can find the rest of the page. */
  readonly shortScanMs: number
  /** Rows that a filtered scan reads at a time. */
  readonly scanStep: number
  /** Keys of an owner that are read for each page. A larger owner is counted by the search index. */
  readonly ownKeysMax: number
}

const defaults: PinFinderSettings = { scanMs: 150, shortScanMs: 15, scanStep: 500, ownKeysMax: 5_000 }
/** The first search after a start waits this long for the index, which is enough for some ten thousand pins. */
const indexMs = 300
/** If more pins have the same name and time, they are not read for a single hit. */
const sameMax = 10_000
/** Without the search index, an owner may have this many times `ownKeysMax`, because a scan finds its pins slowly and cannot count them. */
const unindexedFactor = 4
const largePinsMax = 32

export class PinFinder {
  readonly #parts: PinFinderParts
  readonly #settings: PinFinderSettings
  readonly #largePins: LargePins = new Recent(largePinsMax)
  readonly #ownerKeys: OwnerKeys
  readonly #slicer = new TimeSlicer()

  constructor(parts: PinFinderParts, settings: Partial<PinFinderSettings> = {}) {
    this.#parts = parts
    this.#settings = { ...defaults, ...settings }
    this.#ownerKeys = new OwnerKeys(parts)
  }

  /** Caches the keys of owners until the result is disposed of. */
  start(): Disposable {
    return this.#ownerKeys.start()
  }

  async page(criteria: Criteria, options: PageOptions): Promise<CountedPage> {
    const { pinset, index } = this.#parts
    const { scanMs, shortScanMs } = this.#settings
    if (isEmpty(criteria)) {
      void index.prepare()
      return { ...(await this.#scanPage(criteria, options, scanMs)), total: pinset.count }
    }
    const own = criteria.prefix === undefined ? undefined : await this.#ownKeys(criteria.prefix, criteria, options)
    if (own !== undefined) return this.#ownPage(own, criteria, options)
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

  /** The CIDs under a prefix in the order of their bytes; `undefined` if there are too many to sort. */
  async cidsUnder(prefix: string): Promise<readonly Cid[] | undefined> {
    this.#parts.pinset.requireRequestRows()
    const keys = await keysUnder(this.#parts.state, prefix, sortedKeysMax)
    return keys && sortedCids(keys)
  }

  /** Returns the owner's keys of the name index, or `undefined` if the owner has too many. */
  async #ownKeys(prefix: string, criteria: Criteria, options: PageOptions): Promise<SortedKeys | undefined> {
    const { pinset, index } = this.#parts
    const { ownKeysMax } = this.#settings
    pinset.requireRequestRows()
    if (index.isCached(criteria, options)) return undefined
    const keys = await this.#ownerKeys.of(prefix, index.isReady ? ownKeysMax : unindexedFactor * ownKeysMax)
    if (keys !== undefined && keys.length > ownKeysMax) void index.prepare()
    return keys
  }

  /** @param keys all keys of the name index under the prefix */
  async #ownPage(keys: SortedKeys, criteria: Criteria, options: PageOptions): Promise<CountedPage> {
    const { isByName, isReverse, limit, indexKey, signal } = options
    const { prefix = '', ...others } = criteria
    // With further criteria, or a prefix that the keys do not have in full, all pins of the owner are read to count them.
    const isCountedByKeys = isEmpty(others) && nameBytes(prefix).length < nameBytesMax
    const sorted = isReverse ? keys.inOrder(isByName).toReversed() : keys.inOrder(isByName)
    const cursor = indexKey && keyText(indexKey, indexNameStart)
    const isAfterCursor = (text: string) => cursor === null || (isReverse ? text < cursor : text > cursor)
    const waiting = isCountedByKeys ? sorted.filter(isAfterCursor) : sorted
    const reader = this.#reader(criteria, options)
    const found: { readonly pin: Pin; readonly row: Uint8Array }[] = []
    let matches = 0
    let at = 0
    while (at < waiting.length && !(isCountedByKeys && found.length > limit)) {
      if (at > 0 && this.#slicer.isOver) await this.#slicer.next()
      signal?.throwIfAborted()
      const some = waiting.slice(at, at + (at === 0 ? limit + 1 : Math.min(at, this.#settings.scanStep)))
      const rows = some.map(text => keyOfText(text, isByName))
      const pins = await reader.read(rows.map(cidOfKey))
      for (const [position, row] of rows.entries()) {
        const pin = pins[position]
        if (pin === undefined || !isAt(pin, row)) continue
        matches++
        if (found.length <= limit && isAfterCursor(some[position] ?? '')) found.push({ pin, row })
      }
      at += some.length
    }
    const page = found.slice(0, limit)
    return {
      pins: page.map(({ pin }) => pin),
      next: found.length > limit ? (page.at(-1)?.row ?? null) : null,
      total: at === sorted.length ? matches : keys.pins
    }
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
    using _timer = setTimeout(late.resolve, indexMs)
    await Promise.race([index.prepare(), late.promise])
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
    if (criteria.part || criteria.prefix !== undefined) return { pins: [], next: null }
    return this.page({ ...criteria, isNameless: true }, { ...options, isByName: false })
  }

  async #scan(criteria: Criteria, options: PageOptions, forMs: number): Promise<Page> {
    const { isByName, isReverse, limit, indexKey, signal } = options
    const { state } = this.#parts
    const endMs = performance.now() + forMs
    const whole = isByName ? byNamePrefix(criteria.prefix ?? '') : byTime(criteria)
    const hasRequests = isAboutRequests(criteria)
    const reader = this.#reader(criteria, options)
    const pins: Pin[] = []
    // One extra row shows whether another page follows.
    for (let last = indexKey, step = limit + 1; ; step = Math.max(limit + 1, Math.min(4 * step, this.#settings.scanStep))) {
      signal?.throwIfAborted()
      const rows = await firstKeys(state, rangeAfter(whole, last, isReverse), { reverse: isReverse, limit: step, hasRequests })
      const found = await reader.read(rows.map(cidOfKey))
      let isLastShown = false
      for (const [at, row] of rows.entries()) {
        const pin = found[at]
        last = row
        isLastShown = pin !== undefined && isAt(pin, row)
        if (pin === undefined || !isLastShown) continue
        pins.push(pin)
        if (pins.length === limit) return { pins, next: at === rows.length - 1 && rows.length < step ? null : row }
      }
      if (rows.length < step) return { pins, next: null }
      if (performance.now() <= endMs) continue
      const mayBeForeign = criteria.prefix !== undefined && !isByName && !isLastShown
      return { pins, next: mayBeForeign ? keyBetween(rows.slice(-2)) : last }
    }
  }

  /** Reads a page at the positions in `hits`. `isWhole`: no other pins match. `undefined` if too many pins share one position. */
  async #read(
    hits: readonly Position[],
    criteria: Criteria,
    options: PageOptions & { readonly isWhole: boolean }
  ): Promise<Page | undefined> {
    const { isByName, isReverse, limit, indexKey, isWhole, signal } = options
    const reader = this.#reader(criteria, options)
    const order = positionOrder({ isByName, isReverse })
    const from = indexKey && positionOfKey(indexKey)
    const waiting = hits.filter(hit => from === null || order(hit, from) >= 0).sort(order)
    const pins: { readonly pin: Pin; readonly indexKey: Uint8Array }[] = []
    let end = indexKey
    for (let at = 0; at < waiting.length && pins.length <= limit;) {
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
      const cids = await Promise.all(some.map(hit => this.#cidsAt(hit, criteria)))
      if (cids.includes(null)) return undefined
      const found = (await reader.read([...new Set(cids.flatMap(some => some ?? []))])).flatMap(pin => {
        if (pin === undefined) return []
        const own = indexKeyOf(pin, cidBytes(pin.cid), isByName)
        const isAfterCursor = indexKey === null || compare(own, indexKey, isReverse) > 0
        // A pin that was changed meanwhile, or is shown as another of its requests, is found at that position.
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

  /** Returns the CIDs at a position, or `null` if there are too many. */
  async #cidsAt(position: Position, criteria: Criteria): Promise<readonly Cid[] | null> {
    const start = keyPrefixOf(position)
    const range = { gte: start, lt: Buffer.concat([start, last]) }
    const rows = await firstKeys(this.#parts.state, range, { limit: sameMax, hasRequests: isAboutRequests(criteria) })
    return rows.length === sameMax ? null : rows.map(cidOfKey)
  }

  #reader(criteria: Criteria, { show = selected }: PageOptions): PinReader {
    return new PinReader(this.#parts.state, pin => show(pin, criteria), this.#largePins)
  }
}

const zero = new Uint8Array(1)
/** Sorts after every CID. */
const last = new Uint8Array([0xff])

/** The shortest cursor between two keys of the time index. A whole key would tell an owner the CID of another. */
function keyBetween(keys: readonly Uint8Array[]): Uint8Array {
  const [lower = zero, higher = zero] = keys.toSorted(Buffer.compare)
  const timeEnd = keyPrefixOf({ name: '', time: 0 }).length
  return higher.subarray(0, Math.max(timeEnd, higher.findIndex((byte, at) => byte !== lower[at]) + 1))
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
