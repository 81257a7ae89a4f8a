/** The rows of the declared tables: in memory, during a batch of operations, in the store and in etcd. */
import { decode, encode } from 'cborg'
import { tryParse } from '../../../src/errors.ts'
import type { AgreedRow } from '../state-machine.ts'
import type { Row, Rows, WriteOp } from '../store/store.ts'
import { encodeRow, type Table, type TableDraft, type TableRow } from './table.ts'
import { tableOfRow, tableRanges } from './table-list.ts'

export interface WrittenRow extends TableRow {
  readonly table: Table
}

/** The committed rows of all tables. */
export class TableViews {
  readonly #views: Map<Table, unknown>

  constructor(tables: readonly Table[]) {
    this.#views = new Map(tables.map(table => [table, table.cache.empty()]))
  }

  /** @throws Error for a damaged row, and for one of an unknown table */
  static async read(tables: readonly Table[], state: Pick<Rows, 'rows'>): Promise<TableViews> {
    const views = new TableViews(tables)
    for (const range of tableRanges) {
      for await (const stored of state.rows(range)) {
        const table = tableOfRow(tables, stored[0])
        views.apply(decodeRow(table, agreedRowOf(table, stored)))
      }
    }
    return views
  }

  of<View>(table: Table<View>): View {
    const view = this.#views.get(table)
    if (view === undefined)
      throw new Error(`the table ${table.name} is missing in the list of tables: add it in cluster/features/features.ts`)
    // The view was made by the cache of this very table.
    return view as View
  }

  apply(row: WrittenRow): void {
    this.#views.set(row.table, row.table.cache.with(this.of(row.table), row))
  }
}

/** The tables during a batch of operations. The views are neither changed nor copied. */
export class TablesDraft {
  readonly written: WrittenRow[] = []
  readonly #views: TableViews
  readonly #latest = new Map<Table, Map<string, TableRow>>()

  constructor(views: TableViews) {
    this.#views = views
  }

  /** @returns `false` for a conflict, which writes nothing */
  apply(table: Table, change: unknown, index: number): boolean {
    const view = this.#views.of(table)
    const written = this.#latest.getOrInsert(table, new Map())
    const draft: TableDraft<unknown, unknown> = {
      view,
      written,
      get: key => (written.has(key) ? written.get(key)?.value : table.cache.get(view, key))
    }
    const writes = table.decide(change, draft, index)
    if (writes === undefined) return false
    for (const { key, value } of writes) {
      const row: WrittenRow = { table, key, value, revision: value === undefined ? 0 : index }
      written.set(key, row)
      this.written.push(row)
    }
    return true
  }
}

/** The write to etcd, whose own revision becomes that of the row. */
export function agreedTableWrite(row: WrittenRow): WriteOp {
  const { key, value } = encodeRow(row.table.row, row)
  return value === null ? { type: 'delete', key } : { type: 'put', key, value }
}

/** The write to this peer's store. */
export function storedTableWrite(row: WrittenRow): WriteOp {
  const write = agreedTableWrite(row)
  return write.type === 'put' && row.table.row.storesRevision ? { ...write, value: encode([row.revision, write.value]) } : write
}

/** A row of the store as etcd has it. */
export function agreedRowOf(table: Table, [key, stored]: Row): AgreedRow & { readonly value: Uint8Array } {
  if (!table.row.storesRevision) return { key, value: stored, index: 0 }
  const [index, value] = decode(stored) as [number, Uint8Array]
  return { key, value, index }
}

/** The inverse of {@link agreedTableWrite}. @throws Error for a damaged row */
export function decodeRow(table: Table, { key: keyBytes, value: bytes, index }: AgreedRow): WrittenRow {
  const format = table.row
  const key = Buffer.from(keyBytes.subarray(format.prefix.length)).toString(format.keyEncoding)
  if (bytes === null) return { table, key, value: undefined, revision: 0 }
  // The error of a decoder is dropped, because it could quote a secret key.
  const value = tryParse(() => format.read(decode(bytes), key, index))
  if (value === undefined) throw new Error(`the row of ${format.describe(key)} is damaged`)
  return { table, key, value, revision: index }
}
