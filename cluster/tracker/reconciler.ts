/**
 * Decides when wanted pins, rows and Kubo's pins are compared. A sweep compares all three, at intervals and when asked. A refill compares
 * only wanted pins and rows, while there are more operations than fit into memory. These lists may be out of date, so each difference is
 * checked once more before anything is done about it.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { Backlog } from './backlog.ts'
import { cancelledError } from './records.ts'
import { type Difference, hasFailed, meets, record, type SweepParts, walk } from './sweep.ts'
import type { Wanted } from './tracker-api.ts'

export interface ReconcilerParts extends Omit<SweepParts, 'nowMs' | 'takesOver'> {
  readonly kubo: Pick<Kubo, 'pins'>
  readonly wish: (cid: Cid) => Promise<Wanted | undefined>
  readonly hasRoom: () => boolean
  /** Starts an operation. `pin` is `null` to unpin. `error` says why the last attempt failed, and `attempts` how many failed in a row. */
  readonly put: (cid: Cid, pin: Wanted | null, options: PutOptions) => void
  readonly onUnreachable: (reason: string) => void
  readonly tell?: (topic: string, text: string) => void
  readonly clock: Clock
  readonly log: Log
}

export interface PutOptions {
  readonly error: string
  readonly attempts: number
  /** The pin was cancelled, and nobody has asked for it since. */
  readonly isCancelled?: boolean
}

export interface ComparisonSettings {
  /** Time between two sweeps. */
  readonly recoverIntervalMs: number
  readonly takesOver?: boolean | undefined
}

/** Time until the next sweep if one has failed. */
const retryMs = 10_000

export class Reconciler {
  readonly #parts: ReconcilerParts
  readonly #intervalMs: number
  readonly #takesOver: boolean
  readonly #backlog = new Backlog()
  /** Failed operations that are no longer in memory. The next sweep tries them again. */
  #failures = 0
  #isAsked = false
  #hasSwept = false
  #sweptMs = Number.NEGATIVE_INFINITY
  #wake = Promise.withResolvers<void>()
  /** CIDs that are being checked. A CID is removed if an operation for it is dropped meanwhile. */
  readonly #looking = new Set<Cid>()

  constructor(parts: ReconcilerParts, { recoverIntervalMs, takesOver = false }: ComparisonSettings) {
    this.#parts = parts
    this.#intervalMs = recoverIntervalMs
    this.#takesOver = takesOver
  }

  /** Whether a sweep has ended. From then on there is a row for each pin that Kubo had at the last sweep. */
  get hasSwept(): boolean {
    return this.#hasSwept
  }

  /** When the last successful sweep began, on the monotonic clock. */
  get sweptMs(): number {
    return this.#sweptMs
  }

  get isBehind(): boolean {
    return this.#backlog.isBehind
  }

  /** Whether some operations are not in memory. */
  get isPartial(): boolean {
    return this.#backlog.isBehind || this.#failures > 0
  }

  /** The number of operations that are not in memory, by kind. */
  get beyond(): { readonly pins: number; readonly unpins: number; readonly failures: number } {
    return { pins: this.#backlog.pins, unpins: this.#backlog.unpins, failures: this.#failures }
  }

  /** Call it if an operation did not fit into memory. A refill finds it later. */
  drop(cid: Cid, kind: 'pin' | 'unpin'): void {
    this.#looking.delete(cid)
    this.#backlog.drop(kind)
  }

  /** Call it if wanted pins have changed without an operation for each. */
  fallBehind(): void {
    this.#backlog.fallBehind()
  }

  /** Call it if a failed operation leaves the memory. */
  setAside(): void {
    this.#failures++
  }

  /** Call it if a pin whose failure was set aside has an operation again, or is no longer wanted. */
  tookBack(): void {
    this.#failures = Math.max(0, this.#failures - 1)
  }

  /** Asks for a sweep soon. */
  ask(): void {
    this.#isAsked = true
    this.#wake.resolve()
  }

  /** Call it if there may be room in memory again. */
  wake(): void {
    if (this.#backlog.isBehind) this.#wake.resolve()
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, holdings, hasRoom } = this.#parts
    await holdings.start()
    let dueMs = Number.NEGATIVE_INFINITY
    let restedMs = Number.NEGATIVE_INFINITY
    for (;;) {
      this.#wake = Promise.withResolvers()
      const beganMs = clock.monotonicMs()
      if (beganMs >= dueMs || (this.#isAsked && beganMs >= restedMs)) {
        this.#isAsked = false
        const isDone = await this.#attempt(() => this.#sweep(stop), stop)
        if (isDone) this.#sweptMs = beganMs
        const endedMs = clock.monotonicMs()
        // Kubo rests at least as long as a sweep took, however often sweeps are asked for.
        restedMs = endedMs + (endedMs - beganMs)
        dueMs = isDone ? endedMs + this.#intervalMs : Math.max(restedMs, endedMs + Math.min(this.#intervalMs, retryMs))
      }
      // Start another refill if an operation did not fit during this one. If none is running, nothing else would start it.
      let goesOn = true
      while (goesOn && this.#backlog.isBehind && hasRoom()) goesOn = await this.#attempt(() => this.#refill(stop), stop)
      const nextMs = (this.#isAsked ? Math.min(dueMs, restedMs) : dueMs) - clock.monotonicMs()
      await sleepUnlessWoken(clock, Math.max(0, nextMs), { woken: this.#wake.promise, signal: stop })
    }
  }

  async #attempt(work: () => Promise<void>, stop: AbortSignal): Promise<boolean> {
    try {
      await work()
      return true
    } catch (error) {
      stop.throwIfAborted()
      if (isFault(error, 'kubo_unreachable')) this.#parts.onUnreachable(error.message)
      else this.#parts.log.warn({ reason: messageOf(error) }, 'comparison with kubo failed')
      return false
    }
  }

  async #sweep(stop: AbortSignal): Promise<void> {
    const parts = this.#walkParts()
    const sweep = await parts.holdings.nextSweep()
    // Rows of earlier versions have no names.
    await record({ ...parts, kubo: this.#parts.kubo }, sweep, { isNaming: !this.#hasSwept, signal: stop })
    this.#backlog.beginCount()
    // Keep the old numbers until the sweep has seen everything.
    const beyond = { pins: 0, unpins: 0, failures: 0 }
    const failuresBefore = this.#failures
    await walk(parts, {
      sweep,
      signal: stop,
      onDifference: async (cid, difference) => {
        if (difference === 'failed') beyond.failures++
        else if (this.#parts.hasRoom()) await this.reconcile(cid)
        else if (difference === 'surplus') beyond.unpins++
        else beyond.pins++
        return true
      }
    })
    this.#backlog.endCount(beyond)
    this.#hasSwept = true
    // Add the operations that failed during the sweep, because the walk may have read their rows before that.
    this.#failures = beyond.failures + this.#failures - failuresBefore
  }

  async #refill(stop: AbortSignal): Promise<void> {
    const after = this.#backlog.goOn()
    const onDifference = async (cid: Cid, difference: Difference) => {
      // Failed operations are tried once after each sweep, not in a refill.
      if (difference === 'failed') return true
      if (difference === 'void') {
        this.tookBack()
        return true
      }
      this.#backlog.took(difference === 'surplus' ? 'unpin' : 'pin')
      await this.reconcile(cid)
      return this.#parts.hasRoom()
    }
    this.#backlog.stopped(await walk(this.#walkParts(), { after, signal: stop, onDifference }))
  }

  /** Reads the wanted pin and the row of `cid`, and starts the operation that is needed, if any. */
  async reconcile(cid: Cid): Promise<void> {
    this.#looking.add(cid)
    const [wish, row] = await Promise.all([this.#parts.wish(cid), this.#parts.holdings.get(cid)])
    // The operation was dropped meanwhile, or another one has started. In the first case the next round finds it.
    if (!this.#looking.delete(cid) || this.#parts.isOwned(cid)) return
    // It has failed since the walk read its row, and is already counted.
    if (row && hasFailed(this.#parts, row)) return
    if (wish ? row && meets(row, wish) : !(row?.isOurs && row.isPinned)) return
    if (wish && row?.error === cancelledError) {
      const isCancelled = row.version >= wish.version
      this.#parts.put(cid, wish, { error: isCancelled ? row.error : '', attempts: 0, isCancelled })
      return
    }
    // The error in a row belongs to this operation only if that has not succeeded. If Kubo has a wanted pin, the error is about its blocks
    // or about an earlier unpin.
    const isFailure = row !== undefined && !row.isDamaged && row.isPinned === (wish === undefined)
    this.#parts.put(cid, wish ?? null, isFailure ? { error: row.error, attempts: row.attempts ?? 1 } : { error: '', attempts: 0 })
  }

  /** Call it if Kubo does not have a pin that has a row. */
  async lost(cid: Cid): Promise<void> {
    const { holdings, isOwned, clock, log } = this.#parts
    let isLost = false
    await holdings.update([cid], (_, now) => {
      if (!now?.isPinned || isOwned(cid)) return undefined
      isLost = true
      return { ...now, isPinned: false, isDamaged: false, timestamp: clock.wallMs(), error: '' }
    })
    // An operation for it has started since Kubo was asked.
    if (!isLost) return
    log.warn({ cid }, 'pin is gone from kubo')
    this.#parts.tell?.('pins lost', `${cid} was missing in Kubo, and is pinned again`)
    await this.reconcile(cid)
  }

  #walkParts(): SweepParts {
    return { ...this.#parts, nowMs: () => this.#parts.clock.wallMs(), takesOver: this.#takesOver }
  }
}
