/** The one kind of periodic background loop. `Tasks.spawn` runs a worker, logs its failures, restarts it, and stops it on disposal. */
import { type Clock, sleepUnlessWoken } from './clock.ts'

export interface Worker {
  /** Identifies the worker in logs and events. */
  readonly name: string
  /** Pause from the end of one run to the start of the next. Runs never overlap. */
  readonly intervalMs: number
  /** Whether the first run also waits for one interval. */
  readonly isDelayed?: boolean
  /** The largest share of time spent working, in (0, 1]. At 0.1, a run of 2 s is followed by a pause of at least 18 s, even if woken. */
  readonly dutyCycle?: number
  readonly wakeup?: Wakeup
  /** One run. It may return a pause in milliseconds, which replaces `intervalMs` once. */
  work(signal: AbortSignal): Promise<number | undefined> | Promise<void> | void
}

/** Ends a worker's pause early. Any number of calls during a run cause one more run after it. */
export class Wakeup {
  #next = Promise.withResolvers<void>()

  wake(): void {
    this.#next.resolve()
  }

  /** Discards earlier calls. @returns a promise that the next {@link wake} resolves */
  reset(): Promise<void> {
    this.#next = Promise.withResolvers()
    return this.#next.promise
  }
}

/**
 * The loop itself, for an owner that holds resources around it.
 *
 * @throws the first error of `work`, or `signal.reason` on abort
 */
export async function runWorker(
  worker: Omit<Worker, 'name'>,
  { clock, signal }: { readonly clock: Pick<Clock, 'sleep' | 'monotonicMs'>; readonly signal: AbortSignal }
): Promise<never> {
  const { intervalMs, isDelayed = false, dutyCycle = 1, wakeup } = worker
  for (let isSkipped = isDelayed; ; isSkipped = false) {
    const woken = wakeup?.reset()
    const startMs = clock.monotonicMs()
    const requestedMs = isSkipped ? undefined : await worker.work(signal)
    const endMs = clock.monotonicMs()
    const restMs = (endMs - startMs) * (1 / dutyCycle - 1)
    const pauseMs = Math.max(restMs, typeof requestedMs === 'number' ? requestedMs : intervalMs)
    if (woken === undefined) await clock.sleep(pauseMs, { signal })
    else {
      await sleepUnlessWoken(clock, pauseMs, { woken, signal })
      const restLeftMs = endMs + restMs - clock.monotonicMs()
      if (restLeftMs > 0) await clock.sleep(restLeftMs, { signal })
    }
  }
}
