/**
 * A pin as bytes: the value of a row, and the body of an operation. It is a tuple, so that field names are not stored a million times.
 * The first number is the version of the layout. An unknown layout is refused.
 */
import { decode, encode, encodeInto } from 'cborg'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import { isRecord, isTexts } from '../../src/text/json-types.ts'
import type { Cid, Multiaddr, PeerId, Pin, PinType } from '../../src/types.ts'
import { itemEnd } from './outline.ts'

/** Version of the layout. `unreadable.ts` says how to change it. */
export const layout = 1
/** Bytes of a CBOR integer after its first byte. */
const numberBytesMax = 8
export const pinTypes = ['pin', 'meta-pin', 'clusterdag-pin', 'shard-pin'] as const satisfies readonly PinType[]

/** Hand-written checks, because every peer reads every pin, and a schema library takes ten times as long. */
const isInteger = (value: unknown): boolean => Number.isSafeInteger(value)
const isText = (value: unknown): boolean => typeof value === 'string'
const isBytesOrNull = (value: unknown): boolean => value === null || value instanceof Uint8Array
const isTextMap = (value: unknown): boolean => isRecord(value) && Object.values(value).every(isText)
const isNumber = (value: unknown): boolean => typeof value === 'number'
/** The fields in their order, with their names in the REST API for error messages. */
const tuple: readonly (readonly [name: string, check: (value: unknown) => boolean])[] = [
  ['layout', value => value === layout],
  ['type', value => isInteger(value) && pinTypes[value as number] !== undefined],
  ['name', isText],
  ['replication_factor_min', isInteger],
  ['replication_factor_max', isInteger],
  ['allocations', isTexts],
  ['expire_at', value => value === null || isNumber(value)], // Unix ms
  ['metadata', isTextMap],
  ['pin_update', isBytesOrNull],
  ['origins', isTexts],
  ['max_depth', isInteger],
  ['reference', isBytesOrNull],
  ['shard_size', isNumber],
  ['timestamp', isNumber], // Unix ms
  ['version', isInteger]
]
const fieldChecks = tuple.map(([, check]) => check)
type Fields = [
  layout: number,
  type: number,
  name: string,
  replicationMin: number,
  replicationMax: number,
  allocations: string[],
  expireAt: number | null,
  metadata: Readonly<Record<string, string>>,
  pinUpdate: Uint8Array | null,
  origins: string[],
  maxDepth: number,
  reference: Uint8Array | null,
  shardSize: number,
  timestamp: number,
  version: number
]

function isFields(value: unknown): value is Fields {
  return Array.isArray(value) && value.length === fieldChecks.length && fieldChecks.every((check, position) => check(value[position]))
}

/** Encodes `pin` without its CID, which is the key of the row. */
export function encodePin(pin: Pin): Uint8Array {
  const fields: Fields = [
    layout,
    pinTypes.indexOf(pin.type),
    pin.name,
    pin.replicationMin,
    pin.replicationMax,
    [...pin.allocations],
    pin.expireAt,
    pin.metadata,
    pin.pinUpdate && cidBytes(pin.pinUpdate),
    [...pin.origins],
    pin.maxDepth,
    pin.reference && cidBytes(pin.reference),
    pin.shardSize,
    pin.timestamp,
    pin.version
  ]
  return encode(fields)
}

/**
 * Why `decodePin` refuses a record of the present layout, in a few words that are the same on every peer; `undefined` if it does not.
 *
 * @param fields the decoded tuple
 */
export function recordFlawOf(fields: unknown): string | undefined {
  if (!Array.isArray(fields) || fields.length !== tuple.length) return 'the fields are not those of a pin'
  const at = fieldChecks.findIndex((check, position) => !check(fields[position]))
  if (at === -1) return undefined
  const value: unknown = fields[at]
  return typeof value === 'number' ? `${tuple[at]?.[0]} is ${value}` : `${tuple[at]?.[0]} is of another kind`
}

/** A pin that is not agreed yet (version 0), with its encoded form and the bytes of its CID. */
export interface PinRecord {
  readonly pin: Pin
  readonly cid: Uint8Array
  readonly bytes: Uint8Array
}

export function recordOf(pin: Pin): PinRecord {
  const fresh = pin.version === 0 ? pin : { ...pin, version: 0 }
  return { pin: fresh, cid: cidBytes(pin.cid), bytes: encodePin(fresh) }
}

/**
 * The record with another version, which is written over its last bytes. To encode the pin again would double the cost of applying it.
 *
 * @param record of a pin at version 0
 */
export function withVersion(record: Uint8Array, version: number): Uint8Array {
  const head = record.length - 1
  const result = Buffer.allocUnsafe(record.length + numberBytesMax)
  result.set(record)
  return result.subarray(0, head + encodeInto(version, result.subarray(head)).written)
}

/**
 * Whether the last byte is the version, which is 0. `withVersion` needs that, and it holds for records that this program writes.
 *
 * @param record of a pin at version 0
 */
export function endsInVersion(record: Uint8Array): boolean {
  const last = record.length - 1
  if (record[last] !== 0) return false
  // If 0 is written in several bytes, the byte before the last is one of these. Most records have another one there, and need no further
  // check.
  const before = record[last - 1]
  if (before !== 0 && before !== 0x18 && before !== 0x80) return true
  let at = record[0] === 0x80 + tuple.length ? 1 : -1
  for (let field = 1; field < tuple.length && at !== -1; field++) at = itemEnd(record, at)
  if (at !== -1) return at === last
  // Replaces the last byte by an empty string. If that byte is the whole version, the decoded version is that string; if not, the byte is
  // part of a longer number.
  const probe = Uint8Array.from(record)
  probe[last] = 0x60
  const fields: unknown = decode(probe)
  return Array.isArray(fields) && fields.at(-1) === ''
}

/** @throws Error if the bytes are no pin: the store or the log is damaged, or newer than this program */
export function decodePin(cid: Cid, value: Uint8Array): Pin {
  const fields: unknown = decode(value)
  if (!isFields(fields)) throw new Error(`the record of pin ${cid} is not of a layout this version knows`)
  const [
    ,
    type,
    name,
    replicationMin,
    replicationMax,
    allocations,
    expireAt,
    metadata,
    pinUpdate,
    origins,
    maxDepth,
    reference,
    shardSize,
    timestamp,
    version
  ] = fields
  return {
    cid,
    type: pinTypes[type] ?? 'pin',
    name,
    mode: maxDepth === 0 ? 'direct' : 'recursive',
    replicationMin,
    replicationMax,
    // Parsed before they were written.
    allocations: allocations as PeerId[],
    expireAt,
    metadata,
    pinUpdate: pinUpdate && cidFromBytes(pinUpdate),
    origins: origins as Multiaddr[],
    maxDepth,
    reference: reference && cidFromBytes(reference),
    shardSize,
    timestamp,
    version
  }
}
