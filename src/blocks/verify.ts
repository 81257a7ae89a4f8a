/** Checks bytes against their CID, for every hash function that Kubo accepts (boxo, verifcid/allowlist.go). */
import { createHash, hash } from 'node:crypto'
import { blake2b, blake2s } from '@noble/hashes/blake2.js'
import { blake3 } from '@noble/hashes/blake3.js'
import { keccak_224, keccak_256, keccak_384, keccak_512 } from '@noble/hashes/sha3.js'
import { invalid } from '../errors.ts'
import type { Cid } from '../types.ts'
import { partsOf } from './cids.ts'
import type { Block, MissingBlock } from './types.ts'

interface Hasher {
  /** As in the table of multicodecs. */
  readonly name: string
  readonly sum: (bytes: Uint8Array, length: number) => Uint8Array
}

/** A digest may be truncated. A shorter one than this proves too little, also for Kubo. */
const digestBytesMin = 20
const digestBytesMax = 128

const native = (name: string) => (bytes: Uint8Array) => hash(name, bytes, 'buffer')
const sha256 = native('sha256')
const hashers = new Map<number, Hasher>([
  [0x11, { name: 'sha1', sum: native('sha1') }],
  [0x12, { name: 'sha2-256', sum: sha256 }],
  [0x13, { name: 'sha2-512', sum: native('sha512') }],
  [0x14, { name: 'sha3-512', sum: native('sha3-512') }],
  [0x15, { name: 'sha3-384', sum: native('sha3-384') }],
  [0x16, { name: 'sha3-256', sum: native('sha3-256') }],
  [0x17, { name: 'sha3-224', sum: native('sha3-224') }],
  [0x19, { name: 'shake-256', sum: (bytes, outputLength) => createHash('shake256', { outputLength }).update(bytes).digest() }],
  [0x1a, { name: 'keccak-224', sum: bytes => keccak_224(bytes) }],
  [0x1b, { name: 'keccak-256', sum: bytes => keccak_256(bytes) }],
  [0x1c, { name: 'keccak-384', sum: bytes => keccak_384(bytes) }],
  [0x1d, { name: 'keccak-512', sum: bytes => keccak_512(bytes) }],
  [0x1e, { name: 'blake3', sum: (bytes, dkLen) => blake3(bytes, { dkLen }) }],
  [0x20, { name: 'sha2-384', sum: native('sha384') }],
  [0x56, { name: 'dbl-sha2-256', sum: bytes => sha256(sha256(bytes)) }]
])
// BLAKE2 has a code for each length.
for (let dkLen = digestBytesMin; dkLen <= 64; dkLen++)
  hashers.set(0xb200 + dkLen, { name: `blake2b-${8 * dkLen}`, sum: bytes => blake2b(bytes, { dkLen }) })
for (let dkLen = digestBytesMin; dkLen <= 32; dkLen++)
  hashers.set(0xb240 + dkLen, { name: `blake2s-${8 * dkLen}`, sum: bytes => blake2s(bytes, { dkLen }) })

/** @returns `undefined` only if the bytes are those that the CID names. Otherwise the block is `damaged` or `unsupported` */
export function flawOf({ cid, bytes }: Block): MissingBlock | undefined {
  const { hash: code, digest } = partsOf(cid)
  const hasher = digest.length >= digestBytesMin && digest.length <= digestBytesMax ? hashers.get(code) : undefined
  if (code !== 0 && hasher === undefined)
    return { cid, kind: 'unsupported', reason: `its hash (function 0x${code.toString(16)}, ${digest.length} bytes) cannot be verified` }
  const actual = hasher?.sum(bytes, digest.length).subarray(0, digest.length) ?? bytes
  return Buffer.compare(actual, digest) === 0 ? undefined : { cid, kind: 'damaged', reason: 'its bytes do not match its hash' }
}

/** Whether the CID names a block of no bytes, in any codec and with any hash function. */
export function isEmptyBlock(cid: Cid): boolean {
  return flawOf({ cid, bytes: new Uint8Array() }) === undefined
}

/** The name by which Kubo knows a hash function. @throws ClusterError `invalid` for one that cannot be verified */
export function hashNameOf(code: number): string {
  const hasher = hashers.get(code)
  if (hasher === undefined) throw invalid(`the hash function 0x${code.toString(16)} is unknown`)
  return hasher.name
}
