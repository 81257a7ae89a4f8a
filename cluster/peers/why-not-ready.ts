/** Why a peer is not ready, and what to do about it. Errors and the health overview use the same sentence. */

import { formatSize } from '../../src/text/size.ts'
import { formatTime } from '../../src/text/time.ts'
import type { PeerId } from '../../src/types.ts'
import type { ConsensusStatus, Outage } from '../consensus/consensus.ts'

export interface ReadinessContext {
  readonly self: PeerId
  /** Why consensus is unavailable. Called only if this peer is out of touch with the leader. */
  readonly outage: () => Outage
  /** A peer's applied index, from its last report. */
  readonly appliedBy: (peer: PeerId) => number | undefined
  /** When this peer was removed, in Unix milliseconds. `null` if it does not know. */
  readonly removedMs: number | null
  /** See `Rejoin.isSuperseded`. */
  readonly isSuperseded: boolean
}

/** Call it for a peer that is not ready. @returns a sentence without a capital and a full stop */
export function whyNotReady(status: ConsensusStatus, context: ReadinessContext): string {
  const { removedAt, members, leader, isAvailable, agreed, applied, receivedBytes = 0 } = status
  if (context.isSuperseded)
    return 'another peer with the same name and address has replaced this one, and is running. To use this folder instead, stop that peer, and restart this one'
  if (removedAt !== null) return whyRemoved(removedAt, context)
  if (members.length === 0) return 'this peer is starting'
  if (!isAvailable) {
    const { until, why } = context.outage()
    return `this peer cannot answer until ${until}: ${why}`
  }
  if (receivedBytes > 0)
    return `this peer is receiving the state from another one, and cannot answer before it has all: ${formatSize(receivedBytes)} received so far`
  const target = Math.max(agreed, (leader && context.appliedBy(leader)) ?? 0)
  return `this peer is catching up, and cannot answer before it has: ${applied} of ${target} changes applied so far`
}

function whyRemoved(removedAt: number, { self, removedMs }: ReadinessContext): string {
  const since =
    removedMs === null ? `by entry ${removedAt}` : `on ${formatTime(Math.floor(removedMs / 1_000) * 1_000)} (entry ${removedAt})`
  const advice =
    `"flotilla peers add --peer ${self}" on a member prints an invitation. Stop this peer, move its "data" folder aside, and give that line to "flotilla init --join -". ` +
    'Unless another program pins in its Kubo, start it with CLUSTER_FLOTILLA_TAKEOVERPINS=true, or its present pins stay after an unpin'
  return `this peer was removed from the cluster ${since}. It keeps its data and changes nothing: ask another peer. To let it in again, ${advice}`
}
