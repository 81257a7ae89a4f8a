/** The one kind of periodic background loop. `Tasks.spawn` runs a worker, logs its failures, restarts it, and stops it on disposal. */
import { type Clock, sleepUnlessWoken } from './clock.ts'

export interface Worker<State = void> {
  /** Identifies the worker in logs, events and metrics. */
  readonly name: string
  /** Pause from the end of one run to the start of the next. Runs never overlap. */
  readonly intervalMs: number
  /** Whether the first run also waits for one interval. */
  readonly isDelayed?: boolean
  /** The largest share of time spent working, in (0, 1]. At 0.1, a run of 2 s is followed by a pause of at least 18 s, even if woken. */
  readonly dutyCycle?: number
  readonly wakeup?: Wakeup
  /** Runs before the first run, and again when the worker is restarted after a failure. @returns what lasts from one run to the next */
  setUp?(): Promise<State> | State
  /** One run. It may return a pause, which replaces `intervalMs` once. */
  work(signal: AbortSignal, state: State): Promise<Pause | undefined> | Promise<void> | void
  /** Runs when the worker stops or fails, unless `setUp` has failed. */
  tearDown?(state: State): Promise<void> | void
}

/** A number is in milliseconds. `none` begins the next run without a timer, and `done` ends the worker. */
export type Pause = number | 'none' | 'done'

/** Ends a worker's pause early. Any number of calls during a run cause one more run after it, unless that run calls `reset`. */
export class Wakeup {
  #next = Promise.withResolvers<void>()

  /** Resolves once {@link wake} has been called since the last {@link reset}. */
  get woken(): Promise<void> {
    return this.#next.promise
  }

  wake(): void {
    this.#next.resolve()
  }

  /** Discards earlier calls. @returns a promise that the next {@link wake} resolves */
  reset(): Promise<void> {
    this.#next = Promise.withResolvers()
    return this.#next.promise
  }
}

export interface WorkerTotals {
  runs: number
  errors: number
  elapsedMs: number
}

/** These are the totals since this process started, by the names of the workers. Many owners spawn workers, and the metrics need them all. */
export const workerTotals = new Map<string, WorkerTotals>()

export function totalsOf({ name }: Pick<Worker, 'name'>): WorkerTotals {
  return workerTotals.getOrInsert(name, { runs: 0, errors: 0, elapsedMs: 0 })
}

interface LoopOptions {
  readonly clock: Pick<Clock, 'sleep' | 'monotonicMs'>
  readonly signal: AbortSignal
}

/**
 * Runs a worker until it is done, without the restarts of `Tasks.spawn`.
 *
 * @throws the first error of the worker, or `signal.reason` on abort
 */
export async function runWorker<State>(worker: Worker<State>, options: LoopOptions): Promise<void> {
  // A worker without `setUp` has no state.
  const state = worker.setUp?.() as Promise<State> | State
  // A synchronous `setUp` is not awaited, so that nothing happens between it and the first run.
  const ready = state instanceof Promise ? await state : state
  try {
    await repeat(worker, ready, options)
  } finally {
    await worker.tearDown?.(ready)
  }
}

async function repeat<State>(worker: Worker<State>, state: State, { clock, signal }: LoopOptions): Promise<void> {
  const { intervalMs, isDelayed = false, dutyCycle = 1, wakeup } = worker
  const totals = totalsOf(worker)
  for (let isSkipped = isDelayed; ; isSkipped = false) {
    void wakeup?.reset()
    const startMs = clock.monotonicMs()
    if (!isSkipped) totals.runs++
    const requested = isSkipped ? undefined : await worker.work(signal, state)
    const endMs = clock.monotonicMs()
    totals.elapsedMs += endMs - startMs
    if (requested === 'done') return
    if (requested === 'none') {
      signal.throwIfAborted()
      continue
    }
    const restMs = (endMs - startMs) * (1 / dutyCycle - 1)
    const pauseMs = Math.max(restMs, typeof requested === 'number' ? requested : intervalMs)
    if (wakeup === undefined) await clock.sleep(pauseMs, { signal })
    else {
      await sleepUnlessWoken(clock, pauseMs, { woken: wakeup.woken, signal })
      const restLeftMs = endMs + restMs - clock.monotonicMs()
      if (restLeftMs > 0) await clock.sleep(restLeftMs, { signal })
    }
  }
}
