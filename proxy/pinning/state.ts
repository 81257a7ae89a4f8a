/** Reduces the status of a pin on its peers to one of the four states of the specification, with the reason. */

import { safeCopies } from '../../src/api/copy-levels.ts'
import { requestedFactors } from '../../src/pin-requests.ts'
import type { PeerStatus, Pin, PinStatus } from '../../src/types.ts'
import type { State } from './client-input.ts'

interface StateWithDetails {
  readonly state: State
  /** Empty if there is no reason to give. */
  readonly details: string
}

/** A holder that stops answering within this time after a request may never have got its copy. */
const newPinMs = 60_000

/**
 * A pin is `pinned` if it has its minimum of copies, and with -1 two, and one on each available peer. For older pins, peers that do not answer
 * are left out of the count, so that a restart of a peer does not make all its pins `queued`.
 */
export function stateOf(pin: Pin, { peers }: Pick<PinStatus, 'peers'>): StateWithDetails {
  const holders = [...peers].filter(([, { status }]) => status !== 'remote')
  const answering = holders.filter(([, { status }]) => status !== 'cluster_error')
  // A copy with a fault has not failed: it goes to another peer, or is made when its own has recovered.
  const working = answering.filter(([, { fault }]) => fault === undefined)
  const withStatus = (wanted: PeerStatus['status']) => working.filter(([, { status }]) => status === wanted)
  const available = answering.filter(([, { isUnavailable }]) => !isUnavailable)
  const counted = Date.now() - pin.timestamp < newPinMs ? holders : answering
  const { replicationMin } = requestedFactors(pin)
  const minimum = Math.min(replicationMin === -1 ? safeCopies : replicationMin, copiesAt(counted))
  const wanted = Math.max(1, minimum, pin.replicationMin === -1 ? copiesAt(available) : 0)
  if (copiesAt(withStatus('pinned')) >= wanted) return { state: 'pinned', details: '' }
  const failed = withStatus('pin_error')
  if (failed.length > 0 && copiesAt(working) - copiesAt(failed) < wanted)
    return { state: 'failed', details: failed.map(describePeer).join('; ') }
  const fetching = withStatus('pinning')
  if (fetching.length > 0) return { state: 'pinning', details: fetching.map(describePeer).join('; ') }
  const sick = copiesAt(working) < wanted ? holders.filter(holder => !working.includes(holder)) : []
  return { state: 'queued', details: sick.map(describePeer).join('; ') }
}

type Entry = readonly [id: string, status: PeerStatus]

/** Peers that share one Kubo count as one copy. */
function copiesAt(peers: readonly Entry[]): number {
  return new Set(peers.map(([id, { ipfsId }]) => ipfsId ?? id)).size
}

function describePeer([id, { peerName, error, progress, fault }]: Entry): string {
  if (fault !== undefined) return fault
  const bytes = progress?.bytes ? `, ${progress.bytes} bytes` : ''
  return `${peerName || id}: ${error || (progress ? `${progress.nodes} blocks${bytes} fetched` : 'fetching')}`
}
