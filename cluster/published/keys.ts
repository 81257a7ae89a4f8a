/**
 * Ed25519 keys of published lists and of followers. A key is 32 secret bytes; its public half is the identity.
 *
 * The IPNS name of a key is the CID of the public key itself (libp2p specification, peer-ids), in base 36.
 */
import { createPrivateKey, createPublicKey, type KeyObject, randomBytes, sign, verify } from 'node:crypto'
import { base36 } from 'multiformats/bases/base36'

export const seedBytes = 32
const privatePrefix = Buffer.from('302e020100300506032b657004220420', 'hex') // PKCS #8
const publicPrefix = Buffer.from('302a300506032b6570032100', 'hex') // SPKI
/** CID of version 1, libp2p-key, identity hash of 36 bytes, and the protobuf of an Ed25519 key of 32 bytes. */
const namePrefix = Buffer.from('0172002408011220', 'hex')

export class SigningKey {
  readonly #key: KeyObject
  readonly publicKey: Uint8Array

  /** @param seed 32 secret bytes */
  constructor(seed: Uint8Array) {
    this.#key = createPrivateKey({ key: Buffer.concat([privatePrefix, seed]), format: 'der', type: 'pkcs8' })
    this.publicKey = createPublicKey(this.#key).export({ format: 'der', type: 'spki' }).subarray(publicPrefix.length)
  }

  static newSeed(): Uint8Array {
    return randomBytes(seedBytes)
  }

  get ipnsName(): string {
    return base36.encode(Buffer.concat([namePrefix, this.publicKey]))
  }

  sign(bytes: Uint8Array): Uint8Array {
    return sign(null, bytes, this.#key)
  }
}

export function isSignedBy(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== 32 || signature.length !== 64) return false
  return verify(null, bytes, createPublicKey({ key: Buffer.concat([publicPrefix, publicKey]), format: 'der', type: 'spki' }), signature)
}

/** @returns the public key in an IPNS name @throws Error for names of other kinds of keys */
export function publicKeyOf(ipns: string): Uint8Array {
  const bytes = Buffer.from(base36.decode(ipns))
  if (bytes.length !== namePrefix.length + 32 || !bytes.subarray(0, namePrefix.length).equals(namePrefix))
    throw new Error('not the name of an Ed25519 key')
  return bytes.subarray(namePrefix.length)
}
