/** Reduces the status of a pin on its peers to one of the four states of the specification, with the reason. */
import type { PeerStatus, Pin, PinStatus } from '../../src/types.ts'
import type { State } from './client-input.ts'

interface StateWithDetails {
  readonly state: State
  /** Empty if there is no reason to give. */
  readonly details: string
}

/**
 * A pin is `pinned` if at least `replicationMin` peers have it. Peers that do not answer are left out of the count, so that a restart of a peer does not
 * make all its pins `queued`.
 */
export function stateOf({ replicationMin }: Pick<Pin, 'replicationMin'>, { peers }: Pick<PinStatus, 'peers'>): StateWithDetails {
  const holders = [...peers].filter(([, { status }]) => status !== 'remote')
  const answering = holders.filter(([, { status }]) => status !== 'cluster_error')
  const withStatus = (wanted: PeerStatus['status']) => answering.filter(([, { status }]) => status === wanted)
  const present = copiesAt(answering)
  const wanted = Math.max(1, replicationMin === -1 ? present : Math.min(replicationMin, present))
  if (copiesAt(withStatus('pinned')) >= wanted) return { state: 'pinned', details: '' }
  const failed = withStatus('pin_error')
  if (failed.length > 0 && present - copiesAt(failed) < wanted) return { state: 'failed', details: failed.map(describePeer).join('; ') }
  const fetching = withStatus('pinning')
  if (fetching.length > 0) return { state: 'pinning', details: fetching.map(describePeer).join('; ') }
  return { state: 'queued', details: answering.length === 0 ? holders.map(describePeer).join('; ') : '' }
}

type Entry = readonly [id: string, status: PeerStatus]

/** Peers that share one Kubo count as one copy. */
function copiesAt(peers: readonly Entry[]): number {
  return new Set(peers.map(([id, { ipfsId }]) => ipfsId ?? id)).size
}

function describePeer([id, { peerName, error, progress }]: Entry): string {
  const bytes = progress?.bytes ? `, ${progress.bytes} bytes` : ''
  return `${peerName || id}: ${error || (progress ? `${progress.nodes} blocks${bytes} fetched` : 'fetching')}`
}
