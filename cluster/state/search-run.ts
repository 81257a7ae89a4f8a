/** One search: what a pin must meet, and the pins that do. */
import type { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import type { PinChange } from './draft.ts'
import { nameInPlace, type Place } from './pin-rows.ts'
import { countWith, linesAt, linesWith, type Part } from './search-blocks.ts'
import { bytesOf, entryNeedle, factsLine, folded, holderNeedles, nameLine, namelessNeedle } from './search-text.ts'

/** A pin must meet all of them. */
export interface Criteria {
  /** A part of the name, in any case. */
  readonly part?: string | undefined
  readonly isNameless?: boolean | undefined
  readonly metadata?: Readonly<Record<string, string>> | undefined
  readonly peer?: PeerId | undefined
  readonly after?: number | undefined
  readonly before?: number | undefined
}

export interface Search {
  /** Number of the pins that match now. */
  readonly total: number
  /** Where to find at least all pins that match now; `null` if there are too many. */
  readonly hits: readonly Place[] | null
}

export interface Nearest {
  /** Pins by name; without it by time, and then the places have no names. */
  readonly isByName: boolean
  readonly isReverse: boolean
  /** Only pins at this place or behind it. */
  readonly from: Place | null
  readonly limit: number
}

/** By name, pins without one come last in both directions. */
export function placeOrder({ isByName, isReverse }: Pick<Nearest, 'isByName' | 'isReverse'>): (one: Place, other: Place) => number {
  const sign = isReverse ? -1 : 1
  return (one, other) => {
    if (!isByName || one.name === other.name) return sign * (one.time - other.time)
    if (one.name === '' || other.name === '') return one.name === '' ? 1 : -1
    return one.name < other.name ? -sign : sign
  }
}

/** What to look for in the texts. */
export class Needles {
  readonly #criteria: Criteria
  readonly #name: string
  /** Of each list, a line must have one. No line has two. */
  readonly #facts: readonly (readonly string[])[]

  constructor(criteria: Criteria) {
    const { part = '', isNameless, metadata = {}, peer } = criteria
    this.#criteria = criteria
    this.#name = isNameless ? namelessNeedle : bytesOf(folded(part))
    const entries = Object.entries(metadata).map(([key, value]) => [entryNeedle(key, value)])
    this.#facts = peer === undefined ? entries : [...entries, holderNeedles(peer)]
  }

  isMetBy(pin: Pin): boolean {
    if (!this.#isInTime(pin.timestamp) || !nameLine(pin.name).includes(this.#name)) return false
    if (this.#facts.length === 0) return true
    const facts = factsLine(pin)
    return this.#facts.every(needles => needles.some(needle => facts.includes(needle)))
  }

  /** The number of lines that match. */
  countIn(part: Part): number {
    const { after, before } = this.#criteria
    const isNameOnly = this.#name !== '' && this.#facts.length === 0 && after === undefined && before === undefined
    return isNameOnly ? countWith(part.names, this.#name) : this.linesIn(part).length
  }

  /** The numbers of the lines that match, ascending. */
  linesIn(part: Part): readonly number[] {
    let found: readonly number[] | undefined
    if (this.#name !== '') found = linesWith(part.names, this.#name)
    for (const needles of found?.length === 0 ? [] : this.#facts) {
      // Unpacked once for all needles.
      const { text, marks } = part.facts
      const lines = needles.flatMap(needle => linesWith({ text, marks }, needle))
      found = common(found, needles.length > 1 ? lines.sort((a, b) => a - b) : lines)
    }
    found ??= Array.from(part.times.keys())
    const { after, before } = this.#criteria
    return after === undefined && before === undefined ? found : found.filter(line => this.#isInTime(part.times[line] ?? 0))
  }

  #isInTime(time: number): boolean {
    const { after = Number.NEGATIVE_INFINITY, before = Number.POSITIVE_INFINITY } = this.#criteria
    return time >= after && time <= before
  }
}

/** Numbers that both ascending lists have. */
function common(one: readonly number[] | undefined, other: readonly number[]): readonly number[] {
  if (one === undefined) return other
  const known = new Set(one)
  return other.filter(number => known.has(number))
}

export function placesAt({ times, names, capitals }: Part, lines: readonly number[], isByName: boolean): readonly Place[] {
  const timeOf = (line: number) => Math.max(0, Math.floor(times[line] ?? 0))
  if (!isByName || lines.length === 0) return lines.map(line => ({ name: '', time: timeOf(line) }))
  const small = linesAt(names, lines)
  const given = capitals === null ? [] : linesAt(capitals, lines)
  return lines.map((line, at) => ({ name: nameInPlace(given[at] || (small[at] ?? '').slice(0, -1)), time: timeOf(line) }))
}

/** The first places in the order of a list: at least `limit` of them if there are so many. */
export class NearestPlaces {
  readonly #wish: Nearest
  readonly #order: (one: Place, other: Place) => number
  #found: Place[] = []
  #worst: Place | undefined

  constructor(wish: Nearest) {
    this.#wish = wish
    this.#order = placeOrder(wish)
  }

  add(places: readonly Place[]): void {
    const { from, limit } = this.#wish
    for (const place of places) {
      if (from !== null && this.#order(place, from) < 0) continue
      if (this.#worst === undefined || this.#order(place, this.#worst) <= 0) this.#found.push(place)
    }
    if (this.#found.length < 4 * limit) return
    const sorted = this.#found.sort(this.#order)
    const worst = sorted[limit - 1]
    this.#worst = worst
    this.#found = sorted.filter(place => worst === undefined || this.#order(place, worst) <= 0)
  }

  get sorted(): readonly Place[] {
    return this.#found.toSorted(this.#order)
  }
}

/** The result of a search. It follows the changes from the moment at which the search begins. */
export class RunningSearch implements Search {
  total = 0
  hits: Place[] | null = []
  done: Promise<void> = Promise.resolve()
  readonly #needles: Needles
  readonly #isByName: boolean
  readonly #hitsMax: number
  /** Only until the search is done. */
  #nearest: NearestPlaces | null = null

  constructor(criteria: Criteria, { isByName, hitsMax }: { readonly isByName: boolean; readonly hitsMax: number }) {
    this.#needles = new Needles(criteria)
    this.#isByName = isByName
    this.#hitsMax = hitsMax
  }

  /** @param nearest gets the places of all matches */
  begin(parts: readonly Part[], slicer: TimeSlicer, nearest: NearestPlaces | null): void {
    this.#nearest = nearest
    this.done = this.#look(parts, slicer).finally(() => (this.#nearest = null))
    this.done.catch(() => {})
  }

  change({ before, after }: PinChange): void {
    if (before !== undefined && this.#needles.isMetBy(before)) this.total--
    if (after === undefined || !this.#needles.isMetBy(after)) return
    this.total++
    this.#keep(1, () => [{ name: this.#isByName ? nameInPlace(bytesOf(after.name)) : '', time: Math.max(0, Math.floor(after.timestamp)) }])
  }

  async #look(parts: readonly Part[], slicer: TimeSlicer): Promise<void> {
    for (const part of parts) {
      if (slicer.isOver) await slicer.next()
      if (part.sign === -1 || (this.hits === null && this.#nearest === null)) {
        this.total += part.sign * this.#needles.countIn(part)
        continue
      }
      const lines = this.#needles.linesIn(part)
      this.total += lines.length
      this.#keep(lines.length, () => placesAt(part, lines, this.#isByName))
    }
  }

  #keep(count: number, placesOf: () => readonly Place[]): void {
    if (count === 0) return
    if (this.hits !== null && this.hits.length + count > this.#hitsMax) this.hits = null
    if (this.hits === null && this.#nearest === null) return
    const places = placesOf()
    this.hits?.push(...places)
    this.#nearest?.add(places)
  }
}
