/** Why a peer cannot serve yet, or any more, and what to do about it: the same sentence for errors and for health. */

import { formatTime } from '../../src/text/time.ts'
import type { PeerId } from '../../src/types.ts'
import type { ConsensusStatus, Outage } from '../consensus/consensus.ts'

export interface Circumstances {
  readonly self: PeerId
  /** Why nothing can be agreed. Asked for only if this peer is not in touch. */
  readonly outage: () => Outage
  /** Index up to which a peer has applied, by its last report. */
  readonly appliedBy: (peer: PeerId) => number | undefined
  /** When this peer was removed, in Unix milliseconds. `null` if it does not know. */
  readonly removedMs: number | null
}

/** Call it for a peer that is not ready. @returns a sentence without a capital and a full stop */
export function whyNotReady(status: ConsensusStatus, circumstances: Circumstances): string {
  const { removedAt, members, leader, isInTouch, agreed, applied, receivedBytes = 0 } = status
  if (removedAt !== null) return whyRemoved(removedAt, circumstances)
  if (members.length === 0) return 'this peer is starting'
  if (!isInTouch) {
    const { until, why } = circumstances.outage()
    return `this peer cannot answer until ${until}: ${why}`
  }
  if (receivedBytes > 0)
    return `this peer is receiving the state from another one, and cannot answer before it has all: ${mebibytes(receivedBytes)} MiB received so far`
  const target = Math.max(agreed, (leader && circumstances.appliedBy(leader)) ?? 0)
  return `this peer is catching up, and cannot answer before it has: ${applied} of ${target} changes applied so far`
}

function whyRemoved(removedAt: number, { self, removedMs }: Circumstances): string {
  const since =
    removedMs === null ? `by entry ${removedAt}` : `on ${formatTime(Math.floor(removedMs / 1_000) * 1_000)} (entry ${removedAt})`
  const way = `"flotilla peers add --peer ${self}" on a member prints an invitation. Move the data folder aside here, and give that line to "flotilla init --join -"`
  return `this peer was removed from the cluster ${since}. It keeps its data and changes nothing: ask another peer. To let it in again, ${way}`
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(1)
}
