/** Replication: appends and heartbeats on both sides, and the rule by which a leader commits (Raft paper, 5.3 and 5.4). */
import { assert } from './assert.ts'
import { becomeFollower, syncFollowers } from './election.ts'
import { type Node, send, sendAfterPersist } from './node.ts'
import type { Progress } from './progress.ts'
import { agreedIndex } from './quorum.ts'
import { confirmReads } from './reads.ts'
import { announceSnapshot } from './snapshot.ts'
import { entryBytes } from './tail.ts'
import { continueTransfer } from './transfer.ts'
import type { Entry, MessageOf } from './types.ts'

// ---- leader ----

/** Sends each follower as much as its window allows. */
export function replicate(node: Node): void {
  let replacesHeartbeats = node.reads.length === 0 && node.followers.size > 0
  for (const follower of node.followers.values()) {
    const { match, next } = follower
    while (sendAppend(node, follower)) {
      // Continues until the window is full or everything is sent.
    }
    replacesHeartbeats &&= next === match + 1 && follower.next > next
  }
  // Followers that have answered all earlier appends need no heartbeat beside a new one. Only heartbeats confirm reads, and find lost appends.
  if (replacesHeartbeats) node.heartbeatElapsed = 0
}

/** @returns whether to call it again at once */
function sendAppend(node: Node, follower: Progress): boolean {
  if (follower.isFetching || follower.isPaused(node.settings)) return false
  if (follower.state === 'replicate' && follower.next > node.log.lastIndex) {
    sendCommit(node, follower)
    return false
  }
  if (node.log.termAt(follower.next - 1) === undefined) {
    announceSnapshot(node, follower)
    return false
  }
  if (follower.next > node.log.lastIndex) {
    sendEntries(node, follower, [])
    return false
  }
  const entries = node.log.recent(follower.next, node.settings.appendBytesMax)
  if (entries.length === 0) {
    follower.isFetching = true
    node.fetches.push({ to: follower.id, index: follower.next, bytesMax: node.settings.appendBytesMax })
    return false
  }
  sendEntries(node, follower, entries)
  return follower.state === 'replicate'
}

/** Sends the commit index alone. An empty append would do the same, but be answered: a third of all packets with a single client. */
function sendCommit(node: Node, follower: Progress): void {
  const commit = Math.min(follower.match, node.commit)
  if (commit <= follower.sentCommit) return
  follower.sentCommit = commit
  send(node, { type: 'commit', to: follower.id, term: node.term, commit })
}

function sendEntries(node: Node, follower: Progress, entries: readonly Entry[]): void {
  const previousIndex = follower.next - 1
  const previousTerm = node.log.termAt(previousIndex)
  assert(previousTerm !== undefined, 'the entry before an append has a term')
  send(node, { type: 'append', to: follower.id, term: node.term, previousIndex, previousTerm, entries, commit: node.commit })
  follower.sentCommit = node.commit
  const last = entries.at(-1)
  const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0)
  if (last !== undefined) follower.sent(last.index, bytes)
  else if (follower.state === 'probe') follower.isWaiting = true
}

/**
 * Sends entries that were read from disk for `to`. They end before the first one that was replaced in memory, because its replacement may
 * not be on disk yet.
 */
export function supply(node: Node, to: string, entries: readonly Entry[]): void {
  const follower = node.followers.get(to)
  if (node.role !== 'leader' || !follower?.isFetching) return
  follower.isFetching = false
  const replaced = entries.findIndex(({ index, term }) => node.log.termAt(index) !== term)
  const valid = replaced === -1 ? entries : entries.slice(0, replaced)
  const isNext = valid[0]?.index === follower.next && node.log.termAt(follower.next - 1) !== undefined
  if (isNext && !follower.isPaused(node.settings)) sendEntries(node, follower, valid)
}

export function handleHeartbeatReply(node: Node, { from, token }: MessageOf<'heartbeat_reply'>): void {
  const follower = node.followers.get(from)
  if (follower === undefined) return
  follower.resume()
  follower.round = Math.max(follower.round, token)
  confirmReads(node)
  // Announced again at each heartbeat reply: the message may be lost, the follower may have restarted, or its entries were just compacted.
  if (follower.state === 'snapshot' || node.log.termAt(follower.next - 1) === undefined) return announceSnapshot(node, follower)
  // An append or its reply may be lost, which would go unnoticed without new proposals. An empty append after the last one sent finds out,
  // even if the window is full: the follower acknowledges it, which opens the window, or rejects it, which starts a probe.
  if (follower.state === 'replicate' && follower.next > follower.match + 1) sendEntries(node, follower, [])
}

export function handleAppendReply(node: Node, message: MessageOf<'append_reply'>): void {
  const follower = node.followers.get(message.from)
  if (follower === undefined) return
  follower.isActive = true
  if (message.rejected) {
    const hint = node.log.lastUpToTerm(message.hintIndex, message.hintTerm).index
    follower.reject(message.index, hint)
    return
  }
  if (message.index > node.log.lastIndex) return
  if (!follower.acknowledge(message.index)) return
  advanceCommit(node)
  continueTransfer(node)
}

/** Commits up to the highest entry that a majority of the voters has on disk, if it is of the leader's own term (Raft paper, figure 8). */
export function advanceCommit(node: Node): void {
  const { log, membership, settings } = node
  const agreed = agreedIndex(membership.current, id => (id === settings.id ? log.durable : (node.followers.get(id)?.match ?? 0)))
  if (agreed <= node.commit || log.termAt(agreed) !== node.term) return
  node.commit = agreed
  while (node.uncommitted[0] !== undefined && node.uncommitted[0].index <= agreed)
    node.uncommittedBytes -= node.uncommitted.shift()?.bytes ?? 0
  confirmReads(node)
  const isLeaving = membership.index <= agreed && !membership.isVoter(settings.id)
  membership.commit(agreed)
  if (isLeaving) {
    // The followers learn of this commit only from this leader, so it is sent before the leader steps down.
    replicate(node)
    becomeFollower(node, node.term, null)
  }
}

// ---- follower ----

export function handleAppend(node: Node, message: MessageOf<'append'>): void {
  const { from: to, previousIndex, previousTerm, entries } = message
  if (previousIndex < node.commit) {
    // Committed entries are the same everywhere, so the leader can continue after them.
    sendAfterPersist(node, { type: 'append_reply', to, term: node.term, index: node.commit, rejected: false })
    return
  }
  if (node.log.termAt(previousIndex) !== previousTerm) {
    const { index: hintIndex, term: hintTerm } = node.log.lastUpToTerm(Math.min(previousIndex, node.log.lastIndex), previousTerm)
    send(node, { type: 'append_reply', to, term: node.term, index: previousIndex, rejected: true, hintIndex, hintTerm })
    return
  }
  const conflict = entries.findIndex(entry => node.log.termAt(entry.index) !== entry.term)
  if (conflict !== -1) appendFrom(node, entries.slice(conflict))
  node.snapshotFrom = null
  const last = previousIndex + entries.length
  commitTo(node, Math.min(message.commit, last))
  sendAfterPersist(node, { type: 'append_reply', to, term: node.term, index: last, rejected: false })
}

/**
 * Replaces entries from the first conflict on. Without a conflict nothing is dropped, because a message that was overtaken by later ones
 * may end earlier than the log (etcd/raft, reordered appends).
 */
function appendFrom(node: Node, entries: readonly Entry[]): void {
  const first = entries[0]
  assert(first !== undefined, 'there is something to append')
  if (first.index <= node.log.lastIndex) {
    node.log.truncateFrom(first.index, node.commit)
    node.membership.truncateFrom(first.index)
  }
  node.log.append(entries)
  for (const entry of entries) if (entry.type === 'configuration') node.membership.append(entry.index, entry.configuration)
}

export function handleCommit(node: Node, { commit }: MessageOf<'commit'>): void {
  commitWithoutAppend(node, commit)
}

export function handleHeartbeat(node: Node, { from: to, commit, token }: MessageOf<'heartbeat'>): void {
  commitWithoutAppend(node, commit)
  send(node, { type: 'heartbeat_reply', to, term: node.term, token })
}

/**
 * The leader relies on what this node has acknowledged, but a rolled-back disk may have other entries at those indexes. Only a log that
 * ends in the leader's term is certain to match. Any other one still gets appends, which carry the commit index too.
 */
function commitWithoutAppend(node: Node, commit: number): void {
  if (node.log.lastTerm === node.term) commitTo(node, Math.min(commit, node.log.lastIndex))
}

function commitTo(node: Node, commit: number): void {
  if (commit <= node.commit) return
  node.commit = commit
  node.membership.commit(commit)
}

/** Appends an entry of the leader itself. */
export function appendOwn(node: Node, entry: Entry): void {
  node.log.append([entry])
  if (entry.type !== 'configuration') return
  node.membership.append(entry.index, entry.configuration)
  syncFollowers(node)
}
