/**
 * Transfers leadership (Raft thesis, 3.10). The leader takes no new entries, waits until one voter has its whole log, and tells it to
 * campaign at once. That is an ordinary election, so it is always safe. If it fails, the leader goes on.
 */
import { reachesFloor, startElection } from './election.ts'
import { type Node, send } from './node.ts'
import type { Message, NodeId, Refusal } from './types.ts'

/** Begins a transfer, replacing any that is in progress. A transfer to this node itself only cancels that one. */
export function startTransfer(node: Node, to: NodeId): Refusal | null {
  if (node.role !== 'leader') return 'not_leader'
  if (to === node.settings.id) {
    node.transfer = null
    return null
  }
  if (!node.membership.isVoter(to)) return 'not_a_voter'
  if (node.transfer?.to === to) return null
  node.transfer = { to, elapsed: 0, isTimeoutNowSent: false }
  continueTransfer(node)
  return null
}

/** Sends `timeout_now` when the successor has the whole log. Only once: a second one could arrive when another node leads already. */
export function continueTransfer(node: Node): void {
  const { transfer, log } = node
  if (transfer === null || transfer.isTimeoutNowSent || node.followers.get(transfer.to)?.match !== log.lastIndex) return
  transfer.isTimeoutNowSent = true
  send(node, { type: 'timeout_now', to: transfer.to, term: node.term, index: log.lastIndex })
}

/** Gives up a transfer after an election timeout, because clients get no answers meanwhile. */
export function tickTransfer(node: Node): void {
  if (node.transfer !== null && ++node.transfer.elapsed >= node.settings.electionTicks) node.transfer = null
}

/** Campaigns at once, unless this node has lost its vote, or part of the log that made it the successor. */
export function handleTimeoutNow(node: Node, { index }: Extract<Message, { type: 'timeout_now' }>): void {
  if (!reachesFloor(node, node.log)) return
  if (node.membership.isVoter(node.settings.id) && node.log.lastIndex >= index) startElection(node, { isTransfer: true })
}
