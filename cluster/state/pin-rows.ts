/**
 * The rows of a pin: its record by CID, and secondary indexes by time, name and expiry. All of them change in the same batch. Their layout
 * is part of the folder format (`consensus/log/storage.ts`): if a key changes, the format does.
 */
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { PinChange } from './draft.ts'
import { key, numberKey, numberOf, prefixRange } from './store/keys.ts'
import type { Range, WriteOp } from './store/store.ts'

/** Prefix of the records, by CID bytes. */
export const pins = 's/'
/** Prefix of the expiry times: 8 bytes of Unix milliseconds, then CID bytes. The value is not used. */
export const expiries = 'x/'
/** Prefix of the times at which pins were asked for, with the same layout. */
const times = 'd/'
/** Prefix of the names: the first bytes of a name, 0, the time as above, CID bytes. The value is not used. */
const names = 'n/'
/** Offset of the name in such a key, and of the time in a key of the time index. */
export const indexNameStart = names.length
/** Longer names are truncated in the key. Readers compare the full name in the pin. */
export const nameBytesMax = 200
/**
 * The value of rows that consist of a key only. Not empty: classic-level 3.0.0 copies an empty value into memory that it never frees
 * (`DisposeSliceBuffer` in its binding).
 */
export const nothing = Buffer.alloc(1)
const zero = new Uint8Array(1)
export const timeBytes = 8

export function pinKey(cid: Uint8Array): Uint8Array {
  return key(pins, cid)
}

export function writesFor({ cidBytes, before, after, record }: PinChange): WriteOp[] {
  const writes: WriteOp[] = []
  // Deleted first: if a key stays the same, the same batch writes it again.
  if (before !== undefined) for (const row of secondaryKeys(before, cidBytes)) writes.push({ type: 'delete', key: row })
  if (after !== undefined) for (const row of secondaryKeys(after, cidBytes)) writes.push({ type: 'put', key: row, value: nothing })
  writes.push(record === undefined ? { type: 'delete', key: pinKey(cidBytes) } : { type: 'put', key: pinKey(cidBytes), value: record })
  return writes
}

export function secondaryKeys({ name, timestamp, expireAt }: Pin, cid: Uint8Array): Uint8Array[] {
  const byTime = timeKey(times, timestamp, cid)
  const keys = [byTime]
  if (name !== '') keys.push(nameKey(name, byTime))
  if (expireAt !== null) keys.push(timeKey(expiries, expireAt, cid))
  return keys
}

/** The key of a pin in the name index or, if it has no name or `isByName` is false, in the time index. */
export function indexKeyOf({ name, timestamp }: Pick<Pin, 'name' | 'timestamp'>, cid: Uint8Array, isByName: boolean): Uint8Array {
  const byTime = timeKey(times, timestamp, cid)
  return isByName && name !== '' ? nameKey(name, byTime) : byTime
}

/** A position in the name or time index: an {@link indexKeyOf} without the CID. Several pins can share one. */
export interface Position {
  /** The name as in the key, with one character for each byte. Empty in the time index. */
  readonly name: string
  readonly time: number
}

/** @param name in UTF-8, with one character for each byte */
export function nameInKey(name: string): string {
  const isUsual = name.length <= nameBytesMax && !name.includes('\0') && !name.includes('\x01')
  return isUsual ? name : Buffer.from(nameBytes(Buffer.from(name, 'latin1').toString())).toString('latin1')
}

export function keyPrefixOf({ name, time }: Position): Uint8Array {
  return name === '' ? timeKey(times, time) : Buffer.concat([Buffer.from(`${names}${name}\0`, 'latin1'), timeKey('', time)])
}

/** @param row a key of the name or time index */
export function positionOfKey(row: Uint8Array): Position {
  const end = isNameIndexKey(row) ? row.indexOf(0, names.length) : names.length
  const name = Buffer.from(row.subarray(names.length, end)).toString('latin1')
  return { name, time: numberOf('', row.subarray(name === '' ? end : end + 1)) }
}

export function isNameIndexKey(row: Uint8Array): boolean {
  return row[0] === names.charCodeAt(0)
}

/** @param byTime the pin's key in the time index; both keys end with the same time and CID */
function nameKey(name: string, byTime: Uint8Array): Uint8Array {
  const text = nameBytes(name)
  const row = Buffer.allocUnsafe(names.length + text.length + 1 + byTime.length - times.length)
  row.write(names, 'latin1')
  row.set(text, names.length)
  row[names.length + text.length] = 0
  row.set(byTime.subarray(times.length), names.length + text.length + 1)
  return row
}

/** The CID in a key by time or by expiry. */
export function cidOfTimeKey(row: Uint8Array): Cid {
  return cidFromBytes(row.subarray(2 + timeBytes))
}

/** The CID in a key of the name or time index. */
export function cidOfKey(row: Uint8Array): Cid {
  return cidFromBytes(row.subarray(suffixStart(row) + timeBytes))
}

function suffixStart(row: Uint8Array): number {
  return isNameIndexKey(row) ? row.indexOf(0, names.length) + 1 : times.length
}

/** A key of the name index or of the time index, from what follows its prefix. */
export function indexKey(rest: Uint8Array, isByName: boolean): Uint8Array {
  return key(isByName ? names : times, rest)
}

/** Unix milliseconds, both ends included. */
export interface Period {
  readonly after?: number | undefined
  readonly before?: number | undefined
}

export function byTime(period: Period): Range {
  return within(key(times), period)
}

/** Range of the pins with this name, by time. A name of more than `nameBytesMax` bytes also finds others with the same beginning. */
export function rangeByName(name: string, period: Period): Range {
  return within(headOf(name), period)
}

/** Range of the pins whose names begin with `prefix`, by name. A prefix of more than `nameBytesMax` bytes also finds others. */
export function byNamePrefix(prefix: string): Range {
  const gte = key(names, nameBytes(prefix))
  // No byte of UTF-8 is 0xff.
  return prefix === '' ? prefixRange(names) : { gte, lt: Buffer.concat([gte, Uint8Array.of(0xff)]) }
}

function within(head: Uint8Array, { after = 0, before }: Period): Range {
  const end = before === undefined ? new Uint8Array(timeBytes + 1).fill(0xff) : timeKey('', before + 1)
  return { gte: Buffer.concat([head, timeKey('', after)]), lt: Buffer.concat([head, end]) }
}

/** Times before 1970 count as 0, and fractions of a millisecond are cut off. */
export function timeKey(prefix: string, ms: number, rest?: Uint8Array): Uint8Array {
  return numberKey(prefix, Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(ms))), rest)
}

/** The part of a key before the time: for pins with this name, or for all pins. */
export function headOf(name: string | undefined): Uint8Array {
  return name === undefined ? key(times) : Buffer.concat([key(names, nameBytes(name)), zero])
}

/** A name as UTF-8 without zero bytes. The order stays the same. */
export function nameBytes(name: string): Uint8Array {
  const text = Buffer.from(name)
  const bytes = text.includes(0) || text.includes(1) ? Buffer.from([...text].flatMap(byte => (byte <= 1 ? [1, byte + 1] : [byte]))) : text
  return bytes.subarray(0, nameBytesMax)
}
