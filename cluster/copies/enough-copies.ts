/**
 * Decides whether a pin has enough copies, for every call that waits for them. Success means that the content survives the loss of any one
 * machine, unless the cluster has only one, or the caller's minimum is 1. Members that share a Kubo count as one copy.
 */
import { type CopyLevel, safeCopies } from '../../src/api/copy-levels.ts'
import { ClusterError } from '../../src/errors.ts'
import type { CopyProgress, PeerId, Pin, PinProgress } from '../../src/types.ts'
import { isFaultOfKubo } from '../kubo/copy-errors.ts'
import { holds } from '../placement/allocator.ts'
import { reasons, type Unavailability } from '../reports/availability.ts'
import type { Copy } from './copy.ts'

/** A member, with what is known of it. */
export interface KnownPeer {
  readonly id: PeerId
  readonly name: string
  readonly ipfsId: string | null
  readonly ipfsAddresses: readonly string[]
  readonly isAlive: boolean
  /** It has no vote, as while it joins. */
  readonly isLearner?: boolean | undefined
  /** See `GcGuard.isCollecting`. */
  readonly isCollecting?: boolean | undefined
  /** Why it cannot take a copy now. Absent if it can. */
  readonly unavailable?: Unavailability | undefined
}

export interface WaitState {
  readonly progress: PinProgress
  /** The holders that cannot get their copies now, each with its {@link faultOf}. */
  readonly faults: ReadonlyMap<PeerId, string>
  /** Whether the wanted copies cannot be made without those holders. */
  readonly isStuck: boolean
  /**
   * Only a garbage collection holds up the wait: one that the cluster has started, or any if the wait is for one copy, or for all. Unless
   * the copy can move, the call waits, as at a single Kubo.
   */
  readonly awaitsCollection: boolean
}

/**
 * Counts the copies of a pin. `all` wants one on every holder, whatever its state. `available` wants the minimum, and the copies of
 * the available holders: the others catch up later. `min` wants these too if every peer was asked for, but settles for a majority.
 * With a minimum of 1, a second copy is still awaited as long as a holder is making it.
 *
 * @param pin with the factors of the caller's request
 * @param copies may also have those of former holders, which do not count
 * @throws ClusterError `pin_failed` if too many holders have failed for a reason that lies in the content
 */
export function waitStateOf(pin: Pin, holders: readonly KnownPeer[], copies: ReadonlyMap<PeerId, Copy>, waitFor: CopyLevel): WaitState {
  const isEverywhere = pin.allocations.length === 0
  const statusOf = ({ id }: KnownPeer) => copies.get(id)?.status
  const faults = new Map<PeerId, string>()
  for (const peer of holders) {
    const fault = faultOf(peer, copies.get(peer.id))
    if (fault !== undefined) faults.set(peer.id, fault)
  }
  const working = holders.filter(({ id }) => !faults.has(id))
  const isSilent = (peer: KnownPeer) => isEverywhere && statusOf(peer) === 'cluster_error'
  const awaited = working.filter(peer => statusOf(peer) === 'pinned' || (isAwaited(peer) && !isSilent(peer)))
  const asksForEveryPeer = isEverywhere && (pin.replicationMin < 1 || pin.replicationMax === -1)
  const minimum = minimumOf(pin, holders)
  const beyondMinimum = waitFor === 'all' ? holders : waitFor === 'available' || asksForEveryPeer ? awaited : []
  const possible = countKubos(awaited.filter(peer => statusOf(peer) !== 'pin_error'))
  const safe = Math.min(safeCopies, possible, pin.replicationMax > 0 ? pin.replicationMax : safeCopies)
  const wanted = Math.max(minimum, safe, countKubos(beyondMinimum))
  const pinned = countKubos(holders.filter(peer => statusOf(peer) === 'pinned'))
  const done = pinned >= wanted
  const hasMajority = waitFor === 'min' && asksForEveryPeer && pinned >= minimum && pinned > countKubos(holders) / 2

  const failed = working.filter(peer => statusOf(peer) === 'pin_error')
  const [firstFailed] = failed
  const isShort = !hasMajority && countKubos(working.filter(peer => !failed.includes(peer))) < wanted
  if (isShort && firstFailed !== undefined)
    throw new ClusterError({ code: 'pin_failed', peers: failed.map(({ id }) => id) }, copies.get(firstFailed.id)?.error ?? 'pin failed')
  const collecting = holders.filter(({ unavailable }) => unavailable === reasons.kuboBlocked)
  const mayWait = wanted === 1 || waitFor === 'all' || collecting.every(({ isCollecting }) => isCollecting)
  const awaitsCollection = mayWait && collecting.length > 0 && countKubos([...working, ...collecting]) >= wanted
  // A holder that restarts must not end a wait for all while the others have hours of fetching ahead.
  const areOthersFetching = countKubos(working) >= minimum && pinned < countKubos(working)
  return {
    progress: { ...fetchesOf(holders, copies), pinned, wanted, done, ...(hasMajority && !done && { hasMajority }) },
    faults,
    isStuck: isShort && faults.size > 0 && !areOthersFetching,
    awaitsCollection
  }
}

/** The copies without which a wait fails. */
export function minimumOf(
  { allocations, replicationMin, replicationMax }: Pick<Pin, 'allocations' | 'replicationMin' | 'replicationMax'>,
  holders: readonly KnownPeer[]
): number {
  if (replicationMin < 1) {
    // A cluster of one goes on taking uploads while its second member joins.
    const voters = holders.filter(({ isLearner }) => !isLearner)
    return Math.max(1, Math.min(safeCopies, countKubos(voters)))
  }
  const isEverywhereForOthers = allocations.length === 0 && replicationMax !== -1
  return isEverywhereForOthers ? Math.max(1, Math.min(replicationMin, countKubos(holders))) : replicationMin
}

/** Why a holder cannot get its copy now, as a clause that names it. `undefined` if it has the copy, or may still get it. */
export function faultOf({ id, name, unavailable }: KnownPeer, copy: Copy | undefined): string | undefined {
  if (copy?.status === 'pinned') return undefined
  if (copy?.status === 'pin_error' && isFaultOfKubo(copy.errorCode)) return `${name || id} cannot store it (${copy.error})`
  if (!unavailable?.isSick) return undefined
  // A blocked Kubo still confirms a pin that it has, and a collection waits for the pins that have begun.
  if (unavailable === reasons.kuboBlocked && (copy === undefined || copy.progress?.nodes)) return undefined
  return `${name || id} ${unavailable.text}`
}

/** Whether a call waits for the copy of this member even if its minimum does not need it. */
export function isAwaited({ unavailable }: KnownPeer): boolean {
  // A member that has just started has not reported its space yet, which is no sign of a fault. A collection that takes long makes it sick.
  return unavailable === undefined || unavailable === reasons.spaceUnknown || unavailable === reasons.collecting
}

function fetchesOf(holders: readonly KnownPeer[], copies: ReadonlyMap<PeerId, Copy>): Pick<PinProgress, 'nodes' | 'bytes' | 'copies'> {
  const shown = holders.flatMap((peer): CopyProgress[] => {
    const { id, name, unavailable } = peer
    const copy = copies.get(id)
    const reason = unavailable === undefined || copy?.status === 'pinned' ? '' : `it ${unavailable.text}`
    if (copy) return [{ peer: id, peerName: name, status: copy.status, error: copy.error || reason, progress: copy.progress }]
    // A call that does not wait for a member may end before that has answered, and must still say why.
    return unavailable?.isSick ? [{ peer: id, peerName: name, status: 'cluster_error', error: reason, progress: null }] : []
  })
  const fetched = shown.flatMap(({ progress }) => progress ?? [])
  return {
    // Peers fetch the same nodes, so the highest number is the progress of the pin.
    nodes: Math.max(0, ...fetched.map(({ nodes }) => nodes)),
    bytes: fetched.reduce<number | null>((most, { bytes }) => (bytes === null ? most : Math.max(most ?? 0, bytes)), null),
    copies: shown
  }
}

/** The error for a pin that is {@link WaitState.isStuck}. */
export function holdersAreSick({ cid }: Pin, { progress: { wanted }, faults }: WaitState): ClusterError {
  const need = `${cid} needs ${wanted} ${wanted === 1 ? 'copy' : 'copies'}`
  return new ClusterError(
    { code: 'pin_failed', peers: [...faults.keys()] },
    `${need}, but ${[...faults.values()].join(', and ')}: "flotilla health" says what to do`
  )
}

function countKubos(peers: readonly KnownPeer[]): number {
  return new Set(peers.map(({ id, ipfsId }) => ipfsId ?? id)).size
}

export function kubosOf(members: readonly KnownPeer[]): ReadonlyMap<PeerId, string | null> {
  return new Map(members.map(({ id, ipfsId }) => [id, ipfsId]))
}

/** Whether a request for every peer has a minimum above the number of Kubos, as after members were removed. */
export function exceedsCluster({ replicationMin, replicationMax }: Pin, members: readonly KnownPeer[]): boolean {
  return replicationMax === -1 && replicationMin > countKubos(members)
}

/** The error for a pin that has fewer holders than its minimum. */
export function tooFewHolders(pin: Pin, members: readonly KnownPeer[]): ClusterError {
  const holders = members.filter(({ id }) => holds(id, pin))
  const wanted = Math.max(1, pin.replicationMin)
  const available = countKubos(holders)
  const who = available === 0 ? 'no member holds it' : `only ${available} ${available === 1 ? 'member holds' : 'members hold'} it`
  const sharing = available < holders.length ? ', because members with the same Kubo count as one' : ''
  return new ClusterError(
    { code: 'not_enough_peers', wanted, available },
    `${pin.cid} should have ${wanted} ${wanted === 1 ? 'copy' : 'copies'}, but ${who}${sharing}: it gets more when other members can take it`
  )
}
