/**
 * Linearizable reads without a log entry (ReadIndex; Raft thesis, 6.4). If a majority answers a heartbeat that the leader sent after the
 * request, it was still the leader then, and its commit index covers everything committed before the request. The leader must have
 * committed an entry of its own term first: until then it may not know what earlier leaders committed.
 *
 * Every heartbeat round has a new number, because a reply to an earlier round proves nothing about a later request (etcd, #20418).
 */
import { type Node, send } from './node.ts'
import { agreedIndex } from './quorum.ts'
import type { ReadState, Refusal } from './types.ts'

export function requestRead(node: Node, id: number): Refusal | null {
  if (node.role !== 'leader') return 'not_leader'
  node.reads.push({ id, round: node.round + 1 })
  return null
}

/** Begins one heartbeat round for all reads requested since the last one. */
export function beginRound(node: Node): void {
  if ((node.reads.at(-1)?.round ?? 0) <= node.round) return
  node.round++
  node.heartbeatElapsed = 0
  sendHeartbeats(node)
  confirmReads(node)
}

export function sendHeartbeats(node: Node): void {
  for (const follower of node.followers.values()) {
    // At most what this follower is known to have, because its log may end in entries that were never committed.
    send(node, { type: 'heartbeat', to: follower.id, term: node.term, commit: Math.min(follower.match, node.commit), token: node.round })
  }
}

/** Releases the reads that a majority has confirmed. Called after every answer and every commit. */
export function confirmReads(node: Node): void {
  if (node.reads.length === 0 || !hasCommittedInTerm(node)) return
  const { membership, settings } = node
  const confirmed = agreedIndex(membership.current, id => (id === settings.id ? node.round : (node.followers.get(id)?.round ?? 0)))
  while (node.reads[0] !== undefined && node.reads[0].round <= confirmed) {
    // The commit index may have grown since the request. A later one is just as correct.
    const released: ReadState = { id: node.reads[0].id, index: node.commit }
    node.reads.shift()
    node.released.push(released)
  }
}

export function hasCommittedInTerm(node: Node): boolean {
  return node.log.termAt(node.commit) === node.term
}
