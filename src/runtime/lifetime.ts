/** Background tasks that end with their owner, and abort signals with timeouts. */

import { isFault, messageOf } from '../errors.ts'
import { nextBackoff } from './backoff.ts'
import type { Clock } from './clock.ts'
import type { Log } from './log.ts'
import { runWorker, totalsOf, type Worker } from './worker.ts'

/** Backoff before a failed loop is restarted. It doubles with each consecutive failure. */
const backoffMs = 1_000
const backoffMsMax = 60_000

/**
 * Owns promises that are not awaited, such as background loops and late clean-ups. Disposal aborts them and waits for their end. Their errors
 * go to `onFailure`.
 */
export class Tasks implements AsyncDisposable {
  readonly #abort = new AbortController()
  readonly #running = new Set<Promise<void>>()
  readonly #onFailure: (name: string, error: unknown) => void

  constructor(onFailure: (name: string, error: unknown) => void) {
    this.#onFailure = onFailure
  }

  /** Aborted by disposal. */
  get signal(): AbortSignal {
    return this.#abort.signal
  }

  run(name: string, task: (signal: AbortSignal) => Promise<void>): void {
    void this.runToEnd(name, task)
  }

  /** Runs a task for a caller that has to know when it has ended. @returns a promise that never rejects, also if the task fails */
  runToEnd(name: string, task: (signal: AbortSignal) => Promise<void>): Promise<void> {
    if (this.signal.aborted) return Promise.resolve()
    const running = this.#attempt(name, task).then(() => {
      this.#running.delete(running)
    })
    this.#running.add(running)
    return running
  }

  /** Runs each worker until it is done, or until disposal. A worker that fails is reported, and restarted with exponential backoff. */
  spawn(clock: Pick<Clock, 'sleep' | 'monotonicMs'>, ...workers: readonly Worker<unknown>[]): void {
    for (const worker of workers) this.run(worker.name, () => this.#supervise(worker, clock))
  }

  async #supervise(worker: Worker<unknown>, clock: Pick<Clock, 'sleep' | 'monotonicMs'>): Promise<void> {
    const { signal } = this
    for (let waitMs = backoffMs; ;) {
      const startMs = clock.monotonicMs()
      const isDone = await this.#attempt(worker.name, () => runWorker(worker, { clock, signal }))
      if (isDone || signal.aborted) return
      totalsOf(worker).errors++
      if (clock.monotonicMs() - startMs > backoffMsMax) waitMs = backoffMs
      await clock.sleep(waitMs, { signal })
      waitMs = nextBackoff(waitMs, backoffMsMax)
    }
  }

  /** Never rejects. @returns whether the task ended without an error */
  async #attempt(name: string, task: (signal: AbortSignal) => Promise<void>): Promise<boolean> {
    try {
      await task(this.signal)
      return true
    } catch (error) {
      // An error after an abort is expected.
      if (!this.signal.aborted) this.#onFailure(name, error)
      return false
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#abort.abort(new Error('stopped'))
    await Promise.all(this.#running)
  }
}

/**
 * Logs errors of background tasks. If a peer cannot work without the task, it must stop the peer instead.
 *
 * @internal The package's declarations would otherwise import pino, which an installation does not have.
 */
export function logFailures(log: Log): (name: string, error: unknown) => void {
  return (task, error) => {
    // The store has already notified its owner, which stops the peer. Until then every task would log the same error.
    if (isFault(error, 'storage_failed')) log.debug({ task, reason: messageOf(error) }, 'background task ends with the store')
    else log.error({ task, err: error, reason: messageOf(error) }, 'background task failed')
  }
}

/** Resolves when `signal` aborts; never rejects. */
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}

/** The result of `work`, or the reason of `signal` if that aborts first. `work` then continues, and its error is ignored. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason)
    if (signal.aborted) stop()
    signal.addEventListener('abort', stop, { once: true })
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop))
  })
}

/** A signal that aborts with `signal`, or after `ms`. */
export function deadline(ms: number, signal?: AbortSignal): AbortSignal {
  const timeout = AbortSignal.timeout(ms)
  // Node.js never frees a signal that `AbortSignal.any` has made from a timeout, once that is passed to `AbortSignal.any` again.
  const expiry = new AbortController()
  timeout.addEventListener('abort', () => expiry.abort(timeout.reason))
  return signal ? AbortSignal.any([signal, expiry.signal]) : expiry.signal
}

/**
 * A signal that aborts with the first of several signals, or after a time limit, until it is disposed of. For calls that run thousands of
 * times a second: signals of `AbortSignal.any` are left to the garbage collector, which costs more than the call itself.
 */
export class AbortScope implements Disposable {
  readonly #abort = new AbortController()
  readonly #others: readonly AbortSignal[]
  readonly #timer: NodeJS.Timeout | undefined
  readonly #forwardAbort = ({ target }: Event): void => this.#abort.abort((target as AbortSignal).reason)

  /**
   * @param options.ms no limit if it is missing, or too large for a timer (32 bits). `reason`: default a `TimeoutError`, as of
   *   `AbortSignal.timeout`
   */
  constructor(others: readonly (AbortSignal | undefined)[], { ms = null, reason }: { ms?: number | null; reason?: () => Error } = {}) {
    this.#others = others.filter(other => other !== undefined)
    for (const other of this.#others) {
      if (other.aborted) this.#abort.abort(other.reason)
      else other.addEventListener('abort', this.#forwardAbort)
    }
    if (ms === null || ms >= 2 ** 31) return
    this.#timer = setTimeout(() => this.#abort.abort(reason?.() ?? new DOMException('no answer came in time', 'TimeoutError')), ms)
    this.#timer.unref()
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  abort(reason: unknown): void {
    this.#abort.abort(reason)
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
    for (const other of this.#others) other.removeEventListener('abort', this.#forwardAbort)
  }
}

export interface Abortable {
  readonly signal?: AbortSignal | undefined
}
