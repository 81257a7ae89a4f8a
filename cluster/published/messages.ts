/**
 * What followers and publishers say to each other: one kind of call, which the follower makes. He gets the signed list, and says what he holds. Each side
 * checks the signature of the other: a follower has a key of his own, and the publisher's is that of the list.
 */
import { hash } from 'node:crypto'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { isSignedBy, publicKeyOf, type SigningKey } from './keys.ts'

/** What a follower says in each call. */
export interface Report {
  /** Name of the list. */
  readonly ipns: string
  /** Grows with each report of a follower, so that an old one cannot be sent again. */
  readonly number: number
  /** Peer id of his Kubo. */
  readonly kuboId: string
  /** Bytes that he gives to this list. */
  readonly space: number
  /** Bytes that he would still take. */
  readonly room: number
  /** Hash of {@link held}, by which the publisher sees whether he knows them. */
  readonly heldHash: Uint8Array
  /** Pins that he has, and pins that he has chosen and still fetches. `null`: as in the last report. */
  readonly held: HeldPins | null
  readonly answer: Answer | null
  /** He wants to know how many copies each pin of this list has. */
  readonly copiesOf: Cid | null
}

/** Keys of pins (`list-format.ts`), rising, 6 bytes each. */
export interface HeldPins {
  readonly whole: Uint8Array
  readonly coming: Uint8Array
}

/** Random blocks of pins that the follower says he has. */
export interface Challenge {
  readonly nonce: Uint8Array
  readonly blocks: readonly Cid[]
}

export interface Answer {
  readonly nonce: Uint8Array
  /** For each block its proof, or `null` if he does not have it. */
  readonly proofs: readonly (Uint8Array | null)[]
}

export interface Reply {
  /** The signed IPNS record. Empty: there is no list yet. */
  readonly record: Uint8Array
  /** Addresses of the publisher's Kubos. */
  readonly kubos: readonly string[]
  /** The publisher does not know {@link Report.held}. */
  readonly wantsHeld: boolean
  readonly challenge: Challenge | null
  /** {@link Copies}, signed. */
  readonly copies: Uint8Array | null
  /** Time between two decisions of a follower. */
  readonly roundMs: number
}

/** How many followers have each pin, and how much room they have. */
export interface Copies {
  readonly root: Cid
  /** How many copies of everything fit into the space of all. */
  readonly level: number
  /** The room of followers who have at least 2^k bytes of it, for each k. */
  readonly rooms: readonly number[]
  /** In the order of the list, deflated; 255 stands for more, too. */
  readonly counts: Uint8Array
}

export const keyBytes = 6
/** More would not fit into one message between peers. */
export const reportPinsMax = 2_500_000
export const reportBytesMax = (reportPinsMax + 10_000) * keyBytes
export const replyBytesMax = 32 << 20
/** Addresses of Kubos in a reply, and the characters of each. */
export const kubosMax = 64
export const kuboAddressMax = 500
/** Kubos that a follower connects to. */
export const kuboNodesMax = 16
const blocksMax = 32
const strictly = { strict: true, allowIndefinite: false, allowUndefined: false, allowInfinity: false, allowNaN: false }
const bytes = (least: number, most = least) =>
  z.custom<Uint8Array>(value => value instanceof Uint8Array && value.length >= least && value.length <= most)
const keys = bytes(0, reportPinsMax * keyBytes).refine(value => value.length % keyBytes === 0 && isRising(value))
const cid = bytes(4, 200).transform((value, context) => {
  try {
    return cidFromBytes(value)
  } catch {
    context.addIssue('not a CID')
    return z.NEVER
  }
})
const size = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
const whole = z.int().nonnegative()

const report = z.tuple([
  z.literal(1),
  z.string().max(100),
  whole,
  z.string().max(100),
  size,
  size,
  bytes(32),
  z.tuple([keys, keys]).nullable(),
  z.tuple([bytes(16), z.array(bytes(32).nullable()).max(blocksMax)]).nullable(),
  cid.nullable()
])
const reply = z.tuple([
  z.literal(1),
  bytes(0, 10 << 10),
  z.array(z.string().max(kuboAddressMax)).max(kubosMax),
  z.boolean(),
  z.tuple([bytes(16), z.array(cid).max(blocksMax)]).nullable(),
  bytes(0, replyBytesMax).nullable(),
  whole
])
const copies = z.tuple([z.literal(1), z.string(), cid, size, z.array(size).max(64), bytes(0, replyBytesMax)])
const signed = z.tuple([bytes(32), bytes(64), bytes(0, reportBytesMax)])
const signedCopies = z.tuple([bytes(64), bytes(0, replyBytesMax)])

export function encodeReport(key: SigningKey, { ipns, number, kuboId, space, room, heldHash, held, answer, copiesOf }: Report): Uint8Array {
  const payload = encode([
    1,
    ipns,
    number,
    kuboId,
    space,
    room,
    heldHash,
    held && [held.whole, held.coming],
    answer && [answer.nonce, [...answer.proofs]],
    copiesOf && cidBytes(copiesOf)
  ])
  return encode([key.publicKey, key.sign(payload), payload])
}

/** @returns the report, with the key of the follower in hexadecimal digits @throws Error if it is no report, or not signed */
export function readReport(message: Uint8Array): Report & { readonly follower: string } {
  const [publicKey, signature, payload] = signed.parse(decode(message, strictly))
  if (!isSignedBy(publicKey, payload, signature)) throw new Error('the signature of the report is wrong')
  const [, ipns, number, kuboId, space, room, heldHash, held, answer, copiesOf] = report.parse(decode(payload, strictly))
  return {
    follower: Buffer.from(publicKey).toString('hex'),
    ...{ ipns, number, kuboId, space, room, heldHash, copiesOf },
    held: held && { whole: held[0], coming: held[1] },
    answer: answer && { nonce: answer[0], proofs: answer[1] }
  }
}

export function encodeReply({ record, kubos, wantsHeld, challenge, copies, roundMs }: Reply): Uint8Array {
  const asked = challenge && [challenge.nonce, challenge.blocks.map(block => cidBytes(block))]
  return encode([1, record, kubos.slice(0, kubosMax), wantsHeld, asked, copies, Math.round(roundMs)])
}

/** @throws Error if it is no reply */
export function readReply(message: Uint8Array): Reply {
  const [, record, kubos, wantsHeld, challenge, copies, roundMs] = reply.parse(decode(message, strictly))
  return { record, kubos, wantsHeld, challenge: challenge && { nonce: challenge[0], blocks: challenge[1] }, copies, roundMs }
}

export function encodeCopies(key: SigningKey, { root, level, rooms, counts }: Copies): Uint8Array {
  const payload = encode([1, key.ipnsName, cidBytes(root), level, [...rooms], counts])
  return encode([key.sign(payload), payload])
}

/** @throws Error if the key of the list has not signed it */
export function readCopies(ipns: string, message: Uint8Array): Copies {
  const [signature, payload] = signedCopies.parse(decode(message, strictly))
  if (!isSignedBy(publicKeyOf(ipns), payload, signature)) throw new Error('the signature of the copies is wrong')
  const [, named, root, level, rooms, counts] = copies.parse(decode(payload, strictly))
  if (named !== ipns) throw new Error('these copies are of another list')
  return { root, level, rooms, counts }
}

export function hashOfHeld({ whole, coming }: HeldPins): Uint8Array {
  return hash('sha256', Buffer.concat([Buffer.from(String(whole.length)), whole, coming]), 'buffer')
}

/** @param sorted rising */
export function bytesOfKeys(sorted: ArrayLike<number>): Uint8Array {
  const bytes = Buffer.allocUnsafe(sorted.length * keyBytes)
  for (let at = 0; at < sorted.length; at++) bytes.writeUIntBE(sorted[at] ?? 0, at * keyBytes, keyBytes)
  return bytes
}

export function keyAt(keys: Uint8Array, at: number): number {
  return Buffer.from(keys.buffer, keys.byteOffset, keys.length).readUIntBE(at * keyBytes, keyBytes)
}

function isRising(bytes: Uint8Array): boolean {
  const keys = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = keyBytes, before = keys.length > 0 ? keys.readUIntBE(0, keyBytes) : 0; at < keys.length; at += keyBytes) {
    const next = keys.readUIntBE(at, keyBytes)
    if (next <= before) return false
    before = next
  }
  return true
}
