/**
 * What a peer does with an operation that it cannot decode. The entry is committed, so all peers have it, and all must do the same:
 *
 * - An operation that only a later version knows stops the peer. Other peers apply it, and a peer that went on without it would differ
 *   from them.
 * - A damaged operation is skipped. No version can read it, so no peer ever applies it, and waiting for another version would stop the
 *   cluster for ever.
 *
 * The first two bytes tell the two apart, so every later version has to keep these rules:
 *
 * 1. An operation is a CBOR list of at most 23 items, and the first item is its type, a whole number up to 23. A record of a pin is such
 *    a list, too, and its first item is its layout.
 * 2. Types and layouts count up. If fields, values or the way of applying change, the number does. What is accepted under a released
 *    number stays the same for ever, no more and no less, whatever library decodes it.
 * 3. A new number is proposed only if every member knows it. `../peers/capabilities.ts` is that gate for tables.
 * 4. The second item of type 20 is the name of a table. Rules 2 and 3 hold for that name as they do for a number.
 *
 * Damage on the disk of one peer is another matter: an entry with a wrong checksum stops that peer.
 */
import { decode } from 'cborg'
import { messageOf, tryParse } from '../../src/errors.ts'
import { cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { layout, recordFlawOf } from './record.ts'
import { genericOperationType } from './tables/generic-table.ts'
import type { Table } from './tables/table.ts'
import { tableOfOperation } from './tables/table-list.ts'

/** An operation that is skipped. */
export interface Unreadable {
  readonly type: 'unreadable'
  /** The reason in a few words, the same on every peer. */
  readonly cause: string
  /** Pins that it would have changed, if they can be read. */
  readonly cids: readonly Cid[]
}

/** The operations that this version knows. */
interface Known {
  readonly coreTypes: readonly number[]
  readonly tables: readonly Table[]
}

/** The most items of a list whose length fits into its first byte, and also the largest number that takes one byte. */
const shortMax = 23

/**
 * @param error what decoding `data` threw
 * @throws Error if a later version may be able to read it, or if this peer had too little memory to decode it
 */
export function unreadable(data: Uint8Array, error: unknown, known: Known): Unreadable {
  // V8 reports running out of memory only by this message. The peer stops, and reads the entry again after its next start.
  if (error instanceof RangeError && /allocation failed/i.test(messageOf(error))) throw error
  const type = numberOf(data)
  if (type < 1) return skipped('its bytes are damaged')
  const fields = decoded(data)
  requireKnown(type, fields, known)
  if (!Array.isArray(fields)) return skipped('its bytes are damaged')
  const [, subject] = fields as readonly unknown[]
  if (type === 12) return withTrash([subject])
  if (type === 13 || tableOfOperation(known.tables, fields)?.operation.carriesPins)
    return withTrash(Array.isArray(subject) ? subject.map(decoded) : [])
  return withoutTrash(type, fields)
}

/** @throws Error for an unknown type or table */
function requireKnown(type: number, fields: unknown, { coreTypes, tables }: Known): void {
  const name: unknown = type === genericOperationType && Array.isArray(fields) ? fields[1] : undefined
  if (typeof name === 'string' && tableOfOperation(tables, [type, name]) === undefined)
    throw newer(`a change of the table ${JSON.stringify(name)}`)
  if (!coreTypes.includes(type) && !tables.some(({ operation }) => operation.type === type)) throw newer(`an operation of type ${type}`)
}

function withoutTrash(type: number, [, subject, record]: readonly unknown[]): Unreadable {
  const pairs = type === 3 ? pairsOf(subject) : type === 9 ? pinsIn(subject) : [[subject, record] as const]
  const cids = pairs.flatMap(([cid]) => cidOf(cid) ?? [])
  if (type === 2 || (type > 3 && type !== 8 && type !== 9)) return skipped('its fields are not those of its type', type === 2 ? cids : [])
  for (const [, bytes] of pairs) requireKnownLayout(bytes)
  return skipped(causeOf(pairs) ?? 'its fields are not those of its type', cids)
}

/** @param changes the fields of the single changes in an operation that uses the trash */
function withTrash(changes: readonly unknown[]): Unreadable {
  const singles = changes.filter(Array.isArray).map(fields => (fields[0] === 12 && Array.isArray(fields[1]) ? fields[1] : fields))
  for (const [, , record] of singles) requireKnownLayout(record)
  return skipped(
    'its fields are not those of its type',
    singles.flatMap(([, cid]) => cidOf(cid) ?? [])
  )
}

function requireKnownLayout(record: unknown): void {
  if (record instanceof Uint8Array && numberOf(record) > layout) throw newer(`a pin of layout ${numberOf(record)}`)
}

function newer(what: string): Error {
  return new Error(`the log has ${what}, which this version does not know: upgrade this peer`)
}

function skipped(cause: string, cids: readonly Cid[] = []): Unreadable {
  return { type: 'unreadable', cause, cids }
}

/** The first item of a list in the form that every version writes; 0 for anything else. */
function numberOf(bytes: Uint8Array): number {
  const [head = 0, first = 0] = bytes
  return head > 0x80 && head <= 0x80 + shortMax && first <= shortMax ? first : 0
}

/** `undefined` for invalid CBOR. The error is not passed on, because its text depends on the library, and all peers must store the same. */
function decoded(bytes: Uint8Array): unknown {
  return tryParse(() => decode(bytes))
}

/** The items of the list as pairs of CID and record. */
function pairsOf(list: unknown): readonly (readonly [cid: unknown, record: unknown])[] {
  if (!Array.isArray(list)) return []
  return Array.from({ length: Math.ceil(list.length / 2) }, (_, at) => [list[2 * at], list[2 * at + 1]])
}

/** CID and record of each pin in an operation that has several others in it. */
function pinsIn(list: unknown): readonly (readonly [cid: unknown, record: unknown])[] {
  if (!Array.isArray(list)) return []
  return list.flatMap(bytes => {
    const fields = bytes instanceof Uint8Array ? decoded(bytes) : undefined
    return Array.isArray(fields) && (fields[0] === 1 || fields[0] === 8) ? [[fields[1], fields[2]] as const] : []
  })
}

function cidOf(bytes: unknown): Cid | undefined {
  return bytes instanceof Uint8Array ? tryParse(() => cidFromBytes(bytes)) : undefined
}

/** The reason of the first pin that cannot be read. */
function causeOf(pairs: readonly (readonly [cid: unknown, record: unknown])[]): string | undefined {
  for (const [bytes, record] of pairs) {
    const cid = cidOf(bytes)
    if (cid === undefined) return 'it names a CID that is none'
    const fields = record instanceof Uint8Array ? decoded(record) : undefined
    if (fields === undefined) return `the record of pin ${cid} is damaged`
    const flaw = recordFlawOf(fields)
    if (flaw !== undefined) return `of pin ${cid}, ${flaw}`
  }
  return undefined
}
