/** The pins whose blocks a member has offered. Such a pin waits until they are stored, and then has nothing to fetch. */
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid } from '../../src/types.ts'

/** Dispose of it when the write has ended or failed. */
export interface ArrivingBlocks extends Disposable {
  onStored(): void
}

interface Offer {
  readonly ended: Promise<void>
  /** On the monotonic clock. */
  storedMs?: number
}

/** After this time a pin no longer waits for the write, and Bitswap brings its blocks. */
const waitMs = 1_000
/** The pin of an older offer was refused, and a collection may have taken its blocks. */
const validMs = 10_000
const rootsMax = 2_000

export class OfferedPins {
  readonly #clock: Pick<Clock, 'sleep' | 'monotonicMs'>
  readonly #offers = new Recent<Cid, Offer>(rootsMax)

  constructor(clock: Pick<Clock, 'sleep' | 'monotonicMs'>) {
    this.#clock = clock
  }

  expect(roots: readonly Cid[]): ArrivingBlocks {
    const { promise, resolve } = Promise.withResolvers<void>()
    const offer: Offer = { ended: promise }
    for (const root of roots) this.#offers.set(root, offer)
    return { onStored: () => void (offer.storedMs = this.#clock.monotonicMs()), [Symbol.dispose]: resolve }
  }

  /** An offer counts for one attempt. @returns whether Kubo has just stored all blocks of the pin; `undefined` without an offer */
  async take(root: Cid, { signal }: Abortable): Promise<boolean | undefined> {
    const offer = this.#offers.get(root)
    if (offer === undefined) return undefined
    this.#offers.delete(root)
    if (offer.storedMs === undefined) await sleepUnlessWoken(this.#clock, waitMs, { woken: offer.ended, signal })
    return offer.storedMs !== undefined && this.#clock.monotonicMs() - offer.storedMs < validMs
  }
}
