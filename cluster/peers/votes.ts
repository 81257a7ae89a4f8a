/**
 * Takes the vote from a member that has gone silent. Otherwise a dead member would count against the majority until an operator removes
 * it, and five machines would stop at their third failure, however long the pauses between them.
 *
 * The member stays a member, with its identity and its pins. When it is back and has caught up, it asks for its vote as a newcomer does
 * (`consensus/members/own-membership.ts`). This file decides which members count as silent;
 * `consensus/members/vote-changes.ts` takes only those votes that lower the majority.
 */
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { nameOf } from '../../src/text/name-lists.ts'
import type { MachineDuty, PeerId } from '../../src/types.ts'
import type { ClusterMember, Consensus } from '../consensus/consensus.ts'
import type { EmitEvent } from '../events/events.ts'
import type { Candidate } from '../placement/allocator.ts'
import { formerSelvesOf } from './former-selves.ts'

export interface VotesParts {
  readonly consensus: Pick<Consensus, 'status' | 'adjustVotes'>
  readonly candidates: () => readonly Pick<Candidate, 'id' | 'isAlive' | 'isLost'>[]
  /** How long a member has been unreachable for all others. */
  readonly awayMs: (peer: PeerId) => number
  readonly dutyOf: (peer: PeerId) => MachineDuty
  /** Whether this peer has ever had a report from the member. */
  readonly hasReported: (peer: PeerId) => boolean
  /** `flotilla.demote_silent_voters`. */
  readonly isEnabled: () => boolean
  readonly emit: EmitEvent
  readonly log: Log
}

/** A reboot or an upgrade usually takes less, and then changes no vote. */
const silenceMs = 60_000

export class Votes {
  readonly #parts: VotesParts

  constructor(parts: VotesParts) {
    this.#parts = parts
  }

  /** Why no voter is demoted, as the end of a sentence. `undefined` if silent ones are. */
  get obstacle(): string | undefined {
    return this.#parts.isEnabled() ? undefined : 'because flotilla.demote_silent_voters is false'
  }

  readonly worker: Worker = { name: 'votes', intervalMs: 1_000, work: signal => this.#adjust(signal) }

  async #adjust(signal: AbortSignal): Promise<Pause | undefined> {
    const { consensus, dutyOf, emit, log } = this.#parts
    const { role, members } = consensus.status()
    const silent = role === 'leader' ? members.filter(({ id }) => this.#isSilent(id)) : []
    if (silent.length === 0) return undefined
    const demotable = silent.filter(({ id }) => dutyOf(id) !== 'maintenance').map(({ id }) => id)
    const promotable = silent.filter(member => this.#mayReturn(member, members)).map(({ id }) => id)
    try {
      const change = await consensus.adjustVotes?.({ demotable, promotable }, { signal })
      if (change === undefined) return undefined
      const name = nameOf(members, change.id)
      if (change.role === 'voter') emit('vote restored', `${name} is a voter again, because the majority is the same with it`)
      else emit('vote taken', `${name} no longer counts for the majority, because it does not answer. It votes again when it is back`)
      return 'none'
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
      log.info({ reason: messageOf(error) }, 'votes not changed yet')
      return undefined
    }
  }

  /** A newcomer whose join was interrupted has no folder yet, and could not join again as a voter. A former self has a successor. */
  #mayReturn(member: ClusterMember, members: readonly ClusterMember[]): boolean {
    return this.#parts.hasReported(member.id) && formerSelvesOf(member, members).length === 0
  }

  #isSilent(peer: PeerId): boolean {
    const { awayMs, candidates } = this.#parts
    const ms = awayMs(peer)
    if (ms === 0 || this.obstacle !== undefined) return false
    // A member whose Kubo is down is away too, but it still votes.
    return candidates().some(({ id, isAlive, isLost }) => id === peer && !isAlive && (isLost || ms >= silenceMs))
  }
}
