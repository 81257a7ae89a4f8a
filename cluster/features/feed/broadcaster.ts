/**
 * Watches every source of the feed while there are readers, and sends them the changes. Each page is built once for all readers at the same
 * cursor. Sending is limited to a small share of the time, so many readers do not slow down the cluster: they just get larger pages.
 */
import { type Clock, sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { Wakeup } from '../../../src/runtime/worker.ts'
import type { Overview, PeerId } from '../../../src/types.ts'
import { CopyTail, type CopyTailParts } from './copy-tail.ts'
import type { Cursor } from './cursor.ts'
import { EventLogs, type EventLogsParts } from './event-logs.ts'
import { OverviewLists } from './overview-lists.ts'
import { type Page, PageBuilder, type PageBuilderParts } from './page-builder.ts'

export interface BroadcasterParts
  extends Omit<PageBuilderParts, 'tails' | 'events' | 'lists'>,
    Omit<CopyTailParts, 'onChange'>,
    Omit<EventLogsParts, 'onChange'> {
  readonly overview: () => Overview
  readonly clock: Clock
}

/** Without changes, an empty page is sent this often as a heartbeat. */
const heartbeatMs = 5_000
const checkMs = 1_000
/** A new feed waits this long for the first answers of the members. */
const startupMs = 2_000
/** The pause after each page is this many times as long as sending it took. */
const restFactor = 30
const restMsMin = 50
const restMsMax = 5_000
/** Readers that are woken in one iteration of the event loop. */
const wakeBatchMax = 50
/** Pages that are cached for readers that lag a little. */
const pagesMax = 16
/** Pause between two pages that are built for lagging readers. */
const laggingMs = 50

export class Broadcaster implements AsyncDisposable {
  readonly #parts: BroadcasterParts
  readonly #tails = new Map<PeerId, CopyTail>()
  readonly #lists: OverviewLists
  readonly #events: EventLogs
  readonly #builder: PageBuilder
  readonly #stop = new AbortController()
  readonly #running = new Set<Promise<void>>()
  /** Recent pages, by the cursor after which they begin. */
  readonly #pages = new Recent<string, Promise<Page>>(pagesMax)
  readonly #waiting: PromiseWithResolvers<Page>[] = []
  readonly #changed = new Wakeup()
  #queue: Promise<unknown> = Promise.resolve()
  #cursor: Cursor
  /** Resolves once the starting cursor is known. */
  readonly ready: Promise<void>
  readers = 0

  constructor(parts: BroadcasterParts) {
    this.#parts = parts
    const onChange = () => this.wake()
    this.#lists = new OverviewLists(parts.overview())
    this.#events = new EventLogs({ ...parts, onChange })
    this.#builder = new PageBuilder({ ...parts, tails: this.#tails, events: this.#events, lists: this.#lists })
    this.#cursor = this.#builder.head
    this.#syncTails()
    this.#run(this.#events.run(this.#stop.signal))
    this.ready = this.#begin()
    this.#run(this.#broadcast())
  }

  /** Whether it has stopped, for example because of an error. */
  get hasEnded(): boolean {
    return this.#stop.signal.aborted
  }

  /** Call it after a change. */
  wake(): void {
    this.#changed.wake()
  }

  /**
   * The first page of a reader, with the lists of peers and problems.
   *
   * @param known the cursor from which the reader resumes; `undefined` starts at the present
   */
  enter(known: Omit<Cursor, 'lists'> | undefined): Page {
    if (known !== undefined) this.#builder.inherit(known)
    const cursor = known === undefined ? this.#cursor : { ...known, lists: this.#cursor.lists }
    return { items: this.#builder.currentLists, cursor, missing: this.#builder.missingFor(cursor) }
  }

  /** The page after `cursor`. If there are no changes, it waits for one or for the heartbeat. */
  async after(cursor: Cursor): Promise<Page> {
    if (cursor === this.#cursor) return this.#next()
    const key = keyOf(cursor)
    const known = this.#pages.get(key)
    if (known) return known
    const built = this.#enqueue(() => this.#builder.between(cursor, this.#cursor))
    this.#pages.set(key, built)
    const page = await built.catch(error => {
      this.#pages.delete(key)
      throw error
    })
    if (page.items.length > 0) return page
    // An empty page may end at a cursor with the same key, so a reader would get it from the cache again and again, without any waiting.
    this.#pages.delete(key)
    if (page.cursor === this.#cursor) return page
    // The reader is ahead of this peer.
    const { missing } = page
    await this.#next()
    return { items: [], cursor, missing }
  }

  #next(): Promise<Page> {
    this.#stop.signal.throwIfAborted()
    const waiting = Promise.withResolvers<Page>()
    this.#waiting.push(waiting)
    return waiting.promise
  }

  /** Builds the pages of lagging readers one at a time, so that they do not delay the others. */
  #enqueue<T>(build: () => Promise<T>): Promise<T> {
    const built = this.#queue.then(build)
    this.#queue = built.catch(() => {}).then(() => this.#parts.clock.sleep(laggingMs, this.#stop).catch(() => {}))
    return built
  }

  async #begin(): Promise<void> {
    const { members, clock } = this.#parts
    const alive = new Set(members().flatMap(({ id, isAlive }) => (isAlive ? [id] : [])))
    const loaded = [...this.#tails.values()].filter(({ peer }) => alive.has(peer)).map(tail => tail.loaded)
    await Promise.race([Promise.all([this.#events.loaded, ...loaded]), clock.sleep(startupMs, this.#stop).catch(() => {})])
    this.#cursor = this.#builder.head
  }

  async #broadcast(): Promise<void> {
    const { clock } = this.#parts
    const { signal } = this.#stop
    let woken = this.#changed.reset()
    using _checks = clock.every(checkMs, () => this.#check())
    try {
      await this.ready
      for (let isFull = false; ;) {
        if (!isFull) await sleepUnlessWoken(clock, heartbeatMs, { woken, signal })
        woken = this.#changed.reset()
        const [from, to] = [this.#cursor, this.#builder.head]
        const page = await this.#builder.between(from, to)
        isFull = page.items.length > 0 && page.cursor !== to
        if (page.items.length > 0) this.#pages.set(keyOf(from), Promise.resolve(page))
        this.#cursor = page.cursor
        const tookMs = await this.#wakeReaders(page)
        await clock.sleep(Math.min(restMsMax, Math.max(restMsMin, restFactor * tookMs)), { signal })
      }
    } catch (error) {
      this.#fail(error)
    }
  }

  /** All readers get the error, so that they reconnect to this or another peer. */
  #fail(error: unknown): void {
    const waiting = this.#waiting.splice(0)
    this.#stop.abort(error)
    for (const { reject } of waiting) reject(error)
  }

  /** @returns the time that it took, in milliseconds */
  async #wakeReaders(page: Page): Promise<number> {
    const waiting = this.#waiting.splice(0)
    let tookMs = 0
    for (let at = 0; at < waiting.length; at += wakeBatchMax)
      tookMs += await timed(() => {
        for (const { resolve } of waiting.slice(at, at + wakeBatchMax)) resolve(page)
      })
    return tookMs
  }

  #check(): void {
    try {
      this.#syncTails()
      if (this.#lists.update(this.#parts.overview(), this.#parts.clock.monotonicMs())) this.wake()
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Starts a tail for each new member, and ends those of former members. */
  #syncTails(): void {
    const ids = new Set(this.#parts.members().map(({ id }) => id))
    for (const peer of ids) {
      if (this.#tails.has(peer)) continue
      const tail = new CopyTail(peer, { ...this.#parts, onChange: () => this.wake() })
      this.#tails.set(peer, tail)
      this.#run(tail.run(this.#stop.signal))
    }
    for (const [peer, tail] of this.#tails) {
      if (ids.has(peer)) continue
      tail.end()
      this.#tails.delete(peer)
    }
  }

  #run(work: Promise<void>): void {
    const running = work.catch(() => {}).then(() => void this.#running.delete(running))
    this.#running.add(running)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the feed has no readers'))
    this.wake()
    await Promise.all(this.#running)
  }
}

/** Returns a key that is equal for cursors that need the same page. */
function keyOf({ pins, copies, events, lists }: Cursor): string {
  return JSON.stringify([pins, [...copies], [...events], lists])
}

/** Runs `work` and the promise callbacks that it triggers. @returns the time that both took, in milliseconds */
function timed(work: () => void): Promise<number> {
  return new Promise(resolve => {
    let beganMs = 0
    // Between two immediates, Node runs the promise callbacks and nothing else.
    setImmediate(() => {
      beganMs = performance.now()
      work()
    })
    setImmediate(() => resolve(performance.now() - beganMs))
  })
}
