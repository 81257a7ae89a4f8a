/** The one memory of which members have failed to make their copies of a pin. It is not stored: a peer that restarts only tries them again. */
import type { Clock } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type FailureCause, failureRules, movesMax } from './failure-rules.ts'

/** `version` and `timestamp` are those of the pin that `peers` have failed on. Only a client's request changes the timestamp. */
interface FailedMove extends Pick<Pin, 'version' | 'timestamp'> {
  readonly cause: FailureCause
  readonly peers: readonly PeerId[]
  /** On the monotonic clock. */
  readonly atMs: number
}

const rememberedMax = { pins: 100_000, movesOfPin: 16 } as const
/** It doubles with each further failure of the same member. */
const firstBackoffMs = 3_600_000

export class FailedMoves {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #byCid = new Recent<Cid, readonly FailedMove[]>(rememberedMax.pins)

  constructor({ clock }: { readonly clock: Pick<Clock, 'monotonicMs'> }) {
    this.#clock = clock
  }

  /** One failure may be seen twice, so a later note replaces an earlier one about the same version. */
  note({ cid, version, timestamp }: Pin, { cause, peers }: Pick<FailedMove, 'cause' | 'peers'>): void {
    const earlier = this.#of(cid).filter(move => move.version !== version)
    const latest: FailedMove = { version, timestamp, cause, peers, atMs: this.#clock.monotonicMs() }
    this.#byCid.set(cid, [...earlier, latest].slice(-rememberedMax.movesOfPin))
  }

  forget(cid: Cid): void {
    this.#byCid.delete(cid)
  }

  hasReachedLimit({ cid, timestamp }: Pick<Pin, 'cid' | 'timestamp'>, cause: FailureCause): boolean {
    const { limitPeriodMs } = failureRules[cause]
    if (limitPeriodMs === null) return false
    const sinceRequest = this.#of(cid).filter(move => move.cause === cause && move.timestamp === timestamp)
    return sinceRequest.filter(move => this.#ageMsOf(move) < limitPeriodMs).length >= movesMax
  }

  /** The members that have failed, whenever and for whatever cause. */
  peersOf(cid: Cid): readonly PeerId[] {
    return this.#of(cid).flatMap(({ peers }) => peers)
  }

  /** @param cause of the move that would give `peer` the pin */
  isBackedOff(cid: Cid, peer: PeerId, cause: FailureCause): boolean {
    const { backsOffAfter } = failureRules[cause]
    const failures = this.#of(cid).filter(move => backsOffAfter.includes(move.cause) && move.peers.includes(peer))
    const last = failures.at(-1)
    return last !== undefined && this.#ageMsOf(last) < firstBackoffMs * 2 ** (failures.length - 1)
  }

  #of(cid: Cid): readonly FailedMove[] {
    return this.#byCid.get(cid) ?? []
  }

  #ageMsOf({ atMs }: FailedMove): number {
    return this.#clock.monotonicMs() - atMs
  }
}
