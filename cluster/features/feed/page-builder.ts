/** Builds the page between two cursors. Values are read now, so an item may be newer than the page's cursor, and is then sent again. */
import type { Change, MissingNews, ResetItem } from '../../../src/api/feed.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import type { KnownPeer } from '../../copies/enough-copies.ts'
import { holds } from '../../placement/allocator.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { LocalStatus } from '../../tracker/tracker-api.ts'
import type { CopyTail } from './copy-tail.ts'
import type { Cursor } from './cursor.ts'
import type { EventLogs } from './event-logs.ts'
import type { OverviewLists } from './overview-lists.ts'
import type { PinLogs } from './pin-log.ts'

export interface PageBuilderParts extends PinLogs {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get'>
  readonly tails: ReadonlyMap<PeerId, CopyTail>
  readonly events: Pick<EventLogs, 'byPeer'>
  readonly lists: OverviewLists
  readonly members: () => readonly KnownPeer[]
}

export interface Page {
  readonly items: readonly Change[]
  readonly cursor: Cursor
  readonly missing: readonly MissingNews[]
  /** The changed requests, for readers that select by name or owner. They are absent from pages that cover no changes. */
  readonly requests?: PageRequests
}

export interface PageRequests {
  /** The names in `RequestChange`, for each pin. `null` if they are no longer known. */
  readonly changed: ReadonlyMap<Cid, readonly (string | null)[]> | null
  /** The existing pins among these, and among the items. */
  readonly pins: ReadonlyMap<Cid, Pin>
}

type Read = (cid: Cid) => Promise<Pin | undefined>

export const forgottenReset: ResetItem = {
  kind: 'reset',
  lists: ['pins'],
  peer: null,
  reason: 'more pins have changed than this peer remembers'
}

/** The most pins on a page, and the most copies or events of each peer. */
const itemsMax = 500
/** Microseconds by which a reader's cursor may be ahead of this peer, which polls the others with some delay. */
const aheadMaxMicros = 5_000_000

export class PageBuilder {
  readonly #parts: PageBuilderParts
  /** The lowest positions that resuming readers have brought. They stand in for members that have not answered this peer yet. */
  readonly #inherited = { copies: new Map<PeerId, number>(), events: new Map<PeerId, number>() }

  constructor(parts: PageBuilderParts) {
    this.#parts = parts
  }

  /** The cursor after everything that has happened so far. */
  get head(): Cursor {
    const { pins, tails, events, lists, members } = this.#parts
    const copies = new Map<PeerId, number>()
    const eventPositions = new Map<PeerId, number>()
    for (const { id } of members()) {
      const copy = tails.get(id)?.log?.last ?? this.#inherited.copies.get(id)
      const event = events.byPeer.get(id)?.last ?? this.#inherited.events.get(id)
      if (copy !== undefined) copies.set(id, copy)
      if (event !== undefined) eventPositions.set(id, event)
    }
    return { pins: pins.last, copies, events: eventPositions, lists: lists.versions }
  }

  /** Call it with the cursor of a reader that comes from another peer. */
  inherit({ copies, events }: Pick<Cursor, 'copies' | 'events'>): void {
    for (const [peer, at] of copies) this.#inherited.copies.set(peer, Math.min(at, this.#inherited.copies.get(peer) ?? at))
    for (const [peer, at] of events) this.#inherited.events.set(peer, Math.min(at, this.#inherited.events.get(peer) ?? at))
  }

  /** The lists of peers and problems, for a new reader. */
  get currentLists(): readonly Change[] {
    const { peers, problems } = this.#parts.lists
    return [
      { kind: 'peers', peers },
      { kind: 'problems', problems }
    ]
  }

  /** @returns a page whose cursor is `to` itself if nothing is left between them */
  async between(from: Cursor, to: Cursor): Promise<Page> {
    const { lists } = this.#parts
    const reads = new Map<Cid, Promise<Pin | undefined>>()
    const read: Read = cid => reads.getOrInsertComputed(cid, () => this.#parts.pinset.get(cid))
    const { changed, ...pins } = await this.#pins(from.pins, to.pins, read)
    const copies = await this.#copies(from, to, read)
    const found = (await Promise.all(reads.values())).flatMap(pin => (pin ? [[pin.cid, pin] as const] : []))
    const events = this.#events(from, to)
    const items = [...pins.resets, ...copies.resets, ...pins.items, ...copies.items, ...events.items]
    if (from.lists.peers !== to.lists.peers) items.push({ kind: 'peers', peers: lists.peers })
    if (from.lists.problems !== to.lists.problems) items.push({ kind: 'problems', problems: lists.problems })
    const cursor: Cursor = { pins: pins.at, copies: copies.at, events: events.at, lists: to.lists }
    return { items, cursor: isSame(cursor, to) ? to : cursor, missing: this.missingFor(from), requests: { changed, pins: new Map(found) } }
  }

  async #pins(
    after: number,
    until: number,
    read: Read
  ): Promise<{ resets: ResetItem[]; items: Change[]; at: number } & Pick<PageRequests, 'changed'>> {
    const { pins, requests } = this.#parts
    if (after < pins.from) {
      return { resets: [forgottenReset], items: [], at: until, changed: new Map() }
    }
    const { entries, at } = pins.between(after, until, { max: itemsMax })
    const items = entries.map(async ({ key: cid, value }): Promise<Change> => {
      const pin = (await read(cid)) ?? null
      const { name, former } = pins.get(cid) ?? value
      return { kind: 'pin', cid, name, ...(former.length > 0 && { formerNames: former }), pin }
    })
    const changed = after < requests.from ? null : new Map<Cid, (string | null)[]>()
    if (changed !== null)
      for (const { value } of requests.between(after, at, { max: Number.POSITIVE_INFINITY }).entries)
        changed.get(value.cid)?.push(value.name) ?? changed.set(value.cid, [value.name])
    // A pin that has changed again is on a later page, but this change may be the only one that concerns an owner.
    const [done] = await Promise.all([Promise.all(items), ...[...(changed?.keys() ?? [])].map(read)])
    return { resets: [], items: done, at, changed }
  }

  async #copies(from: Cursor, to: Cursor, read: Read): Promise<{ resets: ResetItem[]; items: Change[]; at: ReadonlyMap<PeerId, number> }> {
    const { tails, members } = this.#parts
    const byId = new Map(members().map(member => [member.id, member]))
    const at = new Map(to.copies)
    const resets: ResetItem[] = []
    const items: Promise<Change>[] = []
    for (const [peer, until] of to.copies) {
      const [after, log, member] = [from.copies.get(peer), tails.get(peer)?.log, byId.get(peer)]
      if (log === undefined || member === undefined) continue
      if (after === undefined || after < log.from || after > log.last + aheadMaxMicros) {
        const reason = `it is not known which copies on ${member.name || peer} have changed`
        resets.push({ kind: 'reset', lists: ['copies'], peer, reason })
        continue
      }
      const range = log.between(after, until, { max: itemsMax })
      for (const { key, value } of range.entries) items.push(this.#copy(key, member, value, read))
      at.set(peer, range.at)
    }
    return { resets, items: await Promise.all(items), at }
  }

  async #copy(
    cid: Cid,
    { id: peer, name: peerName, ipfsId }: KnownPeer,
    { status: own, ...rest }: LocalStatus,
    read: Read
  ): Promise<Change> {
    const pin = await read(cid)
    const name = pin?.name ?? this.#parts.pins.get(cid)?.name ?? ''
    // A peer that is no holder is `remote`, as in a status.
    const status = own === 'unpinned' && pin && !holds(peer, pin) ? 'remote' : own
    return { kind: 'copy', cid, name, peer, copy: { peerName, ipfsId, ipfsAddresses: [], status, ...rest } }
  }

  #events(from: Cursor, to: Cursor): { items: Change[]; at: ReadonlyMap<PeerId, number> } {
    const at = new Map(to.events)
    const found = [...to.events].flatMap(([peer, until]) => {
      const range = this.#parts.events.byPeer.get(peer)?.between(from.events.get(peer) ?? 0, until, { max: itemsMax })
      if (range) at.set(peer, range.at)
      return range?.entries.map(({ value }) => value) ?? []
    })
    return { items: found.toSorted((a, b) => a.timestamp - b.timestamp).map(event => ({ kind: 'event', event })), at }
  }

  /** The sources whose changes a reader at this cursor is not getting now. */
  missingFor(reader: Cursor): readonly MissingNews[] {
    const { self, pins, tails, lists, members } = this.#parts
    const byId = new Map(members().map(({ id, name }) => [id, name]))
    const nameOf = (peer: PeerId) => byId.get(peer) ?? ''
    const missing: MissingNews[] = []
    const isBehind = reader.pins > pins.last
    if (isBehind || !lists.hasLeader) {
      const reason = isBehind ? 'it has not applied yet what this reader knows' : 'it knows no leader, so others may have changed pins'
      missing.push({ kind: 'pin', peer: self, peerName: nameOf(self), reason })
    }
    for (const { peer, error: reason } of tails.values())
      if (reason !== '') missing.push({ kind: 'copy', peer, peerName: nameOf(peer), reason })
    return missing
  }
}

function isSame(one: Cursor, other: Cursor): boolean {
  const areSame = (one: ReadonlyMap<PeerId, number>, other: ReadonlyMap<PeerId, number>) =>
    one.size === other.size && [...one].every(([peer, at]) => other.get(peer) === at)
  return (
    one.pins === other.pins &&
    one.lists.peers === other.lists.peers &&
    one.lists.problems === other.lists.problems &&
    areSame(one.copies, other.copies) &&
    areSame(one.events, other.events)
  )
}
