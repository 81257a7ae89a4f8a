/**
 * Pin requests: who wants a CID, under which name, with how many copies and until when. A CID has one pin, which stays while it has a
 * request. The requests are stored in the metadata of the pin, so they are agreed, exported and imported with it, and ipfs-cluster and
 * earlier releases keep them. This file is that format; `cluster/pins/request-edits.ts` decides how requests change.
 *
 * The *base request* has an empty key. It is what a caller without a prefix pins, and the pin has its name, metadata and expiry.
 */

import { tryParse } from './errors.ts'
import { areValidFactors } from './policy.ts'
import type { Moment } from './text/moment.ts'
import { formatTime, parseTime } from './text/time.ts'
import type { Multiaddr, OwnedRequest, PeerId, Pin, PinOptions } from './types.ts'

type Metadata = Readonly<Record<string, string>>

/** -1 in both means every peer. */
export type Replication = Pick<Pin, 'replicationMin' | 'replicationMax'>

export interface PinRequest extends Replication {
  /** Unique among the requests of one CID. Empty for the base request. */
  readonly key: string
  /** The user or the token that made it; empty if the port needed neither. */
  readonly user: string
  readonly name: string
  /** Unix milliseconds. */
  readonly created: number
  readonly meta: Metadata
  readonly origins: readonly Multiaddr[]
  /** Made by or for a token with a prefix, on another port than the pinning service. That client sees it as the pin itself. */
  readonly isPlain?: true
  /** Unix milliseconds; absent if it never expires. */
  readonly expireAt?: number
  /** Bytes of the content, if they were known when the request was made. */
  readonly size?: number
  /** The peers that were chosen as holders with this request. */
  readonly choice?: PeerChoice | undefined
}

export interface PeerChoice {
  /** Never empty. */
  readonly peers: readonly PeerId[]
  /**
   * The prefix of the customer who has chosen, or empty if an operator has placed a customer's request. It is absent for an operator's
   * own request, and if the chooser is unknown, as in the pins of old releases. STORED(0.6.0): it records no chooser.
   */
  readonly by?: string | undefined
}

export interface RequestFilter {
  /** Only requests that this user made at the pinning service. */
  readonly user?: string | undefined
  /** The exact name. */
  readonly name?: string | undefined
  /** Both limits are exclusive. */
  readonly before?: Moment | undefined
  readonly after?: Moment | undefined
}

export interface Requested {
  readonly pin: Pin
  readonly request: PinRequest
}

/** Metadata keys of requests begin with this. */
const prefix = 'pinsvc/'
/** Metadata key that is set while the pin has no base request. */
const requestsOnlyKey = 'pinsvc'
/** Metadata key with the replication, the origins and the choice of the base request, if they do not follow from the pin. */
const baseKey = `${prefix}base`
/** Metadata key with the user or the token that made the base request. Only a peer writes it. */
const authorKey = 'flotilla/by'
/**
 * Metadata key of the *mark*: the peers of the choice that is in force, separated by commas. Only a peer writes it, and of all answers only
 * exports have it. Placement reads only the mark. The entry of the request does not repeat these peers, so changing the mark renames them.
 */
const placedKey = 'flotilla/placed'
/** STORED(0.5.0): its pins have this value in place of the peers. */
const unnamedPeers = 'true'
/** Keys of the requests of names begin with these: of a version, and of an upload that may become one. */
export const versionKeyPrefix = 'version-'
export const stagedKeyPrefix = 'staged-'
/** Limit for the origins of one pin. Those of the newest requests are kept. */
const originsMax = 20
/** The requests that are stored in metadata. Parsing one costs as much as decoding its pin, and every listener of a change asks for them. */
const parsed = new WeakMap<Pin, readonly PinRequest[]>()

/** All requests of a pin. The base request, if there is one, comes first. */
export function requestsOf(pin: Pin): readonly PinRequest[] {
  const known = parsed.get(pin)
  if (known !== undefined) return known
  const requests = withUnclaimedMark(parseRequests(pin), pin)
  if (hasRequests(pin)) parsed.set(pin, requests)
  return requests
}

/** Returns the requests in a pin from a response. Their owners are the users that made them, because only a peer knows the prefixes. */
export function ownedRequestsOf(pin: Pin): readonly OwnedRequest[] {
  return requestsOf(storedForm(pin)).map(({ key, user, meta, created, expireAt = null, ...request }) => {
    return { ...request, cid: pin.cid, id: requestId({ key }), owner: user, metadata: meta, expireAt, createdAt: created, createdBy: user }
  })
}

function parseRequests(pin: Pin): readonly PinRequest[] {
  const { name, timestamp, metadata, expireAt } = pin
  const marked = chosenPeersOf(pin)
  const requests: PinRequest[] = []
  for (const key in metadata) {
    const request = requestIn(key, metadata[key] ?? '', pin, marked)
    if (request !== undefined) requests.push(request)
  }
  if (requestsOnlyKey in metadata && requests.length > 0) return requests
  const stored = fieldsIn(metadata[baseKey])
  // An earlier release keeps the entry when it replaces the base request. ipfs-cluster cuts the time of a pin to whole seconds.
  const own = typeof stored.at === 'number' && [stored.at, stored.at - (stored.at % 1_000)].includes(timestamp) ? stored : {}
  const base: PinRequest = {
    key: '',
    user: metadata[authorKey] ?? '',
    name,
    created: timestamp,
    meta: withoutReserved(metadata),
    origins: own.origins === undefined ? pin.origins : originsIn(own.origins),
    ...replicationIn(own.copies, pin),
    ...(expireAt !== null && { expireAt }),
    ...choiceIn(own.chosen, marked)
  }
  return [base, ...requests]
}

/** Gives the mark to its presumed request, unless an entry claims it. */
function withUnclaimedMark(requests: readonly PinRequest[], pin: Pin): readonly PinRequest[] {
  const peers = chosenPeersOf(pin)
  if (peers.length === 0 || requests.some(({ choice }) => hasPeers(choice, peers))) return requests
  const chooser = presumedChooser(requests)
  return requests.map(request => (request === chooser ? { ...request, choice: { peers } } : request))
}

/** The base request, which is usually an operator's. Else the oldest, because a customer can choose only before other owners come. */
function presumedChooser(requests: readonly PinRequest[]): PinRequest {
  return requests.find(({ key }) => key === '') ?? requests.reduce((oldest, other) => (other.created < oldest.created ? other : oldest))
}

/**
 * The choice that decides the holders of a pin with these requests. A customer's choice counts only while no other owner wants the pin.
 * @param pin among equal choices, the one that it is marked with stays in force
 */
export function choiceInForce(requests: readonly PinRequest[], pin: Pin): PeerChoice | undefined {
  const choices = requests.flatMap(({ choice }) => choice ?? [])
  const binding = choices.filter(choice => !isCustomerChoice(choice))
  const eligible = binding.length > 0 ? binding : choices.filter(({ by = '' }) => requests.every(({ name }) => name.startsWith(by)))
  return eligible.find(choice => hasPeers(choice, chosenPeersOf(pin))) ?? eligible[0]
}

/** Whether a customer is known to have made the choice. */
export function isCustomerChoice(choice: PeerChoice | undefined): boolean {
  return choice?.by !== undefined && choice.by !== ''
}

function hasPeers(choice: PeerChoice | undefined, peers: readonly PeerId[]): boolean {
  return choice?.peers.join() === peers.join()
}

/** The requests whose names begin with the prefix of a token. All of them for a caller without one. */
export function ownRequests(requests: readonly PinRequest[], namePrefix: string | undefined): readonly PinRequest[] {
  return namePrefix === undefined ? requests : requests.filter(({ name }) => name.startsWith(namePrefix))
}

/** Whether this user of the pinning service made the request there. The other ports have users of their own, with perhaps the same names. */
export function isServiceRequestOf({ key, isPlain, user }: PinRequest, serviceUser: string): boolean {
  return key !== '' && !isPlain && user === serviceUser && !isStaged({ key }) && !isVersion({ key })
}

/** Whether it pins a version of a name. */
export function isVersion({ key }: Pick<PinRequest, 'key'>): boolean {
  return key.startsWith(versionKeyPrefix)
}

/** The number of the version that a request pins. `undefined` for the key of any other request. */
export function versionNumberOf(key: string): number | undefined {
  return isVersion({ key }) ? Number.parseInt(key.slice(versionKeyPrefix.length), 10) : undefined
}

/** Whether it is the temporary request of an upload for a name. */
export function isStaged({ key }: Pick<PinRequest, 'key'>): boolean {
  return key.startsWith(stagedKeyPrefix)
}

/** Whether the pin may have other requests than the base request. Much cheaper than {@link requestsOf}. */
export function hasRequests({ metadata }: Pick<Pin, 'metadata'>): boolean {
  for (const key in metadata) if (key.startsWith(prefix)) return true
  return false
}

/** Whether the pin may have several requests. `cluster/state/outline.ts` reads the same from a record. */
export function isShared({ metadata }: Pick<Pin, 'metadata'>): boolean {
  let requests = 1
  for (const key in metadata) requests += key === requestsOnlyKey ? -1 : Number(key.startsWith(prefix))
  return requests > 1
}

/**
 * Parses a metadata entry.
 * @param pin has the replication of an entry that states none
 * @param marked the peers of a choice that states none
 * @returns `undefined` if it is not a request
 */
export function requestIn(key: string, value: string, pin: Replication, marked: readonly PeerId[] = []): PinRequest | undefined {
  if (!key.startsWith(prefix) || key === prefix) return undefined
  const { user, name, created, meta, origins, plain, expire, size, copies, chosen } = fieldsIn(value)
  const ms = timeIn(created)
  if (ms === undefined) return undefined
  const expireAt = timeIn(expire)
  return {
    key: key.slice(prefix.length),
    user: typeof user === 'string' ? user : '',
    name: typeof name === 'string' ? name : '',
    created: ms,
    meta: meta ? Object.fromEntries(Object.entries(meta).filter(([, text]) => typeof text === 'string')) : {},
    origins: originsIn(origins),
    ...replicationIn(copies, pin),
    ...(plain === true && { isPlain: true }),
    ...(expireAt !== undefined && { expireAt }),
    ...(typeof size === 'number' && { size }),
    ...choiceIn(chosen, marked)
  }
}

/** Empty for a hand-written entry that is no JSON object. */
function fieldsIn(value: string | undefined): Partial<Record<string, unknown>> {
  return (value && tryParse(() => JSON.parse(value))) || {}
}

function timeIn(value: unknown): number | undefined {
  return typeof value === 'string' ? (parseTime(value) ?? undefined) : undefined
}

function originsIn(value: unknown): readonly Multiaddr[] {
  return Array.isArray(value) ? (value.filter(origin => typeof origin === 'string') as Multiaddr[]) : []
}

function choiceIn(value: unknown, marked: readonly PeerId[]): Pick<PinRequest, 'choice'> {
  if (typeof value !== 'object' || value === null) return {}
  const { by, peers: stated }: { readonly by?: unknown; readonly peers?: unknown } = value
  const peers = typeof stated === 'string' ? (stated.split(',') as PeerId[]) : marked // they are only compared with the ids of members
  return peers.length === 0 ? {} : { choice: { peers, ...(typeof by === 'string' && { by }) } }
}

function replicationIn(copies: unknown, { replicationMin, replicationMax }: Replication): Replication {
  const [min, max] = Array.isArray(copies) && copies.every(Number.isSafeInteger) ? (copies as number[]) : []
  const isValid = min !== undefined && max !== undefined && areValidFactors(min, max)
  return isValid ? { replicationMin: min, replicationMax: max } : { replicationMin, replicationMax }
}

/**
 * The pin with these requests, of which there is at least one. Its holders are not changed, and its mark follows from the requests.
 * @param replication of the pin. Default: the most that a request asks for
 */
export function withRequests(pin: Pin, requests: readonly PinRequest[], replication: Replication = mostCopies(requests)): Pin {
  const { replicationMin, replicationMax } = replication
  const newest = requests.toSorted((one, other) => other.created - one.created)
  const base = requests.find(({ key }) => key === '')
  const origins = [...new Set(newest.flatMap(request => request.origins))].slice(0, Math.max(originsMax, base?.origins.length ?? 0))
  const entries: (readonly [string, string])[] = Object.entries(base?.meta ?? { [requestsOnlyKey]: 'only' })
  if (base?.user) entries.push([authorKey, base.user])
  const marked = choiceInForce(requests, pin)?.peers ?? []
  if (marked.length > 0) entries.push([placedKey, marked.join()])
  const isImplied = isChoiceImplied(requests)
  const chosenOf = (request: PinRequest): StoredChoice => (isImplied ? {} : storedChoiceOf(request, marked))
  const own = base && {
    ...copiesOf(base, replication),
    ...(origins.length > new Set(base.origins).size && { origins: base.origins }),
    ...chosenOf(base)
  }
  if (base && own && Object.keys(own).length > 0) entries.push([baseKey, JSON.stringify({ at: base.created, ...own })])
  for (const request of requests)
    if (request.key !== '') entries.push([`${prefix}${request.key}`, entryOf(request, replication, chosenOf(request))])
  const primary = base ?? newest[0]
  const ends = (base ? [base] : requests).map(({ expireAt = Number.POSITIVE_INFINITY }) => expireAt)
  const end = ends.reduce((one, other) => Math.max(one, other))
  return {
    ...pin,
    name: primary?.name ?? '',
    timestamp: primary?.created ?? 0,
    metadata: Object.fromEntries(entries),
    origins: requests.length === 1 && base ? base.origins : origins,
    expireAt: Number.isFinite(end) ? end : null,
    replicationMin,
    replicationMax
  }
}

/** The request whose name the pin has: the base request, or else the newest. */
export function primaryRequest(pin: Pin): PinRequest {
  return primaryOf(requestsOf(pin))
}

/** As {@link primaryRequest}, among some requests in the order of {@link requestsOf}. There is at least one. */
export function primaryOf(requests: readonly PinRequest[]): PinRequest {
  return requests.reduce((primary, other) => (primary.key !== '' && other.created > primary.created ? other : primary))
}

/** The id of a request in the REST API and on the command line. It is unique among the requests of one CID. */
export function requestId({ key }: Pick<PinRequest, 'key'>): string {
  return key === '' ? 'base' : key
}

/** The factors that these requests ask for together. If some ask for every peer, only their minimums count. */
export function combinedFactors(requests: readonly Replication[]): Replication {
  const everywhere = requests.filter(({ replicationMax }) => replicationMax === -1)
  const counted = everywhere.length > 0 ? everywhere : requests
  return {
    replicationMin: counted.reduce((most, { replicationMin }) => Math.max(most, replicationMin), -1),
    replicationMax: counted.reduce((most, { replicationMax }) => Math.max(most, replicationMax), -1)
  }
}

/** The factors of a pin, with the minimum that only its requests record if it is on every peer. */
export function requestedFactors(pin: Pin): Replication {
  return combinedFactors(pin.replicationMax === -1 && hasRequests(pin) ? requestsOf(pin) : [pin])
}

/**
 * The factors that a pin stores. On every peer both are -1, because earlier releases and ipfs-cluster accept nothing else, also in an
 * export. A minimum beside that stays in the entry of its request, where they ignore it.
 */
function mostCopies(requests: readonly Replication[]): Replication {
  const factors = combinedFactors(requests)
  return factors.replicationMax === -1 ? { ...factors, replicationMin: -1 } : factors
}

/** Bytes that a request takes in its pin. */
export function requestBytes(request: PinRequest): number {
  return prefix.length + request.key.length + Buffer.byteLength(entryOf(request, request, storedChoiceOf(request, [])))
}

function entryOf(request: PinRequest, pin: Replication, chosen: StoredChoice): string {
  const { user, name, created, meta, origins, isPlain, expireAt, size } = request
  return JSON.stringify({
    ...(user !== '' && { user }),
    ...(name !== '' && { name }),
    created: formatTime(created),
    ...(Object.keys(meta).length > 0 && { meta }),
    ...(origins.length > 0 && { origins }),
    ...(isPlain && { plain: true }),
    ...(expireAt !== undefined && { expire: formatTime(expireAt) }),
    ...(size !== undefined && { size }),
    ...copiesOf(request, pin),
    ...chosen
  })
}

interface StoredChoice {
  readonly chosen?: { readonly by: string | undefined; readonly peers?: string }
}

function storedChoiceOf({ choice }: PinRequest, marked: readonly PeerId[]): StoredChoice {
  if (choice === undefined) return {}
  return { chosen: { by: choice.by, ...(!hasPeers(choice, marked) && { peers: choice.peers.join() }) } }
}

/** Whether the mark alone says all about the choices. So a pin that an operator has placed needs no entry for its base request. */
function isChoiceImplied(requests: readonly PinRequest[]): boolean {
  return requests.every(({ key, choice }) => choice === undefined || (choice.by === undefined && (key === '' || requests.length === 1)))
}

/** Stored only if it differs from the pin's. So a request that an earlier release has written has the replication of its pin. */
function copiesOf({ replicationMin: min, replicationMax: max }: Replication, pin: Replication): { readonly copies?: readonly number[] } {
  return min === pin.replicationMin && max === pin.replicationMax ? {} : { copies: [min, max] }
}

/** Who made the pin, or last changed it: a user or a token. Empty if the port needed neither. */
export function authorOf(pin: Pin): string {
  const { metadata, createdBy } = pin
  return createdBy ?? metadata[authorKey] ?? (requestsOnlyKey in metadata ? primaryRequest(pin).user : '')
}

/** Converts a pin from a response or an export to its stored form, which has the author in the metadata. */
export function storedForm({ createdBy, matched: _, requestsLeft: _left, unstated: _unstated, ...pin }: Pin): Pin {
  return createdBy === undefined ? pin : { ...pin, metadata: withAuthor(pin.metadata, createdBy) }
}

/** `metadata` with the name of the author. A pin without a base request gets none, because each request has its own. */
export function withAuthor(metadata: Metadata, author: string): Metadata {
  if (author === '' && !(authorKey in metadata)) return metadata
  const { [authorKey]: _, ...rest } = metadata
  return author === '' || requestsOnlyKey in rest ? rest : { ...rest, [authorKey]: author }
}

/** Whether a client has chosen holders of the pin. A balance leaves it alone. */
export function isPlacedByHand({ metadata }: Pick<Pin, 'metadata'>): boolean {
  return placedKey in metadata
}

/** The peers that a client has chosen as holders. If the mark does not name them, the present holders stand for them. */
export function chosenPeersOf({
  metadata,
  allocations,
  replicationMax
}: Pick<Pin, 'metadata' | 'allocations' | 'replicationMax'>): readonly PeerId[] {
  const mark = metadata[placedKey]
  if (mark === undefined) return []
  // Holders beyond the maximum stand in for others.
  if (mark === unnamedPeers) return replicationMax > 0 ? allocations.slice(0, replicationMax) : allocations
  return mark.split(',') as PeerId[] // they are only compared with the ids of members
}

/** `metadata` with the mark that names these peers, or without a mark if there are none. */
export function withChosenPeers(metadata: Metadata, chosen: readonly PeerId[]): Metadata {
  if (chosen.length > 0) return { ...metadata, [placedKey]: chosen.join() }
  if (!(placedKey in metadata)) return metadata
  const { [placedKey]: _, ...rest } = metadata
  return rest
}

/** Returns only that mark of all metadata of a pin. */
export function placedMarkOf({ metadata }: Pick<Pin, 'metadata'>): Metadata {
  const mark = metadata[placedKey]
  return mark === undefined ? {} : { [placedKey]: mark }
}

/** Leaves out the keys that only a peer writes, so that the metadata of a client never pass for a request. */
export function withoutReserved(metadata: Metadata): Metadata {
  for (const key in metadata) if (isReserved(key)) return Object.fromEntries(Object.entries(metadata).filter(([name]) => !isReserved(name)))
  return metadata
}

function isReserved(key: string): boolean {
  return key === requestsOnlyKey || key === authorKey || key === placedKey || key.startsWith(prefix)
}

/** The options that would make the same pin again. Its holders are not among them. */
export function optionsOf(pin: Pin): PinOptions {
  const { name, mode, metadata, origins, expireAt } = pin
  return { name, mode, ...requestedFactors(pin), metadata, origins, expireAt }
}
