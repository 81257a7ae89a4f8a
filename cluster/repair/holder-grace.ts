/** Decides how long a sick holder keeps a copy that it has not finished. The more it has fetched, the more another member would have to repeat. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid, MachineDuty, PeerId } from '../../src/types.ts'
import { longFetchMs } from '../tracker/partial-copies.ts'

export interface HolderGraceParts {
  /** The unfinished copies of a member at its last report, each with the time that it has fetched. */
  readonly longFetchesOf: (peer: PeerId) => readonly (readonly [cid: string, fetchedMs: number])[]
  readonly dutyOf: (peer: PeerId) => MachineDuty
  /** `flotilla.repin_delay`. */
  readonly graceMsMax: () => number
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Outage {
  readonly sinceMs: number
  /** As of its beginning, because the first reports after a restart have none. */
  readonly fetchedMs: ReadonlyMap<string, number>
}

const graceFactor = 2

export class HolderGrace {
  readonly #parts: HolderGraceParts
  #outages: ReadonlyMap<PeerId, Outage> = new Map()

  constructor(parts: HolderGraceParts) {
    this.#parts = parts
  }

  /** Call it every second. */
  noteSick(peers: readonly PeerId[]): void {
    this.#outages = new Map(peers.map(peer => [peer, this.#outageOf(peer)]))
  }

  /** Whether a member that is sick now is still waited for. @param seenMs for how long the caller has seen the pin being fetched */
  applies(peer: PeerId, cid: Cid, seenMs = 0): boolean {
    const { graceMsMax, dutyOf, clock } = this.#parts
    const outage = this.#outageOf(peer)
    const fetchedMs = Math.max(seenMs, outage.fetchedMs.get(cid) ?? 0)
    if (fetchedMs < longFetchMs) return false
    return dutyOf(peer) === 'maintenance' || clock.monotonicMs() - outage.sinceMs < Math.min(graceMsMax(), graceFactor * fetchedMs)
  }

  #outageOf(peer: PeerId): Outage {
    const { longFetchesOf, clock } = this.#parts
    return this.#outages.get(peer) ?? { sinceMs: clock.monotonicMs(), fetchedMs: new Map(longFetchesOf(peer)) }
  }
}
