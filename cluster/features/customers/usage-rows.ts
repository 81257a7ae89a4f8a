/** The rows in which a peer keeps what each prefix uses: an entry for each of its pins, and their totals. They are local, not agreed. */

import { decode, encode } from 'cborg'
import { Counts } from '../../../src/runtime/counts.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import { key, prefixRange } from '../../state/store/keys.ts'
import type { Range, Rows, WriteOp } from '../../state/store/store.ts'

/** What one pin counts for one prefix. */
export interface Entry {
  /** `null` if there is not even an estimate. */
  readonly bytes: number | null
  readonly mode: PinMode
  readonly isMeasured: boolean
}

/** Says which state of the pinset the entries were last up to date with. */
export const stampKey = key('j/stamp')
const totalsPrefix = 'j/t/'
/** Size classes for each doubling of the size. */
const classesPerDoubling = 8

export class Totals {
  pins = 0
  bytes = 0
  /** Pins without a size. */
  unsized = 0
  /** Pins without a measured size. */
  unmeasured = 0
  /** Number of pins by size class. Unlike a maximum, it stays right when pins are removed. */
  readonly #classes = new Counts<number>()

  /** An upper bound that is at most a tenth above the size of the largest pin. */
  get largestBytes(): number {
    return this.bytes === 0 ? 0 : Math.min(this.bytes, Math.ceil(2 ** (Math.max(...this.#classes.keys()) / classesPerDoubling)))
  }

  add({ bytes, isMeasured }: Entry, sign: 1 | -1): void {
    this.pins += sign
    this.bytes += sign * (bytes ?? 0)
    if (bytes === null) this.unsized += sign
    if (!isMeasured) this.unmeasured += sign
    if (!bytes) return
    const sizeClass = Math.ceil(classesPerDoubling * Math.log2(bytes))
    this.#classes.add(sizeClass, sign)
  }

  /** @param isComplete whether all pins of the prefix were counted */
  write(prefix: string, { isComplete }: { readonly isComplete: boolean }): WriteOp {
    const row = key(totalsPrefix, Buffer.from(prefix))
    if (this.pins === 0) return { type: 'delete', key: row }
    return { type: 'put', key: row, value: encode([isComplete, this.pins, this.bytes, this.unsized, this.unmeasured, [...this.#classes]]) }
  }

  static async *stored(store: Rows): AsyncIterable<{ readonly prefix: string; readonly totals: Totals; readonly isComplete: boolean }> {
    for await (const [row, value] of store.rows(prefixRange(totalsPrefix))) {
      // The cast matches what `write` has encoded.
      const [isComplete, pins, bytes, unsized, unmeasured, classes] = decode(value) as [boolean, ...number[]] & { 5: [number, number][] }
      const totals = Object.assign(new Totals(), { pins, bytes, unsized, unmeasured })
      for (const [sizeClass, count] of classes) totals.#classes.set(sizeClass, count)
      yield { prefix: Buffer.from(row.subarray(totalsPrefix.length)).toString(), totals, isComplete }
    }
  }
}

export async function readEntries(
  store: Rows,
  items: readonly { readonly prefix: string; readonly cid: Cid }[]
): Promise<readonly (Entry | undefined)[]> {
  const values = await store.getMany(items.flatMap(({ prefix, cid }) => [rowOf(prefix, true, cid), rowOf(prefix, false, cid)]))
  return items.map((_, at) => {
    const value = values[2 * at] ?? values[2 * at + 1]
    if (value === undefined) return undefined
    const [bytes, isDirect] = decode(value) as [number | null, boolean] // as `entryWrites` has encoded it
    return { bytes, mode: isDirect ? 'direct' : 'recursive', isMeasured: values[2 * at] !== undefined }
  })
}

export function entryWrites(prefix: string, cid: Cid, before: Entry | undefined, after: Entry | undefined): readonly WriteOp[] {
  const writes: WriteOp[] = []
  if (before && before.isMeasured !== after?.isMeasured) writes.push({ type: 'delete', key: rowOf(prefix, before.isMeasured, cid) })
  if (after) writes.push({ type: 'put', key: rowOf(prefix, after.isMeasured, cid), value: encode([after.bytes, after.mode === 'direct']) })
  return writes
}

/** The CIDs of the measured or of the unmeasured entries of a prefix, in the order of their bytes. */
export async function* entryCids(
  store: Rows,
  prefix: string,
  { isMeasured, after, limit }: { readonly isMeasured: boolean; readonly after?: Cid | undefined; readonly limit?: number }
): AsyncIterable<Cid> {
  const head = rowOf(prefix, isMeasured)
  const gte = after === undefined ? head : Buffer.concat([rowOf(prefix, isMeasured, after), Uint8Array.of(0)])
  // No CID begins with 0xff.
  const range: Range = { gte, lt: Buffer.concat([head, Uint8Array.of(0xff)]) }
  for await (const [row] of store.rows(range, limit === undefined ? {} : { limit })) yield cidFromBytes(row.subarray(head.length))
}

/** Unmeasured entries have a range of their own, which is the queue of the pins to measure. UTF-8 has no byte 0xfe. */
function rowOf(prefix: string, isMeasured: boolean, cid?: Cid): Uint8Array {
  return key(isMeasured ? 'j/m/' : 'j/u/', Buffer.concat([Buffer.from(prefix), Uint8Array.of(0xfe), ...(cid ? [cidBytes(cid)] : [])]))
}
