/**
 * The protocol between followers and publishers. It has one call: the follower reports what it holds, and gets the signed list. Each side
 * verifies the other's signature: a follower has its own key, and the publisher signs with the key of the list.
 */
import { createHmac, hash } from 'node:crypto'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { cidBytes, cidFromBytes } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { isSignedBy, publicKeyOf, type SigningKey } from '../../ipns/keys.ts'

/** What a follower sends in each call. */
export interface Report {
  /** IPNS name of the list. */
  readonly ipns: string
  /** Increases with each report of a follower, which prevents replays. */
  readonly number: number
  /** Peer id of its Kubo. */
  readonly kuboId: string
  /** Bytes that it offers for this list. */
  readonly space: number
  /** Bytes that it would still accept. */
  readonly headroom: number
  /** Hash of {@link held}, which shows the publisher whether it has the current set. */
  readonly heldHash: Uint8Array
  /** Its complete pins, and those it is still fetching. `null`: as in the last report. */
  readonly held: HeldPins | null
  readonly answer: Answer | null
  /** Requests the copy counts of the list with this root. */
  readonly copiesOf: Cid | null
}

/** Keys of pins (`list-format.ts`), ascending, 6 bytes each. */
export interface HeldPins {
  readonly complete: Uint8Array
  readonly fetching: Uint8Array
}

/** Random blocks of pins that the follower claims to hold. */
export interface Challenge {
  readonly nonce: Uint8Array
  readonly blocks: readonly Cid[]
}

export interface Answer {
  readonly nonce: Uint8Array
  /** For each block its proof, or `null` if the follower lacks it. */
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

/** How many followers have each pin, and how much headroom they have. */
export interface Copies {
  readonly root: Cid
  /** The replication level: how many copies of the whole list fit into the space of all followers. */
  readonly level: number
  /** For each k, the total headroom of the followers that have at least 2^k bytes of it. */
  readonly headrooms: readonly number[]
  /** One byte per pin in the order of the list, saturating at 255, and deflated. */
  readonly counts: Uint8Array
}

export const keyBytes = 6
/** A report with more pins would not fit into one message between peers. */
export const reportPinsMax = 2_500_000
export const reportBytesMax = (reportPinsMax + 10_000) * keyBytes
export const replyBytesMax = 32 << 20
/** The most Kubo addresses in a reply, and the most characters in each. */
export const kubosMax = 64
export const kuboAddressMax = 500
/** Kubos that a follower connects to. */
export const kuboNodesMax = 16
const blocksMax = 32
const strictCbor = { strict: true, allowIndefinite: false, allowUndefined: false, allowInfinity: false, allowNaN: false }
const bytes = (least: number, most = least) =>
  z.custom<Uint8Array>(value => value instanceof Uint8Array && value.length >= least && value.length <= most)
const keys = bytes(0, reportPinsMax * keyBytes).refine(value => value.length % keyBytes === 0 && isAscending(value))
const cid = bytes(4, 200).transform((value, context) => {
  try {
    return cidFromBytes(value)
  } catch {
    context.addIssue('not a CID')
    return z.NEVER
  }
})
const size = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
const natural = z.int().nonnegative()

const report = z.tuple([
  z.literal(1),
  z.string().max(100),
  natural,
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
  natural
])
const copies = z.tuple([z.literal(1), z.string(), cid, size, z.array(size).max(64), bytes(0, replyBytesMax)])
const signed = z.tuple([bytes(32), bytes(64), bytes(0, reportBytesMax)])
const signedCopies = z.tuple([bytes(64), bytes(0, replyBytesMax)])

export function encodeFollowerReport(
  key: SigningKey,
  { ipns, number, kuboId, space, headroom, heldHash, held, answer, copiesOf }: Report
): Uint8Array {
  const payload = encode([
    1,
    ipns,
    number,
    kuboId,
    space,
    headroom,
    heldHash,
    held && [held.complete, held.fetching],
    answer && [answer.nonce, [...answer.proofs]],
    copiesOf && cidBytes(copiesOf)
  ])
  return encode([key.publicKey, key.sign(payload), payload])
}

/** @returns the report, with the follower's public key in hex @throws Error if it is malformed, or its signature is wrong */
export function readReport(message: Uint8Array): Report & { readonly follower: string } {
  const [publicKey, signature, payload] = signed.parse(decode(message, strictCbor))
  if (!isSignedBy(publicKey, payload, signature)) throw new Error('the signature of the report is wrong')
  const [, ipns, number, kuboId, space, headroom, heldHash, held, answer, copiesOf] = report.parse(decode(payload, strictCbor))
  return {
    follower: Buffer.from(publicKey).toString('hex'),
    ipns,
    number,
    kuboId,
    space,
    headroom,
    heldHash,
    copiesOf,
    held: held && { complete: held[0], fetching: held[1] },
    answer: answer && { nonce: answer[0], proofs: answer[1] }
  }
}

export function encodeReply({ record, kubos, wantsHeld, challenge, copies, roundMs }: Reply): Uint8Array {
  const asked = challenge && [challenge.nonce, challenge.blocks.map(block => cidBytes(block))]
  return encode([1, record, kubos.slice(0, kubosMax), wantsHeld, asked, copies, Math.round(roundMs)])
}

/** @throws Error if it is malformed */
export function readReply(message: Uint8Array): Reply {
  const [, record, kubos, wantsHeld, challenge, copies, roundMs] = reply.parse(decode(message, strictCbor))
  return { record, kubos, wantsHeld, challenge: challenge && { nonce: challenge[0], blocks: challenge[1] }, copies, roundMs }
}

export function encodeCopies(key: SigningKey, { root, level, headrooms, counts }: Copies): Uint8Array {
  const payload = encode([1, key.ipnsName, cidBytes(root), level, [...headrooms], counts])
  return encode([key.sign(payload), payload])
}

/** @throws Error if the key of the list has not signed it */
export function readCopies(ipns: string, message: Uint8Array): Copies {
  const [signature, payload] = signedCopies.parse(decode(message, strictCbor))
  if (!isSignedBy(publicKeyOf(ipns), payload, signature)) throw new Error('the signature of the copies is wrong')
  const [, named, root, level, headrooms, counts] = copies.parse(decode(payload, strictCbor))
  if (named !== ipns) throw new Error('these copies are of another list')
  return { root, level, headrooms, counts }
}

/**
 * The proof that a follower has a block: its HMAC with a fresh nonce, so that an old answer is useless. It proves that the follower can read
 * the block now, not that the block is on its own disk.
 */
export function proofOf(nonce: Uint8Array, block: Uint8Array): Uint8Array {
  return createHmac('sha256', nonce).update(block).digest()
}

export function hashOfHeld({ complete, fetching }: HeldPins): Uint8Array {
  return hash('sha256', Buffer.concat([Buffer.from(String(complete.length)), complete, fetching]), 'buffer')
}

/** @param sorted ascending */
export function bytesOfKeys(sorted: ArrayLike<number>): Uint8Array {
  const bytes = Buffer.allocUnsafe(sorted.length * keyBytes)
  for (let at = 0; at < sorted.length; at++) bytes.writeUIntBE(sorted[at] ?? 0, at * keyBytes, keyBytes)
  return bytes
}

export function keyAt(keys: Uint8Array, at: number): number {
  return Buffer.from(keys.buffer, keys.byteOffset, keys.length).readUIntBE(at * keyBytes, keyBytes)
}

function isAscending(bytes: Uint8Array): boolean {
  const keys = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = keyBytes, before = keys.length > 0 ? keys.readUIntBE(0, keyBytes) : 0; at < keys.length; at += keyBytes) {
    const next = keys.readUIntBE(at, keyBytes)
    if (next <= before) return false
    before = next
  }
  return true
}
