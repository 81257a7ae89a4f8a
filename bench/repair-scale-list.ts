/**
 * A list of millions of pins that is computed and not stored, so that the folders of the peers and the stand-in for Kubo agree on it.
 * Each CID contains its block and begins with its number, so the pins are in the order of their keys, and can be written quickly.
 */
import { cidBytes, cidFromBytes } from '../src/text/codec.ts'
import type { Cid } from '../src/types.ts'

export interface ListShape {
  readonly pins: number
  readonly members: number
}

const copies = 3
/** Version 1, a raw block, and an identity hash of 32 bytes: as long as a usual CID. */
const head = Buffer.of(1, 0x55, 0, 32)

export function cidBytesAt(number: number): Buffer {
  const bytes = Buffer.alloc(head.length + 32)
  head.copy(bytes)
  bytes.writeUInt32BE(number, head.length)
  for (let word = 1; word < 8; word++) bytes.writeUInt32BE(mixed(number, word), head.length + 4 * word)
  return bytes
}

export function cidAt(number: number): Cid {
  return cidFromBytes(cidBytesAt(number))
}

/** `undefined` for a CID that is not of the list. */
export function numberOfCid(cid: Cid): number | undefined {
  const bytes = Buffer.from(cidBytes(cid))
  return bytes.length === head.length + 32 && head.equals(bytes.subarray(0, head.length)) ? bytes.readUInt32BE(head.length) : undefined
}

export function blockAt(number: number): Buffer {
  return cidBytesAt(number).subarray(head.length)
}

/** One pin in a hundred has content that nobody has. */
export function isDead(number: number): boolean {
  return number % 100 === 0
}

/** The numbers of the members that hold a pin. */
export function holdersOf(number: number, members: number): readonly number[] {
  const holders: number[] = []
  for (let draw = 8; holders.length < copies; draw++) {
    const holder = mixed(number, draw) % members
    if (!holders.includes(holder)) holders.push(holder)
  }
  return holders
}

export function* pinsHeldBy(member: number, { pins, members }: ListShape): Generator<number> {
  for (let number = 0; number < pins; number++) if (holdersOf(number, members).includes(member)) yield number
}

/** A hash of 32 bits. */
function mixed(number: number, salt: number): number {
  let hash = Math.imul(number ^ Math.imul(salt, 0x9e3779b1), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
