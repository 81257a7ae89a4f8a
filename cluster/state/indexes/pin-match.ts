/**
 * Decides whether a pin meets the criteria of a list, and how the list shows it. Criteria about names and metadata are met by single
 * requests, and the pin is then shown with only those requests. The name and the time that it is shown with give its position in the list.
 */
import { hasRequests, type PinRequest, primaryOf, requestId, requestsOf, withAuthor, withRequests } from '../../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { folded } from './search-text.ts'

/** A pin must meet all of them. */
export interface Criteria {
  /** The exact name. */
  readonly name?: string | undefined
  /** The beginning of the name, which must not be empty. */
  readonly prefix?: string | undefined
  /** A substring of the name, case-insensitive. */
  readonly part?: string | undefined
  readonly metadata?: Readonly<Record<string, string>> | undefined
  /** The pin is shown without a name. */
  readonly isNameless?: boolean | undefined
  readonly peer?: PeerId | undefined
  /** Limits for the time of the request if {@link isAboutRequests}, else for that of the pin. */
  readonly after?: number | undefined
  readonly before?: number | undefined
}

/** Restricts a list to the requests of one owner. */
export interface OwnerView {
  readonly prefix: string
  /** Set if the owner is the reader: the pin as it sees it. It must keep the names and times of the requests. */
  readonly shareOf?: (pin: Pin) => Pin | undefined
}

/** What a search sees of a request. */
export type Searchable = Pick<Pin, 'name' | 'timestamp' | 'metadata'>

/** The pin as a list shows it; `undefined` if it does not meet the criteria. */
export function selected(agreed: Pin, criteria: Criteria, view?: OwnerView): Pin | undefined {
  if (!isHeldBy(agreed, criteria.peer)) return undefined
  const pin = view?.shareOf ? view.shareOf(agreed) : agreed
  if (pin === undefined) return undefined
  const shown = isAboutRequests(criteria) && hasRequests(pin) ? narrowed(pin, criteria) : isMetBy(pin, criteria) ? pin : undefined
  return criteria.isNameless && shown?.name !== '' ? undefined : shown
}

/** The pin itself, or those of its requests that meet the criteria. */
export function matchesIn(pin: Pin, criteria: Criteria): readonly Searchable[] {
  if (!isHeldBy(pin, criteria.peer)) return []
  const candidates = isAboutRequests(criteria) && hasRequests(pin) ? requestsOf(pin).map(searchable) : [pin]
  return candidates.filter(one => isMetBy(one, criteria) && (!criteria.isNameless || one.name === ''))
}

export function isAboutRequests({ name, prefix, part, metadata }: Criteria): boolean {
  return name !== undefined || prefix !== undefined || part !== undefined || metadata !== undefined
}

export function isEmpty(criteria: Criteria): boolean {
  return Object.values(criteria).every(value => value === undefined)
}

/** The base request has its author in the metadata, as a pin without other requests has. */
export function searchable({ key, name, created, meta, user }: PinRequest): Searchable {
  return { name, timestamp: created, metadata: key === '' ? withAuthor(meta, user) : meta }
}

/** Names the requests of a pin in the list of an owner, also if it has only a base request. */
export function withMatched<Shown extends Pin>(pin: Shown): Shown {
  return pin.matched ? pin : { ...pin, matched: requestsOf(pin).map(requestId) }
}

function narrowed(pin: Pin, criteria: Criteria): Pin | undefined {
  const all = requestsOf(pin)
  const matching = all.filter(request => isMetBy(searchable(request), criteria))
  if (matching.length === 0) return undefined
  const isWhole = matching.length === all.length && isShownAs(pin, primaryOf(all))
  return { ...(isWhole ? pin : withRequests(pin, matching, pin)), matched: matching.map(requestId) }
}

/** False for every request if another program has changed the pin: ipfs-cluster cuts its time to whole seconds. */
export function isShownAs(pin: Pin, { name, created }: PinRequest): boolean {
  return pin.name === name && pin.timestamp === created
}

function isHeldBy({ type, allocations }: Pin, peer: PeerId | undefined): boolean {
  return peer === undefined || (type !== 'meta-pin' && (allocations.length === 0 || allocations.includes(peer)))
}

function isMetBy(one: Searchable, { name, prefix, part, metadata, after, before }: Criteria): boolean {
  return (
    (after === undefined || one.timestamp >= after) &&
    (before === undefined || one.timestamp <= before) &&
    (name === undefined || one.name === name) &&
    (prefix === undefined || (one.name !== '' && one.name.startsWith(prefix))) &&
    (part === undefined || folded(one.name).includes(folded(part))) &&
    (metadata === undefined ||
      Object.entries(metadata).every(([key, value]) => Object.hasOwn(one.metadata, key) && one.metadata[key] === value))
  )
}
