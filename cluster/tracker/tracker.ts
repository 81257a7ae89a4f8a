/**
 * The entry point of this folder. It makes this peer's Kubo hold the wanted pins: it passes their changes to the scheduler, runs the
 * detectors that find differences from Kubo, and answers questions about this peer's copies.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, FetchProgress, Transfer } from '../../src/types.ts'
import { HungDiskDetector, type HungDiskParts } from '../kubo/hung-disk.ts'
import { covers, type Kubo } from '../kubo/kubo.ts'
import type { KuboPin, NamedPin } from '../kubo/kubo-pin.ts'
import { PinNames } from '../kubo/pin-names.ts'
import { Presence } from '../kubo/presence.ts'
import type { Store } from '../state/store/store.ts'
import { Executor, type ExecutorParts, type ExecutorSettings } from './executor.ts'
import { FetchMonitor, type FetchMonitorParts } from './fetch-monitor.ts'
import { KuboFailures, type KuboFailuresParts } from './kubo-failures.ts'
import { statusFromOperation, statusFromRecord } from './local-status.ts'
import type { ArrivingBlocks } from './offered-pins.ts'
import { Supplier, type SupplierSources } from './overdue/supplier.ts'
import { Ownership } from './ownership.ts'
import { PartialCopies, type PartialCopiesParts } from './partial-copies.ts'
import { PinUpdates, type PinUpdatesParts } from './pin-updates.ts'
import { Prefetcher, type PrefetchSources } from './prefetch/prefetcher.ts'
import { lookupSlots, ProviderLookups } from './provider-lookups.ts'
import { Queue } from './queue/queue.ts'
import { StartGroups } from './queue/start-groups.ts'
import { Reconciler, type ReconcilerSettings } from './reconciler.ts'
import { type CopyRecord, isManualPin, meets, type RecordListener, Records } from './records.ts'
import { Scheduler, type SchedulerSettings } from './scheduler.ts'
import { BlockRepairer, type BlockRepairerParts } from './scrub/block-repairer.ts'
import { CheckQueue } from './scrub/check-queue.ts'
import { LossCheck } from './scrub/loss-check.ts'
import { type CheckRequest, RequestedCheck } from './scrub/requested-check.ts'
import { Scrubber, type ScrubberParts } from './scrub/scrubber.ts'
import { SpaceGuard, type SpaceGuardParts } from './space-guard.ts'
import type { KeepOptions, KuboFailure, LocalStatus, TrackerCounts, Wanted, WantedVersion } from './tracker-api.ts'

export interface TrackerParts
  extends Pick<FetchMonitorParts, 'onKuboChange'>,
    Pick<SpaceGuardParts, 'space' | 'onNoSpace'>,
    Pick<PartialCopiesParts, 'graceMsMax'>,
    Pick<ExecutorParts, 'isSpare' | 'pipelines' | 'originPeerings'> {
  readonly kubo: ExecutorParts['kubo'] &
    BlockRepairerParts['kubo'] &
    FetchMonitorParts['kubo'] &
    SpaceGuardParts['kubo'] &
    PinUpdatesParts['kubo'] &
    ScrubberParts['kubo'] &
    KuboFailuresParts['kubo'] &
    HungDiskParts['kubo'] &
    Pick<Kubo, 'id' | 'config' | 'version' | 'pins' | 'onDisconnect'>
  readonly store: Store
  /** The pins that this peer should hold, in the order of CID bytes, after `after`. */
  readonly wanted: (options: { after?: Cid | undefined }) => AsyncIterable<WantedVersion>
  /** The current pin of a CID, if this peer should hold it. */
  readonly wantedPin: (cid: Cid) => Promise<Wanted | undefined>
  /** The CIDs that the trash holds, in the same order as `wanted`. */
  readonly holds: {
    held(options: { after?: Cid | undefined }): AsyncIterable<Cid>
    isHeld(cid: Cid): Promise<boolean>
  }
  /** The new version for which the copy of a removed pin stays. Absent in a follower. */
  readonly awaitedVersionOf?: (cid: Cid) => Cid | undefined
  readonly sizeOf: ExecutorParts['sizeOf']
  readonly scrubIntervalMs: ScrubberParts['scrubIntervalMs']
  readonly prefetchSources: PrefetchSources
  readonly supplierSources: SupplierSources
  /** Records an event (`cluster/events/events.ts`). */
  readonly emit: (topic: string, text: string) => void
  /** Called when nothing is left to pin or to unpin. */
  readonly onIdle: () => void
  readonly clock: Clock
  readonly log: Log
}

export interface TrackerSettings extends SchedulerSettings, ExecutorSettings, ReconcilerSettings {
  /** The most stalled pins that run at a time. Each costs Kubo a little memory. For tests. */
  readonly stalledMax?: number
}

/** Pins that clients wait for run ten times as many at once as others, up to this number. */
const awaitedMax = 100
/** Unpins that run at a time. They share their calls to Kubo. */
const unpinsMax = 32
/** Time limit for Kubo to confirm a pin. It is below the 5 s that other peers wait for an answer. */
const confirmMs = 3_000
/** The longest wait for the operation of a renewed pin before its blocks are checked. */
const renewalMs = 30_000
/** Time for running pins to end before a suspension preempts them. */
const graceMs = 1_000

export class KuboTracker implements AsyncDisposable {
  readonly partial: PartialCopies
  readonly spaceGuard: SpaceGuard
  readonly supplier: Pick<Supplier, 'serveRead'>
  readonly checks: CheckQueue
  readonly lossCheck: LossCheck
  readonly #parts: TrackerParts
  readonly #tasks: Tasks
  readonly #queue: Queue
  readonly #records: Records
  readonly #presence: Presence
  readonly #disk: HungDiskDetector
  readonly #reconciler: Reconciler
  readonly #scrubber: Scrubber
  readonly #executor: Executor
  readonly #monitor: FetchMonitor
  readonly #prefetcher: Prefetcher
  readonly #scheduler: Scheduler
  readonly #startGroups: StartGroups
  readonly #ownership: Ownership
  readonly #failures: KuboFailures
  #arrived = 0
  #isStarted = false
  /** The suspension of {@link startSuspended}. */
  #untilContact: Disposable | undefined
  /** When Kubo last came back from an outage, on the monotonic clock. It may have lost pins meanwhile. */
  #kuboBackMs = Number.NEGATIVE_INFINITY

  constructor(parts: TrackerParts, settings: TrackerSettings) {
    this.#parts = parts
    const { concurrentPins, stalledMax = 200 } = settings
    const { holds } = parts
    const isHeld = (cid: Cid) => holds.isHeld(cid)
    const tasks = new Tasks(logFailures(parts.log))
    const records = new Records(parts.store)
    const queue = new Queue({
      awaited: Math.max(concurrentPins, Math.min(10 * concurrentPins, awaitedMax)),
      main: concurrentPins,
      long: concurrentPins,
      stalled: stalledMax,
      lookup: lookupSlots.first,
      unpin: unpinsMax
    })
    const onUnreachable = (reason: string) => this.#presence.lost(reason)
    this.#tasks = tasks
    this.#queue = queue
    this.#records = records
    const disk = new HungDiskDetector({ ...parts, tasks })
    this.#disk = disk
    this.#presence = new Presence({
      ...parts,
      disk,
      tasks,
      onGone: () => {
        queue.pause()
        parts.onKuboChange()
      },
      onBack: ({ wasAway }) => this.#onKuboBack(queue, wasAway)
    })

    // The detectors find CIDs that need an operation.
    const detector = {
      ...parts,
      records,
      tasks,
      onUnreachable,
      isBusy: (cid: Cid) => this.hasOperation(cid) || this.#ownership.isProtected(cid),
      isReady: () => this.kuboError === '' && this.#reconciler.hasSwept
    }
    const reconciler = new Reconciler(
      {
        ...detector,
        held: options => holds.held(options),
        isHeld,
        isInterrupted: cid => this.#scheduler.deferred.has(cid) && this.#executor.interrupted.get(cid) === true,
        hasCapacity: kind => {
          if (kind === 'retries') return this.#scheduler.hasCapacityForRetry
          if (kind === 'pins' || kind === 'unpins') return this.#scheduler.hasCapacityFor(kind === 'pins' ? 'pin' : 'unpin')
          return this.#scheduler.hasCapacity
        },
        schedule: (cid, pin, history) => this.#scheduler.dispatch(cid, { type: 'schedule', pin, history })
      },
      settings
    )
    this.#reconciler = reconciler
    this.checks = new CheckQueue(detector)
    this.#scrubber = new Scrubber({ ...detector, checks: this.checks, onDamaged: (cid, damage) => this.#repair(cid, damage) }, settings)
    const isUnpinning = (cid: Cid): boolean => this.#scheduler.operations.get(cid)?.pin === null
    this.lossCheck = new LossCheck({
      ...detector,
      localBlocks: parts.prefetchSources.localBlocks,
      scrubber: this.#scrubber,
      isKuboUp: () => this.kuboError === '',
      isUnpinning,
      hasFailed: cid => Boolean(this.#scheduler.operations.get(cid)?.error),
      onPinsLost: () => reconciler.distrustRecords()
    })

    // The scheduler has the executor perform the operations.
    const names = new PinNames({ ...parts, isUnpinning })
    const errorCodeOf = (cid: Cid) => {
      const operation = this.#scheduler.operations.get(cid)
      return operation?.error ? operation.errorCode : undefined
    }
    const failures = new KuboFailures({ ...parts, errorCodeOf, onWritesFail: () => this.#scrubber.startCheck.request(), tasks })
    this.#failures = failures
    const isSpare = async (cid: Cid, options: Abortable) => {
      failures.requireSoundDatabase()
      return (await parts.isSpare(cid, options)) && !this.#ownership.isProtected(cid)
    }
    const supplier = new Supplier({
      ...parts.supplierSources,
      fetches: () => this.#monitor.fetches,
      tasks,
      clock: parts.clock,
      log: parts.log
    })
    const partial = new PartialCopies({ ...parts, isUnfinished: cid => this.#isUnfinished(cid) })
    const spaceGuard = new SpaceGuard({ ...parts, partial })
    this.partial = partial
    this.spaceGuard = spaceGuard
    this.supplier = supplier
    const providerLookups = new ProviderLookups({ ...parts, queue, members: parts.supplierSources.members, tasks })
    const onTick = () => providerLookups.check()
    const onInspected = () => {
      spaceGuard.check()
      this.#prefetcher.lookAhead()
      supplier.check()
    }
    const monitor = new FetchMonitor(
      {
        ...parts,
        partial,
        onTick,
        onInspected,
        onSilence: () => this.checkKubo(),
        onStall: ms => disk.suspect(ms),
        onDrained: () => supplier.reset()
      },
      queue
    )
    const prefetcher = new Prefetcher({
      ...parts.prefetchSources,
      tasks,
      clock: parts.clock,
      log: parts.log,
      spareBytes: () => spaceGuard.spareBytes,
      upcoming: options => queue.upcoming(options),
      postpone: cid => queue.postpone(cid),
      isRootLate: () => monitor.isRootLate,
      isWanted: cid => {
        const operation = this.#scheduler.operations.get(cid)
        return operation?.pin?.mode === 'recursive' && operation.state.name !== 'cancelled'
      }
    })
    const onBatchBytes = (bytes: number) => this.#scheduler.addBytes(bytes)
    const repairer = new BlockRepairer({ ...parts.prefetchSources, kubo: parts.kubo, clock: parts.clock })
    const executor = new Executor(
      {
        ...parts,
        onBatchBytes,
        partial,
        updates: new PinUpdates({
          ...parts,
          records,
          names,
          updateCheck: this.#scrubber.updateCheck,
          isUnchecked: cid => this.isUnchecked(cid)
        }),
        records,
        repairer,
        prefetcher,
        names,
        queue,
        isSpare,
        isHeld,
        onReadmitted: () => reconciler.onReadmitted(),
        onArrived: () => {
          this.#arrived++
          failures.onArrived()
        }
      },
      settings
    )
    this.#prefetcher = prefetcher
    this.#executor = executor
    this.#monitor = monitor
    this.#startGroups = new StartGroups({ queue, batches: executor.batches, clock: parts.clock })
    this.#scheduler = new Scheduler(
      { ...parts, failures, queue, executor, monitor, providerLookups, spaceGuard, partial, backlog: reconciler, tasks, onUnreachable },
      settings
    )
    this.#ownership = new Ownership({
      scheduler: this.#scheduler,
      executor,
      reconciler,
      records,
      wantedPin: parts.wantedPin,
      clock: parts.clock,
      signal: tasks.signal
    })
  }

  /** Why Kubo does not answer. Empty if it does. */
  get kuboError(): string {
    return this.#presence.error
  }

  /** Whether Kubo answers, but has been unable to begin a pin for seconds, because a garbage collection has its pin lock or waits for it. */
  get isKuboBlocked(): boolean {
    return this.#monitor.isKuboBlocked
  }

  /** The text of that failure while this peer is to get no new pins. */
  get kuboPinError(): string | undefined {
    const failure = this.kuboFailure
    return failure?.isExcluded ? failure.text : undefined
  }

  /** Set until Kubo is seen to work again (`kubo-failures.ts`). */
  get kuboFailure(): KuboFailure | undefined {
    return this.#failures.current
  }

  /** Whether {@link kuboError} is due to a disk that hangs. */
  get isKuboDiskHung(): boolean {
    return this.#presence.isDiskHung
  }

  /** Milliseconds since Kubo stopped answering. `null` if it answers. */
  get kuboGoneMs(): number | null {
    return this.#presence.goneMs
  }

  /** When Kubo last came back from an outage, on the monotonic clock. */
  get kuboBackMs(): number {
    return this.#kuboBackMs
  }

  /** Wanted pins that Kubo has got since the start of this peer, and did not have whole before. */
  get arrived(): number {
    return this.#arrived
  }

  /** Bytes that running pins still have to fetch, as far as their size is known. */
  get missingBytes(): number {
    return this.spaceGuard.missingBytes
  }

  /** What has arrived since no pin was last waiting, and how long the rest takes. `undefined` unless that is some seconds ago. */
  get fetching(): Transfer | undefined {
    return this.#scheduler.fetching
  }

  get isPartial(): boolean {
    return this.#reconciler.isPartial
  }

  /** Whether a copy may be missing that is neither among the {@link operations} nor the {@link failures}. */
  get hasBacklog(): boolean {
    return this.#reconciler.hasBacklog
  }

  /** Within this time every pin was scrubbed or fetched. `null` until the first scrub has ended. Named as in the peers' reports. */
  get inspectionAgeMs(): number | null {
    return this.#scrubber.ageMs
  }

  get scrubStatus(): Scrubber['status'] {
    return this.#scrubber.status
  }

  /** Why Kubo does not let this peer scrub its pins. Empty if it does. */
  get inspectionError(): string {
    return this.#scrubber.error
  }

  /** Milliseconds since the records were compared with all pins of Kubo. `null` until then, and again after an outage of Kubo or a loss of its content. */
  get recordsAgeMs(): number | null {
    const { comparedMs } = this.#reconciler
    const areTrusted = comparedMs > this.#kuboBackMs && this.lossCheck.vouchesSince(this.#kuboBackMs)
    return areTrusted ? this.#parts.clock.monotonicMs() - comparedMs : null
  }

  /** Starts the background loops, which wait for a Kubo that does not answer. Returns at once. */
  start(): void {
    if (!this.#isStarted) this.#startWorkers()
    this.#untilContact?.[Symbol.dispose]()
    this.#untilContact = undefined
  }

  /** Like {@link start}, but only finds out what Kubo has. Operations stay queued until {@link start} is called. */
  startSuspended(): void {
    this.#untilContact = this.#queue.suspend()
    this.#startWorkers()
  }

  #startWorkers(): void {
    this.#isStarted = true
    this.#parts.kubo.onDisconnect(() => this.#onKuboRestart())
    const { clock } = this.#parts
    this.#tasks.spawn(
      clock,
      this.#presence.worker,
      this.lossCheck.worker,
      this.partial.worker,
      this.#reconciler.removalWorker,
      this.#reconciler.sweepWorker,
      this.#reconciler.reviewWorker,
      this.#scheduler.worker,
      this.#failures.worker,
      this.checks.worker
    )
    this.#scrubber.start()
  }

  /** See {@link Presence.suspect}. */
  checkKubo(): void {
    this.#presence.suspect()
  }

  /** See {@link FetchMonitor.checkForCollection}. */
  checkForCollection(): void {
    this.#monitor.checkForCollection()
  }

  /** See {@link HungDiskDetector.suspect}. */
  checkDisk(stalledSinceMs: number): void {
    this.#disk.suspect(stalledSinceMs)
  }

  /** Has Kubo hold `pin` from now on. For each newer version, Kubo is asked again whether it has the pin. Returns at once. */
  want(pin: Wanted): void {
    if (this.#scheduler.waiterOf(pin.cid) === null) this.#startGroups.onPin()
    this.#scheduler.want(pin)
  }

  /** Removes a pin from Kubo as soon as no needed copy is lost by that. Manual pins stay. Returns at once. */
  release(cid: Cid, version: number, owner?: string): void {
    this.#startGroups.onUnpin()
    this.#scheduler.release(cid, version, owner)
  }

  /** Call it if a hold of `cid` has ended: its copy may have to go now. Returns at once. */
  review(cid: Cid): void {
    this.#reconciler.review(cid)
  }

  /** Call it for a restored pin whose content no Kubo has. While it is wanted and missing here, it counts as lost instead of new. */
  async markGone(cid: Cid): Promise<void> {
    const wanted = await this.#parts.wantedPin(cid)
    if (wanted === undefined) return
    await this.#records.updateAll([cid], (_, now) => {
      const operation = this.#scheduler.operations.get(cid)
      if (now?.isPinned || operation?.pin === null || operation?.state.name === 'cancelled') return undefined
      // The operation is the only writer of its record, so it begins anew and reads this one.
      if (operation) this.#scheduler.dispatch(cid, { type: 'schedule', pin: operation.pin, history: {} })
      return { ...(now ?? this.#executor.newRecord(wanted.mode)), version: wanted.version }
    })
  }

  /** Call it if another member has made a copy in place of one that kept failing here with `error`. */
  onReplaced(error: string): Promise<void> {
    return this.#failures.onReplaced(error)
  }

  /** Stops fetching a pin that is still wanted, until {@link recover}, or {@link want} with a newer version. */
  cancel(cid: Cid): void {
    const reason = 'it was cancelled: "flotilla pin recover" with its CID, or another "pin add", begins anew'
    this.#scheduler.dispatch(cid, { type: 'cancel', reason })
  }

  /** Hint: `cid` will probably be wanted in a moment, so its lookup in Kubo can begin now. */
  lookUpEarly(cid: Cid): void {
    if (!this.#startGroups.isActive && this.#scheduler.isNearlyIdle) this.#beginLookup(cid)
  }

  #beginLookup(cid: Cid): void {
    // An upload has Kubo make its pin, and only "not pinned" is reused.
    if (!this.#ownership.isProtected(cid) && !this.hasOperation(cid) && this.kuboError === '') this.#executor.lookups.lookUpEarly(cid)
  }

  /** Hint: all blocks of these pins are being written into Kubo. @returns also the roots that Kubo is `fetching` already */
  expectBlocks(roots: readonly Cid[]): ArrivingBlocks & { readonly fetching: readonly Cid[] } {
    const { fetching = [], later = [] } = Object.groupBy(roots, root => (this.#executor.isAdding(root) ? 'fetching' : 'later'))
    // With their lookups done, the roots of a set reach each further step together.
    for (const root of later) this.#beginLookup(root)
    return { ...this.#executor.offered.expect(later), fetching }
  }

  /** Hint: whether Kubo should skip announcing `cid` to the network when it pins it next. */
  skipProvide(cid: Cid, isSkipped: boolean): void {
    if (isSkipped) this.#executor.unannounced.set(cid, true)
    else this.#executor.unannounced.delete(cid)
  }

  /**
   * Hint: a client waits for `cid`, so its operation goes before others. Until the result is disposed, `listener` is called after each
   * change of status or progress. With `wantsProgress: false` the pin may join a batch, which reports no progress. With `isBrief` the
   * client only asks for the status.
   */
  prioritize(cid: Cid, listener: () => void, { wantsProgress = true, isBrief = false } = {}): Disposable {
    const subscription = this.#scheduler.addWaiter(cid, wantsProgress ? 'progress' : 'result', listener, { isBrief })
    this.#startGroups.onWaiter({ isUnpin: this.#scheduler.operations.get(cid)?.pin === null })
    this.#executor.batches.prioritize(cid, { wantsProgress, isLast: !this.#executor.isAnyPreparing })
    if (this.hasOperation(cid) && this.#scheduler.isNearlyIdle) this.#records.hurry()
    // The operation may be one of those that did not fit into memory.
    if (!this.hasOperation(cid) && this.#reconciler.isBehind) this.#tasks.run('awaited pin', () => this.reconcile(cid))
    return subscription
  }

  /** Calls `listener` with each CID whose status or progress has changed, until the result is disposed. It must not throw. */
  onEveryChange(listener: (cid: Cid) => void): Disposable {
    return this.#scheduler.listeners.add(listener)
  }

  /** The pins that Kubo had at the last sweep, and that the cluster has not made. */
  async *manualPins(signal: AbortSignal): AsyncIterable<Pick<Wanted, 'cid' | 'mode'>> {
    if (this.#reconciler.hasSwept && this.#records.manual === 0) return
    for await (const [key, record] of this.#records.all()) {
      signal.throwIfAborted()
      if (isManualPin(record)) yield { cid: cidFromBytes(key), mode: record.mode }
    }
  }

  /** See {@link Records.onChange}. */
  onRecords(listener: RecordListener): Disposable {
    return this.#records.onChange(listener)
  }

  /** Records that a client has removed the manual pin of `cid` from Kubo, which a sweep would notice only later. */
  forgetManual(cid: Cid): Promise<void> {
    return this.#ownership.forgetManual(cid)
  }

  /** Removes no copy of `cid` until the result is disposed, as while the pin of an upload is being agreed. Call {@link reconcile} after that. */
  retain(cid: Cid): Disposable {
    return this.#ownership.retain(cid)
  }

  /**
   * Pins content that is in Kubo's store, although no agreed pin asks this peer for it. A pin that Kubo has already stays as it is. A new one
   * is ours, and stays until the holders have their copies, if there are any.
   */
  keep(pin: NamedPin, options?: KeepOptions): Promise<void> {
    return this.#ownership.keep(pin, options)
  }

  /**
   * Starts no operation until the result is disposed, and preempts the fetches that do not end soon. For commands that need Kubo's pin lock
   * for themselves: they would wait for the longest fetch, and all other pins would wait for them.
   */
  async suspend(options: Abortable = {}): Promise<Disposable & { readonly preempted: number }> {
    const suspension = await this.holdQueue(options)
    return Object.assign(suspension, { preempted: this.#monitor.preemptAll() })
  }

  /** Starts no operation until the result is disposed, and gives the running ones a moment to end. */
  async holdQueue({ signal = this.#tasks.signal }: Abortable = {}): Promise<Disposable> {
    using suspension = new DisposableStack()
    suspension.use(this.#queue.suspend())
    this.#prefetcher.interrupt()
    await sleepUnlessWoken(this.#parts.clock, graceMs, { woken: this.#queue.drained(), signal })
    return suspension.move()
  }

  /** Ends the fetches for which a garbage collection would wait. Unfinished copies may lose their blocks to it. */
  yieldToCollection(): void {
    this.#monitor.preemptLockHolders()
    this.partial.forgetExpired()
    for (const { cid, maxBytes } of this.#scheduler.operations.values())
      if (maxBytes > 0) this.#scheduler.dispatch(cid, { type: 'learned', facts: { maxBytes: 0 } })
  }

  /** Leaves pins in Kubo for good, as if they were manual. */
  disown(cids: readonly Cid[]): Promise<void> {
    return this.#ownership.disown(cids)
  }

  /** Compares the wanted pin of one CID with its record, and starts the operation that it needs. */
  reconcile(cid: Cid): Promise<void> {
    return this.#reconciler.reconcile(cid)
  }

  /** Whether Kubo has the pin now, and it is not known to be damaged. `false` while the CID has an operation. */
  async hasPin({ cid, mode }: KuboPin, { signal }: Abortable = {}): Promise<boolean> {
    if (this.hasOperation(cid) || !(await covers(this.#parts.kubo, { cid, mode }, { signal }))) return false
    return !this.hasOperation(cid) && !(await this.#records.get(cid))?.isDamaged
  }

  /** Like {@link hasPin}, but all blocks must match their hashes, or the copy is marked as damaged. `false` during a long read: ask again. */
  async verify(pin: KuboPin, options: Abortable = {}): Promise<boolean> {
    // The pin may be removed while its blocks are read.
    return (await this.hasPin(pin, options)) && (await this.#scrubber.verify(pin, options)) && this.hasPin(pin, options)
  }

  /**
   * The status from the operation or the record, without asking Kubo. `cluster_error` for a copy in a Kubo that does not answer.
   *
   * @param wanted the version of the pin that this peer should hold, or `null` if it should not hold it
   */
  async status(cid: Cid, wanted: Pick<Wanted, 'version'> | null): Promise<LocalStatus> {
    const { clock } = this.#parts
    const record = this.hasOperation(cid) ? undefined : await this.#records.get(cid)
    // An operation may have started while the record was read.
    const operation = this.#scheduler.operations.get(cid)
    const { kuboError } = this
    const successor = wanted === null ? this.#parts.awaitedVersionOf?.(cid) : undefined
    const isBehind = this.isPartial || successor !== undefined || (wanted === null && this.#scheduler.deferred.has(cid))
    const status = operation
      ? statusFromOperation(operation, clock.monotonicMs(), kuboError || this.#whySuspended, this.#scheduler.rates.get(cid))
      : statusFromRecord(record, wanted, { isBehind, wallMs: clock.wallMs(), fetched: this.progressOf(cid), kuboError })
    if (successor === undefined || status.status !== 'unpin_queued') return status
    return { ...status, error: status.error || `it is kept until its new version ${successor} has its copies` }
  }

  /** Like {@link status}, but asks Kubo whether it has the pin. A pin that it has lost is pinned again. */
  async confirmed(pin: Pick<Wanted, 'cid' | 'mode' | 'version'>, { signal }: Abortable = {}): Promise<LocalStatus> {
    const status = await this.status(pin.cid, pin)
    if (status.status !== 'pinned') return status
    using limit = new AbortScope([signal], { ms: confirmMs })
    try {
      // An operation or a scrub may change the status while Kubo is asked.
      if (await covers(this.#parts.kubo, pin, limit)) return await this.status(pin.cid, pin)
    } catch (error) {
      signal?.throwIfAborted()
      if (isFault(error, 'kubo_unreachable') || isFault(error, 'timeout')) this.#presence.lost(error.message)
      return { ...status, status: 'cluster_error', error: messageOf(error), progress: null }
    }
    // Before the tracker has started, it must not change Kubo.
    if (this.#isStarted) await this.#reconciler.markLost(pin.cid)
    const recorded = await this.status(pin.cid, pin)
    if (recorded.status !== 'pinned') return recorded
    // The record is also left as it is while an upload retains the CID, or if a sweep writes it at the same moment.
    return { ...recorded, status: 'unexpectedly_unpinned', error: 'Kubo does not have this pin', progress: null }
  }

  /** What Kubo has fetched of a running pin, or of one that was among the last to complete. */
  progressOf(cid: Cid): FetchProgress | null {
    return this.#scheduler.progressOf(cid)
  }

  /** The operations in memory that wait, run or have failed, in no order. {@link isPartial} says whether there are more. */
  *operations(): Iterable<readonly [Cid, LocalStatus]> {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const [cid, operation] of this.#scheduler.operations)
      yield [cid, statusFromOperation(operation, nowMs, this.#whySuspended, this.#scheduler.rates.get(cid))]
  }

  /** The CIDs whose last operation has failed, also if it is no longer in memory. The pins of a few may have been removed since. */
  failures(): AsyncIterable<readonly [Cid, CopyRecord]> {
    return this.#records.failures()
  }

  hasOperation(cid: Cid): boolean {
    return this.#scheduler.operations.has(cid)
  }

  /**
   * Retries failed operations, and requests a sweep. With `cid`, checks the blocks of that pin, and retries only if it is incomplete.
   *
   * @param options.hasMissedChanges wanted pins have changed without {@link want} and {@link release}, as by a snapshot. Until they are
   * reconciled, a pin without an operation does not count as pinned
   * @returns how many operations were started
   */
  async recover({ cid, hasMissedChanges = false }: { cid?: Cid; hasMissedChanges?: boolean } = {}): Promise<number> {
    if (cid !== undefined) return !(await this.#isWhole(cid)) && (await this.#retry(cid)) ? 1 : 0
    if (hasMissedChanges) {
      this.#reconciler.fallBehind()
      this.#tasks.run('missed changes', () => this.#refreshOperations())
    }
    const failed = [...this.#scheduler.operations.values()].filter(({ error, state }) => error !== '' && state.name !== 'cancelled')
    for (const { cid } of failed) this.#scheduler.dispatch(cid, { type: 'recover' })
    this.#reconciler.requestSweep()
    return failed.length
  }

  /** See {@link RequestedCheck}. A check of all copies begins like {@link recover}. */
  async check(request: CheckRequest): Promise<void> {
    if (request.cid === null) await this.recover()
    const parts = {
      ...this.#parts,
      scrubber: this.#scrubber,
      tracker: this,
      operationOf: (cid: Cid) => this.#scheduler.operations.get(cid),
      retry: (cid: Cid) => this.#retry(cid),
      whySuspended: () => this.#whySuspended
    }
    await new RequestedCheck(parts, request).run()
  }

  /** Checks the blocks of all pins now, without throttling, and repairs damaged ones. Returns at once. */
  scrubAll(): void {
    this.#scrubber.passes.request()
  }

  /** The same with throttling, and harmless to repeat: see `ScrubPasses.requestThrottled`. */
  scrubInBackground(): void {
    this.#scrubber.passes.requestThrottled()
  }

  /** Whether the last check of this copy's blocks had no result, or Kubo refuses all checks. */
  isUnchecked(cid: Cid): boolean {
    return this.#scrubber.isUnchecked(cid)
  }

  counts(): TrackerCounts {
    const { queued, pinning, failed, unpinning } = this.#scheduler.counts
    const { pins, unpins } = this.#reconciler.backlog
    const { held } = this.#records
    return {
      queued: queued + pins,
      pinning,
      failed: failed + this.#reconciler.evictedFailures,
      unpinning: unpinning + unpins,
      pinned: this.#records.pinned,
      lost: this.#records.lost,
      ...(this.#records.unreadable > 0 && { unreadable: this.#records.unreadable }),
      ...(held.copies > 0 && { held })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#tasks[Symbol.asyncDispose](), this.#scheduler.stop()])
  }

  get #whySuspended(): string {
    return this.#untilContact ? 'its peer changes no pin until it has contact with the cluster' : ''
  }

  async #isUnfinished(cid: Cid): Promise<boolean> {
    const [wanted, record] = await Promise.all([this.#parts.wantedPin(cid), this.#records.get(cid)])
    return wanted !== undefined && !record?.isPinned
  }

  #onKuboRestart(): void {
    this.lossCheck.request()
    this.#scrubber.startCheck.request()
  }

  #onKuboBack(queue: Queue, wasAway: boolean): void {
    queue.resume()
    this.#parts.onKuboChange()
    if (!wasAway) return
    this.#failures.onKuboBack()
    this.#onKuboRestart()
    this.#kuboBackMs = this.#parts.clock.monotonicMs()
    this.#reconciler.requestSweep()
  }

  /** Restarts the operation of a CID if it has failed, or starts one for its wanted pin if there is none. @returns whether it did */
  async #retry(cid: Cid): Promise<boolean> {
    const operation = this.#scheduler.operations.get(cid)
    if (operation) return this.#scheduler.dispatch(cid, { type: 'recover' }) !== operation
    const wanted = await this.#parts.wantedPin(cid)
    if (wanted === undefined || this.hasOperation(cid)) return false
    this.want(wanted)
    return true
  }

  async #repair(cid: Cid, damage: string): Promise<void> {
    await this.#retry(cid)
    this.#scheduler.dispatch(cid, { type: 'learned', facts: { damage } })
  }

  /** Replaces operations, also deferred ones, whose wanted pin has changed without notice. The reconciler skips CIDs that have an operation. */
  async #refreshOperations(): Promise<void> {
    const { operations, deferred } = this.#scheduler
    const refreshed = [...operations.keys(), ...deferred.keys()].map(async cid => {
      const pin = operations.get(cid)?.pin
      const wanted = await this.#parts.wantedPin(cid)
      if (wanted) this.want(wanted)
      else if (pin) this.release(cid, pin.version)
    })
    await Promise.all(refreshed)
  }

  /** Checks that Kubo lists a pin and has all its blocks. */
  async #isWhole(cid: Cid): Promise<boolean> {
    const { signal } = this.#tasks
    const { kubo, wantedPin } = this.#parts
    try {
      await this.#untilRenewed(cid)
      await this.#scrubber.check(cid, { signal })
      const [wanted, record] = await Promise.all([wantedPin(cid), this.#records.get(cid)])
      return !!wanted && !!record && meets(record, wanted) && (await kubo.hasPin({ cid, mode: record.mode }, { signal }))
    } catch (error) {
      if (signal.aborted) return true
      if (!isFault(error, 'kubo_unreachable')) throw error
      this.#presence.lost(error.message)
      return false
    }
  }

  /** Blocks are not checked while a pin has an operation. That of a pin which Kubo already has is short, so this waits for it. */
  async #untilRenewed(cid: Cid): Promise<void> {
    const record = await this.#records.get(cid)
    if (!record?.isPinned || record.isDamaged || this.#scheduler.operations.get(cid)?.error !== '') return
    const ended = Promise.withResolvers<void>()
    using _waiting = this.prioritize(cid, () => this.hasOperation(cid) || ended.resolve(), { wantsProgress: false })
    await sleepUnlessWoken(this.#parts.clock, renewalMs, { woken: ended.promise, signal: this.#tasks.signal })
  }
}
