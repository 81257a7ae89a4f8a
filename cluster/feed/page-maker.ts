/** Makes the items between two places. Values are read now, so an item may be newer than the place behind it, and then comes again. */
import type { Change, MissingNews, ResetItem } from '../../src/feed.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import type { CopyTail } from './copy-tail.ts'
import type { Place } from './cursor.ts'
import type { EventTrails } from './event-trails.ts'
import type { PinNames } from './pin-trail.ts'
import type { ShownLists } from './shown-lists.ts'
import type { Trail } from './trail.ts'

/** A member, as its copies are shown. */
export interface ShownPeer {
  readonly id: PeerId
  readonly name: string
  readonly ipfsId: string | null
}

export interface PageMakerParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get'>
  readonly pins: Trail<Cid, PinNames>
  readonly tails: ReadonlyMap<PeerId, CopyTail>
  readonly events: Pick<EventTrails, 'byPeer'>
  readonly lists: ShownLists
  readonly members: () => readonly ShownPeer[]
}

export interface MadePage {
  readonly items: readonly Change[]
  readonly place: Place
  readonly missing: readonly MissingNews[]
}

/** Items of one kind on a page; of copies, of one peer. */
const itemsMax = 500
/** Microseconds by which a reader may know more than this peer, which asks the others now and then. */
const aheadMax = 5_000_000

export class PageMaker {
  readonly #parts: PageMakerParts
  /** What readers from other peers knew of members that have not told this peer anything yet: the least of all. */
  readonly #inherited = { copies: new Map<PeerId, number>(), events: new Map<PeerId, number>() }

  constructor(parts: PageMakerParts) {
    this.#parts = parts
  }

  /** The place behind everything that has happened so far. */
  get present(): Place {
    const { pins, tails, events, lists, members } = this.#parts
    const copies = new Map<PeerId, number>()
    const told = new Map<PeerId, number>()
    for (const { id } of members()) {
      const copy = tails.get(id)?.trail?.last ?? this.#inherited.copies.get(id)
      const event = events.byPeer.get(id)?.last ?? this.#inherited.events.get(id)
      if (copy !== undefined) copies.set(id, copy)
      if (event !== undefined) told.set(id, event)
    }
    return { pins: pins.last, copies, events: told, lists: lists.numbers }
  }

  /** Call it with the place of a reader that comes from another peer. */
  inherit({ copies, events }: Pick<Place, 'copies' | 'events'>): void {
    for (const [peer, at] of copies) this.#inherited.copies.set(peer, Math.min(at, this.#inherited.copies.get(peer) ?? at))
    for (const [peer, at] of events) this.#inherited.events.set(peer, Math.min(at, this.#inherited.events.get(peer) ?? at))
  }

  /** Both lists, for a reader who has none of them. */
  get wholeLists(): readonly Change[] {
    const { peers, problems } = this.#parts.lists
    return [
      { kind: 'peers', peers },
      { kind: 'problems', problems }
    ]
  }

  /** @returns a page whose place is `to` itself if nothing is left between them */
  async between(from: Place, to: Place): Promise<MadePage> {
    const { lists } = this.#parts
    const pins = await this.#pins(from.pins, to.pins)
    const copies = await this.#copies(from, to)
    const events = this.#events(from, to)
    const items = [...pins.resets, ...copies.resets, ...pins.items, ...copies.items, ...events.items]
    if (from.lists.peers !== to.lists.peers) items.push({ kind: 'peers', peers: lists.peers })
    if (from.lists.problems !== to.lists.problems) items.push({ kind: 'problems', problems: lists.problems })
    const place: Place = { pins: pins.at, copies: copies.at, events: events.at, lists: to.lists }
    return { items, place: isSame(place, to) ? to : place, missing: this.missingFor(from) }
  }

  async #pins(after: number, until: number): Promise<{ resets: ResetItem[]; items: Change[]; at: number }> {
    const { pins, pinset } = this.#parts
    if (after < pins.from) {
      const reason = 'more pins have changed than this peer remembers'
      return { resets: [{ kind: 'reset', lists: ['pins'], peer: null, reason }], items: [], at: until }
    }
    const { steps, at } = pins.between(after, until, { max: itemsMax })
    const items = steps.map(async ({ key: cid, value }): Promise<Change> => {
      const pin = (await pinset.get(cid)) ?? null
      const { name, former } = pins.get(cid) ?? value
      return { kind: 'pin', cid, name, ...(former.length > 0 && { formerNames: former }), pin }
    })
    return { resets: [], items: await Promise.all(items), at }
  }

  async #copies(from: Place, to: Place): Promise<{ resets: ResetItem[]; items: Change[]; at: ReadonlyMap<PeerId, number> }> {
    const { tails, members } = this.#parts
    const byId = new Map(members().map(member => [member.id, member]))
    const at = new Map(to.copies)
    const resets: ResetItem[] = []
    const items: Promise<Change>[] = []
    for (const [peer, until] of to.copies) {
      const [after, trail, member] = [from.copies.get(peer), tails.get(peer)?.trail, byId.get(peer)]
      if (trail === undefined || member === undefined) continue
      if (after === undefined || after < trail.from || after > trail.last + aheadMax) {
        const reason = `it is not known which copies on ${member.name || peer} have changed`
        resets.push({ kind: 'reset', lists: ['copies'], peer, reason })
        continue
      }
      const found = trail.between(after, until, { max: itemsMax })
      for (const { key, value } of found.steps) items.push(this.#copy(key, member, value))
      at.set(peer, found.at)
    }
    return { resets, items: await Promise.all(items), at }
  }

  async #copy(cid: Cid, { id: peer, name: peerName, ipfsId }: ShownPeer, { status: own, ...rest }: LocalStatus): Promise<Change> {
    const pin = await this.#parts.pinset.get(cid)
    const name = pin?.name ?? this.#parts.pins.get(cid)?.name ?? ''
    // As other answers show a peer that is no holder.
    const status = own === 'unpinned' && pin && !holds(peer, pin) ? 'remote' : own
    return { kind: 'copy', cid, name, peer, copy: { peerName, ipfsId, ipfsAddresses: [], status, ...rest } }
  }

  #events(from: Place, to: Place): { items: Change[]; at: ReadonlyMap<PeerId, number> } {
    const at = new Map(to.events)
    const found = [...to.events].flatMap(([peer, until]) => {
      const told = this.#parts.events.byPeer.get(peer)?.between(from.events.get(peer) ?? 0, until, { max: itemsMax })
      if (told) at.set(peer, told.at)
      return told?.steps.map(({ value }) => value) ?? []
    })
    return { items: found.toSorted((a, b) => a.timestamp - b.timestamp).map(event => ({ kind: 'event', event })), at }
  }

  /** What a reader at this place is not told at present. */
  missingFor(reader: Place): readonly MissingNews[] {
    const { self, pins, tails, lists, members } = this.#parts
    const byId = new Map(members().map(({ id, name }) => [id, name]))
    const nameOf = (peer: PeerId) => byId.get(peer) ?? ''
    const missing: MissingNews[] = []
    const isBehind = reader.pins > pins.last
    if (isBehind || !lists.hasLeader) {
      const reason = isBehind ? 'it has not applied yet what this reader knows' : 'it knows no leader, so others may have changed pins'
      missing.push({ kind: 'pin', peer: self, peerName: nameOf(self), reason })
    }
    for (const { peer, silence: reason } of tails.values())
      if (reason !== '') missing.push({ kind: 'copy', peer, peerName: nameOf(peer), reason })
    return missing
  }
}

function isSame(one: Place, other: Place): boolean {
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
