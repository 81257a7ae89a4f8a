/**
 * The number of pins, and a hash of all of them, by which peers detect diverged states. The hash is a sum over the pins: a change costs as
 * much as hashing the changed pin, and the order of the pins does not matter. It detects faults, not forgeries.
 */
import { hash } from 'node:crypto'
import { partitionPoint } from '../../src/runtime/partition-point.ts'
import type { PinChange } from './draft.ts'
import { encodePin } from './record.ts'
import { key, numberKey, numberOf } from './store/keys.ts'
import type { Rows, WriteOp } from './store/store.ts'

export interface Summary {
  readonly count: number
  /** Log index of the last change; 0 before the first. */
  readonly index: number
  /** 128 bits. */
  readonly hash: bigint
  /** The version of the request indexes that are complete; 0: none. An earlier release lowers it with its first change. */
  readonly requestRows: number
}

/** The first and the last row of the summary. Both sort before the pins. */
export const countKey = key('p/count')
export const hashKey = key('p/hash')
const countBytes = 8
const hashBytes = 16
/** 1: by user, name and time. 2: also by expiry. */
export const requestRowsVersion = 2
export const emptySummary: Summary = { count: 0, index: 0, hash: 0n, requestRows: requestRowsVersion }

export async function readSummary(rows: Pick<Rows, 'get'>): Promise<Summary> {
  return decodeSummary(await rows.get(countKey), await rows.get(hashKey))
}

export function decodeSummary(count: Uint8Array | undefined, value: Uint8Array | undefined): Summary {
  if (count === undefined || value === undefined) return emptySummary
  const number = BigInt(`0x${Buffer.from(value.subarray(8)).toString('hex')}`)
  return { count: numberOf('', count), index: numberOf('', value), hash: number, requestRows: count[countBytes] ?? 0 }
}

export function writeSummary({ count, index, hash, requestRows }: Summary): WriteOp[] {
  const number = Buffer.from(hash.toString(16).padStart(2 * hashBytes, '0'), 'hex')
  return [
    { type: 'put', key: countKey, value: numberKey('', count, requestRows > 0 ? Uint8Array.of(requestRows) : undefined) },
    { type: 'put', key: hashKey, value: Buffer.concat([numberKey('', index), number]) }
  ]
}

export function changed({ count, hash, requestRows }: Summary, change: PinChange): Summary {
  const { cidBytes, before, after, record, recordBefore, index } = change
  const gone = before === undefined ? 0n : hashOf(cidBytes, recordBefore ?? encodePin(before))
  const here = record === undefined ? 0n : hashOf(cidBytes, record)
  return {
    count: count + Number(after !== undefined) - Number(before !== undefined),
    index,
    hash: BigInt.asUintN(8 * hashBytes, hash - gone + here),
    requestRows
  }
}

/** Adds up the stored pins, to compare them with their summary. */
export class SummaryTally {
  #count = 0
  #hash = 0n

  add(cidBytes: Uint8Array, record: Uint8Array): void {
    this.#count++
    this.#hash += hashOf(cidBytes, record)
  }

  /** How the pins differ from the summary; `undefined` if they do not. */
  flaw({ count, hash }: Summary): string | undefined {
    if (this.#count !== count) return `it has ${this.#count} pins instead of ${count}`
    return BigInt.asUintN(8 * hashBytes, this.#hash) === hash ? undefined : 'its pins do not match their hash'
  }
}

/** @param record the encoded pin */
export function hashOf(cidBytes: Uint8Array, record: Uint8Array): bigint {
  // A CID contains its own length, so no other pair of CID and record has the same bytes.
  const digest = hash('sha256', Buffer.concat([cidBytes, record]), 'hex')
  return BigInt(`0x${digest.slice(0, 2 * hashBytes)}`)
}

/**
 * The hash as it is shown and compared. The layout of the records is part of it, so peers that write different layouts do not compare
 * theirs.
 */
export function hashText(hash: bigint): string {
  return `1:${hash.toString(16).padStart(2 * hashBytes, '0')}`
}

/** Changes that are remembered: more than a busy cluster makes between a report and its arrival. */
const historyMax = 8_192

/** Hashes of the state at recent indexes, to compare with peers that lag behind. A ring buffer, so its memory does not grow. */
export class HashHistory {
  readonly #indexes = new Float64Array(historyMax)
  /** The high and the low half of each hash. */
  readonly #hashes = new BigUint64Array(2 * historyMax)
  /** Entries since the reset, which ascend by index. Entry `n` is in slot `n % historyMax`. */
  #count = 0

  /** Restarts from a loaded state. Earlier indexes are unknown. */
  reset(summary: Pick<Summary, 'index' | 'hash'>): void {
    this.#count = 0
    this.add(summary)
  }

  add({ index, hash }: Pick<Summary, 'index' | 'hash'>): void {
    if (this.#count === 0 || this.#indexOf(this.#count - 1) !== index) this.#count++
    const slot = (this.#count - 1) % historyMax
    this.#indexes[slot] = index
    this.#hashes[2 * slot] = hash >> 64n
    this.#hashes[2 * slot + 1] = hash
  }

  /** The hash after everything up to `index` was applied; `undefined` if that is too long ago. This peer must have applied `index`. */
  at(index: number): bigint | undefined {
    const oldest = Math.max(0, this.#count - historyMax)
    const earlier = partitionPoint(this.#count - oldest, at => this.#indexOf(oldest + at) <= index)
    if (earlier === 0) return undefined
    const slot = (oldest + earlier - 1) % historyMax
    return ((this.#hashes[2 * slot] ?? 0n) << 64n) | (this.#hashes[2 * slot + 1] ?? 0n)
  }

  #indexOf(entry: number): number {
    return this.#indexes[entry % historyMax] ?? 0
  }
}
