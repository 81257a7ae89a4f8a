/**
 * Limits the pins that are in flight to new holders, for repairs, drains and balances together. A pin counts until its new holders have
 * it, so a slow Kubo slows the moves down. Its size counts against the rate limit from its start, and is corrected at its end.
 */
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Wakeup } from '../../src/runtime/worker.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { fingerprint, notStarted } from '../copies/copy.ts'
import type { MeasureOptions } from '../copies/holder-sizes.ts'
import type { CopiesView } from '../copies/view.ts'
import type { Pinset } from '../state/pinset.ts'
import { type Move, type MoveLimits, MoveProgress } from './move-progress.ts'

export interface MovesParts {
  readonly pinset: Pick<Pinset, 'get' | 'list'>
  readonly view: Pick<CopiesView, 'copy'>
  /** See `sizesAtHolders`. */
  readonly measure: (pins: readonly Pin[], options: MeasureOptions) => Promise<readonly (number | null)[]>
  readonly clock: Clock
}

interface MoveOptions extends Abortable {
  readonly isBalance?: boolean
}

/** Time limit of one call to a new holder. */
const waitMs = 5_000
/** After this time without progress a pin no longer counts as in flight, because it may have no provider. */
const stalledMs = 15_000
/** The same for a large pin that has begun. On a full link Bitswap lets some pins wait, and further moves would only add to those. */
const starved = { ms: 120_000, bytes: 64 << 20 } as const

export class Moves {
  readonly progress: MoveProgress
  readonly #parts: MovesParts
  readonly #settings: MoveLimits
  readonly #running = new Set<Promise<boolean>>()
  /** Those among them that are moves of a balance. */
  #balancing = 0
  #throttledUntilMs = 0
  /** Moves whose size is being looked up. The next one waits for that. */
  #unsized = 0
  readonly #ended = new Wakeup()

  constructor(parts: MovesParts, settings: MoveLimits) {
    this.#parts = parts
    this.#settings = settings
    this.progress = new MoveProgress(parts, settings)
  }

  get running(): ReadonlySet<Promise<unknown>> {
    return this.#running
  }

  /** Returns once the limits allow another move of a balance. */
  async awaitCapacity({ signal }: Abortable): Promise<void> {
    const { clock } = this.#parts
    while (this.#running.size >= this.#settings.pinsAtOnce) await Promise.race(this.#running)
    for (;;) {
      const restMs = this.#unsized > 0 ? waitMs : Math.min(waitMs, this.#throttledUntilMs - clock.monotonicMs())
      if (restMs <= 0) return
      await sleepUnlessWoken(clock, Math.ceil(restMs), { woken: this.#ended.reset(), signal })
    }
  }

  /**
   * Waits until the limits allow another repair. That does not wait for the moves of a balance, whose peer may be off for maintenance.
   *
   * @returns `false` once the monotonic clock has reached `untilMs`
   */
  async admitsRepair({ untilMs, signal }: { readonly untilMs: number } & Abortable): Promise<boolean> {
    const { clock } = this.#parts
    for (let nowMs = clock.monotonicMs(); nowMs < untilMs; nowMs = clock.monotonicMs()) {
      const isFull = this.#unsized > 0 || this.#running.size - this.#balancing >= this.#settings.pinsAtOnce
      if (!isFull && nowMs >= this.#throttledUntilMs) return true
      const nextMs = isFull ? untilMs : Math.min(untilMs, this.#throttledUntilMs)
      await sleepUnlessWoken(clock, Math.ceil(nextMs - nowMs), { woken: this.#ended.reset(), signal })
    }
    return false
  }

  /** Counts the pin as in flight until the new holders have it, or have failed. Never rejects. @returns whether they all have it */
  trackFetch(pin: Pin, before: Pin, { signal, isBalance }: MoveOptions): Promise<boolean> {
    const added = pin.allocations.filter(id => !before.allocations.includes(id))
    const move = this.progress.begin(added)
    const fetches = Promise.all(added.map(peer => this.#fetched(peer, pin, { ...move, signal })))
    const running = Promise.all([fetches, this.#chargeSize(before, added.length, { signal })])
      .then(([copies, chargedBytes]) => {
        const isComplete = copies.every(({ isPinned }) => isPinned)
        if (isComplete) move.meter.add({ pins: 1 })
        this.#throttle(copies.reduce((sum, { bytes }) => sum + bytes, 0) - chargedBytes)
        return isComplete
      })
      // A failure of the store stops the peer.
      .catch(() => false)
      .finally(() => {
        this.#running.delete(running)
        if (isBalance) this.#balancing--
        this.progress.end(move, this.#throttledUntilMs)
        this.#ended.wake()
      })
    this.#running.add(running)
    if (isBalance) this.#balancing++
    return running
  }

  /** @returns the bytes that were charged: 0 without a limit, or if no holder knows the size */
  async #chargeSize(pin: Pin, copies: number, { signal }: Abortable): Promise<number> {
    if (this.#settings.bytesPerSecond === 0) return 0
    this.#unsized++
    const [size] = await this.#parts.measure([pin], { isExact: false, signal }).catch(() => [])
    const bytes = copies * (size ?? 0)
    this.#throttle(bytes)
    this.#unsized--
    this.#ended.wake()
    return bytes
  }

  #throttle(bytes: number): void {
    const { bytesPerSecond } = this.#settings
    if (bytesPerSecond === 0) return
    this.#throttledUntilMs = Math.max(this.#throttledUntilMs, this.#parts.clock.monotonicMs()) + (1_000 * bytes) / bytesPerSecond
  }

  /** @returns how many bytes `peer` has fetched for the pin, as far as its Kubo says */
  async #fetched(
    peer: PeerId,
    pin: Pin,
    { meter, copies, signal }: Move & Abortable
  ): Promise<{ readonly bytes: number; readonly isPinned: boolean }> {
    const { view, clock, pinset } = this.#parts
    let known = notStarted
    let progressMs = clock.monotonicMs()
    let bytes = 0
    for (;;) {
      // This fails only if `signal` aborts. The size of the pin must not stay charged then.
      const copy = await view.copy(peer, pin, { known, waitMs, signal }).catch(() => undefined)
      if (copy === undefined) return { bytes, isPinned: false }
      copies.set(peer, copy)
      const added = (copy.progress?.bytes ?? 0) - bytes
      if (added > 0) meter.add({ bytes: added })
      bytes += Math.max(0, added)
      if (copy.status !== 'pinning' && copy.status !== 'pin_queued') return { bytes, isPinned: copy.status === 'pinned' }
      const now = fingerprint(copy)
      const nowMs = clock.monotonicMs()
      // A pin that is still queued on the new holder does not count as stalled.
      if (now !== known || copy.status === 'pin_queued') progressMs = nowMs
      known = now
      const limitMs = (copy.progress?.size ?? bytes) > starved.bytes ? starved.ms : stalledMs
      if (nowMs - progressMs >= limitMs || (await pinset.get(pin.cid))?.version !== pin.version) return { bytes, isPinned: false }
    }
  }
}
