/**
 * What peers have decided or noticed, each with its reason, for people who ask why something happened. Every peer keeps its own latest
 * events, also over restarts. The peer that is asked collects those of all members.
 */
import type { EventsOptions } from '../../src/api.ts'
import { invalid, isFault } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, Limit } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { parseTime } from '../../src/text/time.ts'
import type { Author, ClusterEvent, EventKind, PeerId, ProblemMark } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { EventFile } from './event-file.ts'
import { answerMs, type EventsQuestion, listEvents, type OwnEvent, readOldEvents, waitMs } from './event-messages.ts'

export interface EventsParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly members: () => readonly { readonly id: PeerId; readonly name: string }[]
  /** Without it, events end with the process. */
  readonly file?: Pick<EventFile, 'add' | 'read'> | undefined
  readonly clock: Clock
  readonly log: Log
}

export interface TellOptions {
  readonly kind?: EventKind
  /** The person or program that caused it. */
  readonly author?: Author | undefined
  /** The problem that begins or ends. */
  readonly problem?: ProblemMark
}

/** Events of this peer in memory. */
const keptMax = 5_000
/** Events of one peer in an answer, unless the caller has a limit. */
const toldMax = 1_000
const textMax = 2_000
/**
 * If events of one topic come faster than this within `alikeMs`, the others are only counted. A failing Kubo would otherwise cause an event
 * for each pin.
 */
const alikeMax = 20
const alikeMs = 60_000
/** Time between two checks for new members, and between two checks whether a slow reader has caught up. */
const lookMs = 1_000
/** Older versions start again at the first event if this changes. */
const oldRun = 'lasting'

interface Alike {
  readonly sinceMs: number
  count: number
}

export class Events {
  readonly #parts: EventsParts
  readonly #alike = new Map<string, Alike>()
  /** The oldest first. Those of earlier runs are missing until somebody asks. */
  #kept: OwnEvent[] = []
  #earlier: Promise<void> | undefined
  #last = 0
  #news = Promise.withResolvers<void>()

  constructor(parts: EventsParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    const { rpc } = this.#parts
    listEvents.serve(rpc, (question, options) => this.#page(question, options))
    readOldEvents.serve(rpc, async ({ run, after, isWaiting }, options) => {
      const from = run === oldRun ? after : 0
      const events = await this.#page({ from, limit: toldMax, isWaiting }, options)
      return { run: oldRun, next: Math.max(from, (events.at(-1)?.number ?? -1) + 1), events }
    })
  }

  /** @param topic groups similar events: within a minute only the first ones of a topic are kept */
  tell(topic: string, text: string, { kind = 'decision', author, problem }: TellOptions = {}): void {
    const { clock, log } = this.#parts
    const nowMs = clock.monotonicMs()
    let alike = this.#alike.get(topic)
    if (alike === undefined || nowMs - alike.sinceMs >= alikeMs) {
      if (alike !== undefined && alike.count > alikeMax)
        this.#keep({ kind: 'decision', text: `${alike.count - alikeMax} more like this: ${topic}` })
      this.#alike.set(topic, (alike = { sinceMs: nowMs, count: 0 }))
    }
    if (++alike.count > alikeMax) return
    log.info({ event: text, ...(problem && { code: problem.code }), ...(author && { author }) }, topic)
    this.#keep({ kind, text: text.slice(0, textMax), ...(author && { author }), ...(problem && { problem }) })
  }

  /**
   * The events of all members that answer, the oldest first. With `follow`, new events come after them.
   *
   * @throws ClusterError `invalid` if `before` is neither the id of an event nor a time
   */
  async *all({ follow = false, limit, before, signal }: EventsOptions = {}): AsyncIterable<ClusterEvent> {
    const { members, clock } = this.#parts
    const place = before === undefined ? undefined : placeOf(before)
    const readers = new Map<PeerId, PeerReader>()
    const readerOf = (peer: PeerId) => {
      const reader = readers.get(peer) ?? new PeerReader(peer, this.#parts)
      readers.set(peer, reader)
      return reader
    }
    const pages = await Promise.all(
      members().map(({ id }) => readerOf(id).newest({ limit: limit ?? toldMax, below: place && belowOf(place, id) }, { signal }))
    )
    const found = pages.flat().toSorted(byPlace)
    yield* limit === undefined ? found : found.slice(Math.max(0, found.length - limit))
    if (!follow) return
    using limits = new Limit([signal])
    const news: ClusterEvent[] = []
    let woken = Promise.withResolvers<void>()
    const tail = async (peer: PeerId) => {
      while (!limits.signal.aborted) {
        news.push(...(await readerOf(peer).following(limits)))
        woken.resolve()
        // If the reader is slow, ask for no more events.
        while (news.length >= toldMax) await clock.sleep(lookMs, limits)
      }
    }
    const tails = new Map<PeerId, Promise<void>>()
    using _looks = clock.every(lookMs, () => woken.resolve())
    try {
      for (;;) {
        for (const { id } of members())
          if (!tails.has(id))
            tails.set(
              id,
              tail(id).catch(() => {})
            )
        yield* news.splice(0).toSorted(byPlace)
        await woken.promise
        woken = Promise.withResolvers()
        signal?.throwIfAborted()
      }
    } finally {
      limits.abort(new Error('nobody follows any more'))
      await Promise.all(tails.values())
    }
  }

  #keep(event: Omit<OwnEvent, 'timestamp' | 'number'>): void {
    const timestamp = this.#parts.clock.wallMs()
    this.#last = Math.max(this.#last + 1, Math.floor(timestamp))
    const kept = { number: this.#last, timestamp, ...event }
    this.#kept.push(kept)
    this.#parts.file?.add(kept)
    if (this.#kept.length > 2 * keptMax) this.#kept = this.#kept.slice(-keptMax)
    this.#news.resolve()
    this.#news = Promise.withResolvers()
  }

  async #page(
    { from = 0, below = Number.POSITIVE_INFINITY, limit, isWaiting }: EventsQuestion,
    { signal }: Abortable
  ): Promise<OwnEvent[]> {
    await (this.#earlier ??= this.#readEarlier())
    if (isWaiting && (this.#kept.at(-1)?.number ?? -1) < from)
      await sleepUnlessWoken(this.#parts.clock, waitMs, { woken: this.#news.promise, signal })
    return this.#kept.filter(({ number }) => number >= from && number < below).slice(-limit)
  }

  /** Puts the events of earlier runs before those of this one. */
  async #readEarlier(): Promise<void> {
    const stored = (await this.#parts.file?.read()) ?? []
    const byNumber = new Map([...stored, ...this.#kept].map(event => [event.number, event]))
    this.#kept = [...byNumber.values()].sort((a, b) => a.number - b.number).slice(-keptMax)
  }
}

/** Reads the events of one member. */
class PeerReader {
  readonly #peer: PeerId
  readonly #parts: EventsParts
  /** The number from which new events count. */
  #next = 0
  /** Where an older version goes on. `undefined` for others. */
  #old: { readonly run: string; readonly after: number } | undefined

  constructor(peer: PeerId, parts: EventsParts) {
    this.#peer = peer
    this.#parts = parts
  }

  /** None if the peer does not answer, or has a version without events. */
  async newest(question: EventsQuestion, { signal }: Abortable): Promise<readonly ClusterEvent[]> {
    try {
      return this.#named(await this.#ask(question, { signal }))
    } catch {
      signal?.throwIfAborted()
      return []
    }
  }

  /** The events since the last call, or none after some seconds. */
  async following({ signal }: Abortable): Promise<readonly ClusterEvent[]> {
    try {
      return this.#named(await this.#ask({ from: this.#next, limit: toldMax, isWaiting: true }, { signal }))
    } catch {
      signal?.throwIfAborted()
      await this.#parts.clock.sleep(answerMs, { signal })
      return []
    }
  }

  async #ask(question: EventsQuestion, { signal }: Abortable): Promise<readonly OwnEvent[]> {
    const { rpc } = this.#parts
    if (this.#old === undefined) {
      try {
        return await listEvents.call(rpc, this.#peer, question, { signal })
      } catch (error) {
        // An older version does not know the call.
        if (!isFault(error, 'not_ready')) throw error
      }
    }
    const request = { run: '', after: 0, ...this.#old, isWaiting: question.isWaiting ?? false }
    const { run, next, events } = await readOldEvents.call(rpc, this.#peer, request, { signal })
    this.#old = { run, after: next }
    const { below = Number.POSITIVE_INFINITY } = question
    let last = 0
    return events
      .map(event => ({ ...event, number: (last = Math.max(last + 1, Math.floor(event.timestamp))) }))
      .filter(({ number }) => number < below)
      .slice(-question.limit)
  }

  #named(events: readonly OwnEvent[]): readonly ClusterEvent[] {
    const peer = this.#peer
    const peerName = this.#parts.members().find(({ id }) => id === peer)?.name ?? ''
    this.#next = Math.max(this.#next, (events.at(-1)?.number ?? -1) + 1)
    return events.map(({ number, ...event }) => ({ id: `${number}-${peer}`, ...event, peer, peerName }))
  }
}

/** A place in the order of all events: the number of an event, and its peer. */
interface Place {
  readonly number: number
  readonly peer: string
}

function placeOf(text: string): Place {
  const [, number, peer = ''] = /^(\d{1,15})-(\w+)$/.exec(text) ?? []
  if (number !== undefined) return { number: Number(number), peer }
  const time = parseTime(text)
  if (time == null) throw invalid(`"${text}" is neither the id of an event nor a time like 2026-05-11T10:17:41Z`)
  return { number: Math.max(0, Math.ceil(time)), peer: '' }
}

/** Events of `peer` below this number come before `place`. */
function belowOf({ number, peer: other }: Place, peer: PeerId): number {
  return peer < other ? number + 1 : number
}

function byPlace(a: ClusterEvent, b: ClusterEvent): number {
  const [one, other] = [placeOf(a.id ?? ''), placeOf(b.id ?? '')]
  return one.number - other.number || (one.peer < other.peer ? -1 : 1)
}
