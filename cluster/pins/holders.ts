/** Chooses holders where too few peers must not be an error: for imports, restores, and pins that lose a request. */

import { ClusterError } from '../../src/errors.ts'
import { chosenPeersOf, withChosenPeers } from '../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { allocate, isLowered, type Placement, relocate } from '../placement/allocator.ts'

interface PlacedOptions extends Pick<Placement, 'candidates' | 'complete'> {
  readonly before: Pin | undefined
  /** Only the maximum is enough. */
  readonly isFilling?: boolean
}

/**
 * The present holders stay. If they are too few, those that `pin` names are added, and if these
 * are too few as well, others as for a new pin. Only members count.
 */
export function placed(pin: Pin, { before, candidates, complete, isFilling = false }: PlacedOptions): Pin {
  const { cid, replicationMin: min, replicationMax: max } = pin
  if (pin.type === 'pin' ? min === -1 : pin.allocations.length === 0)
    return pin.allocations.length === 0 ? pin : { ...pin, allocations: [] }
  const members = (holders: readonly PeerId[] = []) =>
    holders.filter(id => candidates.some(candidate => candidate.id === id && !candidate.isLeaving))
  const present = members(before?.allocations)
  if (pin.type !== 'pin') {
    const current = present.length > 0 ? present : pin.allocations
    return { ...pin, allocations: relocate({ cid, replicationMin: min, replicationMax: max, current, preferred: [], candidates }) }
  }
  const previousMax = before?.replicationMax
  if (previousMax === -1) return { ...pin, allocations: allocated(pin, [], { previousMax, candidates, complete }) }
  const known = present.length >= min ? present : [...new Set([...present, ...members(pin.allocations)])]
  const isEnough = known.length >= (isFilling ? max : min) && known.length <= max
  return { ...pin, allocations: isEnough ? known.toSorted() : allocated(pin, known, { previousMax, candidates, complete }) }
}

/** STORED(0.5.0): its mark names no chosen peers. The mark gets their names here, because after a move they could no longer be told. */
export function withHolders(pin: Pin, allocations: readonly PeerId[]): Pin {
  return { ...pin, metadata: withChosenPeers(pin.metadata, chosenPeersOf(pin)), allocations }
}

/**
 * Chooses new holders: fewer than the minimum if there are no more, so that a backup can be restored before the cluster has grown. Never
 * none, because that would mean every peer.
 */
function allocated(
  pin: Pin,
  current: readonly PeerId[],
  { previousMax, candidates, complete }: Pick<Placement, 'previousMax' | 'candidates' | 'complete'>
): readonly PeerId[] {
  const { cid, replicationMin: min, replicationMax: max } = pin
  const chosen = chosenPeersOf(pin)
  const holders = allocate({
    cid,
    replicationMin: 0,
    replicationMax: max,
    current,
    isUnchanged: false,
    previousMax,
    complete,
    chosen,
    // Holders are sorted by id, so by their order the same members would keep every lowered pin.
    preferred: previousMax !== undefined && isLowered(previousMax, max) ? chosen : [...chosen, ...current],
    // Also use peers whose free space is unknown or whose Kubo is down, so that a cluster can be filled right after its start. With one
    // byte they rank behind all that can take the pin now.
    candidates: candidates.map(({ kuboOutage, ...candidate }) => ({
      ...candidate,
      freeBytes: kuboOutage === undefined ? (candidate.freeBytes ?? 1) : 1
    }))
  })
  if (holders.length > 0) return holders
  throw new ClusterError(
    { code: 'not_enough_peers', wanted: min, available: 0 },
    'no member can take a pin now: all are full, or not reached'
  )
}
