/**
 * Makes this peer's Kubo hold the wanted pins. The newest version of a pin replaces any operation for an older one. The number of
 * operations in memory is limited. Those that do not fit are found later, by comparing wanted pins and rows (`backlog.ts`).
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, Limit, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, FetchProgress } from '../../src/types.ts'
import { covers, type Kubo } from '../kubo/kubo.ts'
import { type KuboPin, nameInKubo } from '../kubo/kubo-pin.ts'
import { PinNames } from '../kubo/pin-names.ts'
import { Presence } from '../kubo/presence.ts'
import type { Store } from '../state/store.ts'
import { DeferredUnpins } from './deferred-unpins.ts'
import { Executor } from './executor.ts'
import { Fetches, type KuboRoom } from './fetches.ts'
import { settled, shown } from './local-status.ts'
import { OperationRunner, type OperationRunnerSettings } from './operation-runner.ts'
import { type Operation, Operations } from './operations.ts'
import { Pace } from './pace.ts'
import { PinBatches } from './pin-batches.ts'
import { Queue } from './queue.ts'
import { Reconciler } from './reconciler.ts'
import { type Holding, Records } from './records.ts'
import { Removals } from './removals.ts'
import { Scrubber } from './scrubber.ts'
import { meets } from './sweep.ts'
import type { LocalStatus, Tracker, TrackerCounts, Wanted } from './tracker-api.ts'
import { Verifications } from './verifications.ts'

export interface TrackerParts {
  readonly kubo: Pick<
    Kubo,
    | 'id'
    | 'version'
    | 'hasPin'
    | 'nameOf'
    | 'pin'
    | 'pinTogether'
    | 'unpin'
    | 'pins'
    | 'fewPins'
    | 'connect'
    | 'links'
    | 'complete'
    | 'missing'
    | 'isHoldingPins'
    | 'sizeOf'
    | 'providers'
  >
  readonly store: Store
  /** The pins that this peer should hold, in the order of CID bytes, after `after`. */
  readonly wanted: (options: { after?: Cid | undefined }) => AsyncIterable<Wanted>
  /** The present pin of a CID, if this peer should hold it. */
  readonly wish: (cid: Cid) => Promise<Wanted | undefined>
  /** Whether Kubo may remove its copy of a CID now. `false` if that cannot be found out. */
  readonly isSpare: (cid: Cid, options: Abortable) => Promise<boolean>
  /** Records an event (`cluster/health/events.ts`). */
  readonly tell?: (topic: string, text: string) => void
  /** The room that Kubo has left. `null` if it is unknown. */
  readonly room?: () => KuboRoom | null
  /** Gives a pin that needs `bytes` more to another peer. @returns `false` if no other peer can take it */
  readonly onNoRoom?: (cid: Cid, bytes: number) => Promise<boolean>
  /** Called when nothing is left to pin or to unpin. */
  readonly onIdle?: () => void
  readonly clock: Clock
  readonly log: Log
}

export interface TrackerSettings extends OperationRunnerSettings {
  readonly concurrentPins: number
  /**
   * Whether wanted pins that Kubo already has become the cluster's, so that it may remove them later. For a Kubo that another cluster has
   * filled. By default they stay.
   */
  readonly takesOver?: boolean | undefined
  /** See `ExecutionSettings`. */
  readonly areAllNamed?: boolean | undefined
  /** The most pins without progress that run at the same time. For tests. */
  readonly stillMax?: number
  /** Time between two lists of Kubo's pins (`removals.ts`). For tests. */
  readonly listIntervalMs?: number
}

const hushedMax = 1_000
/** The most operations that run at the same time without fetching anything. */
const quickMax = 4
/** The most pins without progress that run at the same time. Each costs Kubo a little memory, and a lookup now and then. */
const stillMax = 200
/** Time limit for Kubo to confirm a pin. It is below the 5 s that other peers wait for an answer. */
const confirmMs = 3_000

/** The longest wait for the operation of a renewed pin before its blocks are checked. */
const renewalMs = 30_000

export class KuboTracker implements Tracker {
  readonly #parts: TrackerParts
  readonly #holdings: Records
  readonly #queue: Queue
  readonly #batches: PinBatches
  readonly #names: PinNames
  readonly #fetches: Fetches
  readonly #tasks: Tasks
  readonly #operations = new Operations()
  readonly #kept: DeferredUnpins
  readonly #comparison: Reconciler
  readonly #execution: Executor
  readonly #presence: Presence
  readonly #inspection: Scrubber
  readonly #verifications: Verifications
  readonly #removals: Removals
  readonly #runner: OperationRunner
  /** Pins that Kubo is to make without announcing them. */
  readonly #hushed = new Recent<Cid, true>(hushedMax)
  /** CIDs that {@link keep} is pinning, once for each call. They have no operation, and no sweep or unpin may overtake them. */
  readonly #keeping: Cid[] = []
  #isServing = false
  #arrived = 0
  /** When Kubo was last back from an absence, on the monotonic clock. It may have lost pins meanwhile. */
  #backMs = Number.NEGATIVE_INFINITY

  constructor(parts: TrackerParts, settings: TrackerSettings) {
    this.#parts = parts
    this.#holdings = new Records(parts.store)
    const { concurrentPins } = settings
    this.#queue = new Queue({ first: concurrentPins, long: concurrentPins, still: settings.stillMax ?? stillMax, quick: quickMax })
    const pace = new Pace(concurrentPins)
    this.#names = new PinNames({ ...parts, isUnpinning: cid => this.#operations.get(cid)?.pin === null })
    this.#batches = new PinBatches(
      {
        ...parts,
        names: this.#names,
        atRest: () => this.#queue.count('still') + this.#queue.count('long'),
        onAnswer: ms => {
          if (pace.answered(ms, parts.clock.monotonicMs())) this.#queue.limit(pace.limit)
        }
      },
      settings
    )
    this.#fetches = new Fetches({
      ...parts,
      queue: this.#queue,
      operations: this.#operations,
      room: parts.room ?? (() => null),
      onNoRoom: parts.onNoRoom ?? (async () => false)
    })
    this.#tasks = new Tasks(logFailures(parts.log))
    this.#kept = new DeferredUnpins(parts, { waitMaxMs: settings.recoverIntervalMs })
    this.#comparison = new Reconciler(
      {
        ...parts,
        holdings: this.#holdings,
        isOwned: cid => this.#isOwned(cid),
        hasRoom: () => this.#runner.hasRoom,
        put: (cid, pin, failure) => this.#runner.put(cid, pin, failure),
        onUnreachable: reason => this.#presence.lost(reason)
      },
      settings
    )
    this.#execution = new Executor(
      {
        ...parts,
        holdings: this.#holdings,
        operations: this.#operations,
        batches: this.#batches,
        names: this.#names,
        isSpare: async (cid, options) => (await parts.isSpare(cid, options)) && !this.#keeping.includes(cid),
        isQuiet: cid => this.#hushed.get(cid) ?? false,
        onTakenBack: () => this.#comparison.tookBack(),
        onArrived: () => this.#arrived++
      },
      settings
    )
    this.#presence = new Presence({
      ...parts,
      tasks: this.#tasks,
      onGone: () => this.#queue.pause(),
      onBack: ({ wasAway }) => {
        this.#queue.resume()
        if (!wasAway) return
        this.#backMs = parts.clock.monotonicMs()
        this.#comparison.ask()
      }
    })
    this.#runner = new OperationRunner(
      {
        ...parts,
        operations: this.#operations,
        holdings: this.#holdings,
        queue: this.#queue,
        fetches: this.#fetches,
        execution: this.#execution,
        comparison: this.#comparison,
        kept: this.#kept,
        presence: this.#presence,
        tasks: this.#tasks
      },
      settings
    )
    this.#inspection = new Scrubber({
      ...parts,
      holdings: this.#holdings,
      isReady: () => this.#presence.error === '' && this.#comparison.hasSwept,
      onUnreachable: reason => this.#presence.lost(reason),
      isOwned: cid => this.#isOwned(cid),
      onDamaged: async (cid, damage) => {
        await this.#runner.recover(cid)
        const operation = this.#operations.get(cid)
        if (operation) operation.damage = damage
      }
    })
    this.#verifications = new Verifications(
      { read: (pin, options) => this.#readAll(pin, options), tasks: this.#tasks, clock: parts.clock },
      settings
    )
    this.#removals = new Removals(
      {
        ...parts,
        holdings: this.#holdings,
        isReady: () => this.#presence.error === '' && this.#comparison.hasSwept,
        isOwned: cid => this.#isOwned(cid),
        onUnreachable: reason => this.#presence.lost(reason),
        onRemoved: cid => this.#comparison.lost(cid),
        onManyRemoved: () => this.#comparison.ask()
      },
      settings
    )
  }

  get kuboError(): string {
    return this.#presence.error
  }

  get kuboGoneMs(): number | null {
    return this.#presence.goneMs
  }

  get arrived(): number {
    return this.#arrived
  }

  get missingBytes(): number {
    return this.#fetches.missingBytes
  }

  get isPartial(): boolean {
    return this.#comparison.isPartial
  }

  get inspectionAgeMs(): number | null {
    return this.#inspection.ageMs
  }

  get inspectionError(): string {
    return this.#inspection.refusal
  }

  get recordsAgeMs(): number | null {
    const comparedMs = Math.max(this.#comparison.sweptMs, this.#removals.listedMs)
    return comparedMs > this.#backMs ? this.#parts.clock.monotonicMs() - comparedMs : null
  }

  start(): void {
    this.#isServing = true
    const { clock } = this.#parts
    this.#tasks.supervise('presence', stop => this.#presence.watch(stop), clock)
    this.#tasks.supervise('removals', stop => this.#removals.run(stop), clock)
    this.#tasks.supervise('comparison', stop => this.#comparison.run(stop), clock)
    this.#tasks.supervise('retry', stop => this.#runner.keepRetrying(stop), clock)
    this.#tasks.supervise('inspection', stop => this.#inspection.run(stop), clock)
  }

  want(pin: Wanted): void {
    this.#runner.want(pin)
  }

  expect(cid: Cid): void {
    if (this.#operations.areFew && !this.#operations.has(cid) && this.#presence.error === '') this.#batches.lookups.begin(cid)
  }

  release(cid: Cid, version: number): void {
    this.#runner.release(cid, version)
  }

  cancel(cid: Cid): void {
    this.#runner.cancel(cid)
  }

  async adopt(cid: Cid, asked = ''): Promise<void> {
    await this.#claim(cid)
    // Only Kubo knows the name: that of the cluster's pin may have a prefix. If Kubo does not answer, the upload does not fail.
    const name = await this.#names.ofUpload(cid, { signal: this.#tasks.signal }).catch(() => null)
    if (name === null) return
    // An upload renames a pin of the cluster, which would otherwise count as made by hand.
    const isRenamed = name !== '' && nameInKubo(asked).endsWith(name)
    const isOutdated = (row: Holding) => row.name !== name && (row.name === undefined || isRenamed)
    await this.#holdings.updateAll(
      [cid],
      (_, now) => (now?.isOurs && now.isPinned && isOutdated(now) && !this.#operations.has(cid) ? { ...now, name } : undefined),
      { isHurried: this.#operations.areFew }
    )
  }

  /** Records that the pin of `cid` is the cluster's, unless it was made by hand before. */
  async #claim(cid: Cid, name?: string): Promise<void> {
    this.#batches.lookups.forget(cid)
    const before = await this.#holdings.get(cid)
    if (before?.isPinned && !before.isOurs) return
    const running = this.#operations.get(cid)
    if (running) running.isOurs = true
    else if (!before?.isPinned) {
      const { generation } = this.#holdings
      const timestamp = this.#parts.clock.wallMs()
      const after = {
        isOurs: true,
        isPinned: true,
        isDamaged: false,
        mode: 'recursive',
        version: 0,
        generation,
        timestamp,
        error: '',
        name
      } as const
      const isHurried = this.#operations.areFew && this.#operations.awaited(cid) !== null
      await this.#holdings.write([{ cid, before, after }], { isHurried })
    }
  }

  hush(cid: Cid, isQuiet: boolean): void {
    if (isQuiet) this.#hushed.set(cid, true)
    else this.#hushed.delete(cid)
  }

  async keep({ cid, mode, name }: Pick<Wanted, 'cid' | 'mode' | 'name'>, { signal = this.#tasks.signal }: Abortable = {}): Promise<void> {
    const { isOurs = false, name: ownName } = (await this.#holdings.get(cid)) ?? {}
    let isClaimed = false
    const record = () => {
      isClaimed = true
      return this.#claim(cid, nameInKubo(name))
    }
    this.#keeping.push(cid)
    try {
      await this.#batches.pin({ cid, mode, name }, { signal, isOurs, ownName, record, onProgress: () => {}, awaited: () => 'seeing' })
      // A sweep may have listed Kubo's pins before this one was made.
      if (isClaimed) await this.#holdings.updateAll([cid], (_, now) => now && { ...now, generation: this.#holdings.generation })
    } finally {
      this.#keeping.splice(this.#keeping.indexOf(cid), 1)
    }
    await this.compare(cid)
  }

  /** Leaves pins in Kubo for good, as if they had been made by hand. */
  async disown(cids: readonly Cid[]): Promise<void> {
    let left = cids
    while (left.length > 0) {
      await this.#holdings.update(left, (_, now) => (now?.isOurs ? { ...now, isOurs: false, version: 0 } : undefined))
      // Unlike `updateAll`, this also finds a row that a running operation has written while ours went to the disk.
      const rows = await Promise.all(left.map(cid => this.#holdings.get(cid)))
      left = left.filter((_, at) => rows[at]?.isOurs && rows[at]?.isPinned)
    }
  }

  compare(cid: Cid): Promise<void> {
    return this.#comparison.reconcile(cid)
  }

  async hasPin({ cid, mode }: Pick<Wanted, 'cid' | 'mode'>, { signal }: Abortable = {}): Promise<boolean> {
    if (this.#operations.has(cid)) return false
    const { kubo } = this.#parts
    return (await covers(kubo, { cid, mode }, { signal })) && !this.#operations.has(cid) && !(await this.#holdings.get(cid))?.isDamaged
  }

  async verify(pin: Pick<Wanted, 'cid' | 'mode'>, options: Abortable = {}): Promise<boolean> {
    // The pin may go while its blocks are read.
    return (await this.hasPin(pin, options)) && (await this.#verifications.isWhole(pin, options)) && this.hasPin(pin, options)
  }

  async status(cid: Cid, wish: Pick<Wanted, 'version'> | null): Promise<LocalStatus> {
    const operation = this.#operations.get(cid)
    if (operation) return this.#shown(operation)
    const holding = await this.#holdings.get(cid)
    // An operation may have started while the row was read.
    const late = this.#operations.get(cid)
    if (late) return this.#shown(late)
    const isBehind = this.#comparison.isBehind || (wish === null && this.#kept.has(cid))
    const now = { isBehind, nowMs: this.#parts.clock.wallMs(), fetched: this.#operations.fetched(cid), kuboError: this.#presence.error }
    return settled(holding, wish, now)
  }

  async confirmed(pin: Pick<Wanted, 'cid' | 'mode' | 'version'>, { signal }: Abortable = {}): Promise<LocalStatus> {
    const status = await this.status(pin.cid, pin)
    if (status.status !== 'pinned') return status
    using limit = new Limit([signal], { ms: confirmMs })
    try {
      if (await this.hasPin(pin, limit)) return status
    } catch (error) {
      signal?.throwIfAborted()
      if (isFault(error, 'kubo_unreachable') || isFault(error, 'timeout')) this.#presence.lost(error.message)
      return { ...status, status: 'cluster_error', error: messageOf(error), progress: null }
    }
    // Before the tracker has started, it must not change Kubo.
    if (!this.#isServing) return { ...status, status: 'unexpectedly_unpinned', error: 'Kubo does not have this pin', progress: null }
    await this.#comparison.lost(pin.cid)
    return this.status(pin.cid, pin)
  }

  /** What Kubo has fetched of a pin that runs, or that was among the last to end. */
  progressOf(cid: Cid): FetchProgress | null {
    return this.#operations.get(cid)?.progress ?? this.#operations.fetched(cid)
  }

  *operations(): Iterable<readonly [Cid, LocalStatus]> {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const operation of this.#operations.all()) yield [operation.cid, shown(operation, { nowMs })]
  }

  onChange(cid: Cid, listener: () => void, { isBlind = false }: { readonly isBlind?: boolean } = {}): Disposable {
    const subscription = this.#operations.onChange(cid, listener, isBlind)
    this.#batches.hurry(cid, isBlind)
    if (this.#operations.areFew && this.#operations.has(cid)) this.#holdings.hurry()
    if (this.#operations.has(cid)) this.#queue.hurry(cid)
    // The operation may be one of those that did not fit into memory.
    else if (this.#comparison.isBehind) this.#tasks.run('awaited pin', () => this.#comparison.reconcile(cid))
    return subscription
  }

  /** Calls `listener` with each CID whose status or progress has changed. It must not throw. Dispose of the result to end that. */
  onEveryChange(listener: (cid: Cid) => void): Disposable {
    this.#operations.listeners.add(listener)
    return { [Symbol.dispose]: () => this.#operations.listeners.delete(listener) }
  }

  async recover({ cid, hasMissedChanges = false }: { cid?: Cid; hasMissedChanges?: boolean } = {}): Promise<number> {
    if (cid !== undefined) {
      return !(await this.#isWhole(cid)) && (await this.#runner.recover(cid)) ? 1 : 0
    }
    if (hasMissedChanges) {
      this.#comparison.fallBehind()
      this.#tasks.run('missed changes', () => this.#runner.updateAll())
    }
    const started = this.#runner.recoverAll()
    this.#comparison.ask()
    return started
  }

  inspect(): void {
    this.#inspection.hurry()
  }

  counts(): TrackerCounts {
    const { queued, pinning, failed, unpinning } = this.#operations.tally
    const { pins, unpins, failures } = this.#comparison.beyond
    return {
      queued: queued + pins,
      pinning,
      failed: failed + failures,
      unpinning: unpinning + unpins,
      pinned: this.#holdings.held,
      lost: this.#holdings.lost,
      ...(this.#holdings.unreadable > 0 && { unreadable: this.#holdings.unreadable })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const tasks = this.#tasks[Symbol.asyncDispose]()
    for (const { abort } of this.#operations.all()) abort?.abort(new Error('this peer stops'))
    await Promise.all([tasks, this.#queue.stop()])
  }

  #isOwned(cid: Cid): boolean {
    return this.#operations.has(cid) || this.#keeping.includes(cid)
  }

  #shown(operation: Operation): LocalStatus {
    return shown(operation, { kuboError: this.#presence.error, nowMs: this.#parts.clock.monotonicMs() })
  }

  async #readAll({ cid, mode }: KuboPin, options: Abortable): Promise<boolean> {
    try {
      const read = await this.#inspection.look(cid, options)
      return read === 'recursive' || read === mode
    } catch (error) {
      if (!isFault(error, 'kubo_unreachable')) throw error
      this.#presence.lost(error.message)
      return false
    }
  }

  /** Blocks are not checked while a pin has an operation. That of a pin which Kubo already has is short, so this waits for it. */
  async #untilRenewed(cid: Cid): Promise<void> {
    const row = await this.#holdings.get(cid)
    if (!row?.isPinned || row.isDamaged || this.#operations.get(cid)?.error !== '') return
    const ended = Promise.withResolvers<void>()
    using _changes = this.onChange(cid, () => this.#operations.has(cid) || ended.resolve(), { isBlind: true })
    await sleepUnlessWoken(this.#parts.clock, renewalMs, { woken: ended.promise, signal: this.#tasks.signal })
  }

  /** Checks that Kubo lists a pin and has all its blocks. */
  async #isWhole(cid: Cid): Promise<boolean> {
    const { signal } = this.#tasks
    const { kubo, wish } = this.#parts
    try {
      await this.#untilRenewed(cid)
      await this.#inspection.look(cid, { signal })
      const [wanted, row] = await Promise.all([wish(cid), this.#holdings.get(cid)])
      return wanted !== undefined && row !== undefined && meets(row, wanted) && (await kubo.hasPin({ cid, mode: row.mode }, { signal }))
    } catch (error) {
      if (signal.aborted) return true
      if (!isFault(error, 'kubo_unreachable')) throw error
      this.#presence.lost(error.message)
      return false
    }
  }
}
