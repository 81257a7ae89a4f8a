/**
 * Requests: who wants a pin, and under which name. Clients of the pinning service create them, and so do tokens with a prefix on every
 * port. They are entries in the metadata of the pin, so they are agreed, exported and imported with it. A CID can have many.
 *
 * A pin that was also created the ordinary way has a *base request*, whose key is empty. Without one, the pin goes with its last request.
 */
import { ClusterError } from './errors.ts'
import type { Moment } from './text/moment.ts'
import { formatTime, parseTime } from './text/time.ts'
import type { Multiaddr, Pin, PinOptions } from './types.ts'

type Metadata = Readonly<Record<string, string>>

export interface PinRequest {
  /** Unique among the requests of one CID. Empty for the base request. */
  readonly key: string
  /** The user or the token; empty if the port has no users. */
  readonly user: string
  readonly name: string
  /** Unix milliseconds. */
  readonly created: number
  readonly meta: Metadata
  readonly origins: readonly Multiaddr[]
  /** Created by a token with a prefix on another port than the pinning service. That client sees it as the pin itself. */
  readonly isPlain?: true
  /** Unix milliseconds. Only plain requests expire. */
  readonly expireAt?: number
  /** Bytes of the content, if they were known and counted for a quota. */
  readonly size?: number
}

export interface RequestFilter {
  /** Only requests of this user. Without it, base requests are included. */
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
/** Metadata key that is set while the pin has no base request. An ordinary pin call removes it. */
const requestsOnlyKey = 'pinsvc'
/** Metadata key with the user or the token that made the pin or last changed it. Only a peer writes it. A request has its own user. */
const authorKey = 'flotilla/by'
/** Limit for all requests of one pin, because each new one rewrites all of them. */
export const requestsBytesMax = 256 << 10
/** Limit for the origins of one pin. Those of the newest requests are kept. */
const originsMax = 20

/** All requests of a pin. The base request, if there is one, comes first. */
export function requestsOf({
  name,
  timestamp,
  metadata,
  origins
}: Pick<Pin, 'name' | 'timestamp' | 'metadata' | 'origins'>): readonly PinRequest[] {
  const requests = Object.entries(metadata).flatMap(([key, value]) => requestIn(key, value) ?? [])
  if (requestsOnlyKey in metadata && requests.length > 0) return requests
  return [{ key: '', user: metadata[authorKey] ?? '', name, created: timestamp, meta: withoutRequests(metadata), origins }, ...requests]
}

/** Parses a metadata entry. @returns `undefined` if it is not a request */
export function requestIn(key: string, value: string): PinRequest | undefined {
  if (!key.startsWith(prefix)) return undefined
  try {
    const { user, name, created, meta, origins, plain, expire, size } = JSON.parse(value) as Partial<Record<string, unknown>>
    const ms = parseTime(String(created))
    if (typeof ms !== 'number') return undefined
    const expireAt = expire === undefined ? null : parseTime(String(expire))
    return {
      key: key.slice(prefix.length),
      user: typeof user === 'string' ? user : '',
      name: typeof name === 'string' ? name : '',
      created: ms,
      meta: Object.fromEntries(Object.entries(meta ?? {}).filter(([, text]) => typeof text === 'string')),
      origins: Array.isArray(origins) ? (origins.filter(origin => typeof origin === 'string') as Multiaddr[]) : [],
      ...(plain === true && { isPlain: true }),
      ...(typeof expireAt === 'number' && { expireAt }),
      ...(typeof size === 'number' && { size })
    }
  } catch {
    // A hand-written entry.
    return undefined
  }
}

/**
 * The options of a pin with these requests.
 * @throws ClusterError `refused` if there are too many requests
 */
export function optionsFor(
  requests: readonly PinRequest[]
): Required<Pick<PinOptions, 'name' | 'metadata' | 'origins'>> & { readonly timestamp: number } {
  const newest = requests.toSorted((one, other) => other.created - one.created)
  const base = requests.find(({ key }) => key === '')
  const entries = requests.flatMap(({ key, user, name, created, meta, origins, isPlain, expireAt, size }) => {
    if (key === '') return []
    const value = {
      ...(user !== '' && { user }),
      ...(name !== '' && { name }),
      created: formatTime(created),
      ...(Object.keys(meta).length > 0 && { meta }),
      ...(origins.length > 0 && { origins }),
      ...(isPlain && { plain: true }),
      ...(expireAt !== undefined && { expire: formatTime(expireAt) }),
      ...(size !== undefined && { size })
    }
    return [[`${prefix}${key}`, JSON.stringify(value)] as const]
  })
  if (entries.reduce((bytes, [key, value]) => bytes + key.length + Buffer.byteLength(value), 0) > requestsBytesMax) {
    throw new ClusterError(
      { code: 'refused' },
      `${entries.length} requests want this CID, and more than ${requestsBytesMax >> 10} KiB of them cannot be kept: remove some first`
    )
  }
  const primary = base ?? newest[0]
  return {
    name: primary?.name ?? '',
    timestamp: primary?.created ?? 0,
    metadata: Object.fromEntries([
      ...Object.entries(base?.meta ?? { [requestsOnlyKey]: 'only' }),
      ...(base?.user ? [[authorKey, base.user] as const] : []),
      ...entries
    ]),
    origins: [...new Set(newest.flatMap(({ origins }) => origins))].slice(0, originsMax)
  }
}

/**
 * When a pin with these requests expires: with its base request if it has one, else with the last request; `null`: never.
 * @param baseExpireAt when the base request expires
 */
export function endOf(requests: readonly PinRequest[], baseExpireAt: number | null): number | null {
  if (requests.some(({ key }) => key === '')) return baseExpireAt
  const ends = requests.map(({ expireAt = null }) => expireAt)
  return ends.includes(null) ? null : Math.max(...ends.map(Number))
}

/** The pin after its base request has expired; `undefined` if no unexpired request remains. */
export function withoutBaseRequest(pin: Pin, nowMs: number): Pin | undefined {
  const requests = requestsOf(pin).filter(({ key, expireAt = null }) => key !== '' && (expireAt === null || expireAt > nowMs))
  return requests.length === 0 ? undefined : { ...pin, ...optionsFor(requests), expireAt: endOf(requests, null) }
}

/** Who made the pin, or last changed it: a user or a token. Empty if the port needed neither. */
export function authorOf({ metadata, createdBy }: Pick<Pin, 'metadata' | 'createdBy'>): string {
  if (createdBy !== undefined) return createdBy
  const author = metadata[authorKey]
  if (author !== undefined || !(requestsOnlyKey in metadata)) return author ?? ''
  const requests = Object.entries(metadata).flatMap(([key, value]) => requestIn(key, value) ?? [])
  return requests.toSorted((one, other) => other.created - one.created)[0]?.user ?? ''
}

/** Converts a pin from a response or an export to its stored form, which has the author in the metadata. */
export function storedForm({ createdBy, ...pin }: Pin): Pin {
  return createdBy === undefined ? pin : { ...pin, metadata: withAuthor(pin.metadata, createdBy) }
}

/** `metadata` with the name of the author. A pin without a base request gets none, because each request has its own. */
export function withAuthor(metadata: Metadata, author: string): Metadata {
  if (author === '' && !(authorKey in metadata)) return metadata
  const { [authorKey]: _, ...rest } = metadata
  return author === '' || requestsOnlyKey in rest ? rest : { ...rest, [authorKey]: author }
}

/** `given` with the requests of the existing pin in place of its own. */
export function keepingRequests(given: Metadata | undefined, before: Metadata | undefined): Metadata | undefined {
  const requests = Object.entries(before ?? {}).filter(([key]) => key.startsWith(prefix))
  if (requests.length === 0 && !hasRequests(given)) return given
  return Object.fromEntries([...Object.entries(withoutRequests(given ?? {})), ...requests])
}

function hasRequests(metadata: Metadata | undefined): boolean {
  for (const key in metadata) if (isReserved(key)) return true
  return false
}

function withoutRequests(metadata: Metadata): Metadata {
  return hasRequests(metadata) ? Object.fromEntries(Object.entries(metadata).filter(([key]) => !isReserved(key))) : metadata
}

function isReserved(key: string): boolean {
  return key === requestsOnlyKey || key === authorKey || key.startsWith(prefix)
}
