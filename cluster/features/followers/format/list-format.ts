/**
 * The block format of a published list. The root links to shards, and the first bits of a CID's hash select its shard, so a few changes
 * among a million pins change only a few small blocks.
 *
 * - Root: `['flotilla pins', 1, [title, addresses], bits, [link or null, pins, bytes] for each shard]`.
 * - Shard: `[CID, bytes, name]` for each pin, in the order of the hashes of the CIDs.
 *
 * CIDs in a shard are bytes, not links, because Kubo would otherwise fetch the content of all pins with the list. The decoders trust
 * nothing: a shard has a size limit, each pin belongs in exactly one shard, and no pin appears twice.
 */
import { hash } from 'node:crypto'
import { decode, encode, Tagged } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'

export interface ListedPin {
  readonly cid: Cid
  /** Bytes of all its blocks, as the publisher claims. */
  readonly size: number
  /** Empty if the list has no names. */
  readonly name: string
}

export interface ShardLink {
  /** `null`: the shard is empty. */
  readonly link: Cid | null
  readonly pins: number
  readonly bytes: number
}

export interface ListRoot {
  readonly title: string
  /** Where followers reach the publisher. */
  readonly addresses: readonly string[]
  readonly bits: number
  readonly shards: readonly ShardLink[]
}

/** A pin with the SHA-256 of its CID, which decides its shard and its order. */
export interface HashedPin extends ListedPin {
  readonly cidHash: Buffer
}

/** Bitswap's limit is 2 MiB. A typical shard has about 20 kB. */
export const blockBytesMax = 1 << 20
/** A shard index has at most this many bits: with one more, the root would exceed `blockBytesMax`. */
const bitsMax = 14
/** A shard has about this many pins at most, before the list gets more shards. */
const shardPinsMax = 256
export const cidBytesMax = 200
export const nameMax = 1_024
const magic = 'flotilla pins'
const formatVersion = 1
const linkTag = 42
const strictCbor = {
  strict: true,
  allowIndefinite: false,
  allowUndefined: false,
  allowInfinity: false,
  allowNaN: false,
  allowBigInt: false
}
const natural = z.int().nonnegative()
const rootShape = z.tuple([
  z.literal(magic),
  z.literal(formatVersion),
  z.tuple([z.string().max(200), z.array(z.string().max(300)).max(16)]),
  z.int().min(0).max(bitsMax),
  z.array(z.tuple([z.union([z.instanceof(Tagged), z.null()]), natural, natural]))
])

/** The number of hash bits that select a shard. @param before the current number, kept unless it is far off, because a change rewrites every shard */
export function bitsFor(pins: number, before?: number): number {
  const best = Math.min(bitsMax, Math.max(0, Math.ceil(Math.log2(Math.max(1, pins) / shardPinsMax))))
  if (before === undefined || Math.abs(best - before) > 1) return best
  return pins <= 2 ** before * shardPinsMax * 2 || before === bitsMax ? before : best
}

export function hashOfCid(cid: Uint8Array): Buffer {
  return hash('sha256', cid, 'buffer')
}

/** The first 48 bits of a CID's hash, which identify the pin in reports and counts. */
export function keyOf(cidHash: Buffer): number {
  return cidHash.readUIntBE(0, 6)
}

export function keyOfCid(cid: Cid): number {
  return keyOf(hashOfCid(cidBytes(cid)))
}

export function shardOf(cidHash: Buffer, bits: number): number {
  return bits === 0 ? 0 : cidHash.readUInt32BE(0) >>> (32 - bits)
}

/** The CID of a block of a list. */
export function linkOf(block: Uint8Array): Cid {
  return cidFromBytes(Buffer.concat([Uint8Array.of(1, 0x71, 0x12, 32), hash('sha256', block, 'buffer')]))
}

export function encodeRoot({ title, addresses, bits, shards }: ListRoot): Uint8Array {
  const links = shards.map(({ link, pins, bytes }) => [
    link === null ? null : new Tagged(linkTag, Buffer.concat([Uint8Array.of(0), cidBytes(link)])),
    pins,
    bytes
  ])
  return encode([magic, formatVersion, [title, [...addresses]], bits, links])
}

/** @throws Error with the reason */
export function decodeRoot(block: Uint8Array): ListRoot {
  if (block.length > blockBytesMax) throw new Error('the list is too large')
  const read = rootShape.safeParse(decode(block, { ...strictCbor, tags: Tagged.preserve(linkTag) }))
  if (!read.success) throw new Error('this is no list of pins that this version knows')
  const [, , [title, addresses], bits, links] = read.data
  if (links.length !== 2 ** bits) throw new Error('the list lacks shards')
  const shards = links.map(([tagged, pins, bytes]) => {
    if ((tagged === null) !== (pins === 0)) throw new Error('the list contradicts itself')
    return { link: tagged && linkIn(tagged), pins, bytes }
  })
  return { title, addresses, bits, shards }
}

/** Accepts only CIDs like those of {@link linkOf}: another kind could lead to any content, which would be pinned with the list. */
function linkIn({ tag, value }: Tagged): Cid {
  const bytes = value instanceof Uint8Array ? Buffer.from(value) : Buffer.alloc(0)
  if (tag !== linkTag || bytes.length !== 37 || !bytes.subarray(0, 5).equals(Uint8Array.of(0, 1, 0x71, 0x12, 32)))
    throw new Error('the list has a link that leads to no shard')
  return cidFromBytes(bytes.subarray(1))
}

/** @param pins in the order of their hashes */
export function encodeShard(pins: readonly ListedPin[]): Uint8Array {
  return encode(pins.map(({ cid, size, name }) => [cidBytes(cid), size, name]))
}

/** @throws Error with the reason */
export function decodeShard(block: Uint8Array, { index, bits }: { readonly index: number; readonly bits: number }): readonly HashedPin[] {
  if (block.length > blockBytesMax) throw new Error('a part of the list is too large')
  const rows: unknown = decode(block, strictCbor)
  if (!Array.isArray(rows)) throw new Error('a part of the list is no list')
  let before: Buffer | undefined
  return rows.map(row => {
    const [bytes, size, name, ...more] = Array.isArray(row) ? (row as readonly unknown[]) : []
    const isRow = bytes instanceof Uint8Array && bytes.length <= cidBytesMax && Number.isSafeInteger(size) && (size as number) >= 0
    if (!isRow || typeof name !== 'string' || name.length > nameMax || more.length > 0)
      throw new Error('a part of the list has a row that is no pin')
    const cidHash = hashOfCid(bytes)
    if (shardOf(cidHash, bits) !== index) throw new Error('a pin is in the wrong part of the list')
    if (before !== undefined && Buffer.compare(before, cidHash) >= 0)
      throw new Error('a pin comes twice in the list, or in the wrong order')
    before = cidHash
    return { cid: cidFromBytes(bytes), size: size as number, name, cidHash }
  })
}
