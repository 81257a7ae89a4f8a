/**
 * Has Kubo pin several CIDs in one call, because a call costs as much as pinning blocks that are already there. Kubo pins them one after
 * the other, so one that must be fetched would delay the rest. Batches are therefore used only for content that was just uploaded
 * or offered, and while single pins have been quick.
 */

import { nextBackoff } from '../../src/runtime/backoff.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { afterMicrotasks, whenAllAbort } from '../../src/runtime/shared-step.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { NamedPin } from '../kubo/kubo-pin.ts'
import { lookupValidMs } from './lookups.ts'

export interface PinBatchesParts {
  readonly kubo: Pick<Kubo, 'hasPin' | 'pinTogether'>
  /** Called with the bytes of the pins of each call, if Kubo reports them. */
  readonly onBatchBytes: (bytes: number) => void
  readonly clock: Clock
}

interface Member {
  readonly cid: Cid
  readonly name: string
  readonly isQuiet: boolean
  /** When Kubo last reported that it lacks the pin, on the monotonic clock. */
  readonly missingMs: number
  readonly signal: AbortSignal
  readonly settle: (isPinned: boolean) => void
}

/** How long a pin waits for others to join its batch: about as long as Kubo takes to pin a few. */
const lingerMs = 20
const batchMax = 16
/** Each name in a batch needs a call of its own, so with more names than this a batch would gain nothing. */
const namesMax = 8
/** A pin that took no longer than this had nothing to fetch. */
const quickMs = 250
/** Batching begins after this many quick pins in a row. */
const quickMin = 10
/** A batch is aborted after this time, because one of its pins must be fetched. Single calls then show progress and errors. */
const batchTimeoutMs = 1_000
/**
 * Time for Kubo to notice that a batch was aborted. Until then the batch goes on. If it reached a CID that a single call has pinned
 * meanwhile, Kubo would remove that pin to make it again (see `Kubo.pin`), and then abort.
 */
export const abortGraceMs = 250
/**
 * The pause of batching after a batch has timed out, which doubles if that happens again soon. The other pins of that batch are quick by
 * themselves, so without it each dead CID of a list would stop all pins for a second.
 */
const pauseMs = { first: 2_000, max: 32_000 }

export class PinBatches {
  readonly #parts: PinBatchesParts
  readonly #pending = new Map<Cid, Member>()
  /** The names of the latest pins. */
  readonly #names = new Recent<string, true>(namesMax)
  #quickInARow = 0
  #pause = { ms: 0, untilMs: Number.NEGATIVE_INFINITY }
  /** Only one batch is in flight, because Kubo pins one CID at a time anyway. Meanwhile the next one fills. */
  #isInFlight = false
  /** The pending pins are sent as soon as no batch is in flight. */
  #isFlushDue = false
  #isLingering = false

  constructor(parts: PinBatchesParts) {
    this.#parts = parts
  }

  /** Whether the last pins had little or nothing to fetch. */
  get arePinsQuick(): boolean {
    return this.#quickInARow >= quickMin && !this.#isPaused
  }

  get #isPaused(): boolean {
    return this.#parts.clock.monotonicMs() < this.#pause.untilMs
  }

  /**
   * Whether `pin` may join a batch now. Call it once for each pin. Kubo gives all pins of a call one mode and one name, so a name that is
   * new is not worth a batch. A customer's pins without a name all have that of the prefix.
   */
  accepts({ mode, name }: NamedPin, { isOffered = false } = {}): boolean {
    const isRepeated = name === '' || this.#names.get(name) === true
    this.#names.set(name, true)
    return (this.arePinsQuick || (isOffered && !this.#isPaused)) && mode === 'recursive' && isRepeated
  }

  /** Runs the call of a single pin, and notes whether it was quick. */
  async measure(pin: () => Promise<void>): Promise<void> {
    const { clock } = this.#parts
    const startedMs = clock.monotonicMs()
    let isQuick = false
    try {
      await pin()
      isQuick = clock.monotonicMs() - startedMs <= quickMs
    } finally {
      this.#quickInARow = isQuick ? this.#quickInARow + 1 : 0
    }
  }

  /**
   * @param options.isLast send the batch without waiting for more pins
   * @returns whether Kubo has pinned it. If not, another pin of the batch may be the reason
   */
  join(member: Omit<Member, 'settle'>, { isLast }: { readonly isLast: boolean }): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    // An upload takes the place of the attempt that it has aborted.
    this.#pending.get(member.cid)?.settle(false)
    this.#pending.set(member.cid, { ...member, settle: resolve })
    if (isLast || this.#pending.size >= batchMax) afterMicrotasks(() => this.#flush())
    else if (!this.#isLingering) {
      this.#isLingering = true
      void this.#parts.clock.sleep(lingerMs).then(() => {
        this.#isLingering = false
        this.#flush()
      })
    }
    return promise
  }

  /**
   * A client begins to wait for `cid`: its batch is sent now or, since a batch shows no progress, the pin leaves it.
   * @param options.isLast no other pin is about to join
   */
  prioritize(cid: Cid, { wantsProgress, isLast = true }: { readonly wantsProgress: boolean; readonly isLast?: boolean }): void {
    const member = this.#pending.get(cid)
    if (member === undefined) return
    if (!wantsProgress) return isLast ? this.#flush() : undefined
    this.#pending.delete(cid)
    member.settle(false)
  }

  /** The pending pins leave too, because their batch would probably time out as well. */
  #pauseBatching(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    const isAgain = nowMs - this.#pause.untilMs < pauseMs.max
    const ms = isAgain ? nextBackoff(this.#pause.ms, pauseMs.max) : pauseMs.first
    this.#pause = { ms, untilMs: nowMs + ms }
    for (const { settle } of this.#pending.values()) settle(false)
    this.#pending.clear()
  }

  #flush(): void {
    this.#isFlushDue = true
    if (this.#isInFlight) return
    const members = [...this.#pending.values()].slice(0, batchMax)
    for (const { cid } of members) this.#pending.delete(cid)
    this.#isFlushDue = this.#pending.size > 0
    if (members.length > 0) void this.#send(members)
  }

  /** An aborted member still waits for the end of the call, unless all are aborted: Kubo may yet pin it, and an unpin must come later. */
  async #send(members: readonly Member[]): Promise<void> {
    const { kubo, clock, onBatchBytes } = this.#parts
    this.#isInFlight = true
    using allAborted = whenAllAbort(members)
    using end = new AbortScope([allAborted.signal])
    const timeout = clock.every(batchTimeoutMs, () => end.abort(new Error('one of the pins must be fetched')))
    let isPinned = false
    try {
      const recentMs = clock.monotonicMs() - lookupValidMs
      const isMissing = async ({ cid, missingMs }: Member) =>
        missingMs >= recentMs || !(await kubo.hasPin({ cid, mode: 'recursive' }, { signal: end.signal }))
      const stillMissing = await Promise.all(members.map(isMissing))
      // Kubo announces all pins of a call, or none.
      const missing = members.filter((_, index) => stillMissing[index])
      for (const call of Map.groupBy(missing, ({ name, isQuiet }) => `${isQuiet} ${name}`).values()) {
        const cids = call.map(({ cid }) => cid)
        const { name, isQuiet } = call[0] as Member // no group is empty
        const bytes = await kubo.pinTogether(cids, { name, isQuiet, signal: end.signal })
        if (bytes) onBatchBytes(bytes)
      }
      isPinned = true
    } catch {
      // Each pin is now tried alone, which shows its own error.
      this.#quickInARow = 0
      if (end.signal.aborted && members.some(({ signal }) => !signal.aborted)) {
        this.#pauseBatching()
        await clock.sleep(abortGraceMs)
      }
    } finally {
      timeout[Symbol.dispose]()
      this.#isInFlight = false
      for (const { settle } of members) settle(isPinned)
      if (this.#isFlushDue) this.#flush()
    }
  }
}
