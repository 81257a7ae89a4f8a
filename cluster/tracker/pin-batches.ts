/**
 * Has Kubo pin what it has not pinned yet. Only that: to pin again renames a pin that somebody made by hand, and see `Kubo.pin`. So each CID
 * is looked up right before Kubo is asked to pin it.
 *
 * Pins whose blocks are all there share a call, because a call costs as much as the pin itself. Kubo pins them one after the other, so one
 * that must be fetched would delay the rest. That is why calls are shared only if the last single pins were quick.
 *
 * A pin that nobody waits for stays for `gatherMs`, so that others can join its call. If somebody waits for it, the call starts as soon as
 * the last shared one has ended, and no other pin is about to join. If somebody watches its progress, it gets a call of its own at once,
 * because a shared call shows no progress.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid, FetchProgress } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { type NamedPin, nameInKubo } from '../kubo/kubo-pin.ts'
import type { PinNames } from '../kubo/pin-names.ts'
import { Lookups, momentMs } from './lookups.ts'
import { isName } from './records.ts'

export interface PinBatchesParts {
  readonly kubo: Pick<Kubo, 'hasPin' | 'nameOf' | 'fewPins' | 'pin' | 'pinTogether'>
  /** Finds a name that the lookups of an old Kubo leave out. */
  readonly names?: Pick<PinNames, 'nameOf'>
  /** Running pins that do not count towards `concurrentPins`. */
  readonly atRest?: () => number
  /** Called with the time in milliseconds that Kubo took to say whether it has a pin. */
  readonly onAnswer?: (ms: number) => void
  readonly clock: Clock
}

export interface PinBatchesSettings {
  /** The most pins that run at the same time. If all of them are waiting to share a call, no other can join, so the call starts. */
  readonly concurrentPins: number
}

export interface PinningOptions {
  /** Whether a pin that Kubo has of this CID was made for the cluster. */
  readonly isOurs: boolean
  /** The name that the cluster gave that pin, if it is known. A pin with another name was made by hand since. */
  readonly ownName?: string | undefined
  /**
   * Called before Kubo is asked to make a pin for the cluster. Not called if somebody has made one by hand.
   * @param direct name of a direct pin that becomes recursive; `null` if there is none
   */
  readonly record: (direct: string | null) => Promise<void>
  readonly signal: AbortSignal
  readonly onProgress: (progress: FetchProgress) => void
  /** Called again after each wait, because clients often begin to wait after the pin has started. */
  readonly awaited: () => Awaited
}

/** Who waits for a pin: `seeing` needs its progress, `blind` does not, `null` means nobody. */
export type Awaited = 'seeing' | 'blind' | null

/** How long a pin waits for others that share its call, in milliseconds: about as long as Kubo takes to pin a few. */
const gatherMs = 20
const countMax = 16
/** A pin that took no longer had nothing to fetch. */
const quickMs = 250
/** Calls are shared after this many quick pins in a row. */
const quickMin = 10
/**
 * A shared call is aborted after this time, because one of its pins must be fetched. Each pin then gets a call of its own, which shows
 * progress and errors.
 */
const batchMs = 1_000

interface Member {
  readonly cid: Cid
  /** When Kubo last said that it lacks the pin, on the monotonic clock. */
  readonly missingMs: number
  readonly signal: AbortSignal
  readonly settle: (isPinned: boolean) => void
}

export class PinBatches {
  readonly #parts: PinBatchesParts
  readonly #concurrentPins: number
  /** What Kubo has of the CIDs that it is to pin. */
  readonly lookups: Lookups
  readonly #gathered = new Map<Cid, Member>()
  /** Number of quick pins in a row. */
  #quickInARow = 0
  #running = 0
  /** Those that run, and those that are still looked up or recorded. */
  #begun = 0
  /**
   * Whether a shared call runs. Kubo pins one at a time, so a second call would only wait. Meanwhile more pins can gather for the next one.
   */
  #isCalling = false
  /** The pins that have gathered leave as soon as no shared call runs. */
  #isCallDue = false
  #isTimed = false

  constructor(parts: PinBatchesParts, { concurrentPins }: PinBatchesSettings) {
    this.#parts = parts
    this.lookups = new Lookups(parts)
    this.#concurrentPins = concurrentPins
  }

  /**
   * Pins `pin` in Kubo if it is not pinned yet. Call it once at a time for each CID.
   *
   * @returns mode and name of the pin that Kubo has now
   * @throws the errors of `Kubo.pin`, or the signal's reason
   */
  async pin(pin: NamedPin, options: PinningOptions): Promise<Pick<NamedPin, 'mode' | 'name'>> {
    this.#begun++
    try {
      return await this.#pin(pin, options)
    } finally {
      this.#begun--
    }
  }

  async #pin(pin: NamedPin, options: PinningOptions): Promise<Pick<NamedPin, 'mode' | 'name'>> {
    const { record, isOurs, ownName } = options
    const { recursive, direct, askedMs, tookMs } = await this.lookups.find(pin.cid, options)
    // It contains the root, which is all that a direct pin keeps.
    if (recursive !== null) return { mode: 'recursive', name: recursive }
    if (direct !== null && pin.mode === 'direct') return { mode: 'direct', name: direct }
    this.#parts.onAnswer?.(tookMs)
    // Kubo has one pin for each CID, so a direct one that somebody made by hand becomes recursive. It stays theirs, with its name.
    const isRenamed = !!direct && ownName !== undefined && !isName(ownName, direct)
    const isByHand = direct !== null && (!isOurs || isRenamed)
    if (!isByHand) await record(direct)
    const hidden = isByHand && direct === '' ? await this.#parts.names?.nameOf({ cid: pin.cid, mode: 'direct' }, options) : null
    const made = isByHand ? { ...pin, name: hidden ?? direct } : pin
    await this.#make(made, options, askedMs)
    return { mode: made.mode, name: nameInKubo(made.name) }
  }

  async #make(pin: NamedPin, { signal, onProgress, awaited }: PinningOptions, missingMs: number): Promise<void> {
    const { kubo } = this.#parts
    this.#running++
    try {
      // A call has one name and one mode for all its pins.
      const canShare =
        this.#quickInARow >= quickMin && awaited() !== 'seeing' && pin.mode === 'recursive' && pin.name === '' && !pin.isQuiet
      if (canShare && (await this.#withOthers({ cid: pin.cid, signal, missingMs }, awaited() !== null))) return
      signal.throwIfAborted()
      // A shared call that was aborted may have pinned it.
      if (canShare && (await kubo.hasPin(pin, { signal }))) return
      await this.#alone(pin, { signal, onProgress })
    } finally {
      this.#running--
    }
  }

  /** Call it if somebody begins to wait for `cid`. */
  hurry(cid: Cid, isBlind: boolean): void {
    const member = this.#gathered.get(cid)
    if (member === undefined) return
    if (isBlind) return this.#callTogether()
    this.#gathered.delete(cid)
    member.settle(false)
  }

  async #alone(pin: NamedPin, options: Pick<PinningOptions, 'signal' | 'onProgress'>): Promise<void> {
    const { kubo, clock } = this.#parts
    const sinceMs = clock.monotonicMs()
    let isQuick = false
    try {
      await kubo.pin(pin, options)
      isQuick = clock.monotonicMs() - sinceMs <= quickMs
    } finally {
      this.#quickInARow = isQuick ? this.#quickInARow + 1 : 0
    }
  }

  /** @returns whether Kubo has pinned it. If not, another pin of the call may be the reason */
  #withOthers(member: Omit<Member, 'settle'>, isAwaited: boolean): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    this.#gathered.set(member.cid, { ...member, settle: resolve })
    const isHurried = isAwaited && this.#running === this.#begun
    if (isHurried || this.#gathered.size >= countMax || this.#running - (this.#parts.atRest?.() ?? 0) >= this.#concurrentPins)
      this.#callTogether()
    else this.#gatherMore()
    return promise
  }

  #gatherMore(): void {
    if (this.#isTimed) return
    this.#isTimed = true
    void this.#parts.clock.sleep(gatherMs).then(() => {
      this.#isTimed = false
      this.#callTogether()
    })
  }

  #callTogether(): void {
    this.#isCallDue = true
    if (this.#isCalling) return
    const members = [...this.#gathered.values()].slice(0, countMax)
    for (const { cid } of members) this.#gathered.delete(cid)
    this.#isCallDue = this.#gathered.size > 0
    if (members.length > 0) void this.#call(members)
  }

  /**
   * Pins several CIDs in one call. A member that is aborted still waits for the end of the call, unless all are aborted: Kubo may pin it
   * until then, and what follows must come later.
   */
  async #call(members: readonly Member[]): Promise<void> {
    this.#isCalling = true
    const end = new AbortController()
    const endIfNobodyIsLeft = () => {
      if (members.every(({ signal }) => signal.aborted)) end.abort(members[0]?.signal.reason)
    }
    for (const { signal } of members) signal.addEventListener('abort', endIfNobodyIsLeft)
    endIfNobodyIsLeft()
    const { kubo, clock } = this.#parts
    const tooLong = clock.every(batchMs, () => end.abort(new Error('one of the pins must be fetched')))
    let isPinned = false
    try {
      const recentMs = clock.monotonicMs() - momentMs
      const isMissing = async ({ cid, missingMs }: Member) =>
        missingMs >= recentMs || !(await kubo.hasPin({ cid, mode: 'recursive' }, { signal: end.signal }))
      const stillMissing = await Promise.all(members.map(isMissing))
      const cids = members.filter((_, index) => stillMissing[index]).map(({ cid }) => cid)
      if (cids.length > 0) await kubo.pinTogether(cids, { signal: end.signal })
      isPinned = true
    } catch {
      // Each pin is now tried alone, which shows its own error.
      this.#quickInARow = 0
    } finally {
      tooLong[Symbol.dispose]()
      for (const { signal } of members) signal.removeEventListener('abort', endIfNobodyIsLeft)
      this.#isCalling = false
      for (const { settle } of members) settle(isPinned)
      if (this.#isCallDue) this.#callTogether()
    }
  }
}
