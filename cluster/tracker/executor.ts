/**
 * Runs one attempt of an operation: has Kubo pin or unpin, and writes the result into the record. Each CID is looked up in Kubo first,
 * because to pin it again would rename a manual pin (see also `Kubo.pin`), and to unpin it might remove one.
 */

import { isFault } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, FetchProgress, Multiaddr, PinMode } from '../../src/types.ts'
import { blockFaultOf } from '../kubo/block-faults.ts'
import { isDamage, unreadableCopy } from '../kubo/copy-errors.ts'
import { isPinnedRecursively, type Kubo, type LookupOptions } from '../kubo/kubo.ts'
import { type KuboPin, type NamedPin, nameInKubo } from '../kubo/kubo-pin.ts'
import type { OriginPeerings } from '../kubo/origin-peerings.ts'
import type { PinNames } from '../kubo/pin-names.ts'
import { Announcements } from './announcements.ts'
import { Lookups, lookupValidMs } from './lookups.ts'
import { OfferedPins } from './offered-pins.ts'
import type { AttemptEvent, Operation } from './operation.ts'
import type { PartialCopies } from './partial-copies.ts'
import { abortGraceMs, PinBatches, type PinBatchesParts } from './pin-batches.ts'
import type { PinUpdates } from './pin-updates.ts'
import { type FetchOptions, fetchPipelined, type Pipelines } from './pipelined-fetch.ts'
import type { Prefetcher } from './prefetch/prefetcher.ts'
import type { Queue } from './queue/queue.ts'
import { type CopyRecord, eitherName, isName, type Records } from './records.ts'
import { type BlockRepairer, describeStuck, type StuckBlock } from './scrub/block-repairer.ts'
import type { KeepOptions, Wanted } from './tracker-api.ts'

/** One run of an operation. It changes the operation only by reporting events to the scheduler. */
export interface Attempt {
  readonly signal: AbortSignal
  abort(reason: Error): void
  /** The operation of the CID as it is now. */
  operation(): Operation
  /** False once the attempt has ended or was superseded. Its reports are then ignored. */
  isCurrent(): boolean
  report(event: AttemptEvent): void
  waiter(): Waiter | null
  /** Whether its records should be written at once: a client waits, and there are no others to share the write. */
  isUrgent(): boolean
}

/** What a waiting client needs: the `progress` of the fetch, or only its `result`. */
export type Waiter = 'progress' | 'result'

export interface ExecutorParts extends Pick<PinBatchesParts, 'onBatchBytes'> {
  readonly kubo: Pick<Kubo, 'hasPin' | 'nameOf' | 'fewPins' | 'pin' | 'pinTogether' | 'unpin' | 'connect'>
  readonly repairer: Pick<BlockRepairer, 'repair' | 'replaceStored'>
  readonly names: Pick<PinNames, 'nameOf' | 'areHidden'>
  readonly records: Records
  readonly updates: Pick<PinUpdates, 'predecessorOf' | 'make'>
  readonly partial: Pick<PartialCopies, 'isWorthWaiting'>
  readonly prefetcher: Pick<Prefetcher, 'beside'>
  /** Absent in a follower, and if pipelines are turned off. */
  readonly pipelines?: () => Pipelines
  /** Absent in a follower, whose pins have no origins. */
  readonly originPeerings?: Pick<OriginPeerings, 'add'>
  readonly queue: Pick<Queue, 'count' | 'adaptTo' | 'wasPostponed'>
  /** Called if an operation begins for a CID whose failure was evicted from memory. */
  readonly onReadmitted: () => void
  /** Called for each wanted pin that Kubo has got, and did not have whole before. */
  readonly onArrived: () => void
  /** Whether Kubo may remove its copy of a CID now. `false` if that cannot be found out. */
  readonly isSpare: (cid: Cid, options: Abortable) => Promise<boolean>
  /** Whether the trash holds a CID, so that its copy stays. */
  readonly isHeld: (cid: Cid) => Promise<boolean>
  /** The bytes of a copy that Kubo has. It fetches nothing. */
  readonly sizeOf: (pin: KuboPin, options: Abortable) => Promise<number | null>
  readonly clock: Clock
  readonly log: Log
}

export interface ExecutorSettings {
  /** The most pins that Kubo fetches at a time, not counting stalled and long ones. */
  readonly concurrentPins: number
  /** Whether wanted pins that Kubo already has become ours, and may be removed later. For a Kubo that another cluster has filled. */
  readonly takesOver: boolean
  /**
   * Only a follower sets this: each of its pins has a name, so one without is manual. Kubo drops the name if a CID is pinned again without
   * one.
   */
  readonly areAllNamed?: boolean | undefined
  /** Only a follower sets this: it checks each pin against its stated size, so none may join a batch. */
  readonly needsProgress?: boolean | undefined
}

interface PinOptions extends Pick<Attempt, 'signal' | 'waiter'>, Pick<LookupOptions, 'isLikely'>, Pick<KeepOptions, 'upload'> {
  /** Whether a pin that Kubo has of this CID was made for the cluster. */
  readonly isOurs: boolean
  /** The name that the cluster gave that pin, if it is known. A pin with another name is manual. */
  readonly ownName?: string | undefined
  /** See `Announcements.isOld`. */
  readonly isOld?: boolean
  /** Its content was asked for in vain before, so it would hold up a batch. */
  readonly isLikelyToStall?: boolean
  /**
   * Records the pin as ours, before Kubo is asked to make it. Not called for a manual pin.
   * @param direct name of a direct pin that becomes recursive; `null` if there is none
   */
  readonly claim: (direct: string | null) => Promise<void>
  readonly onProgress: (progress: FetchProgress) => void
  /** A pin in Kubo of which this is a new version, and whose name it has. */
  readonly predecessor?: Cid | undefined
  /** Bytes of the content, once they are known. */
  readonly size?: () => number | null | undefined
}

/** The most addresses that are dialled for one pin. */
const originsMax = 10
/** A pin waits no longer for its origins. One that is connected later gets the open requests of Bitswap. */
const dialWaitMs = 2_000

export class Executor {
  readonly lookups: Lookups
  readonly batches: PinBatches
  readonly offered: OfferedPins
  /** Held while a CID is pinned without an operation. A second `pin/add` would remove that pin to make it again. */
  readonly locks = new Mutexes<Cid>()
  /** CIDs that Kubo should not announce when it pins them. */
  readonly unannounced = new Recent<Cid, true>(1_000)
  /** CIDs that were unpinned, and stay ours only because Kubo may still complete an interrupted pin. The next attempt removes the entry. */
  readonly interrupted = new Recent<Cid, true>(1_000)
  readonly #parts: ExecutorParts
  readonly #settings: ExecutorSettings
  readonly #announcements: Announcements
  /** Calls of {@link ensurePinned} under way, and the CIDs of those that are past their lookup and claim. */
  #begun = 0
  readonly #adding = new Set<Cid>()

  constructor(parts: ExecutorParts, settings: ExecutorSettings) {
    this.#parts = parts
    this.#settings = settings
    this.lookups = new Lookups(parts)
    this.batches = new PinBatches(parts)
    this.offered = new OfferedPins(parts.clock)
    this.#announcements = new Announcements(parts.clock)
  }

  /** Whether a pin is about to join a batch. */
  get isAnyPreparing(): boolean {
    return this.#adding.size < this.#begun
  }

  /** Whether Kubo has been asked for the pin, or is about to be, whatever is offered from now on. */
  isAdding(cid: Cid): boolean {
    return this.#adding.has(cid)
  }

  /** @throws the error of Kubo, or the signal's reason */
  async pin(attempt: Attempt, pin: Wanted): Promise<void> {
    const { kubo, names, records, queue, clock } = this.#parts
    const { signal, waiter } = attempt
    const { cid, mode } = pin
    attempt.report({ type: 'calling' })
    // An aborted `pin/add` goes on for a moment, and would remove the pin of this attempt to make it again (see `Kubo.pin`).
    if (attempt.operation().followsPin) await clock.sleep(abortGraceMs, { signal })
    await this.locks.whenFree(cid, { signal })
    const before = await this.#readRecord(attempt, cid)
    if (pin.origins.length > 0 && !(await kubo.hasPin(pin, { signal }))) await this.connect(pin.origins, { signal })
    const predecessor = pin.pinUpdate && !before?.isPinned ? await this.#parts.updates.predecessorOf(pin, { signal }) : undefined
    const { name } = predecessor ?? pin
    let record = before
    let givenName: string | undefined
    // Write the record before Kubo is asked. After a crash in between, the pin would otherwise count as manual, and never be removed.
    const claim = async (direct: string | null) => {
      givenName = nameInKubo(name)
      // Until Kubo answers, it has the direct pin or the recursive one.
      const either = direct === null ? givenName : eitherName(direct, givenName)
      if (record?.isOurs && record.name === either && record.mode === mode) return
      const after = { ...(record === undefined || record.isPinned ? this.newRecord(mode) : record), isOurs: true, mode, name: either }
      await this.#write(attempt, record, after)
      record = after
    }
    const onProgress = (progress: FetchProgress) => attempt.report({ type: 'progress', progress })
    let held: { readonly mode: PinMode; readonly name?: string }
    try {
      const isOurs = before?.isOurs ?? false
      const isOld = this.#announcements.isOld({ timestamp: pin.timestamp, attempts: attempt.operation().attempts })
      const isQuiet = this.unannounced.get(cid) ?? false
      const size = () => attempt.operation().size
      const isLikelyToStall = attempt.operation().attempts > 0 || queue.wasPostponed(cid)
      const recorded = { isOurs, ownName: before?.name, isLikely: before?.isPinned && before.mode === 'recursive' }
      held = await this.ensurePinned(
        { cid, mode, name, isQuiet },
        { ...recorded, signal, waiter, onProgress, size, claim, isOld, isLikelyToStall, predecessor: predecessor?.cid }
      )
    } catch (error) {
      // The block would fail every retry, and no scrub finds it unless another pin has it.
      if (blockFaultOf(error) === 'corrupt') await this.#parts.repairer.replaceStored(pin, { signal, onProgress })
      if (mode === 'recursive' || !isPinnedRecursively(error)) throw error
      // The cluster wants only the root, but Kubo has a recursive pin: a manual one, or that of an older version. It contains the root,
      // so it stays. Replacing it would leave a moment without any pin.
      held = { mode: 'recursive' }
    }
    if (before?.isDamaged && isDamage(before.errorCode)) await this.#repair(attempt, { ...pin, mode: held.mode }, before.error)
    // STORED(0.2.0): its records have no name.
    let knownName = givenName ?? record?.name
    // An old Kubo does not report the name, and listing all names for each pin would take too long.
    if (knownName === undefined && held.name === '' && name !== '' && (await names.areHidden({ signal })))
      knownName = eitherName('', nameInKubo(name))
    // A newer version of the pin may arrive while the record is written. Write it again then.
    for (let written: Wanted | null = null; attempt.isCurrent() && attempt.operation().pin !== written;) {
      written = attempt.operation().pin
      const isOurs = record?.isOurs || this.#settings.takesOver
      const after = {
        ...this.newRecord(held.mode),
        isOurs,
        isPinned: true,
        version: (written ?? pin).version,
        name: knownName ?? held.name
      }
      // Kubo has the pin, so a waiting client need not wait for the disk.
      await records.writeLater([{ cid, before: record, after }])
      record = after
    }
    if (!before?.isPinned || before.isDamaged || before.version === 0) this.#parts.onArrived()
  }

  /**
   * Pins `pin` in Kubo unless it is pinned already. Call it once at a time for each CID.
   *
   * @returns mode and name of the pin that Kubo has now
   * @throws the errors of `Kubo.pin`, or the signal's reason
   */
  async ensurePinned(pin: NamedPin, options: PinOptions): Promise<Pick<NamedPin, 'mode' | 'name'>> {
    const { names, queue, clock } = this.#parts
    const { claim, isOurs, ownName } = options
    this.#begun++
    try {
      const { recursive, direct, askedMs, tookMs } = await this.lookups.find(pin.cid, options)
      // A recursive pin contains the root, which is all that a direct pin keeps.
      if (recursive !== null) return { mode: 'recursive', name: recursive }
      if (direct !== null && pin.mode === 'direct') return { mode: 'direct', name: direct }
      queue.adaptTo(tookMs, clock.monotonicMs())
      // Kubo has one pin for each CID, so a manual direct pin becomes recursive. It stays manual, and keeps its name.
      const isRenamed = !!direct && ownName !== undefined && !isName(ownName, direct)
      const isManual = direct !== null && (!isOurs || isRenamed)
      if (!isManual) await claim(direct)
      const hiddenName = isManual && direct === '' ? await names.nameOf({ cid: pin.cid, mode: 'direct' }, options) : null
      const added = isManual ? { ...pin, name: hiddenName ?? direct } : pin
      const recency = options.isOld ? 'old' : options.waiter() === null ? 'new' : 'awaited'
      const isQuiet = pin.isQuiet || !this.#announcements.take(recency)
      // `pin/update` would leave the direct pin beside the new one.
      await this.#add({ ...added, isQuiet }, askedMs, direct === null ? options : { ...options, predecessor: undefined })
      return { mode: added.mode, name: nameInKubo(added.name) }
    } finally {
      this.#begun--
    }
  }

  /** @param missingMs when Kubo last reported that it lacks the pin, on the monotonic clock */
  async #add(pin: NamedPin, missingMs: number, options: PinOptions): Promise<void> {
    const { signal, waiter, predecessor, upload } = options
    if (await upload?.pinWithoutLinks?.({ signal })) return
    const { kubo, queue, updates, clock } = this.#parts
    const pipelines = pin.mode === 'recursive' && upload === undefined ? this.#parts.pipelines?.() : undefined
    const offer = upload ? undefined : await this.offered.take(pin.cid, { signal })
    const isOffered = upload?.isSmall ?? offer === true
    const announced = pipelines?.takeAnnounced(pin.cid)
    this.#adding.add(pin.cid)
    try {
      if (predecessor && (await updates.make(predecessor, pin, options))) return
      // A batch reports no progress.
      const needsProgress = this.#settings.needsProgress || waiter() === 'progress'
      const mayFetchLong = !isOffered && (options.isLikelyToStall || announced !== undefined)
      const isBatched = this.batches.accepts(pin, { isOffered }) && !needsProgress && !mayFetchLong
      // The batch need not wait if a client does and no other pin is about to join, or if the queue can start no other.
      const isSaturated =
        this.#adding.size - queue.count('stalled') - queue.count('lookup') - queue.count('long') >= this.#settings.concurrentPins
      const isLast = isSaturated || ((isOffered || waiter() !== null) && !this.isAnyPreparing)
      if (
        isBatched &&
        (await this.batches.join({ cid: pin.cid, name: pin.name, isQuiet: pin.isQuiet ?? false, signal, missingMs }, { isLast }))
      )
        return
      signal.throwIfAborted()
      // An aborted batch may have pinned it, or a person while its blocks were being stored.
      const mayBePinned = isBatched || (offer !== undefined && clock.monotonicMs() - missingMs > lookupValidMs)
      if (mayBePinned && (await kubo.hasPin(pin, { signal }))) return
      const pinAdd = (call: FetchOptions) => this.#fetch(pin, { ...options, ...call })
      const hasPin = () => kubo.hasPin(pin, { signal })
      await this.batches.measure(() =>
        pipelines && !isOffered ? fetchPipelined({ pipelines, pinAdd, hasPin, clock }, pin.cid, announced, options) : pinAdd(options)
      )
    } finally {
      this.#adding.delete(pin.cid)
    }
  }

  /** One `pin/add`, with a prefetch beside it if it is slow. */
  async #fetch(pin: NamedPin, { signal, onProgress, size = () => null }: PinOptions): Promise<void> {
    const { kubo, prefetcher, partial } = this.#parts
    using fetch = pin.mode === 'recursive' ? prefetcher.beside(pin.cid, { size, signal }) : undefined
    let counted: FetchProgress | undefined
    let reported: FetchProgress | undefined
    const report = (progress: FetchProgress) => {
      counted = progress
      reported = fetch?.onProgress(progress) ?? progress
      onProgress(reported)
    }
    await kubo.pin(pin, { signal, onProgress: report, isWorthWaiting: () => partial.isWorthWaiting(pin.cid) })
    // The last numbers are kept, and only those of Kubo are exact.
    if (counted !== undefined && counted !== reported) onProgress(counted)
  }

  /**
   * @param onRemoving called right before Kubo removes a pin that it has
   * @returns `deferred` if the copy has to stay for now, because other holders do not have theirs yet; `held` if it stays for the trash
   * @throws the error of Kubo, or the signal's reason
   */
  async unpin(attempt: Attempt, onRemoving: () => void): Promise<'done' | 'deferred' | 'held'> {
    const { kubo, names, records, isSpare, isHeld } = this.#parts
    const { signal } = attempt
    const { cid } = attempt.operation()
    const before = await this.#readRecord(attempt, cid)
    if (before === undefined) return 'done'
    if (!before.isOurs) {
      // A manual pin stays in Kubo, and no longer counts as a copy of the cluster.
      if (before.version > 0 || before.error !== '') await this.#write(attempt, before, { ...before, ...this.#released })
      return 'done'
    }
    if (await isHeld(cid)) {
      await this.#hold(attempt, before)
      return 'held'
    }
    const mayRemove = await isSpare(cid, { signal })
    signal.throwIfAborted()
    if (!mayRemove) {
      // The copy may stay for long. Record its name, so that a manual pin made meanwhile is recognised.
      const name = before.name ?? (await names.nameOf({ cid, mode: before.mode }, { signal })) ?? undefined
      signal.throwIfAborted()
      // A running sweep skips records that have an operation. Without a newer generation it would conclude that Kubo has lost the pin.
      await this.#write(attempt, before, { ...before, generation: records.generation, name, heldBytes: undefined })
      return 'deferred'
    }
    if (await this.#isManual(cid, before, { signal })) {
      await this.#write(attempt, before, { ...this.#asManual(before), ...this.#released })
      return 'done'
    }
    attempt.report({ type: 'calling' })
    if (before.isPinned) onRemoving()
    await kubo.unpin(cid, { signal })
    await this.#recordUnpinned(attempt, before)
    return 'done'
  }

  async #recordUnpinned(attempt: Attempt, before: CopyRecord): Promise<void> {
    if (!attempt.isCurrent()) return
    const { cid, followsPin } = attempt.operation()
    if (followsPin) this.interrupted.set(cid, true)
    // Kubo may still complete an interrupted pin, so that stays ours until it was unpinned once more. The record is not deleted, because
    // a list that Kubo is sending may still contain the pin.
    const after = { ...before, ...this.newRecord(before.mode), isOurs: followsPin }
    attempt.signal.throwIfAborted()
    // After a crash, the unpin is repeated. So neither a waiting client nor the next unpin waits for the disk.
    await this.#parts.records.writeLater([{ cid, before, after }])
  }

  /** Records that the copy is held. It then needs no operation until the hold ends. */
  async #hold(attempt: Attempt, before: CopyRecord): Promise<void> {
    const { names, records } = this.#parts
    const { signal } = attempt
    const { cid, followsPin } = attempt.operation()
    // A pin that was interrupted may have been completed or not.
    const mode = before.isPinned && !followsPin ? before.mode : await this.#modeInKubo(cid, { signal })
    if (mode === null) return this.#recordUnpinned(attempt, before)
    // As for a deferred unpin, the name tells a later manual pin from ours.
    const name = before.name ?? (await names.nameOf({ cid, mode }, { signal })) ?? undefined
    const heldBytes = before.heldBytes ?? (await this.#sizeOf({ cid, mode }, { signal }))
    signal.throwIfAborted()
    const held = { isOurs: true, isPinned: true, version: 0, generation: records.generation, mode, name, heldBytes }
    await this.#write(attempt, before, { ...before, ...held, error: before.isDamaged ? before.error : '' })
  }

  async #modeInKubo(cid: Cid, options: Abortable): Promise<PinMode | null> {
    for (const mode of ['recursive', 'direct'] as const) if (await this.#parts.kubo.hasPin({ cid, mode }, options)) return mode
    return null
  }

  /** `null` if it is unknown, which must not keep a copy from being recorded as held. */
  async #sizeOf(pin: KuboPin, { signal }: Abortable): Promise<number | null> {
    try {
      return await this.#parts.sizeOf(pin, { signal })
    } catch (error) {
      if (signal?.aborted || isFault(error, 'kubo_unreachable')) throw error
      return null
    }
  }

  /** Writes a failure or cancellation into the record, so that it survives a restart, unless the operation has changed meanwhile. */
  async recordFailure({ cid, pin, state, error, errorCode, attempts }: Operation, isUnchanged: () => boolean): Promise<void> {
    const { records } = this.#parts
    const before = await records.get(cid)
    const cancelled = state.name === 'cancelled' ? pin : null
    if (!isUnchanged() || (cancelled && before?.isPinned)) return
    // A pin that was refused before Kubo was asked has no record.
    const record = { ...(before ?? this.newRecord(pin?.mode ?? 'recursive')), generation: records.generation }
    // The version of a cancelled pin shows whether it was requested again since.
    const change = cancelled
      ? { error, errorCode, attempts: 1, version: cancelled.version }
      : { ...(!record.isDamaged && { error, errorCode }), attempts }
    await records.write([{ cid, before, after: { ...record, ...change } }])
  }

  /** Connects Kubo to nodes that have the content. Failures do not matter, because Kubo also searches the network. */
  async connect(origins: readonly Multiaddr[], { signal }: Abortable): Promise<void> {
    const { kubo, originPeerings, clock } = this.#parts
    if (origins.length === 0) return
    const dial = (origin: Multiaddr) => kubo.connect(origin, { signal }).then(() => originPeerings?.add(origin, { signal }))
    const dialled = Promise.allSettled(origins.slice(0, originsMax).map(dial)).then(() => {})
    await sleepUnlessWoken(clock, dialWaitMs, { woken: dialled, signal }).catch(() => {})
  }

  /** The record of a CID that Kubo has not pinned, as of now. */
  newRecord(mode: PinMode): CopyRecord {
    const { generation } = this.#parts.records
    return {
      isOurs: false,
      isPinned: false,
      isDamaged: false,
      mode,
      version: 0,
      generation,
      timestamp: this.#parts.clock.wallMs(),
      error: ''
    }
  }

  async #readRecord(attempt: Attempt, cid: Cid): Promise<CopyRecord | undefined> {
    const { records, onReadmitted } = this.#parts
    const { signal } = attempt
    const { mayBeEvicted } = attempt.operation()
    const record = await records.get(cid)
    if (mayBeEvicted && records.hasFailed(record)) onReadmitted()
    if (mayBeEvicted) attempt.report({ type: 'learned', facts: { mayBeEvicted: false } })
    signal.throwIfAborted()
    if (!this.interrupted.get(cid)) return record
    const isReplaced = record !== undefined && (await this.#hasOtherName(cid, record, { signal }))
    signal.throwIfAborted()
    this.interrupted.delete(cid)
    if (!isReplaced) return record
    const manual = this.#asManual(record)
    await this.#write(attempt, record, manual)
    signal.throwIfAborted()
    return manual
  }

  /** A pin that Kubo has completed late has the name of the interrupted `pin/add`. With any other name, or none, it is a manual one. */
  async #hasOtherName(cid: Cid, { isOurs, name, mode }: CopyRecord, options: Abortable): Promise<boolean> {
    if (!isOurs || name === undefined) return false
    const actual = await this.#parts.names.nameOf({ cid, mode }, options)
    return actual !== null && !isName(name, actual)
  }

  /** With its old generation, a running sweep would delete the record, and the next upload would take the manual pin for ours. */
  get #released(): Pick<CopyRecord, 'version' | 'error' | 'generation'> {
    return { version: 0, error: '', generation: this.#parts.records.generation }
  }

  #asManual(record: CopyRecord): CopyRecord {
    return { ...record, isOurs: false, name: undefined, timestamp: this.#parts.clock.wallMs() }
  }

  /** @throws the signal's reason: whoever has aborted the attempt may have written a newer record */
  #write(attempt: Attempt, before: CopyRecord | undefined, after: CopyRecord): Promise<void> {
    attempt.signal.throwIfAborted()
    return this.#parts.records.write([{ cid: attempt.operation().cid, before, after }], { isHurried: attempt.isUrgent() })
  }

  /**
   * Whether a manual pin has replaced that of the cluster: it has another name now, or another mode. A pin without a name may be either,
   * and counts as ours unless all our pins have one.
   */
  async #isManual(cid: Cid, { mode, name, isPinned }: CopyRecord, options: Abortable): Promise<boolean> {
    const { kubo, names } = this.#parts
    if (mode === 'direct' && (await kubo.hasPin({ cid, mode: 'recursive' }, options))) return true
    if (name === undefined) return false
    const present = await names.nameOf({ cid, mode }, { ...options, isExpected: listed => isName(name, listed) })
    if (present === '') return this.#settings.areAllNamed ?? false
    if (present === null && mode === 'recursive') {
      // `pin/rm` also removes a direct pin. That is ours only if Kubo was about to make it recursive.
      const direct = await names.nameOf({ cid, mode: 'direct' }, options)
      return direct !== null && (isPinned || !isName(name, direct))
    }
    return present !== null && !isName(name, present)
  }

  /** Replaces the bad blocks of a copy. The pin stays, so garbage collection cannot remove the blocks that arrive. */
  async #repair(attempt: Attempt, pin: Wanted, damage: string): Promise<void> {
    const { signal, report } = attempt
    // The size of the content says nothing about the space that a repair needs.
    report({ type: 'learned', facts: { damage: attempt.operation().damage || damage, size: null } })
    await this.connect(pin.origins, { signal })
    let stuck: StuckBlock | undefined
    const onStuck = (block: StuckBlock) => {
      stuck = block
      report({ type: 'learned', facts: { damage: describeStuck(block) } })
    }
    try {
      await this.#parts.repairer.repair(pin, { signal, onStuck, onProgress: progress => report({ type: 'progress', progress }) })
    } catch (error) {
      if (stuck?.fault === 'corrupt' && !stuck.mayPass) await this.#recordUnreadable(attempt, stuck)
      throw error
    }
    report({ type: 'learned', facts: { damage: '' } })
    this.#parts.log.info({ cid: pin.cid, damage }, 'damaged pin is whole again')
  }

  /** Health asks a person to act on unreadable copies. A corrupt one counts among them only once its repair has failed. */
  async #recordUnreadable(attempt: Attempt, block: StuckBlock): Promise<void> {
    const before = await this.#parts.records.get(attempt.operation().cid)
    const { code, text } = unreadableCopy(describeStuck(block))
    if (before?.isDamaged) await this.#write(attempt, before, { ...before, error: text, errorCode: code })
  }
}
