/**
 * The agreed names, one row for each label. All are in memory too, because the gateway asks for each request. A change replaces a whole row,
 * if that is still at the revision which it is based on.
 *
 * The keys are on the disk of every member, like the rest of the state. In memory they are a `Secret`.
 */
import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import type { Name, NameVersion } from '../../../src/api/names.ts'
import { tryParse } from '../../../src/errors.ts'
import { versionKeyPrefix } from '../../../src/pin-requests.ts'
import { Secret } from '../../../src/secret.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { IpfsPath } from '../../../src/types.ts'
import { key, prefixRange } from '../../state/keys.ts'
import type { Guard, MissingRow } from '../../state/state-machine.ts'
import type { Rows, WriteOp } from '../../state/store.ts'

export interface AgreedName extends Omit<Name, 'versions' | 'validUntil'> {
  /** What `new SigningKey` takes. `null` for a tracked name. */
  readonly key: Secret<Uint8Array> | null
  /** The newest first. */
  readonly versions: readonly AgreedVersion[]
  /** The number of the newest version that there ever was. */
  readonly lastNumber: number
  /** Leads to the current version. `null` without one, and for a tracked name. */
  readonly record: SignedRecord | null
  /** Log index of its last change. */
  readonly revision: number
}

export type AgreedVersion = Omit<NameVersion, 'state'>

export interface SignedRecord {
  readonly bytes: Uint8Array
  readonly sequence: number
  /** Unix milliseconds of cluster time. */
  readonly signedAt: number
  readonly validUntil: number
}

/** The names in memory. Only {@link anyByLabel}, {@link anyById} and {@link rows} have removed names. */
export interface NameView {
  byLabel(label: string): AgreedName | undefined
  /** @param id in base 36 */
  byId(id: string): AgreedName | undefined
  /** @param domain in lower case and Punycode, without a port or a trailing dot */
  byDomain(domain: string): AgreedName | undefined
  /** In no order. */
  all(): Iterable<AgreedName>
  anyByLabel(label: string): AgreedName | undefined
  anyById(id: string): AgreedName | undefined
  readonly rows: ReadonlyMap<string, AgreedName>
}

/** Sets the row of a label, or deletes it. The `revision` of `name` is ignored. */
export interface NameWrite {
  readonly label: string
  /** The revision that the row must have; 0: there must be none. */
  readonly basedOn: number
  readonly name: AgreedName | null
}

export interface NameChange {
  readonly label: string
  readonly before: AgreedName | undefined
  readonly after: AgreedName | undefined
}

/** The bare prefix is a row that is rewritten whenever a name claims an id or a domain. On etcd it guards against two such claims at once. */
export const namePrefix = 'N/'
const claimsKey = Buffer.from(namePrefix)

export class NameTable implements NameView {
  readonly rows = new Map<string, AgreedName>()
  /** Only with etcd: the index of the row of claims; 0 if there is none. */
  claimsRevision = 0
  /** Labels by {@link claimsOf}. */
  readonly #claims = new Map<string, string>()

  /** @throws Error for a damaged row */
  static async read(rows: Pick<Rows, 'rows'>): Promise<NameTable> {
    const table = new NameTable()
    for await (const [row, value] of rows.rows(prefixRange(namePrefix))) {
      const [revision, agreed] = decode(value) as [number, Uint8Array]
      table.apply(nameRowOf(row, agreed, revision))
    }
    return table
  }

  byLabel(label: string): AgreedName | undefined {
    return live(this.rows.get(label))
  }

  byId(id: string): AgreedName | undefined {
    return live(this.anyById(id))
  }

  byDomain(domain: string): AgreedName | undefined {
    return this.claimant(domain)
  }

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

  /** @returns no change for the row of claims */
  apply({ label, name, revision }: NameRow): NameChange | undefined {
    if (label === '') {
      this.claimsRevision = revision
      return undefined
    }
    const before = this.rows.get(label)
    // While a whole state is read from etcd, the new holder of a claim may come first.
    for (const claim of claimsOf(before)) if (this.#claims.get(claim) === label) this.#claims.delete(claim)
    for (const claim of claimsOf(name)) this.#claims.set(claim, label)
    if (name === undefined) this.rows.delete(label)
    else this.rows.set(label, name)
    return { label, before, after: name }
  }
}

/** A written or deleted row. The label of the row of claims is empty. */
export interface NameRow {
  readonly label: string
  readonly name: AgreedName | undefined
  readonly revision: number
}

/** The names during a batch of operations. The table is not changed, and not copied. */
export class NameDraft {
  readonly written: NameRow[] = []
  readonly #table: NameTable
  readonly #changed = new Map<string, AgreedName | undefined>()

  constructor(table: NameTable) {
    this.#table = table
  }

  /** Whether the row is unchanged, and no other name has the id or one of the domains. */
  allows({ label, basedOn, name }: NameWrite): boolean {
    const before = this.#get(label)
    if ((before?.revision ?? 0) !== basedOn) return false
    return newClaims(before, name).every(claim => {
      const stored = this.#table.claimant(claim)
      if (stored !== undefined && !this.#changed.has(stored.label)) return false
      return !this.#changed.values().some(other => claimsOf(other).includes(claim))
    })
  }

  write({ label, name }: NameWrite, revision: number): void {
    if (newClaims(this.#get(label), name).length > 0) this.written.push({ label: '', name: undefined, revision })
    const after = name === null ? undefined : { ...name, revision }
    this.#changed.set(label, after)
    this.written.push({ label, name: after, revision })
  }

  #get(label: string): AgreedName | undefined {
    return this.#changed.has(label) ? this.#changed.get(label) : this.#table.rows.get(label)
  }
}

/** The key of the pin request of a version. It is derived, so that the pins of an export fit the names of a backup. */
export function versionKey(label: string, number: number): string {
  return `${versionKeyPrefix}${number}-${createHash('sha256').update(label).digest('hex').slice(0, 16)}`
}

/**
 * The rows that put the names of `own` into a state from an older backup, so that no key is lost and no sequence number goes down. A name
 * that was deleted since stays, without the id and the domains that others have now.
 */
export function namesMissing(own: NameTable, older: NameTable): readonly MissingRow[] {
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

export function nameGuards({ label, name }: NameWrite, table: NameTable): readonly Guard[] {
  const before = table.rows.get(label)
  const claims = newClaims(before, name).map(claim => table.claimant(claim))
  const others = [...new Set(claims)].flatMap(other => (other ? [{ key: nameKey(other.label), changedAt: other.revision }] : []))
  const own = { key: nameKey(label), changedAt: before?.revision ?? 0 }
  return claims.length === 0 ? [own] : [own, ...others.slice(0, 1), { key: claimsKey, changedAt: table.claimsRevision }]
}

export function nameKey(label: string): Uint8Array {
  return key(namePrefix, Buffer.from(label))
}

/** The row in etcd, whose own revision becomes that of the name. */
export function agreedNameWrite({ label, name }: Pick<NameRow, 'label' | 'name'>): WriteOp {
  if (label !== '' && name === undefined) return { type: 'delete', key: nameKey(label) }
  return { type: 'put', key: nameKey(label), value: encode(name ? fieldsOf(name) : null) }
}

export function storedNameWrite(row: NameRow): WriteOp {
  const write = agreedNameWrite(row)
  return write.type === 'delete' ? write : { ...write, value: encode([row.revision, write.value]) }
}

/** The inverse of {@link agreedNameWrite}. @throws Error for a damaged row */
export function nameRowOf(row: Uint8Array, value: Uint8Array | null, revision: number): NameRow {
  const label = Buffer.from(row.subarray(namePrefix.length)).toString()
  if (value === null || label === '') return { label, name: undefined, revision: value === null ? 0 : revision }
  // The error of the decoder could quote the key.
  const name = tryParse(() => nameOf(label, decode(value)))
  if (name === undefined) throw new Error(`the row of the name ${label} is damaged`)
  return { label, name: { ...name, revision }, revision }
}

export function fieldsOfNameWrite({ label, basedOn, name }: NameWrite): readonly unknown[] {
  return [label, basedOn, name && fieldsOf(name)]
}

/** The inverse of {@link fieldsOfNameWrite}; `undefined` if the fields are invalid. */
export function nameWriteOfFields(fields: unknown): NameWrite | undefined {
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
    // Copied, because a view would keep the whole log entry or page in memory.
    key: identity && new Secret(new Uint8Array(identity[1])),
    tracking: tracking && { source: tracking[0] as IpfsPath, bytesMax: tracking[1] },
    domains,
    versions: versions.map(([number, cid, path, message, createdAt, createdBy]) => {
      return { number, cid: cidFromBytes(cid), path, message, createdAt, createdBy }
    }),
    record: record && { bytes: new Uint8Array(record[0]), sequence: record[1], signedAt: record[2], validUntil: record[3] },
    ...{ current, lastNumber, sequence, keep, ttlMs, replicationMin, replicationMax, createdAt, createdBy, removedAt },
    revision: 0
  }
}
