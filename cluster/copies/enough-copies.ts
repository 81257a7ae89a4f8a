/** Decides whether a pin has enough copies. Every pin needs at least one, and members that share a Kubo count as one copy. */
import type { WaitLevel } from '../../src/api.ts'
import { ClusterError } from '../../src/errors.ts'
import type { PeerId, Pin, PinProgress } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Copy } from './copy.ts'

/** A member, with what is known of it. */
export interface KnownPeer {
  readonly id: PeerId
  readonly name: string
  readonly ipfsId: string | null
  readonly ipfsAddresses: readonly string[]
  readonly isAlive: boolean
}

/**
 * Counts the copies of a pin. A pin on every peer needs a copy on each reachable peer, and at least one: a peer that is down gets its copy
 * when it is back. If the caller itself has asked for fewer copies, these are enough.
 *
 * @throws ClusterError `pin_failed` if too few peers are left that could still pin it
 */
export function progressOf(pin: Pin, holders: readonly KnownPeer[], copies: ReadonlyMap<PeerId, Copy>, waitFor: WaitLevel): PinProgress {
  const isEverywhere = pin.allocations.length === 0
  const reachable = holders.filter(({ id, isAlive }) => isAlive && copies.get(id)?.status !== 'cluster_error')
  const required = isEverywhere
    ? Math.min(countKubos(reachable), waitFor === 'min' && pin.replicationMin > 0 ? pin.replicationMin : Number.POSITIVE_INFINITY)
    : waitFor === 'all'
      ? Math.max(pin.replicationMin, countKubos(holders))
      : pin.replicationMin
  const wanted = Math.max(1, required)
  // Count only the current holders. `copies` may also have former ones.
  const held = holders.flatMap(peer => {
    const copy = copies.get(peer.id)
    return copy ? [{ peer, copy }] : []
  })
  const pinned = countKubos(held.filter(({ copy }) => copy.status === 'pinned').map(({ peer }) => peer))
  const failed = held.filter(({ copy }) => copy.status === 'pin_error')
  if (failed.length > 0 && pinned < wanted) {
    const isFailed = new Set(failed.map(({ peer }) => peer.id))
    const left = countKubos(reachable.filter(({ id }) => !isFailed.has(id)))
    if (left < wanted) throw new ClusterError({ code: 'pin_failed', peers: [...isFailed] }, failed[0]?.copy.error ?? 'pin failed')
  }
  const fetched = held.flatMap(({ copy: { progress } }) => (progress ? [progress] : []))
  return {
    // Peers fetch the same nodes, so the highest number is the progress of the pin.
    nodes: Math.max(0, ...fetched.map(({ nodes }) => nodes)),
    bytes: fetched.reduce<number | null>((most, { bytes }) => (bytes === null ? most : Math.max(most ?? 0, bytes)), null),
    pinned,
    wanted,
    done: pinned >= wanted,
    copies: held.map(({ peer: { id, name }, copy: { status, error, progress } }) => ({ peer: id, peerName: name, status, error, progress }))
  }
}

function countKubos(peers: readonly KnownPeer[]): number {
  return new Set(peers.map(({ id, ipfsId }) => ipfsId ?? id)).size
}

export function kubosOf(members: readonly KnownPeer[]): ReadonlyMap<PeerId, string | null> {
  return new Map(members.map(({ id, ipfsId }) => [id, ipfsId]))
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
