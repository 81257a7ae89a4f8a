/** Consensus by Raft. It founds a cluster, or joins one through any member, and then starts the driver and everything around it. */

import { ClusterError, cannotStart, invalid, isFault, messageOf } from '../../src/errors.ts'
import { type Abortable, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import type { PeerId } from '../../src/types.ts'
import { majority } from '../raft/quorum.ts'
import { operationBytesMax } from '../state/state-machine.ts'
import type {
  Consensus,
  ConsensusStatus,
  Objection,
  Outage,
  Proposed,
  RejoinOutcome,
  SilentMembers,
  Uncommitted,
  VoteChange
} from './consensus.ts'
import { Driver, type DriverStatus } from './driver.ts'
import { clusterIdOf } from './folder-identity.ts'
import { LogStorage } from './log/storage.ts'
import { admit, join, MemberChanges, type MemberChangesParts, rejoin, type Welcome } from './members/changes.ts'
import { Introductions } from './members/introductions.ts'
import { type Newcomer, type RaftMember, toMember } from './members/member-codec.ts'
import { OwnMembership, type OwnMembershipParts } from './members/own-membership.ts'
import { removedError } from './members/view.ts'
import { ProposalTimer } from './proposal-timer.ts'
import type { DriverParts, DriverSettings } from './settings.ts'

export type RaftConsensusParts = Omit<DriverParts, 'storage'> &
  Pick<OwnMembershipParts, 'mayVote'> &
  Pick<MemberChangesParts, 'admissions' | 'requireSupported'>

export type RaftConsensusSettings = DriverSettings & {
  /** Name and addresses of this peer, for the others. */
  readonly self: Newcomer
}

/** The status with what only Raft knows. */
export type RaftConsensusStatus = Omit<ConsensusStatus, 'members'> & DriverStatus

/** How a peer with an empty folder starts. Ignored if the folder belongs to a cluster already. */
export type Bootstrap =
  /** Founds a cluster of these peers. All are voters, and all must start with the same list. */
  | { readonly type: 'found'; readonly clusterId: string; readonly members: readonly Newcomer[] }
  /** Asks these contacts in order until a member admits this peer. The caller decides how often they are repeated. */
  | {
      readonly type: 'join'
      readonly contacts: (options: Abortable) => AsyncIterable<PeerId>
      /** Token of the invitation, if there is one. */
      readonly token?: Uint8Array | undefined
      /** Called with the reason if a contact does not admit this peer, before the next one is asked. */
      readonly onRefused?: (reason: string) => void
    }

export class RaftConsensus implements Consensus {
  readonly timer = new ProposalTimer()
  readonly #parts: RaftConsensusParts
  readonly #settings: RaftConsensusSettings
  readonly #storage: LogStorage
  readonly #driver: Driver
  readonly #changes: MemberChanges
  readonly #ownMembership: OwnMembership
  readonly #introductions: Introductions
  readonly #subscriptions = new DisposableStack()
  readonly #tasks: Tasks
  readonly #listeners = new Listeners<[status: ConsensusStatus]>()
  #clusterId = ''
  #isStarted = false

  constructor(parts: RaftConsensusParts, settings: RaftConsensusSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#storage = new LogStorage(parts.store)
    this.#tasks = new Tasks(logFailures(parts.log))
    this.#driver = new Driver({ ...parts, storage: this.#storage }, settings)
    const shared = { ...parts, driver: this.#driver, storage: this.#storage, tasks: this.#tasks }
    this.#changes = new MemberChanges({ ...shared, clusterId: () => this.#clusterId })
    this.#introductions = new Introductions(shared)
    const callbacks = { readBarrier: (options: Abortable) => this.readBarrier(options), onReady: () => this.#changed() }
    this.#ownMembership = new OwnMembership({ ...shared, ...callbacks, changes: this.#changes }, settings.self)
  }

  /**
   * Call it once, or again if there was no peer to join. Dispose of this object even if it fails.
   *
   * @throws ClusterError `cannot_start` if the folder does not fit; `wrong_cluster`; `signal.reason` if that is aborted before this peer
   *   has joined
   */
  async start(bootstrap: Bootstrap, { signal }: Abortable = {}): Promise<void> {
    const { store, rpc } = this.#parts
    const known = await clusterIdOf(store, rpc.self, 'raft')
    this.#clusterId = known ?? (await this.#begin(bootstrap, { signal }))
    await this.#ownMembership.load()
    await this.#driver.start(() => this.#changed(), { isRestart: known !== undefined })
    this.#changes.serve()
    this.#subscriptions.use(this.#introductions.start())
    this.#isStarted = true
    this.#ownMembership.ensureVoter()
  }

  propose(data: Uint8Array, options: Abortable = {}): Promise<Proposed> {
    const { removedAt } = this
    if (removedAt !== null) return Promise.reject(removedError(removedAt))
    if (!this.#ownMembership.isReady) {
      return Promise.reject(new ClusterError({ code: 'not_ready' }, 'this peer is joining and has no state yet: ask another one'))
    }
    if (data.length > operationBytesMax) {
      const message = `a change of ${data.length} bytes is too large: at most ${operationBytesMax}`
      return Promise.reject(invalid(message))
    }
    return this.timer.measure(this.#driver.propose(data, options), this.#parts.clock)
  }

  async readBarrier(options: Abortable = {}): Promise<void> {
    const { removedAt } = this
    if (removedAt !== null) throw removedError(removedAt)
    return this.#driver.readBarrier(options)
  }

  fenceAbandoned(options: Abortable = {}): Promise<void> {
    return this.#driver.fenceAbandoned(options)
  }

  /** Adds `member` as a learner, which later asks for its vote itself, or renews its name and addresses. Works on any member. */
  async addMember(member: Newcomer, options: Abortable = {}): Promise<void> {
    await this.#changes.renew(member, options)
  }

  async removeMember(id: PeerId, options: Abortable = {}): Promise<void> {
    await this.#changes.remove(id, options)
  }

  adjustVotes(silent: SilentMembers, options: Abortable): Promise<VoteChange | undefined> {
    return this.#changes.adjustVotes(silent, options)
  }

  demoteReplaced(id: PeerId, options: Abortable): Promise<void> {
    return this.#changes.demoteReplaced(id, options)
  }

  async rejoin(findContact: () => Promise<PeerId>, options: Abortable): Promise<RejoinOutcome> {
    return rejoin.call(this.#parts.rpc, await findContact(), { hops: 0, member: this.#settings.self }, options)
  }

  publishAddresses(options: Abortable): Promise<void> {
    return this.#changes.renew(this.#settings.self, options)
  }

  async handOver({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    if (this.#driver.status().role === 'leader') await this.#driver.transferLeadership(signal)
  }

  async caughtUp({ withinMs, signal }: { readonly withinMs: number } & Abortable): Promise<void> {
    // `catchUp` covers only the log that this peer had at its start. A newcomer had none, and must also get the state from the others.
    const both = Promise.all([this.#driver.catchUp.done, this.#ownMembership.ready])
    await Promise.race([both, this.#parts.clock.sleep(withinMs, { signal })])
  }

  objectionToRemoval(id: PeerId): Objection | null {
    return this.#driver.members.reach.objectionToRemoval(id)
  }

  outage(): Outage {
    return this.#driver.members.reach.outage()
  }

  uncommitted(): Uncommitted | undefined {
    const { id: self, role, commit, lastIndex, followers } = this.#driver.core
    if (lastIndex <= commit) return undefined
    const index = commit + 1
    if (role !== 'leader') return { index }
    const voters = this.timeSources
    const hasStored = (voter: PeerId): boolean => voter === self || followers.some(({ id, match }) => id === voter && match >= index)
    const lacking = voters.filter(voter => !hasStored(voter))
    if (voters.length - lacking.length < majority(voters.length)) return { index, lacking }
    // Enough followers have it. So the leader's own write is missing, or the entry is of an earlier term and waits for a later one.
    return { index, lacking: voters.filter(voter => !followers.some(({ id, match }) => id === voter && match === lastIndex)) }
  }

  status(): RaftConsensusStatus {
    const status = this.#driver.status()
    return {
      ...status,
      clusterId: this.#clusterId,
      leaderTerm: status.term,
      isAvailable: status.leader !== null,
      agreed: status.commit,
      voters: this.timeSources,
      isReady: this.isReady
    }
  }

  get members(): readonly RaftMember[] {
    return this.#driver.members.all
  }

  get timeSources(): readonly PeerId[] {
    return this.members.flatMap(({ id, isVoter }) => (isVoter ? [id] : []))
  }

  get removedAt(): number | null {
    return this.#driver.members.removedAt
  }

  /** Whether this peer has ever had the whole state. */
  get hasState(): boolean {
    return this.#ownMembership.isReady
  }

  get isReady(): boolean {
    return this.#ownMembership.isReady && this.#driver.catchUp.isDone && this.removedAt === null
  }

  onChange(listener: (status: ConsensusStatus) => void): Disposable {
    return this.#listeners.add(listener)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#subscriptions.dispose()
    const tasks = this.#tasks[Symbol.asyncDispose]()
    await this.#driver[Symbol.asyncDispose]()
    await tasks
  }

  // ---- founding and joining ----

  async #begin(bootstrap: Bootstrap, { signal }: Abortable): Promise<string> {
    const { rpc, state } = this.#parts
    const nodeId = rpc.self
    if (bootstrap.type === 'found') {
      const { clusterId, members } = bootstrap
      const configuration = { members: members.map(member => toMember(member, true)).toSorted((a, b) => (a.id < b.id ? -1 : 1)) }
      await this.#storage.found({ clusterId, nodeId }, configuration, { isReady: true, present: configuration, state })
      return clusterId
    }
    const { contact, welcome } = await this.#askToJoin(bootstrap, { signal })
    const { founding, present } = welcome
    await this.#storage.found({ clusterId: welcome.clusterId, nodeId }, founding, { isReady: false, present, state })
    this.#parts.log.info({ cluster: welcome.clusterId, through: contact, members: welcome.present.members.length }, 'joined')
    return welcome.clusterId
  }

  async #askToJoin(
    { contacts, token, onRefused }: Extract<Bootstrap, { type: 'join' }>,
    { signal }: Abortable
  ): Promise<{ contact: PeerId; welcome: Welcome }> {
    const endpoint = token === undefined ? join : admit
    const request = { hops: 0, member: this.#settings.self, token }
    for await (const contact of contacts({ signal })) {
      try {
        return { contact, welcome: await endpoint.call(this.#parts.rpc, contact, request, { signal }) }
      } catch (error) {
        signal?.throwIfAborted()
        if (isFault(error, 'wrong_cluster') || isFault(error, 'cannot_start')) throw error
        // The contact may be joining itself, or have no leader. Both are temporary.
        this.#parts.log.info({ peer: contact, reason: messageOf(error) }, 'not let in yet')
        onRefused?.(messageOf(error))
      }
    }
    throw cannotStart('there is no peer to join')
  }

  #changed(): void {
    const status = this.status()
    if (this.#isStarted) {
      this.#introductions.broadcast()
      if (status.role === 'learner') this.#ownMembership.ensureVoter()
    }
    this.#listeners.notify(status)
  }
}
