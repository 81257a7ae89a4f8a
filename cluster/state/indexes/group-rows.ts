/**
 * The rows of the index of groups (`pin-groups.ts`). They are local: they lie outside the state, so no snapshot carries them, and
 * releases without the index ignore them.
 */
import { crc32 } from 'node:zlib'
import type { Pin } from '../../../src/types.ts'
import { key, keyText, prefixRange } from '../store/keys.ts'
import { seal, unseal } from '../store/seal.ts'
import type { Range, Row, WriteOp } from '../store/store.ts'
import type { Summary } from '../summary.ts'

/** The fields that decide how many copies a pin needs, and where they are. Of the metadata, a group has only the chosen peers. */
export type Allocation = Pick<Pin, 'type' | 'allocations' | 'replicationMin' | 'replicationMax' | 'metadata'>

/** What the index knows of one pin. */
export type IndexedPin = Pick<Pin, 'cid' | 'mode' | 'version'>

/** The number of pins in a group, and the sum of the checksums of their rows. */
export interface Totals {
  readonly count: number
  readonly sum: number
}

export interface StoredGroup extends Allocation, Totals {
  readonly id: number
}

/** A pin in a list that is ordered by CID. */
export interface Entry extends Pick<Pin, 'mode' | 'version'> {
  /** The bytes of the CID, as `keyText` gives them. */
  readonly key: string
}

const prefix = 'j/g/'
const groupPrefix = `${prefix}g/`
const pinPrefix = `${prefix}p/`
const idBytes = 4
/** A higher number makes every peer build its index again. */
const layout = 2

export const allRows: Range = prefixRange(prefix)
/** These sort before the rows of the pins. */
export const groupRows: Range = prefixRange(groupPrefix)
export const stampKey = key(`${prefix}s`)

/** Names the pins that the index is complete for. Any release that changes a pin changes its value. */
export function stampOf({ index, hash }: Summary): Uint8Array {
  return seal([layout, index, hash.toString(16)])
}

/** An empty group has no row. */
export function groupWrite(group: StoredGroup, { count, sum }: Totals): WriteOp {
  const row = rowOf(groupPrefix, group.id)
  if (count === 0) return { type: 'delete', key: row, isLocal: true }
  return { type: 'put', key: row, value: seal({ ...group, count, sum }), isLocal: true }
}

/** @throws Error if the row is damaged */
export function groupOfRow([, value]: Row): StoredGroup {
  return unseal(value) as StoredGroup // the checksum shows that `groupWrite` has made it
}

export function pinRow(id: number, cid: Uint8Array, { mode, version }: Pick<Pin, 'mode' | 'version'>): Row {
  const value = Buffer.allocUnsafe(9)
  value.writeDoubleBE(version)
  value[8] = mode === 'direct' ? 1 : 0
  return [rowOf(pinPrefix, id, cid), value]
}

/** @param after the key of an entry */
export function pinRows(id: number, after: string | undefined): Range {
  const start = after === undefined ? undefined : Buffer.from(`${after}\0`, 'latin1')
  return { gte: rowOf(pinPrefix, id, start), lt: rowOf(pinPrefix, id + 1) }
}

export function entryOfRow([row, value]: Row): Entry {
  const version = new DataView(value.buffer, value.byteOffset).getFloat64(0)
  return { key: keyText(row, pinPrefix.length + idBytes), version, mode: value[8] === 1 ? 'direct' : 'recursive' }
}

/** The id of the group whose pin the row is; `undefined` for any other row of the index. */
export function groupIdOfPinRow([row]: Row): number | undefined {
  const isPin = row[prefix.length] === pinPrefix.charCodeAt(prefix.length) && row.length > pinPrefix.length + idBytes
  return isPin ? new DataView(row.buffer, row.byteOffset).getUint32(pinPrefix.length) : undefined
}

/** @param step 1 if the row is added, -1 if it is removed */
export function withRow({ count, sum }: Totals, [row, value]: Row, step: 1 | -1): Totals {
  return { count: count + step, sum: (sum + step * crc32(value, crc32(row))) >>> 0 }
}

function rowOf(head: string, id: number, rest?: Uint8Array): Uint8Array {
  const row = Buffer.allocUnsafe(head.length + idBytes + (rest?.length ?? 0))
  row.write(head, 'latin1')
  row.writeUInt32BE(id, head.length)
  if (rest !== undefined) row.set(rest, head.length + idBytes)
  return row
}
