/**
 * Signatures by the key that a peer id stands for. The id of an Ed25519 key contains the key. The id of an RSA key is only its hash, so
 * the key comes with the signature.
 */
import { publicKeyFromProtobuf, publicKeyToProtobuf } from '@libp2p/crypto/keys'
import { peerIdFromPublicKey, peerIdFromString } from '@libp2p/peer-id'
import { cannotStart } from '../../src/errors.ts'
import type { PeerIdentity } from './identity.ts'

/** Length of the key in front of a signature, big-endian; 0 if the id contains the key. */
const lengthBytes = 2

export interface Signatures {
  /** Signs with the key of this peer. */
  sign(data: Uint8Array): Uint8Array
  /** @returns false also if `signature` or `peer` is malformed */
  isBy(peer: string, data: Uint8Array, signature: Uint8Array): boolean
}

export function signaturesOf({ id, privateKey }: PeerIdentity): Signatures {
  const key = peerIdFromString(id).publicKey === undefined ? publicKeyToProtobuf(privateKey.publicKey) : new Uint8Array()
  const head = Buffer.alloc(lengthBytes)
  head.writeUInt16BE(key.length)
  return { sign: data => Buffer.concat([head, key, requireSync(privateKey.sign(data))]), isBy }
}

function isBy(peer: string, data: Uint8Array, signature: Uint8Array): boolean {
  try {
    const id = peerIdFromString(peer)
    const keyEnd = lengthBytes + new DataView(signature.buffer, signature.byteOffset, lengthBytes).getUint16(0)
    const key = id.publicKey ?? publicKeyFromProtobuf(signature.subarray(lengthBytes, keyEnd))
    return peerIdFromPublicKey(key).toString() === id.toString() && requireSync(key.verify(data, signature.subarray(keyEnd)))
  } catch {
    return false
  }
}

/** In Node, libp2p signs and verifies synchronously. It returns a promise only in browsers. */
function requireSync<T>(result: T | Promise<T>): T {
  if (result instanceof Promise) throw cannotStart('this platform cannot sign: Node is needed')
  return result
}
