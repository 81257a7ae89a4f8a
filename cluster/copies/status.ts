/** The status of one or many pins on all peers, as the peers see it now. */
import type { StatusesOptions } from '../../src/api.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { type Cid, type PeerId, type PeerStatus, type Pin, type PinStatus, type Status, statuses } from '../../src/types.ts'
import { holds, isUnderReplicated } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import type { Copies, Copy } from './copies.ts'
import { type KnownPeer, kubosOf, tooFew } from './enough-copies.ts'
import { FormerHolders } from './former-holders.ts'
import { pageMax, type UnsettledPage } from './messages.ts'
import type { Unsettled } from './unsettled.ts'

export interface StatusParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'onChange' | 'onReplaced'>
  readonly copies: Pick<Copies, 'of' | 'ofMany' | 'remote' | 'queued' | 'silent'>
  readonly unsettled: Pick<Unsettled, 'on' | 'of'>
  readonly clock: Clock
  /** All members, sorted by id. */
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` while this peer has no state */
  readonly requireState: () => void
}

/** A peer that did not answer for a list is not asked again within this time. */
const silenceMs = 60_000

const noPin: Pick<Pin, 'name' | 'allocations' | 'origins' | 'metadata'> = { name: '', allocations: [], origins: [], metadata: {} }

export class PinStatuses {
  readonly #parts: StatusParts
  readonly #strangers: FormerHolders

  constructor(parts: StatusParts) {
    this.#parts = parts
    this.#strangers = new FormerHolders(parts.pinset)
  }

  async one(cid: Cid, { local = false, signal }: { local?: boolean | undefined } & Abortable = {}): Promise<PinStatus> {
    this.#parts.requireState()
    const pin = await this.#parts.pinset.get(cid)
    const asked = this.#asked(local)
    const { members } = asked
    const copies = await Promise.all(
      members.map(({ id }) => {
        if (pin !== undefined && !holds(id, pin)) return this.#parts.copies.remote()
        // No peer has to hold a CID that is not pinned. Only this peer is asked, because it may still be removing its copy.
        if (pin === undefined && id !== this.#parts.self) return unpinned(this.#parts.clock.wallMs())
        return this.#parts.copies.of(id, pin ?? { cid, version: 0 }, { signal })
      })
    )
    return this.#status(cid, pin, asked, copies)
  }

  async *many(options: StatusesOptions = {}): AsyncIterable<PinStatus> {
    this.#parts.requireState()
    const { cids, isRecorded, filter, local, signal } = options
    if (isRecorded) {
      yield* this.#recorded(options)
      return
    }
    if (cids !== undefined) {
      for (const cid of cids) yield await this.one(cid, { local, signal })
      return
    }
    const wanted = filter === undefined ? undefined : new Set(filter)
    const asked = this.#asked(local ?? false)
    if (wanted === undefined || settled.some(status => wanted.has(status))) yield* this.#listed(wanted, asked, { signal })
    else yield* this.#unsettled(wanted, asked, { signal })
  }

  /**
   * Lists all pins with unfinished operations, or the given ones. Takes one call to each peer, or one more for each thousand pins if a peer
   * has too many operations for one answer.
   */
  async *#recorded({ cids, local = false, signal }: StatusesOptions): AsyncIterable<PinStatus> {
    const asked = this.#asked(local)
    const underWay = await this.#askForOperations(asked, { signal })
    const named = cids ?? [...underWay]
    for (let at = 0; at < named.length; at += pageMax) {
      const pins = await Promise.all(named.slice(at, at + pageMax).map(cid => this.#parts.pinset.get(cid)))
      yield* await this.#page(
        pins.filter(pin => pin !== undefined),
        asked,
        undefined,
        { signal }
      )
    }
  }

  /** Asks each peer which pins wait, run or have failed there. @returns these pins */
  async #askForOperations(asked: Asked, { signal }: Abortable): Promise<ReadonlySet<Cid>> {
    const pages = await Promise.all(
      asked.members.map(async ({ id }) => {
        const page = await this.#parts.unsettled.of(id, unsettledStatuses, { signal })
        if (page.isWhole) asked.operationsOf.set(id, { ...page, operations: new Map(page.operations) })
        return page
      })
    )
    return new Set(pages.flatMap(({ operations }) => operations.map(([cid]) => cid)))
  }

  async *#listed(wanted: ReadonlySet<Status> | undefined, asked: Asked, { signal }: Abortable): AsyncIterable<PinStatus> {
    await this.#askForOperations(asked, { signal })
    const remote = this.#parts.copies.remote()
    const columns = asked.members.map(({ id }) => this.#columnOf(id, asked, remote))
    if (columns.every(column => column !== undefined)) {
      for await (const pin of this.#parts.pinset.list()) {
        const status = this.#status(
          pin.cid,
          pin,
          asked,
          columns.map(column => column(pin)),
          wanted
        )
        if (status.peers.size > 0) yield status
      }
      return
    }
    let page: Pin[] = []
    for await (const pin of this.#parts.pinset.list()) {
      page.push(pin)
      if (page.length < pageMax) continue
      yield* await this.#page(page, asked, wanted, { signal })
      page = []
    }
    yield* await this.#page(page, asked, wanted, { signal })
  }

  /** A function that gives the status of each pin on a peer. `undefined` if the peer has not reported all its unfinished operations. */
  #columnOf(id: PeerId, { operationsOf }: Asked, remote: Copy): ((pin: Pin) => Copy) | undefined {
    const known = operationsOf.get(id)
    return known && (pin => (holds(id, pin) ? this.#copyByOperations(known, pin) : remote))
  }

  /** The statuses of some pins. A peer that has not reported all its unfinished operations is asked for all of them in one call. */
  async #page(pins: readonly Pin[], asked: Asked, wanted: ReadonlySet<Status> | undefined, { signal }: Abortable): Promise<PinStatus[]> {
    if (pins.length === 0) return []
    const { copies } = this.#parts
    const remote = copies.remote()
    const columns = await Promise.all(
      asked.members.map(async ({ id }) => {
        const column = this.#columnOf(id, asked, remote)
        if (column !== undefined) return column
        const held = pins.flatMap(pin => (holds(id, pin) ? [pin.cid] : []))
        const said = held.length === 0 ? [] : await this.#askForPage(id, held, asked, { signal })
        const byCid = new Map(held.map((cid, index) => [cid, said[index] ?? copies.silent('gave a short answer')]))
        return (pin: Pin) => byCid.get(pin.cid) ?? remote
      })
    )
    return pins.flatMap(pin => {
      const copies = columns.map(column => column(pin))
      const status = this.#status(pin.cid, pin, asked, copies, wanted)
      return status.peers.size === 0 ? [] : [status]
    })
  }

  /**
   * The status on a peer that has reported all its unfinished operations: all other pins are pinned there. Their timestamp is that of the
   * pin, as in ipfs-cluster.
   */
  #copyByOperations({ operations, applied, kuboError }: PeerOperations, { cid, version, timestamp }: Pin): Copy {
    const operation = operations.get(cid)
    if (operation !== undefined) return operation
    if (version > applied) return this.#parts.copies.queued()
    if (kuboError !== '') return this.#parts.copies.silent(kuboError)
    return { status: 'pinned', error: '', attemptCount: 0, priorityPin: false, timestamp, progress: null }
  }

  /**
   * Asks a peer for the status of several pins. A peer that did not answer is not asked again for a while, or each page would wait for its
   * time limit.
   */
  async #askForPage(peer: PeerId, cids: readonly Cid[], { silent }: Asked, { signal }: Abortable): Promise<readonly Copy[]> {
    const { copies, clock } = this.#parts
    const known = silent.get(peer)
    if (known !== undefined && clock.monotonicMs() < known.untilMs) return cids.map(() => known.copy)
    try {
      return await copies.ofMany(peer, cids, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      const copy = copies.silent(error)
      silent.set(peer, { copy, untilMs: clock.monotonicMs() + silenceMs })
      return cids.map(() => copy)
    }
  }

  /** Lists the pins that wait, run or have failed, even if they are not in the pinset. */
  async *#unsettled(wanted: ReadonlySet<Status>, asked: Asked, { signal }: Abortable): AsyncIterable<PinStatus> {
    const { pinset, unsettled } = this.#parts
    const ids = asked.members.map(({ id }) => id)
    const { isWhole, byCid } = await unsettled.on(ids, wanted, { signal })
    if (!isWhole) yield* this.#listed(wanted, asked, { signal })
    for (const [cid, found] of byCid) {
      const pin = await pinset.get(cid)
      const copies = ids.map(id => found.get(id))
      if (isWhole || pin === undefined) yield this.#status(cid, pin, asked, copies, wanted)
    }
    if (!isWhole || asked.members !== asked.all || !wanted.has('cluster_error')) return
    for await (const pin of this.#strangers.pins(asked.kubos, { signal })) {
      if (!byCid.has(pin.cid)) yield this.#status(pin.cid, pin, asked, [], wanted)
    }
  }

  #asked(local: boolean): Asked {
    const all = this.#parts.members()
    return {
      all,
      kubos: kubosOf(all),
      members: local ? all.filter(({ id }) => id === this.#parts.self) : all,
      operationsOf: new Map(),
      silent: new Map()
    }
  }

  #status(cid: Cid, pin: Pin | undefined, asked: Asked, copies: readonly (Copy | undefined)[], wanted?: ReadonlySet<Status>): PinStatus {
    const { name, allocations, origins, metadata } = pin ?? noPin
    const { all, members, kubos } = asked
    const lack =
      pin !== undefined && isUnderReplicated(pin, kubos)
        ? tooFew(
            pin,
            all.filter(({ id }) => holds(id, pin))
          ).message
        : ''
    let peers = new Map<PeerId, PeerStatus>()
    for (const [index, member] of members.entries()) {
      const copy = copies[index]
      if (copy === undefined || (wanted && !wanted.has(copy.status))) continue
      const isLacking = lack !== '' && copy.error === '' && allocations.includes(member.id)
      peers.set(member.id, peerStatus(member, isLacking ? { ...copy, error: lack } : copy))
    }
    if (members === all && (wanted?.has('cluster_error') ?? true) && allocations.some(id => !kubos.has(id))) {
      for (const id of allocations) if (!kubos.has(id)) peers.set(id, this.#formerHolder(id))
      peers = new Map([...peers].sort(([a], [b]) => (a < b ? -1 : 1)))
    }
    return { cid, name, allocations, origins, metadata, created: pin?.timestamp ?? this.#parts.clock.wallMs(), peers }
  }

  /** The status on a holder that is no member. Without it, a pin that only such peers hold would have no status at all. */
  #formerHolder(id: PeerId): PeerStatus {
    const copy = this.#parts.copies.silent('it has left the cluster: another peer will replace it')
    return peerStatus({ id, name: '', ipfsId: null, ipfsAddresses: [], isAlive: false }, copy)
  }
}

interface PeerOperations extends Pick<UnsettledPage, 'applied' | 'kuboError'> {
  readonly operations: ReadonlyMap<Cid, LocalStatus>
}

/** The peers that are asked for a list, and what they have answered so far. */
interface Asked {
  readonly members: readonly KnownPeer[]
  /** All members, including those that are not asked. */
  readonly all: readonly KnownPeer[]
  readonly kubos: ReadonlyMap<PeerId, string | null>
  /** Peers that have reported all their unfinished operations. All other pins that they hold are pinned. */
  readonly operationsOf: Map<PeerId, PeerOperations>
  /** Peers that did not answer, and until when they are not asked again, on the monotonic clock. */
  readonly silent: Map<PeerId, { readonly copy: Copy; readonly untilMs: number }>
}

/** Statuses of pins that have no unfinished operation. */
const settled = ['pinned', 'unexpectedly_unpinned', 'sharded', 'remote'] as const satisfies readonly Status[]

const unsettledStatuses: ReadonlySet<Status> = new Set(statuses.filter(status => !settled.some(one => one === status)))

function peerStatus({ name, ipfsId, ipfsAddresses }: KnownPeer, copy: Copy): PeerStatus {
  return { peerName: name, ipfsId, ipfsAddresses, ...copy }
}

function unpinned(timestamp: number): LocalStatus {
  return { status: 'unpinned', error: '', attemptCount: 0, priorityPin: false, timestamp, progress: null }
}
