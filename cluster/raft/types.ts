/**
 * What goes into the core and comes out of it, in the shape of etcd/raft. Indexes and terms are integers below 2^53. Index 0 and term 0
 * mean "before the first entry". The bytes of an entry never change after it was passed on.
 */

/** A libp2p peer id as text; the core only compares and sorts it. */
export type NodeId = string

export interface Member {
  readonly id: NodeId
  /** A learner gets the log but has no vote. */
  readonly isVoter: boolean
  /** Name and addresses. The core only carries them, so that every member can reach the others. */
  readonly context: Uint8Array
}

/** Members in the order of their ids. A configuration takes effect when it is appended (Raft thesis, 4.1). */
export interface Configuration {
  readonly members: readonly Member[]
}

/** A configuration with the index of its entry; 0 for the founding one. */
export interface IndexedConfiguration {
  readonly index: number
  readonly configuration: Configuration
}

/** Identifies an entry. */
export interface Position {
  readonly index: number
  readonly term: number
}

/** `empty`: the first entry of a new leader, by which it commits those of earlier terms (thesis, 3.6.2). */
export type Entry =
  | (Position & { readonly type: 'normal'; readonly data: Uint8Array })
  | (Position & { readonly type: 'empty' })
  | (Position & { readonly type: 'configuration'; readonly configuration: Configuration })

export interface HardState {
  readonly term: number
  readonly vote: NodeId | null
  readonly commit: number
}

/** What other nodes have said of the group. It bounds the votes of a node whose own disk may be an older copy. */
export interface VoteFloor {
  /** The node may have voted in any term up to this one. */
  readonly term: number
  /** A committed entry, which every later leader must have. */
  readonly committed: Position
}

interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  /** The sender's term. For a pre-vote, and for a granted one, the term that the candidate would have. */
  readonly term: number
}

export type Message =
  | (Envelope & {
      readonly type: 'append'
      readonly previousIndex: number
      readonly previousTerm: number
      readonly entries: readonly Entry[]
      readonly commit: number
    })
  /**
   * `index`: the last entry that the follower is known to share with the leader. If rejected: the entry before the append, which the
   * follower does not have, with a hint where the logs may agree.
   */
  | (Envelope & { readonly type: 'append_reply'; readonly index: number; readonly rejected: false })
  | (Envelope & {
      readonly type: 'append_reply'
      readonly index: number
      readonly rejected: true
      readonly hintIndex: number
      readonly hintTerm: number
    })
  | (Envelope & { readonly type: 'heartbeat'; readonly commit: number; readonly token: number })
  /** The commit index alone, when no append carries it; at most the last entry that the receiver is known to have. Not answered. */
  | (Envelope & { readonly type: 'commit'; readonly commit: number })
  | (Envelope & { readonly type: 'heartbeat_reply'; readonly token: number })
  | (Envelope & {
      readonly type: 'vote'
      readonly isPreVote: boolean
      readonly lastIndex: number
      readonly lastTerm: number
      readonly isTransfer: boolean
    })
  /** The leader transfers leadership: the receiver campaigns at once, if its log reaches `index`. */
  | (Envelope & { readonly type: 'timeout_now'; readonly index: number })
  | (Envelope & { readonly type: 'vote_reply'; readonly isPreVote: boolean; readonly rejected: boolean })
  /** The receiver needs entries that the sender has removed. The sender has a snapshot as of `index` or later. */
  | (Envelope & { readonly type: 'snapshot'; readonly index: number })

export type MessageType = Message['type']
export type MessageOf<T extends MessageType> = Extract<Message, { type: T }>

export type RaftRole = 'leader' | 'follower' | 'candidate' | 'pre_candidate'

/** The log as it was found on disk at start. */
export interface Restored {
  readonly hardState: HardState
  /** The last entry that is applied, at most `hardState.commit`. */
  readonly applied: number
  /** The last entry that was removed by compaction; zeros if there is none. */
  readonly truncated: Position
  readonly lastIndex: number
  /** The first entry of each term after `truncated`, ascending. They give the term of every entry. */
  readonly terms: readonly Position[]
  /** Every configuration after `truncated`, and the one before them, ascending. Never empty. */
  readonly configurations: readonly IndexedConfiguration[]
}

/** What the core has to know of a snapshot: its last applied entry, and the configuration as of that entry. */
export interface Snapshot extends Position {
  readonly configuration: IndexedConfiguration
}

/** Numbers of ticks may change while the node runs. */
export interface RaftSettings {
  readonly id: NodeId
  /** A follower campaigns after one to two times this many ticks without hearing from a leader. At least 3 heartbeats. */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /**
   * An idle leader may send fewer heartbeats. So a leader waits this much longer for a quorum, and so does a follower for a leader whose
   * last entries are half an election timeout old, though never for two election timeouts in all.
   */
  readonly idleGraceTicks: number
  /** Bytes of entries in one append. One entry always fits. */
  readonly appendBytesMax: number
  /** Appends to one follower that may be unanswered. */
  readonly inflightMax: number
  /** Bytes of entries to one follower that may be unanswered. */
  readonly inflightBytesMax: number
  /** Bytes of proposals that may wait for their commit. Further ones are refused. */
  readonly uncommittedBytesMax: number
  /** Bytes of recent entries in memory. The driver reads older ones from disk. */
  readonly cacheBytesMax: number
  /** A whole number from 0 to `below` - 1. */
  readonly random: (below: number) => number
}

/** Why a proposal was refused. A refused one is in no log. */
export type Refusal = 'not_leader' | 'overloaded' | 'change_pending' | 'no_commit_in_term' | 'transferring' | 'no_voters' | 'not_a_voter'

/** Work for the driver, see `Raft.ready`. */
export interface Ready {
  /** Append these, and first delete every stored entry from the first one's index on. Contiguous; may be empty. */
  readonly entries: readonly Entry[]
  /** Store it in the same batch. `null` if nothing changed. */
  readonly hardState: HardState | null
  /** The batch must be synced to disk before `advance`, because it has entries, or a new term or vote. */
  readonly mustSync: boolean
  /** Send these at once, in parallel with the write. */
  readonly messages: readonly Message[]
  /** Send these only after the write: votes and acknowledgements. */
  readonly afterPersist: readonly Message[]
  /** Apply up to this entry, in the same batch as the entries above or later. It is never beyond what is on disk after this batch. */
  readonly commit: number
  /** Entries to read from disk for followers. Answer with `Raft.supply`. */
  readonly fetches: readonly Fetch[]
}

export interface Fetch {
  readonly to: NodeId
  /** The first entry to read. */
  readonly index: number
  readonly bytesMax: number
}

/** A confirmed read. It may be answered once the entry `index` is applied. */
export interface ReadState {
  readonly id: number
  readonly index: number
}

export interface FollowerProgress {
  readonly id: NodeId
  readonly isVoter: boolean
  /** Highest entry that the follower is known to have on disk. */
  readonly match: number
  /** Highest entry that it has acknowledged to this leader, even if it may have lost it since. */
  readonly highestMatch: number
  readonly next: number
  readonly state: 'probe' | 'replicate' | 'snapshot'
  /** It has responded within the last election timeout. */
  readonly isActive: boolean
}

export interface RaftStatus {
  readonly id: NodeId
  readonly role: RaftRole
  readonly term: number
  readonly vote: NodeId | null
  readonly leader: NodeId | null
  readonly commit: number
  readonly lastIndex: number
  readonly configuration: Configuration
  readonly configurationIndex: number
  /** The leader has committed an entry of its own term. Only then may it change the configuration and answer reads. */
  readonly hasCommittedInTerm: boolean
  /** On a leader: the successor, if leadership is being transferred. */
  readonly transferTo: NodeId | null
  /** On a leader: every other member, in the order of ids. */
  readonly followers: readonly FollowerProgress[]
}
