/** The status of one or many pins on all peers, as the peers observe it now. */

import type { StatusesOptions, StatusOptions } from '../../src/api/core.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, PeerStatus, Pin, PinStatus, Status } from '../../src/types.ts'
import { holds, isUnderReplicated } from '../placement/allocator.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { Pinset } from '../state/pinset.ts'
import { pinsOf } from './cid-pages.ts'
import { type Copy, fingerprint, operationStatuses, plainCopy } from './copy.ts'
import { doubtfulPins } from './doubtful-pins.ts'
import { queryPinsMax } from './endpoints.ts'
import { faultOf, isAwaited, type KnownPeer, kubosOf, tooFewHolders } from './enough-copies.ts'
import { type CopiesView, exceptionalCids, type PeerCopies, type Snapshot } from './view.ts'

export interface StatusParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'trashCounts'> & {
    readonly trash: Pick<Pinset['trash'], 'held'>
  }
  readonly view: Pick<CopiesView, 'copy' | 'snapshot' | 'hasManualPin'>
  readonly clock: Clock
  /** All members, sorted by id. */
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` while this peer has no state */
  readonly requireState: () => void
  /** Whether this peer's Kubo is about to remove its pin of a CID that the cluster no longer has. */
  readonly isUnpinning?: (cid: Cid) => boolean
}

/** The members and the statuses that one request is about. */
interface Scope {
  /** The members that are asked: `all` itself, or only this peer. */
  readonly members: readonly KnownPeer[]
  readonly all: readonly KnownPeer[]
  readonly kubos: ReadonlyMap<PeerId, string | null>
  readonly filter: ReadonlySet<Status> | undefined
}

/** Statuses of copies that have no operation, and so are not listed among a peer's exceptions. */
const settled: ReadonlySet<Status> = new Set<Status>(['pinned', 'unexpectedly_unpinned', 'sharded', 'remote'])

const noPin: Pick<Pin, 'name' | 'allocations' | 'origins' | 'metadata'> = { name: '', allocations: [], origins: [], metadata: {} }

/** A Kubo that takes longer is busy, and the status then says that the unpin is under way. */
const unpinWaitMs = 500

export class PinStatuses {
  readonly #parts: StatusParts

  constructor(parts: StatusParts) {
    this.#parts = parts
  }

  /** Each holder asks its Kubo. */
  async one(cid: Cid, { local = false, manual = false, signal }: StatusOptions = {}): Promise<PinStatus> {
    const { self, pinset, view, clock, requireState } = this.#parts
    requireState()
    const pin = await pinset.get(cid)
    const rows = pin === undefined && pinset.trashCounts.held > 0 ? await pinset.trash.held(cid) : []
    const scope = this.#scope(local)
    const copies = await Promise.all(
      scope.members.map(({ id }) => {
        if (pin !== undefined && !holds(id, pin)) return plainCopy('remote', clock.wallMs())
        // No peer has to hold a CID that is not pinned. Only this peer is asked, because it may still be removing its copy.
        if (pin === undefined && (id !== self || rows.length > 0)) return plainCopy('unpinned', clock.wallMs())
        return pin === undefined ? this.#removedCopy(cid, { signal }) : view.copy(id, pin, { signal })
      })
    )
    let status = this.#status(cid, pin, scope, copies)
    if (manual && pin === undefined) {
      const answers = await Promise.all(idsOf(scope).map(id => view.hasManualPin(id, cid, { signal })))
      status = { ...status, manualPinPeers: idsOf(scope).filter((_, at) => answers[at]) }
    }
    return rows.length === 0 ? status : { ...status, heldUntil: rows.reduce((end, { heldUntil }) => Math.max(end, heldUntil ?? 0), 0) }
  }

  async *many({ cids, isRecorded, filter, local = false, signal }: StatusesOptions = {}): AsyncIterable<PinStatus> {
    const { pinset, view, clock, requireState } = this.#parts
    requireState()
    if (cids !== undefined && !isRecorded) {
      for (const cid of cids) yield await this.one(cid, { local, signal })
      return
    }
    const scope = this.#scope(local, isRecorded ? undefined : filter)
    const isFew = scope.filter?.isDisjointFrom(settled) ?? false
    // A peer whose Kubo is down must list all its exceptions, because its other copies are `cluster_error`.
    const statuses = isFew && scope.filter?.has('cluster_error') === false ? [...scope.filter] : undefined
    const snapshot = await view.snapshot(idsOf(scope), statuses ? { statuses } : {}, { signal })
    if (isFew) return yield* this.#exceptions(snapshot, scope)
    const pins = isRecorded ? pinsOf(pinset, cids ?? exceptionalCids(snapshot.peers)) : pinset.list()
    const remote = plainCopy('remote', clock.wallMs())
    for await (const batch of batches(pins, queryPinsMax)) {
      const peers = await snapshot.about(batch)
      for (const pin of batch) {
        const copies = peers.map(copies => (holds(copies.peer, pin) ? copies.statusOf(pin) : remote))
        const status = this.#status(pin.cid, pin, scope, copies)
        if (status.peers.size > 0) yield status
      }
    }
  }

  /** An unpin returns once it is agreed, so the next status waits briefly for this peer's Kubo to follow. */
  async #removedCopy(cid: Cid, { signal }: Abortable): Promise<Copy> {
    const { self, view, clock, isUnpinning } = this.#parts
    const endMs = clock.monotonicMs() + unpinWaitMs
    let copy = await view.copy(self, { cid, version: 0 }, { signal })
    while (isUnpinning?.(cid) && (copy.status === 'unpin_queued' || copy.status === 'unpinning')) {
      const leftMs = endMs - clock.monotonicMs()
      if (leftMs <= 0) break
      copy = await view.copy(self, { cid, version: 0 }, { known: fingerprint(copy), waitMs: leftMs, signal })
    }
    return copy
  }

  /** Lists the statuses that only exceptions have, and those of copies that are unknown. It reads no other pins. */
  async *#exceptions(snapshot: Snapshot, scope: Scope): AsyncIterable<PinStatus> {
    const { pinset } = this.#parts
    // If a peer or its Kubo does not answer, every copy on it is a `cluster_error`.
    const wantsUnknown = scope.filter?.has('cluster_error') === true
    const unknown = snapshot.peers.filter(({ error }) => error !== '')
    const where = (allocation: Allocation): boolean =>
      wantsUnknown &&
      (unknown.some(({ peer }) => holds(peer, allocation)) ||
        (scope.members === scope.all && allocation.allocations.some(id => !scope.kubos.has(id))))
    const unpinned = new Set(exceptionalCids(snapshot.peers))
    for await (const batch of batches(doubtfulPins(pinset, snapshot.peers, { where }), queryPinsMax)) {
      const peers = await snapshot.about(batch)
      for (const pin of batch) {
        unpinned.delete(pin.cid)
        const copies = peers.map((copies, at) => (holds(copies.peer, pin) ? copies.statusOf(pin) : removalOf(pin.cid, snapshot.peers[at])))
        const status = this.#status(pin.cid, pin, scope, copies)
        if (status.peers.size > 0) yield status
      }
    }
    for (const cid of unpinned) {
      const copies = snapshot.peers.map(copies => removalOf(cid, copies))
      const status = this.#status(cid, undefined, scope, copies)
      if (status.peers.size > 0) yield status
    }
  }

  #scope(local: boolean, filter?: readonly Status[]): Scope {
    const all = this.#parts.members()
    const members = local ? all.filter(({ id }) => id === this.#parts.self) : all
    return { members, all, kubos: kubosOf(all), filter: filter && new Set(filter) }
  }

  /** @param copies in the order of `members` */
  #status(cid: Cid, pin: Pin | undefined, { members, all, kubos, filter }: Scope, copies: readonly (Copy | undefined)[]): PinStatus {
    const { clock } = this.#parts
    const { name, allocations, origins, metadata } = pin ?? noPin
    const warning = pin !== undefined && isUnderReplicated(pin, kubos) ? tooFewHolders(pin, all).message : ''
    let peers = new Map<PeerId, PeerStatus>()
    for (const [index, member] of members.entries()) {
      const { id, name: peerName, ipfsId, ipfsAddresses } = member
      const copy = copies[index]
      if (copy === undefined || (filter && !filter.has(copy.status))) continue
      const error = warning !== '' && copy.error === '' && allocations.includes(id) ? warning : copy.error
      peers.set(id, { peerName, ipfsId, ipfsAddresses, ...copy, error, ...availabilityOf(member, copy) })
    }
    // Without these rows, a pin that only former members hold would have no status at all.
    if (members === all && (filter?.has('cluster_error') ?? true) && allocations.some(id => !kubos.has(id))) {
      const copy = plainCopy('cluster_error', clock.wallMs(), 'it has left the cluster: another peer will replace it')
      for (const id of allocations) if (!kubos.has(id)) peers.set(id, { peerName: '', ipfsId: null, ipfsAddresses: [], ...copy })
      peers = new Map([...peers].sort(([a], [b]) => (a < b ? -1 : 1)))
    }
    return { cid, name, allocations, origins, metadata, created: pin?.timestamp ?? clock.wallMs(), peers }
  }
}

/** The status of a copy that its peer should not hold. A failed fetch stays in the records for a while after its pin has gone. */
function removalOf(cid: Cid, copies: PeerCopies | undefined): Copy | undefined {
  const copy = copies?.exceptions.get(cid)?.status
  return copy?.status === 'pin_error' ? undefined : copy
}

function availabilityOf(member: KnownPeer, copy: Copy): Pick<PeerStatus, 'isUnavailable' | 'fault'> | undefined {
  if (!operationStatuses.has(copy.status)) return undefined
  const fault = faultOf(member, copy)
  if (fault !== undefined) return { isUnavailable: true, fault }
  return isAwaited(member) ? undefined : { isUnavailable: true }
}

function idsOf({ members }: Scope): readonly PeerId[] {
  return members.map(({ id }) => id)
}
