/**
 * Writes and reads the messages of that part of etcd's API which the engine uses.
 *
 * @see https://github.com/etcd-io/etcd/blob/main/api/etcdserverpb/rpc.proto
 */
import { MessageWriter, readFields } from '../../../src/runtime/protobuf.ts'

export interface KeyValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** The key was last changed in this revision. */
  readonly changedAt: number
  /** The key was created in this revision. */
  readonly createdAt: number
  /** How often it was written since it was created: the version, in the terms of etcd. */
  readonly writes: number
  /** The lease with which it expires; 0 if there is none. */
  readonly lease: number
}

export interface RangeRequest {
  readonly key: Uint8Array
  /** The end of the range, exclusive. Without it, the range is one key. */
  readonly end?: Uint8Array
  readonly limit?: number
  /** The keys are read as they were in this revision. Without it, they are read as they are now. */
  readonly revision?: number
}

export interface RangeResponse {
  /** The whole store had this revision when it was read. */
  readonly revision: number
  readonly rows: readonly KeyValue[]
  /** There are more rows beyond the limit. */
  readonly hasMore: boolean
}

/** What has to be true for a transaction to be carried out. */
export type Comparison =
  /** A revision of 0 means that the key is missing. */
  | { readonly key: Uint8Array; readonly changedAt: number }
  | { readonly key: Uint8Array; readonly createdAt: number }
  /** A value never matches a missing key. */
  | { readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly key: Uint8Array; readonly isThere: true }
  | { readonly key: Uint8Array; readonly writesMin: number }

export type Step =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array; readonly lease?: number }
  | { readonly type: 'delete'; readonly key: Uint8Array }
  | ({ readonly type: 'range' } & RangeRequest)

export interface Transaction {
  readonly when: readonly Comparison[]
  readonly steps: readonly Step[]
  readonly otherwise?: readonly Step[]
}

export interface TransactionResponse {
  readonly revision: number
  /** etcd's Raft term, which grows with each election. */
  readonly term: number
  readonly isDone: boolean
  /** These answer the ranges that were asked for, in order. */
  readonly ranges: readonly RangeResponse[]
}

export interface WatchResponse {
  readonly revision: number
  readonly isCanceled: boolean
  readonly reason: string
  /** More events of the same revisions follow in the next message. */
  readonly isFragment: boolean
  readonly events: readonly WatchEvent[]
}

export interface WatchEvent extends KeyValue {
  readonly isDeletion: boolean
}

/** The first key after all that begin with `prefix`. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  const end = Buffer.from(prefix)
  end[end.length - 1] = (end[end.length - 1] ?? 0) + 1
  return end
}

// ---- requests ----

export function rangeRequest({ key, end, limit, revision }: RangeRequest): Uint8Array {
  const message = new MessageWriter().data(1, key)
  if (end !== undefined) message.data(2, end)
  if (limit !== undefined) message.number(3, limit)
  if (revision !== undefined) message.number(4, revision)
  return message.finish()
}

export function transactionRequest({ when, steps, otherwise = [] }: Transaction): Uint8Array {
  const message = new MessageWriter()
  for (const one of when) message.message(1, inner => writeComparison(inner, one))
  for (const step of steps) message.message(2, inner => writeStep(inner, step))
  for (const step of otherwise) message.message(3, inner => writeStep(inner, step))
  return message.finish()
}

const [equal, greater] = [0, 1]
const [version, createdAt, changedAt, value] = [0, 1, 2, 3]

function writeComparison(message: MessageWriter, one: Comparison): void {
  const write = (result: number, target: number) => message.number(1, result).number(2, target).data(3, one.key)
  if ('isThere' in one) write(greater, version).number(4, 0)
  else if ('writesMin' in one) write(greater, version).number(4, one.writesMin - 1)
  else if ('createdAt' in one) write(equal, createdAt).number(5, one.createdAt)
  else if ('changedAt' in one) write(equal, changedAt).number(6, one.changedAt)
  else write(equal, value).data(7, one.value)
}

function writeStep(message: MessageWriter, step: Step): void {
  switch (step.type) {
    case 'put':
      message.message(2, put => {
        put.data(1, step.key).data(2, step.value)
        if (step.lease !== undefined) put.number(3, step.lease)
      })
      return
    case 'delete':
      message.message(3, inner => inner.data(1, step.key))
      return
    case 'range':
      message.data(1, rangeRequest(step))
  }
}

export function watchRequest({ key, end, from }: { key: Uint8Array; end: Uint8Array; from: number }): Uint8Array {
  const fragment = 8
  return new MessageWriter().message(1, create => create.data(1, key).data(2, end).number(3, from).number(fragment, 1)).finish()
}

export function grantRequest({ id, seconds }: { readonly id: number; readonly seconds: number }): Uint8Array {
  return new MessageWriter().number(1, seconds).number(2, id).finish()
}

/** The same request keeps a lease alive or ends it. */
export function leaseRequest(id: number): Uint8Array {
  return new MessageWriter().number(1, id).finish()
}

export function loginRequest({ user, password }: { readonly user: string; readonly password: string }): Uint8Array {
  return new MessageWriter().data(1, Buffer.from(user)).data(2, Buffer.from(password)).finish()
}

/** Asks for the status of a member, or which alarms are raised. */
export const emptyRequest = new Uint8Array()

// ---- responses ----

export function readRange(message: Uint8Array): RangeResponse {
  const rows: KeyValue[] = []
  let revision = 0
  let hasMore = false
  readFields(message, (field, number, bytes) => {
    if (field === 1) revision = readHeader(bytes).revision
    else if (field === 2) rows.push(readKeyValue(bytes))
    else if (field === 3) hasMore = number !== 0
  })
  return { revision, rows, hasMore }
}

export function readTransaction(message: Uint8Array): TransactionResponse {
  const ranges: RangeResponse[] = []
  let header = { revision: 0, term: 0 }
  let isDone = false
  readFields(message, (field, number, bytes) => {
    if (field === 1) header = readHeader(bytes)
    else if (field === 2) isDone = number !== 0
    else if (field === 3) readFields(bytes, (kind, _, answer) => void (kind === 1 && ranges.push(readRange(answer))))
  })
  return { ...header, isDone, ranges }
}

export function readWatch(message: Uint8Array): WatchResponse {
  const events: WatchEvent[] = []
  const found = { revision: 0, isCanceled: false, reason: '', isFragment: false }
  readFields(message, (field, number, bytes) => {
    if (field === 1) found.revision = readHeader(bytes).revision
    else if (field === 4) found.isCanceled = number !== 0
    else if (field === 6) found.reason = Buffer.from(bytes).toString()
    else if (field === 7) found.isFragment = number !== 0
    else if (field === 11) events.push(readEvent(bytes))
  })
  return { ...found, events }
}

/** @returns seconds that the lease has left; 0 if there is no such lease */
export function readLease(message: Uint8Array): number {
  let seconds = 0
  readFields(message, (field, number) => void (field === 3 && (seconds = number)))
  return seconds
}

/** @returns whether a member of etcd has used up its quota */
export function readAlarms(message: Uint8Array): boolean {
  const noSpace = 1
  let isFull = false
  readFields(message, (field, _, alarm) => {
    if (field === 2) readFields(alarm, (kind, number) => void (kind === 2 && number === noSpace && (isFull = true)))
  })
  return isFull
}

/** Alarms are among the errors of a status, as text such as `memberID:1 alarm:NOSPACE`. */
export function readStatus(message: Uint8Array): { readonly version: string; readonly isFull: boolean } {
  const found = { version: '', isFull: false }
  readFields(message, (field, _, bytes) => {
    if (field === 2) found.version = Buffer.from(bytes).toString()
    else if (field === 8) found.isFull ||= Buffer.from(bytes).includes('NOSPACE')
  })
  return found
}

export function readLogin(message: Uint8Array): string {
  let token = ''
  readFields(message, (field, _, bytes) => void (field === 2 && (token = Buffer.from(bytes).toString())))
  return token
}

function readHeader(message: Uint8Array): { revision: number; term: number } {
  const header = { revision: 0, term: 0 }
  readFields(message, (field, number) => {
    if (field === 3) header.revision = number
    else if (field === 4) header.term = number
  })
  return header
}

function readKeyValue(message: Uint8Array): KeyValue {
  let [key, value]: [Uint8Array, Uint8Array] = [empty, empty]
  let [createdAt, changedAt, writes, lease] = [0, 0, 0, 0]
  readFields(message, (field, number, bytes) => {
    if (field === 1) key = bytes
    else if (field === 2) createdAt = number
    else if (field === 3) changedAt = number
    else if (field === 4) writes = number
    else if (field === 5) value = bytes
    else if (field === 6) lease = number
  })
  return { key, value, createdAt, changedAt, writes, lease }
}

function readEvent(message: Uint8Array): WatchEvent {
  let isDeletion = false
  let row: KeyValue = { key: empty, value: empty, createdAt: 0, changedAt: 0, writes: 0, lease: 0 }
  readFields(message, (field, number, bytes) => {
    if (field === 1) isDeletion = number !== 0
    else if (field === 2) row = readKeyValue(bytes)
  })
  return { ...row, isDeletion }
}

const empty = new Uint8Array()
