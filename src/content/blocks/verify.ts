/** Checks bytes against their CID, for every hash function that Kubo accepts (boxo, verifcid/allowlist.go). */
import { createHash, hash } from 'node:crypto'
import { blake2b, blake2s } from '@noble/hashes/blake2.js'
import { blake3 } from '@noble/hashes/blake3.js'
import { keccak_224, keccak_256, keccak_384, keccak_512 } from '@noble/hashes/sha3.js'
import { partsOf } from './cids.ts'
import type { Block, MissingBlock } from './types.ts'

type Hasher = (bytes: Uint8Array, length: number) => Uint8Array

/** A digest may be truncated. A shorter one than this proves too little, also for Kubo. */
const digestBytesMin = 20
const digestBytesMax = 128

const native = (name: string) => (bytes: Uint8Array) => hash(name, bytes, 'buffer')
const sha256 = native('sha256')
const hashers = new Map<number, Hasher>([
  [0x11, native('sha1')],
  [0x12, sha256],
  [0x13, native('sha512')],
  [0x14, native('sha3-512')],
  [0x15, native('sha3-384')],
  [0x16, native('sha3-256')],
  [0x17, native('sha3-224')],
  [0x19, (bytes, outputLength) => createHash('shake256', { outputLength }).update(bytes).digest()],
  [0x1a, bytes => keccak_224(bytes)],
  [0x1b, bytes => keccak_256(bytes)],
  [0x1c, bytes => keccak_384(bytes)],
  [0x1d, bytes => keccak_512(bytes)],
  [0x1e, (bytes, dkLen) => blake3(bytes, { dkLen })],
  [0x20, native('sha384')],
  [0x56, bytes => sha256(sha256(bytes))]
])
// BLAKE2 has a code for each length.
for (let dkLen = digestBytesMin; dkLen <= 64; dkLen++) hashers.set(0xb200 + dkLen, bytes => blake2b(bytes, { dkLen }))
for (let dkLen = digestBytesMin; dkLen <= 32; dkLen++) hashers.set(0xb240 + dkLen, bytes => blake2s(bytes, { dkLen }))

/** @returns `undefined` only if the bytes are those that the CID names. Otherwise the block is `damaged` or `unsupported` */
export function flawOf({ cid, bytes }: Block): MissingBlock | undefined {
  const { hash: code, digest } = partsOf(cid)
  const hasher = digest.length >= digestBytesMin && digest.length <= digestBytesMax ? hashers.get(code) : undefined
  if (code !== 0 && hasher === undefined)
    return { cid, kind: 'unsupported', reason: `its hash (function 0x${code.toString(16)}, ${digest.length} bytes) cannot be verified` }
  const actual = hasher?.(bytes, digest.length).subarray(0, digest.length) ?? bytes
  return Buffer.compare(actual, digest) === 0 ? undefined : { cid, kind: 'damaged', reason: 'its bytes do not match its hash' }
}
