/**
 * Makes a start from an older disk image safe. Such a peer has forgotten votes and acknowledgements, and nothing on its disk shows that. So
 * after every restart a peer asks the others for their term and their last committed entry, before it takes part in Raft. These become the
 * floor of its votes (`Raft.raiseVoteFloor`), and a leader that is asked forgets what this peer has acknowledged.
 *
 * The peer waits for all members. A majority of the voters in its image would not do: the others may have lost their votes since, and
 * then any one member can have been the rest of a majority. It waits only for a limited time, because an ordinary restart beside a dead
 * member must not stop the cluster. The README says what is then not covered.
 */
import { messageOf } from '../../src/errors.ts'
import { logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { type Decoded, empty, endpoint, tuple, uint } from '../net/endpoint.ts'
import type { Raft } from '../raft/raft.ts'
import type { Message, NodeId } from '../raft/types.ts'
import type { DriverParts, DriverSettings } from './settings.ts'

export interface RollbackGuardParts extends Pick<DriverParts, 'rpc' | 'log'> {
  readonly core: () => Raft
  /** Passes a message on to the core. */
  readonly step: (message: Message) => void
  /** Call it after changing the core. */
  readonly wake: () => void
}

/** `acknowledged`: from a leader, the last entry that the caller has acknowledged in this term; otherwise 0. */
const response = tuple({ term: uint, commit: uint, commitTerm: uint, acknowledged: uint })
/** Open, because the image may be from before the caller was removed. Without an answer, it could elect a leader with other former members. */
const restarted = endpoint('consensus/restarted', { request: empty, response, timeoutMs: 3_000, isOpen: true })

/** Messages that are held during the wait. Older ones are dropped, which Raft tolerates. */
const heldMax = 32

export class RollbackGuard implements AsyncDisposable {
  readonly #parts: RollbackGuardParts
  readonly #settings: DriverSettings
  readonly #tasks: Tasks
  /** A folder that was created at this start has nothing to forget. */
  #isRestart = false
  /** Messages for the core. `null` once the wait is over. */
  #held: Message[] | null = null
  /** Not milliseconds, so that a pause of this process does not use up the wait. */
  #waitedTicks = 0
  readonly #asking = new Set<NodeId>()
  readonly #answered = new Set<NodeId>()

  constructor(parts: RollbackGuardParts, settings: DriverSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#tasks = new Tasks(logFailures(parts.log))
  }

  start({ isRestart }: { readonly isRestart: boolean }): void {
    restarted.serve(this.#parts.rpc, (_, { from }) => this.#answer(from))
    this.#isRestart = isRestart
    if (isRestart && !this.#haveAllAnswered()) this.#held = []
  }

  /** While this is true, the peer must not campaign. */
  get isWaiting(): boolean {
    return this.#held !== null
  }

  tick(): void {
    if (!this.isWaiting) return
    const { timing, restartWaitMs = timing.electionMs } = this.#settings
    if (++this.#waitedTicks * timing.tickMs >= restartWaitMs) this.#endWait()
  }

  /** Asks `peer` unless it has answered. Call it regularly for every member, also after the wait, because a late answer still helps. */
  ask(peer: PeerId): void {
    const { rpc, log } = this.#parts
    if (!this.#isRestart || peer === rpc.self || this.#answered.has(peer) || this.#asking.has(peer) || !rpc.isConnected(peer)) return
    this.#asking.add(peer)
    this.#tasks.run('rollback guard', async signal => {
      try {
        this.#learn(peer, await restarted.call(rpc, peer, null, { signal }))
      } catch (error) {
        // A peer that is still starting knows no members yet, and so answers `not_a_member`.
        return log.debug({ peer, reason: messageOf(error) }, 'restart not announced yet')
      } finally {
        this.#asking.delete(peer)
      }
      this.#answered.add(peer)
      if (this.#haveAllAnswered()) this.#endWait()
    })
  }

  /** Passes a message of another peer on to the core, now or when the wait is over. */
  receive(message: Message): void {
    if (this.#held !== null) {
      if (this.#held.push(message) > heldMax) this.#held.shift()
      return
    }
    this.#parts.step(message)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#tasks[Symbol.asyncDispose]()
  }

  #answer(peer: PeerId): Decoded<typeof response> {
    const core = this.#parts.core()
    const { term, commit, followers } = core.status()
    const acknowledged = followers.find(({ id }) => id === peer)?.highestMatch ?? 0
    core.forgetMatch(peer)
    this.#parts.wake()
    return { term, commit, commitTerm: core.termAt(commit) ?? 0, acknowledged }
  }

  #learn(peer: PeerId, { term, commit, commitTerm, acknowledged }: Decoded<typeof response>): void {
    const core = this.#parts.core()
    if (term >= core.term && acknowledged > core.status().lastIndex) this.#warn(peer, acknowledged)
    core.raiseVoteFloor({ term, committed: { index: commit, term: commitTerm } })
    this.#parts.wake()
  }

  #haveAllAnswered(): boolean {
    const { rpc, core } = this.#parts
    return core().configuration.members.every(({ id }) => id === rpc.self || this.#answered.has(id))
  }

  #endWait(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const message of held) this.receive(message)
  }

  #warn(leader: NodeId, acknowledged: number): void {
    const { lastIndex } = this.#parts.core().status()
    this.#parts.log.warn({ leader, acknowledged, lastIndex }, 'the data folder was rolled back: this peer catches up from the others')
  }
}
