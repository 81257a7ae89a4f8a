/**
 * Snapshots. If a follower needs entries that the leader has removed, the leader tells it so. The driver of the follower then fetches the
 * state, and the core goes on as if it had applied every entry up to it.
 */
import { assert } from './assert.ts'
import { type Node, send, sendAfterPersist } from './node.ts'
import type { Progress } from './progress.ts'
import type { Message, Position, Snapshot } from './types.ts'

/** Asks the follower to fetch a snapshot, and sends it nothing else until then. Repeated at each heartbeat reply. */
export function announceSnapshot(node: Node, follower: Progress): void {
  follower.needSnapshot()
  send(node, { type: 'snapshot', to: follower.id, term: node.term, index: node.log.truncated.index })
}

export function handleSnapshot(node: Node, { from, index }: Extract<Message, { type: 'snapshot' }>): void {
  if (index > node.commit) node.snapshotFrom = from
  // This node has more than the leader knows, and says so.
  else sendAfterPersist(node, { type: 'append_reply', to: from, term: node.term, index: node.commit, rejected: false })
}

/** @returns false if the snapshot is older than what this node knows to be committed */
export function installSnapshot(node: Node, { index, term, configuration }: Snapshot): boolean {
  const known = node.log.termAt(index)
  const isContinued = known === term
  if (index <= node.commit || node.role === 'leader') {
    assert(index > node.commit || known === undefined || isContinued, 'a snapshot never contradicts what is committed')
    return false
  }
  node.log.restore({ index, term })
  node.membership.restore(configuration, { index, isContinued })
  node.commit = node.applied = index
  node.snapshotFrom = null
  // Waiting acknowledgements may name entries that are dropped now. The one below replaces them.
  node.afterPersist = node.afterPersist.filter(({ type }) => type !== 'append_reply')
  if (node.leader !== null) sendAfterPersist(node, { type: 'append_reply', to: node.leader, term: node.term, index, rejected: false })
  return true
}

/** Removes entries that are applied and on disk, up to `index` at most. @returns the last removed one; `null` if there was none */
export function compact(node: Node, index: number): Position | null {
  const last = Math.min(index, node.applied, node.log.durable)
  if (last <= node.log.truncated.index) return null
  node.log.compact(last)
  return node.log.truncated
}
