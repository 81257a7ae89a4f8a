/**
 * Chooses the peers that hold a pin, in proportion to their free space. The same input always gives the same result.
 *
 * Each peer gets a score for each CID: a hash of both, weighted by free space (weighted rendezvous hashing, D. G. Thaler and C. V.
 * Ravishankar, "A Name-Based Mapping Scheme for Rendezvous", 1996). The highest scores win. So a peer with twice the space gets twice as many
 * pins, and every peer that allocates a pin chooses the same holders, if they roughly agree about free space. Choosing the peer with the
 * most space instead would send every pin to that peer until it reports its space again, while the other Kubos wait.
 *
 * If peers have tags such as region and zone, each further copy goes to the region with the fewest copies of the pin, and there to the zone
 * with the fewest. The scores decide among equals.
 *
 * Two differences to ipfs-cluster's balanced allocator are on purpose. A holder keeps its pins if its disk is full, because moving copies
 * away from a healthy peer takes time and gains nothing. And new replication factors take effect at once, also if they are higher.
 */

import { hash } from 'node:crypto'
import { ClusterError } from '../../src/errors.ts'
import { chosenPeersOf } from '../../src/pin-requests.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { afterCollection, type MemberState, unavailabilityOf } from '../reports/availability.ts'
import { isBetterHolder, isLower, type Location, neighboursOf, sharesDomain } from './locations.ts'
import { isAnyCrowded } from './room.ts'

export interface Candidate extends MemberState {
  readonly id: PeerId
  /** For messages. A member without a name is shown by its id. */
  readonly name?: string
  /** Peer id of its Kubo. Members with the same Kubo count as one copy. If it is unknown, the member counts as having its own Kubo. */
  readonly kuboId?: string | null
  /** It has been away for too long, so its copies no longer count. */
  readonly isLost?: boolean
  /** It is in maintenance, or has been away for less than `repin_delay`. If a pin of it is pinned again, it stays a holder. */
  readonly isExpectedBack?: boolean
  /** For a new copy, a member that lacks a tag is in a failure domain of its own. */
  readonly location?: Location
}

export interface Placement {
  readonly cid: Cid
  readonly replicationMin: number
  readonly replicationMax: number
  /** The current holders. Empty for a new pin, and for a pin on every peer. */
  readonly current: readonly PeerId[]
  /** The replication factors are those for which the current holders were chosen. */
  readonly isUnchanged: boolean
  /** The maximum that the pin has had so far. Absent if it is new, and the current holders are those of one that it replaces. */
  readonly previousMax?: number | undefined
  /** If the maximum is lowered: the current holders that are known to have their copies. */
  readonly complete?: readonly PeerId[] | undefined
  /** The peers that a client has chosen for the pin. They should be the first of `preferred`. */
  readonly chosen?: readonly PeerId[]
  /** Peers to choose first, in this order. */
  readonly preferred: readonly PeerId[]
  readonly candidates: readonly Candidate[]
}

/**
 * If the maximum is lowered, holders with complete copies stay, however full they are. They are ranked by their total space, because
 * the free space changes only with the next garbage collection, and a few free bytes would make one member keep every pin.
 *
 * @returns the holders, see {@link withSurplus}. Empty means every peer (both factors are -1)
 * @throws ClusterError `not_enough_peers` if fewer than the minimum can take the pin
 */
export function allocate(placement: Placement): PeerId[] {
  const { replicationMin: min, replicationMax: max, previousMax, complete = [] } = placement
  if (min === -1) return []
  const byId = remainingById(placement.candidates)
  const wasEverywhere = previousMax === -1
  const eligible = (wasEverywhere ? complete : placement.current).filter(id => isEligible(byId.get(id)))
  const running = eligible.filter(id => byId.get(id)?.isAlive)
  const absent = previousMax !== undefined ? eligible.filter(id => !running.includes(id) && byId.get(id)?.isExpectedBack) : []
  const kept = [...running, ...absent]
  // Keep the current holders, except those that are no longer members.
  if (placement.isUnchanged && distinct(kept, byId).length >= min) return placement.current.filter(id => byId.has(id))
  const order = ranking(placement, byId)
  const others = [...byId.keys()].filter(id => !kept.includes(id)).toSorted(order)
  const available = others.filter(id => (placement.chosen?.includes(id) ? willTake : canTake)(byId.get(id)))
  const lastResort = others.filter(id => !available.includes(id) && isLastResort(byId.get(id)))
  const chosenFirst = (peers: readonly PeerId[]) => preferenceGroups(peers, { preferred: placement.chosen ?? [] })
  const withCopy = byTotalSpace(
    running.filter(id => complete.includes(id)),
    placement
  )
  const unproven = running.filter(id => !complete.includes(id)).toSorted(order)
  // Of a pin on every peer, these are holders already, although they would get no new pin.
  const former = wasEverywhere ? byTotalSpace(others, placement).filter(id => isEligible(byId.get(id))) : []
  const holders = [...chosenFirst(withCopy), ...chosenFirst(unproven), absent]
  const chosen = spread([...holders, ...preferenceGroups(available, placement), lastResort, former], { count: max, byId })
  if (chosen.length < min) {
    throw new ClusterError(
      { code: 'not_enough_peers', wanted: min, available: chosen.length },
      `not enough peers to allocate CID. Needed at least: ${min}. Wanted at most: ${max}. Available candidates: ${chosen.length}. ${exclusions(placement, chosen)}`
    )
  }
  if (previousMax === undefined || isLowered(previousMax, max)) return chosen.toSorted()
  // The leader takes a surplus holder off, because it knows which of them have their copies.
  return kept.length > max ? placement.current.filter(id => byId.has(id)) : withLostHolders(chosen, placement, byId)
}

/** Whether a pin may have fewer copies with the maximum `max` than before. -1 means every peer. */
export function isLowered(previousMax: number, max: number): boolean {
  return max !== -1 && (previousMax === -1 || max < previousMax)
}

/** Sorts peers as {@link ranking} would if their Kubos were empty. */
function byTotalSpace(peers: readonly PeerId[], placement: Pick<Placement, 'cid' | 'preferred' | 'candidates'>): readonly PeerId[] {
  if (peers.length < 2) return peers
  const emptied = placement.candidates.map(one => ({ ...one, freeBytes: one.totalBytes ?? one.maxBytes ?? one.freeBytes }))
  return peers.toSorted(ranking(placement, remainingById(emptied)))
}

/**
 * Moves a pin to the `wanted` peers, as far as these have free space. They are added up to the maximum, and then replace other holders.
 *
 * @param holders as from {@link allocate}. During the move of a balance they are one more than the maximum
 * @returns the holders, sorted
 */
export function moveTo(
  wanted: readonly PeerId[],
  holders: readonly PeerId[],
  { replicationMax, candidates }: Pick<Placement, 'replicationMax' | 'candidates'>
): readonly PeerId[] {
  const byId = remainingById(candidates)
  const available = wanted.filter(id => (holders.includes(id) && !byId.get(id)?.isLost) || willTake(byId.get(id)))
  // Holders that are reachable are kept in preference to those that are down.
  const isReachable = (id: PeerId) => isEligible(byId.get(id)) && byId.get(id)?.isAlive === true
  const others = holders.filter(id => !available.includes(id)).toSorted((a, b) => Number(isReachable(b)) - Number(isReachable(a)))
  return distinct([...new Set([...available, ...others])], byId)
    .slice(0, replicationMax)
    .toSorted()
}

/**
 * Chooses new holders for an existing pin after members joined, left or failed.
 *
 * Members keep their pins, even if they are down for a moment. A lost member keeps its pins as long as there are enough holders without it.
 * Former members, and members that are leaving or drained, are replaced by running ones. The number of holders stays the same, but is at
 * least the minimum.
 *
 * @param options.isFilling the pin gets as many holders as its maximum allows
 * @returns the holders, see {@link withSurplus}, or `current` itself if nothing changes. Fewer than the minimum if no more peers can
 * take the pin, and none only if no member is left
 */
export function relocate(placement: Omit<Placement, 'isUnchanged'>, { isFilling = false } = {}): readonly PeerId[] {
  const { current, replicationMin, replicationMax, candidates } = placement
  // The pin is on every peer.
  if (current.length === 0) return current
  const byId = remainingById(candidates)
  const min = Math.max(1, replicationMin)
  const max = replicationMax === -1 ? current.length : replicationMax
  const wanted = isFilling ? Math.max(min, max) : Math.max(min, Math.min(current.length, max))
  const members = current.filter(id => byId.has(id))
  const eligible = members.filter(id => isEligible(byId.get(id)))
  const kept = distinct(eligible, byId).length >= min ? members.filter(id => !byId.get(id)?.isDraining) : eligible
  if (kept.length === current.length && distinct(kept, byId).length >= (isFilling ? wanted : min)) return current
  const others = [...byId.keys()].filter(id => !members.includes(id)).toSorted(ranking(placement, byId))
  const available = others.filter(id => canTake(byId.get(id)))
  const copies = spread([kept, ...preferenceGroups(available, placement)], { count: Math.max(wanted, kept.length), byId })
  const holders = [...copies, ...kept.filter(id => !copies.includes(id))].slice(0, Math.max(wanted, kept.length))
  // If no other peer can replace them now, the current holders stay.
  const lostLast = (one: PeerId, other: PeerId): number => Number(!!byId.get(one)?.isLost) - Number(!!byId.get(other)?.isLost)
  const leaving = members.filter(id => !kept.includes(id)).sort(lostLast)
  holders.push(...leaving.slice(0, Math.max(0, wanted - holders.length)))
  // A pin needs at least one holder, even if that one is full or down: it takes the pin once it can.
  if (holders.length === 0) holders.push(...[...others.filter(id => byId.get(id)?.isAlive), ...others].slice(0, 1))
  const all = withLostHolders(holders, placement, byId)
  return isSame(all, current) ? current : all
}

/** The placement of a pin as it is. @param having members that already have a copy */
export function placementOf(
  pin: Pick<Pin, 'cid' | 'allocations' | 'replicationMin' | 'replicationMax' | 'metadata'>,
  candidates: readonly Candidate[],
  having: readonly PeerId[] = []
): Omit<Placement, 'isUnchanged'> {
  const { cid, replicationMin, replicationMax, allocations: current } = pin
  const chosen = chosenPeersOf(pin)
  return { cid, replicationMin, replicationMax, current, chosen, preferred: [...chosen, ...having], candidates }
}

/**
 * A lost holder stays beside its replacement if the pin would move back to it, because it was chosen or is in a better place, or because the
 * other holders need the space. Otherwise it would remove its copy when it returns. `spread-rules.ts` takes the surplus holder off later.
 */
function withLostHolders(
  holders: readonly PeerId[],
  { current, chosen, replicationMax }: Pick<Placement, 'current' | 'chosen' | 'replicationMax'>,
  byId: ReadonlyMap<PeerId, Candidate>
): PeerId[] {
  const lost = current.filter(id => !holders.includes(id) && byId.get(id)?.isLost && !byId.get(id)?.isDraining)
  // A drained holder that no member can replace would otherwise give way to the lost one, which has no copy to offer now.
  const needsSpace = isAnyCrowded(holders, byId) && !holders.some(id => byId.get(id)?.isDraining)
  const staying = lost.filter(id => replicationMax > 0 && (needsSpace || isBetterHolder(id, holders, { byId, chosen })))
  return withSurplus(holders, staying, current)
}

/** @returns `holders`, sorted. If others are `staying` beside them, the current holders keep their order, and the new ones follow */
export function withSurplus(holders: readonly PeerId[], staying: readonly PeerId[], current: readonly PeerId[]): PeerId[] {
  if (staying.every(id => holders.includes(id))) return holders.toSorted()
  return [...new Set([...current, ...holders])].filter(id => holders.includes(id) || staying.includes(id))
}

/** The order of the holders matters only while there are too many. */
export function withoutHolders({ allocations, replicationMax }: Pin, removed: readonly PeerId[]): readonly PeerId[] {
  const kept = allocations.filter(id => !removed.includes(id))
  return kept.length > replicationMax ? kept : kept.toSorted()
}

/** Whether {@link relocate} would change the holders. That does not depend on the CID, which only decides among the new ones. */
export function wouldMove(
  pin: Pick<Pin, 'allocations' | 'replicationMin' | 'replicationMax' | 'metadata'>,
  candidates: readonly Candidate[],
  options?: { readonly isFilling: boolean }
): boolean {
  return relocate(placementOf({ ...pin, cid: '' as Cid }, candidates), options) !== pin.allocations
}

/**
 * Replaces the holders among `unfit` by members that can take the pin now. Those for which there is no replacement stay.
 *
 * @returns the holders, sorted, or `undefined` if nothing changes
 */
export function replaceHolders(
  placement: Pick<Placement, 'cid' | 'current' | 'preferred' | 'candidates'>,
  unfit: readonly PeerId[],
  mayTake: (candidate: Candidate) => boolean
): readonly PeerId[] | undefined {
  const { current, candidates } = placement
  const kept = current.filter(id => !unfit.includes(id))
  const replaced = current.filter(id => unfit.includes(id))
  if (replaced.length === 0) return undefined
  const byId = remainingById(candidates)
  const usedKubos = new Set([...current, ...unfit].map(id => byId.get(id)?.kuboId ?? id))
  const available = candidates.filter(one => canTake(one) && mayTake(one) && !usedKubos.has(one.kuboId ?? one.id))
  if (available.length === 0) return undefined
  const ranked = available.map(({ id }) => id).toSorted(ranking(placement, byId))
  const chosen = spread([kept, ...preferenceGroups(ranked, placement)], { count: current.length, byId })
  const added = chosen.filter(id => !kept.includes(id)).slice(0, replaced.length)
  return added.length === 0 ? undefined : [...kept, ...added, ...replaced.slice(added.length)].toSorted()
}

/** Whether `peer` is a holder of `pin`. A meta-pin has no content, and so no holders. */
export function holds(peer: PeerId, pin: Pick<Pin, 'allocations' | 'type'>): boolean {
  return pin.type !== 'meta-pin' && (pin.allocations.length === 0 || pin.allocations.includes(peer))
}

/**
 * Whether a pin has fewer holders than its minimum, or none. Must be fast, because long lists ask it for every pin.
 *
 * @param kubos the Kubo of each member, `null` if it is unknown
 */
export function isUnderReplicated(
  { allocations, replicationMin }: Pick<Pin, 'allocations' | 'replicationMin'>,
  kubos: ReadonlyMap<PeerId, string | null>
): boolean {
  if (allocations.length === 0) return false
  const counted: string[] = []
  for (const id of allocations) {
    const kubo = kubos.get(id)
    if (kubo !== undefined && !counted.includes(kubo ?? id)) counted.push(kubo ?? id)
  }
  return counted.length < Math.max(1, replicationMin)
}

function isSame(holders: readonly PeerId[], others: readonly PeerId[]): boolean {
  return holders.length === others.length && holders.every(id => others.includes(id))
}

function remainingById(candidates: readonly Candidate[]): ReadonlyMap<PeerId, Candidate> {
  return new Map(candidates.filter(({ isLeaving }) => !isLeaving).map(candidate => [candidate.id, candidate]))
}

/** Treats a lost or drained member as cordoned, so it keeps its pins. `repair/repair-loop.ts` gives those to other peers. */
export function asPresent(candidate: Candidate): Candidate {
  const { isLost, isDraining } = candidate
  return isLost || isDraining ? { ...candidate, isLost: false, isDraining: false, isCordoned: true } : candidate
}

/** Whether the peer may get new pins now. */
export function canTake(candidate: Candidate | undefined): boolean {
  return candidate !== undefined && !candidate.isLost && unavailabilityOf(candidate) === undefined
}

/** As {@link canTake}, but the pins may have to wait for a garbage collection. */
export function willTake(candidate: Candidate | undefined): boolean {
  return canTake(candidate && afterCollection(candidate))
}

/** Whether operators let the peer have new pins, and it answers. Its Kubo may be full or sick. */
export function isInService(candidate: Candidate): boolean {
  return candidate.isAlive && !candidate.isLeaving && !candidate.isCordoned && isEligible(candidate)
}

/** A garbage collection ends by itself, and a failed write may not recur. Neither is a reason to refuse a pin, or to give it fewer holders. */
function isLastResort(candidate: Candidate | undefined): boolean {
  return willTake(candidate && { ...candidate, kuboPinError: undefined })
}

/** Whether the copies of this peer count. */
function isEligible(candidate: Candidate | undefined): boolean {
  return candidate !== undefined && !candidate.isDraining && !candidate.isLost
}

/**
 * Groups peers by preference. Each preferred peer is a group of its own, so that its location does not matter; all others form the last one.
 */
function preferenceGroups(order: readonly PeerId[], { preferred }: Pick<Placement, 'preferred'>): readonly (readonly PeerId[])[] {
  if (preferred.length === 0) return [order]
  return [...order.filter(id => preferred.includes(id)).map(id => [id]), order.filter(id => !preferred.includes(id))]
}

/**
 * Chooses at most `count` peers, those of earlier groups first. Within a group, the next peer is the one whose region and zone have the
 * fewest copies. Among equals the first one is chosen.
 */
function spread(
  groups: readonly (readonly PeerId[])[],
  { count, byId }: { readonly count: number; readonly byId: ReadonlyMap<PeerId, Candidate> }
): PeerId[] {
  const order = distinct(groups.flat(), byId)
  const locationOf = (id: PeerId) => byId.get(id)?.location ?? []
  const [first] = order
  const isOneLocation = first === undefined || order.every(id => sharesDomain(locationOf(first), locationOf(id), Number.POSITIVE_INFINITY))
  if (isOneLocation || order.length <= count) return order.slice(0, count)
  const chosen: PeerId[] = []
  for (const group of groups) {
    const left = group.filter(id => order.includes(id))
    while (left.length > 0 && chosen.length < count) {
      const loads = left.map(id => neighboursOf(id, chosen, byId))
      const best = loads.reduce((lowest, load, at) => (isLower(load, loads[lowest] ?? []) ? at : lowest), 0)
      chosen.push(...left.splice(best, 1))
    }
  }
  return chosen
}

/** Keeps only the first of several members that share a Kubo. */
function distinct(peers: readonly PeerId[], byId: ReadonlyMap<PeerId, Pick<Candidate, 'kuboId'>>): PeerId[] {
  const kubos = new Set<string>()
  return peers.filter(id => {
    const kubo = byId.get(id)?.kuboId ?? id
    return !kubos.has(kubo) && kubos.add(kubo)
  })
}

/** Compares two peers: preferred ones first, in the order given, then by score, then by id. */
export function ranking(
  { cid, preferred }: Pick<Placement, 'cid' | 'preferred'>,
  byId: ReadonlyMap<PeerId, Candidate>
): (a: PeerId, b: PeerId) => number {
  const preference = (id: PeerId) => {
    const at = preferred.indexOf(id)
    return at === -1 ? preferred.length : at
  }
  const scores = new Map([...byId.values()].map(({ id, freeBytes }) => [id, score(cid, id, freeBytes)]))
  const scoreOf = (id: PeerId) => scores.get(id) ?? -1
  return (a, b) => preference(a) - preference(b) || scoreOf(b) - scoreOf(a) || (a < b ? -1 : 1)
}

/**
 * The score of a peer for a CID; the highest wins. The chance to win is in proportion to free space. A peer without free space gets -1, the
 * lowest score.
 */
function score(cid: Cid, peer: PeerId, freeBytes: number | null): number {
  if (freeBytes === null || freeBytes <= 0) return -1
  // Callers without a CID only ask whether there are enough peers.
  if (cid === '') return freeBytes
  const random = hash('sha256', `${cid} ${peer}`, 'buffer').readUIntBE(0, 6)
  return freeBytes / -Math.log((random + 0.5) / 2 ** 48)
}

/** @param available can include holders and last resorts, which get no other new pins */
function exclusions({ candidates }: Placement, available: readonly PeerId[]): string {
  const lines = candidates.flatMap(candidate => {
    const reason = available.includes(candidate.id) ? undefined : exclusionOf(candidate, candidates)
    return reason === undefined ? [] : [`${candidate.name || candidate.id} ${reason}`]
  })
  return lines.length === 0 ? `The cluster has ${candidates.length} peers.` : `Left out: ${lines.join(', ')}.`
}

/** Why a peer gets no new pins, or `undefined` if it may get some. */
export function exclusionOf(candidate: Candidate, all: readonly Candidate[]): string | undefined {
  const { id, kuboId } = candidate
  const unavailable = unavailabilityOf(candidate)
  if (unavailable !== undefined) return unavailable.text
  const sharing = kuboId == null ? undefined : all.find(other => other.id < id && other.kuboId === kuboId)
  return sharing && `has the same Kubo as ${sharing.id}`
}
