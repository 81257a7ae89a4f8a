/** The CIDs of blocks. They are always in version 1, whose text is several times faster to read and write than that of version 0. */
import { isCidV0 } from '../text/base58.ts'
import { cidBytes, cidFromBytes, layoutOf, multihashOf } from '../text/codec.ts'
import type { Cid } from '../types.ts'

export const rawCodec = 0x55
export const dagPbCodec = 0x70
export const dagCborCodec = 0x71
/** The empty block, which its CID contains. */
export const emptyCid = 'bafkqaaa' as Cid
/** The root of an unused MFS. */
export const emptyFolderCid = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn' as Cid

/** Returns the CID in version 1, which is the key of a block in a walk. */
export function blockCid(cid: Cid): Cid {
  return cid.startsWith('Q') ? blockCidOf(cidBytes(cid)) : cid
}

/** @param bytes a CID of either version @throws Error if they are none */
export function blockCidOf(bytes: Uint8Array): Cid {
  const v1 = isCidV0(bytes, 0, bytes.length) ? withCodec(dagPbCodec, bytes) : bytes
  if (v1[0] !== 1) throw new Error('a CID is malformed')
  return cidFromBytes(v1)
}

/** A raw block has no links. */
export function isRaw(cid: Cid): boolean {
  const bytes = cidBytes(cid)
  return bytes[0] === 1 && bytes[1] === rawCodec
}

/** Names the same bytes as a raw block, which has no links. Kubo stores a block by its hash alone, so it finds it under this CID too. */
export function rawCid(cid: Cid): Cid {
  return cid.startsWith('bafk') ? cid : blockCidOf(withCodec(rawCodec, multihashOf(cid)))
}

/** @param codec below 128 */
export function withCodec(codec: number, multihash: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(2 + multihash.length)
  bytes[0] = 1
  bytes[1] = codec
  bytes.set(multihash, 2)
  return bytes
}

/** Returns the codes of the codec and the hash function, and the digest, which must not be changed. */
export function partsOf(cid: Cid): { readonly codec: number; readonly hash: number; readonly digest: Uint8Array } {
  const bytes = cidBytes(cid)
  const { codec, hash, digestStart } = layoutOf(bytes)
  return { codec, hash, digest: bytes.subarray(digestStart) }
}

/** The bytes of a block that its CID contains, by the identity hash. No Kubo stores such a block, and no source is asked for it. */
export function inlineBytes(cid: Cid): Uint8Array | undefined {
  // Most CIDs are raw, dag-pb or dag-cbor with SHA-256, which their prefixes show without decoding.
  if (/^baf(kr|yb|yr)ei/.test(cid)) return undefined
  const { hash, digest } = partsOf(cid)
  return hash === 0 ? digest : undefined
}

/** Returns the length of the CID with which `bytes` begin. @throws RangeError if one of its varints is malformed */
export function cidLength(bytes: Uint8Array): number {
  return layoutOf(bytes).end
}
