/** The state of one node. Only the files of the core read and change it. */
import type { RaftLog } from './log.ts'
import type { Membership } from './membership.ts'
import type { Progress } from './progress.ts'
import type { Fetch, Message, NodeId, RaftRole, RaftSettings, ReadState, VoteFloor } from './types.ts'

/** A leadership transfer in progress. It ends at the latest when the role or the term changes. */
export interface Transfer {
  readonly to: NodeId
  /** Ticks since the transfer began. */
  elapsed: number
  /** `timeout_now` was sent to the successor. */
  isTimeoutNowSent: boolean
}

export interface Node {
  readonly settings: RaftSettings
  readonly log: RaftLog
  readonly membership: Membership
  term: number
  vote: NodeId | null
  /** Not stored: the driver asks the others again at every start. */
  voteFloor: VoteFloor
  role: RaftRole
  leader: NodeId | null
  commit: number
  applied: number
  /** Ticks since the leader's last message, or since the election began; on a leader, since the last quorum check. */
  electionElapsed: number
  /** On a follower: ticks from the leader's last entries to its last message. */
  quietTicks: number
  heartbeatElapsed: number
  /** In ticks. Randomized at every change of role or term. */
  electionTimeout: number
  /** Answers to this node's requests for votes: granted or not. */
  votes: Map<NodeId, boolean>
  /** It has refused a candidate for its shorter log since it last heard a leader or campaigned. See `answerVote`. */
  hasLongerLog: boolean
  /** On a leader: every other member, in the order of ids. */
  followers: Map<NodeId, Progress>
  /** On a leader: proposals that are not committed, oldest first. */
  uncommitted: { readonly index: number; readonly bytes: number }[]
  uncommittedBytes: number
  /** On a leader: the transfer in progress. */
  transfer: Transfer | null
  /** On a leader: reads that no majority has confirmed yet, oldest first, each with the heartbeat round that confirms it. */
  reads: { readonly id: number; readonly round: number }[]
  /** Number of the last round of heartbeats. Never used twice. */
  round: number
  /** On a follower: the leader that offers a snapshot, because it has removed the entries that this node needs. */
  snapshotFrom: NodeId | null
  /** Messages that may leave at once; those in `afterPersist` wait for the write. */
  outbox: Message[]
  afterPersist: Message[]
  fetches: Fetch[]
  /** Confirmed reads. */
  released: ReadState[]
}

type WithoutEnvelope<M> = M extends Message ? Omit<M, 'from'> : never

export function send(node: Node, message: WithoutEnvelope<Message>): void {
  node.outbox.push({ ...message, from: node.settings.id } as Message)
}

/** Sends a vote or an acknowledgement once the next write is done: what it promises must be on disk (Raft thesis, 3.8). */
export function sendAfterPersist(node: Node, message: WithoutEnvelope<Message>): void {
  node.afterPersist.push({ ...message, from: node.settings.id } as Message)
}

export function randomElectionTimeout({ electionTicks, random }: RaftSettings): number {
  return electionTicks + random(electionTicks)
}
