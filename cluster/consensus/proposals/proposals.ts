/**
 * The proposals of this peer that are not answered yet. A proposal is answered once this peer has applied it. Until then it is sent to
 * every new leader, which is safe because the sessions apply it only once.
 */

import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Proposed } from '../consensus.ts'
import { SequenceBuffer } from './sequence-buffer.ts'
import { type Stamp, stamp } from './sessions.ts'

export interface ProposalLimits {
  readonly timeoutMs: number
  readonly countMax: number
  readonly bytesMax: number
}

export interface Unsent {
  readonly sequence: number
  /** The operation with its stamp. */
  readonly data: Uint8Array
}

interface Waiting extends Unsent {
  readonly sinceMs: number
  /** Number of the first delivery that was not refused. From then on the proposal may be in a log. 0: it is in none. */
  delivery: number
  readonly resolve: (proposed: Proposed) => void
  readonly reject: (error: unknown) => void
  readonly signal: AbortSignal | undefined
  readonly abort: () => void
}

/** Distance between the newest and the oldest waiting proposal. It limits what the sessions of all peers have to remember. */
export const windowMax = 16_384

export class Proposals {
  readonly #origin: string
  readonly #clock: Clock
  readonly #limits: ProposalLimits
  /** By sequence number, so the oldest comes first. */
  readonly #waiting = new SequenceBuffer<Waiting>()
  /** Sequence numbers that were not sent to the current leader yet, oldest first. Answered ones stay, and are skipped later. */
  #unsent: number[] = []
  #bytes = 0
  #deliveries = 0
  /** The latest sequence number that was abandoned after it had been sent; 0 if none. */
  #lastAbandoned = 0
  /** The sessions no longer apply operations of this origin below this sequence number. */
  #fencedBelow = 0

  constructor({ origin, clock }: { readonly origin: string; readonly clock: Clock }, limits: ProposalLimits) {
    this.#origin = origin
    this.#clock = clock
    this.#limits = limits
  }

  /** Rejects with ClusterError `overloaded`, `outcome_unknown`, or what `expire` or `rejectAll` were given; with `signal.reason` on abort. */
  add(operation: Uint8Array, { signal }: Abortable): Promise<Proposed> {
    if (signal?.aborted) return Promise.reject(signal.reason)
    const { next: sequence, first: oldest } = this.#waiting
    const isFull = this.#waiting.size >= this.#limits.countMax || sequence - oldest >= windowMax
    // A single proposal always fits. Otherwise one above the limit could never be made.
    if (isFull || (this.#bytes > 0 && this.#bytes + operation.length > this.#limits.bytesMax)) return Promise.reject(overloaded())
    const data = stamp({ origin: this.#origin, sequence, answeredBelow: oldest }, operation)
    const { promise, resolve, reject } = Promise.withResolvers<Proposed>()
    const abort = () => this.#abandon(sequence)?.reject(signal?.reason)
    this.#waiting.add({ sequence, data, sinceMs: this.#clock.monotonicMs(), delivery: 0, resolve, reject, signal, abort })
    this.#bytes += data.length
    this.#unsent.push(sequence)
    // Without a leader nothing is sent, so aborted ones would never be skipped.
    if (this.#unsent.length > 2 * this.#limits.countMax)
      this.#unsent = this.#unsent.filter(sequence => this.#waiting.get(sequence) !== undefined)
    signal?.addEventListener('abort', abort, { once: true })
    return promise
  }

  /** Identifies the proposal that is added next. */
  get nextStamp(): Pick<Stamp, 'origin' | 'sequence'> {
    return { origin: this.#origin, sequence: this.#waiting.next }
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  get lastAbandoned(): number {
    return this.#lastAbandoned
  }

  /** Whether no proposal up to `sequence` can be applied from now on. Any later operation of this peer may bring that about. */
  isFenced(sequence: number): boolean {
    return sequence === 0 || sequence < this.#fencedBelow
  }

  get hasUnsent(): boolean {
    return this.#unsent.length > 0
  }

  /**
   * Takes proposals that the leader has not been sent, oldest first, at least one if there is any. Those that the leader does not take
   * must be returned by `refused` or `requeue`.
   */
  takeUnsent({ countMax, bytesMax }: { readonly countMax: number; readonly bytesMax: number }): readonly Unsent[] {
    const taken: Waiting[] = []
    let bytes = 0
    let seen = 0
    for (const sequence of this.#unsent) {
      const waiting = this.#waiting.get(sequence)
      if (waiting !== undefined) {
        bytes += waiting.data.length
        if (taken.length > 0 && (taken.length >= countMax || bytes > bytesMax)) break
        taken.push(waiting)
      }
      seen++
    }
    this.#unsent.splice(0, seen)
    return taken
  }

  /** The proposals are about to be sent, and may be in a log from now on, unless `refused`. @returns the number of this delivery */
  markDelivered(proposals: readonly Unsent[]): number {
    const delivery = ++this.#deliveries
    for (const { sequence } of proposals) {
      const waiting = this.#waiting.get(sequence)
      if (waiting?.delivery === 0) waiting.delivery = delivery
    }
    return delivery
  }

  /** The leader refused these proposals of a delivery. */
  refused(delivery: number, proposals: readonly Unsent[]): void {
    for (const { sequence } of proposals) {
      const waiting = this.#waiting.get(sequence)
      // If it was delivered before, an earlier leader may still have it in its log.
      if (waiting?.delivery === delivery) waiting.delivery = 0
    }
    this.requeue(proposals)
  }

  /** The proposals have to be sent again. */
  requeue(proposals: readonly Unsent[]): void {
    if (proposals.length > 0) this.#unsent = merged(this.#unsent, proposals)
  }

  /** Sends everything again, because there is a new leader: the old one may have lost what is not applied yet. */
  resendAll(): void {
    this.#unsent = this.#waiting.all().map(({ sequence }) => sequence)
  }

  /** An operation was applied. If this peer proposed it, the caller gets the result. */
  answer({ origin, sequence, answeredBelow }: Stamp, proposed: Proposed): void {
    if (origin !== this.#origin) return
    this.#fencedBelow = Math.max(this.#fencedBelow, answeredBelow)
    this.#take(sequence)?.resolve(proposed)
  }

  /** A snapshot replaced the state. Its sessions know the outcomes of proposals that were applied on the way. */
  answerFrom(outcome: (stamp: Pick<Stamp, 'origin' | 'sequence'>) => Proposed | undefined): void {
    for (const { sequence } of this.#waiting.all()) {
      const found = outcome({ origin: this.#origin, sequence })
      if (found) this.#take(sequence)?.resolve(found)
    }
  }

  /** Fails the proposals that have waited for `timeoutMs`. */
  expire(timeoutMs: number, noLeader: () => ClusterError): void {
    const nowMs = this.#clock.monotonicMs()
    for (;;) {
      const oldest = this.#waiting.get(this.#waiting.first)
      if (oldest === undefined || nowMs - oldest.sinceMs < timeoutMs) return
      this.#abandon(oldest.sequence)?.reject(oldest.delivery > 0 ? unknown() : noLeader())
    }
  }

  /** Fails all proposals, because this peer stops or was removed: with `error` if they are in no log, else with `outcome_unknown`. */
  rejectAll(error: ClusterError): void {
    for (const { sequence, delivery } of this.#waiting.all()) this.#abandon(sequence)?.reject(delivery > 0 ? unknown(error) : error)
    this.#unsent = []
  }

  #abandon(sequence: number): Waiting | undefined {
    const waiting = this.#take(sequence)
    if (waiting && waiting.delivery > 0) this.#lastAbandoned = Math.max(this.#lastAbandoned, sequence)
    return waiting
  }

  #take(sequence: number): Waiting | undefined {
    const waiting = this.#waiting.take(sequence)
    this.#bytes -= waiting?.data.length ?? 0
    waiting?.signal?.removeEventListener('abort', waiting.abort)
    return waiting
  }
}

/** Merges two ascending lists. A number can be in both if the leader changed in between, and is in the result once. */
function merged(unsent: readonly number[], proposals: readonly Unsent[]): number[] {
  return [...new Set([...proposals.map(({ sequence }) => sequence), ...unsent])].sort((a, b) => a - b)
}

export function overloaded(): ClusterError {
  return new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, 'too many changes wait to be agreed: ask again in a second')
}

function unknown(cause?: unknown): ClusterError {
  const message = 'the change was sent to a leader, but was not confirmed in time: it may still be made, and it is safe to try again'
  return new ClusterError({ code: 'outcome_unknown' }, message, { cause })
}
