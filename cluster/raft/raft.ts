/**
 * The core: one node of a Raft group as a pure state machine. Writing, sending and waiting are left to the driver. Every call is
 * synchronous, and none is reentrant. The design follows etcd/raft. Membership changes follow the Raft thesis, 4.1 to 4.2: a configuration
 * takes effect when it is appended, one voter changes at a time, and only after the leader has committed an entry of its own term (Ongaro's
 * correction of 2015).
 */
import { assert } from './assert.ts'
import {
  answerVote,
  becomeFollower,
  campaign,
  checkQuorum,
  countVote,
  electionLimit,
  idleGraceOf,
  isVoteIgnored,
  ownVotePersisted,
  raiseVoteFloor,
  tickElection
} from './election.ts'
import { RaftLog } from './log.ts'
import { Membership, overlaps, sorted } from './membership.ts'
import { type Node, randomElectionTimeout, send } from './node.ts'
import { voters } from './quorum.ts'
import { beginRound, hasCommittedInTerm, requestRead, sendHeartbeats } from './reads.ts'
import {
  advanceCommit,
  appendOwn,
  handleAppend,
  handleAppendReply,
  handleCommit,
  handleHeartbeat,
  handleHeartbeatReply,
  replicate,
  supply
} from './replication.ts'
import { compact, handleSnapshot, installSnapshot } from './snapshot.ts'
import { entryBytes } from './tail.ts'
import { handleTimeoutNow, startTransfer, tickTransfer } from './transfer.ts'
import type {
  Configuration,
  Entry,
  HardState,
  IndexedConfiguration,
  Message,
  NodeId,
  Position,
  RaftRole,
  RaftSettings,
  RaftStatus,
  ReadState,
  Ready,
  Refusal,
  Restored,
  Snapshot,
  VoteFloor
} from './types.ts'

export class Raft {
  readonly #node: Node
  /** The hard state on disk, or in the write in progress. */
  #saved: HardState
  #reportedCommit: number
  #isWriting = false
  /** Term of this node's vote for itself, if that is in the write in progress. */
  #ownVote: number | null = null
  #isEntered = false

  constructor(settings: RaftSettings, restored: Restored) {
    assert(settings.electionTicks >= 3 * settings.heartbeatTicks, 'an election timeout is at least three heartbeats')
    const { term, vote, commit } = restored.hardState
    assert(restored.applied <= commit && commit <= restored.lastIndex, 'applied, commit and last index are in order')
    this.#saved = restored.hardState
    this.#reportedCommit = restored.applied
    this.#node = {
      settings,
      log: new RaftLog(restored, settings.cacheBytesMax),
      membership: new Membership(restored),
      term,
      vote,
      voteFloor: { term: 0, committed: { index: 0, term: 0 } },
      role: 'follower',
      leader: null,
      commit,
      applied: restored.applied,
      electionElapsed: 0,
      quietTicks: 0,
      heartbeatElapsed: 0,
      electionTimeout: randomElectionTimeout(settings),
      votes: new Map(),
      hasLongerLog: false,
      followers: new Map(),
      uncommitted: [],
      uncommittedBytes: 0,
      transfer: null,
      reads: [],
      round: 0,
      snapshotFrom: null,
      outbox: [],
      afterPersist: [],
      fetches: [],
      released: []
    }
  }

  /**
   * One tick has passed. After a pause of the process, however long, call it once. `mayCampaign`: false if this peer knows that it was
   * removed.
   */
  tick({ mayCampaign = true }: { readonly mayCampaign?: boolean } = {}): void {
    this.#nonReentrant(() => {
      const node = this.#node
      if (node.role !== 'leader') return tickElection(node, mayCampaign)
      checkQuorum(node)
      tickTransfer(node)
      if (node.role !== 'leader' || ++node.heartbeatElapsed < node.settings.heartbeatTicks) return
      node.heartbeatElapsed = 0
      sendHeartbeats(node)
    })
  }

  /**
   * `ticks` ticks have passed without a call. What they made due happens at the next `tick`. An election still waits for one heartbeat
   * interval of single ticks, because messages from the leader may be waiting to be read.
   */
  skip(ticks: number): void {
    const node = this.#node
    const { electionTicks, heartbeatTicks, idleGraceTicks } = node.settings
    const isLeader = node.role === 'leader'
    const electionMax = isLeader ? electionTicks + idleGraceTicks - 1 : electionLimit(node) - heartbeatTicks
    node.electionElapsed = Math.max(node.electionElapsed, Math.min(node.electionElapsed + ticks, electionMax))
    if (isLeader) node.heartbeatElapsed = Math.max(node.heartbeatElapsed, Math.min(node.heartbeatElapsed + ticks, heartbeatTicks - 1))
  }

  /** Handles a message of a peer that is authenticated as `message.from`. Unknown senders, old terms and duplicates do no harm. */
  step(message: Message): void {
    this.#nonReentrant(() => {
      if (message.to !== this.#node.settings.id) return
      if (this.#syncTerm(message)) this.#handle(message)
    })
  }

  /** Moves to the sender's term if that is later. @returns whether the message is to be handled */
  #syncTerm(message: Message): boolean {
    const node = this.#node
    if (message.type === 'vote' && message.term >= node.term && isVoteIgnored(node, message)) return false
    if (message.term > node.term) {
      // A pre-vote, and a grant of one, carry the term that the candidate would have. No node is in it yet.
      const isHypothetical =
        (message.type === 'vote' && message.isPreVote) || (message.type === 'vote_reply' && message.isPreVote && !message.rejected)
      if (!isHypothetical) becomeFollower(node, message.term, isFromLeader(message) ? message.from : null)
      return true
    }
    if (message.term === node.term) return true
    // The sender is behind. An old leader or candidate must learn of the new term. Any other message is only late.
    if (isFromLeader(message)) send(node, { type: 'append_reply', to: message.from, term: node.term, index: 0, rejected: false })
    if (message.type === 'vote') {
      send(node, { type: 'vote_reply', to: message.from, term: node.term, isPreVote: message.isPreVote, rejected: true })
    }
    return false
  }

  #handle(message: Message): void {
    const node = this.#node
    switch (message.type) {
      case 'vote':
        answerVote(node, message)
        break
      case 'vote_reply':
        countVote(node, message)
        break
      case 'append':
      case 'heartbeat':
      case 'commit':
      case 'timeout_now':
      case 'snapshot':
        assert(node.role !== 'leader', 'a term has one leader')
        if (node.role !== 'follower') becomeFollower(node, node.term, message.from)
        node.leader = message.from
        node.hasLongerLog = false
        node.quietTicks = message.type === 'append' && message.entries.length > 0 ? 0 : node.quietTicks + node.electionElapsed
        node.electionElapsed = 0
        if (message.type === 'append') handleAppend(node, message)
        else if (message.type === 'heartbeat') handleHeartbeat(node, message)
        else if (message.type === 'commit') handleCommit(node, message)
        else if (message.type === 'timeout_now') handleTimeoutNow(node, message)
        else handleSnapshot(node, message)
        break
      case 'append_reply':
        if (node.role === 'leader') handleAppendReply(node, message)
        break
      case 'heartbeat_reply':
        if (node.role === 'leader') handleHeartbeatReply(node, message)
        break
    }
  }

  /** Appends `data` if this node leads. */
  propose(data: Uint8Array): Position | { readonly refused: Refusal } {
    return this.#nonReentrant(() => {
      const node = this.#node
      if (node.role !== 'leader') return { refused: 'not_leader' }
      if (node.transfer !== null) return { refused: 'transferring' }
      const entry: Entry = { index: node.log.lastIndex + 1, term: node.term, type: 'normal', data }
      const bytes = entryBytes(entry)
      // One entry always fits. Otherwise an entry above the limit could never be proposed.
      const isFull = node.uncommittedBytes > 0 && node.uncommittedBytes + bytes > node.settings.uncommittedBytesMax
      if (isFull) return { refused: 'overloaded' }
      node.uncommitted.push({ index: entry.index, bytes })
      node.uncommittedBytes += bytes
      appendOwn(node, entry)
      return { index: entry.index, term: entry.term }
    })
  }

  /** Appends a configuration if this node leads. At most one voter may differ from the current one, and only one change may be pending. */
  proposeConfiguration(next: Configuration): Position | { readonly refused: Refusal } {
    return this.#nonReentrant(() => {
      const node = this.#node
      if (node.role !== 'leader') return { refused: 'not_leader' }
      if (node.transfer !== null) return { refused: 'transferring' }
      if (voters(next).length === 0) return { refused: 'no_voters' }
      if (node.membership.index > node.commit) return { refused: 'change_pending' }
      if (!hasCommittedInTerm(this.#node)) return { refused: 'no_commit_in_term' }
      assert(overlaps(node.membership.current, next), 'one vote changes at a time')
      const entry: Entry = { index: node.log.lastIndex + 1, term: node.term, type: 'configuration', configuration: sorted(next) }
      appendOwn(node, entry)
      return { index: entry.index, term: entry.term }
    })
  }

  /** Starts an election now, with a pre-vote, if this node has a vote. */
  campaign(): void {
    this.#nonReentrant(() => campaign(this.#node))
  }

  /** Transfers leadership. Proposals are refused until that is done, or abandoned after an election timeout. @returns `null` if begun */
  transfer(to: NodeId): Refusal | null {
    return this.#nonReentrant(() => startTransfer(this.#node, to))
  }

  /** Requests a read index. It comes from `released`, or never if this node stops leading. @returns `null` if accepted */
  read(id: number): Refusal | null {
    return this.#nonReentrant(() => requestRead(this.#node, id))
  }

  /** Reads that were confirmed since the last call. */
  released(): readonly ReadState[] {
    return this.#node.released.splice(0)
  }

  /** Forgets the leader, whose connection broke, so that this node answers pre-votes. A message from the leader undoes this. */
  forgetLeader(): void {
    if (this.#node.role === 'follower') this.#node.leader = null
  }

  /** Messages that need no write. May be called while one is in progress. */
  outgoing(): readonly Message[] {
    return this.#nonReentrant(() => {
      this.#sendDue()
      return this.#node.outbox.splice(0)
    })
  }

  /** Whether `ready` would return work. */
  hasReady(): boolean {
    return this.needsWrite() || this.#node.outbox.length > 0
  }

  /** Whether `ready` would return more than messages. */
  needsWrite(): boolean {
    const node = this.#node
    this.#sendDue()
    return (
      node.afterPersist.length > 0 ||
      node.fetches.length > 0 ||
      node.log.submitted < node.log.lastIndex ||
      node.commit > this.#reportedCommit ||
      node.term !== this.#saved.term ||
      node.vote !== this.#saved.vote
    )
  }

  /** Takes the pending work. `advance` must follow before the next call, so that one write is in progress at a time. */
  ready(): Ready {
    return this.#nonReentrant(() => {
      assert(!this.#isWriting, 'one write is outstanding, ever')
      const node = this.#node
      this.#sendDue()
      this.#isWriting = true
      const entries = node.log.takeUnwritten()
      const isNewVote = node.term !== this.#saved.term || node.vote !== this.#saved.vote
      const isChanged = isNewVote || node.commit !== this.#saved.commit
      this.#saved = { term: node.term, vote: node.vote, commit: node.commit }
      this.#ownVote = node.role === 'candidate' && node.vote === node.settings.id ? node.term : null
      this.#reportedCommit = node.commit
      return {
        entries,
        hardState: isChanged ? this.#saved : null,
        mustSync: entries.length > 0 || isNewVote,
        messages: node.outbox.splice(0),
        afterPersist: node.afterPersist.splice(0),
        commit: node.commit,
        fetches: node.fetches.splice(0)
      }
    })
  }

  /** The batch of the last `ready` is on disk. */
  advance(): void {
    this.#nonReentrant(() => {
      assert(this.#isWriting, 'a write was outstanding')
      this.#isWriting = false
      const node = this.#node
      node.log.written()
      if (this.#ownVote !== null) ownVotePersisted(node, this.#ownVote)
      if (node.role === 'leader') advanceCommit(node)
    })
  }

  /** Everything up to `index` is applied. */
  applied(index: number): void {
    assert(index >= this.#node.applied && index <= this.#node.commit, 'only what is committed is applied, in order')
    this.#node.applied = index
  }

  /** Answers a `Fetch`: at least one entry, contiguous from its index. Late answers do no harm. */
  supply(to: NodeId, entries: readonly Entry[]): void {
    this.#nonReentrant(() => supply(this.#node, to, entries))
  }

  /** Messages to `to` were dropped: the leader has to find out again what it has. */
  unreachable(to: NodeId): void {
    const follower = this.#node.followers.get(to)
    if (follower?.state === 'replicate') follower.probe()
  }

  /** `follower` may have restarted from an older disk: its acknowledgements no longer count, and the leader finds out what it has. */
  forgetMatch(follower: NodeId): void {
    this.#node.followers.get(follower)?.forgetMatch()
  }

  /**
   * Makes up for votes and acknowledgements that this node may have forgotten. It moves to `floor.term` and casts no new vote in it. It
   * votes for no node that lacks `floor.committed`, itself included, which excludes no candidate that could rightly win.
   */
  raiseVoteFloor(floor: VoteFloor): void {
    this.#nonReentrant(() => raiseVoteFloor(this.#node, floor))
  }

  /**
   * Replaces log and state by a snapshot, which the driver stores next. No write may be in progress.
   * @returns the hard state to store with it; `null` if the snapshot is too old
   */
  install(snapshot: Snapshot): HardState | null {
    return this.#nonReentrant(() => {
      assert(!this.#isWriting, 'a state comes between two writes')
      const { term, vote } = this.#node
      return installSnapshot(this.#node, snapshot) ? { term, vote, commit: snapshot.index } : null
    })
  }

  /** Removes entries up to `index`, but none that is not applied. @returns the last removed one; `null` if there was none */
  compact(index: number): Position | null {
    return this.#nonReentrant(() => compact(this.#node, index))
  }

  /** A recent entry; `undefined` if it must be read from disk. */
  cached(index: number): Entry | undefined {
    return this.#node.log.cached(index)
  }

  termAt(index: number): number | undefined {
    return this.#node.log.termAt(index)
  }

  get role(): RaftRole {
    return this.#node.role
  }

  get term(): number {
    return this.#node.term
  }

  get leader(): NodeId | null {
    return this.#node.leader
  }

  get commit(): number {
    return this.#node.commit
  }

  get transferTo(): NodeId | null {
    return this.#node.transfer?.to ?? null
  }

  /** This node leads, or no heartbeat from its leader is overdue, allowing for an idle leader. */
  get hasLiveLeader(): boolean {
    const { role, leader, electionElapsed, settings } = this.#node
    return role === 'leader' || (leader !== null && electionElapsed <= settings.electionTicks / 2 + idleGraceOf(this.#node))
  }

  /** Whether this node leads, and a tick has passed since its last heartbeats. */
  get isBetweenHeartbeats(): boolean {
    return this.#node.role === 'leader' && this.#node.heartbeatElapsed > 0
  }

  /** Whether one of these followers is not known to have the whole log. `false` if this node does not lead. */
  isAnyBehind(which: (id: NodeId) => boolean): boolean {
    const { followers, log } = this.#node
    return [...followers.values()].some(({ id, match }) => match < log.lastIndex && which(id))
  }

  /** The leader that offers a snapshot, because it has removed the entries that this node needs. */
  get snapshotFrom(): NodeId | null {
    return this.#node.snapshotFrom
  }

  /** The same object until it changes. */
  get configuration(): Configuration {
    return this.#node.membership.current
  }

  /** The latest configuration that is known to be committed, then the later ones, with their indexes. Never empty. */
  get configurations(): readonly IndexedConfiguration[] {
    return this.#node.membership.history
  }

  status(): RaftStatus {
    const node = this.#node
    return {
      id: node.settings.id,
      role: node.role,
      term: node.term,
      vote: node.vote,
      leader: node.leader,
      commit: node.commit,
      lastIndex: node.log.lastIndex,
      configuration: node.membership.current,
      configurationIndex: node.membership.index,
      hasCommittedInTerm: hasCommittedInTerm(this.#node),
      transferTo: this.transferTo,
      followers: [...node.followers.values()].map(({ id, match, highestMatch, next, state, isActive }) => ({
        id,
        match,
        highestMatch,
        next,
        state,
        isActive,
        isVoter: node.membership.isVoter(id)
      }))
    }
  }

  /** Sends what was collected since the last call: one round of heartbeats for all reads, and entries in as few appends as possible. */
  #sendDue(): void {
    if (this.#node.role !== 'leader') return
    beginRound(this.#node)
    replicate(this.#node)
  }

  /** Runs `work`. Throws on reentry, because a callback that proposes something would change the node in the middle of a call. */
  #nonReentrant<T>(work: () => T): T {
    assert(!this.#isEntered, 'the core is not entered twice')
    this.#isEntered = true
    try {
      return work()
    } finally {
      this.#isEntered = false
    }
  }
}

function isFromLeader({ type }: Message): boolean {
  return type === 'append' || type === 'heartbeat' || type === 'commit' || type === 'timeout_now' || type === 'snapshot'
}
