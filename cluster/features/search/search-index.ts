/**
 * An in-memory index of the names, metadata, holders and times of all pins and their requests: about 20 MiB for a million. It finds and counts pins in a tenth
 * of a second, without reading the store.
 *
 * It is an append-only log of additions and removals, in compressed blocks: a changed pin is removed in its old form and added in its new
 * one. So a change is cheap, and the number of matches is the additions minus the removals. A match is only a position in the store, which
 * is authoritative. The index is rebuilt when it has many removals, and dropped when it is unused.
 */
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import type { PinChange } from '../../state/draft.ts'
import type { Criteria } from '../../state/indexes/pin-match.ts'
import type { Position } from '../../state/pin-rows.ts'
import type { Pinset } from '../../state/pinset.ts'
import { Lines } from './search-blocks.ts'
import { type Nearest, NearestPositions, Needles, positionsAt, RunningSearch, type Search } from './search-run.ts'

export interface SearchResult extends Search {
  /** `null` if they were not requested. */
  readonly nearest: readonly Position[] | null
}

export interface SearchSettings {
  /** Matches that are worth reading one by one. With more, they are so dense that a scan of the store fills a page sooner. */
  readonly hitsMax: number
  /** Bytes of the compressed blocks. A larger pinset is searched in the store. */
  readonly bytesMax: number
  /** The index is rebuilt when it has this many removals, and more than a third as many as additions. */
  readonly removalsMin: number
  /** After this many changes without a search, the index is dropped. */
  readonly unreadChangesMax: number
  /** Lines of a block. */
  readonly linesMax: number
  /** A pin with more requests has a block of its own. */
  readonly requestsMax: number
}

const defaults: SearchSettings = {
  hitsMax: 5_000,
  bytesMax: 64 << 20,
  removalsMin: 50_000,
  unreadChangesMax: 1_000_000,
  linesMax: 4_000,
  requestsMax: 100
}
/** Searches whose results are cached and kept up to date, for their next pages. */
const searchesMax = 16

type IndexedPinset = Pick<Pinset, 'exportSnapshot' | 'onChange' | 'onReplaced'>

export class SearchIndex {
  readonly #pinset: IndexedPinset
  readonly #settings: SearchSettings
  /** `null` until the index is built. */
  #lines: Lines | null = null
  #building: Promise<void> | null = null
  #isTooLarge = false
  #unreadChanges = 0
  /** Recent searches, the least recently used first. */
  readonly #searches = new Map<string, RunningSearch>()
  readonly #slicer = new TimeSlicer()
  /** Incremented when the index is dropped, which invalidates a running build. */
  #generation = 0

  constructor({ pinset }: { readonly pinset: IndexedPinset }, settings: Partial<SearchSettings> = {}) {
    this.#pinset = pinset
    this.#settings = { ...defaults, ...settings }
  }

  start(): Disposable {
    const subscriptions = new DisposableStack()
    subscriptions.use(this.#pinset.onChange(changes => this.#apply(changes)))
    subscriptions.use(this.#pinset.onReplaced(() => this.#forget()))
    subscriptions.defer(() => this.#forget())
    return subscriptions
  }

  /** Bytes in memory. */
  get bytes(): number {
    return this.#lines?.bytes ?? 0
  }

  /** Builds the index in the background if it is missing. Resolves when it is ready, or cannot be built now. Never rejects. */
  prepare(): Promise<void> {
    this.#unreadChanges = 0
    if (this.#lines !== null || this.#isTooLarge) return this.#building ?? Promise.resolve()
    this.#building ??= this.#build().finally(() => (this.#building = null))
    return this.#building
  }

  get isReady(): boolean {
    return this.#lines !== null
  }

  /** Whether this search is cached or running. */
  isCached(criteria: Criteria, { isByName }: Pick<Nearest, 'isByName'>): boolean {
    return this.#searches.has(nameOf(criteria, isByName))
  }

  /**
   * `undefined` until the index is built.
   * @param wanted the positions that the caller needs if there are too many matches to list. They are collected in the same pass, unless
   * the search is cached.
   */
  async find(criteria: Criteria, { isByName }: Pick<Nearest, 'isByName'>, wanted?: Nearest): Promise<SearchResult | undefined> {
    void this.prepare()
    const lines = this.#lines
    if (lines === null) return undefined
    const name = nameOf(criteria, isByName)
    const known = this.#searches.get(name)
    const search = known ?? new RunningSearch(criteria, { isByName, hitsMax: this.#settings.hitsMax })
    this.#searches.delete(name)
    this.#searches.set(name, search)
    const nearest = known === undefined && wanted !== undefined ? new NearestPositions(wanted) : null
    if (known === undefined) search.begin(lines.blocks(), this.#slicer, nearest)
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

  /** The first positions of matching pins, in index order: at least `limit` if there are that many. Some may be stale. */
  async nearest(criteria: Criteria, wanted: Nearest): Promise<readonly Position[]> {
    const needles = new Needles(criteria)
    const nearest = new NearestPositions(wanted)
    for (const block of this.#lines?.blocks() ?? []) {
      if (block.sign === -1) continue
      if (this.#slicer.isOver) await this.#slicer.next()
      nearest.add(positionsAt(block, needles.linesIn(block), wanted.isByName))
    }
    return nearest.sorted
  }

  #apply(changes: readonly PinChange[]): void {
    this.#onBuildChanges?.(changes)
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
    this.#generation++
    this.#lines = null
    this.#searches.clear()
    this.#isTooLarge = false
  }

  /** Receives the changes during a build. */
  #onBuildChanges: ((changes: readonly PinChange[]) => void) | null = null

  async #build(): Promise<void> {
    const generation = this.#generation
    const lines = new Lines(this.#settings)
    // Changes are buffered until it is known which of them the snapshot includes.
    const early: PinChange[] = []
    this.#onBuildChanges = changes => void early.push(...changes)
    const slicer = new TimeSlicer()
    try {
      const { index, pins } = await this.#pinset.exportSnapshot()
      const add = (changes: readonly PinChange[]) => {
        for (const change of changes) if (change.index > index) lines.change(change)
      }
      add(early.splice(0))
      this.#onBuildChanges = add
      for await (const pin of pins) {
        lines.add(pin)
        if (!slicer.isOver) continue
        await slicer.next()
        if (generation !== this.#generation) return
        this.#isTooLarge = lines.bytes > this.#settings.bytesMax
        if (this.#isTooLarge) return
      }
      if (generation === this.#generation) this.#lines = lines
    } catch {
      // The store is closing, or fails and stops the peer. The next search tries again.
    } finally {
      this.#onBuildChanges = null
    }
  }
}

function nameOf(criteria: Criteria, isByName: boolean): string {
  return JSON.stringify([isByName, criteria])
}
