/**
 * Consensus as the rest of `cluster` uses it: propose bytes, read barriers, members, and who leads. It says nothing that only one engine can
 * answer, and does not know what a pin is. `raft-consensus.ts` implements it among the peers themselves.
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
  /** It ends by itself. */
  readonly isMending: boolean
  /** Members that have to be reached for it to end. */
  readonly missing: readonly PeerId[]
}

/** Why a member cannot be removed now, as a sentence without a capital. */
export interface Objection {
  readonly reason: string
  /** It can be removed by force. */
  readonly isForceable: boolean
}

/** One of `consensus.etcd.endpoints`, as this peer finds it. */
export interface EtcdMember {
  readonly endpoint: string
  /** Such as `3.5.18`. Absent if it is not known. */
  readonly version?: string
  /** Why it cannot be used, although others can. */
  readonly fault?: 'learner' | 'no-leader' | 'unusable'
  /** With `unusable`: the error, without a full stop. */
  readonly reason?: string
}

export interface ConsensusStatus {
  readonly clusterId: string
  /** What this peer is, for people. */
  readonly role: Exclude<Role, 'unreachable'>
  /** The member that does for all what one peer has to do: it restores copies, removes expired pins, raises alerts. */
  readonly leader: PeerId | null
  /** Grows with every new leader. */
  readonly tenure: number
  /** This peer hears of what is agreed. If not, what it has may be out of date, and {@link Consensus.outage} has the reason. */
  readonly isInTouch: boolean
  /** Index of the latest change that this peer knows to be agreed. */
  readonly agreed: number
  /** Index up to which this peer has applied all changes. */
  readonly applied: number
  readonly members: readonly ClusterMember[]
  /** The members of whom most have to be reached to agree on anything. Empty if that does not depend on members. */
  readonly deciders: readonly PeerId[]
  /** Index of the change that removed this peer from the cluster. A removed peer is never ready. */
  readonly removedAt: number | null
  /** Bytes of the state that have come since this one started to fetch all of it. Absent if none are coming. */
  readonly receivedBytes?: number | undefined
  /** What an administrator has to know, in whole sentences. */
  readonly problems?: readonly string[] | undefined
  /** Why nothing can be agreed but removals, in whole sentences. Absent if that is not so. */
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
   * Removes a member, also this peer itself. Works on any member. Does nothing if `id` is no member.
   *
   * @throws ClusterError `no_leader`, `refused` for the last member that can decide
   */
  removeMember(id: PeerId, options?: Abortable): Promise<void>
  /** Whether the others could go on without `id`. `null`: nothing speaks against its removal. */
  objectionToRemoval(id: PeerId): Objection | null
  /** Why nothing can be agreed now. Call it only if this peer is not in touch. */
  outage(): Outage
  /**
   * Has another peer lead if this one does. Called before a stop, so that the others need not notice first. Returns if another peer leads, if
   * none can, or if `signal` aborts.
   */
  handOver(options: { readonly signal: AbortSignal }): Promise<void>
  /** Returns once this peer has applied what was agreed when it started, as far as it can know, or after `withinMs`. */
  caughtUp(options: { readonly withinMs: number } & Abortable): Promise<void>
  status(): ConsensusStatus
  /** Only if the peers agree by etcd. */
  etcdMembers?(): readonly EtcdMember[]
  /** Parts of the status that are cheap to ask for, because every pin needs them several times. */
  readonly members: readonly ClusterMember[]
  /** The members whose clocks tell the time of the cluster: what most of them have reached. */
  readonly timekeepers: readonly PeerId[]
  readonly removedAt: number | null
  readonly isReady: boolean
  /** `listener` is called after role, leader, members, readiness or touch changed. Dispose of the result to end that. */
  onChange(listener: (status: ConsensusStatus) => void): Disposable
}
