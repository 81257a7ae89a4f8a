/**
 * Signs and verifies IPNS records. The key is not in Kubo, because any peer must be able to take over: two Kubos with the same key would give
 * the same sequence number to different lists, and one would be lost.
 *
 * Only `signatureV2`, which covers all fields, is written and accepted.
 *
 * @see https://specs.ipfs.tech/ipns/ipns-record/
 */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { isSignedBy, publicKeyOf, type SigningKey } from './keys.ts'

export interface IpnsRecord {
  readonly root: Cid
  /** Increases with each list. */
  readonly sequence: number
  /** End of the validity, in Unix milliseconds. */
  readonly validUntil: number
}

/** Kubo refuses longer records. */
const recordBytesMax = 10 << 10
const signaturePrefix = Buffer.from('ipns-signature:')
const dataField = 9
const signatureField = 8
const fields = z.object({
  Value: z.instanceof(Uint8Array),
  Validity: z.instanceof(Uint8Array),
  ValidityType: z.literal(0),
  Sequence: z.int().nonnegative(),
  TTL: z.union([z.int().nonnegative(), z.bigint().nonnegative()])
})

/** @param options.ttlMs how long readers may use the record without asking again */
export function signedRecord(
  key: SigningKey,
  { root, sequence, validUntil }: IpnsRecord,
  { ttlMs }: { readonly ttlMs: number }
): Uint8Array {
  const data = encode({
    Value: Buffer.from(`/ipfs/${root}`),
    // Nanoseconds, as in Go.
    Validity: Buffer.from(new Date(validUntil).toISOString().replace('Z', '000000Z')),
    ValidityType: 0,
    Sequence: sequence,
    TTL: ttlMs * 1_000_000
  })
  const signature = key.sign(Buffer.concat([signaturePrefix, data]))
  return Buffer.concat([...field(signatureField, signature), ...field(dataField, data)])
}

/**
 * @returns the record if the key of `ipns` has signed it, also if it has expired
 * @throws Error with the reason
 */
export function readRecord(ipns: string, bytes: Uint8Array): IpnsRecord {
  if (bytes.length > recordBytesMax) throw new Error('the signed record is too long')
  const byNumber = bytesOfFields(bytes)
  const data = byNumber.get(dataField)
  const signature = byNumber.get(signatureField)
  if (data === undefined || signature === undefined) throw new Error('the record has no signature')
  if (!isSignedBy(publicKeyOf(ipns), Buffer.concat([signaturePrefix, data]), signature))
    throw new Error('the signature of the record is wrong')
  const { Value, Validity, Sequence } = fields.parse(decode(data))
  const root = tryCid(/^\/ipfs\/([^/]+)$/.exec(Buffer.from(Value).toString())?.[1] ?? '')
  const validUntil = Date.parse(Buffer.from(Validity).toString())
  if (root === undefined || Number.isNaN(validUntil)) throw new Error('the record does not lead to a list')
  return { root, sequence: Sequence, validUntil }
}

/** A length-delimited protobuf field. */
function field(number: number, bytes: Uint8Array): readonly Uint8Array[] {
  return [varint((number << 3) | 2), varint(bytes.length), bytes]
}

export function varint(number: number): Uint8Array {
  const bytes: number[] = []
  let rest = number
  for (; rest > 0x7f; rest = Math.floor(rest / 0x80)) bytes.push((rest & 0x7f) | 0x80)
  return Uint8Array.of(...bytes, rest)
}

/** The length-delimited fields. The varint fields only repeat what is in the signed data. */
function bytesOfFields(bytes: Uint8Array): ReadonlyMap<number, Uint8Array> {
  const byNumber = new Map<number, Uint8Array>()
  let at = 0
  const number = () => {
    let value = 0
    for (let factor = 1; factor < 2 ** 50; factor *= 0x80) {
      const byte = bytes[at++]
      if (byte === undefined) break
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw new Error('the record is damaged')
  }
  while (at < bytes.length) {
    const tag = number()
    const value = number()
    if ((tag & 7) === 0) continue
    if ((tag & 7) !== 2 || at + value > bytes.length) throw new Error('the record is damaged')
    byNumber.set(Math.floor(tag / 8), bytes.subarray(at, at + value))
    at += value
  }
  return byNumber
}
