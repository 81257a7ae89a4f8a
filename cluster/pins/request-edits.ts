/**
 * Decides what a call does to the requests of a pin. This is the only place that decides it, for all ports, and it is pure: `pins.ts`
 * gives it the pin as it is when the change is agreed. docs/reference/pins.md has the main rules as a table.
 *
 * A request belongs to the owner of a prefix if its name begins with that prefix. Each owner has one *ordinary* request for a CID, which
 * pinning the CID again replaces, and any number of requests at the pinning service. For callers without a prefix it is the base request.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { TokenScope } from '../../src/api/call-options.ts'
import type { PinCall, UnpinCall } from '../../src/api/core.ts'
import { underPrefix } from '../../src/api/customers.ts'
import { allows } from '../../src/api/rights.ts'
import { ClusterError, invalid, notPinned, refused } from '../../src/errors.ts'
import {
  isServiceRequestOf,
  isStaged,
  isVersion,
  ownRequests,
  type PinRequest,
  primaryRequest,
  type Replication,
  requestBytes,
  requestId,
  requestsOf,
  withoutReserved,
  withRequests
} from '../../src/pin-requests.ts'
import { counted } from '../../src/text/counted.ts'
import { lastMs } from '../../src/text/time.ts'
import type { Cid, Pin, PinMode } from '../../src/types.ts'
import { type Factors, factorsOf } from '../placement/replication.ts'
import type { DeadlineTime } from '../reports/cluster-time.ts'

export interface Edit {
  /** All requests afterwards. None: the pin is removed. */
  readonly requests: readonly PinRequest[]
  /** Those that go into the trash. */
  readonly removed: readonly PinRequest[]
}

export interface PinContext {
  readonly cid: Cid
  readonly before: Pin | undefined
  /** The pin that `pinUpdate` names, as the caller sees it. */
  readonly source: Pin | undefined
  readonly time: DeadlineTime
  /** This peer's time, which the request gets. */
  readonly wallMs: number
  readonly defaults: Factors
  readonly prefixOf: PrefixOf
  /** Whether a name has the version of a request. Default: yes. */
  readonly isListed: (before: Pin | undefined, request: { readonly cid: Cid; readonly key: string }) => boolean
  /** Bytes of the content; `null` if they are unknown. */
  readonly size: number | null
}

export interface PinEdit extends Edit {
  /** The one of `requests` that the call sets. */
  readonly request: PinRequest
  readonly mode: PinMode
  /** The copies that the call itself needs. */
  readonly replicationMin: number
  readonly replicationMax: number
  /** Whether the caller had no request for the CID. */
  readonly isNew: boolean
  /** Whether the caller may choose the holders, because that affects no other owner or it is an operator. */
  readonly mayPlace: boolean
}

/**
 * Limits for the requests of one CID, in bytes, because each change rewrites all of them in one log entry. An owner's first
 * {@link smallBytes} are refused only at {@link pinBytesMax}, so owners with large requests cannot lock out a thousand others.
 */
export const ownerBytesMax = 256 << 10
const smallBytes = 512
const largeBytesMax = 2 * ownerBytesMax
export const pinBytesMax = 1 << 20

/** A request that is further ahead has its time from a wrong clock, or from an import. */
const momentMs = 1_000

/** @throws ClusterError `invalid`, `refused`, `conflict`, `not_pinned` */
export function pinned(call: PinCall, context: PinContext): PinEdit {
  const { cid, before, source, size, isListed } = context
  const { scope, service } = call
  const present = before === undefined ? [] : requestsOf(before)
  const own = ownRequests(present, scope?.prefix)
  const { old, slot, others } = targetOf(call, { present, own }, context)
  const replaced = service === undefined ? old : isStaged(service) ? undefined : service.replaces
  if (replaced !== undefined && (isStaged(replaced) || (isVersion(replaced) && isListed(before, { cid, ...replaced }))))
    throw refused(
      'this request belongs to a name, and cannot be edited or replaced: "flotilla name set" changes its content and its copies'
    )
  requireUnchanged(cid, { before: own.length > 0 ? before : undefined, request: old, count: present.length }, call)
  const mayPlace = service === undefined ? own.length === present.length : before === undefined
  const bytes = size ?? own.find(request => request.size !== undefined)?.size ?? null
  const kept = { ...slot, ...(old?.choice && { choice: old.choice }) }
  const request = {
    ...(unchanged(call, old, context) ?? asked(call, old, context)),
    ...kept,
    ...(bytes !== null && slot.key !== '' && { size: bytes })
  }
  const prefix = scope?.prefix ?? context.prefixOf(request.name)
  const requests = [...(request.key === '' ? others : withRoomFor(request, { old, others, prefix })), request]
  const mode = source?.mode ?? call.mode ?? (isRenewal(call) && own.length > 0 ? before?.mode : undefined) ?? 'recursive'
  if (before !== undefined && before.type !== 'pin')
    throw refused('cannot repin CID with different tracking method, clear state with pin rm to proceed')
  if (before?.mode === 'recursive' && mode === 'direct' && own.length > 0)
    throw refused('cannot repin a CID which is already pinned in recursive mode (new pin is pinned as direct). Unpin it first.')
  const { replicationMin, replicationMax } = request
  const isNew = own.length === 0
  return {
    requests,
    request,
    removed: [],
    replicationMin,
    replicationMax,
    isNew,
    mayPlace,
    mode: before?.mode === 'recursive' ? 'recursive' : mode
  }
}

/**
 * Takes back a pin call that has failed: the caller's ordinary request becomes what it was. Nothing goes into the trash.
 *
 * @param earlier the pin before that call, as the caller saw it
 * @param call has the version and the time that the failed call gave the pin
 * @throws ClusterError `conflict` if the request has been changed since, `not_pinned`
 */
export function rolledBack(
  earlier: Pin,
  call: Pick<PinCall, 'scope' | 'version' | 'seenCreated'>,
  { before, prefixOf }: Pick<PinContext, 'before' | 'prefixOf'>
): Edit & Pick<PinEdit, 'mode'> {
  const { cid } = earlier
  const { scope, version } = call
  const present = before === undefined ? [] : requestsOf(before)
  const own = ownRequests(present, scope?.prefix)
  const failed = select(own, { scope }, cid)
  requireUnchanged(cid, { before: own.length > 0 ? before : undefined, request: failed, count: present.length }, call)
  if (before === undefined) throw notPinned(cid)
  const isLatest = before.version === version
  // Another owner may have asked for the recursive pin since.
  const { mode } = isLatest ? earlier : before
  if (isLatest && scope === undefined) return { requests: requestsOf(earlier), removed: [], mode }
  // The earlier base request may be that of another owner, which the call has left alone.
  const replaced = failed && requestsOf(earlier).find(({ key, name }) => key === '' && prefixOf(name) === prefixOf(failed.name))
  const others = present.filter(one => one !== failed)
  return { requests: replaced ? [...others, { ...replaced, ...storedFieldsOf(failed) }] : others, removed: [], mode }
}

/**
 * Removes the request that a pin of the same caller would make, unless the call names a request or an owner, or asks for all.
 * @throws ClusterError `not_pinned`, `conflict`, `refused`, `unauthorized`
 */
export function unpinned(cid: Cid, call: UnpinCall, { before, prefixOf }: Pick<PinContext, 'before' | 'prefixOf'>): Edit {
  const { scope, isAll, may = 'administer' } = call
  if (isAll && scope === undefined && !allows(may, 'administer'))
    throw new ClusterError({ code: 'unauthorized', isKnown: true }, 'removing the requests of all owners needs the right to administer')
  const present = before === undefined ? [] : requestsOf(before)
  const seen = ownRequests(present, scope?.prefix)
  const gone = removedAmong(seen, call, { cid, prefixOf })
  if (gone.length === 0) throw seen.length === 0 || call.isRollback ? notPinned(cid) : keptByOthers(cid, seen)
  if (call.sparesCustomers && scope === undefined) for (const request of gone) requireNoCustomer(request, prefixOf)
  requireUnchanged(cid, { before, request: gone.length === 1 && !isAll ? gone[0] : undefined, count: present.length }, call)
  return { requests: gone === present ? [] : present.filter(one => !gone.includes(one)), removed: call.isRollback ? [] : gone }
}

function removedAmong(
  seen: readonly PinRequest[],
  { request, isRollback, isAll, owner, scope }: UnpinCall,
  { cid, prefixOf }: Pick<PinContext, 'cid' | 'prefixOf'>
): readonly PinRequest[] {
  assert(owner === undefined || scope !== undefined, 'a call that names an owner has its scope')
  // An operator who names an owner uses the ids that operators see.
  if (request !== undefined || isRollback) return [select(seen, owner === undefined ? { request, scope } : { request }, cid) ?? []].flat()
  return isAll || owner !== undefined ? seen : ordinariesOf(prefixOf(scope?.prefix ?? ''), seen, { scope, prefixOf })
}

/** The fault is that of a repeated unpin, because the caller has no request, whoever else has one. */
function keptByOthers(cid: Cid, requests: readonly PinRequest[]): ClusterError {
  const advice = `"flotilla pin requests ${cid}" lists them, and "flotilla pin rm" removes them with --request, --owner or --all`
  const text = `nothing was removed: the pin has only ${counted(requests.length, 'request')} of customers, names or the pinning service`
  return new ClusterError({ code: 'not_pinned', cid }, `${text}. ${advice}`)
}

/** @throws ClusterError `refused` */
export function requireNoCustomer({ name }: PinRequest, prefixOf: PrefixOf): void {
  const prefix = prefixOf(name)
  if (prefix !== undefined)
    throw refused(`this request belongs to the customer with the prefix ${prefix}: use its token, or "flotilla pin rm --owner"`)
}

export function expired(pin: Pin, nowMs: number): Edit {
  const present = requestsOf(pin)
  return { requests: present.filter(one => !hasExpired(one, nowMs)), removed: present.filter(one => hasExpired(one, nowMs)) }
}

/** The longest prefix of a token that a name begins with. */
export type PrefixOf = (name: string) => string | undefined

/**
 * Adds requests from the trash or from an import to those of a pin, which all stay.
 * @param resolve chooses between a present request and the one that would take its place
 */
export function merged(
  present: readonly PinRequest[],
  added: readonly PinRequest[],
  { prefixOf, resolve }: { readonly prefixOf: PrefixOf; readonly resolve: (present: PinRequest, added: PinRequest) => PinRequest }
): readonly PinRequest[] {
  const ownerOf = ({ key, name, user }: PinRequest) => {
    const prefix = prefixOf(name)
    // Without a token the owner is unknown. The user alone does not tell, because an operator may have pinned for several customers.
    return prefix !== undefined ? `prefix ${prefix}` : key === '' ? 'operator' : JSON.stringify([user || key, name])
  }
  const requests = [...present]
  const positions = new Map<string, number>()
  const identitiesOf = (request: PinRequest) => [
    ...(request.key === '' ? [] : [request.key]),
    ...(isOrdinary(request) ? [ownerOf(request)] : [])
  ]
  for (const [at, request] of present.entries()) for (const identity of identitiesOf(request)) positions.set(identity, at)
  for (const request of added) {
    const at = identitiesOf(request).reduce<number | undefined>((found, identity) => found ?? positions.get(identity), undefined)
    const old = at === undefined ? undefined : present[at]
    if (at !== undefined && old !== undefined) {
      const chosen = resolve(old, request)
      const { key, isPlain } = requests[at] ?? old
      if (chosen !== old) requests[at] = { ...chosen, key, ...(isPlain && { isPlain }) }
      continue
    }
    // Two base requests of different owners: the one under a prefix becomes a plain request, which its owner cannot tell from it.
    const baseAt = request.key === '' ? requests.findIndex(({ key }) => key === '') : -1
    const base = requests[baseAt]
    if (base !== undefined && prefixOf(request.name) === undefined) requests[baseAt] = asPlain(base)
    requests.push(base !== undefined && prefixOf(request.name) !== undefined ? asPlain(request) : request)
  }
  return requests
}

/** Whether a user is a token under this prefix. */
export type IsUnder = (user: string, prefix: string) => boolean

/** The pin as the owner of a prefix sees it: with its unexpired requests only. `undefined` if it has none. */
export function shareOf(pin: Pin, prefix: string, nowMs: number, isUnder?: IsUnder): Pin | undefined {
  const own = ownRequests(requestsOf(pin), prefix).filter(request => !hasExpired(request, nowMs))
  if (own.length === 0 || pin.type !== 'pin') return undefined
  return { ...withRequests(pin, asSeen(own, prefix, isUnder)), pinUpdate: null }
}

/** As {@link shareOf}, with the authors and the choices that the owner must not see. There is a request under the prefix. */
export function unredactedShareOf(pin: Pin, prefix: string, nowMs: number): Pin {
  const own = ownRequests(requestsOf(pin), prefix).filter(request => !hasExpired(request, nowMs))
  return withRequests(
    pin,
    asSeen(own, prefix, () => true).map((seen, at) => ({ ...seen, choice: own[at]?.choice }))
  )
}

/**
 * An owner's requests without internal fields, and with only the choices that it is known to have made. Its ordinary request is the base
 * request.
 * @param isUnder the owner learns only these users, and so never the login of an operator. Default: none
 */
export function asSeen(own: readonly PinRequest[], prefix: string, isUnder?: IsUnder): readonly PinRequest[] {
  const ordinary = ordinaryOf(own)
  return own.map(request => {
    const { isPlain: _, size: _size, choice, ...seen } = request
    const ownChoice = choice?.by?.startsWith(prefix) && { choice: { peers: choice.peers } }
    return { ...seen, ...ownChoice, key: request === ordinary ? '' : seen.key, user: isUnder?.(seen.user, prefix) ? seen.user : '' }
  })
}

export function hasExpired({ expireAt }: PinRequest, nowMs: number): boolean {
  return expireAt !== undefined && expireAt <= nowMs
}

/** Lowers a replication to the cap of a token. */
export function capped({ replicationMin, replicationMax }: Replication, scope: TokenScope | undefined): Replication {
  const cap = scope?.copiesMax ?? null
  const lowered = (copies: number) => (cap !== null && (copies === -1 || copies > cap) ? cap : copies)
  return { replicationMin: lowered(replicationMin), replicationMax: lowered(replicationMax) }
}

/** The request that a call names, or else the caller's ordinary one. @throws ClusterError `not_pinned` if a named one does not exist */
function select(own: readonly PinRequest[], { request: id, scope }: Pick<PinCall, 'request' | 'scope'>, cid: Cid): PinRequest | undefined {
  const ordinary = scope === undefined ? own.find(({ key }) => key === '') : ordinaryOf(own)
  if (id === undefined) return ordinary
  const request = id === requestId({ key: '' }) ? ordinary : own.find(({ key }) => key === id && id !== '')
  if (request !== undefined) return request
  throw new ClusterError({ code: 'not_pinned', cid }, `${cid} has no request ${id.slice(0, 100)}: "flotilla pin requests" lists them`)
}

function ordinaryOf(own: readonly PinRequest[]): PinRequest | undefined {
  return own.find(({ key }) => key === '') ?? own.filter(isOrdinary).toSorted((one, other) => other.created - one.created)[0]
}

/** The ordinary requests of the owner with this prefix, or else of the callers without one. A longer prefix is another owner's. */
function ordinariesOf(
  owner: string | undefined,
  seen: readonly PinRequest[],
  { scope, prefixOf }: Pick<PinCall, 'scope'> & Pick<PinContext, 'prefixOf'>
): readonly PinRequest[] {
  const isOperator = owner === undefined && scope === undefined
  return seen.filter(one => prefixOf(one.name) === owner && (isOperator ? one.key === '' : isOrdinary(one)))
}

function isOrdinary({ key, isPlain }: PinRequest): boolean {
  return key === '' || isPlain === true
}

type Slot = Pick<PinRequest, 'key' | 'isPlain' | 'size'>

function storedFieldsOf({ key, isPlain, size }: PinRequest): Slot {
  return { key, ...(isPlain && { isPlain }), ...(size !== undefined && { size }) }
}

interface Target {
  /** The request that the call replaces. */
  readonly old: PinRequest | undefined
  readonly slot: Slot
  /** The requests that stay. */
  readonly others: readonly PinRequest[]
}

/** Which request a pin call sets. The name decides: a caller who gives one under another prefix sets the ordinary request of that customer. */
function targetOf(
  { scope, service, request, name }: PinCall,
  { present, own }: { readonly present: readonly PinRequest[]; readonly own: readonly PinRequest[] },
  { cid, source, prefixOf }: PinContext
): Target {
  const replacing = (old: PinRequest | undefined, slot: Slot) => ({ old, slot, others: present.filter(one => one !== old) })
  if (service !== undefined) {
    const { key, replaces } = service
    // A staged request is renewed under its key, which its client has chosen.
    const same = present.find(one => one.key === key)
    if (same !== undefined && !own.includes(same)) throw refused('another request has this id')
    if (same !== undefined) return replacing(same, { key })
    return replacing(replaces?.cid === cid ? select(own, { scope, request: requestId(replaces) }, cid) : undefined, { key })
  }
  const isByName = request === undefined && present.length > 0
  const owner = isByName ? prefixOf(underPrefix(scope?.prefix ?? '', name || (source?.name ?? ''))) : undefined
  const old = isByName ? ordinaryOf(ordinariesOf(owner, own, { scope, prefixOf })) : select(own, { scope, request }, cid)
  if (old !== undefined) return replacing(old, storedFieldsOf(old))
  const base = present.find(({ key }) => key === '')
  if (scope !== undefined || (owner !== undefined && base !== undefined)) return replacing(undefined, { key: newKey(), isPlain: true })
  // A base request under a prefix stays its customer's.
  return { old, slot: { key: '' }, others: present.map(one => (one === base ? asPlain(one) : one)) }
}

/** Moves a customer's request out of the place of the base request. */
function asPlain(base: PinRequest): PinRequest {
  return { ...base, key: newKey(), isPlain: true }
}

function isRenewal({ existing, request }: PinCall): boolean {
  return existing === 'renew' || request !== undefined
}

function newKey(): string {
  return randomBytes(8).toString('hex')
}

/** A file's name may begin with the prefix of a customer by chance, who could then see and remove its pin. Such a pin gets no name. */
export function withDefaultName(call: PinCall, prefixOf: PrefixOf): PinCall {
  const { name, defaultName, scope } = call
  if (name || !defaultName || prefixOf(underPrefix(scope?.prefix ?? '', defaultName)) !== scope?.prefix) return call
  return { ...call, name: defaultName }
}

/** The request as it is, if the call asks to keep it. Its time is new, because a rollback knows its request by that. */
function unchanged({ existing }: PinCall, old: PinRequest | undefined, { time, wallMs }: PinContext): PinRequest | undefined {
  return existing === 'keep' && old && !hasExpired(old, time.passedMs()) ? { ...old, created: timeOfRequest(wallMs, old) } : undefined
}

/** The options of the request. @param old the request that it replaces */
function asked(
  call: PinCall,
  old: PinRequest | undefined,
  { source, time, wallMs, defaults, prefixOf }: PinContext
): Omit<PinRequest, 'key'> {
  const { scope, service, expireInMs } = call
  // An update pins other content with the options of the old pin. As in ipfs-cluster, only a new name and a new expiry can be given.
  const copied = source && primaryRequest(source)
  const kept = copied ?? (isRenewal(call) ? old : undefined)
  const given: PinCall = copied ? (call.name ? { name: call.name } : {}) : call
  const end = call.expireAt === undefined && expireInMs !== undefined ? Math.round(time.latestMs() + expireInMs) : call.expireAt
  const expireAt = end ?? (call.request !== undefined && end === undefined ? old : copied)?.expireAt
  const { min, max } = factorsOf(
    {
      replicationMin: given.replicationMin ?? kept?.replicationMin ?? 0,
      replicationMax: given.replicationMax ?? kept?.replicationMax ?? 0
    },
    defaults
  )
  if (expireAt !== undefined) requireValidExpiry(expireAt, { nowMs: time.passedMs(), isRelative: expireInMs !== undefined })
  const replication = capped({ replicationMin: min, replicationMax: max }, scope)
  const isOverCap =
    (given.replicationMin && replication.replicationMin !== min) || (given.replicationMax && replication.replicationMax !== max)
  if (isOverCap && service === undefined)
    throw refused(`the token ${scope?.name} allows ${scope?.copiesMax} copies of a pin: ask for fewer`)
  // A request that is changed by its id stays its owner's.
  const isEdited = call.request !== undefined && old !== undefined
  const name = underPrefix(scope?.prefix ?? '', given.name ?? kept?.name ?? '')
  const prefix = isEdited && scope === undefined ? prefixOf(old.name) : undefined
  if (prefix !== undefined && !name.startsWith(prefix))
    throw refused(`the request belongs to a customer, so its name must begin with ${prefix}`)
  return {
    user: isEdited ? old.user : (service?.user ?? scope?.name ?? call.author?.name ?? ''),
    name,
    created: isEdited ? old.created : (call.timestamp ?? timeOfRequest(wallMs, old)),
    meta: service ? (given.metadata ?? {}) : withoutReserved(given.metadata ?? kept?.meta ?? {}),
    origins: given.origins ?? kept?.origins ?? [],
    ...replication,
    ...(expireAt !== undefined && { expireAt })
  }
}

/** A rollback knows its request by the time, so each of the renewals within a moment is later than the request that it replaces. */
function timeOfRequest(wallMs: number, old: PinRequest | undefined): number {
  return old !== undefined && old.created >= wallMs && old.created < wallMs + momentMs ? old.created + 1 : wallMs
}

function requireValidExpiry(expireAt: number, { nowMs, isRelative }: { readonly nowMs: number; readonly isRelative: boolean }): void {
  if (expireAt <= nowMs) throw invalid('pin.ExpireAt set before current time: expected a time in the future')
  if (isRelative && expireAt > lastMs) throw invalid('expire-in duration too long: the pin would expire after the year 9999')
}

/**
 * The version of a pin also changes with the requests of other owners. So on a shared pin it is enough that the request still has the time
 * which the caller has seen.
 */
function requireUnchanged(
  cid: Cid,
  { before, request, count }: { readonly before: Pin | undefined; readonly request: PinRequest | undefined; readonly count: number },
  { version, seenCreated }: Pick<UnpinCall, 'version' | 'seenCreated'>
): void {
  if (version === undefined || version === (before?.version ?? 0)) return
  if (count > 1 && request !== undefined && request.created === seenCreated) return
  throw new ClusterError({ code: 'conflict' }, `pin ${cid} has been changed meanwhile`)
}

interface Room {
  /** The request that the new one replaces. */
  readonly old: PinRequest | undefined
  readonly others: readonly PinRequest[]
  /** Of the owner of the new request. */
  readonly prefix: string | undefined
}

/** @throws ClusterError `refused` if the pin cannot take `request` beside the others */
export function requireRoom(request: PinRequest, room: Room): void {
  const lack = lackOfRoom(request, room)
  if (lack !== undefined) throw refused(lack)
}

/**
 * A job that repeats its call at the pinning service would fill its owner's share of the pin. The oldest of the repeated requests then make
 * way. Not before, because a client may hold each id for another user, and remove them one by one.
 *
 * @returns the other requests that stay
 * @throws ClusterError as {@link requireRoom}
 */
function withRoomFor(request: PinRequest, room: Room): readonly PinRequest[] {
  const lack = lackOfRoom(request, room)
  if (lack === undefined) return room.others
  const dropped = new Set<PinRequest>()
  // The pin does not grow, so it stays within every limit that it has kept so far.
  let bytes = requestBytes(request) - (room.old ? requestBytes(room.old) : 0)
  for (const repeated of repeatedAmong(ownersRequests(request, room), request)) {
    if (bytes <= 0) break
    dropped.add(repeated)
    bytes -= requestBytes(repeated)
  }
  const others = room.others.filter(one => !dropped.has(one))
  if (bytes > 0) requireRoom(request, { ...room, others })
  return others
}

/** The requests of the pinning service that a later one asks for again, with the same options but its origins. The oldest come first. */
function repeatedAmong(own: readonly PinRequest[], added: PinRequest): readonly PinRequest[] {
  const newestFirst = [added, ...own.toSorted((one, other) => other.created - one.created)]
  const asked = new Set<string>()
  const isRepeated = (request: PinRequest): boolean => {
    const { user, name, meta, replicationMin, replicationMax, expireAt, choice } = request
    const options = JSON.stringify([user, name, Object.entries(meta).sort(), replicationMin, replicationMax, expireAt, choice])
    return asked.size === asked.add(options).size
  }
  return newestFirst.filter(request => isServiceRequestOf(request, request.user) && isRepeated(request)).reverse()
}

function ownersRequests({ user }: PinRequest, { others, prefix }: Room): readonly PinRequest[] {
  return prefix === undefined ? others.filter(one => one.user === user) : ownRequests(others, prefix)
}

/** Why the pin cannot take `request`; `undefined` if it can. */
function lackOfRoom(request: PinRequest, room: Room): string | undefined {
  const bytes = requestBytes(request)
  if (room.old !== undefined && bytes <= requestBytes(room.old)) return undefined
  const bytesOf = (requests: readonly PinRequest[]) => requests.reduce((sum, one) => sum + (one.key === '' ? 0 : requestBytes(one)), bytes)
  const own = ownersRequests(request, room)
  const ownBytes = bytesOf(own)
  if (ownBytes > ownerBytesMax)
    return `${own.length + 1} requests of yours want this CID, and more than ${ownerBytesMax >> 10} KiB of them cannot be kept: remove some first`
  const total = bytesOf(room.others)
  if (total > pinBytesMax) return 'so many owners want this CID that no further request can be kept'
  if (total > largeBytesMax && ownBytes > smallBytes)
    return `so many owners want this CID that your requests for it can have only ${smallBytes} bytes: shorten the name or the metadata`
  return undefined
}
