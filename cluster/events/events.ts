/**
 * The event history: what peers have decided or noticed, and why. Every peer stores its own latest events, also across restarts. The peer
 * that gets a request merges those of all members.
 */
import type { EventsOptions } from '../../src/api/core.ts'
import { sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Wakeup } from '../../src/runtime/worker.ts'
import type { Author, ClusterEvent, EventKind, PeerId, ProblemMark } from '../../src/types.ts'
import type { EventFile } from './event-file.ts'
import { type EventsQuery, listEvents, type OwnEvent, waitMs } from './event-messages.ts'
import { EventStreams } from './event-streams.ts'
import { type Cursor, PeerReader, type PeerReaderParts, pageMax, parseCursor } from './peer-reader.ts'

export interface EventsParts extends PeerReaderParts {
  /** Without it, events are lost on restart. */
  readonly file: Pick<EventFile, 'add' | 'read'>
  readonly log: Log
}

/** {@link Events.emit}, for the parts that cause events. */
export type EmitEvent = (topic: string, text: string, options?: EmitOptions) => void

interface EmitOptions {
  readonly kind?: EventKind
  /** The person or program that caused it. */
  readonly author?: Author | undefined
  /** The problem that begins or ends. */
  readonly problem?: ProblemMark
}

/** Events of this peer in memory. */
const retainedMax = 5_000
const textMax = 2_000
/** Events of one topic per `windowMs`; the rest are only counted. A failing Kubo would otherwise cause an event for each pin. */
const perTopicMax = 20
const windowMs = 60_000

export class Events {
  readonly #parts: EventsParts
  readonly #streams: EventStreams
  readonly #windows = new Map<string, { readonly sinceMs: number; count: number }>()
  /** Oldest first. Events from before the restart are loaded on the first request. */
  #events: OwnEvent[] = []
  #loaded: Promise<void> | undefined
  #last = 0
  #appended = Promise.withResolvers<void>()

  constructor(parts: EventsParts) {
    this.#parts = parts
    this.#streams = new EventStreams(parts)
  }

  /** Answers calls from other members. */
  start(): void {
    listEvents.serve(this.#parts.rpc, (query, options) => this.#page(query, options))
  }

  /** @param topic groups similar events for rate limiting, and is the message of the log line */
  emit(topic: string, text: string, { kind = 'decision', author, problem }: EmitOptions = {}): void {
    const { clock, log } = this.#parts
    const nowMs = clock.monotonicMs()
    let window = this.#windows.get(topic)
    if (window === undefined || nowMs - window.sinceMs >= windowMs) {
      if (window !== undefined && window.count > perTopicMax)
        this.#append({ kind: 'decision', text: `${window.count - perTopicMax} more like this: ${topic}` })
      this.#windows.set(topic, (window = { sinceMs: nowMs, count: 0 }))
    }
    if (++window.count > perTopicMax) return
    log.info({ event: text, ...(problem && { code: problem.code }), ...(author && { author }) }, topic)
    this.#append({ kind, text: text.slice(0, textMax), ...(author && { author }), ...(problem && { problem }) })
  }

  /**
   * The events of all reachable members, oldest first. With `follow`, it then streams new events.
   *
   * @throws ClusterError `invalid` if `before` is neither the id of an event nor a time; `overloaded` if too many streams follow
   */
  async *all({ follow = false, limit, before, accepts, customer = '', signal }: EventsOptions = {}): AsyncIterable<ClusterEvent> {
    const cursor = before === undefined ? undefined : parseCursor(before)
    const wakeup = new Wakeup()
    using _stream = follow ? this.#streams.open(wakeup, customer) : undefined
    const readers = new Map<PeerId, PeerReader>()
    const readerOf = (peer: PeerId) => readers.getOrInsertComputed(peer, () => new PeerReader(peer, this.#parts))
    // Without a variable, which would keep the history in memory for as long as the stream lasts.
    yield* await this.#history(readerOf, { limit, cursor, accepts, signal })
    if (!follow) return
    for (;;) {
      const woken = wakeup.reset()
      const unread = Array.from(this.#streams.recent, ([peer, events]) => readerOf(peer).unread(events)).flat()
      yield* unread.filter(event => accepts?.(event) ?? true).toSorted(byCursor)
      await unlessAborted(woken, signal)
    }
  }

  async #history(
    readerOf: (peer: PeerId) => PeerReader,
    { limit, cursor, ...options }: Pick<EventsOptions, 'limit' | 'accepts' | 'signal'> & { readonly cursor: Cursor | undefined }
  ): Promise<readonly ClusterEvent[]> {
    const pageOf = (peer: PeerId) => readerOf(peer).newest({ limit: limit ?? pageMax, below: cursor && belowOf(cursor, peer) }, options)
    const pages = await Promise.all(this.#parts.members().map(({ id }) => pageOf(id)))
    const merged = pages.flat().toSorted(byCursor)
    return limit === undefined ? merged : merged.slice(Math.max(0, merged.length - limit))
  }

  #append(event: Omit<OwnEvent, 'timestamp' | 'number'>): void {
    const timestamp = this.#parts.clock.wallMs()
    this.#last = Math.max(this.#last + 1, Math.floor(timestamp))
    const numbered = { number: this.#last, timestamp, ...event }
    this.#events.push(numbered)
    this.#parts.file.add(numbered)
    if (this.#events.length > 2 * retainedMax) this.#events = this.#events.slice(-retainedMax)
    this.#appended.resolve()
    this.#appended = Promise.withResolvers()
  }

  async #page({ from = 0, below = Number.POSITIVE_INFINITY, limit, isWaiting }: EventsQuery, { signal }: Abortable): Promise<OwnEvent[]> {
    await (this.#loaded ??= this.#load())
    if (isWaiting && (this.#events.at(-1)?.number ?? -1) < from)
      await sleepUnlessWoken(this.#parts.clock, waitMs, { woken: this.#appended.promise, signal })
    return this.#events.filter(({ number }) => number >= from && number < below).slice(-limit)
  }

  /** Puts the events from before the restart in front of the new ones. */
  async #load(): Promise<void> {
    const stored = await this.#parts.file.read()
    const byNumber = new Map([...stored, ...this.#events].map(event => [event.number, event]))
    this.#events = [...byNumber.values()].sort((a, b) => a.number - b.number).slice(-retainedMax)
  }
}

/** Events of `peer` below this number come before `cursor`. */
function belowOf({ number, peer: other }: Cursor, peer: PeerId): number {
  return peer < other ? number + 1 : number
}

function byCursor(a: ClusterEvent, b: ClusterEvent): number {
  const [one, other] = [parseCursor(a.id ?? ''), parseCursor(b.id ?? '')]
  return one.number - other.number || (one.peer < other.peer ? -1 : 1)
}
