/** The agreed tables without a store, for tests of parts that only read them. */
import { tables } from '../../cluster/features/features.ts'
import type { Table } from '../../cluster/state/tables/table.ts'
import { TablesDraft, TableViews } from '../../cluster/state/tables/table-rows.ts'

export class MemoryTables {
  readonly #views = new TableViews(tables)
  #index = 0

  /** Stands in for `Pinset.table`. */
  readonly table = <View>(table: Table<View>): View => this.#views.of(table)

  /** Sets a row to the fields that a test needs. */
  with(table: Table, key: string, value: object): this {
    this.#views.apply({ table, key, value, revision: ++this.#index })
    return this
  }

  /** @returns `false` for a conflict */
  apply<Change>(table: Table<unknown, unknown, Change>, change: Change): boolean {
    const draft = new TablesDraft(this.#views)
    const isDone = draft.apply(table, change, ++this.#index)
    for (const row of draft.written) this.#views.apply(row)
    return isDone
  }
}
