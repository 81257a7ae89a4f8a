/**
 * Follows everything that the feed of this peer tells, while there are readers. News are put on a page once, for all readers that wait at
 * the same place. Telling them takes a small share of the time, so that many readers do not slow down the cluster: the more there are, the
 * more changes share a page.
 */
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Overview, PeerId } from '../../src/types.ts'
import { CopyTail, type CopyTailParts } from './copy-tail.ts'
import type { Place } from './cursor.ts'
import { EventTrails, type EventTrailsParts } from './event-trails.ts'
import { type MadePage, PageMaker, type PageMakerParts } from './page-maker.ts'
import { ShownLists } from './shown-lists.ts'

export interface WatchParts
  extends Omit<PageMakerParts, 'tails' | 'events' | 'lists' | 'members'>,
    Omit<CopyTailParts, 'onNews'>,
    Omit<EventTrailsParts, 'onNews'> {
  readonly members: () => readonly {
    readonly id: PeerId
    readonly name: string
    readonly ipfsId: string | null
    readonly isAlive: boolean
  }[]
  readonly overview: () => Overview
  readonly clock: Clock
}

/** An empty page is a sign of life. */
const lifeMs = 5_000
const lookMs = 1_000
/** A new feed waits so long for members that do not answer. */
const patienceMs = 2_000
/** After each page the readers are left alone, for this many times as long as it took to tell them. */
const restFactor = 30
const restMsMin = 50
const restMsMax = 5_000
/** Readers that are told in one turn of the event loop. */
const turnMax = 50
/** Pages that are kept for readers that are a little late. */
const pagesMax = 16
/** Pause between two pages for readers that are late. */
const lateMs = 50

export class Watch implements AsyncDisposable {
  readonly #parts: WatchParts
  readonly #tails = new Map<PeerId, CopyTail>()
  readonly #lists: ShownLists
  readonly #events: EventTrails
  readonly #maker: PageMaker
  readonly #stop = new AbortController()
  readonly #running = new Set<Promise<void>>()
  /** The next page by the place behind which it begins. */
  readonly #pages = new Recent<string, Promise<MadePage>>(pagesMax)
  #waiting: PromiseWithResolvers<MadePage>[] = []
  #news = Promise.withResolvers<void>()
  #late: Promise<unknown> = Promise.resolve()
  #place: Place
  /** Resolves when this peer knows where to begin. */
  readonly ready: Promise<void>
  readers = 0

  constructor(parts: WatchParts) {
    this.#parts = parts
    const onNews = () => this.wake()
    this.#lists = new ShownLists(parts.overview())
    this.#events = new EventTrails({ ...parts, onNews })
    this.#maker = new PageMaker({ ...parts, tails: this.#tails, events: this.#events, lists: this.#lists })
    this.#place = this.#maker.present
    this.#follow()
    this.#run(this.#events.run(this.#stop.signal))
    this.ready = this.#begin()
    this.#run(this.#tell())
  }

  /** Whether it tells nothing any more, for example because of an error. */
  get hasEnded(): boolean {
    return this.#stop.signal.aborted
  }

  /** Call it after a change. */
  wake(): void {
    this.#news.resolve()
  }

  /**
   * Where a reader begins, with the lists that he needs first.
   *
   * @param known where he was at another peer; `undefined`: he begins now
   */
  enter(known: Omit<Place, 'lists'> | undefined): MadePage {
    if (known !== undefined) this.#maker.inherit(known)
    const place = known === undefined ? this.#place : { ...known, lists: this.#place.lists }
    return { items: this.#maker.wholeLists, place, missing: this.#maker.missingFor(place) }
  }

  /** The page behind `place`. Waits for news if there are none, or for a sign of life. */
  async after(place: Place): Promise<MadePage> {
    if (place === this.#place) return this.#next()
    const key = keyOf(place)
    const known = this.#pages.get(key)
    if (known) return known
    const made = this.#inTurn(() => this.#maker.between(place, this.#place))
    this.#pages.set(key, made)
    const page = await made.catch(error => {
      this.#pages.delete(key)
      throw error
    })
    if (page.items.length > 0 || page.place === this.#place) return page
    // The reader knows more than this peer does.
    this.#pages.delete(key)
    const { missing } = page
    await this.#next()
    return { items: [], place, missing }
  }

  #next(): Promise<MadePage> {
    this.#stop.signal.throwIfAborted()
    const waiting = Promise.withResolvers<MadePage>()
    this.#waiting.push(waiting)
    return waiting.promise
  }

  /** Readers that are late get their pages one after the other, so that the others do not notice. */
  #inTurn<T>(make: () => Promise<T>): Promise<T> {
    const made = this.#late.then(make)
    this.#late = made.catch(() => {}).then(() => this.#parts.clock.sleep(lateMs, this.#stop).catch(() => {}))
    return made
  }

  async #begin(): Promise<void> {
    const { members, clock } = this.#parts
    const alive = new Set(members().flatMap(({ id, isAlive }) => (isAlive ? [id] : [])))
    const asked = [...this.#tails.values()].filter(({ peer }) => alive.has(peer)).map(tail => tail.asked)
    await Promise.race([Promise.all([this.#events.asked, ...asked]), clock.sleep(patienceMs, this.#stop).catch(() => {})])
    this.#place = this.#maker.present
  }

  async #tell(): Promise<void> {
    const { clock } = this.#parts
    const { signal } = this.#stop
    using _looks = clock.every(lookMs, () => this.#look())
    try {
      await this.ready
      for (let isFull = false; ; ) {
        if (!isFull) await sleepUnlessWoken(clock, lifeMs, { woken: this.#news.promise, signal })
        this.#news = Promise.withResolvers()
        const [from, to] = [this.#place, this.#maker.present]
        const page = await this.#maker.between(from, to)
        isFull = page.items.length > 0 && page.place !== to
        if (page.items.length > 0) this.#pages.set(keyOf(from), Promise.resolve(page))
        this.#place = page.place
        const tookMs = await this.#wakeReaders(page)
        await clock.sleep(Math.min(restMsMax, Math.max(restMsMin, restFactor * tookMs)), { signal })
      }
    } catch (error) {
      this.#fail(error)
    }
  }

  /** All readers get the error, so that they begin again here or at another peer. */
  #fail(error: unknown): void {
    const waiting = this.#waiting
    this.#waiting = []
    this.#stop.abort(error)
    for (const { reject } of waiting) reject(error)
  }

  /** @returns the time that it took, in milliseconds */
  async #wakeReaders(page: MadePage): Promise<number> {
    const waiting = this.#waiting
    this.#waiting = []
    let tookMs = 0
    for (let at = 0; at < waiting.length; at += turnMax)
      tookMs += await timed(() => {
        for (const { resolve } of waiting.slice(at, at + turnMax)) resolve(page)
      })
    return tookMs
  }

  #look(): void {
    try {
      this.#follow()
      if (this.#lists.look(this.#parts.overview(), this.#parts.clock.monotonicMs())) this.wake()
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Follows the copies on all present members. */
  #follow(): void {
    const present = new Set(this.#parts.members().map(({ id }) => id))
    for (const peer of present) {
      if (this.#tails.has(peer)) continue
      const tail = new CopyTail(peer, { ...this.#parts, onNews: () => this.wake() })
      this.#tails.set(peer, tail)
      this.#run(tail.run(this.#stop.signal))
    }
    for (const [peer, tail] of this.#tails) {
      if (present.has(peer)) continue
      tail.end()
      this.#tails.delete(peer)
    }
  }

  #run(work: Promise<void>): void {
    const running = work.catch(() => {}).then(() => void this.#running.delete(running))
    this.#running.add(running)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('nobody reads the feed'))
    this.wake()
    await Promise.all(this.#running)
  }
}

/** The same for places that need the same page. */
function keyOf({ pins, copies, events, lists }: Place): string {
  return JSON.stringify([pins, [...copies], [...events], lists])
}

/** Runs `work` and all that waits for it. @returns the time that both took, in milliseconds */
function timed(work: () => void): Promise<number> {
  return new Promise(resolve => {
    let beganMs = 0
    // Promises are continued between two calls of this kind, and nothing else happens there.
    setImmediate(() => {
      beganMs = performance.now()
      work()
    })
    setImmediate(() => resolve(performance.now() - beganMs))
  })
}
