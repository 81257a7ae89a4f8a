/**
 * Runs the background checks of blocks, with one timer and one budget. Each cause has its own slots and its own bound (`check-causes.ts`),
 * so no check waits for the end of a check with another cause. Within a cause, the checks that are due start in the order of their arrival.
 */
import { backoffAfter } from '../../../src/runtime/backoff.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import { totalsOf, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { CheckBudget } from './check-budget.ts'
import { type CheckCause, checkCauses } from './check-causes.ts'

export interface CheckQueueParts {
  readonly tasks: Pick<Tasks, 'run' | 'runToEnd'>
  readonly clock: Clock
}

export interface Check {
  readonly cause: CheckCause
  /** Tells the checks of a cause apart, if it can have several. */
  readonly key?: string
  /** 0 or less if the check is due. Otherwise the queue asks again within that time. Default: the check is due. */
  dueInMs?(): number
  run(context: CheckContext): Promise<void>
  /** Whether the check stays in the queue for another run. The queue asks after each run, also after one that has thrown. */
  isRepeated?(): boolean
}

export interface CheckContext {
  /** Charges work to the budget. Await it after each round of reads, with no call to Kubo open. */
  readonly rest: (workedMs: number, signal: AbortSignal) => Promise<void>
  readonly signal: AbortSignal
}

interface Lane {
  /** The waiting and the running checks, by their keys. */
  readonly checks: Map<string, Check>
  readonly running: Set<string>
  /** Runs in a row that have thrown. */
  failures: number
}

/** For {@link Check.dueInMs}, while a check waits for Kubo or for the end of an operation. */
export const duePollMs = 1_000
const idleMs = 86_400_000
const failureBackoff = { firstMs: 1_000, maxMs: 60_000 } as const

export class CheckQueue {
  readonly #parts: CheckQueueParts
  readonly #budget: CheckBudget
  readonly #lanes = new Map<CheckCause, Lane>()
  readonly #wakeup = new Wakeup()

  constructor(parts: CheckQueueParts) {
    this.#parts = parts
    this.#budget = new CheckBudget(parts.clock)
  }

  readonly worker: Worker = {
    name: 'check queue',
    intervalMs: idleMs,
    wakeup: this.#wakeup,
    setUp() {
      // The metrics list each cause before its first check.
      for (const name of Object.keys(checkCauses)) totalsOf({ name })
    },
    work: async () => Math.min(idleMs, ...this.#lanes.values().map(lane => this.#startDue(lane)))
  }

  /** Replaces a check with the same cause and key, but does not restart a running one. @returns `false` if the cause has too many checks */
  add(check: Check): boolean {
    const { cause, key = '' } = check
    const lane: Lane = this.#lanes.getOrInsertComputed(cause, () => ({ checks: new Map(), running: new Set(), failures: 0 }))
    if (!lane.checks.has(key) && lane.checks.size >= checkCauses[cause].queuedMax) return false
    lane.checks.set(key, check)
    this.wake()
    return true
  }

  /** Call it when a check has become due earlier than it said. */
  wake(): void {
    this.#wakeup.wake()
  }

  /** The waiting and the running checks of a cause. */
  count(cause: CheckCause): number {
    return this.#lanes.get(cause)?.checks.size ?? 0
  }

  /** @returns the time after which another check of the lane may be due */
  #startDue(lane: Lane): number {
    let pauseMs = idleMs
    for (const [key, check] of lane.checks) {
      if (lane.running.size >= checkCauses[check.cause].runningMax) break
      if (lane.running.has(key)) continue
      const dueInMs = check.dueInMs?.() ?? 0
      if (dueInMs > 0) pauseMs = Math.min(pauseMs, dueInMs)
      else this.#parts.tasks.run(check.cause, signal => this.#runInSlot(lane, check, signal))
    }
    return pauseMs
  }

  async #runInSlot(lane: Lane, check: Check, signal: AbortSignal): Promise<void> {
    const { key = '' } = check
    lane.running.add(key)
    if (await this.#attempt(check)) lane.failures = 0
    else await this.#parts.clock.sleep(backoffAfter(++lane.failures, failureBackoff), { signal })
    lane.running.delete(key)
    if (!check.isRepeated?.()) lane.checks.delete(key)
    this.wake()
  }

  /** Runs a check once, and counts the run like that of a worker. @returns `false` after an error, which `tasks` has logged */
  async #attempt(check: Check): Promise<boolean> {
    const { tasks, clock } = this.#parts
    const totals = totalsOf({ name: check.cause })
    const rest: CheckContext['rest'] = (workedMs, signal) => this.#budget.rest(check.cause, workedMs, signal)
    const startMs = clock.monotonicMs()
    let hasSucceeded = false
    totals.runs++
    await tasks.runToEnd(check.cause, async signal => {
      try {
        await check.run({ rest, signal })
      } catch (error) {
        if (!signal.aborted) totals.errors++
        throw error
      }
      totals.elapsedMs += clock.monotonicMs() - startMs
      hasSucceeded = true
    })
    return hasSucceeded
  }
}
