/**
 * Looks up which pins Kubo has of a CID, right before the cluster has it pinned. While the peers still agree on a pin, its lookup can begin
 * early: then agreeing and looking up take the time of one.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { DirectPins } from '../kubo/direct-pins.ts'
import type { Kubo } from '../kubo/kubo.ts'

export interface LookupsParts {
  readonly kubo: Pick<Kubo, 'nameOf' | 'fewPins'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

export interface Found {
  /** Names of the pins with each mode. `null` if there is none. */
  readonly recursive: string | null
  readonly direct: string | null
  /** When Kubo was asked, on the monotonic clock. */
  readonly askedMs: number
  /** How long it took to answer. */
  readonly tookMs: number
}

/** A pin that was missing this recently is not looked up again: nobody is likely to have pinned it by hand since. */
export const momentMs = 500
/** Early lookups that are kept until their pin is agreed. */
const earlyMax = 16

export class Lookups {
  readonly #parts: LookupsParts
  readonly #directPins: DirectPins
  /** The oldest first. A lookup that failed is `null`. */
  readonly #early = new Map<Cid, Promise<Found | null>>()

  constructor(parts: LookupsParts) {
    this.#parts = parts
    this.#directPins = new DirectPins(parts)
  }

  /** Begins the lookup of a CID that Kubo will probably have to pin. */
  begin(cid: Cid): void {
    const [oldest] = this.#early.keys()
    if (oldest !== undefined && this.#early.size >= earlyMax) this.forget(oldest)
    const found = this.#ask(cid, {}).catch(() => null)
    this.#early.set(cid, found)
  }

  /** Call it if this peer has Kubo pin or unpin `cid` in another way than after {@link find}. */
  forget(cid: Cid): void {
    this.#early.delete(cid)
  }

  /** @throws as `Kubo.nameOf`, or the signal's reason */
  async find(cid: Cid, { signal }: Abortable): Promise<Found> {
    const early = this.#early.get(cid)
    this.forget(cid)
    const found = early && (await unlessAborted(early, signal))
    // What was there may be about to be removed, so only what was missing counts.
    const wasMissing = found && found.recursive === null && found.direct === null
    return wasMissing && this.#parts.clock.monotonicMs() - found.askedMs <= momentMs ? found : this.#ask(cid, { signal })
  }

  async #ask(cid: Cid, options: Abortable): Promise<Found> {
    const { kubo, clock } = this.#parts
    const askedMs = clock.monotonicMs()
    const [recursive, direct] = await Promise.all([kubo.nameOf({ cid, mode: 'recursive' }, options), this.#directPins.nameOf(cid, options)])
    return { recursive, direct, askedMs, tookMs: clock.monotonicMs() - askedMs }
  }
}
