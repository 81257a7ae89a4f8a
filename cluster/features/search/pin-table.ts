/** Serves a table of pins page by page, with the size of each pin and the status of each copy. */
import type { ListOptions } from '../../../src/api/call-options.ts'
import { invalid } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { type CidPattern, matchesCid, tryCidPattern } from '../../../src/text/cid-pattern.ts'
import { cidBytes, tryCid } from '../../../src/text/codec.ts'
import {
  type Cid,
  type PeerId,
  type PeerStatus,
  type Pin,
  type PinQuery,
  type PinsPage,
  pageLimitMax,
  type ShownPin,
  type Status
} from '../../../src/types.ts'
import { type CidPage, pinsOf } from '../../copies/cid-pages.ts'
import { operationStatuses } from '../../copies/copy.ts'
import type { KnownPeer } from '../../copies/enough-copies.ts'
import type { ShortageCounter } from '../../copies/shortage.ts'
import { type CopiesView, exceptionalCids } from '../../copies/view.ts'
import { holds } from '../../placement/allocator.ts'
import { type Criteria, isEmpty, type OwnerView, selected } from '../../state/indexes/pin-match.ts'
import { indexKeyOf, isNameIndexKey } from '../../state/pin-rows.ts'
import type { Pinset } from '../../state/pinset.ts'
import { compare, type PageOptions, type PinFinder } from './pin-finder.ts'

export interface PinTableParts {
  readonly finder: Pick<PinFinder, 'page' | 'cidsUnder'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly view: Pick<CopiesView, 'readQuickly'>
  readonly shortPins: Pick<ShortageCounter, 'list'>
  readonly cidsLike: (pattern: CidPattern, after: Cid | null) => Promise<CidPage>
  /** Lists each owner of a pin once. */
  readonly ownersOf: (pin: Pin) => readonly string[]
  /** All members, sorted by id. */
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

/** Pins on a page. */
const limitDefault = 50
/** Time limit of a filtered scan. The page then ends with the pins found so far. */
const scanMs = 300
/** Owners that are named with a pin. */
const ownersMax = 3

type Show = Required<Pick<PageOptions, 'show'>>

/** Where a page begins, and how many pins the pages before it had. */
interface Cursor {
  readonly indexKey: Uint8Array | null
  readonly offset: number
}

interface Matches {
  readonly pins: readonly ShownPin[]
  readonly next: Uint8Array | null
  /** `null` if it is not known. */
  readonly total: number | null
  /** Pins that are known to match, if the total is not. */
  readonly atLeast?: number
}
/** Exceptions that are read and sorted for one page. If there are more, a scan fills the page sooner. */
const sortedMax = 20_000

export class SearchPinTable {
  readonly #parts: PinTableParts

  constructor(parts: PinTableParts) {
    this.#parts = parts
  }

  /** @param view what the `owner` of the query stands for, or the scope of the caller */
  async findPins(query: PinQuery & ListOptions = {}, view?: OwnerView): Promise<PinsPage> {
    const page = await this.#find(query, view)
    return view?.shareOf ? { ...page, pins: this.#withKubos(page.pins) } : page
  }

  /** Adds the id and the addresses of each copy's Kubo. They are the longest part of a page, and operators find them in the list of peers. */
  #withKubos(pins: readonly ShownPin[]): readonly ShownPin[] {
    const kubos = new Map(this.#parts.members().map(({ id, ipfsId, ipfsAddresses }) => [id, { ipfsId, ipfsAddresses }]))
    return pins.map(pin => {
      const copies = new Map<PeerId, PeerStatus>()
      for (const [peer, copy] of pin.copies) copies.set(peer, { ...copy, ...kubos.get(peer) })
      return { ...pin, copies }
    })
  }

  async #find({ signal, ...query }: PinQuery & ListOptions, view: OwnerView | undefined): Promise<PinsPage> {
    this.#parts.requireState()
    const { search, metadata, peer, status, after, before } = query
    const criteria: Criteria = {
      ...(view && { prefix: view.prefix }),
      ...(search && { part: search }),
      ...(metadata && Object.keys(metadata).length > 0 && { metadata }),
      ...(peer && { peer }),
      ...(after !== undefined && { after }),
      ...(before !== undefined && { before })
    }
    const isByCount = query.shortage !== undefined || query.isWeakest === true
    if (isByCount && view?.shareOf)
      throw invalid('copies are counted for the whole cluster, and this token is for some of the pins: choose them by status')
    const show = (pin: Pin, criteria: Criteria) => this.#shown(pin, criteria, view)
    if (isByCount || query.cid !== undefined) return this.#inCidOrder(query, criteria, { show, signal })
    const { offset, ...requested } = requestedPage(query)
    const options = { ...requested, show, signal }
    const found = status === undefined ? await this.#page(criteria, options) : await this.#withStatus(new Set(status), criteria, options)
    const { pins, next, total, atLeast = 0 } = found
    const returned = offset + pins.length
    return {
      pins,
      total: total ?? Math.max(atLeast, returned),
      isTotalExact: total !== null,
      next: next && formatCursor({ indexKey: next, offset: returned })
    }
  }

  #shown(pin: Pin, criteria: Criteria, view: OwnerView | undefined): (Pin & Pick<ShownPin, 'owners' | 'ownerCount'>) | undefined {
    const shown = selected(pin, criteria, view)
    if (shown === undefined || view?.shareOf) return shown
    const owners = this.#parts.ownersOf(pin)
    return { ...shown, owners: owners.slice(0, ownersMax), ownerCount: owners.length }
  }

  /** A page of the pins that have too few copies, or whose CIDs match a pattern. */
  async #inCidOrder(query: PinQuery, criteria: Criteria, options: Show & Abortable): Promise<PinsPage> {
    const { pinset, shortPins } = this.#parts
    const { status, order, cursor, ...rest } = query
    if (query.isWeakest && query.shortage !== undefined) throw invalid('weakest and shortage are two lists: ask for one of them')
    const shortage = query.isWeakest ? 'weakest' : query.shortage
    if (order !== undefined)
      throw invalid('pins that are chosen by shortage or by cid come in the order of their CIDs: leave out the order')
    const { limit } = requestedPage(rest)
    const pattern = cidPatternOf(query)
    const wanted = status && new Set(status)
    let { after, offset } = parseCidCursor(cursor)
    const pins: ShownPin[] = []
    const endMs = performance.now() + scanMs
    let counted: number | null = null
    const pageAfter =
      shortage === undefined ? await this.#cidSource(pattern, criteria) : (after: Cid | null) => shortPins.list(shortage, after, options)
    const isOwn = criteria.prefix !== undefined && shortage === undefined
    // The cursor of an owner is one of its own pins, so its page does not end before it has one.
    const isLate = () => performance.now() >= endMs && (!isOwn || pins.length > 0)
    do {
      options.signal?.throwIfAborted()
      const part = await pageAfter(after)
      counted = part.total
      after = part.next
      const cids = part.cids.filter(cid => matchesCid(pattern, cid))
      for (let at = 0; at < cids.length;) {
        const some = cids.slice(at, at + limit - pins.length)
        at += some.length
        const agreed = (await Promise.all(some.map(cid => pinset.get(cid)))).flatMap(pin => (pin && options.show(pin, criteria)) ?? [])
        pins.push(...(await this.#withCopies(agreed, options)).filter(pin => wanted === undefined || hasStatus(pin, wanted, criteria)))
        if (at === cids.length || (pins.length < limit && !isLate())) continue
        after = some.at(-1) ?? after
        break
      }
    } while (after !== null && pins.length < limit && !isLate())
    if (isOwn && after !== null) after = pins.at(-1)?.cid ?? after
    offset += pins.length
    const isUnfiltered = query.cid === undefined && status === undefined && isEmpty(criteria)
    const total = after === null ? offset : isUnfiltered ? counted : null
    return { pins, total: total ?? offset, isTotalExact: total !== null, next: after && `${after}.${offset}` }
  }

  /** Pages of the CIDs that may match. */
  async #cidSource(pattern: CidPattern, { prefix }: Criteria): Promise<(after: Cid | null) => Promise<CidPage>> {
    const { finder, cidsLike } = this.#parts
    const isCommon = prefix !== undefined && (await cidsLike(pattern, null)).next !== null
    const own = isCommon ? await finder.cidsUnder(prefix) : undefined
    if (own === undefined) return after => cidsLike(pattern, after)
    return async after => {
      const cids = after === null ? own : own.filter(cid => Buffer.compare(cidBytes(cid), cidBytes(after)) > 0)
      return { cids, next: null, total: null }
    }
  }

  async #page(criteria: Criteria, options: PageOptions): Promise<Matches> {
    const { pins, ...rest } = await this.#parts.finder.page(criteria, options)
    return { ...rest, pins: await this.#withCopies(pins, options) }
  }

  /** Makes one call to each holder. */
  async #withCopies(pins: readonly Pin[], { signal }: Abortable): Promise<readonly ShownPin[]> {
    const reads = this.#parts.members().flatMap(member => {
      const held = pins.filter(pin => holds(member.id, pin))
      const read = async () =>
        [member.name, await this.#parts.view.readQuickly(member, { pins: held, detail: 'size' }, { signal })] as const
      return held.length === 0 ? [] : [read()]
    })
    const holders = await Promise.all(reads)
    return pins.map(pin => {
      const copies = new Map<PeerId, PeerStatus>()
      let size: number | null = null
      for (const [peerName, onPeer] of holders) {
        if (!holds(onPeer.peer, pin)) continue
        copies.set(onPeer.peer, { peerName, ipfsId: null, ipfsAddresses: [], ...onPeer.statusOf(pin) })
        size ??= onPeer.exceptions.get(pin.cid)?.size ?? null
      }
      return { ...pin, size, copies }
    })
  }

  async #withStatus(wanted: ReadonlySet<Status>, criteria: Criteria, options: PageOptions & Show): Promise<Matches> {
    const few = wanted.isSubsetOf(operationStatuses) ? await this.#exceptions(wanted, criteria, options) : undefined
    if (few !== undefined) return few
    // The status is a common one, or a peer has too many exceptions to list, so scan.
    const endMs = performance.now() + scanMs
    const found: ShownPin[] = []
    for (let { indexKey } = options; ;) {
      const { pins, next } = await this.#page(criteria, { ...options, limit: pageLimitMax, indexKey })
      for (const pin of pins) {
        if (!hasStatus(pin, wanted, criteria)) continue
        found.push(pin)
        if (found.length === options.limit) return { pins: found, next: indexKeyOf(pin, cidBytes(pin.cid), options.isByName), total: null }
      }
      indexKey = next
      if (indexKey === null || performance.now() > endMs) return { pins: found, next: indexKey, total: null }
    }
  }

  /** Finds the matches among the exceptions that the peers list. Returns `undefined` if a peer has more such copies than it can list. */
  async #exceptions(wanted: ReadonlySet<Status>, criteria: Criteria, options: PageOptions & Show): Promise<Matches | undefined> {
    const { pinset, view } = this.#parts
    const { isByName, isReverse, indexKey, limit, signal } = options
    const asked = this.#parts.members().filter(({ id }) => criteria.peer === undefined || criteria.peer === id)
    const peers = await Promise.all(asked.map(member => view.readQuickly(member, { statuses: [...wanted], limit: sortedMax }, { signal })))
    const cids = exceptionalCids(peers)
    if (cids.size > sortedMax || peers.some(({ isKnown, isComplete }) => isKnown && !isComplete)) return undefined
    const pins = (await Array.fromAsync(pinsOf(pinset, cids)))
      .flatMap(pin => options.show(pin, criteria) ?? [])
      .map(pin => ({ pin, indexKey: indexKeyOf(pin, cidBytes(pin.cid), isByName) }))
    const sorted = pins.sort((one, other) => compare(one.indexKey, other.indexKey, isReverse))
    const rest = sorted.filter(one => indexKey === null || compare(one.indexKey, indexKey, isReverse) > 0)
    const page = rest.slice(0, limit)
    const pagePins = page.map(({ pin }) => pin)
    return {
      pins: await this.#withCopies(pagePins, options),
      next: rest.length > limit ? (page.at(-1)?.indexKey ?? null) : null,
      total: peers.every(({ isKnown }) => isKnown) ? pins.length : null,
      atLeast: pins.length
    }
  }
}

/** Whether a copy, or the one on `peer`, has a wanted status. */
export function hasStatus({ copies }: ShownPin, wanted: ReadonlySet<Status>, { peer }: Pick<PinQuery, 'peer'>): boolean {
  for (const [id, { status }] of copies) if (wanted.has(status) && (peer === undefined || peer === id)) return true
  return false
}

/** Parses the query's `cid`. Without one, it returns a pattern that all CIDs match. @throws ClusterError `invalid` */
export function cidPatternOf({ cid }: PinQuery): CidPattern {
  const pattern = cid === undefined ? { start: '', end: '' } : tryCidPattern(cid)
  if (pattern === undefined) throw invalid('no CID begins like this: expected the beginning of one, such as bafybeig or QmYwAP')
  return pattern
}

/** @throws ClusterError `invalid` for a cursor of another order */
function parseCidCursor(text: string | undefined): { readonly after: Cid | null; readonly offset: number } {
  if (!text) return { after: null, offset: 0 }
  const [, cid = '', offset] = /^(\w+)\.(\d{1,15})$/.exec(text) ?? []
  const after = tryCid(cid)
  if (after === undefined) throw invalid(wrongCursor)
  return { after, offset: Number(offset) }
}

const wrongCursor = 'this cursor is not of a page in this order: expected "next" of the page before'

function formatCursor({ indexKey, offset }: Cursor): string {
  return `${Buffer.from(indexKey ?? []).toString('base64url')}.${offset}`
}

/** @throws ClusterError `invalid` for a limit or a cursor that does not fit */
function requestedPage({ order = 'newest', limit = limitDefault, cursor }: PinQuery) {
  if (!Number.isInteger(limit) || limit < 1 || limit > pageLimitMax) throw invalid(`a page has 1 to ${pageLimitMax} pins`)
  const isByName = order === 'name' || order === 'name-descending'
  return { isByName, isReverse: order === 'newest' || order === 'name-descending', limit, ...parseCursor(cursor, isByName) }
}

/** @throws ClusterError `invalid` for a cursor of another order */
function parseCursor(text: string | undefined, isByName: boolean): Cursor {
  if (!text) return { indexKey: null, offset: 0 }
  const [, bytes = '', offset] = /^([\w-]{14,400})\.(\d{1,15})$/.exec(text) ?? []
  const indexKey = Buffer.from(bytes, 'base64url')
  const isIndexKey = ['n/', 'd/'].includes(indexKey.toString('latin1', 0, 2)) && (isByName || !isNameIndexKey(indexKey))
  if (!isIndexKey) throw invalid(wrongCursor)
  return { indexKey, offset: Number(offset) }
}
