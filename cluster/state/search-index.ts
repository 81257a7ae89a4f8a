/**
 * What the names, metadata, holders and times of all pins are, in memory: some 20 MiB for a million pins. It finds and counts pins in a
 * tenth of a second, without reading the store.
 *
 * It is a list of additions and removals, in compressed blocks: a changed pin is removed as it was, and added as it is. So a change costs
 * little, and the number of matches is that of the additions less that of the removals. A match says where the pin is in the store, and
 * the store has the last word. The list is made anew when it has many removals, and dropped when nobody searches.
 */
import { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import type { PinChange } from './draft.ts'
import type { Place } from './pin-rows.ts'
import type { Pinset } from './pinset.ts'
import { Lines } from './search-blocks.ts'
import { type Criteria, type Nearest, NearestPlaces, Needles, placesAt, RunningSearch, type Search } from './search-run.ts'

export interface FoundNearest extends Search {
  /** `null` if they were not looked for. */
  readonly nearest: readonly Place[] | null
}

export interface SearchSettings {
  /** Matches that are worth reading one by one. Of more, so many are next to each other in the store that a walk finds them sooner. */
  readonly hitsMax: number
  /** Bytes of the compressed blocks. A larger pinset is searched in the store. */
  readonly bytesMax: number
  /** The list is made anew when it has this many removals, and more than a third as many as additions. */
  readonly removalsMin: number
  /** After this many changes without a search, the list is dropped. */
  readonly unreadChangesMax: number
  /** Pins of a block. */
  readonly linesMax: number
}

const defaults: SearchSettings = {
  hitsMax: 5_000,
  bytesMax: 64 << 20,
  removalsMin: 50_000,
  unreadChangesMax: 1_000_000,
  linesMax: 4_000
}
/** Searches whose results are kept up to date, for the next pages. */
const searchesMax = 16

export class SearchIndex {
  readonly #pinset: Pick<Pinset, 'cut' | 'onChange' | 'onReplaced'>
  readonly #settings: SearchSettings
  /** `null` until the list is whole. */
  #lines: Lines | null = null
  #building: Promise<void> | null = null
  #isTooLarge = false
  #unreadChanges = 0
  /** What was searched for lately, the oldest first. */
  readonly #searches = new Map<string, RunningSearch>()
  readonly #slicer = new TimeSlicer()
  /** Counts states of the store. A list that was begun for an earlier one is worthless. */
  #state = 0

  constructor({ pinset }: { readonly pinset: Pick<Pinset, 'cut' | 'onChange' | 'onReplaced'> }, settings: Partial<SearchSettings> = {}) {
    this.#pinset = pinset
    this.#settings = { ...defaults, ...settings }
  }

  start(): Disposable {
    const subscriptions = new DisposableStack()
    subscriptions.use(this.#pinset.onChange(changes => this.#follow(changes)))
    subscriptions.use(this.#pinset.onReplaced(() => this.#forget()))
    subscriptions.defer(() => this.#forget())
    return subscriptions
  }

  /** Bytes in memory. */
  get bytes(): number {
    return this.#lines?.bytes ?? 0
  }

  /** Makes the list in the background if it is not there. @returns when it is whole, or cannot be made now. Never rejects */
  prepare(): Promise<void> {
    this.#unreadChanges = 0
    if (this.#lines !== null || this.#isTooLarge) return this.#building ?? Promise.resolve()
    this.#building ??= this.#build().finally(() => (this.#building = null))
    return this.#building
  }

  /** Whether the list is whole. */
  get isReady(): boolean {
    return this.#lines !== null
  }

  /** Whether the result of this search is there, or will soon be. */
  knows(criteria: Criteria, { isByName }: Pick<Nearest, 'isByName'>): boolean {
    return this.#searches.has(nameOf(criteria, isByName))
  }

  /**
   * `undefined` until the list is whole. @param wish the places that the caller needs if there are too many matches to name them all. They are
   * found on the way, unless the result of this search is known already
   */
  async find(criteria: Criteria, { isByName }: Pick<Nearest, 'isByName'>, wish?: Nearest): Promise<FoundNearest | undefined> {
    void this.prepare()
    const lines = this.#lines
    if (lines === null) return undefined
    const name = nameOf(criteria, isByName)
    const known = this.#searches.get(name)
    const search = known ?? new RunningSearch(criteria, { isByName, hitsMax: this.#settings.hitsMax })
    this.#searches.delete(name)
    this.#searches.set(name, search)
    const nearest = known === undefined && wish !== undefined ? new NearestPlaces(wish) : null
    if (known === undefined) search.begin(lines.parts(), this.#slicer, nearest)
    for (const oldest of this.#searches.keys()) {
      if (this.#searches.size <= searchesMax) break
      this.#searches.delete(oldest)
    }
    try {
      await search.done
    } catch (error) {
      this.#searches.delete(name)
      throw error
    }
    const { total, hits } = search
    return { total, hits, nearest: nearest?.sorted ?? null }
  }

  /**
   * The first places of matching pins, in the order of the list, and at least `limit` of them if there are so many. Some may be of pins that have
   * changed since.
   */
  async nearest(criteria: Criteria, wish: Nearest): Promise<readonly Place[]> {
    const needles = new Needles(criteria)
    const nearest = new NearestPlaces(wish)
    for (const part of this.#lines?.parts() ?? []) {
      if (part.sign === -1) continue
      if (this.#slicer.isOver) await this.#slicer.next()
      nearest.add(placesAt(part, needles.linesIn(part), wish.isByName))
    }
    return nearest.sorted
  }

  #follow(changes: readonly PinChange[]): void {
    this.#news?.(changes)
    if (this.#lines === null) return
    for (const change of changes) this.#lines.change(change)
    for (const search of this.#searches.values()) for (const change of changes) search.change(change)
    this.#unreadChanges += changes.length
    const { removals, additions, bytes } = this.#lines
    const { removalsMin, unreadChangesMax, bytesMax } = this.#settings
    if (this.#unreadChanges > unreadChangesMax || bytes > bytesMax) this.#forget()
    else if (removals > removalsMin && removals > additions / 3) this.#building ??= this.#build().finally(() => (this.#building = null))
  }

  #forget(): void {
    this.#state++
    this.#lines = null
    this.#searches.clear()
    this.#isTooLarge = false
  }

  /** Gets the changes while a list is made. */
  #news: ((changes: readonly PinChange[]) => void) | null = null

  async #build(): Promise<void> {
    const state = this.#state
    const lines = new Lines(this.#settings.linesMax)
    // Until it is known which changes the walk includes.
    const early: PinChange[] = []
    this.#news = changes => void early.push(...changes)
    const slicer = new TimeSlicer()
    try {
      const { index, pins } = await this.#pinset.cut()
      const add = (changes: readonly PinChange[]) => {
        for (const change of changes) if (change.index > index) lines.change(change)
      }
      add(early.splice(0))
      this.#news = add
      for await (const pin of pins) {
        lines.add(pin)
        if (!slicer.isOver) continue
        await slicer.next()
        if (state !== this.#state) return
        this.#isTooLarge = lines.bytes > this.#settings.bytesMax
        if (this.#isTooLarge) return
      }
      if (state === this.#state) this.#lines = lines
    } catch {
      // The store is closing, or fails and stops the peer. The next search tries again.
    } finally {
      this.#news = null
    }
  }
}

function nameOf(criteria: Criteria, isByName: boolean): string {
  return JSON.stringify([isByName, criteria])
}
