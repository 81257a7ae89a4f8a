/**
 * The form of every new table: values by text keys, changed one row at a time by compare-and-set. All such tables share the operation
 * `[20, table, key, basedOn, value]`, because only 23 types of operations are possible. Every peer has all rows in memory.
 */
import { encode } from 'cborg'
import { z } from 'zod'
import { type AfterEtcdRestore, type OperationFormat, type RowFormat, rowKey, type Table, type TableRow } from './table.ts'

export interface TableDeclaration<Value> {
  /** Lower-case letters, digits and hyphens. It is part of the log and of the keys, so it must never change. */
  readonly name: string
  /**
   * The value of a row, as plain data. Once it is released, it must accept exactly the same values for ever, or peers of two versions
   * would differ. Another shape needs a table with another name.
   */
  readonly value: z.ZodType<Value, Value>
  /** Whether `flotilla backup` saves and restores the rows. A backup does not encrypt them. */
  readonly isInBackup: boolean
  readonly afterEtcdRestore: AfterEtcdRestore
  /** The row after the restore of a backup. It returns `own` itself if that stays. By default, a row is restored only if there is none. */
  restoredRow?(own: Value | undefined, saved: Value): Value | undefined
}

export type GenericTable<Value = unknown> = Table<GenericRows<Value>, Value, RowChange<Value>> &
  Required<Pick<TableDeclaration<Value>, 'restoredRow'>>

/** The values by key. Their order differs between peers. */
export interface GenericRows<Value> extends ReadonlyMap<string, Value> {
  /** The log index of the last change of a row, or 0 if there is no such row. */
  revisionOf(key: string): number
}

export interface RowChange<Value> {
  readonly key: string
  /** The revision that the row must have. */
  readonly basedOn: number
  /** `null` deletes the row. */
  readonly value: Value | null
}

export const genericOperationType = 20
/**
 * 0.3.0 asks for an upgrade when it meets such a key in etcd. In a snapshot or its folder it keeps the rows without reading them, and the
 * capability gate lets nothing change them while it is a member.
 */
export const genericPrefix = 'T/'

// These limits are part of the format. They keep a page of a backup within one request.
const keyLengthMax = 500
export const valueBytesMax = 16 << 10

/** Declares a table. List it in `features/features.ts`, read it with `pinset.table`, and change it with `core.rows.change`. */
export function defineTable<Value extends NonNullable<unknown>>(declaration: TableDeclaration<Value>): GenericTable<Value> {
  const { name, isInBackup, afterEtcdRestore, restoredRow = (own, saved) => own ?? saved } = declaration
  if (!/^[a-z][a-z0-9-]*$/.test(name)) throw new Error(`the name of the table "${name}" may have only a-z, digits and hyphens`)
  const row: RowFormat<Value> = {
    prefix: `${genericPrefix}${name}/`,
    keyEncoding: 'utf8',
    storesRevision: true,
    fieldsOf: value => value,
    read: fields => declaration.value.safeParse(fields).data,
    describe: key => `${JSON.stringify(key)} in the table ${name}`
  }
  return {
    name,
    isInBackup,
    afterEtcdRestore,
    restoredRow,
    operation: operationFormatOf(declaration),
    row,
    cache: {
      empty: () => new RowsWithRevisions<Value>(),
      isEmpty: rows => rows.size === 0,
      get: (rows, key) => rows.get(key),
      with: (rows: RowsWithRevisions<Value>, written) => rows.apply(written)
    },
    decide({ key, basedOn, value }, { view, written }) {
      const revision = written.get(key)?.revision ?? view.revisionOf(key)
      return revision === basedOn ? [{ key, value: value ?? undefined }] : undefined
    },
    guards: ({ key }, view) => [{ key: rowKey(row, key), changedAt: view.revisionOf(key) }]
  }
}

export function isGeneric(table: Table): table is GenericTable {
  return table.operation.type === genericOperationType
}

function operationFormatOf<Value>({ name, value }: TableDeclaration<Value>): OperationFormat<RowChange<Value>> {
  const shape = z.tuple([z.literal(name), z.string().refine(isKey), z.int().nonnegative(), value.nullable()])
  return {
    type: genericOperationType,
    requirement: `a row of the table ${name} needs a key of at most ${keyLengthMax} characters, and a valid value of at most ${valueBytesMax} bytes`,
    fieldsOf: ({ key, basedOn, value }) => [name, key, basedOn, value],
    changeOf(fields) {
      const read = shape.safeParse(fields)
      if (!read.success) return undefined
      const [, key, basedOn, value] = read.data
      return encode(value).length <= valueBytesMax ? { key, basedOn, value } : undefined
    }
  }
}

/** Half of a surrogate pair, or a leading byte-order mark, would come back from UTF-8 as another key. */
function isKey(key: string): boolean {
  return key.length <= keyLengthMax && key.isWellFormed() && !key.startsWith('\ufeff')
}

class RowsWithRevisions<Value> extends Map<string, Value> implements GenericRows<Value> {
  readonly #revisions = new Map<string, number>()

  revisionOf(key: string): number {
    return this.#revisions.get(key) ?? 0
  }

  apply({ key, value, revision }: TableRow<Value>): this {
    if (value === undefined) {
      this.delete(key)
      this.#revisions.delete(key)
    } else {
      this.set(key, value)
      this.#revisions.set(key, revision)
    }
    return this
  }
}
