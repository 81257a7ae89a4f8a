/**
 * Consensus by etcd. etcd stores what is agreed, one key for each pin, and this peer has a mirror of it. Peers join and leave without votes:
 * a peer needs only etcd and the secret.
 */

import { ClusterError, cannotStart, isFault, messageOf } from '../../../src/errors.ts'
import { type Abortable, deadline, logFailures, Tasks } from '../../../src/runtime/lifetime.ts'
import { Listeners } from '../../../src/runtime/listeners.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { ClusterMember, Consensus, ConsensusStatus, EtcdMember, Objection, Outage, Proposed, RejoinOutcome } from '../consensus.ts'
import { clusterIdOf, mirrorIdentityWrite } from '../folder-identity.ts'
import type { PeerAdmissions } from '../members/changes.ts'
import { removedError } from '../members/view.ts'
import { ProposalTimer } from '../proposal-timer.ts'
import type { ProposalLimits } from '../proposals/proposals.ts'
import { Changes } from './changes.ts'
import { EtcdConnection } from './connection.ts'
import { Connectivity } from './connectivity.ts'
import { Endpoints } from './endpoints.ts'
import { explainFailure, isMisconfiguration } from './etcd-error.ts'
import { Keys } from './keys.ts'
import { Leadership } from './leadership.ts'
import { Lease } from './lease.ts'
import { MemberProbes } from './member-probes.ts'
import { EtcdMembership } from './membership.ts'
import { IncompatibleStateError, Mirror, type MirrorParts } from './mirror.ts'
import { EtcdReads } from './reads.ts'
import type { EtcdSettings } from './settings.ts'
import { TransactionSlots } from './slots.ts'
import { WatchGapError } from './watch-gaps.ts'

export interface EtcdConsensusParts extends Pick<MirrorParts, 'store' | 'state' | 'machine' | 'clock' | 'log'> {
  readonly rpc: Pick<Rpc, 'self' | 'setMembers' | 'isConnected'>
  /** A whole number from 0 to `below` - 1. */
  readonly random: (below: number) => number
  readonly admissions: PeerAdmissions
  /** Called once if the peer cannot go on, because the store failed. */
  readonly onFatal: (error: unknown) => void
}

export interface EtcdConsensusSettings {
  readonly etcd: EtcdSettings
  readonly proposals: ProposalLimits
  /** Name and addresses of this peer, for the others. */
  readonly self: ClusterMember
}

/** Interval at which changes are checked for their timeout. */
const expireMs = 100
/** Pause before the watch is restarted, and the longer one if an operator has to repair something first. */
const retryMs = 200
const repairWaitMs = 5_000
/** A peer that has caught up waits this long for its lease. */
const leaseWaitMs = 2_000

export class EtcdConsensus implements Consensus {
  readonly timer = new ProposalTimer()
  /** This peer has started with an empty folder, although it was a member. Raft refuses that. */
  hasLostFolder = false
  readonly #parts: EtcdConsensusParts
  readonly #settings: EtcdConsensusSettings
  readonly #tasks: Tasks
  /** Changes and leases have their own connection, so that they do not wait behind a listing or a watch. Both go to the same member. */
  readonly #etcd: EtcdConnection
  readonly #watching: EtcdConnection
  readonly #mirror: Mirror
  readonly #reads: EtcdReads
  readonly #lease: Lease
  readonly #slots: TransactionSlots
  readonly #changes: Changes
  readonly #leadership: Leadership
  readonly #membership: EtcdMembership
  readonly #connectivity: Connectivity
  readonly #endpoints: Endpoints
  readonly #probes: MemberProbes
  readonly #listeners = new Listeners<[status: ConsensusStatus]>()
  #clusterId = ''
  /** This peer has been a member, with this folder. */
  #wasMember = false
  #removedAt: number | null = null
  #isFull = false
  #isExpiring = false
  #isStopped = false

  constructor(parts: EtcdConsensusParts, settings: EtcdConsensusSettings) {
    const { clock, rpc } = parts
    const keys = new Keys(settings.etcd.prefix)
    const onChange = () => this.#changed()
    this.#parts = parts
    this.#settings = settings
    this.#tasks = new Tasks(logFailures(parts.log))
    // Peers that start together do not all use the same member.
    this.#endpoints = new Endpoints(settings.etcd.endpoints, parts.random(settings.etcd.endpoints.length))
    this.#etcd = new EtcdConnection(settings.etcd, this.#endpoints)
    this.#watching = new EtcdConnection(settings.etcd, this.#endpoints)
    const onFull = (isFull: boolean) => {
      this.#isFull = isFull
    }
    this.#probes = new MemberProbes({ keys, clock, onFull }, settings.etcd)
    const onSilence = () => this.#tasks.run('etcd reachability', stop => this.#checkReachability(stop))
    this.#connectivity = new Connectivity(settings.etcd, { clock, onChange, onSilence })
    const shared = { ...parts, etcd: this.#etcd, keys }
    this.#mirror = new Mirror({ ...shared, etcd: this.#watching, onChange, onWatchApplied: () => this.#connectivity.noteWatch(null) })
    this.#reads = new EtcdReads({
      ...shared,
      etcd: this.#watching,
      mirror: this.#mirror,
      onRead: error => this.#connectivity.noteRead(error),
      // etcd never answers a call that it has forwarded to a lost leader. It is retried now, and not after its timeout.
      onElection: () => this.#etcd.retire()
    })
    this.#lease = new Lease(shared, { seconds: Math.ceil(settings.etcd.leaseMs / 1_000) })
    this.#slots = new TransactionSlots({ ...shared, lease: this.#lease })
    const mirrored = { ...shared, mirror: this.#mirror, reads: this.#reads }
    const unavailable = () => this.#connectivity.unavailable()
    this.#changes = new Changes({ ...mirrored, slots: this.#slots, lease: this.#lease, unavailable, onFull }, settings.proposals)
    this.#leadership = new Leadership({ ...mirrored, self: rpc.self, lease: this.#lease, isEligible: () => this.isReady, onChange })
    this.#membership = new EtcdMembership(mirrored, settings.self)
  }

  /**
   * Returns once this peer is a member. One that was a member before does not wait for etcd.
   *
   * @param options.token of the invitation, if there is one
   * @param options.onWait called with the reason, in one sentence, while etcd cannot be used
   * @throws ClusterError `cannot_start` if the folder does not fit, or if waiting cannot help; `signal.reason`
   */
  async start(
    options: { token?: Uint8Array | undefined; onWait?: ((reason: string) => void) | undefined } & Abortable = {}
  ): Promise<void> {
    const { token, onWait = () => {}, signal } = options
    const { store, rpc } = this.#parts
    const known = await clusterIdOf(store, rpc.self, 'etcd')
    await this.#mirror.load(known ?? null)
    this.#clusterId = known ?? (await this.#retry(options => this.#membership.cluster(options), { onWait, signal }))
    this.#mirror.setClusterId(this.#clusterId)
    this.#wasMember = known !== undefined
    this.#changed()
    this.#tasks.spawn(this.#parts.clock, this.#lease.worker)
    this.#tasks.run('etcd mirror', stop => this.#keepMirroring(stop))
    this.#tasks.spawn(this.#parts.clock, this.#reads.worker)
    this.#tasks.spawn(this.#parts.clock, this.#leadership.worker)
    this.#tasks.run('etcd membership', stop => this.#catchUpAndRenew(stop))
    this.#tasks.spawn(this.#parts.clock, ...this.#probes.workers)
    if (known === undefined) {
      const isNew = await this.#retry(options => this.#membership.join({ token, ...options }), { onWait, signal })
      this.hasLostFolder = !isNew
      await store.write([mirrorIdentityWrite({ clusterId: this.#clusterId, nodeId: rpc.self })], { sync: true })
      this.#wasMember = true
      this.#changed()
    }
  }

  propose(data: Uint8Array, options: Abortable = {}): Promise<Proposed> {
    if (this.#removedAt !== null) return Promise.reject(removedError(this.#removedAt))
    if (this.#mirror.metadata.index === 0) {
      return Promise.reject(new ClusterError({ code: 'not_ready' }, 'this peer is joining and has no state yet: ask another one'))
    }
    if (!this.#isExpiring) this.#tasks.run('etcd timeouts', stop => this.#expire(stop))
    return this.timer.measure(this.#changes.propose(data, options), this.#parts.clock)
  }

  async readBarrier({ signal }: Abortable = {}): Promise<void> {
    const { clock } = this.#parts
    const beganMs = clock.monotonicMs()
    for (;;) {
      if (this.#removedAt !== null) throw removedError(this.#removedAt)
      const waitMs = this.#connectivity.proposalTimeoutMs(this.#settings.proposals.timeoutMs) - (clock.monotonicMs() - beganMs)
      if (waitMs <= 0 || this.#isStopped) throw this.#connectivity.unavailable()
      try {
        // In short steps, because this peer may notice meanwhile that it is cut off.
        return await this.#reads.barrier({ signal: deadline(Math.min(waitMs, 500), signal) })
      } catch {
        signal?.throwIfAborted()
        await clock.sleep(20, { signal })
      }
    }
  }

  async fenceAbandoned({ signal }: Abortable = {}): Promise<void> {
    try {
      await this.#changes.fenceAbandoned({ signal })
    } catch {
      signal?.throwIfAborted()
      throw this.#connectivity.unavailable()
    }
  }

  async removeMember(id: PeerId, { signal }: Abortable = {}): Promise<void> {
    const objection = this.objectionToRemoval(id)
    if (objection) throw new ClusterError({ code: 'refused' }, objection.reason)
    await this.#changeMembers(options => this.#membership.remove(id, options), { signal })
  }

  rejoin(_findContact: unknown, { signal }: Abortable): Promise<RejoinOutcome> {
    return this.#changeMembers(options => this.#membership.rejoin(options), { signal })
  }

  publishAddresses({ signal }: Abortable): Promise<void> {
    return this.#changeMembers(options => this.#membership.renew(options), { signal })
  }

  objectionToRemoval(id: PeerId): Objection | null {
    const { members } = this
    if (members.length !== 1 || members[0]?.id !== id) return null
    return { reason: 'this is the last member: it cannot be removed. Start another one first, or stop it', isForceable: false }
  }

  outage(): Outage {
    return this.#connectivity.outage(this.#mirror.receivedBytes)
  }

  handOver(options: { readonly signal: AbortSignal }): Promise<void> {
    return this.#leadership.handOver(options)
  }

  async caughtUp({ withinMs, signal }: { readonly withinMs: number } & Abortable): Promise<void> {
    const { clock } = this.#parts
    const endMs = clock.monotonicMs() + withinMs
    while (!this.#connectivity.hasCaughtUp && clock.monotonicMs() < endMs) await clock.sleep(20, { signal })
  }

  status(): ConsensusStatus {
    const { metadata, receivedBytes } = this.#mirror
    const { isConnected } = this.#connectivity
    return {
      clusterId: this.#clusterId,
      role: this.#leadership.isLeader ? 'leader' : 'follower',
      leader: isConnected && this.#removedAt === null ? this.#leadership.leader : null,
      leaderTerm: metadata.leader?.since ?? 0,
      isAvailable: isConnected,
      agreed: this.#reads.agreed,
      applied: metadata.index,
      members: metadata.members,
      voters: [],
      removedAt: this.#removedAt,
      receivedBytes,
      problems: this.#parts.machine.problems,
      limitation: this.#isFull ? full : undefined,
      isReady: this.isReady
    }
  }

  async probeEtcd(options: Abortable): Promise<void> {
    await this.#slots.probe(options)
    // A full etcd gives no lease, which is a problem of its own.
    if (this.#lease.id === null && !this.#isFull) throw this.#lease.failure ?? new Error('this peer has no lease')
  }

  etcdMembers(): readonly EtcdMember[] {
    const { current } = this.#endpoints
    // If etcd as a whole is down, no member is to blame. And the member that serves this peer works, whatever its last probe found.
    return this.#probes.members.map(({ fault, reason, ...member }) =>
      fault === undefined || !this.#connectivity.isConnected || member.endpoint === current
        ? member
        : { ...member, fault, ...(reason && { reason }) }
    )
  }

  get members(): readonly ClusterMember[] {
    return this.#mirror.metadata.members
  }

  get timeSources(): readonly PeerId[] {
    const { rpc } = this.#parts
    return this.members.flatMap(({ id }) => (id === rpc.self || rpc.isConnected(id) ? [id] : []))
  }

  get removedAt(): number | null {
    return this.#removedAt
  }

  /** Whether this peer has ever had the whole state. */
  get hasState(): boolean {
    return this.#wasMember
  }

  get isReady(): boolean {
    return this.#wasMember && this.#connectivity.hasCaughtUp && this.#removedAt === null
  }

  onChange(listener: (status: ConsensusStatus) => void): Disposable {
    return this.#listeners.add(listener)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    await this.#changes.stop(new ClusterError({ code: 'not_ready' }, 'this peer is stopping: ask another one'))
    const tasks = this.#tasks[Symbol.asyncDispose]()
    // Responses that are still in transit are not needed.
    this.#watching[Symbol.dispose]()
    this.#etcd.renew()
    await tasks
    // Without an answer, etcd ends the lease by itself.
    await this.#lease.end().catch(() => {})
    this.#etcd[Symbol.dispose]()
  }

  // ---- in the background ----

  async #expire(stop: AbortSignal): Promise<void> {
    this.#isExpiring = true
    do {
      await this.#parts.clock.sleep(expireMs, { signal: stop })
      this.#changes.expire(this.#connectivity.proposalTimeoutMs(this.#settings.proposals.timeoutMs))
    } while (this.#changes.hasPending)
    this.#isExpiring = false
  }

  async #checkReachability(stop: AbortSignal): Promise<void> {
    if (!(await this.#probes.isAnyReachable(stop))) this.#connectivity.noteUnreachable()
  }

  async #keepMirroring(stop: AbortSignal): Promise<void> {
    const { clock, log, onFatal } = this.#parts
    while (!stop.aborted) {
      try {
        await this.#mirror.run({ signal: stop })
      } catch (error) {
        if (stop.aborted) return
        if (isFault(error, 'storage_failed')) return onFatal(error)
        if (error instanceof WatchGapError) log.warn({ reason: error.message }, 'the watch of etcd has lost events: they are read again')
        else log.info({ reason: messageOf(error) }, 'the watch of etcd has ended')
        this.#connectivity.noteWatch(error)
        await clock
          .sleep(error instanceof IncompatibleStateError ? repairWaitMs : retryMs * (0.5 + Math.random()), { signal: stop })
          .catch(() => {})
      }
    }
  }

  /** Catches up once, and then publishes a name or addresses that have changed since the last run. */
  async #catchUpAndRenew(stop: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    for (;;) {
      try {
        await this.#reads.barrier({ signal: stop })
        // Without a lease, the first change would be refused. A full etcd gives none, and then removals need none.
        for (let waitedMs = 0; this.#lease.id === null && waitedMs < leaseWaitMs; waitedMs += 20) await clock.sleep(20, { signal: stop })
        this.#connectivity.caughtUp()
        await this.#membership.renew({ signal: stop })
        return
      } catch {
        await clock.sleep(retryMs, { signal: stop })
      }
    }
  }

  #changed(): void {
    const { members, index } = this.#mirror.metadata
    const { rpc } = this.#parts
    const isMember = members.some(({ id }) => id === rpc.self)
    if (this.#wasMember && index > 0 && !isMember) {
      this.#removedAt ??= index
      this.#changes.rejectAll(removedError(this.#removedAt))
    } else this.#removedAt = null
    this.#leadership.wake()
    rpc.setMembers(members.filter(({ id }) => id !== rpc.self))
    this.#listeners.notify(this.status())
  }

  async #changeMembers<T>(work: (options: Abortable) => Promise<T>, { signal }: Abortable): Promise<T> {
    try {
      return await this.#retry(work, { signal: deadline(this.#settings.proposals.timeoutMs, signal) })
    } catch (error) {
      signal?.throwIfAborted()
      throw error instanceof ClusterError ? error : this.#connectivity.unavailable()
    }
  }

  /** Repeats `work` until etcd has answered. @throws ClusterError `cannot_start` if waiting cannot help */
  async #retry<T>(
    work: (options: Abortable) => Promise<T>,
    { onWait = () => {}, signal }: { onWait?: (reason: string) => void } & Abortable
  ): Promise<T> {
    const { clock, log } = this.#parts
    for (let round = 0; ; round++) {
      try {
        return await work({ signal })
      } catch (error) {
        signal?.throwIfAborted()
        if (error instanceof ClusterError && !isFault(error, 'no_leader') && !isFault(error, 'outcome_unknown')) throw error
        const reason = explainFailure(error, this.#settings.etcd)
        if (isMisconfiguration(error)) throw cannotStart(reason, error)
        onWait(reason)
        if (round % 50 === 0) log.warn({ reason }, 'waiting for etcd')
        await clock.sleep(retryMs, { signal })
      }
    }
  }
}

const full =
  'etcd is full, so nothing new can be stored; unpinning works. Make room with "etcdctl compact --physical REVISION" ("etcdctl endpoint status --write-out json" has the revision) and "etcdctl defrag --cluster", or restart its members with a larger --quota-backend-bytes. In both cases, then run "etcdctl alarm disarm".'
