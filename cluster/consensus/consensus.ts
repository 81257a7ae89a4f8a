/**
 * Consensus as the rest of `cluster` uses it: proposals, read barriers, members and the leader. It is independent of the engine, and does
 * not know what a pin is. `raft-consensus.ts` and `etcd/etcd-consensus.ts` implement it.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Multiaddr, PeerId, Role } from '../../src/types.ts'

export interface ClusterMember {
  readonly id: PeerId
  readonly name: string
  /** Addresses at which the others dial it, each with `/p2p/<id>`. */
  readonly addresses: readonly Multiaddr[]
}

export interface Proposed {
  /** Grows with every change, but not by one, and changes that were agreed together share it. */
  readonly index: number
  /** What the state machine returned for this operation, the same on every peer. */
  readonly result: Uint8Array
}

/** Why nothing can be agreed now, as parts of sentences. */
export interface Outage {
  /** Begins a sentence, such as "There is no leader". */
  readonly what: string
  /** Ends "this peer cannot answer until …", such as "there is a leader". */
  readonly until: string
  /** The cause, and what helps. Without a capital and a full stop. */
  readonly why: string
  /** It is expected to end without an operator. */
  readonly isTransient: boolean
  /** Members that have to be reached for it to end. */
  readonly missing: readonly PeerId[]
  /** With Raft: the voters by the newest list that this peer or a connected one has. */
  readonly voters?: readonly PeerId[]
}

/** Why a member cannot be removed now, as a sentence without a capital. */
export interface Objection {
  readonly reason: string
  /** The member can still be removed by force. */
  readonly isForceable: boolean
}

/** The members that have been silent for so long that their votes may change. */
export interface SilentMembers {
  readonly demotable: readonly PeerId[]
  /** These get their votes back if the majority stays the same. */
  readonly promotable: readonly PeerId[]
}

export interface VoteChange {
  readonly id: PeerId
  readonly role: 'voter' | 'learner'
}

/** `superseded`: the member that has replaced the peer answers. `refused`: the peer was not replaced, but has left or was removed. */
export const rejoinOutcomes = ['admitted', 'superseded', 'refused'] as const
export type RejoinOutcome = (typeof rejoinOutcomes)[number]

/** One of `consensus.etcd.endpoints`, as this peer sees it. */
export interface EtcdMember {
  readonly endpoint: string
  /** Such as `3.5.18`. Absent if it is not known. */
  readonly version?: string
  /** Why it cannot be used, although others can. */
  readonly fault?: 'learner' | 'no-leader' | 'unusable'
  /** With `unusable`: the error, without a full stop. */
  readonly reason?: string
}

/** The first entry of this peer's log that is not known to be committed. */
export interface Uncommitted {
  readonly index: number
  /** On the leader only: the voters that have not stored it. */
  readonly lacking?: readonly PeerId[]
}

export interface ConsensusStatus {
  readonly clusterId: string
  /** The role of this peer, for display. */
  readonly role: Exclude<Role, 'unreachable'>
  /** The member that runs the cluster-wide tasks: it restores copies, removes expired pins and raises alerts. */
  readonly leader: PeerId | null
  /** Grows with every new leader. */
  readonly leaderTerm: number
  /** This peer receives what is agreed. If not, its state may be stale, and {@link Consensus.outage} has the reason. */
  readonly isAvailable: boolean
  /** Index of the latest change that this peer knows to be agreed. */
  readonly agreed: number
  /** Index up to which this peer has applied all changes. */
  readonly applied: number
  readonly members: readonly ClusterMember[]
  /** The members of which a majority is needed to agree on anything. Empty if agreement does not depend on members. */
  readonly voters: readonly PeerId[]
  /** Index of the change that removed this peer from the cluster. A removed peer is never ready. */
  readonly removedAt: number | null
  /** Bytes received so far of a snapshot of the whole state. Absent if none is being received. */
  readonly receivedBytes?: number | undefined
  /** What an administrator has to know, in whole sentences. */
  readonly problems?: readonly string[] | undefined
  /** Why only removals can be agreed, in whole sentences. Absent if there is no such limit. */
  readonly limitation?: string | undefined
  /** False for a newcomer, and after a start until this peer has caught up. Until then reads fail with `not_ready`. */
  readonly isReady: boolean
}

export interface Consensus extends AsyncDisposable {
  /**
   * Gets `data` agreed, and applied on this peer. It is applied exactly once, even if it has to be sent again.
   *
   * @throws ClusterError `no_leader`, `outcome_unknown`, `overloaded`, `not_ready`
   */
  propose(data: Uint8Array, options?: Abortable): Promise<Proposed>
  /** Returns once this peer has applied everything that was agreed before the call. @throws ClusterError `no_leader`, `timeout` */
  readBarrier(options?: Abortable): Promise<void>
  /**
   * Returns once no proposal that this process has abandoned can still be applied. A proposal is abandoned if its caller got
   * `outcome_unknown`, or aborted it. A read barrier alone does not cover it, because it may be agreed after the barrier.
   *
   * @throws ClusterError as {@link propose}
   */
  fenceAbandoned(options?: Abortable): Promise<void>
  /**
   * Removes a member, also this peer itself. Works on any member. Does nothing if `id` is no member.
   *
   * @throws ClusterError `no_leader`, `refused` for the last voter
   */
  removeMember(id: PeerId, options?: Abortable): Promise<void>
  /**
   * Takes or restores the vote of one member that this peer, as the leader, does not reach (`members/vote-changes.ts`). Absent if members
   * have no votes.
   *
   * @returns `undefined` if no change is due @throws ClusterError `no_leader`
   */
  adjustVotes?(silent: SilentMembers, options: Abortable): Promise<VoteChange | undefined>
  /** Takes the vote of a silent member that this peer replaces, however few remain. Works on any member. @throws ClusterError `no_leader` */
  demoteReplaced?(id: PeerId, options: Abortable): Promise<void>
  /**
   * Makes this peer a member again, if it has returned in the place of the peer that replaced it. A member is `admitted` without a change.
   *
   * @param findContact finds a member to ask, if the engine needs one
   * @throws if the cluster does not answer
   */
  rejoin(findContact: () => Promise<PeerId>, options: Abortable): Promise<RejoinOutcome>
  /** Stores the present addresses of this member. @throws ClusterError `no_leader` */
  publishAddresses(options: Abortable): Promise<void>
  /** Why the others could not continue without `id`; `null` if they could. */
  objectionToRemoval(id: PeerId): Objection | null
  /** Why nothing can be agreed now. Call it only while `isAvailable` is false. */
  outage(): Outage
  /**
   * Transfers leadership if this peer leads. Called before a stop, so that the others need not wait for a timeout. Returns when another
   * peer leads, if none can, or if `signal` aborts.
   */
  handOver(options: { readonly signal: AbortSignal }): Promise<void>
  /** Returns once this peer has applied what was agreed when it started, as far as it can know, or after `withinMs`. */
  caughtUp(options: { readonly withinMs: number } & Abortable): Promise<void>
  status(): ConsensusStatus
  /** Only with Raft. `undefined` if the whole log is committed. */
  uncommitted?(): Uncommitted | undefined
  /** Only with etcd: has it agree on a write that changes nothing. @throws Error with the reason why changes fail */
  probeEtcd?(options: Abortable): Promise<void>
  /** Only if the peers agree by etcd. */
  etcdMembers?(): readonly EtcdMember[]
  /** This and the next fields are cheap parts of the status, because every pin needs them several times. */
  readonly members: readonly ClusterMember[]
  /** The members whose clocks define the cluster time: the latest time that a majority of them has reached. */
  readonly timeSources: readonly PeerId[]
  readonly removedAt: number | null
  readonly isReady: boolean
  /** `listener` is called after the role, the leader, the members, `isReady` or `isAvailable` changed. */
  onChange(listener: (status: ConsensusStatus) => void): Disposable
}
