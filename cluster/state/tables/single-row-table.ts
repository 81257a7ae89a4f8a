/** The released form of a table with one row, which counts its changes. A change is the whole row, and must have the next number. */
import { encodeRow, type RowFormat, type Table } from './table.ts'

export interface SingleRowDeclaration<Value> extends Pick<Table, 'name' | 'isInBackup' | 'afterEtcdRestore'> {
  readonly operationType: number
  readonly prefix: string
  /** The error message for a row that would not be read back. */
  readonly requirement: string
  readonly fieldsOf: (value: Value) => readonly unknown[]
  /** @returns `undefined` if the fields are invalid */
  readonly read: (fields: unknown) => Value | undefined
}

/** The view of the table is its row, or `null` before the first change. */
export function singleRowTable<Value extends { readonly revision: number }>(
  declaration: SingleRowDeclaration<Value>
): Table<Value | null, Value, Value> {
  const { name, isInBackup, afterEtcdRestore, operationType, prefix, requirement, fieldsOf, read } = declaration
  const row: RowFormat<Value> = { prefix, keyEncoding: 'utf8', storesRevision: false, fieldsOf, read, describe: () => `the ${name}` }
  return {
    name,
    isInBackup,
    afterEtcdRestore,
    operation: { type: operationType, requirement, fieldsOf, changeOf: read },
    row,
    cache: {
      empty: () => null,
      isEmpty: view => view === null,
      get: view => view ?? undefined,
      with: (_view, { value }) => value ?? null
    },
    decide(value, draft) {
      const next = (draft.get('')?.revision ?? 0) + 1
      return value.revision === next ? [{ key: '', value }] : undefined
    },
    guards: (_change, view) => [encodeRow(row, { key: '', value: view ?? undefined })]
  }
}
