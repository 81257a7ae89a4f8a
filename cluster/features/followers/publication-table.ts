/**
 * The agreed published pinsets. Each has the secret key that signs its lists, so that any leader can continue, and the signed record of its
 * current list, so that all peers give followers the same bytes.
 *
 * The key is on the disk of every member, like the rest of the state. No response, log line or error contains it.
 */
import { z } from 'zod'
import { tryParse } from '../../../src/errors.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { isSameBytes } from '../../state/store/keys.ts'
import { encodeRow, mapCache, type RowWrite, type Table } from '../../state/tables/table.ts'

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

/** The publications by name. Each change makes a new map, so a reader can tell by identity whether there was one. */
export type Publications = ReadonlyMap<string, AgreedPublication>

/**
 * A list has this key among its metadata if it leaves out the requests of customers. The format of a row is fixed, and has no other place
 * for that. No pin has the key, so a leader of 0.8.0 lists nothing, instead of the pins of customers.
 */
export const withoutCustomersKey = 'flotilla/without-customers'

/** The options that choose the pins of a list. */
export function filterOf({ prefix, metadata: stored }: Pick<AgreedPublication, 'prefix' | 'metadata'>): ListFilter {
  const { [withoutCustomersKey]: mark, ...metadata } = stored
  return { prefix, metadata, withCustomers: mark === undefined }
}

export interface ListFilter extends Pick<AgreedPublication, 'prefix' | 'metadata'> {
  readonly withCustomers: boolean
}

const inPlace = mapCache<AgreedPublication>()

export const publicationTable: Table<Publications, AgreedPublication, PublicationChange> = {
  name: 'publications',
  isInBackup: true,
  afterEtcdRestore: 'roll back',
  operation: {
    type: 11,
    requirement: 'a published pinset needs a name, a key and times',
    fieldsOf: fieldsOfPublication,
    changeOf: publicationOfFields
  },
  row: { prefix: 'h/', keyEncoding: 'utf8', storesRevision: false, fieldsOf, read: publicationOf, describe: () => 'a published pinset' },
  cache: { ...inPlace, with: (publications, row) => inPlace.with(new Map(publications), row) },
  decide: (change, draft) => rowsFor(change, draft.get(nameIn(change))),
  guards(change, publications) {
    const key = nameIn(change)
    return [encodeRow(publicationTable.row, { key, value: publications.get(key) })]
  }
}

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

function nameIn(change: PublicationChange): string {
  return change.verb === 'add' ? change.publication.name : change.name
}

function rowsFor(change: PublicationChange, present: AgreedPublication | undefined): readonly RowWrite<AgreedPublication>[] | undefined {
  const key = nameIn(change)
  switch (change.verb) {
    case 'add':
      if (present !== undefined && !isSameBytes(present.seed, change.publication.seed)) return undefined
      return [{ key, value: { ...change.publication, list: present?.list ?? null } }]
    case 'list':
      if (present === undefined || (present.list?.sequence ?? 0) !== change.basedOn) return undefined
      return [{ key, value: { ...present, list: change.list } }]
    case 'remove':
      return present && [{ key, value: undefined }]
  }
}

/** Encodes a change as the fields that follow the type of an operation. */
function fieldsOfPublication(change: PublicationChange): readonly unknown[] {
  const verb = verbs.indexOf(change.verb)
  if (change.verb === 'add') return [verb, fieldsOf(change.publication)]
  return change.verb === 'remove' ? [verb, change.name] : [verb, change.name, change.basedOn, fieldsOfList(change.list)]
}

/** The inverse of `fieldsOfPublication`; `undefined` if the fields are invalid. */
function publicationOfFields([verb, subject, basedOn, ...more]: readonly unknown[]): PublicationChange | undefined {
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
  return tryParse(() => ({ root: cidFromBytes(root), record, sequence, signedAt, pins, bytes, waiting }))
}
