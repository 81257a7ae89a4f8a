/**
 * The pins that match a search, by their places in the list, from any number. The API has pages that follow each other. To get to a distant
 * place, this looks for the time of its pin: how many pins are older than some time says at which place the pins of that time are.
 */
import type { Cid, PinQuery, PinsPage, ShownPin } from '../../../src/types.ts'

const pageSize = 100
/** Pins that are read one page after the other, instead of looking for a time. */
const nearMax = 400
const attemptsMax = 40

/** All pins before `place` are younger than `time`, and no others. */
interface Anchor {
  readonly place: number
  readonly time: number
}

/** One call of the API. */
export type Find = (query: PinQuery) => Promise<PinsPage>

type Start = Pick<PinQuery, 'before' | 'cursor'>

export class PinList {
  readonly query: PinQuery
  /** Rows of the list. `undefined` until the first page is there. */
  total: number | undefined
  isTotalExact = true
  /** Pins that match. More than {@link total} while a list that has no order by time has not been read to its end. */
  matches = 0
  readonly #pins = new Map<number, ShownPin>()
  /** Where pages begin, with what asks for them. */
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
    return this.query.shortage === undefined && this.query.cid === undefined
  }

  at(place: number): ShownPin | undefined {
    return this.#pins.get(place)
  }

  /** The pins that are known, with their places. */
  entries(): IterableIterator<[number, ShownPin]> {
    return this.#pins.entries()
  }

  /** Positions of these pins, as far as they are known. */
  placesOf(cids: ReadonlySet<Cid>): readonly number[] {
    return cids.size === 0
      ? []
      : [...this.#pins].flatMap(([place, { cid }]) => (cids.has(cid) ? [place] : [])).sort((one, other) => one - other)
  }

  replace(place: number, pin: ShownPin): void {
    this.#pins.set(place, pin)
  }

  /** Loads what is missing between two places, one call at a time. @returns whether something came */
  async load(first: number, end: number): Promise<boolean> {
    if (this.#loading !== undefined) {
      await this.#loading.catch(() => {})
      return true
    }
    const missing = () => {
      if (this.total === undefined) return 0
      const last = Math.min(end, this.total)
      // A list that grows is read up to the place.
      for (let place = Math.max(0, Math.min(first, this.total - 1)); place < last; place++) if (!this.#pins.has(place)) return place
      return undefined
    }
    if (missing() === undefined) return false
    this.#loading = this.#fill(missing).finally(() => (this.#loading = undefined))
    await this.#loading
    return true
  }

  async #fill(missing: () => number | undefined): Promise<void> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const place = missing()
      if (place === undefined) return
      const near = Math.max(...[...this.#starts.keys()].filter(start => start <= place))
      if (place - near > nearMax && (await this.#jump(place, attempt))) continue
      await this.#follow(near)
    }
  }

  /** Reads the page that begins at a known place. */
  async #follow(start: number): Promise<void> {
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

  /** @returns whether this has come nearer to the place */
  async #jump(place: number, attempt: number): Promise<boolean> {
    if (this.#anchors.length === 0 || !this.#isByTime) return false
    if (!this.#anchors.some(anchor => anchor.place > place)) await this.#findOldest()
    const at = this.#anchors.findLastIndex(anchor => anchor.place <= place)
    const [before, behind] = [this.#anchors[at], this.#anchors[at + 1]]
    // Behind `before` there is nothing else than pins of the same moment.
    if (before === undefined || behind === undefined || before.time - behind.time < 2) return false
    // A little in front of it, so that it is on the page.
    const wanted = Math.max(before.place + 1, place - pageSize / 4)
    // Pins come in bursts: where an estimate fails, halves get there.
    const part = attempt % 3 === 0 ? (wanted - before.place) / (behind.place - before.place) : 0.5
    const guess = before.time + part * (behind.time - before.time)
    const time = Math.max(behind.time + 1, Math.min(before.time - 1, Math.round(guess)))
    const page = await this.#find({ ...this.query, before: time, limit: attempt === 0 ? pageSize : 1 })
    if (!page.isTotalExact || this.total === undefined) return false
    const start = this.total - page.total
    this.#anchor(start, time)
    const asked = { before: time }
    if (!this.#starts.has(start)) this.#starts.set(start, asked)
    this.#put(start, page, asked)
    return true
  }

  /** The last pin of all, for estimates. */
  async #findOldest(): Promise<void> {
    const { pins } = await this.#find({ ...this.query, order: 'oldest', limit: 1 })
    if (pins[0] && this.total) this.#anchor(this.total - 1, pins[0].timestamp)
  }

  #put(start: number, { pins, next }: Pick<PinsPage, 'pins' | 'next'>, asked: Start): void {
    for (const [at, pin] of pins.entries()) this.#pins.set(start + at, pin)
    const [first, last] = [pins[0], pins.at(-1)]
    if (first) this.#anchor(start, first.timestamp)
    if (last) this.#anchor(start + pins.length - 1, last.timestamp)
    // A page without pins is not the last one: the time for the answer was over. The next one begins at the same place.
    if (next !== null) this.#starts.set(start + pins.length, { ...asked, cursor: next })
  }

  #anchor(place: number, time: number): void {
    // Of pins of one moment, the first one counts.
    const others = this.#anchors.filter(anchor => anchor.time !== time)
    const known = this.#anchors.find(anchor => anchor.time === time)
    this.#anchors = [...others, { place: Math.min(place, known?.place ?? place), time }].sort((one, other) => other.time - one.time)
  }
}
