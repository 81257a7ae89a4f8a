/**
 * Delivers the waiting proposals of this peer to the leader: into its own log if this peer leads, else batched into one call, which it
 * also serves.
 */

import { z } from 'zod'
import { messageOf } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import { bytes, endpoint, tuple, typed, uint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Refusal } from '../../raft/types.ts'
import type { DriverParts } from '../settings.ts'
import type { Proposals, Unsent } from './proposals.ts'
import { requireStamp } from './sessions.ts'

/** Number of proposals that the leader took, from the first on, and its reason for refusing the rest. */
export interface Acceptance {
  readonly accepted: number
  readonly refused: Refusal | null
}

export interface DeliveryParts extends Pick<DriverParts, 'clock' | 'log'> {
  readonly proposals: Proposals
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  /** Appends proposals of `from` to the log of this peer, if it leads. */
  readonly accept: (proposals: readonly Uint8Array[], from: PeerId) => Acceptance
  /** Call it when proposals may have to be delivered again. */
  readonly wake: () => void
}

/** Limits of one call. */
const forwarded = { countMax: 1_024, bytesMax: 1 << 20 } as const
const everything = { countMax: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY } as const
/** Pause before a leader that refused or could not be reached is called again. */
const pauseMs = 20

const propose = endpoint('consensus/propose', {
  // Every peer applies what is appended, and one that cannot read an entry stops. So each proposal must have a valid stamp.
  request: z.array(bytes.check(({ value }) => requireStamp(value))).max(forwarded.countMax),
  response: tuple({ accepted: uint, refused: typed<Refusal>(z.string()).nullable() }),
  timeoutMs: 3_000
})

export class Delivery {
  readonly #parts: DeliveryParts
  /** Aborted if the leader or the term changes: calls to the old leader are given up. */
  #leaderChange = new AbortController()
  #isForwarding = false

  constructor(parts: DeliveryParts) {
    this.#parts = parts
  }

  serve(): void {
    propose.serve(this.#parts.rpc, (proposals, { from }) => this.#parts.accept(proposals, from))
  }

  /** The leader or the term changed. */
  onLeaderChange(): void {
    this.#leaderChange.abort(new Error('the leader changed'))
    this.#leaderChange = new AbortController()
    this.#parts.proposals.resendAll()
  }

  deliver(leader: PeerId): void {
    const { proposals, rpc } = this.#parts
    if (!proposals.hasUnsent) return
    if (leader === rpc.self) {
      const unsent = proposals.takeUnsent(everything)
      const delivery = proposals.markDelivered(unsent)
      const batch = unsent.map(({ data }) => data)
      const { accepted } = this.#parts.accept(batch, leader)
      if (accepted < unsent.length) proposals.refused(delivery, unsent.slice(accepted))
    } else if (!this.#isForwarding) {
      const unsent = proposals.takeUnsent(forwarded)
      if (unsent.length > 0) void this.#forward(leader, unsent)
    }
  }

  /** Sends proposals to the leader, one call at a time. What comes meanwhile leaves with the next call. Never rejects. */
  async #forward(leader: PeerId, unsent: readonly Unsent[]): Promise<void> {
    const { proposals, rpc, clock, log, wake } = this.#parts
    const { signal } = this.#leaderChange
    // A new leader ends the pause, and is called at once.
    const pause = () => clock.sleep(pauseMs, { signal }).catch(() => {})
    const batch = unsent.map(({ data }) => data)
    this.#isForwarding = true
    const delivery = proposals.markDelivered(unsent)
    try {
      const { accepted, refused } = await propose.call(rpc, leader, batch, { signal })
      if (accepted < unsent.length) {
        log.debug({ leader, accepted, refused }, 'proposals refused by the leader')
        proposals.refused(delivery, unsent.slice(accepted))
        await pause()
      }
    } catch (error) {
      // The leader may have them all the same. Sending them again is safe, because the sessions apply each only once.
      log.debug({ leader, reason: messageOf(error) }, 'proposals not forwarded')
      await pause()
      proposals.requeue(unsent)
    } finally {
      this.#isForwarding = false
      wake()
    }
  }
}
