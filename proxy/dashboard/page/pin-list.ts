/**
 * Random access by index to the pins that match a query, over an API that has only cursors. To reach a distant index it searches by
 * timestamp: the number of pins that are older than a time gives the index at which the pins of that time begin.
 */
import type { PinQuery, PinsPage, ShownPin } from '../../../src/types.ts'

const pageSize = 100
/** Up to this distance, pages are read in sequence instead of searching by timestamp. */
const sequentialMax = 400
const attemptsMax = 40

/** Exactly the pins before `index` are newer than `time`. */
interface Anchor {
  readonly index: number
  readonly time: number
}

/** One call of the API. */
export type Find = (query: PinQuery) => Promise<PinsPage>

type Start = Pick<PinQuery, 'before' | 'cursor'>

export class IndexedPinList {
  readonly query: PinQuery
  /** The number of rows; `undefined` until the first page has arrived. */
  total: number | undefined
  isTotalExact = true
  /** Pins that match. More than {@link total} while a list in CID order has not been read to its end. */
  matches = 0
  readonly #pins = new Map<number, ShownPin>()
  /** For each index at which a page is known to begin, the query options that request it. */
  readonly #starts = new Map<number, Start>([[0, {}]])
  #anchors: Anchor[] = []
  #loading: Promise<void> | undefined

  readonly #find: Find

  constructor(query: PinQuery, find: Find) {
    this.query = query
    this.#find = find
  }

  /** Other lists are in the order of CIDs, and grow while they are scrolled. */
  get #isByTime(): boolean {
    return this.query.shortage === undefined && !this.query.isWeakest && this.query.cid === undefined
  }

  at(index: number): ShownPin | undefined {
    return this.#pins.get(index)
  }

  /** All pins, once all are loaded. */
  get whole(): readonly ShownPin[] | undefined {
    return this.#pins.size === this.total ? [...this.#pins.values()] : undefined
  }

  /** Loads the missing pins from index `first` up to `end`, one call at a time. @returns whether anything may have changed */
  async load(first: number, end: number): Promise<boolean> {
    if (this.#loading !== undefined) {
      await this.#loading.catch(() => {})
      return true
    }
    const missing = () => {
      if (this.total === undefined) return 0
      const last = Math.min(end, this.total)
      // A list that grows is read on from its current end.
      for (let index = Math.max(0, Math.min(first, this.total - 1)); index < last; index++) if (!this.#pins.has(index)) return index
      return undefined
    }
    if (missing() === undefined) return false
    this.#loading = this.#fill(missing).finally(() => (this.#loading = undefined))
    await this.#loading
    return true
  }

  async #fill(missing: () => number | undefined): Promise<void> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const index = missing()
      if (index === undefined) return
      const near = Math.max(...[...this.#starts.keys()].filter(start => start <= index))
      if (index - near > sequentialMax && (await this.#jump(index, attempt))) continue
      await this.#readPage(near)
    }
  }

  /** Reads the page that begins at a known index. */
  async #readPage(start: number): Promise<void> {
    const asked = this.#starts.get(start) ?? {}
    const page = await this.#find({ ...this.query, limit: pageSize, ...asked })
    if (asked.before === undefined) {
      const known = start + page.pins.length + (page.next === null ? 0 : 1)
      this.total = !this.#isByTime ? known : page.isTotalExact ? page.total : Math.max(page.total, known)
      this.matches = page.total
      this.isTotalExact = page.isTotalExact
    }
    this.#put(start, page, asked)
    if (page.next === null) this.total = start + page.pins.length
  }

  /** One step of the search by timestamp. @returns whether it got closer to `index` */
  async #jump(index: number, attempt: number): Promise<boolean> {
    if (this.#anchors.length === 0 || !this.#isByTime) return false
    if (!this.#anchors.some(anchor => anchor.index > index)) await this.#findOldest()
    const at = this.#anchors.findLastIndex(anchor => anchor.index <= index)
    const [before, after] = [this.#anchors[at], this.#anchors[at + 1]]
    // All pins between the two anchors have the same timestamp.
    if (before === undefined || after === undefined || before.time - after.time < 2) return false
    // Aim a little before the index, so that it falls on the page.
    const wanted = Math.max(before.index + 1, index - pageSize / 4)
    // Pins come in bursts, which defeats interpolation, so it alternates with bisection.
    const part = attempt % 3 === 0 ? (wanted - before.index) / (after.index - before.index) : 0.5
    const guess = before.time + part * (after.time - before.time)
    const time = Math.max(after.time + 1, Math.min(before.time - 1, Math.round(guess)))
    const page = await this.#find({ ...this.query, before: time, limit: attempt === 0 ? pageSize : 1 })
    if (!page.isTotalExact || this.total === undefined) return false
    const start = this.total - page.total
    this.#anchor(start, time)
    const asked = { before: time }
    if (!this.#starts.has(start)) this.#starts.set(start, asked)
    this.#put(start, page, asked)
    return true
  }

  /** Adds the oldest pin as the last anchor. */
  async #findOldest(): Promise<void> {
    const { pins } = await this.#find({ ...this.query, order: 'oldest', limit: 1 })
    if (pins[0] && this.total) this.#anchor(this.total - 1, pins[0].timestamp)
  }

  #put(start: number, { pins, next }: Pick<PinsPage, 'pins' | 'next'>, asked: Start): void {
    for (const [at, pin] of pins.entries()) this.#pins.set(start + at, pin)
    const [first, last] = [pins[0], pins.at(-1)]
    if (first) this.#anchor(start, first.timestamp)
    if (last) this.#anchor(start + pins.length - 1, last.timestamp)
    // An empty page with a cursor is not the last: the server ran out of time. The next page begins at the same index.
    if (next !== null) this.#starts.set(start + pins.length, { ...asked, cursor: next })
  }

  #anchor(index: number, time: number): void {
    // Among pins with the same timestamp, the lowest index counts.
    const others = this.#anchors.filter(anchor => anchor.time !== time)
    const known = this.#anchors.find(anchor => anchor.time === time)
    this.#anchors = [...others, { index: Math.min(index, known?.index ?? index), time }].sort((one, other) => other.time - one.time)
  }
}
