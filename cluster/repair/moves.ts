/**
 * Limits the pins that are in flight to new holders, for repairs, drains and balances together. A pin counts until its new holders have
 * it, so a slow Kubo slows the moves down. Its size counts against the rate limit from its start, and is corrected at its end.
 *
 * A few large pins fill the links, but a small one costs only round trips. So unless the operator has chosen the limit, fifty small pins
 * count as one.
 */

import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Wakeup } from '../../src/runtime/worker.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { fingerprint, notStarted } from '../copies/copy.ts'
import type { MeasureOptions } from '../copies/holder-sizes.ts'
import type { CopiesView } from '../copies/view.ts'
import { type Candidate, canTake } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { ExpectedSpace } from './expected-space.ts'
import { MoveBursts } from './move-bursts.ts'
import { type Move, type MoveLimits, MoveProgress } from './move-progress.ts'
import { SharedPolls } from './shared-polls.ts'

export interface MovesParts {
  readonly pinset: Pick<Pinset, 'get' | 'count'>
  readonly view: Pick<CopiesView, 'copy' | 'read'>
  readonly candidates: () => readonly Candidate[]
  readonly space: ExpectedSpace
  /** See `sizesAtHolders`. */
  readonly measure: (pins: readonly Pin[], options: MeasureOptions) => Promise<readonly (number | null)[]>
  readonly clock: Clock
}

/** What is known of a move before it begins. */
export interface MoveWeight {
  /** The size that the pin states. `null` if it is unknown. */
  readonly bytes: number | null
  /** Whether a holder may have a copy. If none has, the new one may wait for hours, and that must not hold up further moves. */
  readonly hasSource: boolean
  /** Every running holder has failed to fetch it. */
  readonly isDead?: boolean
  /** The pin has all its copies, and gets one in a better place. */
  readonly isSpreading?: boolean
}

export interface MoveOptions extends Abortable, Partial<MoveWeight> {
  readonly isBalance?: boolean
}

export const elastic = { smallBytesMax: 256 << 10, smallPerLarge: 50, pinsPerMember: 4 } as const
/** Under a rate limit, small pins begin together with up to this much of it. */
const burstMs = 1_000

/** Time limit of one call to a new holder. */
const waitMs = 5_000
/** After this time without progress a pin no longer counts as in flight, because it may have no provider. */
const stalledMs = 15_000
/** The same for a large pin that has begun. On a full link Bitswap lets some pins wait, and further moves would only add to those. */
const starved = { ms: 120_000, bytes: 64 << 20 } as const

export class Moves {
  readonly progress: MoveProgress
  readonly bursts: MoveBursts
  readonly #parts: MovesParts
  readonly #settings: MoveLimits
  readonly #running = new Set<Promise<boolean>>()
  readonly #polls: SharedPolls
  /** Of the running moves, in units of a small pin. */
  readonly #load = { repairs: 0, background: 0 }
  #throttledUntilMs = 0
  /** Moves whose size is being looked up. The next one waits for that. */
  #unsized = 0
  readonly #ended = new Wakeup()

  constructor(parts: MovesParts, settings: MoveLimits) {
    this.#parts = parts
    this.#settings = settings
    this.bursts = new MoveBursts(parts)
    this.#polls = new SharedPolls(parts)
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
   * Waits until the limits allow the first of `next`.
   *
   * @returns how many of them may begin, from the first on. 0 once the monotonic clock has reached `untilMs`
   */
  async admit(next: readonly MoveWeight[], { untilMs, signal }: { readonly untilMs: number } & Abortable): Promise<number> {
    const { clock } = this.#parts
    for (let nowMs = clock.monotonicMs(); nowMs < untilMs; nowMs = clock.monotonicMs()) {
      const fitting = this.#unsized > 0 ? 0 : this.#fitting(next)
      if (fitting > 0 && nowMs >= this.#throttledUntilMs) return fitting
      const nextMs = fitting === 0 ? untilMs : Math.min(untilMs, this.#throttledUntilMs)
      await sleepUnlessWoken(clock, Math.ceil(nextMs - nowMs), { woken: this.#ended.reset(), signal })
      // The moves of one round end one after another, and their successors should share a batch.
      if (fitting === 0 && this.isSmall(next[0] ?? {})) await clock.sleep(1, { signal })
    }
    return 0
  }

  /** Whether the pin counts as a fraction of a move. */
  isSmall({ bytes, isDead = false }: Partial<MoveWeight>): boolean {
    const { isElastic = false, bytesPerSecond } = this.#settings
    // A dead pin may come to life at its new holder, and then has any size.
    return isElastic && (isDead ? bytesPerSecond === 0 : bytes != null && bytes <= elastic.smallBytesMax)
  }

  /** Counts the pin as in flight until the new holders have it, or have failed. Never rejects. @returns whether they all have it */
  trackFetch(pin: Pin, before: Pin, options: MoveOptions): Promise<boolean> {
    const added = pin.allocations.filter(id => !before.allocations.includes(id))
    const move = this.progress.begin(added)
    const kind = this.#isBackground(options) ? 'background' : 'repairs'
    const endInBurst = this.#isInBurst(options) ? this.bursts.begin() : undefined
    const { bytes: statedBytes } = options
    const expectations = statedBytes ? added.map(peer => this.#parts.space.begin(peer, statedBytes)) : []
    const fetches = Promise.all(added.map(peer => this.#fetched(peer, pin, move, options)))
    const running = Promise.all([fetches, this.#chargeSize(before, added.length, options)])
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
        endInBurst?.()
        for (const expectation of expectations) expectation[Symbol.dispose]()
        this.#load[kind] -= this.#weightOf(options)
        this.progress.end(move, this.#throttledUntilMs)
        this.#ended.wake()
      })
    this.#running.add(running)
    this.#load[kind] += this.#weightOf(options)
    return running
  }

  #fitting(next: readonly MoveWeight[]): number {
    const { pinsAtOnce, isElastic, bytesPerSecond } = this.#settings
    const members = isElastic ? this.#parts.candidates().filter(canTake).length : 0
    const capacity = elastic.smallPerLarge * Math.max(pinsAtOnce, elastic.pinsPerMember * members)
    let load = this.#load.repairs + (this.#isBackground(next[0] ?? {}) ? this.#load.background : 0)
    let burstBytes = bytesPerSecond === 0 ? Number.POSITIVE_INFINITY : (bytesPerSecond * burstMs) / 1_000
    let allowance = this.bursts.allowance(capacity)
    let count = 0
    for (const move of next) {
      if (this.#isInBurst(move) && allowance-- <= 0) break
      load += this.#weightOf(move)
      // Any other pin is measured first, and may use up the rate for long.
      if (bytesPerSecond > 0) burstBytes -= this.isSmall(move) ? (move.bytes ?? 0) : Number.POSITIVE_INFINITY
      if (load > capacity || (count > 0 && burstBytes < 0)) break
      count++
    }
    return count
  }

  /**
   * A background move waits for all others, and must not use the slots of last-copy repairs: the peer of a balance may be off for
   * maintenance, and a pin with no copy or with all is not urgent. A limit that the operator has chosen holds for all but a balance together.
   */
  #isBackground({ isBalance = false, hasSource = true, isSpreading = false }: MoveOptions): boolean {
    return isBalance || ((!hasSource || isSpreading) && this.#settings.isElastic === true)
  }

  /** A pin without a source only waits, and costs clients nothing. */
  #isInBurst(move: Partial<MoveWeight>): boolean {
    return this.isSmall(move) && move.hasSource !== false
  }

  #weightOf(move: Partial<MoveWeight>): number {
    return this.isSmall(move) ? 1 : elastic.smallPerLarge
  }

  /** @returns the bytes that were charged: 0 without a limit, or if no holder knows the size */
  async #chargeSize(pin: Pin, copies: number, options: MoveOptions): Promise<number> {
    if (this.#settings.bytesPerSecond === 0) return 0
    this.#unsized++
    const measured = () => this.#parts.measure([pin], { isExact: false, signal: options.signal }).catch(() => [])
    const [size] = this.isSmall(options) ? [options.bytes] : await measured()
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
  async #fetched(peer: PeerId, pin: Pin, { meter, copies }: Move, options: MoveOptions): Promise<Fetched> {
    const { view, clock, pinset } = this.#parts
    const { hasSource = true, signal } = options
    const isSmall = this.isSmall(options)
    // A long poll would put a pin without a source in front of the others.
    const isShared = isSmall || !hasSource
    let known = notStarted
    let progressMs = clock.monotonicMs()
    let checkedMs = progressMs
    let bytes = 0
    for (;;) {
      const polled = isShared ? this.#polls.next(peer, pin, { signal }) : view.copy(peer, pin, { known, waitMs, signal })
      // This fails only if `signal` aborts. The size of the pin must not stay charged then.
      const copy = await polled.catch(() => undefined)
      if (copy === undefined) return { bytes, isPinned: false }
      copies.set(peer, copy)
      // A shared poll has no figures for a copy that is complete.
      const added = (copy.progress?.bytes ?? (isSmall && copy.status === 'pinned' ? options.bytes : null) ?? 0) - bytes
      if (added > 0) meter.add({ bytes: added })
      bytes += Math.max(0, added)
      if (copy.status !== 'pinning' && copy.status !== 'pin_queued') return { bytes, isPinned: copy.status === 'pinned' }
      const now = fingerprint(copy)
      const nowMs = clock.monotonicMs()
      // A pin that is still queued on the new holder does not count as stalled, if there is a copy to fetch.
      if (now !== known || (copy.status === 'pin_queued' && hasSource)) progressMs = nowMs
      known = now
      const limitMs = (copy.progress?.size ?? bytes) > starved.bytes ? starved.ms : stalledMs
      if (nowMs - progressMs >= limitMs) return { bytes, isPinned: false }
      if (isShared && nowMs - checkedMs < waitMs) continue
      checkedMs = nowMs
      if ((await pinset.get(pin.cid))?.version !== pin.version) return { bytes, isPinned: false }
    }
  }
}

interface Fetched {
  readonly bytes: number
  readonly isPinned: boolean
}
