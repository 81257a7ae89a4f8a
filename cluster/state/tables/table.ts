/**
 * An agreed table: rows that every member has on disk and in memory, and that one operation changes. The state knows a feature's table
 * only by this declaration.
 *
 * Declare a new table with `defineTable` of `generic-table.ts`. Only the tables of 0.3.0 implement this interface themselves, because
 * their formats are released.
 */
import { encode } from 'cborg'
import type { Guard, MissingRow } from '../state-machine.ts'
import { key } from '../store/keys.ts'

/** `View` is what `Pinset.table` returns, `Value` is what one row holds, and `Change` is what one operation asks for. */
export interface Table<View = unknown, Value = unknown, Change = unknown> {
  /** Peers report it as a capability, so it must never change. */
  readonly name: string
  /** Whether `flotilla backup` saves and restores the rows. */
  readonly isInBackup: boolean
  readonly afterEtcdRestore: AfterEtcdRestore | EtcdRestoreMerge<View>
  readonly operation: OperationFormat<Change>
  readonly row: RowFormat<Value>
  readonly cache: TableCache<View, Value>
  /** The rows that a change writes, or `undefined` for a conflict. Every peer must come to the same result. */
  decide(change: Change, draft: TableDraft<View, Value>, index: number): readonly RowWrite<Value>[] | undefined
  /** The rows that {@link decide} reads. etcd commits a change only while they are as in `view`. */
  guards(change: Change, view: View): readonly Guard[]
}

/**
 * What becomes of a table when etcd itself is restored from an older backup. `roll back`: it is as in that backup. `put back missing rows`:
 * the peers also write back the rows whose keys that backup lacks, before they write back pins. `put back the latest rows`: they also repeat
 * the changes and removals of rows that it has, as they do for tokens.
 */
export type AfterEtcdRestore = 'roll back' | 'put back missing rows' | 'put back the latest rows'

/** The table chooses the rows to write back. They follow the pins, so that no row is ahead of its content. */
export interface EtcdRestoreMerge<View> {
  rowsToPutBack(own: View, restored: View): readonly MissingRow[]
}

/** In the log, a change is `[type, ...fields]`. The rules of `state/unreadable.ts` apply. */
export interface OperationFormat<Change> {
  readonly type: number
  /** If set, it is `[type, changes of pins, ...fields]`, and either all of that is applied or nothing. */
  readonly carriesPins?: true
  /** The error message for a change that would not be read back. */
  readonly requirement: string
  fieldsOf(change: Change): readonly unknown[]
  /** @returns `undefined` if the fields are invalid */
  changeOf(fields: readonly unknown[]): Change | undefined
}

/** In the store and in etcd, a row is the CBOR of its fields, under the prefix and its key. */
export interface RowFormat<Value> {
  readonly prefix: string
  /** `latin1` is for keys that are bytes, as `keyText` gives them. */
  readonly keyEncoding: 'utf8' | 'latin1'
  /** Whether the store keeps the revision of each row. etcd always does. */
  readonly storesRevision: boolean
  fieldsOf(value: Value): unknown
  /** @returns `undefined` if the fields are invalid */
  read(fields: unknown, key: string, revision: number): Value | undefined
  /** Names a row in an error message, such as "a deny rule". */
  describe(key: string): string
}

/** How a table is kept in memory. */
export interface TableCache<View, Value> {
  empty(): View
  isEmpty(view: View): boolean
  get(view: View, key: string): Value | undefined
  /** The view after a committed row. It may be `view` itself, changed in place. */
  with(view: View, row: TableRow<Value>): View
}

export interface RowWrite<Value> {
  readonly key: string
  /** `undefined` deletes the row. */
  readonly value: Value | undefined
}

export interface TableRow<Value = unknown> extends RowWrite<Value> {
  /** The log index of the write. It is 0 for a deleted row, and for one that was stored without it. */
  readonly revision: number
}

/** A table during a batch of operations. */
export interface TableDraft<View, Value> {
  /** The table before the batch. */
  readonly view: View
  /** What the batch has written so far, by key. */
  readonly written: ReadonlyMap<string, TableRow<Value>>
  /** The value of a row after those writes. */
  get(key: string): Value | undefined
}

/** Keeps a table as one map, which changes in place. */
export function mapCache<Value>(): TableCache<ReadonlyMap<string, Value>, Value> {
  return {
    empty: () => new Map(),
    isEmpty: rows => rows.size === 0,
    get: (rows, key) => rows.get(key),
    with(rows: Map<string, Value>, { key, value }) {
      if (value === undefined) rows.delete(key)
      else rows.set(key, value)
      return rows
    }
  }
}

export function rowKey({ prefix, keyEncoding }: RowFormat<unknown>, text: string): Uint8Array {
  return key(prefix, Buffer.from(text, keyEncoding))
}

/** A row as etcd has it, which also serves as a guard. `value` is `null` if there is no such row. */
export function encodeRow<Value>(
  format: RowFormat<Value>,
  { key, value }: RowWrite<Value>
): { readonly key: Uint8Array; readonly value: Uint8Array | null } {
  return { key: rowKey(format, key), value: value === undefined ? null : encode(format.fieldsOf(value)) }
}
