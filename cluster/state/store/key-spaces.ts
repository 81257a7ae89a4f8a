/**
 * The two key spaces of the store. One holds the agreed state. The other is empty, or receives a snapshot from another peer. One row says
 * which is which, so the switch is atomic. The rows of a space are contiguous, so one iterator reads them from one snapshot.
 */
import { key, prefixRange } from './keys.ts'
import type { Range, Row, Rows, RowsOptions, Store, WriteOp } from './store.ts'

const names = ['0/', '1/'] as const
/** Length of the name of a space in bytes. */
export const spaceNameBytes = 2
const choiceKey = key('m/space')

/** One of the two spaces. Its users pass keys without the prefix of the space. */
export class Space implements Rows {
  readonly #store: Store
  readonly #name: string

  constructor(store: Store, name: string) {
    this.#store = store
    this.#name = name
  }

  get(row: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#store.get(key(this.#name, row))
  }

  getMany(rows: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    return this.#store.getMany(rows.map(row => key(this.#name, row)))
  }

  async *rows(range: Range, options?: RowsOptions): AsyncIterable<Row> {
    for await (const row of this.#store.rows(this.#within(range), options)) yield this.#stripped(row)
  }

  async *pages(range: Range, options?: RowsOptions): AsyncIterable<readonly Row[]> {
    for await (const page of this.#store.pages(this.#within(range), options)) yield page.map(row => this.#stripped(row))
  }

  /**
   * As {@link pages}, but the keys keep the prefix of the space. Stripping it costs as much as everything else that a list does with a row.
   */
  prefixedPages(range: Range): AsyncIterable<readonly Row[]> {
    return this.#store.pages(this.#within(range))
  }

  /** All rows in pages, from one snapshot. */
  async *everything(): AsyncIterable<readonly Row[]> {
    for await (const page of this.#store.pages(prefixRange(this.#name))) yield page.map(row => this.#stripped(row))
  }

  #within({ gte, lt }: Range): Range {
    return { gte: key(this.#name, gte), lt: key(this.#name, lt) }
  }

  #stripped([row, value]: Row): Row {
    return [row.subarray(spaceNameBytes), value]
  }

  /** Turns operations on the space into operations on the store. */
  writes(ops: readonly WriteOp[]): WriteOp[] {
    // Written out, because spreading every row takes noticeable time on a follower.
    return ops.map(op => {
      if (op.isLocal) return op
      const row = key(this.#name, op.key)
      return op.type === 'put' ? { type: 'put', key: row, value: op.value } : { type: 'delete', key: row }
    })
  }

  /** Deletes all rows, in several batches, so not atomically. */
  clear(): Promise<void> {
    return this.#store.clear(prefixRange(this.#name))
  }
}

export class KeySpaces implements Rows {
  #current: Space
  #spare: Space
  #isSecond: boolean
  #exchanges = 0

  private constructor(store: Store, isSecond: boolean) {
    const [first, second] = names.map(name => new Space(store, name)) as [Space, Space]
    this.#isSecond = isSecond
    this.#current = isSecond ? second : first
    this.#spare = isSecond ? first : second
  }

  static async open(store: Store): Promise<KeySpaces> {
    return new KeySpaces(store, (await store.get(choiceKey))?.[0] === 1)
  }

  get current(): Space {
    return this.#current
  }

  get spare(): Space {
    return this.#spare
  }

  get(row: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#read(space => space.get(row))
  }

  getMany(rows: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    return this.#read(space => space.getMany(rows))
  }

  async #read<T>(from: (space: Space) => Promise<T>): Promise<T> {
    for (;;) {
      const exchanges = this.#exchanges
      const value = await from(this.#current)
      // If the spaces were exchanged during the read, this one may be half cleared, and the value may be missing.
      if (exchanges === this.#exchanges) return value
    }
  }

  /** All rows come from one snapshot, even if the spaces are exchanged: an open iterator still sees rows that are cleared. */
  async *rows(range: Range, options?: RowsOptions): AsyncIterable<Row> {
    yield* this.#current.rows(range, options)
  }

  /** As {@link rows}. */
  async *pages(range: Range, options?: RowsOptions): AsyncIterable<readonly Row[]> {
    yield* this.#current.pages(range, options)
  }

  /** As {@link Space.prefixedPages}. */
  async *prefixedPages(range: Range): AsyncIterable<readonly Row[]> {
    yield* this.#current.prefixedPages(range)
  }

  /** The row that makes the spare space the current one. Call `exchange` once it is stored. */
  choice(): WriteOp {
    return { type: 'put', key: choiceKey, value: new Uint8Array([this.#isSecond ? 0 : 1]) }
  }

  exchange(): void {
    const { current, spare } = this
    this.#current = spare
    this.#spare = current
    this.#isSecond = !this.#isSecond
    this.#exchanges++
  }
}
