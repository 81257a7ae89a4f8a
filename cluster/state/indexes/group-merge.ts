/** Merges the pins of several groups into the order of CID bytes. It reads each group in pages, and keeps no iterator of the store open. */

import { partitionPoint } from '../../../src/runtime/partition-point.ts'
import type { Rows } from '../store/store.ts'
import { type Entry, entryOfRow, pinRows } from './group-rows.ts'

/** The part of a group that is in memory. */
interface Source {
  /** `undefined` if nothing follows these entries. */
  readonly groupId: number | undefined
  /** In descending order, and not empty. */
  readonly entries: Entry[]
  readonly pageRows: number
}

/** Entries in memory, of all groups together. */
const bufferedMax = 50_000
/** Pages begin short, because many lists are left after a few pins. */
const pageRows = { first: 16, growth: 4, max: 1_000 }
const readsAtOnce = 16

export class GroupMerge {
  readonly #store: Pick<Rows, 'pages'>
  readonly #pageRowsMax: number
  /** By their next keys, the lowest last. */
  readonly #sources: Source[] = []
  /** The pages to read before the next entry is known. */
  readonly #due: { readonly groupId: number; readonly after: string | undefined; readonly rows: number }[]
  #position: string | undefined

  /** @param after the key after which the list begins */
  constructor(store: Pick<Rows, 'pages'>, groupIds: readonly number[], after: string | undefined) {
    this.#store = store
    this.#position = after
    this.#pageRowsMax = Math.max(pageRows.first, Math.min(pageRows.max, Math.floor(bufferedMax / groupIds.length)))
    this.#due = groupIds.map(groupId => ({ groupId, after, rows: pageRows.first }))
  }

  /** Adds a pin that has changed its group, because it may have left one that is unread for one that was read. */
  add(entry: Entry): void {
    if (this.#isAhead(entry)) this.#insert({ groupId: undefined, entries: [entry], pageRows: 0 })
  }

  get sources(): number {
    return this.#sources.length
  }

  get isAtEnd(): boolean {
    return this.#due.length === 0 && this.#sources.length === 0
  }

  /** Reads some of the pages that {@link take} needs. */
  async read(): Promise<void> {
    await Promise.all(this.#due.splice(0, readsAtOnce).map(({ groupId, after, rows }) => this.#readPage(groupId, after, rows)))
  }

  /** The next entry, if it is known without a read. Each CID comes once. */
  take(): Entry | undefined {
    while (this.#due.length === 0) {
      const source = this.#sources.pop()
      const entry = source?.entries.pop()
      if (source === undefined || entry === undefined) return undefined
      const { groupId, entries } = source
      if (entries.length > 0) this.#insert(source)
      else if (groupId !== undefined)
        this.#due.push({ groupId, after: entry.key, rows: Math.min(this.#pageRowsMax, source.pageRows * pageRows.growth) })
      if (!this.#isAhead(entry)) continue
      this.#position = entry.key
      return entry
    }
    return undefined
  }

  async #readPage(groupId: number, after: string | undefined, limit: number): Promise<void> {
    const pages = await Array.fromAsync(this.#store.pages(pinRows(groupId, after), { limit }))
    const entries = pages.flat().map(entryOfRow).reverse()
    if (entries.length > 0) this.#insert({ groupId: entries.length === limit ? groupId : undefined, entries, pageRows: limit })
  }

  #isAhead({ key }: Entry): boolean {
    return this.#position === undefined || key > this.#position
  }

  #insert(source: Source): void {
    const key = nextKeyOf(source)
    const index = partitionPoint(this.#sources.length, at => nextKeyOf(this.#sources[at]) > key)
    this.#sources.splice(index, 0, source)
  }
}

function nextKeyOf(source: Source | undefined): string {
  return source?.entries.at(-1)?.key ?? ''
}
