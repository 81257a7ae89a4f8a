/** Decides whether a load balancer should send pins and uploads to this peer, and whether the next machine may be taken down. */
import type { ReadinessOptions } from '../../src/api/call-options.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { type MemberState, reasons, unavailabilityOf } from '../reports/availability.ts'

export interface ReadinessProbeParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'status' | 'readBarrier'>
  readonly members: () => readonly (MemberState & { readonly id: PeerId })[]
  readonly areChangesStalled: () => boolean
  /** This peer is replacing its former self. Until that is done, the next machine must not be taken down. */
  readonly isReplacing: () => boolean
  readonly lossCheck: { ensureChecked(): Promise<boolean> }
  /** Whether a member is getting its copies back. `undefined` if it has not reported yet. */
  readonly isRefilling: (peer: PeerId) => boolean | undefined
  readonly awayMs: (peer: PeerId) => number
  readonly clock: Pick<Clock, 'monotonicMs'>
}

const timeoutMs = 2_000
/** Anybody may probe, so probes share a read barrier for this long. */
const sharedMs = 250
/** A peer that has just started is connected to the running members within this time. */
const connectMs = 5_000

export class ReadinessProbe {
  readonly #parts: ReadinessProbeParts
  #barrier = { startMs: Number.NEGATIVE_INFINITY, hasPassed: Promise.resolve(false) }

  constructor(parts: ReadinessProbeParts) {
    this.#parts = parts
  }

  async canTakePins({ ignoresRefill = false }: ReadinessOptions = {}): Promise<boolean> {
    const { self, consensus, areChangesStalled, isReplacing, isRefilling } = this.#parts
    const { isReady, isAvailable, limitation } = consensus.status()
    if (!isReady || !isAvailable || limitation !== undefined || areChangesStalled() || !this.#isKuboFit(self)) return false
    // Only the latest state shows that this peer was replaced, and only the check shows that Kubo has lost its content.
    const [hasMajority, isChecked] = await Promise.all([this.#reachesMajority(), ignoresRefill || this.#isKuboChecked()])
    if (!hasMajority || isReplacing() || this.#isVoteMissing()) return false
    return ignoresRefill || (isChecked && !isRefilling(self)) || this.#isLastResort()
  }

  /** A successor takes the vote of its former self before it gets its own. In between, the cluster bears one failure fewer. */
  #isVoteMissing(): boolean {
    const { role, voters } = this.#parts.consensus.status()
    return role === 'learner' && voters.length % 2 === 0
  }

  #isKuboChecked(): Promise<boolean> {
    return unlessAborted(this.#parts.lossCheck.ensureChecked(), AbortSignal.timeout(timeoutMs)).catch(() => false)
  }

  /**
   * Whether clients would have no ready peer without this one. Of several that refill, only the one with the lowest id steps in, so that a
   * disruption budget still allows nothing.
   */
  #isLastResort(): boolean {
    const { self, members, isRefilling, awayMs } = this.#parts
    return members().every(({ id, isAlive }) => {
      if (id === self) return true
      if (!isAlive) return awayMs(id) >= connectMs
      if (isRefilling(id) === undefined) return false
      return !this.#isKuboFit(id) || (isRefilling(id) && self < id)
    })
  }

  #isKuboFit(peer: PeerId): boolean {
    const { members } = this.#parts
    // A cordoned or drained member still takes uploads, and passes them on.
    const obstacles = new Map(members().map(one => [one.id, unavailabilityOf({ ...one, isCordoned: false, isDraining: false })]))
    const own = obstacles.get(peer)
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
      const hasPassed = consensus.readBarrier({ signal: AbortSignal.timeout(timeoutMs) }).then(
        () => true,
        () => false
      )
      this.#barrier = { startMs, hasPassed }
    }
    return this.#barrier.hasPassed
  }
}
