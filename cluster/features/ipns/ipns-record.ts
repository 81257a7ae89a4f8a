/**
 * Signs and verifies IPNS records, of names and of published lists. The key is not in Kubo, because any peer must be able to take over: two
 * Kubos with the same key would give the same sequence number to different values, and one would be lost.
 *
 * The fields of a record are put together here, because that takes little code. Tests check them against Kubo and the `ipns` package.
 * Only `signatureV2`, which covers all fields, is accepted.
 *
 * @see https://specs.ipfs.tech/ipns/ipns-record/
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { refused } from '../../../src/errors.ts'
import { decodeFields, encodeFields } from '../../../src/runtime/protobuf.ts'
import { soleCidOf } from '../../../src/text/ipfs-path.ts'
import type { Cid } from '../../../src/types.ts'
import { isSignedByName, type SigningKey } from './keys.ts'

/** What a record says. */
export interface RecordData {
  /** A path, such as `/ipfs/<cid>/docs`. */
  readonly value: string
  /** Increases with each record. Above 2^53 it is rounded. */
  readonly sequence: number
  /** End of the validity, in Unix milliseconds. */
  readonly validUntil: number
  /** How long readers may use the record without asking again. */
  readonly ttlMs: number
}

/** The record of a published list. */
export interface IpnsRecord extends Pick<RecordData, 'sequence' | 'validUntil'> {
  readonly root: Cid
}

/** The record of a name, as it is agreed. */
export interface SignedRecord {
  readonly bytes: Uint8Array
  readonly sequence: number
  /** `signedAt` and `validUntil` are Unix milliseconds of cluster time. */
  readonly signedAt: number
  readonly validUntil: number
}

export interface RecordOptions {
  /** The TTL defaults to {@link recordTtlMs}, and is capped at the lifetime. */
  readonly ttlMs?: number | undefined
  /** The lifetime applies to this record only; renewals have the default, {@link nameValidMs}. */
  readonly lifetimeMs?: number | undefined
  /** Whether the record also has the fields that Kubo before 0.22 needs. Default: true. */
  readonly isV1Compatible?: boolean | undefined
}

/** The record of a name is valid this long, so the name resolves while the cluster has no majority to renew it. */
export const nameValidMs = 30 * 86_400_000
/** Resolvers keep an old value this long after a deploy or a rollback. */
export const recordTtlMs = 60_000
/** Kubo refuses longer records. */
export const recordBytesMax = 10 << 10
const signaturePrefix = Buffer.from('ipns-signature:')
const field = { value: 1, signatureV1: 2, validityType: 3, validity: 4, sequence: 5, ttl: 6, publicKey: 7, signature: 8, data: 9 }
const whole = z.union([z.int().nonnegative(), z.bigint().nonnegative()])
const dataShape = z.object({
  Value: z.instanceof(Uint8Array),
  Validity: z.instanceof(Uint8Array),
  ValidityType: z.literal(0),
  Sequence: whole,
  TTL: whole
})

/** Signs the record of a name. @throws ClusterError `refused` if the sequence or the path is too large for a record */
export function signName(
  key: SigningKey,
  { value, sequence, nowMs, ...options }: Pick<RecordData, 'value' | 'sequence'> & { readonly nowMs: number } & RecordOptions
): SignedRecord {
  const { ttlMs = recordTtlMs, lifetimeMs = nameValidMs, isV1Compatible = true } = options
  const validUntil = nowMs + Math.ceil(lifetimeMs)
  const bytes = encodeRecord(key, { value, sequence, validUntil, ttlMs: Math.min(ttlMs, lifetimeMs) }, { isV1Compatible })
  if (bytes.length > recordBytesMax) throw refused('the path is too long for an IPNS record, which has at most 10 KiB')
  return { bytes: new Uint8Array(bytes), sequence, signedAt: nowMs, validUntil }
}

/** Signs the record of a published list. */
export function signedRecord(key: SigningKey, { root, ...record }: IpnsRecord, { ttlMs }: Pick<RecordData, 'ttlMs'>): Uint8Array {
  return encodeRecord(key, { value: `/ipfs/${root}`, ...record, ttlMs }, { isV1Compatible: false })
}

/**
 * The next sequence number where later records than `sequence` may exist, as after the restore of a backup. It tracks the clock, so it is
 * above theirs unless the key has signed more than once a second on average.
 */
export function sequenceByClock(sequence: number, nowMs: number): number {
  return Math.max(sequence + 1, Math.floor(nowMs / 1_000))
}

/**
 * @returns what the record says if the key of `ipns` has signed it, also if it has expired
 * @throws Error with the reason
 */
export function verifiedRecord(ipns: string, bytes: Uint8Array): RecordData {
  const { data, signature, embeddedKey } = partsOf(bytes)
  if (!isSignedByName(ipns, { bytes: Buffer.concat([signaturePrefix, data]), signature, embeddedKey }))
    throw new Error('the signature of the record is wrong')
  return dataOf(data)
}

/** Reads the data and the form of a record that is known to be authentic. */
export function ownRecord(bytes: Uint8Array): RecordData & { readonly isV1Compatible: boolean } {
  const { data, isV1Compatible } = partsOf(bytes)
  return { ...dataOf(data), isV1Compatible }
}

/** {@link verifiedRecord} for a published list. */
export function readRecord(ipns: string, bytes: Uint8Array): IpnsRecord {
  const { value, sequence, validUntil } = verifiedRecord(ipns, bytes)
  const root = soleCidOf(value, { bare: 'none' })
  if (root === undefined || !Number.isSafeInteger(sequence)) throw new Error('the record does not lead to a list')
  return { root, sequence, validUntil }
}

function encodeRecord(key: SigningKey, record: RecordData, { isV1Compatible }: { readonly isV1Compatible: boolean }): Uint8Array {
  if (!Number.isSafeInteger(record.sequence))
    throw refused(`the sequence number of ${key.ipnsName} is above 2^53, so the cluster cannot go on from it`)
  const Value = Buffer.from(record.value)
  // The validity and the TTL are both written in nanoseconds, as in Go.
  const Validity = Buffer.from(new Date(record.validUntil).toISOString().replace('Z', '000000Z'))
  const TTL = BigInt(Math.round(record.ttlMs)) * 1_000_000n
  const data = encode({ Value, Validity, ValidityType: 0, Sequence: record.sequence, TTL })
  const { embeddedKey } = key
  const v1 = () =>
    [
      [field.value, Value],
      [field.signatureV1, key.sign(Buffer.concat([Value, Validity, Buffer.from('EOL')]))],
      [field.validityType, 0],
      [field.validity, Validity],
      [field.sequence, record.sequence],
      [field.ttl, TTL]
    ] as const
  return encodeFields([
    ...(isV1Compatible ? v1() : []),
    ...(embeddedKey ? [[field.publicKey, embeddedKey] as const] : []),
    [field.signature, key.sign(Buffer.concat([signaturePrefix, data]))],
    [field.data, data]
  ])
}

interface Parts {
  readonly data: Uint8Array
  readonly signature: Uint8Array
  readonly embeddedKey: Uint8Array | undefined
  readonly isV1Compatible: boolean
}

/** Extracts the signed data, the signature and the key of a record. Its other fields only repeat what is in the signed data. */
function partsOf(bytes: Uint8Array): Parts {
  if (bytes.length > recordBytesMax) throw new Error('the signed record is too long')
  const fields = decodeFields(bytes)
  if (fields === undefined) throw new Error('the record is damaged')
  const [data, signature, publicKey] = [field.data, field.signature, field.publicKey].map(number => fields.get(number))
  if (!(data instanceof Uint8Array && signature instanceof Uint8Array)) throw new Error('the record has no signature')
  const embeddedKey = publicKey instanceof Uint8Array && publicKey.length > 0 ? publicKey : undefined
  return { data, signature, embeddedKey, isV1Compatible: fields.has(field.signatureV1) }
}

function dataOf(data: Uint8Array): RecordData {
  const { Value, Validity, Sequence, TTL } = dataShape.parse(decode(data))
  const validUntil = Date.parse(Buffer.from(Validity).toString())
  if (Number.isNaN(validUntil)) throw new Error('the record is damaged')
  return { value: Buffer.from(Value).toString(), sequence: Number(Sequence), validUntil, ttlMs: Number(BigInt(TTL) / 1_000_000n) }
}
