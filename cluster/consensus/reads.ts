/**
 * Read barriers. The leader gives a read index, and the barrier waits until this peer has applied that entry. One request is in flight at
 * a time, and all barriers that arrive meanwhile share the next one, so a thousand readers cost the leader no more than one.
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import { type Abortable, deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { empty, endpoint, uint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { NodeId, ReadState, Refusal } from '../raft/types.ts'
import { IndexWaiters } from './index-waiters.ts'
import type { DriverParts } from './settings.ts'

export interface ReadsParts extends Pick<DriverParts, 'clock' | 'log'> {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly leader: () => NodeId | null
  /** Requests a read index from the core of this peer. */
  readonly ask: (id: number) => Refusal | null
  readonly applied: () => number
  readonly noLeader: () => ClusterError
}

export interface ReadLimits {
  readonly timeoutMs: number
  /** Barriers that may wait at the same time. */
  readonly countMax: number
}

const callMs = 3_000
/** Pause before a leader that could not answer is asked again. */
const pauseMs = 20
const readIndex = endpoint('consensus/read', { request: empty, response: uint, timeoutMs: callMs })

type PendingRead = PromiseWithResolvers<number>

export class Reads {
  readonly #parts: ReadsParts
  readonly #limits: ReadLimits
  /** Barriers that wait for the leader's answer. */
  readonly #waiting = new Set<PendingRead>()
  /** Requests to the core of this peer, by their id. */
  readonly #requested = new Map<number, PendingRead>()
  /** Barriers that wait until this peer has applied their read index. */
  readonly #applying = new IndexWaiters()
  #next = 1
  #count = 0
  #isRequesting = false
  #leaderChange = new AbortController()
  #stopError: ClusterError | undefined

  constructor(parts: ReadsParts, limits: ReadLimits) {
    this.#parts = parts
    this.#limits = limits
  }

  serve(): void {
    readIndex.serve(this.#parts.rpc, (_, { signal }) => this.#readIndexFromCore(deadline(callMs, signal)))
  }

  /** @throws ClusterError `no_leader`, `timeout`, `overloaded`; what `fail` was given; `signal.reason` on abort */
  async barrier({ signal }: Abortable): Promise<void> {
    if (this.#stopError) throw this.#stopError
    if (this.#count >= this.#limits.countMax) {
      throw new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, 'too many reads wait to be confirmed: ask again in a second')
    }
    const limit = deadline(this.#limits.timeoutMs, signal)
    this.#count++
    try {
      const index = await this.#index(limit)
      if (index > this.#parts.applied()) await this.#applying.wait(index, { signal: limit })
    } catch (error) {
      signal?.throwIfAborted()
      if (!limit.aborted || error instanceof ClusterError) throw error
      if (this.#parts.leader() === null) throw this.#parts.noLeader()
      throw new ClusterError({ code: 'timeout' }, 'this peer could not confirm in time that it is up to date', { cause: error })
    } finally {
      this.#count--
    }
  }

  /** The core has confirmed these reads. */
  released(reads: readonly ReadState[]): void {
    for (const { id, index } of reads) {
      this.#requested.get(id)?.resolve(index)
      this.#requested.delete(id)
    }
  }

  applied(index: number): void {
    if (this.#applying.hasWaiters) this.#applying.settle(index)
  }

  /** The leader or the term changed: pending requests are repeated. */
  onLeaderChange(): void {
    this.#leaderChange.abort(new Error('the leader changed'))
    this.#leaderChange = new AbortController()
    for (const { reject } of this.#requested.values()) reject(this.#parts.noLeader())
    this.#requested.clear()
  }

  /** Fails all barriers with `error`. */
  fail(error: ClusterError): void {
    for (const { reject } of this.#waiting) reject(error)
    this.#applying.rejectAll(error)
  }

  /** Fails all barriers, and later ones too, because this peer stops. */
  stop(error: ClusterError): void {
    this.#stopError = error
    this.onLeaderChange()
    this.fail(error)
  }

  async #index(signal: AbortSignal): Promise<number> {
    signal.throwIfAborted()
    const read = Promise.withResolvers<number>()
    this.#waiting.add(read)
    void this.#requestWhileWaiting()
    try {
      return await unlessAborted(read.promise, signal)
    } finally {
      this.#waiting.delete(read)
    }
  }

  /** Asks the leader until no barrier waits for an answer. Never rejects. */
  async #requestWhileWaiting(): Promise<void> {
    if (this.#isRequesting) return
    this.#isRequesting = true
    while (this.#waiting.size > 0 && !this.#stopError) {
      const { signal } = this.#leaderChange
      const batch = [...this.#waiting]
      try {
        const leader = this.#parts.leader()
        if (leader === null) throw this.#parts.noLeader()
        const index = await readIndex.call(this.#parts.rpc, leader as PeerId, null, { signal })
        for (const read of batch) {
          this.#waiting.delete(read)
          read.resolve(index)
        }
      } catch (error) {
        this.#parts.log.debug({ reason: messageOf(error) }, 'read not confirmed yet')
        if (!signal.aborted) await this.#parts.clock.sleep(pauseMs, { signal }).catch(() => {})
      }
    }
    this.#isRequesting = false
  }

  /** Gets a read index from the core of this peer, which gives one only if it leads. */
  async #readIndexFromCore(signal: AbortSignal): Promise<number> {
    if (this.#stopError) throw this.#stopError
    signal.throwIfAborted()
    const id = this.#next++
    const read = Promise.withResolvers<number>()
    this.#requested.set(id, read)
    try {
      if (this.#parts.ask(id) !== null) throw this.#parts.noLeader()
      return await unlessAborted(read.promise, signal)
    } finally {
      this.#requested.delete(id)
    }
  }
}
