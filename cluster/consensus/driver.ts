/**
 * The event loop around the Raft core: it feeds the core ticks and messages, persists its entries and hard state, applies what is
 * committed, and sends its messages. One write is in progress at a time; the README shows one iteration.
 */
import { ClusterError } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import type { Raft } from '../raft/raft.ts'
import type { Configuration, Entry, Fetch, Message, NodeId, RaftStatus, Refusal } from '../raft/types.ts'
import type { WriteOp } from '../state/store/store.ts'
import { Campaigns } from './campaigns.ts'
import type { ConsensusStatus, Proposed } from './consensus.ts'
import { folderIdentity } from './folder-identity.ts'
import { IdleHeartbeat } from './idle-heartbeat.ts'
import { IndexWaiters } from './index-waiters.ts'
import { DiskStallDetector, transferLeadership } from './leadership.ts'
import { AppendTime } from './log/append-time.ts'
import { Applier, CatchUp, type Step } from './log/apply.ts'
import { DeferredWrites } from './log/deferred-writes.ts'
import { orCannotStart } from './log/storage.ts'
import type { RaftMember } from './members/member-codec.ts'
import { MembersView, removedError } from './members/view.ts'
import { type Acceptance, Delivery } from './proposals/delivery.ts'
import { Proposals } from './proposals/proposals.ts'
import { Sessions, unstamp } from './proposals/sessions.ts'
import { Reads } from './reads.ts'
import { RollbackGuard } from './rollback-guard.ts'
import { createRaft, type DriverParts, type DriverSettings } from './settings.ts'
import { Snapshots } from './snapshots/snapshots.ts'
import { Ticker } from './ticker.ts'
import { RaftTransport } from './transport.ts'

/** Timeouts and the length of the log are checked once in this many ticks. */
const housekeepingTicks = 4
/** So few entries are applied within a fraction of a millisecond. */
const fewEntries = 4

/** The status, with the fields that only Raft has. */
export interface DriverStatus extends Pick<ConsensusStatus, 'role' | 'leader' | 'applied' | 'removedAt' | 'receivedBytes' | 'problems'> {
  readonly term: number
  readonly commit: number
  readonly members: readonly RaftMember[]
}

export class Driver implements AsyncDisposable {
  readonly #parts: DriverParts
  readonly #settings: DriverSettings
  readonly #proposals: Proposals
  readonly #delivery: Delivery
  readonly #reads: Reads
  readonly #transport: RaftTransport
  readonly #sessions = new Sessions()
  readonly #appendTime = new AppendTime()
  readonly #subscriptions = new DisposableStack()
  readonly #stopping = new AbortController()
  /** Membership changes that wait for their entry to be committed. */
  readonly #commits = new IndexWaiters()
  readonly #deferred: DeferredWrites
  readonly #snapshots: Snapshots
  readonly members: MembersView
  readonly #disk: DiskStallDetector
  readonly #idleHeartbeat: IdleHeartbeat
  readonly #rollbackGuard: RollbackGuard
  /** Whether the entries that were in the log at the start are applied. */
  readonly catchUp = new CatchUp()
  #raft: Raft | undefined
  #applier!: Applier
  #applied = 0
  #isTickDue = false
  #ticks = 0
  #ticker: Ticker | undefined
  /** An iteration of the loop is scheduled. */
  #isScheduled = false
  /** The write or snapshot installation in progress: at most one. */
  #currentWrite: Promise<void> | undefined
  /** Set once this peer stops or has failed. Every later call fails with it. */
  #stopError: ClusterError | undefined
  readonly #campaigns: Campaigns
  #lastObserved: Pick<Raft, 'term' | 'leader' | 'role'> | undefined
  #onStatus: () => void = () => {}

  constructor(parts: DriverParts, settings: DriverSettings) {
    const isBarred = () => this.#stopError !== undefined || this.members.removedAt !== null || this.#rollbackGuard.isWaiting
    this.#campaigns = new Campaigns(
      { ...parts, core: () => this.#core, campaign: () => this.#campaign(), isBarred, signal: this.#stopping.signal },
      settings.timing
    )
    this.#parts = parts
    this.#settings = settings
    this.#proposals = new Proposals(parts, settings.proposals)
    this.#disk = new DiskStallDetector(settings.timing)
    this.#transport = new RaftTransport(parts)
    this.#deferred = new DeferredWrites(parts.store, error => this.#fail(error))
    const hooks = { core: () => this.#core, wake: () => this.#wake(), onFatal: (error: unknown) => this.#fail(error) }
    const writeLater = (writes: readonly WriteOp[]) => void this.#deferred.write(writes)
    this.members = new MembersView({
      rpc: parts.rpc,
      log: () => this.#core,
      writeLater,
      isStopped: () => this.#stopError !== undefined,
      onChange: () => this.#onStatus(),
      onRemovalChange: () => this.#onRemovalChange()
    })
    this.#idleHeartbeat = new IdleHeartbeat({ rpc: parts.rpc, members: () => this.members.all }, settings.timing)
    this.#snapshots = new Snapshots({ ...parts, ...hooks, sessions: this.#sessions, writeLater }, settings.snapshots)
    this.#rollbackGuard = new RollbackGuard({ ...parts, ...hooks, step: message => this.#receive(message) }, settings)
    this.#delivery = new Delivery({
      ...parts,
      proposals: this.#proposals,
      accept: (proposals, from) => this.#accept(proposals, from),
      wake: () => this.#wake()
    })
    this.#reads = new Reads(
      {
        ...parts,
        leader: () => this.#core.leader,
        ask: id => (this.#stopError ? 'not_leader' : this.#command(core => core.read(id))),
        applied: () => this.#applied,
        noLeader: () => this.members.reach.noLeader()
      },
      settings.proposals
    )
  }

  /** @param onStatus called when anything in the status but the indexes changed */
  async start(onStatus: () => void, { isRestart }: { readonly isRestart: boolean }): Promise<void> {
    const { store, storage, state, rpc, machine, clock } = this.#parts
    const restored = await storage.load(state)
    await orCannotStart(async () => this.members.load(store, (await folderIdentity(store))?.clusterId ?? ''))
    await this.#sessions.load(state)
    this.members.begin({ present: await storage.present(), wasMember: await storage.isReady() })
    const raft = createRaft(rpc.self, restored, this.#settings.timing, this.#parts)
    this.#applied = restored.applied
    this.#applier = new Applier({ machine, sessions: this.#sessions, storage, state, raft })
    this.#raft = raft
    this.catchUp.begin(restored.lastIndex)
    this.#onStatus = onStatus
    await this.#snapshots.start()
    // A crash may have lost signatures, and earlier versions did not sign.
    this.members.sign(restored.configurations)
    this.members.syncWithLog()
    this.#rollbackGuard.start({ isRestart })
    this.#announceRestart()
    this.#transport.receive(message => this.#campaigns.admits(message) && this.#rollbackGuard.receive(message))
    this.#delivery.serve()
    this.#reads.serve()
    this.#subscriptions.use(rpc.onConnection((peer, isUp) => (isUp ? this.#onConnected(peer) : this.#onDisconnected(peer))))
    this.#subscriptions.use(this.#idleHeartbeat.start())
    const { timing } = this.#settings
    const idleMs = () => (raft.role === 'leader' ? this.#idleHeartbeat.heartbeatMs : timing.electionMs / 2)
    this.#ticker = this.#subscriptions.use(new Ticker({ clock, core: raft, onTick: () => this.#tick(), idleMs }, timing))
    this.#campaigns.onStart({ isOnlyVoter: this.members.hasOneVoter })
    this.#wake()
  }

  /** See `Consensus.fenceAbandoned`. The fence is an empty operation, which changes nothing but the session of this peer. */
  async fenceAbandoned(options: Abortable): Promise<void> {
    const { lastAbandoned } = this.#proposals
    // An operation fences only what precedes the oldest proposal that still waits, so a second one may be needed.
    while (!this.#proposals.isFenced(lastAbandoned)) await this.propose(new Uint8Array(), options)
  }

  /** Gets `data` committed, through the leader wherever it is, and applied here. */
  propose(data: Uint8Array, options: Abortable): Promise<Proposed> {
    if (this.#stopError) return Promise.reject(this.#stopError)
    const answer = this.#proposals.add(data, options)
    this.#wake()
    return answer
  }

  /** Returns once this peer has applied everything that was committed anywhere before the call. */
  readBarrier(options: Abortable): Promise<void> {
    return this.#reads.barrier(options)
  }

  /** Appends a configuration on this leader. @returns `null` once it is committed, or why it will not be */
  async change(next: Configuration, { signal }: Abortable): Promise<Refusal | null> {
    if (this.#stopError) return 'not_leader'
    const raft = this.#core
    const outcome = this.#command(core => core.proposeConfiguration(next))
    if ('refused' in outcome) return outcome.refused
    const { index, term } = outcome
    await this.#commits.wait(index, { signal })
    return raft.termAt(index) === term ? null : 'not_leader'
  }

  /** Transfers leadership to another voter. @returns whether this peer leads no more, and knows who does */
  transferLeadership(signal: AbortSignal): Promise<boolean> {
    const transfer = (to: NodeId) => this.#command(core => core.transfer(to))
    return transferLeadership(
      { ...this.#parts, core: () => this.core, transfer },
      { signal: AbortSignal.any([signal, this.#stopping.signal]) }
    )
  }

  /** @throws ClusterError `not_ready` before `start` */
  get core(): RaftStatus {
    return this.#core.status()
  }

  /** Whether the latest configuration in the log is not applied yet. */
  get isBehindMembers(): boolean {
    return this.#stopError === undefined && this.#applied < this.core.configurationIndex
  }

  status(): DriverStatus {
    const { all: members, removedAt } = this.members
    const { problems } = this.#parts.machine
    const core = this.#raft
    if (core === undefined) return { role: 'learner', term: 0, leader: null, commit: 0, applied: 0, members: [], removedAt, problems }
    const { role, term, leader, commit } = core
    const isVoter = members.some(({ id, isVoter }) => id === this.#parts.rpc.self && isVoter)
    return {
      role: role === 'pre_candidate' ? 'candidate' : role === 'follower' && !isVoter ? 'learner' : role,
      term,
      leader: leader as PeerId | null,
      commit,
      applied: this.#applied,
      members,
      removedAt,
      receivedBytes: this.#snapshots.receivedBytes,
      problems
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop(new ClusterError({ code: 'not_ready' }, 'this peer is stopping: ask another one'))
    await this.#snapshots[Symbol.asyncDispose]()
    await this.#rollbackGuard[Symbol.asyncDispose]()
    await this.#currentWrite
  }

  // ---- the loop ----

  #tick(): void {
    // A late timer counts as one tick: a pause of this process must not look like a failed leader.
    this.#isTickDue = true
    this.#wake()
  }

  #wake(): void {
    if (this.#isScheduled || this.#stopError || this.#raft === undefined) return
    this.#isScheduled = true
    // Deferred, so that messages that arrived together are handled in one iteration, and before the tick.
    setImmediate(() => {
      this.#isScheduled = false
      if (!this.#stopError) this.#tryOrStop(() => this.#iterate())
    })
  }

  #iterate(): void {
    const raft = this.#core
    const isTick = this.#isTickDue
    if (isTick) {
      this.#isTickDue = false
      this.#ticker?.beforeTick()
      this.#rollbackGuard.tick()
      raft.tick({ mayCampaign: this.#campaigns.areAllowed })
      this.#watchDisk()
      if (this.#ticker?.isSlow || ++this.#ticks % housekeepingTicks === 0) this.#doHousekeeping()
    }
    this.#watchLeader()
    if (this.catchUp.check(this.#applied, () => raft.status().lastIndex)) this.#onStatus()
    if (this.#commits.hasWaiters) {
      this.#commits.settle(raft.commit)
      // A new leader may replace what is not committed.
      if (raft.role !== 'leader') this.#commits.rejectAll(this.members.reach.noLeader())
    }
    if (raft.leader !== null && raft.transferTo === null) this.#delivery.deliver(raft.leader as PeerId)
    if (this.#currentWrite === undefined && this.#snapshots.isComplete) this.#currentWrite = this.#runWrite(() => this.#install())
    else if (this.#currentWrite === undefined && (raft.needsWrite() || this.#applied < raft.commit))
      this.#currentWrite = this.#runWrite(() => this.#write())
    else this.#send(raft.outgoing())
    this.#reads.released(raft.released())
    this.#ticker?.adjust({ isIdle: this.#isIdle, isTick })
  }

  /** Whether nothing but the leader's heartbeats depends on ticks. */
  get #isIdle(): boolean {
    if (this.#currentWrite !== undefined || !this.#proposals.isEmpty || this.#commits.hasWaiters) return false
    const core = this.#core
    return core.hasLiveLeader && core.transferTo === null && !core.isAnyBehind(id => this.#parts.rpc.isConnected(id as PeerId))
  }

  /** Fails proposals and reads that waited too long, and compacts the log if it is too long. */
  #doHousekeeping(): void {
    this.#snapshots.tick()
    this.#announceRestart()
    const { reach } = this.members
    this.#proposals.expire(reach.proposalTimeoutMs(this.#core.leader, this.#settings.proposals.timeoutMs), () => reach.noLeader())
    if (reach.isCutOff(this.#parts.clock.monotonicMs()) && this.#core.leader === null) this.#reads.fail(reach.noLeader())
  }

  #announceRestart(): void {
    if (this.members.removedAt === null) for (const { id } of this.members.all) this.#rollbackGuard.ask(id)
  }

  #watchDisk(): void {
    const stalledMs = this.#currentWrite === undefined ? null : this.#disk.tick()
    if (stalledMs === null || this.#core.role !== 'leader' || this.#core.transferTo !== null) return
    this.#parts.log.warn({ forMs: stalledMs }, 'the disk does not finish a write: another peer is asked to lead')
    this.transferLeadership(this.#stopping.signal).catch(error => this.#fail(error))
  }

  /** Never rejects. */
  async #runWrite(work: () => Promise<void>): Promise<void> {
    this.#disk.began()
    try {
      await work()
    } catch (error) {
      this.#fail(error)
    }
    this.#currentWrite = undefined
    this.#wake()
  }

  /** Persists the core's entries and hard state, and applies what is committed at the same time. */
  async #write(): Promise<void> {
    const raft = this.#core
    const ready = raft.ready()
    // Clients that wait for copies call the other peers as soon as the change is applied here. Commit notices are held back to share a packet
    // with those calls, because a separate packet costs both peers more than applying a few entries.
    const areFew = !ready.mustSync && ready.commit - this.#applied <= fewEntries
    const notices = areFew ? ready.messages.filter(({ type }) => type === 'commit') : []
    this.#send(areFew ? ready.messages.filter(({ type }) => type !== 'commit') : ready.messages)
    for (const fetch of ready.fetches) void this.#fetch(fetch)
    if (ready.entries.length <= fewEntries) this.#expect(ready.entries)
    const logWrites = this.#parts.storage.writesFor(ready)
    const last = ready.entries.at(-1)
    if (last !== undefined) logWrites.push(...this.#appendTime.writesFor({ index: last.index, wallMs: this.#parts.clock.wallMs() }))
    // A commit index alone needs no sync: nothing that this peer says relies on it. It is written with the rows of the state.
    if (ready.mustSync) await Promise.all([this.#parts.store.write(logWrites, { sync: true }), this.#apply(ready.commit)])
    else await this.#apply(ready.commit, logWrites, notices)
    if (this.#stopError) return
    raft.advance()
    // Signed before they are acknowledged, so that a committed configuration has the signatures of a majority.
    const changes = ready.entries.filter(entry => entry.type === 'configuration')
    if (changes.length > 0) this.members.sign(changes)
    this.#send(ready.afterPersist)
    this.members.syncWithLog()
  }

  /** Lets the state machine prepare for entries that are not committed yet. */
  #expect(entries: readonly Entry[]): void {
    const { machine } = this.#parts
    for (const entry of entries) if (entry.type === 'normal') machine.expect?.(unstamp(entry.data).operation)
  }

  /**
   * Applies up to `commit`. Clients are answered once reads see the change, before its rows are on disk: the entries are safe in the logs of a
   * majority, and the applied index is in the same batch as the rows, so after a crash the lost ones are applied again.
   */
  async #apply(commit: number, writes: readonly WriteOp[] = [], notices: readonly Message[] = []): Promise<void> {
    const step = commit > this.#applied ? await this.#applier.step(this.#applied + 1, commit) : undefined
    if (this.#stopError) return
    const { visible, written } = this.#deferred.write(step ? writes.concat(step.writes) : writes)
    if (visible) await visible
    if (this.#stopError) return
    if (step) this.#finish(step)
    this.#send(notices)
    await written
  }

  #finish({ index, outcomes, skipped, committed }: Step): void {
    this.#applied = index
    this.#core.applied(index)
    this.#reads.applied(index)
    committed()
    for (const { index, cause } of skipped) this.#parts.log.error({ index, cause }, 'entry skipped')
    this.#requireUnusedStamp()
    for (const { stamp, outcome } of outcomes) this.#proposals.answer(stamp, outcome)
  }

  /** A process that was reverted with its memory uses sequence numbers again, and would answer new proposals with the results of old ones. */
  #requireUnusedStamp(): void {
    if (!this.#sessions.isUsed(this.#proposals.nextStamp)) return
    const message = 'this peer was reverted to an earlier state of its memory, as by a snapshot of a running machine: start it again'
    throw new ClusterError({ code: 'not_ready' }, message)
  }

  /** Replaces the state by the snapshot that came in. */
  async #install(): Promise<void> {
    const isInstalled = await this.#snapshots.install(index => {
      this.#applied = index
      this.#reads.applied(index)
    })
    if (!isInstalled || this.#stopError) return
    this.#requireUnusedStamp()
    this.#proposals.answerFrom(stamp => this.#sessions.outcome(stamp))
    this.members.sign([this.members.committed])
    this.members.syncWithLog()
  }

  /** Reads entries from disk for a follower that is behind. Never rejects. */
  async #fetch(fetch: Fetch): Promise<void> {
    try {
      const entries = await this.#parts.storage.readFor(fetch, () => this.#core.role === 'leader')
      if (this.#stopError) return
      this.#core.supply(fetch.to, entries)
      this.#wake()
    } catch (error) {
      this.#fail(error)
    }
  }

  #receive(message: Message): void {
    if (this.#stopError) return
    this.#ticker?.update()
    this.#tryOrStop(() => this.#core.step(message))
    this.#wake()
  }

  #send(messages: readonly Message[]): void {
    for (const missed of this.#transport.send(messages)) this.#core.unreachable(missed)
  }

  /** Appends proposals of this peer or of another one, if this peer leads. */
  #accept(proposals: readonly Uint8Array[], from: PeerId): Acceptance {
    if (this.#stopError) return { accepted: 0, refused: 'not_leader' }
    let accepted = 0
    for (const data of proposals) {
      const outcome = this.#guard(() => this.#core.propose(data))
      if ('refused' in outcome) return { accepted, refused: outcome.refused }
      accepted++
      if (from !== this.#parts.rpc.self) this.#transport.awaitCommit(from, outcome.index)
    }
    this.#wake()
    return { accepted, refused: null }
  }

  #watchLeader(): void {
    const { term, leader, role } = this.#core
    const last = this.#lastObserved
    const isNewLeader = last?.term !== term || last.leader !== leader
    if (!isNewLeader && last.role === role) return
    this.#lastObserved = { term, leader, role }
    // What was sent to the old leader may be lost.
    if (isNewLeader) for (const part of [this.#delivery, this.#reads, this.#transport]) part.onLeaderChange()
    if (isNewLeader && leader !== null) this.#idleHeartbeat.announceTo(leader as PeerId)
    this.#onStatus()
  }

  /** This peer was removed from the cluster, or added again. */
  #onRemovalChange(): void {
    const { removedAt: at } = this.members
    if (at !== null) {
      this.#core.forgetLeader()
      this.#proposals.rejectAll(removedError(at))
      this.#reads.fail(removedError(at))
    }
    this.#onStatus()
  }

  #onDisconnected(peer: PeerId): void {
    const { leader, role } = this.#core
    const wasLeader = !this.#stopError && leader === peer && role !== 'leader' && this.members.removedAt === null
    if (wasLeader) {
      this.#core.forgetLeader()
      this.#watchLeader()
    }
    this.#campaigns.onDisconnected(peer, { wasLeader })
  }

  #onConnected(peer: PeerId): void {
    // Leave idle mode, so that a peer that is back soon learns who leads.
    this.#ticker?.adjust({ isIdle: false, isTick: false })
    // It may be back with an older disk and not say so: a machine that was reverted with its memory.
    this.#core.forgetMatch(peer)
    this.#rollbackGuard.ask(peer)
    this.#campaigns.onConnected(peer)
  }

  #campaign(): void {
    this.#tryOrStop(() => this.#core.campaign())
    this.#wake()
  }

  // ---- stopping and failures ----

  get #core(): Raft {
    if (this.#raft === undefined) throw new ClusterError({ code: 'not_ready' }, 'this peer is starting')
    return this.#raft
  }

  #command<T>(command: (core: Raft) => T): T {
    const outcome = this.#guard(() => command(this.#core))
    this.#wake()
    return outcome
  }

  /** If the core throws, an invariant is broken, and this peer stops. */
  #guard<T>(work: () => T): T {
    try {
      return work()
    } catch (error) {
      this.#fail(error)
      throw error
    }
  }

  #tryOrStop(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (this.#stopError) return
    const fault = error instanceof ClusterError ? error : undefined
    this.#stop(fault ?? new ClusterError({ code: 'storage_failed' }, 'this peer had to stop: ask another one', { cause: error }))
    this.#parts.onFatal(error)
  }

  #stop(end: ClusterError): void {
    if (this.#stopError) return
    this.#stopError = end
    this.#stopping.abort(end)
    this.#subscriptions.dispose()
    this.#delivery.onLeaderChange()
    this.#reads.stop(end)
    this.#proposals.rejectAll(end)
    this.#commits.rejectAll(end)
  }
}
