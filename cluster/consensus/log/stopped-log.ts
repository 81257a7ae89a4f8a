/**
 * The log of a peer that does not run. It applies what is known to be committed, and if this peer is the only voter, it can add entries.
 * As in the driver, rows that belong together are written in one batch, and nothing is repaired.
 */

import { randomBytes } from 'node:crypto'
import { refused } from '../../../src/errors.ts'
import { Semaphore } from '../../../src/runtime/semaphore.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Configuration, Entry, Restored } from '../../raft/types.ts'
import type { Store, WriteOp } from '../../state/store/store.ts'
import type { Proposed } from '../consensus.ts'
import { folderIdentityOf, formatVersion, type Identity, identityWrite } from '../folder-identity.ts'
import { fromConfiguration, type Newcomer, type RaftMember, toMember } from '../members/member-codec.ts'
import { Sessions, stamp } from '../proposals/sessions.ts'
import type { DriverParts } from '../settings.ts'
import { Applier, type Step } from './apply.ts'
import { LogStorage } from './storage.ts'

export type StoppedLogParts = Pick<DriverParts, 'store' | 'state' | 'machine'>

export interface LogPosition {
  /** The peer with the higher `lastTerm`, or with the higher `lastIndex` in the same term, has the more complete log. */
  readonly lastTerm: number
  readonly lastIndex: number
  readonly commit: number
  readonly applied: number
}

export class StoppedLog {
  readonly #store: Store
  readonly #storage: LogStorage
  readonly #applier: Applier
  readonly #origin = randomBytes(8).toString('hex')
  #identity: Identity
  #terms: Restored['terms']
  readonly #truncated: Restored['truncated']
  #configuration: Configuration
  #term: number
  #lastIndex: number
  #commit: number
  #applied: number
  /** The term of entries that are added here; 0 until one is. */
  #ownTerm = 0
  #sequence = 0
  readonly #proposals = new Semaphore(1)

  private constructor(
    { store, state, machine }: StoppedLogParts,
    { storage, identity, restored, sessions }: { storage: LogStorage; identity: Identity; restored: Restored; sessions: Sessions }
  ) {
    this.#store = store
    this.#storage = storage
    this.#identity = identity
    this.#terms = restored.terms
    this.#truncated = restored.truncated
    this.#configuration = restored.configurations.at(-1)?.configuration ?? { members: [] }
    this.#term = restored.hardState.term
    this.#lastIndex = restored.lastIndex
    this.#commit = restored.hardState.commit
    this.#applied = restored.applied
    const raft = { cached: () => undefined, termAt: (index: number) => this.#termAt(index) }
    this.#applier = new Applier({ machine, sessions, storage, state, raft })
  }

  /** `undefined` if the folder belongs to no cluster yet. @throws ClusterError `cannot_start` if the rows contradict each other */
  static async open(parts: StoppedLogParts, self: PeerId): Promise<StoppedLog | undefined> {
    const storage = new LogStorage(parts.store)
    const identity = await folderIdentityOf(parts.store, self)
    if (identity === undefined) return undefined
    const restored = await storage.load(parts.state)
    const sessions = new Sessions()
    await sessions.load(parts.state)
    return new StoppedLog(parts, { storage, identity, restored, sessions })
  }

  /** Founds a new cluster in an empty folder, with this peer as the only member. */
  static async found(parts: StoppedLogParts, { clusterId, self }: { clusterId: string; self: Newcomer }): Promise<StoppedLog> {
    const configuration = { members: [toMember(self, true)] }
    const storage = new LogStorage(parts.store)
    await storage.found({ clusterId, nodeId: self.id }, configuration, { isReady: true, present: configuration, state: parts.state })
    const log = await StoppedLog.open(parts, self.id)
    if (log === undefined) throw new Error('a folder that was just founded has no identity')
    return log
  }

  get identity(): Identity {
    return this.#identity
  }

  get position(): LogPosition {
    const lastTerm = this.#termAt(this.#lastIndex) ?? 0
    return { lastTerm, lastIndex: this.#lastIndex, commit: this.#commit, applied: this.#applied }
  }

  /** By the last configuration in the log, committed or not. */
  get members(): readonly RaftMember[] {
    return fromConfiguration(this.#configuration)
  }

  /** Applies what is known to be committed, as the peer would at its start. @returns the outcomes of the last step */
  async catchUp(): Promise<Step['outcomes']> {
    let outcomes: Step['outcomes'] = []
    while (this.#applied < this.#commit) {
      const step = await this.#applier.step(this.#applied + 1, this.#commit)
      // Written in order, so a crash can only lose the last steps, which are applied again.
      await this.#store.write(step.writes, { sync: step.index === this.#commit })
      this.#applied = step.index
      step.committed()
      outcomes = step.outcomes
    }
    return outcomes
  }

  /** Adds an operation and commits it, with everything before it. @throws ClusterError `refused` if there are other voters */
  async propose(operation: Uint8Array): Promise<Proposed> {
    using _turn = await this.#proposals.acquire()
    this.#requireOnlyVote()
    const sequence = ++this.#sequence
    const index = this.#lastIndex + 1
    const data = stamp({ origin: this.#origin, sequence, answeredBelow: sequence }, operation)
    await this.#write([{ type: 'normal', index, term: this.#nextTerm(), data }])
    const outcomes = await this.catchUp()
    const own = outcomes.find(({ stamp }) => stamp.origin === this.#origin && stamp.sequence === sequence)
    if (own === undefined) throw new Error('an operation was committed, but not applied')
    return own.outcome
  }

  /**
   * Makes this peer the only member of a new cluster with the state of the old one. All entries of its log are committed by that; entries
   * that only other peers have are lost. From then on, peers of the old cluster are refused.
   *
   * @param operation appended after the membership change, to record the recovery
   * @throws ClusterError `refused` if this peer is no member
   */
  async recover({ clusterId, operation }: { readonly clusterId: string; readonly operation: Uint8Array }): Promise<void> {
    const { nodeId } = this.identity
    const self = this.#configuration.members.find(({ id }) => id === nodeId)
    if (self === undefined) throw refused('this peer is no member of its cluster any more: it has nothing to recover')
    const configuration: Configuration = { members: [{ ...self, isVoter: true }] }
    const term = this.#nextTerm()
    const index = this.#lastIndex + 1
    const sequence = ++this.#sequence
    const data = stamp({ origin: this.#origin, sequence, answeredBelow: sequence }, operation)
    const entries: readonly Entry[] = [
      { type: 'configuration', index, term, configuration },
      { type: 'normal', index: index + 1, term, data }
    ]
    // In one batch, so the folder belongs either to the old cluster or to the new one.
    await this.#write(entries, [identityWrite({ clusterId, nodeId }, formatVersion), this.#storage.readyWrite()])
    this.#configuration = configuration
    this.#identity = { clusterId, nodeId }
    await this.catchUp()
  }

  async #write(entries: readonly Entry[], more: readonly WriteOp[] = []): Promise<void> {
    const term = this.#nextTerm()
    const commit = this.#lastIndex + entries.length
    const hardState = { term, vote: this.identity.nodeId, commit }
    await this.#store.write([...this.#storage.writesFor({ entries, hardState }), ...more], { sync: true })
    if (this.#terms.at(-1)?.term !== term && entries[0] !== undefined) this.#terms = [...this.#terms, { index: entries[0].index, term }]
    this.#term = term
    this.#lastIndex = commit
    this.#commit = commit
  }

  /** A new term, because this peer may have voted for another one in the present term. */
  #nextTerm(): number {
    this.#ownTerm ||= this.#term + 1
    return this.#ownTerm
  }

  #requireOnlyVote(): void {
    const voters = this.members.filter(({ isVoter }) => isVoter)
    if (voters.length === 1 && voters[0]?.id === this.identity.nodeId) return
    throw refused(`${voters.length} peers have a vote, so this folder alone cannot be changed: do it through a peer that runs`)
  }

  #termAt(index: number): number | undefined {
    if (index === this.#truncated.index) return this.#truncated.term
    return this.#terms.findLast(run => run.index <= index)?.term
  }
}
