/**
 * Owns the operations in memory, one per CID at most, and is their only writer: every change is an event for `operation.ts`, whose effects
 * are performed here. Queues attempts, retries failed ones, and repeats deferred unpins. Operations that do not fit into memory are left
 * to the reconciler.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { backoffAfter, jittered } from '../../src/runtime/backoff.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Rate, type Remainder, TransferMeter } from '../../src/runtime/estimates.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid, FetchProgress, Transfer } from '../../src/types.ts'
import { codeOfError, isFaultOfKubo } from '../kubo/copy-errors.ts'
import { Watchers } from '../state/watchers.ts'
import type { Attempt, Executor, Waiter } from './executor.ts'
import { type FetchMonitor, Preempted } from './fetch-monitor.ts'
import type { KuboFailures } from './kubo-failures.ts'
import {
  isProgressing,
  isRunning,
  isUntried,
  missingBytesOf,
  type Operation,
  type OperationEvent,
  ownsAttempt,
  statusOf,
  transition
} from './operation.ts'
import type { PartialCopies } from './partial-copies.ts'
import type { ProviderLookups } from './provider-lookups.ts'
import type { LaneName, Queue } from './queue/queue.ts'
import { type Kind, Window } from './queue/window.ts'
import type { Reconciler } from './reconciler.ts'
import type { SpaceGuard } from './space-guard.ts'
import type { Wanted } from './tracker-api.ts'

export interface SchedulerParts {
  readonly queue: Queue
  readonly executor: Executor
  readonly monitor: FetchMonitor
  readonly providerLookups: Pick<ProviderLookups, 'watch'>
  readonly spaceGuard: Pick<SpaceGuard, 'watch' | 'requireSpace'>
  readonly partial: Pick<PartialCopies, 'onProgress' | 'forget'>
  /** Counts what does not fit into memory, and finds it again later. */
  readonly backlog: Pick<Reconciler, 'drop' | 'onEvicted' | 'onUnpinForgotten' | 'wake' | 'review' | 'backlog' | 'isCounting'>
  readonly tasks: Tasks
  readonly onUnreachable: (reason: string) => void
  readonly failures: Pick<KuboFailures, 'diagnose' | 'onFailed'>
  readonly emit: (topic: string, text: string) => void
  readonly onIdle: () => void
  readonly clock: Clock
  readonly log: Log
}

export interface SchedulerSettings {
  /** Time between two sweeps, and the longest backoff of a failed operation. */
  readonly recoverIntervalMs: number
  /** Pins that are younger than this and have failed no more than `priorityMaxRetries` times start first. */
  readonly priorityMaxAgeMs: number
  readonly priorityMaxRetries: number
  /** The most operations in memory. For tests. */
  readonly windowMax?: number
}

/** The most entries in each cache of CIDs. A deferred unpin that does not fit is found by the reconciler. */
const cacheMax = 1_000
const noRate = new Rate(20_000)

const retryMinMs = 5_000

export class Scheduler {
  readonly #parts: SchedulerParts
  readonly #settings: SchedulerSettings
  readonly #window: Window
  readonly #operations = new Map<Cid, Operation>()
  /** Aborts the running attempt of a CID. */
  readonly #aborts = new Map<Cid, AbortController>()
  /** Unpins to repeat: other holders do not have their copies yet, or Kubo may have completed an interrupted pin. Times are monotonic. */
  readonly #deferred = new Map<Cid, { readonly sinceMs: number; readonly dueMs: number }>()
  /** Pins that Kubo has just removed. It has their blocks until the next garbage collection. */
  readonly #justUnpinned = new Recent<Cid, true>(cacheMax)
  /** The final progress of recently completed pins. */
  readonly #fetched = new Recent<Cid, FetchProgress>(cacheMax)
  readonly #waiters = { progress: new Watchers<Cid>(), result: new Watchers<Cid>() }
  /** Called with each CID whose status or progress has changed. They must not throw. */
  readonly listeners = new Listeners<[cid: Cid]>()
  readonly #counts = { pin_queued: 0, pinning: 0, pin_error: 0, unpin_queued: 0, unpinning: 0, unpin_error: 0 }
  /** Download rate of each started pin. It starts anew with each attempt. */
  readonly #rates = new Map<Cid, Rate>()
  /** Since the first of the pins that wait or run was queued. */
  #meter: TransferMeter | undefined

  constructor(parts: SchedulerParts, settings: SchedulerSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#window = new Window(settings.windowMax ?? 10_000)
  }

  get operations(): ReadonlyMap<Cid, Operation> {
    return this.#operations
  }

  get rates(): ReadonlyMap<Cid, Rate> {
    return this.#rates
  }

  get counts(): { readonly queued: number; readonly pinning: number; readonly failed: number; readonly unpinning: number } {
    const { pin_queued, pinning, pin_error, unpin_queued, unpinning, unpin_error } = this.#counts
    return { queued: pin_queued, pinning, failed: pin_error + unpin_error, unpinning: unpin_queued + unpinning }
  }

  /** See `KuboTracker.fetching`. */
  get fetching(): Transfer | undefined {
    return this.#pinsLeft === 0 ? undefined : this.#meter?.read(this.#parts.backlog.isCounting ? undefined : this.#remainder())
  }

  /** Counts the bytes of pins that report no progress of their own. */
  addBytes(bytes: number): void {
    this.#meter?.add({ bytes })
  }

  /** Whether the reconciler may add operations. Half of the memory is reserved for new pins, so that they do not wait behind a backlog. */
  get hasCapacity(): boolean {
    return this.#operations.size < this.#window.max / 2
  }

  /** Like {@link hasCapacity}, but each kind has a quarter of the memory however many of the other kind there are. */
  hasCapacityFor(kind: Kind): boolean {
    return this.hasCapacity || this.#window.sizeOf(kind) < this.#window.max / 4
  }

  /** For a pin that has failed before. Those that wait stay below a quarter of the memory, at which a refill is woken. */
  get hasCapacityForRetry(): boolean {
    return this.hasCapacityFor('pin') && (this.counts.failed < this.#window.max / 5 || !this.#parts.queue.hasWaiting('stalled'))
  }

  /** Whether there are too few operations for their records to share a write. */
  get isNearlyIdle(): boolean {
    return this.#operations.size <= 2
  }

  /** The CIDs whose unpins will be repeated. */
  get deferred(): ReadonlyMap<Cid, unknown> {
    return this.#deferred
  }

  /** The progress of a running pin, or of one that was among the last to complete. */
  progressOf(cid: Cid): FetchProgress | null {
    return this.#operations.get(cid)?.progress ?? this.#fetched.get(cid) ?? null
  }

  waiterOf(cid: Cid): Waiter | null {
    return this.#waiters.progress.has(cid) ? 'progress' : this.#waiters.result.has(cid) ? 'result' : null
  }

  /** Registers a client that waits for `cid`, until the result is disposed. Its operation moves to the front of the queue. */
  addWaiter(cid: Cid, waiter: Waiter, listener: () => void, options?: { readonly isBrief?: boolean }): Disposable {
    const subscription = this.#waiters[waiter].watch(cid, listener)
    this.#parts.queue.prioritize(cid, options)
    return subscription
  }

  /** See `KuboTracker.want`. */
  want(pin: Wanted): void {
    const { cid, origins } = pin
    // While the repeated unpin ran, a refill would pass over the CID.
    this.#deferred.delete(cid)
    if (!this.#makeRoom(cid, 'pin', pin.owner)) return this.#parts.backlog.drop(cid, 'pin')
    const before = this.#operations.get(cid)
    const after = this.dispatch(cid, { type: 'want', pin })
    if (after === before || after?.state !== before?.state) return
    // The running fetch continues with the new version, which may name new origins.
    const added = origins.filter(origin => !before?.pin?.origins.includes(origin))
    void this.#parts.executor.connect(added, { signal: this.#aborts.get(cid)?.signal })
  }

  /** See `KuboTracker.release`. */
  release(cid: Cid, version: number, owner?: string): void {
    if (this.#makeRoom(cid, 'unpin', owner)) this.dispatch(cid, { type: 'release', version, owner })
    else this.#parts.backlog.drop(cid, 'unpin')
  }

  /** Applies `event` to the operation of `cid`, and performs the effects. @returns the operation that the event has left */
  dispatch(cid: Cid, event: OperationEvent): Operation | undefined {
    const { clock } = this.#parts
    const { priorityMaxAgeMs, priorityMaxRetries } = this.#settings
    const before = this.#operations.get(cid)
    const context = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs(), priorityMaxAgeMs, priorityMaxRetries }
    const after = transition(cid, before, event, context)
    if (after === before) return after
    if (before) this.#counts[statusOf(before)]--
    if (after) this.#counts[statusOf(after)]++
    if (before?.pin !== after?.pin || before?.owner !== after?.owner) {
      if (before) this.#window.count(before, -1)
      if (after) this.#window.count(after, 1)
    }
    this.#measure(cid, event, before, after)
    if (before) this.#notePartialCopy(before, event)
    if (after) this.#update(before, after)
    else if (before) this.#remove(before)
    return after
  }

  readonly worker: Worker = { name: 'retry', intervalMs: 1_000, isDelayed: true, work: () => this.#retryDue() }

  /** Retries the failed operations and the deferred unpins that are due. */
  #retryDue(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const { cid, state } of this.#operations.values())
      if (state.name === 'failed' && state.retryAtMs <= nowMs) this.dispatch(cid, { type: 'retry' })
    for (const [cid, { sinceMs, dueMs }] of this.#deferred)
      if (dueMs <= nowMs) this.dispatch(cid, { type: 'schedule', pin: null, history: { sinceMs } })
  }

  /** Aborts the running attempts, and waits for their end. */
  stop(): Promise<void> {
    for (const abort of this.#aborts.values()) abort.abort(new Error('this peer stops'))
    return this.#parts.queue.stop()
  }

  get #pinsLeft(): number {
    return this.#counts.pin_queued + this.#counts.pinning + this.#parts.backlog.backlog.pins
  }

  /** Large pins count with their size also while they wait for their next turn, or are tried again: they are the ones that end last. */
  #remainder(): Remainder {
    const monotonicMs = this.#parts.clock.monotonicMs()
    const { pinning } = this.#counts
    const left = { queued: this.#pinsLeft - pinning, unsized: pinning, sized: 0, missingBytes: 0 }
    for (const cid of this.#rates.keys()) {
      const operation = this.#operations.get(cid)
      if (operation === undefined) continue
      const kind = isProgressing(operation, { monotonicMs }) ? 'unsized' : statusOf(operation) === 'pin_queued' ? 'queued' : undefined
      if (kind === 'unsized' && statusOf(operation) === 'pin_error') left.unsized++
      // Nothing is missing either if the root has stated too small a size.
      const missingBytes = missingBytesOf(operation)
      if (kind === undefined || !missingBytes) continue
      left[kind]--
      left.sized++
      left.missingBytes += missingBytes
    }
    return left
  }

  #measure(cid: Cid, { type }: OperationEvent, before: Operation | undefined, after: Operation | undefined): void {
    if (!after?.pin) this.#rates.delete(cid)
    else if (after.state.name !== 'pinning') {
      if (this.#rates.has(cid)) this.#rates.set(cid, noRate)
    }
    // Kubo first reads the blocks of earlier attempts, at the speed of its disk.
    else if (type === 'progress' && after.progress?.bytes === after.maxBytes)
      this.#rates.set(cid, (this.#rates.get(cid) ?? noRate).after(after.state.progressMs, after.maxBytes))
    if (this.#pinsLeft === 0) this.#meter = undefined
    else if (this.#meter === undefined) this.#meter = new TransferMeter(this.#parts.clock)
    else if (type === 'succeeded' && before?.pin) this.#meter.add({ pins: 1 })
    else if (type === 'progress' && before && after && after.maxBytes > before.maxBytes) this.addBytes(after.maxBytes - before.maxBytes)
  }

  /** The blocks of a repair have a pin. */
  #notePartialCopy({ cid, state, damage }: Operation, event: OperationEvent): void {
    const { partial, clock } = this.#parts
    if (event.type === 'succeeded' || event.type === 'cancel') partial.forget(cid)
    else if (event.type === 'progress' && isRunning(state) && damage === '')
      partial.onProgress(cid, event.progress, clock.monotonicMs() - state.progressMs)
  }

  /** An operation that a client waits for always fits, because the number of clients is limited. @returns whether it fits */
  #makeRoom(cid: Cid, kind: Kind, owner = ''): boolean {
    if (this.#window.hasRoom(kind) || this.#operations.has(cid) || this.waiterOf(cid) !== null) return true
    const { queue, backlog } = this.#parts
    const donor = this.#window.donorFor(owner, kind)
    const candidates = donor === undefined ? [] : Iterator.from(queue.waitingOf(donor, kind === 'pin' ? 'main' : 'unpin'))
    const evicted = candidates.find(other => {
      const operation = this.#operations.get(other)
      return operation !== undefined && isUntried(operation) && queue.laneOf(other) === undefined
    })
    if (evicted === undefined) return this.#window.hasShare(owner, kind)
    queue.remove(evicted)
    backlog.drop(evicted, kind)
    this.dispatch(evicted, { type: 'evict' })
    return true
  }

  #update(before: Operation | undefined, after: Operation): void {
    const { cid, state } = after
    this.#operations.set(cid, after)
    if (before === undefined) this.#deferred.delete(cid)
    else if (isRunning(before.state) && !isRunning(state))
      this.#aborts.get(cid)?.abort(new Error(after.error || 'a newer version of the pin replaces this operation'))
    if (before === undefined || isVisibleChange(before, after)) this.#notify(cid)
    if (state === before?.state) return
    if (state.name === 'queued') this.#enqueue(after)
    else if (state.name === 'cancelled' && before !== undefined) {
      this.#parts.queue.remove(cid)
      this.#parts.tasks.run('cancelled pin', async () => void (await this.#recordFailure(after)))
    }
  }

  #remove({ cid, pin, progress }: Operation): void {
    this.#operations.delete(cid)
    if (pin === null) this.#fetched.delete(cid)
    // A pin that was already there has no new progress, so the numbers of its last fetch are kept.
    else if (progress) this.#fetched.set(cid, progress)
    this.#notify(cid)
    const areUnpinsFew = pin === null && this.#window.sizeOf('unpin') < this.#window.max / 8
    if (areUnpinsFew || this.#operations.size < this.#window.max / 4) this.#parts.backlog.wake()
    if (this.#operations.size === 0) this.#parts.onIdle()
  }

  #notify(cid: Cid): void {
    this.#waiters.progress.notify(cid)
    this.#waiters.result.notify(cid)
    this.listeners.notify(cid)
  }

  #enqueue(operation: Operation): void {
    const { queue, tasks } = this.#parts
    const { cid, pin, owner, isPriority, sinceMs } = operation
    const lane = this.#laneFor(operation)
    if (pin) this.#justUnpinned.delete(cid)
    const run = () => tasks.runToEnd('pin', () => this.#attempt(cid))
    queue.add({ cid, lane, owner, isPriority, isAwaited: this.waiterOf(cid) !== null, sinceMs, run })
  }

  #laneFor({ cid, pin, state, isLarge, attempts }: Operation): LaneName {
    if (pin === null) return 'unpin'
    if ('awaitsLookup' in state) return 'lookup'
    // A pin that is wanted again right after its removal starts at once, before a garbage collection takes its blocks.
    if (this.waiterOf(cid) !== null || this.#justUnpinned.get(cid)) return 'awaited'
    return isLarge ? 'long' : attempts > 0 ? 'stalled' : 'main'
  }

  async #attempt(cid: Cid): Promise<void> {
    const { executor, monitor, spaceGuard, backlog, failures } = this.#parts
    const operation = this.dispatch(cid, { type: 'start' })
    if (operation?.state.name !== 'preparing') return
    const abort = new AbortController()
    this.#aborts.set(cid, abort)
    const attempt = this.#attemptOf(operation, abort)
    let isHeld = false
    try {
      if (operation.pin) {
        using _monitored = monitor.watch(attempt)
        using _limited = this.#parts.providerLookups.watch(attempt)
        using _counted = spaceGuard.watch(attempt)
        await spaceGuard.requireSpace(attempt, operation.pin)
        await executor.pin(attempt, operation.pin)
      } else {
        const outcome = await executor.unpin(attempt, () => this.#justUnpinned.set(cid, true))
        isHeld = outcome === 'held'
        // Kubo may complete an interrupted pin a moment later.
        if (attempt.isCurrent() && (outcome === 'deferred' || operation.followsPin)) this.#defer(operation)
      }
    } catch (error) {
      // A waiting call ends at an error of the content, and fails over at one of Kubo. So the cause is found before the failure shows.
      const mayBeKubosFault = operation.pin !== null && (isFault(error, 'kubo_error') || isFault(error, 'refused'))
      const cause = mayBeKubosFault ? await failures.diagnose(error, { isRetry: operation.attempts > 0 }) : error
      this.#aborts.delete(cid)
      return this.#fail(cid, cause)
    }
    this.#aborts.delete(cid)
    this.dispatch(cid, { type: 'succeeded' })
    // If the hold has ended during the attempt, the reconciler has skipped the CID.
    if (isHeld) backlog.review(cid)
  }

  #attemptOf(started: Operation, abort: AbortController): Attempt {
    const { cid } = started
    const operation = () => this.#operations.get(cid) ?? started
    const isCurrent = () => this.#aborts.get(cid) === abort && ownsAttempt(operation())
    return {
      signal: abort.signal,
      abort: reason => abort.abort(reason),
      operation,
      isCurrent,
      report: event => void (isCurrent() && this.dispatch(cid, event)),
      waiter: () => this.waiterOf(cid),
      isUrgent: () => this.isNearlyIdle && this.waiterOf(cid) !== null
    }
  }

  async #fail(cid: Cid, error: unknown): Promise<void> {
    const { tasks, backlog, log, emit, onUnreachable } = this.#parts
    const before = this.#operations.get(cid)
    // If the store has failed, this peer is about to stop. The operation has not failed: the next start finds it.
    if (!before || !isRunning(before.state) || tasks.signal.aborted || isFault(error, 'storage_failed')) return
    if (error instanceof Preempted) return void this.dispatch(cid, { type: error.lane === 'lookup' ? 'deferred' : 'preempted' })
    const isKuboGone = isFault(error, 'kubo_unreachable')
    if (isKuboGone) onUnreachable(messageOf(error))
    const backoffMs = this.#backoffMs(retryMinMs, before.attempts + 1)
    const code = codeOfError(error)
    const after = this.dispatch(cid, { type: 'failed', reason: messageOf(error), code, isKuboGone, backoffMs })
    if (after?.state.name !== 'failed') return
    // A garbage collection may be the only way to get the space.
    if (isFaultOfKubo(code)) this.#parts.partial.forget(cid)
    const { pin, attempts, error: reason } = after
    log.warn({ cid, attempt: attempts, code, reason }, pin ? 'pin failed' : 'unpin failed')
    this.#parts.failures.onFailed(cid, { code, text: reason })
    // Only the first failure is an event. The status shows the others.
    if (attempts === 1) emit('pins failed', `${cid} ${pin ? 'could not be pinned' : 'could not be removed'}: ${reason}`)
    // Failed operations must not fill the memory. Those above an eighth of it are evicted, and retried after the next sweep.
    if (!(await this.#recordFailure(after)) || this.counts.failed <= this.#window.max / 8) return
    backlog.onEvicted()
    this.dispatch(cid, { type: 'evict' })
  }

  /** @returns whether the operation is still in the state that was recorded */
  async #recordFailure(operation: Operation): Promise<boolean> {
    const isUnchanged = () => this.#operations.get(operation.cid)?.state === operation.state
    await this.#parts.executor.recordFailure(operation, isUnchanged)
    return isUnchanged()
  }

  /** The longer an unpin has been deferred, the later its next attempt. */
  #defer({ cid, sinceMs }: Operation): void {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#deferred.size >= cacheMax) this.#parts.backlog.onUnpinForgotten()
    else this.#deferred.set(cid, { sinceMs, dueMs: nowMs + this.#backoffMs(Math.max(retryMinMs, nowMs - sinceMs), 1) })
  }

  #backoffMs(firstMs: number, failures: number): number {
    return jittered(backoffAfter(failures, { firstMs, maxMs: this.#settings.recoverIntervalMs }))
  }
}

const visibleFields = ['pin', 'error', 'progress', 'damage', 'size', 'providers', 'attempts'] as const

function isVisibleChange(before: Operation, after: Operation): boolean {
  return statusOf(before) !== statusOf(after) || visibleFields.some(field => before[field] !== after[field])
}
