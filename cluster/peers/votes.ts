/**
 * Takes the vote from a member that has gone silent. Otherwise a dead member would count against the majority until an operator removes
 * it, and five machines would stop at their third failure, however long the pauses between them.
 *
 * The member stays a member, with its identity and its pins. When it is back and has caught up, it asks for its vote as a newcomer does
 * (`consensus/members/own-membership.ts`). This file decides when a vote is due to go; consensus checks that three voters remain.
 */
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { EmitEvent } from '../health/events.ts'
import type { Candidate } from '../placement/allocator.ts'

export interface VotesParts {
  readonly consensus: Pick<Consensus, 'status' | 'demoteSilent'>
  readonly candidates: () => readonly Pick<Candidate, 'id' | 'isAlive' | 'isLost'>[]
  /** How long a member has been unreachable for all others. */
  readonly awayMs: (peer: PeerId) => number
  /** The names of the members that have reported a version which demotes nobody. */
  readonly olderMembers: () => readonly string[]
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
    const { isEnabled, olderMembers } = this.#parts
    if (!isEnabled()) return 'because flotilla.demote_silent_voters is false'
    const older = olderMembers()
    return older.length === 0 ? undefined : `until ${older.join(', ')} ${older.length === 1 ? 'is' : 'are'} upgraded`
  }

  readonly worker: Worker = { name: 'votes', intervalMs: 1_000, work: signal => this.#demote(signal) }

  async #demote(signal: AbortSignal): Promise<void> {
    const { consensus, emit, log } = this.#parts
    const { role, voters, members } = consensus.status()
    if (role !== 'leader') return
    for (const { id, name } of members.filter(({ id }) => voters.includes(id))) {
      try {
        if (this.#isDue(id) && (await consensus.demoteSilent?.(id, { signal })))
          emit('vote taken', `${name || id} no longer counts for the majority, because it does not answer. It votes again when it is back`)
      } catch (error) {
        if (!(error instanceof ClusterError)) throw error
        return log.info({ peer: id, reason: messageOf(error) }, 'vote not taken yet')
      }
    }
  }

  #isDue(peer: PeerId): boolean {
    const { awayMs, candidates } = this.#parts
    const ms = awayMs(peer)
    if (ms === 0 || this.obstacle !== undefined) return false
    // A member whose Kubo is down is away too, but it still votes.
    return candidates().some(({ id, isAlive, isLost }) => id === peer && !isAlive && (isLost || ms >= silenceMs))
  }
}
