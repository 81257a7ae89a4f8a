/**
 * Limits how many lists are sent to clients at the same time. Each takes hundreds of kilobytes and, if there are many pins, seconds of CPU
 * time. Further lists queue for a slot. If the queue is full, clients are asked to retry later.
 *
 * A free slot goes to the owner with the fewest lists. A slow reader may keep its slot for hours, so an owner without a list gets one at once.
 */

import type { ListOptions, Reader, Scoped } from '../../src/api/call-options.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Counts } from '../../src/runtime/counts.ts'
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'
import { TimeSlicer } from '../../src/runtime/time-slicer.ts'

export interface ListLimiterSettings {
  /** Lists of one kind that are sent at the same time. */
  readonly activeMax: number
  readonly waitingMax: number
  /** A list that has waited this long is refused. */
  readonly waitMs: number
  /**
   * If others wait, a reader that takes no data for this long loses its slot. It must be shorter than `waitMs`, or the waiting lists would
   * be refused before they get the slot.
   */
  readonly stallTimeoutMs: number
}

export const listLimits: ListLimiterSettings = { activeMax: 32, waitingMax: 4_000, waitMs: 10_000, stallTimeoutMs: 5_000 }

/** A list with at most this many items needs no slot. */
export const smallListMax = 100

/** Whether the query itself bounds the list, however many pins there are. */
export function isSmallList({
  limit = Number.POSITIVE_INFINITY,
  cids
}: {
  limit?: number | undefined
  cids?: readonly unknown[] | undefined
}): boolean {
  return (cids?.length ?? limit) <= smallListMax
}

/** Each kind has its own limit. Lists that need other peers may take long if one of them hangs, and must not hold up lists of pins. */
export type ListKind = 'pins' | 'requests' | 'statuses' | 'peers'

const checkMs = 100
/** Lists refused at one check. Each refusal takes a quarter of a millisecond. */
const refusedMax = 40

export class ListLimiter {
  readonly #queues: Readonly<Record<ListKind, Queue>>
  readonly #slicer = new TimeSlicer()

  constructor({ clock, log }: { clock: Clock; log: Log }, settings: ListLimiterSettings = listLimits) {
    const refused = new RateLimitedLine(log)
    const queue = () => new Queue({ clock, refused }, settings)
    this.#queues = { pins: queue(), requests: queue(), statuses: queue(), peers: queue() }
  }

  /**
   * Waits for a slot, then yields the items that `open` returns. The slot is released when the reader has received everything. A call
   * without a reader comes from the peer itself and does not wait.
   *
   * @throws ClusterError `overloaded` before `open` is called
   */
  of<T>(kind: ListKind, options: ListOptions & Scoped, open: () => Promise<AsyncIterable<T>>): AsyncIterable<T> {
    const begin = async () => {
      await this.enter(kind, options)
      return open()
    }
    return { [Symbol.asyncIterator]: () => new TimeSlicedIterator(begin, { slicer: this.#slicer, signal: options.signal }) }
  }

  /** Waits for a slot. For callers that open the list themselves and pass it to {@link timeSliced}. @throws ClusterError `overloaded` */
  async enter(kind: ListKind, { reader, scope, signal }: ListOptions & Scoped): Promise<void> {
    if (reader !== undefined) await this.#queues[kind].enter(reader, scope?.prefix ?? '', signal)
  }

  /** Yields the items, and lets other work run in between. */
  timeSliced<T>(items: AsyncIterable<T>): AsyncIterable<T> {
    return { [Symbol.asyncIterator]: () => new TimeSlicedIterator(async () => items, { slicer: this.#slicer, signal: undefined }) }
  }
}

/** The time is checked after this many items, which take less than a millisecond. */
const checkEvery = 16

/** An iterator written by hand, because a generator around each item would make a long list 5 % slower. */
class TimeSlicedIterator<T> implements AsyncIterator<T, unknown, undefined> {
  readonly #begin: () => Promise<AsyncIterable<T>>
  readonly #slicer: TimeSlicer
  readonly #signal: AbortSignal | undefined
  #items: AsyncIterator<T> | undefined
  #count = 0

  constructor(begin: () => Promise<AsyncIterable<T>>, { slicer, signal }: { slicer: TimeSlicer; signal: AbortSignal | undefined }) {
    this.#begin = begin
    this.#slicer = slicer
    this.#signal = signal
  }

  next(): Promise<IteratorResult<T, unknown>> {
    const items = this.#items
    return items === undefined || this.#count++ % checkEvery === 0 ? this.#nextSlice() : items.next()
  }

  async return(): Promise<IteratorResult<T, unknown>> {
    await this.#items?.return?.()
    return { done: true, value: undefined }
  }

  async #nextSlice(): Promise<IteratorResult<T, unknown>> {
    this.#items ??= (await this.#begin())[Symbol.asyncIterator]()
    if (this.#slicer.isOver) await this.#slicer.next()
    if (!this.#signal?.aborted) return this.#items.next()
    await this.return()
    throw this.#signal.reason
  }
}

interface Waiting {
  readonly owner: string
  readonly sinceMs: number
  readonly begin: () => void
  readonly refuse: (error: unknown) => void
}

/** How much a reader had taken, and when that last changed. */
interface ReaderProgress {
  readonly takenBytes: number
  readonly atMs: number
}

class Queue {
  readonly #clock: Clock
  readonly #refused: RateLimitedLine
  readonly #settings: ListLimiterSettings
  readonly #active = new Map<Reader, ReaderProgress>()
  /** The number of active lists of each owner that has any. */
  readonly #owners = new Counts<string>()
  /** Lists that wait, the oldest first. */
  readonly #waiting = new Set<Waiting>()
  /** Checks readers and waiting lists. Runs only while a list waits. */
  #watch: Disposable | undefined

  constructor({ clock, refused }: { clock: Clock; refused: RateLimitedLine }, settings: ListLimiterSettings) {
    this.#clock = clock
    this.#refused = refused
    this.#settings = settings
  }

  async enter(reader: Reader, owner: string, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted()
    // One response may consist of several lists.
    if (this.#active.has(reader)) return
    if (this.#hasSlotFor(owner)) return this.#begin(reader, owner)
    if (this.#waiting.size >= this.#settings.waitingMax) throw this.#overloaded()
    await this.#wait(reader, owner, signal)
  }

  #hasSlotFor(owner: string): boolean {
    return this.#active.size < this.#settings.activeMax * (this.#owners.has(owner) ? 1 : 2)
  }

  /** The oldest list of the owner that has the fewest active ones. */
  get #next(): Waiting | undefined {
    const activeOf = ({ owner }: Waiting): number => this.#owners.of(owner)
    let next: Waiting | undefined
    for (const waiting of this.#waiting) if (next === undefined || activeOf(waiting) < activeOf(next)) next = waiting
    return next
  }

  /** The slot is taken before the promise resolves, so that no other list can take it in between. */
  #wait(reader: Reader, owner: string, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = () => {
        this.#waiting.delete(waiting)
        signal?.removeEventListener('abort', stop)
        if (this.#waiting.size > 0) return
        this.#watch?.[Symbol.dispose]()
        this.#watch = undefined
      }
      const stop = () => waiting.refuse(signal?.reason)
      const waiting: Waiting = {
        owner,
        sinceMs: this.#clock.monotonicMs(),
        begin: () => {
          leave()
          this.#begin(reader, owner)
          resolve()
        },
        refuse: error => {
          leave()
          reject(error)
        }
      }
      this.#waiting.add(waiting)
      signal?.addEventListener('abort', stop)
      if (this.#watch !== undefined) return
      // Readers are watched only while a list waits, so their time without progress begins now.
      for (const reader of this.#active.keys()) this.#recordProgress(reader)
      this.#watch = this.#clock.every(checkMs, () => this.#check())
    })
  }

  #begin(reader: Reader, owner: string): void {
    this.#recordProgress(reader)
    this.#owners.add(owner, 1)
    reader.onDone(() => {
      this.#owners.add(owner, -1)
      this.#active.delete(reader)
      const next = this.#next
      if (next && this.#hasSlotFor(next.owner)) next.begin()
    })
  }

  #recordProgress(reader: Reader): void {
    this.#active.set(reader, { takenBytes: reader.takenBytes, atMs: this.#clock.monotonicMs() })
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs()
    const { waitMs, stallTimeoutMs } = this.#settings
    for (const [reader, progress] of [...this.#active]) {
      if (this.#waiting.size === 0) return
      if (!reader.isAwaited || reader.takenBytes !== progress.takenBytes) this.#recordProgress(reader)
      else if (nowMs - progress.atMs >= stallTimeoutMs) {
        this.#refused.warn(
          { silentMs: Math.round(nowMs - progress.atMs) },
          'a list was given up: its reader takes nothing, and others wait'
        )
        reader.giveUp()
      }
    }
    for (const waiting of [...this.#waiting].slice(0, refusedMax)) {
      if (nowMs - waiting.sinceMs < waitMs) break
      waiting.refuse(this.#overloaded())
    }
  }

  #overloaded(): ClusterError {
    const { activeMax, waitMs } = this.#settings
    this.#refused.warn({ underWay: this.#active.size, waiting: this.#waiting.size }, 'a list was refused: too many are under way')
    // Jitter, so that refused clients do not all retry at once.
    const retryAfterMs = Math.round(waitMs * (0.5 + Math.random()))
    return ClusterError.traceless(
      { code: 'overloaded', retryAfterMs },
      `this peer is busy with ${activeMax} other lists: ask again in ${Math.ceil(retryAfterMs / 1_000)} s, or ask another peer`
    )
  }
}
