import type { PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { FollowerProgress, NodeId, RaftStatus, Refusal } from '../raft/types.ts'
import type { DriverParts, RaftTiming } from './settings.ts'

/** Longest random wait before an early campaign. It keeps the followers from campaigning all at once. */
const campaignWaitMs = 100

export interface CampaignParts extends Pick<DriverParts, 'clock' | 'random'> {
  readonly core: () => Pick<RaftStatus, 'leader' | 'role' | 'term'>
  readonly campaign: () => void
}

export interface CampaignOptions {
  /** The election timeout: after that the core campaigns by itself. */
  readonly forMs: number
  /** Whether the reason for the campaign has gone, although no leader is known yet. */
  readonly isObsolete: () => boolean
  readonly signal: AbortSignal
}

/**
 * Campaigns before the election timeout is over. Safe if a leader is alive: the others refuse their pre-votes. Repeats it until a leader is
 * known or `forMs` has passed, because the others may notice a lost or restored connection later than this peer, and votes may split.
 * Never rejects.
 */
export async function campaignEarly(
  { clock, random, core, campaign }: CampaignParts,
  { forMs, isObsolete, signal }: CampaignOptions
): Promise<void> {
  let candidacy = 0
  for (let leftMs = forMs; leftMs > 0; ) {
    const waitMs = 10 + random(campaignWaitMs)
    leftMs -= waitMs
    await clock.sleep(waitMs, { signal }).catch(() => {})
    if (signal.aborted) return
    const { leader, role, term } = core()
    if (leader !== null || isObsolete()) return
    // An election that began since the last check gets time to collect its votes.
    if (role !== 'candidate' || candidacy === term) campaign()
    candidacy = role === 'candidate' ? term : 0
  }
}

export interface TransferParts extends Pick<DriverParts, 'clock' | 'log'> {
  readonly rpc: Pick<Rpc, 'isConnected'>
  readonly core: () => RaftStatus
  readonly transfer: (to: NodeId) => Refusal | null
}

/** Pause between two checks whether the transfer is done. */
const checkMs = 5

/**
 * Transfers leadership to another voter, trying one after the other, the one with the longest log first.
 *
 * @returns whether another peer is known to lead; `false` if none can take over, or on abort
 */
export async function transferLeadership(
  { rpc, clock, log, core, transfer }: TransferParts,
  { signal }: { readonly signal: AbortSignal }
): Promise<boolean> {
  const tried = new Set<NodeId>()
  while (!signal.aborted) {
    const status = core()
    if (status.role !== 'leader' && (status.leader !== null || tried.size === 0)) return true
    if (status.role === 'leader' && status.transferTo === null) {
      const successor = successorOf(status, id => !tried.has(id) && rpc.isConnected(id as PeerId))
      if (successor === undefined) return false
      tried.add(successor)
      log.info({ to: successor, refused: transfer(successor) }, 'handing leadership over')
    }
    await clock.sleep(checkMs, { signal }).catch(() => {})
  }
  return false
}

/**
 * The best successor. A follower that needs a snapshot comes last, because it would not have it before the transfer times out. `isActive`
 * is reset at every quorum check, so it is only a preference.
 */
function successorOf({ followers }: RaftStatus, isEligible: (id: NodeId) => boolean): NodeId | undefined {
  const rank = ({ state, isActive }: FollowerProgress) => Number(state !== 'snapshot') * 2 + Number(isActive)
  return followers.filter(({ id, isVoter }) => isVoter && isEligible(id)).toSorted((a, b) => rank(b) - rank(a) || b.match - a.match)[0]?.id
}

/** Election timeouts that a write may take before the disk counts as hung. */
const stallElectionTimeouts = 2

/**
 * Detects a hung disk. A leader's heartbeats need no disk, so no other peer would campaign although nothing can be committed: such a leader
 * has to transfer its leadership.
 */
export class DiskStallDetector {
  readonly #timing: RaftTiming
  /** Ticks since the current write began. Not milliseconds, so that a pause of the process does not count against the disk. */
  #ticks = 0

  constructor(timing: RaftTiming) {
    this.#timing = timing
  }

  /** A write begins. */
  began(): void {
    this.#ticks = 0
  }

  /** Call it at every tick during a write. @returns the duration of the write in ms each time the stall timeout passes, else `null` */
  tick(): number | null {
    const { electionMs, tickMs } = this.#timing
    const isOver = ++this.#ticks % Math.ceil((stallElectionTimeouts * electionMs) / tickMs) === 0
    return isOver ? this.#ticks * tickMs : null
  }
}
