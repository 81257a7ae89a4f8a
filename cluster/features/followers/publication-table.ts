/**
 * The agreed published pinsets. Each has the secret key that signs its lists, so that any leader can continue, and the signed record of its
 * current list, so that all peers give followers the same bytes.
 *
 * The key is on the disk of every member, like the rest of the state. No response, log line or error contains it.
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key, prefixRange } from '../../state/keys.ts'
import type { Rows, WriteOp } from '../../state/store.ts'

export interface AgreedPublication {
  readonly name: string
  /** 32 secret bytes. */
  readonly seed: Uint8Array
  readonly prefix: string
  readonly metadata: Readonly<Record<string, string>>
  readonly hasNames: boolean
  readonly addresses: readonly string[]
  /** Unix milliseconds of cluster time. */
  readonly createdAt: number
  readonly createdBy: string
  /** `null` until the first list is signed. */
  readonly list: SignedList | null
}

export interface SignedList {
  readonly root: Cid
  /** The IPNS record that names the root. */
  readonly record: Uint8Array
  readonly sequence: number
  readonly signedAt: number
  readonly pins: number
  readonly bytes: number
  /** Pins that are left out until their sizes are known. */
  readonly waiting: number
}

export type PublicationChange =
  /** Adds a publication, or updates the options of one with the same key. Does nothing if the name belongs to another key. */
  | { readonly verb: 'add'; readonly publication: AgreedPublication }
  | { readonly verb: 'remove'; readonly name: string }
  /** Does nothing unless the current list has the sequence `basedOn`: a former leader may still be publishing. */
  | { readonly verb: 'list'; readonly name: string; readonly basedOn: number; readonly list: SignedList }

/** By name. */
export type Publications = ReadonlyMap<string, AgreedPublication>

const prefix = 'h/'
const text = z.string().max(300)
const name = z.string().min(1).max(64)
const whole = z.int().nonnegative()
const bytes = (least: number, most: number) =>
  z.custom<Uint8Array>(value => value instanceof Uint8Array && value.length >= least && value.length <= most)
const listShape = z.tuple([bytes(4, 100), bytes(1, 10 << 10), whole, whole, whole, whole, whole])
const shape = z.tuple([
  name,
  bytes(32, 32),
  text,
  z.array(z.tuple([text, text])).max(20),
  z.union([z.literal(0), z.literal(1)]),
  z.array(text).max(16),
  whole,
  text,
  listShape.nullable()
])
const verbs = ['add', 'remove', 'list'] as const

export function changedPublications(
  before: Publications,
  change: PublicationChange
): { readonly publications: Publications; readonly writes: readonly WriteOp[]; readonly isDone: boolean } {
  const publications = new Map(before)
  const present = before.get(change.verb === 'add' ? change.publication.name : change.name)
  const put = (publication: AgreedPublication) => {
    publications.set(publication.name, publication)
    const writes = [{ type: 'put', key: rowOf(publication.name), value: encode(fieldsOf(publication)) }] as const
    return { publications, writes, isDone: true }
  }
  if (change.verb === 'add' && (present === undefined || Buffer.compare(present.seed, change.publication.seed) === 0))
    return put({ ...change.publication, list: present?.list ?? null })
  if (change.verb === 'list' && present !== undefined && (present.list?.sequence ?? 0) === change.basedOn)
    return put({ ...present, list: change.list })
  if (change.verb === 'remove' && present !== undefined) {
    publications.delete(change.name)
    return { publications, writes: [{ type: 'delete', key: rowOf(change.name) }], isDone: true }
  }
  return { publications: before, writes: [], isDone: false }
}

/** @throws Error for a damaged row */
export async function readPublications(rows: Pick<Rows, 'rows'>): Promise<Publications> {
  const publications = new Map<string, AgreedPublication>()
  for await (const [, value] of rows.rows(prefixRange(prefix))) {
    const publication = publicationOf(decode(value))
    if (publication === undefined) throw new Error('the row of a published pinset is damaged')
    publications.set(publication.name, publication)
  }
  return publications
}

/** The row of a publication, as it is now. */
export function publicationRow(name: string, publications: Publications): { readonly key: Uint8Array; readonly value: Uint8Array | null } {
  const publication = publications.get(name)
  return { key: rowOf(name), value: publication ? encode(fieldsOf(publication)) : null }
}

function rowOf(name: string): Uint8Array {
  return key(prefix, Buffer.from(name))
}

/** Encodes a change as the fields that follow the type of an operation. */
export function fieldsOfPublication(change: PublicationChange): readonly unknown[] {
  const verb = verbs.indexOf(change.verb)
  if (change.verb === 'add') return [verb, fieldsOf(change.publication)]
  return change.verb === 'remove' ? [verb, change.name] : [verb, change.name, change.basedOn, fieldsOfList(change.list)]
}

/** The inverse of `fieldsOfPublication`; `undefined` if the fields are invalid. */
export function publicationOfFields([verb, subject, basedOn, ...more]: readonly unknown[]): PublicationChange | undefined {
  if (verb === 0 && basedOn === undefined && more.length === 0) {
    const publication = publicationOf(subject)
    return publication && { verb: 'add', publication }
  }
  const named = name.safeParse(subject)
  if (!named.success) return undefined
  if (verb === 1 && basedOn === undefined && more.length === 0) return { verb: 'remove', name: named.data }
  const list = listShape.safeParse(more[0])
  const sequence = whole.safeParse(basedOn)
  if (verb !== 2 || more.length !== 1 || !list.success || !sequence.success) return undefined
  const signed = listOf(list.data)
  return signed && { verb: 'list', name: named.data, basedOn: sequence.data, list: signed }
}

function fieldsOf({ list, ...publication }: AgreedPublication): readonly unknown[] {
  const { name, seed, prefix, metadata, hasNames, addresses, createdAt, createdBy } = publication
  return [name, seed, prefix, Object.entries(metadata), hasNames ? 1 : 0, [...addresses], createdAt, createdBy, list && fieldsOfList(list)]
}

function fieldsOfList({ root, record, sequence, signedAt, pins, bytes, waiting }: SignedList): readonly unknown[] {
  return [cidBytes(root), record, sequence, signedAt, pins, bytes, waiting]
}

function publicationOf(fields: unknown): AgreedPublication | undefined {
  const read = shape.safeParse(fields)
  if (!read.success) return undefined
  const [name, seed, prefix, metadata, hasNames, addresses, createdAt, createdBy, signed] = read.data
  const list = signed && listOf(signed)
  if (list === undefined) return undefined
  return { name, seed, prefix, metadata: Object.fromEntries(metadata), hasNames: hasNames === 1, addresses, createdAt, createdBy, list }
}

function listOf([root, record, sequence, signedAt, pins, bytes, waiting]: z.output<typeof listShape>): SignedList | undefined {
  try {
    return { root: cidFromBytes(root), record, sequence, signedAt, pins, bytes, waiting }
  } catch {
    return undefined
  }
}
