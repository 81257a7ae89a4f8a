/**
 * Converts rows that etcd has committed into changes of the state. A pin's row becomes the change that an operation would have made. The
 * other rows are few: they are stored as they are, and the in-memory registry is then reloaded.
 */

import { type PinRequest, requestsOf, withRequests } from '../../src/pin-requests.ts'
import { batches } from '../../src/runtime/batches.ts'
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { type NameRow, NameTable, namePrefix, nameRowOf, namesMissing } from '../features/names/name-table.ts'
import { type DenyChange, denyChangeOfRow, denyPrefix } from '../features/takedown/deny-table.ts'
import { usedKey } from './calls.ts'
import type { PinChange } from './draft.ts'
import { isSameBytes, keyText, prefixRange } from './keys.ts'
import { pins } from './pin-rows.ts'
import { decodePin, endsInVersion, recordOf, withVersion } from './record.ts'
import type { AgreedRow, MissingRow } from './state-machine.ts'
import type { Range, Row, Rows, WriteOp } from './store.ts'
import { agreedValue, rowOfValue, type TrashChange, type TrashRow, TrashRows, trashKey, trashPrefix } from './trash.ts'

/** Key prefixes of the agreed rows other than pins, see `keys.ts`. */
const callLetter = 'y'
const registryLetters = 'afiobehzBL'

export interface ClassifiedRows {
  readonly pins: readonly (AgreedRow & { readonly cid: Cid; readonly cidBytes: Uint8Array })[]
  readonly trash: readonly (AgreedRow & { readonly id: Uint8Array })[]
  readonly calls: readonly WriteOp[]
  readonly denyChanges: readonly DenyChange[]
  readonly names: readonly NameRow[]
  /** Rows that are also cached in memory. */
  readonly registryRows: readonly WriteOp[]
}

/** @throws Error for a row of a later version */
export function classifyRows(rows: readonly AgreedRow[]): ClassifiedRows {
  const found = {
    pins: [] as ClassifiedRows['pins'][number][],
    trash: [] as ClassifiedRows['trash'][number][],
    calls: [] as WriteOp[],
    denyChanges: [] as DenyChange[],
    names: [] as NameRow[],
    registryRows: [] as WriteOp[]
  }
  for (const row of rows) {
    const { key, value } = row
    const letter = key[1] === 0x2f ? String.fromCharCode(key[0] ?? 0) : ''
    if (letter === pins[0]) {
      const cidBytes = key.subarray(pins.length)
      found.pins.push({ ...row, cidBytes, cid: cidFromBytes(cidBytes) })
    } else if (letter === trashPrefix[0] && key.length > trashPrefix.length)
      found.trash.push({ ...row, id: key.subarray(trashPrefix.length) })
    else if (letter === denyPrefix[0]) found.denyChanges.push(denyChangeOfRow(key, value))
    else if (letter === namePrefix[0]) found.names.push(nameRowOf(key, value, row.index))
    else if (letter !== '' && (callLetter + registryLetters).includes(letter)) {
      const write: WriteOp = value === null ? { type: 'delete', key } : { type: 'put', key, value }
      if (letter !== callLetter) found.registryRows.push(write)
      else found.calls.push(write, ...(value === null ? [] : [{ type: 'put', key: usedKey, value: Buffer.alloc(1) } as const]))
    } else throw new Error(`the row ${JSON.stringify(keyText(key))} is of a kind that this version does not know: upgrade this peer`)
  }
  return found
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

/** The deny rules, pins, requests, names and rows of the trash that another state lacks, a few hundred at a time, as writes of agreed rows. */
export async function* rowsMissing(state: Rows, other: Pick<Rows, 'getMany' | 'rows'>): AsyncIterable<readonly MissingRow[]> {
  for await (const page of state.pages(prefixRange(denyPrefix))) {
    const found = await other.getMany(page.map(([key]) => key))
    const missing = page.filter((_, at) => found[at] === undefined)
    if (missing.length > 0) yield missing.map(([key, value]) => ({ type: 'put', key, value, changedAt: 0 }))
  }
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
  // After the pins, so that no name is ahead of its content.
  const names = namesMissing(await NameTable.read(state), await NameTable.read(other))
  if (names.length > 0) yield names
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
