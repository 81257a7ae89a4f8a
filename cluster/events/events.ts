/**
 * The event history: what peers have decided or noticed, and why. Every peer stores its own latest events, also across restarts. The peer
 * that gets a request merges those of all members.
 */
import type { EventsOptions } from '../../src/api/core.ts'
import { invalid } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { parseTime } from '../../src/text/time.ts'
import type { Author, ClusterEvent, EventKind, PeerId, ProblemMark } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { EventFile } from './event-file.ts'
import { answerMs, type EventsQuery, listEvents, type OwnEvent, waitMs } from './event-messages.ts'

export interface EventsParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly members: () => readonly { readonly id: PeerId; readonly name: string }[]
  /** Without it, events are lost on restart. */
  readonly file: Pick<EventFile, 'add' | 'read'>
  readonly clock: Clock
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
/** Events per peer in a response, unless the caller sets a limit. */
const pageMax = 1_000
const textMax = 2_000
/** Events of one topic per `windowMs`; the rest are only counted. A failing Kubo would otherwise cause an event for each pin. */
const perTopicMax = 20
const windowMs = 60_000
/** Time between two checks for new members, and for whether a slow reader has caught up. */
const pollMs = 1_000

export class Events {
  readonly #parts: EventsParts
  readonly #windows = new Map<string, { readonly sinceMs: number; count: number }>()
  /** Oldest first. Events from before the restart are loaded on the first request. */
  #events: OwnEvent[] = []
  #loaded: Promise<void> | undefined
  #last = 0
  #appended = Promise.withResolvers<void>()

  constructor(parts: EventsParts) {
    this.#parts = parts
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
   * @throws ClusterError `invalid` if `before` is neither the id of an event nor a time
   */
  async *all({ follow = false, limit, before, accepts, signal }: EventsOptions = {}): AsyncIterable<ClusterEvent> {
    const { members, clock } = this.#parts
    const cursor = before === undefined ? undefined : parseCursor(before)
    const readers = new Map<PeerId, PeerReader>()
    const readerOf = (peer: PeerId) => {
      const reader = readers.get(peer) ?? new PeerReader(peer, this.#parts)
      readers.set(peer, reader)
      return reader
    }
    const pages = await Promise.all(
      members().map(({ id }) => readerOf(id).newest({ limit: limit ?? pageMax, below: cursor && belowOf(cursor, id) }, { accepts, signal }))
    )
    const merged = pages.flat().toSorted(byCursor)
    yield* limit === undefined ? merged : merged.slice(Math.max(0, merged.length - limit))
    if (!follow) return
    using limits = new AbortScope([signal])
    const pending: ClusterEvent[] = []
    let woken = Promise.withResolvers<void>()
    const tail = async (peer: PeerId) => {
      while (!limits.signal.aborted) {
        pending.push(...(await readerOf(peer).poll(limits)).filter(event => accepts?.(event) ?? true))
        woken.resolve()
        // Backpressure from a slow reader.
        while (pending.length >= pageMax) await clock.sleep(pollMs, limits)
      }
    }
    const startTail = (peer: PeerId) => tail(peer).catch(() => {}) // rejects only when the stream ends
    const tails = new Map<PeerId, Promise<void>>()
    using _polls = clock.every(pollMs, () => woken.resolve())
    try {
      for (;;) {
        for (const { id } of members()) if (!tails.has(id)) tails.set(id, startTail(id))
        yield* pending.splice(0).toSorted(byCursor)
        await woken.promise
        woken = Promise.withResolvers()
        signal?.throwIfAborted()
      }
    } finally {
      limits.abort(new Error('the event stream has ended'))
      await Promise.all(tails.values())
    }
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

/** Reads the events of one member. */
class PeerReader {
  readonly #peer: PeerId
  readonly #parts: EventsParts
  /** The number of the first event that has not been read. */
  #next = 0

  constructor(peer: PeerId, parts: EventsParts) {
    this.#peer = peer
    this.#parts = parts
  }

  /** Empty if the peer is unreachable. */
  async newest(query: EventsQuery, { accepts, signal }: Pick<EventsOptions, 'accepts' | 'signal'>): Promise<readonly ClusterEvent[]> {
    try {
      if (accepts === undefined) return await this.#read(query, { signal })
      const found: ClusterEvent[] = []
      for (let { below } = query; found.length < query.limit; ) {
        const page = await this.#read({ limit: pageMax, below }, { signal })
        found.unshift(...page.filter(accepts))
        if (page.length < pageMax) break
        below = parseCursor(page[0]?.id ?? '').number
      }
      return found.slice(-query.limit)
    } catch {
      signal?.throwIfAborted()
      return []
    }
  }

  /** Long-polls for the events since the last call. Empty after a few seconds without any. */
  async poll({ signal }: Abortable): Promise<readonly ClusterEvent[]> {
    try {
      return await this.#read({ from: this.#next, limit: pageMax, isWaiting: true }, { signal })
    } catch {
      signal?.throwIfAborted()
      await this.#parts.clock.sleep(answerMs, { signal })
      return []
    }
  }

  async #read(query: EventsQuery, { signal }: Abortable): Promise<readonly ClusterEvent[]> {
    const peer = this.#peer
    const events = await listEvents.call(this.#parts.rpc, peer, query, { signal })
    const peerName = this.#parts.members().find(({ id }) => id === peer)?.name ?? ''
    this.#next = Math.max(this.#next, (events.at(-1)?.number ?? -1) + 1)
    return events.map(({ number, ...event }) => ({ id: `${number}-${peer}`, ...event, peer, peerName }))
  }
}

/** A position in the total order of events: by number, then by peer. */
interface Cursor {
  readonly number: number
  readonly peer: string
}

function parseCursor(text: string): Cursor {
  const [, number, peer = ''] = /^(\d{1,15})-(\w+)$/.exec(text) ?? []
  if (number !== undefined) return { number: Number(number), peer }
  const time = parseTime(text)
  if (time == null) throw invalid(`"${text}" is neither the id of an event nor a time like 2026-05-11T10:17:41Z`)
  return { number: Math.max(0, Math.ceil(time)), peer: '' }
}

/** Events of `peer` below this number come before `cursor`. */
function belowOf({ number, peer: other }: Cursor, peer: PeerId): number {
  return peer < other ? number + 1 : number
}

function byCursor(a: ClusterEvent, b: ClusterEvent): number {
  const [one, other] = [parseCursor(a.id ?? ''), parseCursor(b.id ?? '')]
  return one.number - other.number || (one.peer < other.peer ? -1 : 1)
}
