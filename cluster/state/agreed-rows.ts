/**
 * Converts rows that etcd has committed into changes of the state. A pin's row becomes the change that an operation would have made, and so
 * does a table's. The other rows are few: they are stored as they are, and the in-memory registry is then reloaded.
 */

import { type PinRequest, requestsOf, withRequests } from '../../src/pin-requests.ts'
import { batches } from '../../src/runtime/batches.ts'
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { PinChange } from './draft.ts'
import { pins } from './pin-rows.ts'
import { decodePin, endsInVersion, recordOf, withVersion } from './record.ts'
import type { AgreedRow, MissingRow } from './state-machine.ts'
import { isSameBytes, keyText, prefixRange } from './store/keys.ts'
import type { Range, Row, Rows, WriteOp } from './store/store.ts'
import { usedKey } from './tables/calls.ts'
import type { Table } from './tables/table.ts'
import { tableOfRow } from './tables/table-list.ts'
import { agreedRowOf, decodeRow, TableViews, type WrittenRow } from './tables/table-rows.ts'
import { agreedValue, rowOfValue, type TrashChange, type TrashRow, TrashRows, trashKey, trashPrefix } from './tables/trash.ts'

/** Key prefixes of the core's agreed rows other than pins, see `store/keys.ts`. */
const callLetter = 'y'
const registryLetters = 'afiobez'

export interface ClassifiedRows {
  readonly pins: readonly (AgreedRow & { readonly cid: Cid; readonly cidBytes: Uint8Array })[]
  readonly trash: readonly (AgreedRow & { readonly id: Uint8Array })[]
  readonly calls: readonly WriteOp[]
  readonly tableRows: readonly WrittenRow[]
  /** Rows that are also cached in memory. */
  readonly registryRows: readonly WriteOp[]
}

/** @throws Error for a row of a later version */
export function classifyRows(rows: readonly AgreedRow[], tables: readonly Table[]): ClassifiedRows {
  const found = {
    pins: [] as ClassifiedRows['pins'][number][],
    trash: [] as ClassifiedRows['trash'][number][],
    calls: [] as WriteOp[],
    tableRows: [] as WrittenRow[],
    registryRows: [] as WriteOp[]
  }
  for (const row of rows) {
    const { key } = row
    const letter = key[1] === 0x2f ? String.fromCharCode(key[0] ?? 0) : ''
    if (letter === pins[0]) {
      const cidBytes = key.subarray(pins.length)
      found.pins.push({ ...row, cidBytes, cid: cidFromBytes(cidBytes) })
    } else if (letter === trashPrefix[0] && key.length > trashPrefix.length)
      found.trash.push({ ...row, id: key.subarray(trashPrefix.length) })
    else if (letter === callLetter) found.calls.push(...callWritesOf(row))
    else if (letter !== '' && registryLetters.includes(letter)) found.registryRows.push(writeOf(row))
    else found.tableRows.push(decodeRow(tableOfRow(tables, key), row))
  }
  return found
}

function writeOf({ key, value }: AgreedRow): WriteOp {
  return value === null ? { type: 'delete', key } : { type: 'put', key, value }
}

function callWritesOf(row: AgreedRow): readonly WriteOp[] {
  return row.value === null ? [writeOf(row)] : [writeOf(row), { type: 'put', key: usedKey, value: Buffer.alloc(1) }]
}

/** @param present the current pins; the changes are applied to this map @throws Error for a damaged record */
export function changesOf(rows: ClassifiedRows['pins'], present: Map<Cid, Pin | undefined>): readonly PinChange[] {
  return rows.map(({ cid, cidBytes, value, index }) => {
    const before = present.get(cid)
    if (value !== null && !endsInVersion(value)) throw new Error(`the record of pin ${cid} is damaged`)
    const record = value === null ? undefined : withVersion(value, index)
    const after = record && decodePin(cid, record)
    present.set(cid, after)
    return { cid, cidBytes, before, after, record, index }
  })
}

/** @param present the current rows by `keyText` of their ids; the changes are applied to this map @throws Error for a damaged row */
export function trashChangesOf(rows: ClassifiedRows['trash'], present: Map<string, TrashRow | undefined>): readonly TrashChange[] {
  return rows.map(({ id, value, index }) => {
    const change = { id, before: present.get(keyText(id)), after: value === null ? undefined : rowOfValue(id, value, index) }
    present.set(keyText(id), change.after)
    return change
  })
}

type OtherState = Pick<Rows, 'getMany' | 'rows'>
type MissingPages = AsyncIterable<readonly MissingRow[]>

/** What a restored etcd lacks of this peer's state, a few hundred rows at a time, as writes of agreed rows. */
export async function* rowsMissing(state: Rows, other: OtherState, tables: readonly Table[]): MissingPages {
  for (const table of tables)
    if (table.afterEtcdRestore === 'put back missing rows' || table.afterEtcdRestore === 'put back the latest rows')
      yield* tableRowsMissing(state, other, table)
  yield* pinsMissing(state, other)
  yield* mergedTableRows(state, other, tables)
  yield* trashMissing(state, other)
}

async function* tableRowsMissing(state: Rows, other: OtherState, table: Table): MissingPages {
  for await (const page of state.pages(prefixRange(table.row.prefix))) {
    const found = await other.getMany(page.map(([key]) => key))
    const missing = page.filter((_, at) => found[at] === undefined).map(row => agreedRowOf(table, row))
    if (missing.length > 0) yield missing.map(({ key, value }) => ({ type: 'put', key, value, changedAt: 0 }))
  }
}

async function* pinsMissing(state: Rows, other: OtherState): MissingPages {
  for await (const page of state.pages(prefixRange(pins))) {
    const found = await other.getMany(page.map(([key]) => key))
    const missing = page.flatMap(([key, value], at): MissingRow[] => {
      const older = found[at]
      if (older !== undefined && isSameBytes(older, value)) return []
      const cid = cidFromBytes(key.subarray(pins.length))
      const present = older && decodePin(cid, older)
      const pin = present ? withLaterRequests(present, decodePin(cid, value)) : decodePin(cid, value)
      return pin === present ? [] : [{ type: 'put', key, value: recordOf(pin).bytes, changedAt: present?.version ?? 0 }]
    })
    if (missing.length > 0) yield missing
  }
}

async function* mergedTableRows(state: Rows, other: OtherState, tables: readonly Table[]): MissingPages {
  const own = await TableViews.read(tables, state)
  const restored = await TableViews.read(tables, other)
  for (const table of tables) {
    if (typeof table.afterEtcdRestore === 'string') continue
    const missing = table.afterEtcdRestore.rowsToPutBack(own.of(table), restored.of(table))
    if (missing.length > 0) yield missing
  }
}

async function* trashMissing(state: Rows, other: OtherState): MissingPages {
  for await (const page of batches(new TrashRows(state).list(), 200)) {
    const found = await other.getMany(page.map(({ id }) => trashKey(id)))
    const missing = page.filter((_, at) => found[at] === undefined)
    if (missing.length > 0) yield missing.map(row => ({ type: 'put', key: trashKey(row.id), value: agreedValue(row), changedAt: 0 }))
  }
}

/** `older` with the requests that only `newer` has. It keeps its holders if they are for as many copies. */
function withLaterRequests(older: Pin, newer: Pin): Pin {
  const later = requestsOf(newer)
  // The base request of a customer gets a key when an operator pins the same CID.
  const wasMoved = ({ name, created }: PinRequest) => later.some(one => one.isPlain && one.name === name && one.created === created)
  const present = requestsOf(older).filter(request => request.key !== '' || !wasMoved(request))
  const keys = new Set(present.map(({ key }) => key))
  const added = later.filter(({ key }) => !keys.has(key))
  if (added.length === 0) return older
  const pin = withRequests(newer.mode === 'recursive' ? newer : older, [...present, ...added])
  return { ...pin, allocations: (pin.replicationMax === older.replicationMax ? older : newer).allocations }
}

/** A view of the rows with pending writes applied. Only for small ranges. */
export function rowsAfter(stored: Pick<Rows, 'rows'>, writes: readonly WriteOp[]): Pick<Rows, 'rows'> {
  async function* rows(range: Range): AsyncIterable<Row> {
    const found = new Map<string, Row>()
    for await (const row of stored.rows(range)) found.set(keyText(row[0]), row)
    for (const write of writes) {
      if (Buffer.compare(write.key, range.gte) < 0 || Buffer.compare(write.key, range.lt) >= 0) continue
      if (write.type === 'put') found.set(keyText(write.key), [write.key, write.value])
      else found.delete(keyText(write.key))
    }
    yield* [...found.values()].sort(([a], [b]) => Buffer.compare(a, b))
  }
  return { rows }
}
