/** Whether this peer reaches a majority of the voters, how long clients wait if it does not, and the explanation for operators. */
import { ClusterError } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import { majority } from '../../raft/quorum.ts'
import type { NodeId } from '../../raft/types.ts'
import type { Objection, Outage } from '../consensus.ts'
import type { RaftMember } from './member-codec.ts'

/**
 * Longest wait at a peer that reaches no majority. Detecting a dead link takes about as long, so clients that ask before and after the
 * detection wait equally long, and a link that is back soon causes no errors.
 */
const cutOffMs = 1_500

export class Reach {
  readonly #rpc: Pick<Rpc, 'self' | 'isConnected'>
  readonly #members: () => readonly RaftMember[]
  readonly #newerMembers: () => readonly RaftMember[] | undefined
  #cutOffSinceMs: number | null = null

  /** @param newerMembers a later list that a connected peer has. It is not proven, so it only explains, and decides nothing */
  constructor(
    rpc: Pick<Rpc, 'self' | 'isConnected'>,
    members: () => readonly RaftMember[],
    newerMembers: () => readonly RaftMember[] | undefined = () => undefined
  ) {
    this.#rpc = rpc
    this.#members = members
    this.#newerMembers = newerMembers
  }

  /** How long a proposal may wait. If another peer leads, that one may reach a majority even if this peer does not. */
  proposalTimeoutMs(leader: NodeId | null, timeoutMs: number): number {
    const hasLiveLeader = leader !== null && leader !== this.#rpc.self
    if (hasLiveLeader) return timeoutMs
    return this.#hasMajority() ? timeoutMs : Math.min(cutOffMs, timeoutMs)
  }

  /** Whether no majority was reached for `cutOffMs`. Has to be called regularly, because it notes when that began. */
  isCutOff(nowMs: number): boolean {
    if (this.#hasMajority()) this.#cutOffSinceMs = null
    else this.#cutOffSinceMs ??= nowMs
    return this.#cutOffSinceMs !== null && nowMs - this.#cutOffSinceMs >= cutOffMs
  }

  noLeader(): ClusterError {
    const { voters, reached } = this.#count(this.#newerMembers())
    return new ClusterError({ code: 'no_leader', voters, reached }, `no leader: ${this.outage().why}`)
  }

  /** Why nothing can be agreed, for operators. */
  outage(): Outage {
    const { voters, reached, needed, missing, ids } = this.#count(this.#newerMembers())
    const names = missing.length === 0 ? '' : `, not reached: ${missing.map(({ name, id }) => name || id).join(', ')}`
    const counts = `${reached} of ${voters} voters are reached`
    const isTransient = reached >= needed
    const why = isTransient
      ? `${counts}${names}. An election is under way`
      : `${counts}, ${needed} are needed${names}. Start them, or repair the network. If their addresses have changed, put the new ones in cluster.peer_addresses, and restart this peer. Only if they are lost for good: stop this peer, and "flotilla recover" continues without them`
    return { what: 'There is no leader', until: 'there is a leader', why, isTransient, missing: missing.map(({ id }) => id), voters: ids }
  }

  /** A majority of the remaining voters must be connected. Otherwise nothing could be agreed any more, not even adding the peer back. */
  objectionToRemoval(peer: PeerId): Objection | null {
    const { voters, reached, needed } = this.#count(this.#members().filter(({ id }) => id !== peer))
    if (voters === 0) {
      const reason = 'this is the last peer with a vote: it cannot be removed. Add another one first (flotilla peers add), or stop it'
      return { reason, isForceable: false }
    }
    if (reached >= needed) return null
    const reason = `only ${reached} of the ${voters} voters that would be left can be reached, ${needed} are needed. Start the others first`
    return { reason, isForceable: true }
  }

  #hasMajority(): boolean {
    const { reached, needed } = this.#count()
    return reached >= needed
  }

  #count(members: readonly RaftMember[] = this.#members()) {
    const voters = members.filter(({ isVoter }) => isVoter)
    const missing = voters.filter(({ id }) => id !== this.#rpc.self && !this.#rpc.isConnected(id))
    const ids = voters.map(({ id }) => id)
    return { ids, voters: voters.length, reached: voters.length - missing.length, needed: majority(voters.length), missing }
  }
}
