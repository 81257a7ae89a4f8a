/**
 * Brings a folder back into the cluster after a peer with an empty folder has replaced it, as when a disk was not mounted for one start.
 * The peer joins as a learner, and then replaces its successor (`replacement.ts`).
 *
 * Its folder does not show that it was replaced, and the members that it knows may all have been replaced too. So every peer without a
 * leader asks, at the addresses of those members, whichever identity answers there.
 */
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus, ConsensusStatus } from '../consensus/consensus.ts'
import type { PeerNetwork } from '../net/network.ts'
import { noticedMs, stableAddressesOf } from './former-selves.ts'

export interface RejoinParts {
  readonly network: Pick<PeerNetwork, 'self' | 'isConnected' | 'dialAny'>
  readonly consensus: Pick<Consensus, 'status' | 'members' | 'readBarrier' | 'rejoin'>
  /** See `PeerParts.onRejoined`. */
  readonly onRejoined: () => void
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
}

export class Rejoin {
  readonly #parts: RejoinParts
  #wasRemoved = false
  /** When the cluster first said that the successor of this peer answers, on the monotonic clock. */
  #supersededMs: number | undefined
  #attempts = 0

  constructor(parts: RejoinParts) {
    this.#parts = parts
  }

  /** Whether this peer has seen its own removal since it started. Its tracker has then stopped for good, so only a restart makes it work. */
  get wasRemoved(): boolean {
    return this.#wasRemoved
  }

  /** Whether a running successor keeps this peer out. */
  get isSuperseded(): boolean {
    return this.#supersededMs !== undefined
  }

  /** Call it with each status of consensus, because a peer that replays the log is removed only for a moment. */
  onStatus({ removedAt }: Pick<ConsensusStatus, 'removedAt'>): void {
    this.#wasRemoved ||= removedAt !== null
  }

  readonly worker: Worker = { name: 'rejoin', intervalMs: 1_000, work: signal => this.#work({ signal }) }

  async #work({ signal }: Abortable): Promise<Pause | undefined> {
    const { consensus, onRejoined, log } = this.#parts
    const { isAvailable, removedAt } = consensus.status()
    try {
      if (!isAvailable || removedAt !== null) return await this.#ask({ signal })
      this.#supersededMs = undefined
      if (!this.#wasRemoved) return undefined
      await consensus.readBarrier({ signal })
      onRejoined()
      return 'done'
    } catch (error) {
      signal?.throwIfAborted()
      log.debug({ reason: messageOf(error) }, 'membership not confirmed yet')
      return undefined
    }
  }

  async #ask(options: Abortable): Promise<Pause | undefined> {
    const { consensus, clock } = this.#parts
    const outcome = await consensus.rejoin(() => this.#nextContact(options), options)
    if (outcome === 'refused') return 'done'
    if (outcome === 'admitted') return undefined
    // A folder that runs beside its successor must not take that one's place at its next restart.
    this.#supersededMs ??= clock.monotonicMs()
    return clock.monotonicMs() - this.#supersededMs < noticedMs ? undefined : 'done'
  }

  /** One member at a time, so that an ordinary outage costs few dials. */
  async #nextContact(options: Abortable): Promise<PeerId> {
    const { network, consensus } = this.#parts
    const others = consensus.members.filter(({ id }) => id !== network.self)
    const member = others[this.#attempts++ % others.length]
    if (member === undefined) throw new Error('this peer knows no other member')
    if (network.isConnected(member.id)) return member.id
    return Promise.any([...stableAddressesOf(member)].map(address => network.dialAny(parseMultiaddr(address), options)))
  }
}
