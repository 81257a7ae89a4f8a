/** Pages of the pins, as a table shows them: what was agreed, and how each copy is. */
import type { ListOptions } from '../../src/api.ts'
import { invalid } from '../../src/errors.ts'
import { type Abortable, Limit, unlessAborted } from '../../src/runtime/lifetime.ts'
import { type CidPattern, matchesCid, tryCidPattern } from '../../src/text/cid-pattern.ts'
import { cidBytes, tryCid } from '../../src/text/codec.ts'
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
} from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import { compare, isEmpty, meets, type PageOptions, type PinFinder } from '../state/pin-finder.ts'
import { isNamePlace, placeOf } from '../state/pin-rows.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Criteria } from '../state/search-run.ts'
import type { CidPage } from './cid-search.ts'
import type { Copy } from './copies.ts'
import type { KnownPeer } from './enough-copies.ts'
import type { ShortPins } from './shortage.ts'
import type { CopiesOnPeer, ShownCopies } from './shown-copies.ts'
import type { Unsettled } from './unsettled.ts'

export interface PinTableParts {
  readonly finder: Pick<PinFinder, 'page'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly shown: Pick<ShownCopies, 'on'>
  readonly unsettled: Pick<Unsettled, 'of'>
  readonly shortPins: Pick<ShortPins, 'list'>
  readonly cidsLike: (pattern: CidPattern, after: Cid | null) => Promise<CidPage>
  /** All members, sorted by id. */
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

/** Pins on a page. */
const limitDefault = 50
/** Time for a page of copies in a state that many have. It ends with the pins that were found until then. */
const lookMs = 300
const answerMs = 1_000
/** States of copies that wait, run or have failed. The peers can name all of them. */
const unsettled: ReadonlySet<Status> = new Set([
  'pin_error',
  'unpin_error',
  'pinning',
  'unpinning',
  'pin_queued',
  'unpin_queued'
] as const satisfies readonly Status[])

/** Where a page begins, and how many pins the pages before it had. */
interface Cursor {
  readonly place: Uint8Array | null
  readonly seen: number
}

interface Found {
  readonly pins: readonly ShownPin[]
  readonly next: Uint8Array | null
  /** `null` if it is not known. */
  readonly total: number | null
  /** Pins that are known to match, if the total is not. */
  readonly least?: number
}

export class PinTable {
  readonly #parts: PinTableParts

  constructor(parts: PinTableParts) {
    this.#parts = parts
  }

  async findPins({ signal, ...query }: PinQuery & ListOptions = {}): Promise<PinsPage> {
    this.#parts.requireState()
    const { search, metadata, peer, status, after, before } = query
    const criteria: Criteria = {
      ...(search && { part: search }),
      ...(metadata && Object.keys(metadata).length > 0 && { metadata }),
      ...(peer && { peer }),
      ...(after !== undefined && { after }),
      ...(before !== undefined && { before })
    }
    if (query.shortage !== undefined || query.cid !== undefined) return this.#inCidOrder(query, criteria, { signal })
    const { seen, ...wished } = wishedPage(query)
    const options = { ...wished, signal }
    const found = status === undefined ? await this.#page(criteria, options) : await this.#inState(new Set(status), criteria, options)
    const { pins, next, total, least = 0 } = found
    const shown = seen + pins.length
    return {
      pins,
      total: total ?? Math.max(least, shown),
      isTotalExact: total !== null,
      next: next && cursorOf({ place: next, seen: shown })
    }
  }

  /** A page of the pins that a count of copies names, or that a search for CIDs does. */
  async #inCidOrder(query: PinQuery, criteria: Criteria, options: Abortable): Promise<PinsPage> {
    const { pinset, shortPins, cidsLike } = this.#parts
    const { shortage, status, order, cursor, ...rest } = query
    if (order !== undefined)
      throw invalid('pins that are chosen by shortage or by cid come in the order of their CIDs: leave out the order')
    const { limit } = wishedPage(rest)
    const pattern = cidPatternOf(query)
    const wanted = status && new Set(status)
    let { after, seen } = cidCursorIn(cursor)
    const pins: ShownPin[] = []
    const endMs = performance.now() + lookMs
    let counted: number | null = null
    do {
      options.signal?.throwIfAborted()
      const part = shortage === undefined ? await cidsLike(pattern, after) : await shortPins.list(shortage, after, options)
      counted = part.total
      after = part.next
      const cids = part.cids.filter(cid => matchesCid(pattern, cid))
      for (let at = 0; at < cids.length; ) {
        const some = cids.slice(at, at + limit - pins.length)
        at += some.length
        const agreed = (await Promise.all(some.map(cid => pinset.get(cid)))).flatMap(pin => (pin && meets(pin, criteria) ? [pin] : []))
        pins.push(...(await this.#withCopies(agreed, options)).filter(pin => wanted === undefined || isIn(pin, wanted, criteria)))
        if (at === cids.length || (pins.length < limit && performance.now() < endMs)) continue
        after = some.at(-1) ?? after
        break
      }
    } while (after !== null && pins.length < limit && performance.now() < endMs)
    seen += pins.length
    const isUnfiltered = query.cid === undefined && status === undefined && isEmpty(criteria)
    const total = after === null ? seen : isUnfiltered ? counted : null
    return { pins, total: total ?? seen, isTotalExact: total !== null, next: after && `${after}.${seen}` }
  }

  async #page(criteria: Criteria, options: PageOptions): Promise<Found> {
    const { pins, ...rest } = await this.#parts.finder.page(criteria, options)
    return { ...rest, pins: await this.#withCopies(pins, options) }
  }

  /** One question to each holder. */
  async #withCopies(pins: readonly Pin[], { signal }: Abortable): Promise<readonly ShownPin[]> {
    if (pins.length === 0) return []
    const members = this.#parts.members()
    const columns = await Promise.all(
      members.map(async member => {
        const held = pins.filter(pin => holds(member.id, pin))
        const answer: CopiesOnPeer | undefined = held.length === 0 ? undefined : await this.#parts.shown.on(member, held, { signal })
        return new Map(held.map(({ cid }, at) => [cid, { copy: answer?.copies[at], size: answer?.sizes[at] ?? null }]))
      })
    )
    return pins.map(pin => {
      const copies = new Map<PeerId, PeerStatus>()
      let size: number | null = null
      for (const [at, member] of members.entries()) {
        const known = columns[at]?.get(pin.cid)
        if (known?.copy) copies.set(member.id, statusOf(member, known.copy))
        size ??= known?.size ?? null
      }
      return { ...pin, size, copies }
    })
  }

  async #inState(wanted: ReadonlySet<Status>, criteria: Criteria, options: PageOptions): Promise<Found> {
    const few = wanted.isSubsetOf(unsettled) ? await this.#unsettled(wanted, criteria, options) : undefined
    if (few !== undefined) return few
    // Many copies are in this state, or no peer can name them all.
    const endMs = performance.now() + lookMs
    const found: ShownPin[] = []
    for (let { place } = options; ; ) {
      const { pins, next } = await this.#page(criteria, { ...options, limit: pageLimitMax, place })
      for (const pin of pins) {
        if (!isIn(pin, wanted, criteria)) continue
        found.push(pin)
        if (found.length === options.limit) return { pins: found, next: placeOf(pin, cidBytes(pin.cid), options.isByName), total: null }
      }
      place = next
      if (place === null || performance.now() > endMs) return { pins: found, next: place, total: null }
    }
  }

  /** `undefined` if a peer has more such copies than it can name. */
  async #unsettled(wanted: ReadonlySet<Status>, criteria: Criteria, options: PageOptions): Promise<Found | undefined> {
    const { pinset } = this.#parts
    const { isByName, isReverse, place, limit, signal } = options
    const asked = this.#parts.members().filter(({ id }) => criteria.peer === undefined || criteria.peer === id)
    const answers = await Promise.all(asked.map(member => this.#operationsOn(member, wanted, { signal })))
    if (answers.some(answer => answer !== null && !answer.isWhole)) return undefined
    const cids = new Set(answers.flatMap(answer => answer?.operations.map(([cid]) => cid) ?? []))
    const pins = (await Promise.all([...cids].map(cid => pinset.get(cid)))).flatMap(pin => {
      return pin && meets(pin, criteria) ? [{ pin, place: placeOf(pin, cidBytes(pin.cid), isByName) }] : []
    })
    const sorted = pins.sort((one, other) => compare(one.place, other.place, isReverse))
    const rest = sorted.filter(one => place === null || compare(one.place, place, isReverse) > 0)
    const page = rest.slice(0, limit)
    return {
      pins: await this.#withCopies(
        page.map(({ pin }) => pin),
        options
      ),
      next: rest.length > limit ? (page.at(-1)?.place ?? null) : null,
      total: answers.includes(null) ? null : pins.length,
      least: pins.length
    }
  }

  /** `null` if the peer does not answer. */
  async #operationsOn({ id, isAlive }: KnownPeer, wanted: ReadonlySet<Status>, { signal }: Abortable) {
    if (!isAlive) return null
    using limit = new Limit([signal], { ms: answerMs })
    try {
      return await unlessAborted(this.#parts.unsettled.of(id, wanted, limit), limit.signal)
    } catch {
      signal?.throwIfAborted()
      return null
    }
  }
}

/** Whether a copy, or the one on `peer`, is in a wanted state. */
export function isIn({ copies }: ShownPin, wanted: ReadonlySet<Status>, { peer }: Pick<PinQuery, 'peer'>): boolean {
  for (const [id, { status }] of copies) if (wanted.has(status) && (peer === undefined || peer === id)) return true
  return false
}

/** Without the addresses of the Kubo, which would be the longest part of a page. */
function statusOf({ name }: KnownPeer, copy: Copy): PeerStatus {
  return { peerName: name, ipfsId: null, ipfsAddresses: [], ...copy }
}

/** Without `cid`, a pattern that all CIDs match. @throws ClusterError `invalid` */
export function cidPatternOf({ cid }: PinQuery): CidPattern {
  const pattern = cid === undefined ? { start: '', end: '' } : tryCidPattern(cid)
  if (pattern === undefined) throw invalid('no CID begins like this: expected the beginning of one, such as bafybeig or QmYwAP')
  return pattern
}

/** @throws ClusterError `invalid` for a cursor of another order */
function cidCursorIn(text: string | undefined): { readonly after: Cid | null; readonly seen: number } {
  if (!text) return { after: null, seen: 0 }
  const [, cid = '', seen] = /^(\w+)\.(\d{1,15})$/.exec(text) ?? []
  const after = tryCid(cid)
  if (after === undefined) throw invalid(wrongCursor)
  return { after, seen: Number(seen) }
}

const wrongCursor = 'this cursor is not of a page in this order: expected "next" of the page before'

export function cursorOf({ place, seen }: Cursor): string {
  return `${Buffer.from(place ?? []).toString('base64url')}.${seen}`
}

/** @throws ClusterError `invalid` for a limit or a cursor that does not fit */
export function wishedPage({ order = 'newest', limit = limitDefault, cursor }: PinQuery) {
  if (!Number.isInteger(limit) || limit < 1 || limit > pageLimitMax) throw invalid(`a page has 1 to ${pageLimitMax} pins`)
  const isByName = order === 'name' || order === 'name-descending'
  return { isByName, isReverse: order === 'newest' || order === 'name-descending', limit, ...cursorIn(cursor, isByName) }
}

/** @throws ClusterError `invalid` for a cursor of another order */
function cursorIn(text: string | undefined, isByName: boolean): Cursor {
  if (!text) return { place: null, seen: 0 }
  const [, bytes = '', seen] = /^([\w-]{14,400})\.(\d{1,15})$/.exec(text) ?? []
  const place = Buffer.from(bytes, 'base64url')
  const isPlace = ['n/', 'd/'].includes(place.toString('latin1', 0, 2)) && (isByName || !isNamePlace(place))
  if (!isPlace) throw invalid(wrongCursor)
  return { place, seen: Number(seen) }
}
