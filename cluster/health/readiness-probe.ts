/** Decides whether a load balancer should send pins and uploads to this peer. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { type MemberState, reasons, unavailabilityOf } from './availability.ts'

export interface ReadinessProbeParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'status' | 'readBarrier'>
  readonly members: () => readonly (MemberState & { readonly id: PeerId })[]
  /** This peer is replacing its former self. Until that is done, the next machine must not be taken down. */
  readonly isReplacing: () => boolean
  readonly clock: Pick<Clock, 'monotonicMs'>
}

const barrierTimeoutMs = 2_000
/** Anybody may probe, so probes share a read barrier for this long. */
const sharedMs = 250

export class ReadinessProbe {
  readonly #parts: ReadinessProbeParts
  #barrier = { startMs: Number.NEGATIVE_INFINITY, hasPassed: Promise.resolve(false) }

  constructor(parts: ReadinessProbeParts) {
    this.#parts = parts
  }

  async canTakePins(): Promise<boolean> {
    const { isReady, isAvailable, limitation } = this.#parts.consensus.status()
    return isReady && isAvailable && limitation === undefined && !this.#parts.isReplacing() && this.#isKuboFit() && this.#reachesMajority()
  }

  #isKuboFit(): boolean {
    const { self, members } = this.#parts
    // A cordoned or drained member still takes uploads, and passes them on.
    const obstacles = new Map(members().map(one => [one.id, unavailabilityOf({ ...one, isCordoned: false, isDraining: false })]))
    const own = obstacles.get(self)
    if (own === undefined) return true
    if (own.isSick || own === reasons.otherSwarm) return false
    // If all Kubos are full, no other peer is a better choice, and clients must still be able to unpin.
    return obstacles.values().every(reason => reason !== undefined)
  }

  /** A peer that is cut off believes in its leader until a timeout ends, so only an answer of the majority counts. */
  #reachesMajority(): Promise<boolean> {
    const { consensus, clock } = this.#parts
    const startMs = clock.monotonicMs()
    if (startMs - this.#barrier.startMs >= sharedMs) {
      const hasPassed = consensus.readBarrier({ signal: AbortSignal.timeout(barrierTimeoutMs) }).then(
        () => true,
        () => false
      )
      this.#barrier = { startMs, hasPassed }
    }
    return this.#barrier.hasPassed
  }
}
