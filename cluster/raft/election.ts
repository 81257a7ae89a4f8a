/**
 * Elections: pre-votes, votes, and changes of role (Raft thesis, 3.4 and 9.6). Leaders check their quorum (6.2), and followers that hear
 * their leader ignore candidates (4.2.3).
 */
import { assert } from './assert.ts'
import { hasMember } from './membership.ts'
import { type Node, randomElectionTimeout, send, sendAfterPersist } from './node.ts'
import { Progress } from './progress.ts'
import { majority, tally, voters } from './quorum.ts'
import type { MessageOf, NodeId, VoteFloor } from './types.ts'

export function becomeFollower(node: Node, term: number, leader: NodeId | null): void {
  enterTerm(node, term)
  node.role = 'follower'
  node.leader = leader
}

/** Starts a pre-vote: it asks whether an election could be won, and changes nobody's term. */
export function campaign(node: Node): void {
  if (node.role === 'leader' || !isEligible(node)) return
  enterTerm(node, node.term)
  node.role = 'pre_candidate'
  node.leader = null
  node.votes = new Map([[node.settings.id, true]])
  if (tally(node.membership.current, node.votes) === 'won') startElection(node, { isTransfer: false })
  else requestVotes(node, { isPreVote: true, term: node.term + 1, isTransfer: false })
}

/** Starts an election. @param about.isTransfer the leader wants it, so followers that still hear the leader vote too */
export function startElection(node: Node, { isTransfer }: { readonly isTransfer: boolean }): void {
  enterTerm(node, node.term + 1)
  node.role = 'candidate'
  node.leader = null
  node.vote = node.settings.id
  // This node's own vote counts once it is on disk, as every other vote does.
  node.votes = new Map()
  requestVotes(node, { isPreVote: false, term: node.term, isTransfer })
}

/** This node's own vote in `term` is on disk. */
export function ownVotePersisted(node: Node, term: number): void {
  if (node.role !== 'candidate' || node.term !== term) return
  node.votes.set(node.settings.id, true)
  concludeElection(node)
}

function becomeLeader(node: Node): void {
  assert(node.role === 'candidate', 'only a candidate becomes leader')
  node.role = 'leader'
  node.leader = node.settings.id
  node.electionElapsed = 0
  node.heartbeatElapsed = 0
  node.followers = new Map()
  syncFollowers(node)
  // Entries of earlier terms are committed only together with one of this term (thesis, 3.6.2).
  node.log.append([{ index: node.log.lastIndex + 1, term: node.term, type: 'empty' }])
}

/** Adds and removes followers to match the current configuration. */
export function syncFollowers(node: Node): void {
  const present = node.followers
  // A newcomer counts as active, because it had no chance yet to answer before the next check of the quorum.
  node.followers = new Map(
    node.membership.current.members
      .filter(({ id }) => id !== node.settings.id)
      .map(({ id }) => [id, present.get(id) ?? new Progress(id, node.log.lastIndex + 1, true)])
  )
}

/** @param mayCampaign false for a node that knows it was removed. It still votes, so that it can be added again */
export function tickElection(node: Node, mayCampaign: boolean): void {
  node.electionElapsed++
  if (node.electionElapsed < electionLimit(node)) return
  if (mayCampaign && isEligible(node)) campaign(node)
  // A learner cannot campaign, but it must forget a leader that is gone or has removed it.
  else node.leader = null
}

/** Ticks after which a follower or candidate campaigns. */
export function electionLimit(node: Node): number {
  const { electionTicks } = node.settings
  // The settings may have changed since the timeout was randomized.
  const timeout = Math.min(Math.max(node.electionTimeout, electionTicks), 2 * electionTicks - 1)
  if (node.leader === null) return timeout
  return Math.round(2 * electionTicks - (2 * electionTicks - timeout) * (1 - idleGraceOf(node) / electionTicks))
}

/** Extra ticks that a follower waits for an idle leader, which sends fewer heartbeats. None if the leader sent entries recently. */
export function idleGraceOf({ settings: { electionTicks, idleGraceTicks }, quietTicks }: Node): number {
  return quietTicks > electionTicks / 2 ? idleGraceTicks : 0
}

/** A leader that has not heard from a majority for an election timeout steps down, because there may be another leader by now. */
export function checkQuorum(node: Node): void {
  node.electionElapsed++
  const { electionTicks, idleGraceTicks } = node.settings
  if (node.electionElapsed < electionTicks + idleGraceTicks) return
  node.electionElapsed = 0
  const ids = voters(node.membership.current)
  const heard = ids.filter(id => id === node.settings.id || node.followers.get(id)?.isActive).length
  for (const follower of node.followers.values()) follower.isActive = false
  if (heard < majority(ids.length)) becomeFollower(node, node.term, null)
}

/**
 * Whether this node ignores a vote request because it leads, or heard from its leader recently. Never during a leadership transfer.
 * On a leader, `electionElapsed` is the time since its last check of the quorum, which can exceed the election timeout.
 */
export function isVoteIgnored(node: Node, { isTransfer }: MessageOf<'vote'>): boolean {
  const hasHeardLeader = node.leader !== null && node.electionElapsed < node.settings.electionTicks
  return !isTransfer && (node.role === 'leader' || hasHeardLeader)
}

/**
 * Answers a vote request of this term, or a pre-vote for a later one. Learners answer too: one may be a voter and not know it yet.
 *
 * A learner that refuses a shorter log may then campaign itself. The candidate may have an uncommitted entry that promotes this learner,
 * and so need its vote, while it refuses its own to all other voters. Without this, a majority could be connected and elect nobody.
 * The learner's own vote does not count, and it steps down at its first commit.
 */
export function answerVote(node: Node, message: MessageOf<'vote'>): void {
  const isFree = node.vote === message.from || (node.vote === null && node.leader === null)
  const mayGrant = message.isPreVote ? message.term > node.term || isFree : isFree
  const { from: to, isPreVote } = message
  const isAboveFloor = (message.term > node.voteFloor.term || node.vote === to) && reachesFloor(node, message)
  const isUpToDate = node.log.isUpToDate(message.lastIndex, message.lastTerm)
  node.hasLongerLog ||= !isUpToDate
  if (!mayGrant || !isAboveFloor || !isUpToDate) {
    // A refusal carries this node's term, so that a candidate that is behind learns it.
    send(node, { type: 'vote_reply', to, term: node.term, isPreVote, rejected: true })
    return
  }
  if (isPreVote) {
    send(node, { type: 'vote_reply', to, term: message.term, isPreVote, rejected: false })
    return
  }
  node.vote = to
  node.electionElapsed = 0
  sendAfterPersist(node, { type: 'vote_reply', to, term: node.term, isPreVote, rejected: false })
}

/** See `Raft.raiseVoteFloor`. */
export function raiseVoteFloor(node: Node, { term, committed }: VoteFloor): void {
  const before = node.voteFloor
  // A later index of an earlier term is from a history that the group has lost. No candidate could reach it.
  const knownTerm = Math.max(before.committed.term, node.log.termAt(node.commit) ?? 0)
  const isLater = committed.term > knownTerm || (committed.term === knownTerm && committed.index > before.committed.index)
  node.voteFloor = { term: Math.max(term, before.term), committed: isLater ? committed : before.committed }
  const isCampaigning = node.role === 'pre_candidate' || node.role === 'candidate'
  if (term > node.term || (isCampaigning && !isEligible(node))) becomeFollower(node, Math.max(term, node.term), null)
}

/** Whether a log with this end can have the entry that others know to be committed. */
export function reachesFloor(node: Node, { lastIndex, lastTerm }: { readonly lastIndex: number; readonly lastTerm: number }): boolean {
  const { committed } = node.voteFloor
  return lastTerm >= committed.term && lastIndex >= committed.index
}

function isEligible(node: Node): boolean {
  const { membership, settings } = node
  const isNeededLearner = node.hasLongerLog && hasMember(membership.current, settings.id)
  return (membership.mayCampaign(settings.id) || isNeededLearner) && reachesFloor(node, node.log)
}

export function countVote(node: Node, message: MessageOf<'vote_reply'>): void {
  const isAwaited = message.isPreVote ? node.role === 'pre_candidate' : node.role === 'candidate'
  // A late vote of an earlier round has an earlier term.
  const isOfThisRound = message.rejected || message.term === (message.isPreVote ? node.term + 1 : node.term)
  if (!isAwaited || !isOfThisRound || node.votes.has(message.from)) return
  node.votes.set(message.from, !message.rejected)
  concludeElection(node)
}

function concludeElection(node: Node): void {
  const result = tally(node.membership.current, node.votes)
  if (result === 'open') return
  if (result === 'lost') becomeFollower(node, node.term, null)
  else if (node.role === 'pre_candidate') startElection(node, { isTransfer: false })
  else becomeLeader(node)
}

function requestVotes(
  node: Node,
  { isPreVote, term, isTransfer }: { readonly isPreVote: boolean; readonly term: number; readonly isTransfer: boolean }
): void {
  const { lastIndex, lastTerm } = node.log
  for (const to of voters(node.membership.current)) {
    if (to === node.settings.id) continue
    const request = { type: 'vote', to, term, isPreVote, lastIndex, lastTerm, isTransfer } as const
    // A request for a vote moves the others to the new term, and says that this node has voted for itself. Both must be on disk first.
    if (isPreVote) send(node, request)
    else sendAfterPersist(node, request)
  }
}

function enterTerm(node: Node, term: number): void {
  assert(term >= node.term, 'terms never fall')
  if (term > node.term) {
    node.term = term
    node.vote = null
    // Answers of the old term may acknowledge entries that a new leader replaces before they are written.
    node.afterPersist = []
  }
  node.electionElapsed = 0
  node.heartbeatElapsed = 0
  node.electionTimeout = randomElectionTimeout(node.settings)
  node.votes = new Map()
  node.hasLongerLog = false
  node.followers = new Map()
  node.uncommitted = []
  node.uncommittedBytes = 0
  node.transfer = null
  node.reads = []
  node.snapshotFrom = null
}
