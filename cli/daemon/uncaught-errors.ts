/**
 * Handles uncaught exceptions and unhandled rejections. Node would end the process for each, even for a broken connection that nothing
 * awaited.
 */
import { AssertionError } from 'node:assert'
import { isFault, messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'

/** How long `health` reports the last error. */
const reportedMs = 3_600_000
const lengthMax = 300

export class UncaughtErrors implements Disposable {
  readonly #log: Log
  readonly #listener = (error: unknown): void => this.#take(error)
  #onBug: ((error: unknown) => void) | undefined
  #last: { readonly text: string; readonly atMs: number } | undefined

  constructor(log: Log) {
    this.#log = log
    // Unhandled rejections of promises come here, too.
    process.on('uncaughtException', this.#listener)
  }

  /** The last error in a sentence for `health`; `null` if there was none lately. */
  get sentence(): string | null {
    return this.#last !== undefined && performance.now() - this.#last.atMs < reportedMs ? this.#last.text : null
  }

  /**
   * @param onBug called, until the result is disposed, for an error that indicates a bug. The peer's state may then be inconsistent, so it
   * must be restarted
   */
  watch(onBug: (error: unknown) => void): Disposable {
    this.#onBug = onBug
    return { [Symbol.dispose]: () => (this.#onBug = undefined) }
  }

  [Symbol.dispose](): void {
    process.off('uncaughtException', this.#listener)
  }

  #take(error: unknown): void {
    const reason = messageOf(error)
    // The store has informed its owner, which stops the peer.
    if (isFault(error, 'storage_failed')) return this.#log.debug({ reason }, 'a write without a waiting caller failed')
    this.#log.error({ err: error, reason }, 'uncaught error')
    this.#last = { text: reason.slice(0, lengthMax), atMs: performance.now() }
    if (isBug(error)) this.#onBug?.(error)
  }
}

/** Whether the error indicates a bug. All others are operational: connections, files, limits, aborted calls. */
export function isBug(error: unknown): boolean {
  return [TypeError, ReferenceError, RangeError, SyntaxError, AssertionError].some(kind => error instanceof kind)
}
