/** Lists of pins by name, by time and by owner. They scan the secondary indexes, so only the requested pins are read. */

import { invalid } from '../../../src/errors.ts'
import { hasRequests, type Requested, type RequestFilter } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid, Pin, PinFilter } from '../../../src/types.ts'
import { byNamePrefix, byTime, cidOfKey, pins, positionOfKey, rangeByName } from '../pin-rows.ts'
import { decodePin } from '../record.ts'
import { prefixRange } from '../store/keys.ts'
import type { Range, Rows } from '../store/store.ts'
import { isAt, keyOfText, keysIn, keysUnder, PinReader, sortedCids, sortedKeysMax, suffixOf } from './index-scan.ts'
import { type Criteria, isAboutRequests, type OwnerView, selected } from './pin-match.ts'
import { requested } from './request-rows.ts'

export interface ListingOptions extends Abortable {
  readonly view?: OwnerView | undefined
  /** An owner with more keys is listed by reading all pins in the wanted order. */
  readonly sortedMax?: number
}

/** The index entry of a pin or a request. */
export interface NameIndexEntry {
  readonly cid: Cid
  /** Unix milliseconds. */
  readonly created: number
}

/** Pins read at a time. */
const pageMax = 100
/** Pins that have changed during a list, and are remembered so that they are not listed again. */
const changedMax = 20_000

/** Whether the filter needs a secondary index. Otherwise the pins are listed by CID. */
export function isOrdered({ name, namePrefix, after, before, order }: PinFilter): boolean {
  return [name, namePrefix, after, before, order].some(option => option !== undefined)
}

/**
 * The pins that match the filter, in its order, without regard to types and limit. The index is read from a snapshot. A pin that has
 * changed since is returned in its current form, if it still matches.
 *
 * @param options.index pins of a later version may have changed since the snapshot
 * @throws ClusterError `invalid` if the filter contradicts itself
 */
export async function* listed(
  rows: Rows,
  filter: PinFilter,
  { index, ...options }: ListingOptions & { readonly index: number }
): AsyncGenerator<Pin, void, undefined> {
  const { view, signal } = options
  const criteria = criteriaOf(filter, view)
  if (criteria === undefined) return
  // The owner's own list of all pins is its export, which is in the order of CIDs.
  if (view?.shareOf && !isOrdered(filter)) return yield* sharesByCid(rows, { ...options, prefix: view.prefix, shareOf: view.shareOf })
  const hasManyKeys = isAboutRequests(criteria)
  const reader = new PinReader(rows, pin => selected(pin, criteria, view))
  const changed = new Recent<Cid, true>(changedMax)
  const isListedAt = (pin: Pin, row: Uint8Array): boolean => {
    if (pin.version <= index) return isAt(pin, row)
    // The key at which a changed pin belongs now may be missing from the snapshot, so it is listed at the first that comes.
    if (changed.get(pin.cid)) return false
    changed.set(pin.cid, true)
    return true
  }
  for await (const keys of keysFor(rows, filter, criteria, options)) {
    for (let from = 0; from < keys.length; from += pageMax) {
      signal?.throwIfAborted()
      const some = keys.slice(from, from + pageMax)
      const found = await reader.read(some.map(cidOfKey))
      for (const [at, row] of some.entries()) {
        const pin = found[at]
        if (pin !== undefined && (!hasManyKeys || isListedAt(pin, row))) yield pin
      }
    }
  }
}

/** `undefined` if no name can match. @throws ClusterError `invalid` if the filter contradicts itself */
export function criteriaOf({ name, namePrefix, after, before, order }: PinFilter, view?: OwnerView): Criteria | undefined {
  if (name !== undefined && namePrefix !== undefined) throw invalid('ask for a name or for the beginning of one, not for both')
  if (namePrefix !== undefined && order !== undefined && view === undefined)
    throw invalid('pins by the beginning of their names come in the order of names')
  if (name === '') throw invalid('a name to ask for has at least one character')
  const [shorter, longer] = [namePrefix, view?.prefix].filter(one => one !== undefined).sort((one, other) => one.length - other.length)
  if (shorter !== undefined && longer?.startsWith(shorter) === false) return undefined
  return { name, prefix: longer ?? shorter, after, before }
}

async function* keysFor(
  rows: Rows,
  filter: PinFilter,
  criteria: Criteria,
  { view, sortedMax = sortedKeysMax }: ListingOptions
): AsyncGenerator<readonly Uint8Array[], void, undefined> {
  const { name, prefix } = criteria
  const reverse = filter.order === 'newest'
  const scan = (range: Range) => keysIn(rows, range, { reverse, hasRequests: isAboutRequests(criteria) })
  if (name !== undefined) return yield* scan(rangeByName(name, filter))
  if (prefix === undefined) return yield* scan(byTime(filter))
  if (view === undefined || !isOrdered({ ...filter, namePrefix: undefined })) return yield* scan(byNamePrefix(prefix))
  const keys = await keysUnder(rows, prefix, sortedMax)
  if (keys === undefined) return yield* scan(byTime(filter))
  const suffixes = [...new Set(keys.map(suffixOf))].sort()
  yield (reverse ? suffixes.reverse() : suffixes).map(suffix => keyOfText(suffix, false))
}

async function* sharesByCid(
  rows: Rows,
  { prefix, shareOf, sortedMax = sortedKeysMax, signal }: Required<OwnerView> & ListingOptions
): AsyncGenerator<Pin, void, undefined> {
  const keys = await keysUnder(rows, prefix, sortedMax)
  if (keys !== undefined) {
    const reader = new PinReader(rows, shareOf)
    for await (const cids of batches(sortedCids(keys), pageMax)) yield* (await reader.read(cids)).filter(pin => pin !== undefined)
    return
  }
  for await (const page of rows.pages(prefixRange(pins))) {
    signal?.throwIfAborted()
    for (const [row, record] of page) {
      const pin = decodePin(cidFromBytes(row.subarray(pins.length)), record)
      const share = hasRequests(pin) || pin.name.startsWith(prefix) ? shareOf(pin) : undefined
      if (share !== undefined) yield share
    }
  }
}

/** As `requested`, for the requests whose names begin with `prefix`. */
export async function* requestedUnder(
  rows: Rows,
  { prefix, ...filter }: Omit<RequestFilter, 'user'> & { readonly prefix: string },
  { sortedMax = sortedKeysMax }: ListingOptions = {}
): AsyncGenerator<Requested, void, undefined> {
  const keys = filter.name === undefined ? await keysUnder(rows, prefix, sortedMax) : undefined
  for await (const one of requested(rows, filter, keys?.map(suffixOf))) if (one.request.name.startsWith(prefix)) yield one
}

/** Pins and requests whose names begin with `prefix`, by name. A CID comes once for each name and time that it has. */
export async function* entriesUnder(rows: Rows, prefix: string): AsyncGenerator<NameIndexEntry, void, undefined> {
  for await (const keys of keysIn(rows, byNamePrefix(prefix), { hasRequests: true }))
    for (const row of keys) yield { cid: cidOfKey(row), created: positionOfKey(row).time }
}
