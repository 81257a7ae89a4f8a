/**
 * The agreed names, one row for each label. All are in memory too, because the gateway asks for each request. A change replaces a whole row,
 * if that is still at the revision which it is based on.
 *
 * The keys are on the disk of every member, like the rest of the state. In memory they are a `Secret`.
 */

import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { encode } from 'cborg'
import { z } from 'zod'
import type { Name, NameVersion } from '../../../src/api/names.ts'
import { tryParse } from '../../../src/errors.ts'
import { versionKeyPrefix } from '../../../src/pin-requests.ts'
import { Secret } from '../../../src/secret.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { IpfsPath } from '../../../src/types.ts'
import type { Guard, MissingRow } from '../../state/state-machine.ts'
import { type RowWrite, rowKey, type Table, type TableDraft, type TableRow } from '../../state/tables/table.ts'
import type { SignedRecord } from '../ipns/ipns-record.ts'

export interface AgreedName extends Omit<Name, 'versions' | 'validUntil'> {
  /** What `new SigningKey` takes. `null` for a tracked name. */
  readonly key: Secret<Uint8Array> | null
  /** The kept versions, newest first. */
  readonly versions: readonly AgreedVersion[]
  /** The number of the newest version that there ever was. */
  readonly lastNumber: number
  /** The record points to the current version. It is `null` if there is no such version, and for a tracked name. */
  readonly record: SignedRecord | null
  /** Log index of its last change. */
  readonly revision: number
}

export type AgreedVersion = Omit<NameVersion, 'state'>

/** The names in memory, for those that only read them. */
export type NameView = Omit<NameIndex, 'rows' | 'claimsRevision' | 'claimant' | 'apply'> & {
  readonly rows: ReadonlyMap<string, AgreedName>
}

/** Sets the row of a label, or deletes it. The `revision` of `name` is ignored. */
export interface NameWrite {
  readonly label: string
  /** The revision that the row must have; 0: there must be none. */
  readonly basedOn: number
  readonly name: AgreedName | null
}

/** The row with this key is rewritten whenever a name claims an id or a domain. On etcd it guards against two such claims at once. */
const claimsKey = ''

/** The row of claims holds `null`. */
type NameValue = AgreedName | null

export const nameTable: Table<NameView, NameValue, NameWrite> = {
  name: 'names',
  isInBackup: true,
  afterEtcdRestore: { rowsToPutBack: namesMissing },
  operation: {
    type: 17,
    carriesPins: true,
    requirement: 'a name needs a label, whole numbers and short texts',
    fieldsOf: ({ label, basedOn, name }) => [[label, basedOn, name && fieldsOf(name)]],
    changeOf: fields => (fields.length === 1 ? nameWriteOfFields(fields[0]) : undefined)
  },
  row: {
    prefix: 'N/',
    keyEncoding: 'utf8',
    storesRevision: true,
    fieldsOf: name => name && fieldsOf(name),
    read: (fields, label, revision) => (label === claimsKey ? null : { ...nameOf(label, fields), revision }),
    describe: label => `the name ${label}`
  },
  cache: {
    empty: () => new NameIndex(),
    isEmpty: names => names.rows.size === 0,
    get: (names, label) => names.anyByLabel(label),
    with: (names: NameIndex, row) => names.apply(row)
  },
  decide: rowsFor,
  guards: nameGuards
}

/** The names in memory. Only {@link anyByLabel}, {@link anyById} and {@link rows} have removed names. */
class NameIndex {
  readonly rows = new Map<string, AgreedName>()
  /** Only with etcd: the index of the row of claims; 0 if there is none. */
  claimsRevision = 0
  /** Labels by {@link claimsOf}. */
  readonly #claims = new Map<string, string>()

  byLabel(label: string): AgreedName | undefined {
    return live(this.rows.get(label))
  }

  /** @param id in base 36 */
  byId(id: string): AgreedName | undefined {
    return live(this.anyById(id))
  }

  /** @param domain in lower case and Punycode, without a port or a trailing dot */
  byDomain(domain: string): AgreedName | undefined {
    return this.claimant(domain)
  }

  /** Returns the names in no particular order. */
  all(): Iterable<AgreedName> {
    return this.rows.values().filter(live)
  }

  anyByLabel(label: string): AgreedName | undefined {
    return this.rows.get(label)
  }

  anyById(id: string): AgreedName | undefined {
    return this.claimant(`/${id}`)
  }

  claimant(claim: string): AgreedName | undefined {
    const label = this.#claims.get(claim)
    return label === undefined ? undefined : this.rows.get(label)
  }

  apply({ key: label, value: name, revision }: TableRow<NameValue>): this {
    if (label === claimsKey) {
      this.claimsRevision = revision
      return this
    }
    const before = this.rows.get(label)
    // While a whole state is read from etcd, the new holder of a claim may come first.
    for (const claim of claimsOf(before)) if (this.#claims.get(claim) === label) this.#claims.delete(claim)
    for (const claim of claimsOf(name)) this.#claims.set(claim, label)
    if (name) this.rows.set(label, name)
    else this.rows.delete(label)
    return this
  }
}

/** A write is a conflict if its row was changed, or if another name has its id or one of its domains. */
function rowsFor(
  { label, basedOn, name }: NameWrite,
  draft: TableDraft<NameIndex, NameValue>,
  revision: number
): readonly RowWrite<NameValue>[] | undefined {
  const before = draft.get(label) ?? undefined
  const claims = newClaims(before, name)
  if ((before?.revision ?? 0) !== basedOn || claims.some(claim => isClaimed(claim, draft))) return undefined
  const row: RowWrite<NameValue> = { key: label, value: name === null ? undefined : { ...name, revision } }
  return claims.length === 0 ? [row] : [{ key: claimsKey, value: null }, row]
}

function isClaimed(claim: string, { view, written }: TableDraft<NameIndex, NameValue>): boolean {
  const stored = view.claimant(claim)
  if (stored !== undefined && !written.has(stored.label)) return true
  return written.values().some(({ value }) => claimsOf(value).includes(claim))
}

/** The key of the pin request of a version. It is derived, so that the pins of an export fit the names of a backup. */
export function versionKey(label: string, number: number): string {
  return `${versionKeyPrefix}${number}-${createHash('sha256').update(label).digest('hex').slice(0, 16)}`
}

/**
 * The rows that put the names of `own` into a state from an older backup, so that no key is lost and no sequence number goes down. A name
 * that was deleted since stays, without the id and the domains that others have now.
 */
function namesMissing(own: NameView, older: NameView): readonly MissingRow[] {
  const isNewer = (name: AgreedName) => {
    const old = older.rows.get(name.label)
    if (old === undefined) return true
    // A row that another peer has put back has a new revision, so the counters go first.
    const ahead = old.id === name.id ? (name.sequence ?? -1) - (old.sequence ?? -1) || name.lastNumber - old.lastNumber : 0
    return ahead > 0 || (ahead === 0 && name.revision > old.revision && !isDeepStrictEqual(fieldsOf(name), fieldsOf(old)))
  }
  const written = new Map(own.rows.entries().filter(([, name]) => isNewer(name)))
  const claimed = new Set([...written.values()].flatMap(claimsOf))
  for (const name of older.rows.values()) {
    if (written.has(name.label) || !claimsOf(name).some(claim => claimed.has(claim))) continue
    const moved = claimed.has(`/${name.id}`) && { id: null, key: null, record: null, versions: [], current: null, domains: [] }
    const domains = name.domains.filter(domain => !claimed.has(domain))
    written.set(name.label, { ...name, domains, ...(moved && { ...moved, removedAt: name.createdAt }) })
  }
  return [...written].map(([label, name]) => {
    return { type: 'put', key: nameKey(label), value: encode(fieldsOf(name)), changedAt: older.rows.get(label)?.revision ?? 0 }
  })
}

/** What only one name can have: its domains, and its id after a slash. */
function claimsOf(name: AgreedName | null | undefined): readonly string[] {
  return name?.id ? [`/${name.id}`, ...name.domains] : (name?.domains ?? [])
}

function newClaims(before: AgreedName | undefined, after: AgreedName | null): readonly string[] {
  const held = claimsOf(before)
  return claimsOf(after).filter(claim => !held.includes(claim))
}

function live(name: AgreedName | undefined): AgreedName | undefined {
  return name?.removedAt === null ? name : undefined
}

function nameGuards({ label, name }: NameWrite, table: NameIndex): readonly Guard[] {
  const before = table.rows.get(label)
  const claims = newClaims(before, name).map(claim => table.claimant(claim))
  const others = [...new Set(claims)].flatMap(other => (other ? [{ key: nameKey(other.label), changedAt: other.revision }] : []))
  const own = { key: nameKey(label), changedAt: before?.revision ?? 0 }
  return claims.length === 0 ? [own] : [own, ...others.slice(0, 1), { key: nameKey(claimsKey), changedAt: table.claimsRevision }]
}

function nameKey(label: string): Uint8Array {
  return rowKey(nameTable.row, label)
}

function nameWriteOfFields(fields: unknown): NameWrite | undefined {
  const read = writeShape.safeParse(fields)
  if (!read.success) return undefined
  const [label, basedOn, row] = read.data
  const name = row === null ? null : tryParse(() => nameOf(label, row))
  return name === undefined ? undefined : { label, basedOn, name }
}

// These limits are part of the format. Those for callers are lower, and can be raised up to here.
const text = z.string().max(1_000)
const whole = z.int().nonnegative()
const copies = z.int().min(-1)
const bytes = (most: number) => z.custom<Uint8Array>(value => value instanceof Uint8Array && value.length > 0 && value.length <= most)
const writeShape = z.tuple([text.min(1), whole, z.array(z.unknown()).nullable()])
const shape = z.tuple([
  z.tuple([text.min(1), bytes(10 << 10)]).nullable(),
  z.tuple([text.startsWith('/ipns/'), whole]).nullable(),
  z.array(text.regex(/^[^/]+$/)).max(100),
  z.array(z.tuple([whole, bytes(1_000), text, text, whole, text])).max(100),
  z.tuple([whole.nullable(), whole, whole.nullable()]),
  z.tuple([bytes(10 << 10), whole, whole, whole]).nullable(),
  z.tuple([whole, whole.nullable(), copies, copies]),
  z.tuple([whole, text, whole.nullable()])
])

function fieldsOf(name: AgreedName): readonly unknown[] {
  const { id, key, tracking, record } = name
  return [
    key && [id, key.reveal()],
    tracking && [tracking.source, tracking.bytesMax],
    [...name.domains],
    name.versions.map(one => [one.number, cidBytes(one.cid), one.path, one.message, one.createdAt, one.createdBy]),
    [name.current, name.lastNumber, name.sequence],
    record && [record.bytes, record.sequence, record.signedAt, record.validUntil],
    [name.keep, name.ttlMs, name.replicationMin, name.replicationMax],
    [name.createdAt, name.createdBy, name.removedAt]
  ]
}

/** @throws Error if the fields are invalid */
function nameOf(label: string, fields: unknown): AgreedName {
  const [identity, tracking, domains, versions, counters, record, settings, [createdAt, createdBy, removedAt]] = shape.parse(fields)
  const [current, lastNumber, sequence] = counters
  const [keep, ttlMs, replicationMin, replicationMax] = settings
  return {
    label,
    id: identity?.[0] ?? null,
    // The bytes are copied, because a view would keep the whole log entry or page in memory.
    key: identity && new Secret(new Uint8Array(identity[1])),
    tracking: tracking && { source: tracking[0] as IpfsPath, bytesMax: tracking[1] },
    domains,
    versions: versions.map(([number, cid, path, message, createdAt, createdBy]) => {
      return { number, cid: cidFromBytes(cid), path, message, createdAt, createdBy }
    }),
    record: record && { bytes: new Uint8Array(record[0]), sequence: record[1], signedAt: record[2], validUntil: record[3] },
    current,
    lastNumber,
    sequence,
    keep,
    ttlMs,
    replicationMin,
    replicationMax,
    createdAt,
    createdBy,
    removedAt,
    revision: 0
  }
}
