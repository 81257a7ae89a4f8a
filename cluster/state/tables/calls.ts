/**
 * The progress of calls with an idempotency key: one row for each call, with a bit for each of its changes. The row is written in the same
 * batch as the changes, so a retry, also through another peer, applies nothing twice.
 */
import { decode, encode } from 'cborg'
import { key, prefixRange } from '../store/keys.ts'
import type { Rows, WriteOp } from '../store/store.ts'

/** A part of a call in one log entry. */
export interface CallPart {
  /** Hash of the key. */
  readonly id: Uint8Array
  /** Hash of all changes that the call asks for. */
  readonly body: Uint8Array
  /** When the call began, in Unix milliseconds of cluster time. */
  readonly at: number
  /** The indexes of these changes within the call. */
  readonly numbers: readonly number[]
}

/** A call with the bitmap of its applied changes. */
export interface CallRecord extends Pick<CallPart, 'body' | 'at'> {
  readonly done: Uint8Array
}

const prefix = 'y/'
/** Changes in one call with a key. */
export const callChangesMax = 50_000

/** STORED(0.7.0): this row, the bare prefix, exists once any idempotency key was used. Nothing reads it, but it counts in the state's hash. */
export const usedKey = key(prefix)

export function callKey(id: Uint8Array): Uint8Array {
  return key(prefix, id)
}

export function isMarkedDone({ done }: Pick<CallRecord, 'done'>, number: number): boolean {
  return ((done[number >> 3] ?? 0) & (1 << (number & 7))) !== 0
}

export function recorded({ done: before, ...call }: CallRecord, numbers: readonly number[]): CallRecord {
  const done = new Uint8Array(Math.max(before.length, ...numbers.map(number => (number >> 3) + 1)))
  done.set(before)
  for (const number of numbers) done[number >> 3] = (done[number >> 3] ?? 0) | (1 << (number & 7))
  return { ...call, done }
}

export function writeCall(id: Uint8Array, { at, body, done }: CallRecord): readonly WriteOp[] {
  return [
    { type: 'put', key: usedKey, value: Buffer.alloc(1) },
    { type: 'put', key: callKey(id), value: recordRow({ at, body, done }) }
  ]
}

export function recordRow({ at, body, done }: CallRecord): Uint8Array {
  return encode([at, body, done])
}

export function decodeCall(value: Uint8Array): CallRecord {
  const [at, body, done] = decode(value) as [number, Uint8Array, Uint8Array] // written by `writeCall`
  return { at, body, done }
}

/** The ids of calls that began before `at`. */
export async function* callsBefore(rows: Pick<Rows, 'rows'>, at: number): AsyncIterable<Uint8Array> {
  for await (const [row, value] of rows.rows(prefixRange(prefix, new Uint8Array()))) {
    if (decodeCall(value).at < at) yield row.subarray(prefix.length)
  }
}

/** The fields of an operation; `null` for changes without a key. */
export function fieldsOfPart(part: CallPart | null): readonly unknown[] | null {
  return part && [part.id, part.body, part.at, [...part.numbers]]
}

/** The inverse of {@link fieldsOfPart}; `undefined` if the fields are invalid. */
export function partOfFields(fields: unknown, changes: number): CallPart | null | undefined {
  if (fields === null) return null
  if (!Array.isArray(fields) || fields.length !== 4) return undefined
  const [id, body, at, numbers] = fields as readonly unknown[]
  const isNumber = (number: unknown) => Number.isSafeInteger(number) && Number(number) >= 0 && Number(number) < callChangesMax
  const areNumbers = Array.isArray(numbers) && numbers.length === changes && numbers.every(isNumber)
  if (!isHash(id) || !isHash(body) || !Number.isSafeInteger(at) || !areNumbers) return undefined
  return { id, body, at: at as number, numbers: numbers as readonly number[] }
}

export const hashBytes = 16

export function isHash(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && value.length === hashBytes
}
