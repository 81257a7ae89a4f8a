/**
 * Finds the copies that this peer should have and lacks, or has and should not.
 *
 * **The fault.** Normally each change of the pinset starts an operation at once. That alone loses work: the peer restarts with operations
 * under way, an import of a million pins does not fit into memory, or Kubo loses pins with its disk or through a `pin rm` by hand. Nothing
 * would ever mention those pins again. So the reconciler compares three lists: the *wanted pins*, which the cluster has allocated to this
 * peer; the *records*, in which this peer notes what it last saw of each copy; and *Kubo's pins*. A missing copy gets a pin operation, and
 * an unwanted copy of ours an unpin. Manual pins stay.
 *
 * **The passes.** Only a sweep and the removal check ask Kubo. The others trust the records, and stop at a cursor when the memory is full.
 *
 * | pass | runs | reads | state |
 * |---|---|---|---|
 * | sweep | at the start, periodically and on request | all three lists | `#hasSwept`, `#comparedMs` |
 * | refill | while operations were left out of memory | wanted pins and records | `#isBehind`, `#refillCursor`, `#needsAnotherPass` |
 * | unpin pass | while pins fill the memory and unpins were left out | the same, for unpins only | `#needsUnpinPass`, `#unpinPass` |
 * | retry pass | when there is no other backlog | records that failed before the last sweep | `#needsRetryPass`, `#retryPass` |
 * | removal check | between sweeps | Kubo's pins and the records | `#spotCursor` |
 *
 * Retries have their own cursor and a small part of the memory because a dead pin takes minutes. Otherwise each sweep would fill the memory
 * with the same dead pins, and never reach the others. Sweeps and removal checks take time for each pin, so they get rarer as Kubo grows.
 *
 * **Invariants.**
 *
 * - If `isPartial` is false, every wanted pin has a copy or an operation in memory. Status lists rely on that, and show a pin without an
 *   operation as pinned. So whatever leaves a pin without its operation calls `drop`, `fallBehind` or `onEvicted`.
 * - Only a whole pass that has left nothing out clears `#isBehind`. A `#needs…Pass` flag is cleared when its pass begins, and set whenever
 *   something is left out, since that CID may lie before the cursor. The numbers in `backlog` are estimates.
 * - Lists go stale while they are read. So no operation starts from a list: {@link Reconciler.reconcile} reads that CID again.
 * - While a CID has an operation (`isBusy`), the passes skip it, and leave its record alone.
 * - Each sweep has a *generation*, and operations from then on write a higher one into their records. A record that Kubo's list lacks
 *   counts as gone only if its generation is older, because a newer one may describe a pin that Kubo made after it began the list.
 * - A removed pin whose content the trash holds gets one unpin operation, which keeps the copy and marks its record as held. The passes
 *   then ignore that copy until the hold ends.
 *
 * **An example.** The peer holds 30,000 pins, and Kubo comes back with an empty disk. Its return requests a sweep. Kubo lists nothing, so
 * the sweep marks each record as not pinned. The first 5,000 get operations, which fills the half of the memory that passes may use. The
 * rest are only counted, and `#isBehind` is set. As fetches end, refills start operations until the memory is full again, each from the
 * cursor of the last. Meanwhile an import fills the other half, and one of its pins does not fit and sorts before the cursor: `drop` sets
 * `#needsAnotherPass`. So at the end of the list the refill starts over, finds that pin, reaches the end with nothing left out, and clears
 * `#isBehind`.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { type Pause, Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { ListedPins } from './listed-pins.ts'
import type { History } from './operation.ts'
import { type CopyRecord, hasMode, isCancelled, isHeldCopy, isSameRecord, meets, type Records } from './records.ts'
import type { Wanted, WantedVersion } from './tracker-api.ts'

export interface ReconcilerParts {
  readonly kubo: Pick<Kubo, 'hasPin' | 'pins'>
  readonly records: Records
  readonly wanted: (options: { after?: Cid | undefined }) => AsyncIterable<WantedVersion>
  readonly wantedPin: (cid: Cid) => Promise<Wanted | undefined>
  /** The CIDs that the trash holds, in the same order. */
  readonly held: (options: { after?: Cid | undefined }) => AsyncIterable<Cid>
  readonly isHeld: (cid: Cid) => Promise<boolean>
  /** Whether an operation owns the record of `cid`. Such CIDs are skipped. */
  readonly isBusy: (cid: Cid) => boolean
  /** Whether Kubo may still complete an interrupted pin of `cid`, so that its unpin will be repeated. */
  readonly isInterrupted: (cid: Cid) => boolean
  /** Whether Kubo answers, and there is a record for each of its pins. */
  readonly isReady: () => boolean
  /** Whether another operation fits into memory; without `kind`, whatever it is. */
  readonly hasCapacity: (kind?: Finding['difference']) => boolean
  /** Starts an operation. `pin` is `null` to unpin. */
  readonly schedule: (cid: Cid, pin: Wanted | null, history: History) => void
  readonly onUnreachable: (reason: string) => void
  readonly emit: (topic: string, text: string) => void
  readonly clock: Clock
  readonly log: Log
}

export interface ReconcilerSettings {
  /** Time between two sweeps. */
  readonly recoverIntervalMs: number
  /** The operator has chosen that time, so it holds for any number of pins. */
  readonly isIntervalChosen?: boolean | undefined
  /** Whether wanted pins that Kubo already has become ours, and may be removed later. */
  readonly takesOver: boolean
  /** Time between two lists of the removal check. The default notices a removed pin within a minute. For tests. */
  readonly listIntervalMs?: number | undefined
}

/** What the merge has found for one CID. */
interface Finding {
  readonly cid: Cid
  /** A correction, which is written only if the record is still `before`. `null` deletes it. */
  readonly change?: { readonly before: CopyRecord; readonly after: CopyRecord | null }
  /**
   * `pins`: a wanted pin that Kubo lacks. `unpins`: a copy of ours that is no longer wanted. `failures`: one of these that has failed since
   * the last sweep began. `retries`: a missing pin that had failed before that.
   * `obsolete`: a failed pin that is no longer wanted; only in a refill.
   */
  readonly difference?: 'pins' | 'unpins' | 'failures' | 'retries' | 'obsolete'
}

const modes = ['recursive', 'direct'] as const
/** Time until the next sweep if one has failed. */
const retryMs = 10_000
/** Records that a sweep writes at once. */
const batchMax = 500
/** Time between two spot checks. One missing pin is enough to notice an emptied repository. */
const spotCheckMs = 5_000
const lookupMs = 10_000
/** Records that one spot check reads while it searches for a wanted pin. Kubo may have many other pins. */
const spotRecordsMax = 1_000
/**
 * Up to this many pins in Kubo, sweeps and the lists of the removal check keep their intervals. Beyond, these grow in proportion. Above
 * the first number a list would be almost as rare as a sweep, which finds the same, so there is none.
 */
export const cheapChecks = { sweepPinsMax: 100_000, listPinsMax: 10_000 } as const
/** If more pins were removed, a sweep is cheaper than a lookup for each. */
const removedMax = 100
/** CIDs that wait for a review. A refill finds the others. */
const reviewsMax = 5_000
/** Reviews that read at the same time. */
const reviewsAtOnce = 16

/** Monotonic times of the next sweep: when it is due anyway, and when a requested one may begin. */
interface NextSweep {
  dueMs: number
  earliestMs: number
  /** When failed pins get their next turn without a sweep. */
  retriesMs: number
}

type RecordEntry = readonly [cid: Uint8Array, CopyRecord]

interface Sweep {
  /** Records with a higher one were written after Kubo was asked for its pins. */
  readonly generation: number
  readonly listed: ListedPins
}

export class Reconciler {
  /** Operations that are not in memory. Estimates: a CID that changes several times during a pass is counted each time. */
  readonly backlog = { pins: 0, unpins: 0, failures: 0 }
  readonly #parts: ReconcilerParts
  readonly #settings: ReconcilerSettings
  readonly #wakeup = new Wakeup()
  /** CIDs that {@link reconcile} is reading, each with its latest read. One is removed if an operation for it is dropped meanwhile. */
  readonly #reconciling = new Map<Cid, Promise<unknown>>()
  readonly #reviews = new Set<Cid>()
  readonly #reviewWakeup = new Wakeup()
  /** True at first, because nothing is known before the first sweep. */
  #isBehind = true
  /** The pass over the backlog continues after this CID. */
  #refillCursor: Cid | null = null
  /** Whether the present pass may have missed an operation, so that another must follow. */
  #needsAnotherPass = false
  #droppedDuringSweep = { pins: 0, unpins: 0, failures: 0 }
  /** Retries that the last sweep has left out, minus those scheduled since. Negative while a sweep schedules what `backlog` still counts. */
  #retriesLeft = 0
  /** Whether a retry was left out since the last retry pass began. */
  #needsRetryPass = false
  #retryPass: { after?: Cid } | null = null
  /** Whether an unpin was left out since the last pass for unpins began. */
  #needsUnpinPass = false
  #unpinPass: { after?: Cid } | null = null
  #hasForgottenUnpins = false
  #isSweepRequested = false
  #hasSwept = false
  #isCounting = false
  /** The number of pins in the last list of Kubo. */
  #kuboPins = 0
  #comparedMs = Number.NEGATIVE_INFINITY
  #spotCursor: Uint8Array | undefined

  constructor(parts: ReconcilerParts, settings: ReconcilerSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Whether a sweep has completed. From then on there is a record for each pin that Kubo had at the last sweep. */
  get hasSwept(): boolean {
    return this.#hasSwept
  }

  /** When the last complete comparison with all of Kubo's pins began, on the monotonic clock. */
  get comparedMs(): number {
    return this.#comparedMs
  }

  /** Whether {@link backlog} may lack many pins: a sweep is counting them, or is about to. */
  get isCounting(): boolean {
    return this.#isCounting || !this.#hasSwept || (this.#isBehind && this.backlog.pins + this.backlog.unpins === 0)
  }

  /** The failed operations that are not in memory. */
  get evictedFailures(): number {
    return Math.max(0, this.backlog.failures + this.#retriesLeft)
  }

  /** Whether there may be pins or unpins that are not in memory. */
  get isBehind(): boolean {
    return this.#isBehind || this.#hasRetries
  }

  /** Like {@link isBehind}, but without the failed pins, which their records name. */
  get hasBacklog(): boolean {
    return this.#isBehind
  }

  get #hasRetries(): boolean {
    return this.#needsRetryPass || this.#retryPass !== null
  }

  /** Like {@link isBehind}, but also counts evicted failures. If it is false, every wanted pin without an operation counts as pinned. */
  get isPartial(): boolean {
    return this.isBehind || this.backlog.failures > 0
  }

  /** Call it if an operation did not fit into memory. A refill finds it later. */
  drop(cid: Cid, kind: 'pin' | 'unpin'): void {
    this.#reconciling.delete(cid)
    this.fallBehind()
    this.#needsUnpinPass ||= kind === 'unpin'
    this.backlog[`${kind}s`]++
    this.#droppedDuringSweep[`${kind}s`]++
  }

  /** Call it if wanted pins have changed without an operation for each. The reconciler is behind until a later pass has ended. */
  fallBehind(): void {
    this.#isBehind = true
    this.#needsAnotherPass = true
  }

  /** Call it if a failed operation is evicted from memory. The next sweep retries it. */
  onEvicted(): void {
    this.backlog.failures++
    this.#droppedDuringSweep.failures++
  }

  /** Call it if a CID whose failure was evicted has an operation again, or is no longer wanted. */
  onReadmitted(): void {
    // A CID may be reported twice, or without having been counted. So only a pass can tell that no failure is left.
    if (this.backlog.failures > 0 && --this.backlog.failures === 0) this.#leaveToRefill()
  }

  /** Call it if an unpin has to be repeated, and cannot be remembered. It is found when failed pins next get their turn. */
  onUnpinForgotten(): void {
    this.#hasForgottenUnpins = true
  }

  requestSweep(): void {
    this.#isSweepRequested = true
    this.#wakeup.wake()
  }

  /** Call it if many records are known to be wrong. No earlier comparison vouches for them until the sweep, which may have to wait. */
  distrustRecords(): void {
    this.#comparedMs = Number.NEGATIVE_INFINITY
    this.requestSweep()
  }

  /** Call it if operations may fit into memory again. */
  wake(): void {
    if (this.isBehind) this.#wakeup.wake()
  }

  /** Has `cid` reconciled soon. Returns at once. */
  review(cid: Cid): void {
    if (this.#reviews.size < reviewsMax) this.#reviews.add(cid)
    else this.#leaveToRefill()
    this.#reviewWakeup.wake()
  }

  /** Works off the calls of {@link review}, which wakes it. */
  readonly reviewWorker: Worker = { name: 'reviews', intervalMs: 3_600_000, wakeup: this.#reviewWakeup, work: () => this.#reviewSome() }

  async #reviewSome(): Promise<Pause | undefined> {
    const cids = [...this.#reviews.values().take(reviewsAtOnce)]
    if (cids.length === 0) return undefined
    for (const cid of cids) this.#reviews.delete(cid)
    if (this.#parts.hasCapacity()) await Promise.all(cids.map(cid => this.reconcile(cid)))
    else this.#leaveToRefill()
    return 'none'
  }

  #leaveToRefill(): void {
    this.fallBehind()
    this.wake()
  }

  /** Reads the wanted pin and the record of `cid`, and starts the operation that is needed, if any. */
  async reconcile(cid: Cid): Promise<void> {
    const { wantedPin, records, isHeld, isBusy, schedule } = this.#parts
    const reading = Promise.all([wantedPin(cid), records.get(cid), isHeld(cid)])
    this.#reconciling.set(cid, reading)
    const [pin, record, isInHold] = await reading
    // A later call decides, because the hold may have ended since this one has read it.
    if ((this.#reconciling.get(cid) ?? reading) !== reading) return
    // An operation has started meanwhile, or was dropped. In the second case the next pass finds it.
    if (!this.#reconciling.delete(cid) || isBusy(cid)) return
    if (pin === undefined && isInHold && record && isHeldCopy(record)) return
    if (pin ? record && meets(record, pin) : !(record?.isOurs && record.isPinned)) return
    // The error of a damaged copy whose hold has ended is about its blocks. Until that copy is gone, Kubo may be unable to remove any block.
    const isReleased = pin === undefined && record?.isDamaged && isHeldCopy(record)
    if (records.hasFailed(record) && !isReleased) {
      // It waits for the next sweep. Until then the count of failures is all that keeps it from being listed as pinned.
      if (pin && this.backlog.failures === 0) this.onEvicted()
      return
    }
    if (pin && record && isCancelled(record))
      return schedule(cid, pin, record.version >= pin.version ? { error: record.error, errorCode: 'cancelled' } : {})
    // The error in a record belongs to this operation only if that has not succeeded. If Kubo has a wanted pin, the error is about its blocks
    // or about an earlier unpin. A copy that was lost or interrupted has no error, and must not wait among the retries of dead pins.
    const isFailure = record !== undefined && record.error !== '' && !record.isDamaged && record.isPinned === (pin === undefined)
    schedule(cid, pin ?? null, isFailure ? { error: record.error, errorCode: record.errorCode, attempts: record.attempts ?? 1 } : {})
  }

  /** Call it if Kubo lacks a pin that its record says it has. */
  async markLost(cid: Cid): Promise<void> {
    const { records, isBusy, clock, log } = this.#parts
    let isMarked = false
    await records.update([cid], (_, now) => {
      // An operation may have started since Kubo was asked.
      if (!now?.isPinned || isBusy(cid)) return undefined
      isMarked = true
      return { ...now, isPinned: false, isDamaged: false, timestamp: clock.wallMs(), error: '' }
    })
    if (!isMarked) return
    log.warn({ cid }, 'pin is gone from kubo')
    this.#parts.emit('pins lost', `${cid} was missing in Kubo, and is pinned again`)
    await this.reconcile(cid)
  }

  readonly sweepWorker: Worker<NextSweep> = {
    name: 'reconciler',
    intervalMs: retryMs,
    wakeup: this.#wakeup,
    setUp: async () => {
      await this.#parts.records.start()
      return { dueMs: Number.NEGATIVE_INFINITY, earliestMs: Number.NEGATIVE_INFINITY, retriesMs: Number.POSITIVE_INFINITY }
    },
    work: (signal, next) => this.#sweepAndRefill(next, signal)
  }

  async #sweepAndRefill(next: NextSweep, signal: AbortSignal): Promise<Pause> {
    const { records, clock, hasCapacity } = this.#parts
    const { recoverIntervalMs, isIntervalChosen } = this.#settings
    const isFirstRun = next.dueMs === Number.NEGATIVE_INFINITY
    // The first sweep can take minutes, in which a restarted peer would seem to have no copies.
    if (isFirstRun) await records.count(signal)
    const startMs = clock.monotonicMs()
    if (startMs >= next.dueMs || (this.#isSweepRequested && startMs >= next.earliestMs)) {
      this.#isSweepRequested = false
      const isDone = await this.#succeeds(this.#sweep(signal), signal)
      if (isDone) this.#comparedMs = Math.max(this.#comparedMs, startMs)
      const endMs = clock.monotonicMs()
      // Kubo rests at least as long as a sweep took, however often sweeps are requested.
      next.earliestMs = endMs + (endMs - startMs)
      const intervalMs = recoverIntervalMs * (isIntervalChosen ? 1 : Math.max(1, this.#kuboPins / cheapChecks.sweepPinsMax))
      next.dueMs = isDone ? endMs + intervalMs : Math.max(next.earliestMs, endMs + Math.min(recoverIntervalMs, retryMs))
      next.retriesMs = endMs + recoverIntervalMs
    } else if (startMs >= next.retriesMs) {
      await this.#renewRetries()
      next.retriesMs = startMs + recoverIntervalMs
    }
    // An operation may be dropped during a refill. If none is running afterwards, nothing else would start the next refill.
    while (this.#isBehind ? hasCapacity() : this.#hasRetries && hasCapacity('retries'))
      if (!(await this.#succeeds(this.#isBehind ? this.#refill(signal) : this.#retry(signal), signal))) break
    while ((this.#needsUnpinPass || this.#unpinPass) && hasCapacity('unpins') && (!this.#isBehind || !hasCapacity()))
      if (!(await this.#succeeds(this.#refillUnpins(signal), signal))) break
    const sweepMs = this.#isSweepRequested ? Math.min(next.dueMs, next.earliestMs) : next.dueMs
    return Math.max(0, Math.min(sweepMs, next.retriesMs) - clock.monotonicMs())
  }

  /** Gives evicted failures and forgotten unpins another turn, as a sweep does. So they need not wait for the rarer sweeps of a large Kubo. */
  async #renewRetries(): Promise<void> {
    if (this.#hasForgottenUnpins) this.fallBehind()
    this.#hasForgottenUnpins = false
    if (this.backlog.failures === 0) return
    await this.#parts.records.nextSweep()
    this.#retriesLeft += this.backlog.failures
    this.backlog.failures = 0
    this.#needsRetryPass = true
  }

  /** Looks up one pin every few seconds, and lists all of Kubo's pins about once a minute. */
  readonly removalWorker: Worker<{ endMs: number }> = {
    name: 'removals',
    intervalMs: spotCheckMs,
    isDelayed: true,
    setUp: () => ({ endMs: this.#parts.clock.monotonicMs() }),
    work: (signal, listing) => this.#checkForRemovals(listing, signal)
  }

  get #listIntervalMs(): number {
    if (this.#kuboPins > cheapChecks.sweepPinsMax) return Number.POSITIVE_INFINITY
    return (this.#settings.listIntervalMs ?? 45_000) * Math.max(1, this.#kuboPins / cheapChecks.listPinsMax)
  }

  async #checkForRemovals(listing: { endMs: number }, signal: AbortSignal): Promise<void> {
    const { clock, log, isReady, onUnreachable } = this.#parts
    if (!isReady()) return
    const startMs = clock.monotonicMs()
    try {
      if (startMs < listing.endMs + this.#listIntervalMs) await this.#spotCheck(signal)
      else {
        const { pins, isComplete } = await this.#findRemoved(signal)
        this.#kuboPins = pins
        if (isComplete) this.#comparedMs = Math.max(this.#comparedMs, startMs)
        else this.distrustRecords()
        listing.endMs = clock.monotonicMs()
      }
    } catch (error) {
      signal.throwIfAborted()
      if (isFault(error, 'kubo_unreachable') || isFault(error, 'timeout')) onUnreachable(error.message)
      else log.warn({ reason: messageOf(error) }, 'looking for removed pins failed')
    }
  }

  async #succeeds(work: Promise<void>, signal: AbortSignal): Promise<boolean> {
    try {
      await work
      return true
    } catch (error) {
      signal.throwIfAborted()
      if (isFault(error, 'kubo_unreachable')) this.#parts.onUnreachable(error.message)
      else this.#parts.log.warn({ reason: messageOf(error) }, 'reconciliation with kubo failed')
      return false
    }
  }

  /** @throws if Kubo's list is incomplete. Nothing is concluded from it then */
  async #sweep(signal: AbortSignal): Promise<void> {
    const { kubo, records, isBusy, hasCapacity } = this.#parts
    const generation = await records.nextSweep()
    const sweep = { generation, listed: new ListedPins() }
    for (const mode of modes) await this.#recordKuboPins(mode, sweep, signal)
    this.#kuboPins = sweep.listed.size
    // If the merge fails, a refill makes the whole pass.
    this.#refillCursor = null
    this.#needsAnotherPass = false
    this.#droppedDuringSweep = { pins: 0, unpins: 0, failures: 0 }
    // The old backlog is reported until the sweep has seen everything.
    const counted = { pins: 0, unpins: 0, failures: 0, retries: 0, obsolete: 0 }
    for await (const findings of batches(this.#merge({ sweep, signal }), batchMax)) {
      // Kubo may end its list early and without an error while it shuts down. A copy whose record is deleted would stay for good.
      for (const { cid, change } of findings)
        if (change?.after === null && change.before.isOurs && change.before.isPinned)
          if (await kubo.hasPin({ cid, mode: change.before.mode }, { signal }))
            await records.update([cid], (_, now) => (now && now.generation < generation ? { ...now, generation } : undefined))
      await this.#correct(findings)
      for (const { cid, difference } of findings) {
        if (difference === undefined || isBusy(cid)) continue
        if (difference === 'pins' && this.backlog.pins === 0) this.#isCounting = true
        if (difference === 'failures' || !hasCapacity(difference)) counted[difference]++
        else {
          if (difference === 'retries') this.#retriesLeft--
          await this.reconcile(cid)
        }
      }
      // The rest of the merge may take minutes.
      this.#isBehind ||= counted.pins > 0
      if (counted.failures > 0) this.backlog.failures ||= 1
      this.#needsRetryPass ||= counted.retries > 0
    }
    this.#hasSwept = true
    this.#isCounting = false
    this.#isBehind = this.#needsAnotherPass || counted.pins + counted.unpins > 0
    this.backlog.pins = counted.pins + this.#droppedDuringSweep.pins
    this.backlog.unpins = counted.unpins + this.#droppedDuringSweep.unpins
    // Failures that were evicted during the sweep stay counted, because the merge may have read their records before that.
    this.backlog.failures = counted.failures + this.#droppedDuringSweep.failures
    this.#retriesLeft = counted.retries
    this.#needsUnpinPass ||= counted.unpins > 0
  }

  /** Continues the pass over the backlog until memory is full again. */
  async #refill(signal: AbortSignal): Promise<void> {
    const { isBusy, hasCapacity } = this.#parts
    if (this.#refillCursor === null) this.#needsAnotherPass = false
    for await (const finding of this.#merge({ after: this.#refillCursor ?? undefined, signal })) {
      const { cid, difference } = finding
      await this.#correct([finding])
      if (difference === undefined || isBusy(cid)) continue
      if (difference === 'failures') {
        // Failed operations are retried once after each sweep, not by a refill. But they have to be counted.
        if (this.backlog.failures === 0) await this.reconcile(cid)
        continue
      }
      if (difference === 'retries') {
        this.#needsRetryPass = true
        continue
      }
      if (difference === 'obsolete') {
        this.onReadmitted()
        continue
      }
      this.backlog[difference] = Math.max(0, this.backlog[difference] - 1)
      await this.reconcile(cid)
      if (hasCapacity()) continue
      this.#refillCursor = cid
      return
    }
    this.#refillCursor = null
    this.#isBehind = this.#needsAnotherPass
    if (!this.#isBehind) Object.assign(this.backlog, { pins: 0, unpins: 0 })
  }

  /** A refill stops while pins fill the memory, which an import can do for days. This pass finds the unpins meanwhile. */
  async #refillUnpins(signal: AbortSignal): Promise<void> {
    const { isBusy, hasCapacity } = this.#parts
    if (this.#unpinPass === null) this.#needsUnpinPass = false
    const pass = (this.#unpinPass ??= {})
    if (this.#isBehind)
      for await (const { cid, difference } of this.#merge({ after: pass.after, signal })) {
        if (difference !== 'unpins' || isBusy(cid)) continue
        this.backlog.unpins = Math.max(0, this.backlog.unpins - 1)
        await this.reconcile(cid)
        pass.after = cid
        if (!hasCapacity('unpins')) return
      }
    this.#unpinPass = null
    if (!this.#needsUnpinPass) this.backlog.unpins = 0
  }

  /** Continues the retry pass until its share of the memory is full. A sweep does not move its cursor, so every pin gets a turn. */
  async #retry(signal: AbortSignal): Promise<void> {
    const { records, isBusy, hasCapacity } = this.#parts
    if (this.#retryPass === null) this.#needsRetryPass = false
    const pass = (this.#retryPass ??= {})
    for await (const [cid, record] of records.failures(pass)) {
      signal.throwIfAborted()
      if (records.hasFailed(record) || isBusy(cid)) continue
      this.#retriesLeft--
      await this.reconcile(cid)
      pass.after = cid
      if (!hasCapacity('retries')) return
    }
    this.#retryPass = null
    if (!this.#needsRetryPass) this.#retriesLeft = Math.min(0, this.#retriesLeft)
  }

  /** Lists Kubo's pins of one mode, and writes the records that say something else. */
  async #recordKuboPins(mode: PinMode, { generation, listed }: Sweep, signal: AbortSignal): Promise<void> {
    const { kubo, records, isBusy, clock } = this.#parts
    // STORED(0.2.0): its records have no names, so the first sweep adds them.
    const names = this.#hasSwept ? undefined : new Map<Cid, string>()
    for await (const cids of batches(kubo.pins(mode, { names, signal }), batchMax)) {
      for (const bytes of cids.map(cidBytes)) listed.add(bytes)
      await records.update(cids, (cid, now) => {
        // An operation has written the record since Kubo made the list, or is about to.
        if ((now && now.generation > generation) || isBusy(cid)) return undefined
        // Almost all records are of this kind, and comparing their bytes would take a tenth of the sweep.
        if (now?.isPinned && now.mode === mode && now.error === '' && now.name !== undefined) return undefined
        const timestamp = now?.isPinned && (now.mode === mode || !now.isOurs) ? now.timestamp : clock.wallMs()
        // A damaged copy stays damaged, because Kubo lists pins even if their blocks are missing.
        const { isDamaged = false, error = '', version = 0, name = names?.get(cid), heldBytes } = now ?? {}
        // The cluster never makes a direct pin recursive without an operation, so that was done by hand.
        const isOurs = (now?.isOurs ?? false) && !(now?.isPinned && now.mode === 'direct' && mode === 'recursive')
        // Without its error, only the merge finds a pin that Kubo has in another mode.
        if (error !== '' && !isDamaged) this.#isBehind = true
        const failure = { isDamaged, error: isDamaged ? error : '', errorCode: now?.errorCode }
        const found: CopyRecord = { isOurs, isPinned: true, mode, version, generation, timestamp, name, heldBytes, ...failure }
        return now && isSameRecord(now, { ...found, generation: now.generation }) ? undefined : found
      })
      names?.clear()
    }
  }

  /**
   * Merges snapshots of the records, the wanted pins and the held CIDs.
   *
   * @param options.sweep older records that its list lacks are pins that Kubo no longer has. Without it, all are trusted
   */
  async *#merge({ after, sweep, signal }: { after?: Cid | undefined; sweep?: Sweep; signal: AbortSignal }): AsyncIterable<Finding> {
    const records = this.#parts.records.all({ after: after && cidBytes(after) })[Symbol.asyncIterator]()
    const held = new SortedCids(this.#parts.held({ after }))
    const unwanted = async (entry: RecordEntry) => {
      const [key, record] = entry
      return !isGoneFromKubo(entry, sweep) && isHeldCopy(record) && (await held.has(key)) ? [] : this.#unwanted(entry, sweep)
    }
    try {
      let next = await records.next()
      for await (const pin of this.#parts.wanted({ after })) {
        signal.throwIfAborted()
        const key = cidBytes(pin.cid)
        for (; !next.done && Buffer.compare(next.value[0], key) < 0; next = await records.next()) yield* await unwanted(next.value)
        const entry = !next.done && Buffer.compare(next.value[0], key) === 0 ? next.value : undefined
        if (entry) next = await records.next()
        const finding = this.#wanted(pin, entry, sweep)
        if (finding) yield finding
      }
      for (; !next.done; next = await records.next()) yield* await unwanted(next.value)
    } finally {
      await Promise.all([records.return?.(), held.close()])
    }
  }

  *#unwanted([key, before]: RecordEntry, sweep: Sweep | undefined): Iterable<Finding> {
    const hasFailed = this.#parts.records.hasFailed(before)
    if (isGoneFromKubo([key, before], sweep)) yield { cid: cidFromBytes(key), change: { before, after: null } }
    else if (before.isOurs && before.isPinned) yield { cid: cidFromBytes(key), difference: hasFailed ? 'failures' : 'unpins' }
    else if (hasFailed ? sweep === undefined : before.version > 0) {
      const change = { before, after: { ...before, version: 0, error: '' } }
      yield { cid: cidFromBytes(key), change, ...(hasFailed && { difference: 'obsolete' }) }
    }
  }

  #wanted(pin: WantedVersion, entry: RecordEntry | undefined, sweep: Sweep | undefined): Finding | undefined {
    const { cid, version } = pin
    if (this.#parts.isBusy(cid)) return undefined
    const before = entry?.[1]
    if (entry && before?.isPinned && isGoneFromKubo(entry, sweep))
      return { cid, change: { before, after: { ...before, isPinned: false } }, difference: 'pins' }
    if (before && meets(before, pin)) return undefined
    const wasListed = sweep !== undefined && before !== undefined && before.generation <= sweep.generation
    // Kubo already has the pin, made by hand or by another cluster. It stays if this cluster removes the pin, except with `takesOver`.
    if (wasListed && !before.isOurs && !before.isDamaged && hasMode(before, pin.mode))
      return { cid, change: { before, after: { ...before, isOurs: this.#settings.takesOver, version } } }
    return { cid, difference: this.#parts.records.hasFailed(before) ? 'failures' : isFailedFetch(before) ? 'retries' : 'pins' }
  }

  /** Writes the corrections of records that have not changed since the merge read them. Call it before {@link reconcile} reads them. */
  async #correct(findings: readonly Finding[]): Promise<void> {
    const changes = new Map(findings.flatMap(({ cid, change }) => (change ? [[cid, change] as const] : [])))
    await this.#parts.records.update([...changes.keys()], (cid, now) => {
      const change = changes.get(cid)
      if (change === undefined || now === undefined || this.#parts.isBusy(cid)) return undefined
      // Without its record, a pin that Kubo completes late would count as manual, and stay for good.
      if (change.after === null && this.#parts.isInterrupted(cid)) return undefined
      return now.generation === change.before.generation && now.version === change.before.version ? change.after : undefined
    })
  }

  /** Looks up the next wanted pin. If Kubo lacks it, it may lack others too. */
  async #spotCheck(signal: AbortSignal): Promise<void> {
    let count = 0
    for await (const [key, record] of this.#parts.records.all({ after: this.#spotCursor })) {
      this.#spotCursor = key
      if (++count === spotRecordsMax) return
      if (!isWantedCopy(record)) continue
      if (await this.#isRemoved(cidFromBytes(key), record, signal)) this.requestSweep()
      return
    }
    this.#spotCursor = undefined
  }

  /**
   * Lists all pins of Kubo, and looks up the wanted ones that are not in the list.
   *
   * @returns how many pins Kubo has, and whether all removed ones were marked: only a sweep can handle many
   */
  async #findRemoved(signal: AbortSignal): Promise<{ pins: number; isComplete: boolean }> {
    const { kubo, records, clock } = this.#parts
    const startMs = clock.wallMs()
    const listed = new ListedPins()
    for (const mode of modes) for await (const cid of kubo.pins(mode, { signal })) listed.add(cidBytes(cid))
    let removed = 0
    for await (const [key, record] of records.all()) {
      // Records that have changed since the list was requested are skipped.
      if (!isWantedCopy(record) || record.timestamp >= startMs || listed.has(key)) continue
      if (!(await this.#isRemoved(cidFromBytes(key), record, signal))) continue
      if (++removed > removedMax) break
      await this.markLost(cidFromBytes(key))
    }
    return { pins: listed.size, isComplete: removed <= removedMax }
  }

  async #isRemoved(cid: Cid, { mode }: CopyRecord, signal: AbortSignal): Promise<boolean> {
    const { kubo, isBusy } = this.#parts
    return !isBusy(cid) && !(await kubo.hasPin({ cid, mode }, { signal: deadline(lookupMs, signal) })) && !isBusy(cid)
  }
}

function isGoneFromKubo([key, { generation }]: RecordEntry, sweep: Sweep | undefined): boolean {
  return sweep !== undefined && generation < sweep.generation && !sweep.listed.has(key)
}

function isFailedFetch(record: CopyRecord | undefined): boolean {
  return record !== undefined && !record.isPinned && !record.isDamaged && record.error !== '' && !isCancelled(record)
}

function isWantedCopy({ isPinned, version }: CopyRecord): boolean {
  return isPinned && version > 0
}

/** Looks up keys, in ascending order, in a list of CIDs with that order. The list is opened by the first lookup. */
class SortedCids {
  readonly #cids: AsyncIterator<Cid>
  /** `null` after the end. */
  #current: Uint8Array | null = new Uint8Array()

  constructor(cids: AsyncIterable<Cid>) {
    this.#cids = cids[Symbol.asyncIterator]()
  }

  async has(key: Uint8Array): Promise<boolean> {
    while (this.#current !== null && Buffer.compare(this.#current, key) < 0) {
      const next = await this.#cids.next()
      this.#current = next.done ? null : cidBytes(next.value)
    }
    return this.#current !== null && Buffer.compare(this.#current, key) === 0
  }

  async close(): Promise<void> {
    await this.#cids.return?.()
  }
}
