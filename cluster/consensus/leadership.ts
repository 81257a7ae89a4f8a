/** Hands the leadership of Raft to another voter, and detects a hung disk, which is one reason to. */
import type { PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { FollowerProgress, NodeId, RaftStatus, Refusal } from '../raft/types.ts'
import type { DriverParts, RaftTiming } from './settings.ts'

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
