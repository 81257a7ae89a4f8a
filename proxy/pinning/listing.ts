/** One page of the requests that match a filter, newest first. The cost of a call is bounded, however many requests there are. */

import type { Reader } from '../../src/api/call-options.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { ignoreNotPinned, refused } from '../../src/errors.ts'
import { isServiceRequestOf, type Requested, requestsOf } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { isSameMoment, type Moment } from '../../src/text/moment.ts'
import type { Cid, PinStatus } from '../../src/types.ts'
import { type ListFilter, nameMatchers } from './client-input.ts'
import { createdOf, momentIn } from './created.ts'
import type { RequestOwner } from './ledger.ts'
import { stateOf } from './state.ts'

type Api = Pick<ClusterApi, 'allocation' | 'requested' | 'statuses'>

interface ListLimits {
  /** On the first page `count` is exact up to this number. */
  readonly countedMax: number
  /** On other pages, matches that are counted beyond the page. */
  readonly beyondMax: number
  /** Requests that are checked for one page. */
  readonly scannedMax: number
  /** Results beyond `limit` that have the time of the last one. If there are more, the page has none of them. */
  readonly tiedMax: number
}

export const listLimits: ListLimits = { countedMax: 1_000, beyondMax: 100, scannedMax: 10_000, tiedMax: 1_000 }
/** Pins whose status is read at a time. */
const pageMax = 1_000
/** The cluster reports at most this many unfinished pins. With fewer the list is complete. */
const unfinishedMax = 1_000

interface Page {
  /** Number of matches, as far as they were counted. Larger than the number of results if there is another page. */
  readonly count: number
  readonly results: readonly RequestWithStatus[]
}

interface RequestWithStatus extends Requested {
  readonly status: PinStatus
}

interface PageCall extends Abortable {
  readonly owner: RequestOwner
  readonly limits?: ListLimits
  readonly reader: Reader
}

/**
 * The next page begins before the time of the last result, so a page goes beyond `limit` to include all requests of that time. A shorter
 * page would be taken for the last one by some clients.
 *
 * @throws ClusterError `refused` if the limit of checked requests is reached without a match, or if the page would skip requests
 */
export async function pageOf(api: Api, filter: ListFilter, { owner, limits = listLimits, ...call }: PageCall): Promise<Page> {
  await requireWholePage(api, filter, { owner, limits, ...call })
  const { limit, before, states } = filter
  const enough = Math.max(limit + limits.beyondMax, before === undefined ? limits.countedMax : 0)
  const found: (Requested & { readonly status?: PinStatus })[] = []
  const isTiedWithLast = (item: Requested) => {
    const last = found[Math.min(limit, found.length) - 1]
    return last !== undefined && isTied(item, last, filter)
  }
  let scanned = 0
  const take = async (some: readonly Requested[]) => {
    const matching = some.filter(item => matches(item, filter))
    if (states === undefined) found.push(...matching)
    else for (const item of await withStatus(api, matching, call)) if (states.has(stateOf(item.pin, item.status).state)) found.push(item)
    scanned += some.length
  }
  let batch: Requested[] = []
  let isTruncated = false
  for await (const item of await candidates(api, filter, owner, call)) {
    batch.push(item)
    if (batch.length < (found.length < enough ? Math.min(pageMax, enough - found.length) : limits.beyondMax)) continue
    await take(batch)
    batch = []
    const mayGrow = isTiedWithLast(item) && found.length <= limit + limits.tiedMax && scanned < limits.scannedMax + limits.tiedMax
    isTruncated = !mayGrow && (found.length >= enough || scanned >= limits.scannedMax)
    if (isTruncated) break
  }
  await take(batch)
  if (isTruncated && found.length === 0) {
    throw refused(`none of the ${scanned} youngest requests is one of these: ask for a cid, for an exact name, or for some before a time`)
  }
  for (;;) {
    const tied = found.slice(limit).filter(isTiedWithLast).length
    const page = found.slice(0, tied > limits.tiedMax ? limit : limit + tied)
    const results = await withStatus(api, page, call)
    if (results.length === page.length) return { count: Math.max(found.length, results.length + Number(isTruncated)), results }
    // Pins that were removed meanwhile must not be counted, and later ones take their place.
    found.splice(0, page.length, ...results)
  }
}

/** The requests to check: those of the given CIDs, those of unfinished pins, or all of the user's. */
async function candidates(
  api: Api,
  { cids, name, match, states, before, after }: ListFilter,
  { user, isAlone }: RequestOwner,
  call: { readonly reader: Reader } & Abortable
): Promise<AsyncIterable<Requested> | readonly Requested[]> {
  const ownerName = isAlone ? undefined : user
  const ofPins = async (all: readonly Cid[]) => {
    const pins = await Promise.all(all.map(cid => api.allocation(cid, { signal: call.signal }).catch(ignoreNotPinned)))
    return pins
      .flatMap(pin => (pin === undefined ? [] : requestsOf(pin).map(request => ({ pin, request }))))
      .filter(({ request }) => ownerName === undefined || isServiceRequestOf(request, ownerName))
      .toSorted((one, other) => order(momentIn(other), momentIn(one)))
      .filter(item => (!before || order(momentIn(item), before) < 0) && (!after || order(momentIn(item), after) > 0))
  }
  if (cids !== undefined) return ofPins(cids)
  if (states !== undefined && !states.has('pinned')) {
    // Unfinished pins are few among many pinned ones, so they are read from the peers' records.
    const unfinished = await Array.fromAsync(api.statuses({ isRecorded: true, signal: call.signal }), ({ cid }) => cid)
    if (unfinished.length < unfinishedMax) return ofPins(unfinished)
  }
  return api.requested({ user: ownerName, name: match === 'exact' ? name : undefined, before, after, ...call })
}

function matches({ pin, request }: Requested, { name, match, meta }: ListFilter): boolean {
  return (
    pin.type === 'pin' &&
    (name === undefined || nameMatchers[match](request.name, name)) &&
    Object.entries(meta).every(([key, value]) => request.meta[key] === value)
  )
}

/** Adds the status that the peers have on record. Pins that were removed meanwhile are left out. */
async function withStatus(
  api: Api,
  items: readonly (Requested & { readonly status?: PinStatus })[],
  call: Abortable
): Promise<readonly RequestWithStatus[]> {
  const unknown = [...new Set(items.flatMap(({ pin, status }) => (status === undefined ? [pin.cid] : [])))]
  const statuses = new Map<Cid, PinStatus>()
  if (unknown.length > 0) {
    for await (const status of api.statuses({ cids: unknown, isRecorded: true, signal: call.signal })) statuses.set(status.cid, status)
  }
  return items.flatMap(({ pin, request, status = statuses.get(pin.cid) }) => (status === undefined ? [] : [{ pin, request, status }]))
}

/** Whether a client that continues before `last` would miss `item`, because it cannot tell their times apart. */
function isTied(item: Requested, last: Requested, { beforeDecimals }: ListFilter): boolean {
  const [one, other] = [createdOf(item), createdOf(last)]
  const keepsNanoseconds = beforeDecimals > 6
  return keepsNanoseconds ? isSameMoment(one, other) : one.ms === other.ms
}

/** @throws ClusterError `refused` if `before` was cut to a millisecond with more requests than the last page could hold */
async function requireWholePage(
  api: Api,
  filter: ListFilter,
  { owner, limits, ...call }: PageCall & { readonly limits: ListLimits }
): Promise<void> {
  const { before, beforeDecimals } = filter
  if (before === undefined || beforeDecimals !== 3 || before.ms === 0) return
  const millisecond = { ...filter, before: { ms: before.ms + 1, part: 0 }, after: { ms: before.ms - 1, part: 999_999 } }
  let count = 0
  for await (const _ of await candidates(api, millisecond, owner, call)) {
    if (++count <= limits.tiedMax) continue
    throw refused(
      `more than ${limits.tiedMax} requests have the millisecond of before, so this page would skip some: send created with all its decimals`
    )
  }
}

function order(one: Moment, other: Moment): number {
  return one.ms - other.ms || one.part - other.part
}
