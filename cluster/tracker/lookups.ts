/**
 * Looks up which pins Kubo has of a CID, right before the cluster pins it. The lookup can begin while the peers still agree on the
 * pin, so that consensus and lookup overlap.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { DirectPins } from '../kubo/direct-pins.ts'
import type { Kubo, LookupOptions } from '../kubo/kubo.ts'

interface LookupsParts {
  readonly kubo: Pick<Kubo, 'nameOf' | 'fewPins'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface LookupResult {
  /** The name of the pin with each mode. `null` if there is none. */
  readonly recursive: string | null
  readonly direct: string | null
  /** When Kubo was asked, on the monotonic clock, and how long it took to answer. */
  readonly askedMs: number
  readonly tookMs: number
}

/** A pin that was missing this recently is not looked up again: a manual pin in between is unlikely. */
export const lookupValidMs = 500
/** Enough for the sets of a few members. */
const earlyMax = 256

export class Lookups {
  readonly #parts: LookupsParts
  readonly #directPins: DirectPins
  /** The oldest first. A failed lookup is `null`. */
  readonly #early = new Map<Cid, Promise<LookupResult | null>>()
  /** Recursive pins that an upload has just made, and that no operation can have removed since. */
  readonly #uploaded = new Map<Cid, LookupResult>()

  constructor(parts: LookupsParts) {
    this.#parts = parts
    this.#directPins = new DirectPins(parts)
  }

  /** Begins the lookup of a CID that Kubo will probably have to pin. */
  lookUpEarly(cid: Cid): void {
    if (this.#early.has(cid)) return
    const [oldest] = this.#early.keys()
    if (oldest !== undefined && this.#early.size >= earlyMax) this.invalidate(oldest)
    const result = this.#ask(cid, {}).catch(() => null)
    this.#early.set(cid, result)
  }

  /** Call it if this peer has Kubo pin or unpin `cid` without calling {@link find} first. */
  invalidate(cid: Cid): void {
    this.#early.delete(cid)
    this.#uploaded.delete(cid)
  }

  /** Lets the operation of an upload do without a lookup. Call {@link invalidate} once an unpin may begin. */
  noteUploaded(cid: Cid, { name, askedMs }: { readonly name: string; readonly askedMs: number }): void {
    this.#uploaded.set(cid, { recursive: name, direct: null, askedMs, tookMs: 0 })
  }

  /**
   * @param options.isLikely Kubo probably has a recursive pin, so a direct one is looked up only if it has not
   * @throws as `Kubo.nameOf`, or the signal's reason
   */
  async find(cid: Cid, { isLikely, signal }: LookupOptions): Promise<LookupResult> {
    const [early, uploaded] = [this.#early.get(cid), this.#uploaded.get(cid)]
    this.invalidate(cid)
    if (uploaded && this.#parts.clock.monotonicMs() - uploaded.askedMs <= lookupValidMs) return uploaded
    const result = early && (await unlessAborted(early, signal))
    // A pin that was there may be about to be removed, so of an early lookup only a negative result is reused.
    const wasMissing = result && result.recursive === null && result.direct === null
    if (wasMissing && this.#parts.clock.monotonicMs() - result.askedMs <= lookupValidMs) return result
    return this.#ask(cid, { isLikely, signal })
  }

  async #ask(cid: Cid, { isLikely = false, signal }: LookupOptions): Promise<LookupResult> {
    const { kubo, clock } = this.#parts
    const askedMs = clock.monotonicMs()
    const findingRecursive = kubo.nameOf({ cid, mode: 'recursive' }, { isLikely, signal })
    const needsDirect = !isLikely || (await findingRecursive) === null
    const [recursive, direct] = await Promise.all([findingRecursive, needsDirect ? this.#directPins.nameOf(cid, { signal }) : null])
    return { recursive, direct, askedMs, tookMs: clock.monotonicMs() - askedMs }
  }
}
