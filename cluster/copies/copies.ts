/**
 * Asks each peer for the status of its copy of a pin: the tracker of this peer, or another peer by a call. A status is observed, not
 * agreed, so it may be out of date when it arrives.
 */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { ask } from '../net/ask.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { LocalStatus, Tracker } from '../tracker/tracker-api.ts'
import {
  type CopyStatus,
  decodeCopyStatus,
  decodePage,
  decodePageQuestion,
  decodeStatusQuestion,
  encodeCopyStatus,
  encodePage,
  encodePageQuestion,
  encodeStatusQuestion,
  fingerprint,
  methods,
  type StatusQuestion
} from './messages.ts'

export interface CopiesParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly pinset: Pick<Pinset, 'get' | 'watch'>
  readonly tracker: Pick<Tracker, 'status' | 'confirmed' | 'onChange'>
  readonly clock: Clock
}

/** The status of a copy as clients see it. If the peer does not answer, it says why. */
export type Copy = LocalStatus | (Omit<LocalStatus, 'status'> & { readonly status: 'remote' })

export interface CopyOptions extends Abortable {
  readonly known?: string
  readonly waitMs?: number
  readonly isBlind?: boolean
}

/** A peer that is up answers within milliseconds. After this time its status says that it does not answer. */
const answerMs = 5_000

export class Copies {
  readonly #parts: CopiesParts

  constructor(parts: CopiesParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    const { rpc } = this.#parts
    rpc.handle(methods.status, async (_from, payload, { signal }) =>
      encodeCopyStatus(await this.#answer(decodeStatusQuestion(payload), signal))
    )
    rpc.handle(methods.page, async (_from, payload) => encodePage(await this.#page(decodePageQuestion(payload))))
  }

  /**
   * The status of the copy of `pin` on `peer`. If `known` is given, waits until the status differs from it, for at most `waitMs`. A peer
   * that has not applied this version of the pin yet counts as `pin_queued`.
   */
  async of(peer: PeerId, pin: Pick<Pin, 'cid' | 'version'>, options: CopyOptions = {}): Promise<Copy> {
    const { known = '', waitMs = 0, isBlind = false } = options
    const asked: StatusQuestion = { cid: pin.cid, version: pin.version, known, waitMs, isBlind }
    const question = {
      own: () => this.#answer(asked, options.signal),
      method: methods.status,
      payload: () => encodeStatusQuestion(asked),
      read: decodeCopyStatus,
      answerMs: answerMs + waitMs,
      silent: (reason: unknown) => this.silent(reason)
    }
    const copy = await ask<Copy | CopyStatus>(this.#parts.rpc, peer, question, options)
    return copy === 'not_applied' ? this.queued() : copy
  }

  /**
   * The status of many pins that `peer` should hold, in the order of `cids`.
   *
   * @throws Error if the peer does not answer
   */
  async ofMany(peer: PeerId, cids: readonly Cid[], { signal }: Abortable = {}): Promise<readonly Copy[]> {
    const { rpc } = this.#parts
    if (peer === rpc.self) return this.#page(cids)
    return decodePage(await rpc.call(peer, methods.page, encodePageQuestion(cids), { signal: deadline(answerMs, signal) }))
  }

  /** The status of a copy on a peer that does not answer. */
  silent(reason: unknown): Copy {
    return {
      status: 'cluster_error',
      error: messageOf(reason),
      attemptCount: 0,
      priorityPin: false,
      timestamp: this.#parts.clock.wallMs(),
      progress: null
    }
  }

  /** The status on a peer that is not a holder. */
  remote(): Copy {
    return { status: 'remote', error: '', attemptCount: 0, priorityPin: false, timestamp: this.#parts.clock.wallMs(), progress: null }
  }

  /** The status on a peer that has not applied the pin yet. */
  queued(): Copy {
    return { status: 'pin_queued', error: '', attemptCount: 0, priorityPin: true, timestamp: this.#parts.clock.wallMs(), progress: null }
  }

  async #answer(question: StatusQuestion, signal: AbortSignal | undefined): Promise<CopyStatus> {
    signal?.throwIfAborted()
    const { pinset, tracker, clock } = this.#parts
    let isOver = question.waitMs === 0
    let woken = Promise.withResolvers<void>()
    const wake = () => woken.resolve()
    const late = () => {
      isOver = true
      wake()
    }
    using _late = isOver ? null : clock.every(question.waitMs, late)
    signal?.addEventListener('abort', wake)
    try {
      for (;;) {
        // Listen before reading the status, so that no change in between is missed.
        woken = Promise.withResolvers<void>()
        using _tracked = tracker.onChange(question.cid, wake, question)
        using _agreed = pinset.watch(question.cid, wake)
        const copy = await this.#look(question, signal)
        if (isOver || fingerprint(copy) !== question.known) return copy
        await woken.promise
        signal?.throwIfAborted()
      }
    } finally {
      signal?.removeEventListener('abort', wake)
    }
  }

  async #look({ cid, version, waitMs }: StatusQuestion, signal: AbortSignal | undefined): Promise<CopyStatus> {
    const { rpc, pinset, tracker } = this.#parts
    if (version === 0) return tracker.status(cid, null)
    const pin = await pinset.get(cid)
    if (pin === undefined || pin.version < version) return 'not_applied'
    if (!holds(rpc.self, pin)) return tracker.status(cid, null)
    // A caller that waits is following a new pin, and the answer of Kubo to `pin/add` is enough for it. Asking Kubo once more would take
    // time.
    return waitMs === 0 ? tracker.confirmed(pin, { signal }) : tracker.status(cid, pin)
  }

  async #page(cids: readonly Cid[]): Promise<LocalStatus[]> {
    return Promise.all(cids.map(cid => this.#parts.tracker.status(cid, { version: 0 })))
  }
}
