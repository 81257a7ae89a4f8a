/** One search in the in-memory index: its criteria, and the positions of the matching pins. */
import type { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import type { PinChange } from '../../state/draft.ts'
import { type Criteria, isAboutRequests, matchesIn } from '../../state/indexes/pin-match.ts'
import { bytesOf, entryNeedle, folded, holderNeedles, namelessNeedle } from '../../state/indexes/search-text.ts'
import { nameInKey, type Position } from '../../state/pin-rows.ts'
import { type Block, countWith, lineKinds, linesAt, linesUnder, linesWith, pinsAmong } from './search-blocks.ts'

export interface Search {
  /** Number of the pins that match now. */
  readonly total: number
  /** The positions of all matching pins or requests, and perhaps stale ones; `null` if there are too many. */
  readonly hits: readonly Position[] | null
}

export interface Nearest {
  /** If false, the order is by time, and the positions have no names. */
  readonly isByName: boolean
  readonly isReverse: boolean
  /** Selects only pins at or after this position. */
  readonly from: Position | null
  readonly limit: number
}

type PositionOrder = (one: Position, other: Position) => number

/** In the order by name, pins without a name come last in both directions. */
export function positionOrder({ isByName, isReverse }: Pick<Nearest, 'isByName' | 'isReverse'>): PositionOrder {
  const sign = isReverse ? -1 : 1
  return (one, other) => {
    if (!isByName || one.name === other.name) return sign * (one.time - other.time)
    if (one.name === '' || other.name === '') return one.name === '' ? 1 : -1
    return one.name < other.name ? -sign : sign
  }
}

/** The criteria as substrings to find in the lines of the index, which does not know exact names. */
export class Needles {
  readonly #criteria: Criteria
  readonly #name: string
  /** A line must contain one needle of each list. No line contains two of the same list. */
  readonly #facts: readonly (readonly string[])[]
  /** The kind of lines that the criteria are not about. */
  readonly #skipped: number

  constructor(criteria: Criteria) {
    const { part = '', isNameless, metadata = {}, peer } = criteria
    this.#criteria = criteria
    this.#name = isNameless ? namelessNeedle : bytesOf(folded(part))
    const entries = Object.entries(metadata).map(([key, value]) => [entryNeedle(key, value)])
    this.#facts = peer === undefined ? entries : [...entries, holderNeedles(peer)]
    this.#skipped = isAboutRequests(criteria) ? lineKinds.pinOnly : lineKinds.furtherRequest
  }

  /** The number of pins that match. */
  countIn(block: Block): number {
    const { prefix, after, before } = this.#criteria
    const isNameOnly = this.#name !== '' && this.#facts.length === 0 && [prefix, after, before].every(one => one === undefined)
    return isNameOnly && block.kinds === null ? countWith(block.names, this.#name) : pinsAmong(block, this.linesIn(block))
  }

  /** The numbers of the lines that match, ascending. */
  linesIn(block: Block): readonly number[] {
    const { prefix, after, before } = this.#criteria
    let found = prefix === undefined ? undefined : linesUnder(block, bytesOf(prefix))
    if (this.#name !== '' && found?.length !== 0) found = common(found, linesWith(block.names, this.#name))
    for (const needles of found?.length === 0 ? [] : this.#facts) {
      // The text is decompressed once for all needles.
      const { text, offsets } = block.facts
      const lines = needles.flatMap(needle => linesWith({ text, offsets }, needle))
      found = common(found, needles.length > 1 ? lines.sort((a, b) => a - b) : lines)
    }
    found ??= Array.from(block.times.keys())
    const { kinds, times } = block
    if (kinds !== null) found = found.filter(line => kinds[line] !== this.#skipped)
    return after === undefined && before === undefined ? found : found.filter(line => this.#isInTime(times[line] ?? 0))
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

export function positionsAt({ times, names, capitals }: Block, lines: readonly number[], isByName: boolean): readonly Position[] {
  const timeOf = (line: number) => Math.max(0, Math.floor(times[line] ?? 0))
  if (!isByName || lines.length === 0) return lines.map(line => ({ name: '', time: timeOf(line) }))
  const foldedNames = linesAt(names, lines)
  const given = capitals === null ? [] : linesAt(capitals, lines)
  return lines.map((line, at) => ({ name: nameInKey(given[at] || (foldedNames[at] ?? '').slice(0, -1)), time: timeOf(line) }))
}

/** Collects the first positions in index order: at least `limit` if there are that many. */
export class NearestPositions {
  readonly #wanted: Nearest
  readonly #order: PositionOrder
  #found: Position[] = []
  #worst: Position | undefined

  constructor(wanted: Nearest) {
    this.#wanted = wanted
    this.#order = positionOrder(wanted)
  }

  add(positions: readonly Position[]): void {
    const { from, limit } = this.#wanted
    for (const position of positions) {
      if (from !== null && this.#order(position, from) < 0) continue
      if (this.#worst === undefined || this.#order(position, this.#worst) <= 0) this.#found.push(position)
    }
    if (this.#found.length < 4 * limit) return
    const sorted = this.#found.sort(this.#order)
    const worst = sorted[limit - 1]
    this.#worst = worst
    this.#found = sorted.filter(position => worst === undefined || this.#order(position, worst) <= 0)
  }

  get sorted(): readonly Position[] {
    return this.#found.toSorted(this.#order)
  }
}

/** The result of a search, which is updated with every change from the moment the search begins. */
export class RunningSearch implements Search {
  total = 0
  hits: Position[] | null = []
  done: Promise<void> = Promise.resolve()
  readonly #criteria: Criteria
  readonly #needles: Needles
  readonly #isByName: boolean
  readonly #hitsMax: number
  /** The collector of the nearest positions is kept only until the search is done. */
  #nearest: NearestPositions | null = null

  constructor(criteria: Criteria, { isByName, hitsMax }: { readonly isByName: boolean; readonly hitsMax: number }) {
    this.#criteria = criteria
    this.#needles = new Needles(criteria)
    this.#isByName = isByName
    this.#hitsMax = hitsMax
  }

  /** @param nearest receives the positions of all matches */
  begin(blocks: readonly Block[], slicer: TimeSlicer, nearest: NearestPositions | null): void {
    this.#nearest = nearest
    this.done = this.#scan(blocks, slicer).finally(() => (this.#nearest = null))
    this.done.catch(() => {})
  }

  change({ before, after }: PinChange): void {
    if (before !== undefined && matchesIn(before, this.#criteria).length > 0) this.total--
    const matches = after === undefined ? [] : matchesIn(after, this.#criteria)
    if (matches.length > 0) this.total++
    this.#keep(matches.length, () =>
      matches.map(({ name, timestamp }) => ({
        name: this.#isByName ? nameInKey(bytesOf(name)) : '',
        time: Math.max(0, Math.floor(timestamp))
      }))
    )
  }

  async #scan(blocks: readonly Block[], slicer: TimeSlicer): Promise<void> {
    for (const block of blocks) {
      if (slicer.isOver) await slicer.next()
      if (block.sign === -1 || (this.hits === null && this.#nearest === null)) {
        this.total += block.sign * this.#needles.countIn(block)
        continue
      }
      const lines = this.#needles.linesIn(block)
      this.total += pinsAmong(block, lines)
      this.#keep(lines.length, () => positionsAt(block, lines, this.#isByName))
    }
  }

  #keep(count: number, positionsOf: () => readonly Position[]): void {
    if (count === 0) return
    if (this.hits !== null && this.hits.length + count > this.#hitsMax) this.hits = null
    if (this.hits === null && this.#nearest === null) return
    const positions = positionsOf()
    this.hits?.push(...positions)
    this.#nearest?.add(positions)
  }
}
