/**
 * The life of operations: they wait in the queue, run, fail and are tried again, until Kubo has done what is wanted. Each CID has one at most,
 * and a newer one replaces it.
 */
import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import type { Presence } from '../kubo/presence.ts'
import { jittered, retryMinMs } from '../kubo/retries.ts'
import type { DeferredUnpins } from './deferred-unpins.ts'
import type { Executor } from './executor.ts'
import { type Fetches, providersMs, TurnOver } from './fetches.ts'
import { isResting, type Operation, type Operations } from './operations.ts'
import type { Queue } from './queue.ts'
import type { PutOptions, Reconciler } from './reconciler.ts'
import { cancelledError, type Holding, type Records } from './records.ts'
import type { LocalStatus, Wanted } from './tracker-api.ts'

export interface OperationRunnerParts {
  readonly operations: Operations
  readonly holdings: Records
  readonly queue: Queue
  readonly fetches: Pick<Fetches, 'watch' | 'admit'>
  readonly execution: Executor
  readonly comparison: Pick<Reconciler, 'drop' | 'setAside' | 'wake'>
  readonly kept: DeferredUnpins
  readonly presence: Pick<Presence, 'lost'>
  readonly tasks: Tasks
  /** The present pin of a CID, if this peer should hold it. */
  readonly wish: (cid: Cid) => Promise<Wanted | undefined>
  /** Records an event (`cluster/health/events.ts`). */
  readonly tell?: (topic: string, text: string) => void
  /** Called when the last operation has ended. */
  readonly onIdle?: () => void
  readonly clock: Clock
  readonly log: Log
}

export interface OperationRunnerSettings {
  /** Time between two comparisons of wanted pins with Kubo's pins. A failed operation is tried again within this time. */
  readonly recoverIntervalMs: number
  /** Pins that are younger than this and have failed no more than `priorityMaxRetries` times start first. */
  readonly priorityMaxAgeMs: number
  readonly priorityMaxRetries: number
  /** The most operations in memory. For tests. */
  readonly windowMax?: number
}

const windowMax = 10_000
/** If Kubo stops answering this many times in a row while it works on a pin, the pin has failed: it may be the reason. */
const interruptionsMax = 3
/** A fetch has stalled after this time without a new block. */
const stallMs = 10_000

export class OperationRunner {
  readonly #parts: OperationRunnerParts
  readonly #settings: OperationRunnerSettings
  readonly #operations: Operations
  readonly #windowMax: number

  constructor(parts: OperationRunnerParts, settings: OperationRunnerSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#operations = parts.operations
    this.#windowMax = settings.windowMax ?? windowMax
  }

  /**
   * Whether there is room for operations that were found by comparing lists. Half of the memory is kept for new pins, so that they do not wait
   * behind all others.
   */
  get hasRoom(): boolean {
    return this.#operations.size < this.#windowMax / 2
  }

  /** See `Tracker.want`. */
  want(pin: Wanted): void {
    const running = this.#operations.get(pin.cid)
    if (running?.pin && running.pin.version >= pin.version) return
    if (running?.pin?.mode === pin.mode && this.#isMoving(running)) this.#renew(running, pin)
    else this.#putOrDrop(pin.cid, pin)
  }

  /** See `Tracker.release`. */
  release(cid: Cid, version: number): void {
    const running = this.#operations.get(cid)
    if (running?.pin && running.pin.version > version) return
    if (running && running.pin === null && !isResting(running)) return
    this.#putOrDrop(cid, null)
  }

  /** See `Tracker.cancel`. */
  cancel(cid: Cid): void {
    const operation = this.#operations.get(cid)
    if (!operation?.pin || operation.isCancelled) return
    operation.isCancelled = true
    operation.retryAtMs = Number.POSITIVE_INFINITY
    this.#parts.queue.remove(cid)
    operation.abort?.abort(new Error(cancelledError))
    this.#operations.become(operation, 'pin_error', this.#parts.clock.wallMs(), cancelledError)
    this.#parts.tasks.run('cancelled pin', () => this.#recordCancelled(operation))
  }

  /**
   * Writes into the row that the pin was cancelled, so that a restart does not begin it again. The version shows whether somebody has asked
   * for the pin since.
   */
  async #recordCancelled(operation: Operation): Promise<void> {
    const { cid, pin } = operation
    const before = await this.#parts.holdings.get(cid)
    if (!pin || !operation.isCancelled || !this.#operations.isCurrent(operation) || before?.isPinned) return
    const { generation } = this.#parts.holdings
    const row = before ?? noPin(pin.mode, this.#parts.clock.wallMs())
    await this.#parts.holdings.write([
      { cid, before, after: { ...row, version: pin.version, generation, error: cancelledError, attempts: 1 } }
    ])
  }

  /** Starts the operation of a CID again if it has failed, or one for its wanted pin if there is none. @returns whether it did */
  async recover(cid: Cid): Promise<boolean> {
    const running = this.#operations.get(cid)
    if (running) {
      const hasFailed = running.error !== ''
      if (hasFailed) this.#beginAnew(running)
      return hasFailed
    }
    const wish = await this.#parts.wish(cid)
    if (wish === undefined || this.#operations.has(cid)) return false
    this.#putOrDrop(cid, wish)
    return true
  }

  /** Starts all failed operations again, except those that were cancelled. @returns how many */
  recoverAll(): number {
    const failed = [...this.#operations.all()].filter(({ error, isCancelled }) => error !== '' && !isCancelled)
    for (const operation of failed) this.#beginAnew(operation)
    return failed.length
  }

  /** Replaces operations whose wanted pin has changed without notice. Comparisons leave CIDs with an operation alone. */
  async updateAll(): Promise<void> {
    const update = async ({ cid, pin }: Operation) => {
      const wish = await this.#parts.wish(cid)
      if (wish) this.want(wish)
      else if (pin) this.release(cid, pin.version)
    }
    await Promise.all([...this.#operations.all()].map(update))
  }

  /** Tries failed operations again when their time has come, and removes pins from Kubo that were kept for other holders. */
  async keepRetrying(stop: AbortSignal): Promise<void> {
    for (;;) {
      await this.#parts.clock.sleep(1_000, { signal: stop })
      const nowMs = this.#parts.clock.monotonicMs()
      for (const operation of this.#operations.all()) if (isResting(operation) && operation.retryAtMs <= nowMs) this.#enqueue(operation)
      for (const [cid, sinceMs] of this.#parts.kept.due()) this.put(cid, null, { sinceMs })
    }
  }

  #putOrDrop(cid: Cid, pin: Wanted | null): void {
    // A pin that somebody waits for always fits: the number of those who wait is limited.
    if (this.#operations.size < this.#windowMax || this.#operations.has(cid) || this.#operations.awaited(cid)) this.put(cid, pin)
    else this.#parts.comparison.drop(cid, pin ? 'pin' : 'unpin')
  }

  /**
   * @param options.error why the last attempt failed, and `attempts` how many failed in a row. Both are empty if somebody has asked for the
   * pin since
   */
  put(
    cid: Cid,
    pin: Wanted | null,
    {
      sinceMs = this.#parts.clock.monotonicMs(),
      error = '',
      attempts = 0,
      isCancelled = false
    }: { readonly sinceMs?: number } & Partial<PutOptions> = {}
  ): void {
    this.#parts.kept.delete(cid)
    const old = this.#operations.get(cid)
    old?.abort?.abort(new Error('a newer version of the pin replaces this operation'))
    const operation: Operation = {
      cid,
      pin: pin && only(pin),
      mayBeSetAside: old === undefined,
      followsPin: old !== undefined && (old.followsPin || old.status === 'pinning' || old.interruptions > 0),
      abort: null,
      status: isCancelled ? 'pin_error' : pin ? 'pin_queued' : 'unpin_queued',
      error,
      damage: '',
      attempts,
      interruptions: 0,
      timestamp: this.#parts.clock.wallMs(),
      sinceMs,
      movedMs: sinceMs,
      isOurs: old?.isOurs ?? false,
      isPriority: false,
      progress: null,
      isHeldUp: false,
      lastBlock: 0,
      startedMs: sinceMs,
      isLarge: false,
      isOffered: false,
      mostBytes: old?.mostBytes ?? 0,
      size: old?.size,
      providers: undefined,
      lookupMs: providersMs,
      isCancelled,
      retryAtMs: isCancelled ? Number.POSITIVE_INFINITY : 0,
      nextAttempt: this.#parts.clock.wallMs()
    }
    this.#operations.set(operation)
    if (!isCancelled) this.#enqueue(operation)
  }

  /**
   * Whether a fetch makes progress. If it has stalled, it is worth starting again, because Kubo's Bitswap can stall although a connected
   * node has every block.
   */
  #isMoving({ status, movedMs }: Operation): boolean {
    return status === 'pinning' && this.#parts.clock.monotonicMs() - movedMs < stallMs
  }

  /**
   * Changes the options of a running fetch. It is not started again: that could take hours, and a pin that is renewed each hour would never
   * end.
   */
  #renew(operation: Operation, pin: Wanted): void {
    const known = new Set(operation.pin?.origins)
    operation.pin = only(pin)
    this.#forgive(operation)
    const { signal } = operation.abort ?? {}
    void this.#parts.execution.connect(
      pin.origins.filter(origin => !known.has(origin)),
      { signal }
    )
  }

  /** Starts a failed operation again, because somebody has asked for it: the caller waits for a new attempt, not for the old error. */
  #beginAnew(operation: Operation): void {
    this.#forgive(operation)
    if (isResting(operation)) this.#enqueue(operation)
    else if (operation.status === 'pinning' && !this.#isMoving(operation)) this.put(operation.cid, operation.pin)
  }

  #forgive(operation: Operation): void {
    operation.attempts = 0
    operation.isCancelled = false
    this.#operations.become(operation, operation.status, this.#parts.clock.wallMs(), '')
  }

  #enqueue(operation: Operation): void {
    const { cid, pin } = operation
    const isYoung = pin !== null && this.#parts.clock.wallMs() - pin.timestamp < this.#settings.priorityMaxAgeMs
    operation.isPriority = isYoung && operation.attempts <= this.#settings.priorityMaxRetries
    this.#become(operation, pin ? 'pin_queued' : 'unpin_queued')
    // If Kubo has just removed the pin and it is wanted again, its blocks are still there. Start it at once, before a garbage collection.
    const isQuick = pin === null || this.#operations.takeDropped(cid)
    const isAwaited = this.#operations.awaited(cid) !== null
    const lane = isQuick ? 'quick' : operation.isLarge ? 'long' : operation.attempts > 0 && !isAwaited ? 'still' : 'first'
    this.#parts.queue.add({
      cid,
      lane,
      isPriority: operation.isPriority,
      isAwaited,
      run: () => this.#parts.tasks.runToEnd('pin', () => this.#run(operation))
    })
  }

  async #run(operation: Operation): Promise<void> {
    if (!this.#operations.isCurrent(operation)) return
    operation.abort = new AbortController()
    try {
      if (operation.pin) {
        operation.startedMs = this.#parts.clock.monotonicMs()
        // Its time in the queue says nothing about its content.
        operation.movedMs = operation.startedMs
        operation.isOffered = false
        using _watched = this.#parts.fetches.watch(operation)
        await this.#parts.fetches.admit(operation, operation.pin, operation.abort)
        await this.#parts.execution.pin(operation, operation.pin, operation.abort.signal)
      } else {
        const isGone = await this.#parts.execution.unpin(operation, operation.abort.signal)
        // Kubo may complete an interrupted pin a moment later.
        if (!isGone || operation.followsPin) this.#parts.kept.add(operation.cid, operation.sinceMs)
      }
      this.#done(operation)
    } catch (error) {
      if (this.#operations.isCurrent(operation)) await this.#failed(operation, error)
    } finally {
      operation.abort = null
    }
  }

  async #failed(operation: Operation, error: unknown): Promise<void> {
    const { log, clock } = this.#parts
    if (this.#parts.tasks.signal.aborted || operation.isCancelled) return
    // The store takes nothing any more, so this peer is about to stop. The pin has not failed: the next start finds it.
    if (isFault(error, 'storage_failed')) return
    if (error instanceof TurnOver) {
      this.#enqueue(operation)
      return
    }
    let reason = messageOf(error)
    if (isFault(error, 'kubo_unreachable')) {
      this.#parts.presence.lost(reason)
      // Most likely the pin is not the reason. It waits for Kubo like all others, and this attempt does not count.
      if (++operation.interruptions < interruptionsMax) {
        this.#enqueue(operation)
        return
      }
      reason = `Kubo went away ${interruptionsMax} times while it worked on this: ${reason}`
    }
    operation.interruptions = 0
    operation.attempts++
    const waitMs = jittered(Math.min(this.#settings.recoverIntervalMs, retryMinMs * 2 ** (operation.attempts - 1)))
    operation.retryAtMs = clock.monotonicMs() + waitMs
    operation.nextAttempt = clock.wallMs() + Math.round(waitMs)
    log.warn({ cid: operation.cid, attempt: operation.attempts, reason }, operation.pin ? 'pin failed' : 'unpin failed')
    // Only the first failure is an event. The status tells of the others.
    if (operation.attempts === 1)
      this.#parts.tell?.('pins failed', `${operation.cid} ${operation.pin ? 'could not be pinned' : 'could not be removed'}: ${reason}`)
    this.#operations.become(operation, operation.pin ? 'pin_error' : 'unpin_error', clock.wallMs(), reason)
    await this.#record(operation, reason)
  }

  /** Writes the failure into the row, so that a restart does not forget it. */
  async #record(operation: Operation, error: string): Promise<void> {
    const { cid } = operation
    const before = await this.#parts.holdings.get(cid)
    if (!this.#operations.isCurrent(operation) || !isResting(operation)) return
    const { attempts } = operation
    const { generation } = this.#parts.holdings
    // A pin that was refused before Kubo was asked has no row.
    const row = before ?? noPin(operation.pin?.mode ?? 'recursive', this.#parts.clock.wallMs())
    const after = { ...row, error: row.isDamaged ? row.error : error, attempts, generation }
    await this.#parts.holdings.write([{ cid, before, after }])
    if (!this.#operations.isCurrent(operation) || !isResting(operation)) return
    // Failed operations must not fill the memory, or no others would fit. Those above their share are removed, and tried again after the
    // next sweep.
    if (this.#operations.tally.failed <= this.#windowMax / 8) return
    this.#parts.comparison.setAside()
    this.#done(operation)
  }

  #done(operation: Operation): void {
    this.#operations.delete(operation)
    if (this.#operations.size < this.#windowMax / 4) this.#parts.comparison.wake()
    if (this.#operations.size === 0) this.#parts.onIdle?.()
  }

  #become(operation: Operation, status: LocalStatus['status']): void {
    this.#operations.become(operation, status, this.#parts.clock.wallMs())
  }
}

/** Copies only the fields that an operation needs. The agreed pin has more, and would stay in memory. */
function only({ cid, mode, name, origins, timestamp, version }: Wanted): Wanted {
  return { cid, mode, name, origins, timestamp, version }
}

/** The row of a pin that Kubo was not asked for. */
function noPin(mode: PinMode, timestamp: number): Holding {
  return { isOurs: false, isPinned: false, isDamaged: false, mode, version: 0, generation: 0, timestamp, error: '' }
}
