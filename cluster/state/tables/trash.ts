/**
 * The rows of the trash. One agreed row has the requests that one change removed from one pin, as a pin record with only these requests.
 * Its key begins with the time, so the rows are in the order of removal. While a row is *held*, the Kubos keep its content; two derived
 * indexes find held rows by CID and by the end of the hold. A third one says which denied block a CID is known to contain.
 */
import { decode, encode } from 'cborg'
import { type RemovalReason, removalReasons } from '../../../src/api/trash.ts'
import { tryParse } from '../../../src/errors.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import { isTexts } from '../../../src/text/json-types.ts'
import { type Author, type Cid, type Pin, ports } from '../../../src/types.ts'
import { decodePin } from '../record.ts'
import { key, numberKey, numberOf, prefixRange } from '../store/keys.ts'
import type { Range, Rows, WriteOp } from '../store/store.ts'

/** What a change of a pin puts into the trash. */
export interface Removal {
  /** The time of the removal in 8 bytes, and 6 bytes that make it unique. */
  readonly stamp: Uint8Array
  readonly by: string
  readonly address: string
  readonly port: string
  readonly reason: RemovalReason
  /** Unix milliseconds. The hold lasts until the leader ends it, which it does after this time. */
  readonly heldUntil: number | null
  /** Number of requests. */
  readonly count: number
  /** `null`: the whole pin, as it is before the change. */
  readonly record: Uint8Array | null
  /** The CID of the deny rule that has removed the pin, or ended its hold. */
  readonly deniedCid?: Cid
}

export interface TrashRow extends Omit<Removal, 'stamp' | 'record'> {
  /** The stamp, then the bytes of the CID. */
  readonly id: Uint8Array
  readonly record: Uint8Array
  /** Keys of the requests that were restored or purged. The row is deleted with the last one. */
  readonly taken: readonly string[]
  /** Index of the last change of the row. */
  readonly version: number
}

/** A change of an existing row: takes requests out, deletes the row (`all`), or ends its hold (`release`). */
export interface TrashEdit {
  readonly id: Uint8Array
  readonly change: readonly string[] | 'all' | 'release'
  /** With `release`: the CID of the deny rule that ends the hold. */
  readonly deniedCid?: Cid
}

export interface TrashChange {
  readonly id: Uint8Array
  readonly before: TrashRow | undefined
  readonly after: TrashRow | undefined
}

export interface TrashCounts {
  readonly rows: number
  readonly held: number
}

export const trashPrefix = 'z/'
/** STORED(0.7.0): it wrote this row, the bare prefix, once all members had a trash. Nothing reads it, but it counts in the state's hash. */
export const trashMarker = key(trashPrefix)
export const stampBytes = 14
const heldByCid = 't/c/'
const heldByEnd = 't/e/'
const deniedByCid = 't/d/'
const countsKey = key('t/n')
const timeBytes = 8
/** Not empty, see `state/pin-rows.ts`. */
const nothing = Buffer.alloc(1)

export function trashKey(id: Uint8Array): Uint8Array {
  return key(trashPrefix, id)
}

export function removedAt({ id }: Pick<TrashRow, 'id'>): number {
  return numberOf('', id)
}

export function authorOfRemoval({ by, address, port }: Pick<Removal, 'by' | 'address' | 'port'>): Author {
  const known = ports.find(one => one === port)
  return { name: by, address, ...(known && { port: known }) }
}

export function cidOfRow({ id }: Pick<TrashRow, 'id'>): Cid {
  return cidFromBytes(id.subarray(stampBytes))
}

/** The pin with the removed requests, including those that were taken out since. */
export function pinOfRow(row: TrashRow): Pin {
  return decodePin(cidOfRow(row), row.record)
}

/** The row after an edit; `undefined` if it is deleted. */
export function edited(row: TrashRow, { change, deniedCid }: TrashEdit, index: number): TrashRow | undefined {
  if (change === 'all') return undefined
  if (change === 'release') return { ...row, heldUntil: null, version: index, ...(deniedCid && { deniedCid }) }
  const taken = [...new Set([...row.taken, ...change])]
  return taken.length >= row.count ? undefined : { ...row, taken, version: index }
}

/** The value that is agreed. In the store, the version precedes it. */
export function agreedValue({ by, address, port, reason, heldUntil, count, taken, record, deniedCid }: TrashRow): Uint8Array {
  return encode([by, address, port, removalReasons.indexOf(reason), heldUntil, count, record, ...fieldOf(deniedCid), taken])
}

/** @throws Error for a damaged row */
export function rowOfValue(id: Uint8Array, value: Uint8Array, version: number): TrashRow {
  const fields = decode(value) as unknown[]
  const removal = removalOfFields([id.subarray(0, stampBytes), ...fields.slice(0, -1)])
  const taken = fields.at(-1)
  if (!removal?.record || !isTexts(taken)) throw new Error('a row of the trash is damaged')
  const { stamp: _, record, ...rest } = removal
  return { ...rest, id, record, taken, version }
}

function storedRow(id: Uint8Array, value: Uint8Array): TrashRow {
  return rowOfValue(id, value.subarray(timeBytes), numberOf('', value))
}

/** The rows of the changes, their index rows, and the new counts. */
export function trashWrites(changes: readonly TrashChange[], before: TrashCounts): { writes: readonly WriteOp[]; counts: TrashCounts } {
  if (changes.length === 0) return { writes: [], counts: before }
  const writes: WriteOp[] = []
  let { rows, held } = before
  for (const { id, before: old, after } of changes) {
    for (const row of indexKeys(old)) writes.push({ type: 'delete', key: row })
    for (const row of indexKeys(after)) writes.push({ type: 'put', key: row, value: nothing })
    if (after?.deniedCid) writes.push({ type: 'put', key: deniedKey(id.subarray(stampBytes)), value: cidBytes(after.deniedCid) })
    else if (old?.deniedCid) writes.push({ type: 'delete', key: deniedKey(id.subarray(stampBytes)) })
    const value = after && numberKey('', after.version, agreedValue(after))
    writes.push(value ? { type: 'put', key: trashKey(id), value } : { type: 'delete', key: trashKey(id) })
    rows += Number(after !== undefined) - Number(old !== undefined)
    held += Number(after?.heldUntil != null) - Number(old?.heldUntil != null)
  }
  writes.push({ type: 'put', key: countsKey, value: encode([rows, held]) })
  return { writes, counts: { rows, held } }
}

function indexKeys(row: TrashRow | undefined): readonly Uint8Array[] {
  if (row?.heldUntil == null) return []
  const { id, heldUntil } = row
  return [key(heldByCid, Buffer.concat([id.subarray(stampBytes), id.subarray(0, stampBytes)])), numberKey(heldByEnd, heldUntil, id)]
}

/** The same for both versions of a CID. */
function deniedKey(cid: Uint8Array): Uint8Array {
  return key(deniedByCid, cid[0] === 0x12 ? Uint8Array.of(1, 0x70, ...cid) : cid)
}

export async function readTrashCounts(state: Pick<Rows, 'get'>): Promise<TrashCounts> {
  const value = await state.get(countsKey)
  const [rows, held] = value ? (decode(value) as [number, number]) : [0, 0] // written by `trashWrites`
  return { rows, held }
}

export interface RowRange {
  /** Limits for the time of the removal, both inclusive. */
  readonly since?: number | undefined
  readonly until?: number | undefined
  /** Begins at the row with this stamp. */
  readonly from?: Uint8Array | undefined
  readonly isOldestFirst?: boolean
  /** Skips rows before they are decoded. */
  readonly accepts?: ((id: Uint8Array, value: Uint8Array) => boolean) | undefined
}

/** Reads the trash. */
export class TrashRows {
  readonly #state: Rows

  constructor(state: Rows) {
    this.#state = state
  }

  async get(ids: readonly Uint8Array[]): Promise<readonly (TrashRow | undefined)[]> {
    const values = ids.length === 0 ? [] : await this.#state.getMany(ids.map(trashKey))
    return values.map((value, at) => value && storedRow(ids[at] as Uint8Array, value)) // one value for each id
  }

  /** From one snapshot, the newest first. */
  async *list({ since = 0, until, from, isOldestFirst = false, accepts }: RowRange = {}): AsyncIterable<TrashRow> {
    const ends = [prefixRange(trashPrefix).lt]
    if (until !== undefined) ends.push(numberKey(trashPrefix, Math.max(0, Math.floor(until) + 1)))
    if (from !== undefined) ends.push(trashKey(Buffer.concat([from, Buffer.from([0xff])])))
    const range: Range = { gte: numberKey(trashPrefix, Math.max(0, Math.ceil(since))), lt: ends.sort(Buffer.compare)[0] as Uint8Array }
    if (Buffer.compare(range.gte, range.lt) >= 0) return
    for await (const page of this.#state.pages(range, { reverse: !isOldestFirst })) {
      for (const [row, value] of page) {
        const id = row.subarray(trashPrefix.length)
        if (accepts?.(id, value) ?? true) yield storedRow(id, value)
      }
    }
  }

  /** The held rows of a CID, the oldest first. */
  async held(cid: Cid): Promise<readonly TrashRow[]> {
    const bytes = cidBytes(cid)
    const gte = key(heldByCid, bytes)
    const ids: Uint8Array[] = []
    for await (const [row] of this.#state.rows({ gte, lt: Buffer.concat([gte, Buffer.from([0xff])]) }))
      ids.push(Buffer.concat([row.subarray(gte.length), bytes]))
    return (await this.get(ids)).filter(row => row !== undefined)
  }

  /** The CID of the rule that has last taken `cid` down. It is forgotten when a row of that takedown leaves the trash. */
  async deniedIn(cid: Cid): Promise<Cid | undefined> {
    const value = await this.#state.get(deniedKey(cidBytes(cid)))
    return value && cidFromBytes(value)
  }

  /** Each CID that has a held row, in the order of CID bytes. */
  async *heldCids({ after }: { readonly after?: Cid | undefined } = {}): AsyncIterable<Cid> {
    let last = after
    for await (const [row] of this.#state.rows(prefixRange(heldByCid, after && cidBytes(after)))) {
      const cid = cidFromBytes(row.subarray(heldByCid.length, -stampBytes))
      if (cid !== last) yield cid
      last = cid
    }
  }

  /** Ids of the rows whose hold is over at `nowMs`. */
  async *due(nowMs: number): AsyncIterable<Uint8Array> {
    for await (const [row] of this.#state.rows({ gte: key(heldByEnd), lt: numberKey(heldByEnd, nowMs + 1) })) {
      // The row has to confirm it, so that a damaged key of the index ends no hold early.
      const [held] = await this.get([row.subarray(heldByEnd.length + timeBytes)])
      if (held?.heldUntil != null && held.heldUntil <= nowMs) yield held.id
    }
  }
}

/** Encodes a removal as the fields of an operation. */
export function fieldsOfRemoval({ stamp, by, address, port, reason, heldUntil, count, record, deniedCid }: Removal): readonly unknown[] {
  return [stamp, by, address, port, removalReasons.indexOf(reason), heldUntil, count, record, ...fieldOf(deniedCid)]
}

/** The inverse of {@link fieldsOfRemoval}; `undefined` if the fields are invalid. */
export function removalOfFields(fields: unknown): Removal | undefined {
  if (!Array.isArray(fields) || fields.length < 8) return undefined
  const [stamp, by, address, port, number, heldUntil, count, record, ...more] = fields as readonly unknown[]
  const denied = deniedOfFields(more)
  const reason = isWhole(number) ? removalReasons[number] : undefined
  if (!(stamp instanceof Uint8Array) || stamp.length !== stampBytes || !Number.isSafeInteger(numberOf('', stamp))) return undefined
  if (typeof by !== 'string' || typeof address !== 'string' || typeof port !== 'string' || reason === undefined) return undefined
  if (!(heldUntil === null || isWhole(heldUntil)) || !isWhole(count) || !(record === null || record instanceof Uint8Array)) return undefined
  return denied && { stamp, by, address, port, reason, heldUntil, count, record, ...denied }
}

export function fieldsOfEdit({ id, change, deniedCid }: TrashEdit): readonly unknown[] {
  return [id, change, ...fieldOf(deniedCid)]
}

/** The inverse of {@link fieldsOfEdit}; `undefined` if the fields are invalid. */
export function editOfFields(fields: unknown): TrashEdit | undefined {
  const [id, change, ...more] = Array.isArray(fields) ? (fields as readonly unknown[]) : []
  if (!(id instanceof Uint8Array) || id.length <= stampBytes) return undefined
  const denied = deniedOfFields(more)
  return denied && (change === 'all' || change === 'release' || isTexts(change)) ? { id, change, ...denied } : undefined
}

function fieldOf(deniedCid: Cid | undefined): readonly Uint8Array[] {
  return deniedCid === undefined ? [] : [cidBytes(deniedCid)]
}

/** The inverse of {@link fieldOf}; `undefined` if the fields are invalid. */
function deniedOfFields(fields: readonly unknown[]): { readonly deniedCid?: Cid } | undefined {
  if (fields.length === 0) return {}
  const [bytes] = fields
  const deniedCid = fields.length === 1 && bytes instanceof Uint8Array ? tryParse(() => cidFromBytes(bytes)) : undefined
  return deniedCid && { deniedCid }
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 0
}
