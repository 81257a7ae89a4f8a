/**
 * The index of requests other than the base request: by user or for all users, by name and by time. The requests themselves are in the metadata of the
 * pins. A row is only a hint: if its request is gone, it is ignored.
 */

import {
  hasRequests,
  isServiceRequestOf,
  type PinRequest,
  type Requested,
  type RequestFilter,
  requestIn,
  requestsOf
} from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import { firstBytesOf, type Moment } from '../../../src/text/moment.ts'
import type { Pin } from '../../../src/types.ts'
import type { PinChange } from '../draft.ts'
import { headOf, indexKey, isNameIndexKey, nameBytes, pinKey, timeBytes, timeKey } from '../pin-rows.ts'
import { decodePin } from '../record.ts'
import { key, keyText } from '../store/keys.ts'
import type { Range, Rows, WriteOp } from '../store/store.ts'

/** Must sort after the prefix of the pins, because an export reads all rows from the pin count to the last pin. */
const prefix = 'w/'
/** Prefix of the expiry times of requests, with the layout of the pins' expiry index. */
export const requestExpiries = 'v/'
const rowHead = key(prefix)
const empty = new Uint8Array()
const zero = new Uint8Array(1)
const value = Buffer.alloc(1)
const none: readonly WriteOp[] = []
const allUsers = key(prefix, zero)
/** Offset of the name in a row of all users. */
export const requestNameStart = allUsers.length
/** Pins read at a time. */
const pageMax = 100
/** Rows read at a time: few at first, then more and more. */
const firstStep = 64
const lastStep = 1_000

/** Changes only the rows that differ, because a pin can have a thousand requests. */
export function requestWrites({ cidBytes, before, after }: Pick<PinChange, 'cidBytes' | 'before' | 'after'>): readonly WriteOp[] {
  const removed = requestsBeyond(before, after)
  const added = requestsBeyond(after, before)
  if (removed.length + added.length === 0) return none
  // A request that stays may have the same time as a removed one, and so share a row with it.
  const times = new Set(removed.flatMap(({ created, expireAt = created }) => [created, expireAt]))
  const staying = after === undefined || removed.length === 0 ? [] : requestsOf(after)
  const sharing = staying.filter(({ key, created, expireAt = created }) => key !== '' && (times.has(created) || times.has(expireAt)))
  const kept = new Set(keysOf(sharing, cidBytes).map(row => keyText(row)))
  const deleted = keysOf(removed, cidBytes).filter(row => kept.size === 0 || !kept.has(keyText(row)))
  return [
    ...deleted.map((key): WriteOp => ({ type: 'delete', key })),
    ...keysOf(added, cidBytes).map((key): WriteOp => ({ type: 'put', key, value }))
  ]
}

/** The requests in the metadata of `pin` that `known` does not have. */
export function requestsBeyond(pin: Pin | undefined, known: Pin | undefined): readonly PinRequest[] {
  const requests: PinRequest[] = []
  if (pin === undefined || !hasRequests(pin)) return requests
  // The listeners of the change get the same list without parsing it again.
  if (known === undefined) return requestsOf(pin).filter(({ key }) => key !== '')
  for (const entry in pin.metadata) {
    const text = pin.metadata[entry] ?? ''
    const request = text === known.metadata[entry] ? undefined : requestIn(entry, text, pin)
    if (request !== undefined) requests.push(request)
  }
  return requests
}

function keysOf(requests: readonly PinRequest[], cid: Uint8Array): readonly Uint8Array[] {
  const keys: Uint8Array[] = []
  for (const { user, name, created, expireAt } of requests) {
    const suffix = timeKey('', created, cid)
    const labels = name === '' ? [empty] : [empty, nameBytes(name)]
    for (const owner of user === '' ? [empty] : [empty, nameBytes(user)])
      for (const label of labels) keys.push(Buffer.concat([rowHead, owner, zero, label, zero, suffix]))
    if (expireAt !== undefined) keys.push(timeKey(requestExpiries, expireAt, cid))
  }
  return keys
}

/** The part of a key before the time. An empty user or name stands for all. */
function ownHead(user: string, name: string): Uint8Array {
  return key(prefix, Buffer.concat([nameBytes(user), zero, nameBytes(name), zero]))
}

/**
 * The latest requests first; those of the same millisecond by CID, descending. Pins are shown as they are when they are read.
 * @param among only at these times and CIDs, as `suffixOf` gives them
 */
export async function* requested(rows: Rows, filter: RequestFilter, among?: readonly string[]): AsyncGenerator<Requested, void, undefined> {
  const { user, name } = filter
  const suffixes = suffixesIn(rows, ownHead(user ?? '', name ?? ''), filter)
  const merged = user === undefined ? mergedSuffixes(suffixes, suffixesIn(rows, headOf(name), filter)) : suffixes
  for await (const page of batches(among ? suffixesAmong(among, filter) : merged, pageMax)) yield* await read(rows, page, filter)
}

/** The rows of the requests of all users that correspond to a range of the pins' name or time index. */
export function requestRange({ gte, lt }: Range): Range {
  const isByName = isNameIndexKey(gte)
  const head = isByName ? allUsers : ownHead('', '')
  // The rows by time have an empty name, so those by name begin after them.
  const from = isByName && gte.length === prefix.length ? Uint8Array.of(1) : gte.subarray(prefix.length)
  const isWhole = lt[1] !== gte[1]
  return { gte: Buffer.concat([head, from]), lt: Buffer.concat([head, isWhole ? Uint8Array.of(0xff) : lt.subarray(prefix.length)]) }
}

/** The key that a pin with the name and the time of this request would have. @param row in a {@link requestRange} */
export function inPinLayout(row: Uint8Array): Uint8Array {
  const isByName = row[allUsers.length] !== 0
  return indexKey(row.subarray(allUsers.length + (isByName ? 0 : 1)), isByName)
}

/** As {@link suffixesIn}, from texts of `suffixOf`. */
function suffixesAmong(texts: readonly string[], filter: RequestFilter): readonly Uint8Array[] {
  const { gte, lt } = suffixRange(filter)
  const [from, to] = [keyText(gte), keyText(lt)]
  const wanted = [...new Set(texts)].filter(text => text >= from && text < to).sort()
  return wanted.reverse().map(text => Buffer.from(text, 'latin1'))
}

function suffixRange({ before, after }: RequestFilter): Range {
  return {
    gte: after === undefined ? new Uint8Array() : startOf({ ms: after.ms, part: after.part + 1 }),
    lt: before === undefined ? new Uint8Array(timeBytes + 1).fill(0xff) : startOf(before)
  }
}

/** The suffix of each key, which is time and CID, in descending order. */
async function* suffixesIn(rows: Rows, head: Uint8Array, filter: RequestFilter): AsyncGenerator<Uint8Array, void, undefined> {
  const { gte, lt } = suffixRange(filter)
  let range: Range = { gte: Buffer.concat([head, gte]), lt: Buffer.concat([head, lt]) }
  // The engine reads a thousand rows at a time unless limited, and most lists end after ten.
  for (let limit = firstStep; ; limit = Math.min(lastStep, 4 * limit)) {
    let read = 0
    for await (const [row] of rows.rows(range, { reverse: true, limit })) {
      read++
      range = { gte: range.gte, lt: row }
      yield row.subarray(head.length)
    }
    if (read < limit) return
  }
}

function startOf({ ms, part }: Moment): Uint8Array {
  return part > 999_999 ? timeKey('', ms + 1) : timeKey('', ms, firstBytesOf(part))
}

/** Merges the lists in descending order, each time and CID once. */
async function* mergedSuffixes(
  one: AsyncGenerator<Uint8Array>,
  other: AsyncGenerator<Uint8Array>
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    let [a, b] = await Promise.all([one.next(), other.next()])
    while (!a.done || !b.done) {
      const order = a.done ? -1 : b.done ? 1 : Buffer.compare(a.value, b.value)
      yield (order < 0 ? b.value : a.value) as Uint8Array
      if (order >= 0) a = await one.next()
      if (order <= 0) b = await other.next()
    }
  } finally {
    await Promise.all([one.return(undefined), other.return(undefined)])
  }
}

async function read(rows: Rows, suffixes: readonly Uint8Array[], filter: RequestFilter): Promise<Requested[]> {
  const byCid = Map.groupBy(suffixes, suffix => cidFromBytes(suffix.subarray(timeBytes)))
  const cids = [...byCid.keys()]
  const values = await rows.getMany(cids.map(cid => pinKey(cidBytes(cid))))
  const found = new Map<Uint8Array, Requested[]>()
  for (const [at, cid] of cids.entries()) {
    const value = values[at]
    if (value === undefined) continue
    const pin = decodePin(cid, value)
    // One pin can have a thousand requests.
    const byTime = Map.groupBy(
      requestsOf(pin).filter(request => fits(request, filter)),
      ({ created }) => keyText(timeKey('', created))
    )
    for (const suffix of byCid.get(cid) ?? []) {
      const requests = byTime.get(keyText(suffix.subarray(0, timeBytes))) ?? []
      found.set(
        suffix,
        requests.map(request => ({ pin, request }))
      )
    }
  }
  return suffixes.flatMap(suffix => found.get(suffix) ?? [])
}

function fits(request: PinRequest, { user, name }: RequestFilter): boolean {
  return (user === undefined || isServiceRequestOf(request, user)) && (name === undefined || request.name === name)
}
