/** Changes of this peer that are not answered yet. Their number, their bytes and their time are limited. */
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Proposed } from '../consensus.ts'
import { overloaded, type ProposalLimits } from '../proposals/proposals.ts'

export class Change {
  readonly data: Uint8Array
  readonly sinceMs: number
  /** The lease of this peer when the change was proposed; `null` if there was none. */
  readonly lease: number | null
  /** The mirror has everything that was agreed before the change was proposed, so even a plan without writes is correct. */
  isFresh = false
  /** It was sent to etcd, which may have carried it out. */
  isSent = false
  readonly #settle = Promise.withResolvers<Proposed>()
  readonly answer: Promise<Proposed> = this.#settle.promise
  readonly #end: () => void
  #isSettled = false

  constructor({ data, sinceMs, lease }: Pick<Change, 'data' | 'sinceMs' | 'lease'>, end: () => void) {
    this.data = data
    this.sinceMs = sinceMs
    this.lease = lease
    this.#end = end
  }

  /** The caller has its answer. */
  get isSettled(): boolean {
    return this.#isSettled
  }

  resolve(proposed: Proposed): void {
    if (this.#markSettled()) this.#settle.resolve(proposed)
  }

  reject(error: unknown): void {
    if (this.#markSettled()) this.#settle.reject(error)
  }

  /** @param error used if etcd has certainly not carried it out; otherwise the caller gets `outcome_unknown` */
  fail(error: ClusterError): void {
    this.reject(this.isSent ? unknown(error) : error)
  }

  #markSettled(): boolean {
    if (this.#isSettled) return false
    this.#isSettled = true
    this.#end()
    return true
  }
}

export class PendingChanges {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limits: ProposalLimits
  /** In the order in which they came. */
  readonly #open = new Set<Change>()
  #queue: Change[] = []
  #bytes = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, limits: ProposalLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  /** Rejects with ClusterError `overloaded`, with what `expire` and `rejectAll` were given, or with `signal.reason`. */
  add(data: Uint8Array, { lease, signal }: Pick<Change, 'lease'> & Abortable): Promise<Proposed> {
    if (signal?.aborted) return Promise.reject(signal.reason)
    const { countMax, bytesMax } = this.#limits
    // A single one always fits. Otherwise one above the limit could never be made.
    if (this.#open.size >= countMax || (this.#bytes > 0 && this.#bytes + data.length > bytesMax)) return Promise.reject(overloaded())
    const abort = () => change.reject(signal?.reason)
    const end = () => {
      signal?.removeEventListener('abort', abort)
      this.#open.delete(change)
      this.#bytes -= data.length
    }
    const change = new Change({ data, sinceMs: this.#clock.monotonicMs(), lease }, end)
    signal?.addEventListener('abort', abort, { once: true })
    this.#open.add(change)
    this.#bytes += data.length
    this.#queue.push(change)
    return change.answer
  }

  /** The next one to be planned. */
  take(): Change | undefined {
    for (let change = this.#queue.shift(); change !== undefined; change = this.#queue.shift()) if (!change.isSettled) return change
    return undefined
  }

  get hasPending(): boolean {
    return this.#open.size > 0
  }

  /** Whether the changes that wait to be planned have at least this many bytes together. */
  has(bytes: number): boolean {
    let sum = 0
    return this.#queue.some(({ data }) => (sum += data.length) >= bytes)
  }

  /** These are planned again, before all others. */
  requeue(changes: readonly Change[]): void {
    this.#queue = [...changes.filter(({ isSettled }) => !isSettled), ...this.#queue]
  }

  /** Fails those that have waited for `timeoutMs`. */
  expire(timeoutMs: number, error: () => ClusterError): void {
    const nowMs = this.#clock.monotonicMs()
    for (const change of this.#open) {
      if (nowMs - change.sinceMs < timeoutMs) return
      change.fail(error())
    }
  }

  rejectAll(error: ClusterError): void {
    for (const change of [...this.#open]) change.fail(error)
    this.#queue = []
  }
}

export function unknown(cause?: unknown): ClusterError {
  const message = 'the change was sent to etcd, but was not confirmed in time: it may still be made, and it is safe to try again'
  return new ClusterError({ code: 'outcome_unknown' }, message, { cause })
}
