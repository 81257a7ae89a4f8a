/**
 * Keys of names, of published lists and of followers. New keys are Ed25519; a name that moves in may also have one of RSA or secp256k1.
 *
 * The IPNS name of a key is a CID in base 36: of the public key itself, or of its hash if it is as long as that of RSA.
 *
 * @see https://github.com/libp2p/specs/blob/master/peer-ids/peer-ids.md
 */
import { createHash, createPrivateKey, createPublicKey, ECDH, type KeyObject, randomBytes, sign, verify } from 'node:crypto'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import { invalid, tryParse } from '../../../src/errors.ts'
import { decodeFields, encodeFields } from '../../../src/runtime/protobuf.ts'
import { tryPeerId } from '../../../src/text/codec.ts'
import { textOfFile } from '../../../src/text/encoding.ts'

export type KeyType = 'ed25519' | 'rsa' | 'secp256k1'
/** What `ipfs key export --format` calls `libp2p-protobuf-cleartext` and `pem-pkcs8-cleartext`. */
export type KeyFormat = 'protobuf' | 'pem'

export const seedBytes = 32
/** A key of RSA with 8,192 bits has 4.7 kB. */
export const secretBytesMax = 5_000
/** The key types, indexed by the number that libp2p gives them. */
const types = ['rsa', 'ed25519', 'secp256k1', 'ecdsa'] as const
/** Kubo refuses RSA keys of other sizes. */
const rsaBits = { least: 2_048, most: 8_192 }
/** The DER that comes before the raw bytes of a key. */
const der = {
  ed25519Private: Buffer.from('302e020100300506032b657004220420', 'hex'),
  ed25519Public: Buffer.from('302a300506032b6570032100', 'hex'),
  secp256k1Private: Buffer.from('303e020100301006072a8648ce3d020106052b8104000a042730250201010420', 'hex'),
  secp256k1Public: Buffer.from('3036301006072a8648ce3d020106052b8104000a032200', 'hex')
}
const secp256k1Order = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n
/** CID of version 1, libp2p-key. */
const cidPrefix = Uint8Array.of(1, 0x72)
/** An Ed25519 name begins with `cidPrefix`, then the headers of a 36-byte identity hash and of the protobuf of a 32-byte key. */
const ed25519NamePrefix = Buffer.from('0172002408011220', 'hex')
const inlineBytesMax = 42

export class SigningKey {
  readonly #key: KeyObject
  readonly type: KeyType
  /** The public key is raw for Ed25519 and secp256k1, and SPKI for RSA. */
  readonly publicKey: Uint8Array
  readonly ipnsName: string

  /** @param secret the 32 bytes of an Ed25519 key, or the {@link secret} of any key @throws Error if it is neither */
  constructor(secret: Uint8Array) {
    const { type, data } = secret.length === seedBytes ? { type: 'ed25519' as const, data: secret } : unwrapped(secret)
    if (type === 'ecdsa') throw new Error('keys of ECDSA cannot sign names')
    this.type = type
    this.#key = privateKeyOf(type, data)
    const spki = createPublicKey(this.#key).export({ format: 'der', type: 'spki' })
    if (type === 'secp256k1')
      this.publicKey = ECDH.convertKey(spki.subarray(-65), type, undefined, undefined, 'compressed') as Buffer // without an encoding
    else this.publicKey = type === 'rsa' ? spki : spki.subarray(der.ed25519Public.length)
    this.ipnsName = ipnsNameOf(wrapped(type, this.publicKey))
  }

  static newSeed(): Uint8Array {
    return randomBytes(seedBytes)
  }

  /**
   * Reads a file of `ipfs key export`, in either format, also in Base64 or as the response of `POST /names/export`.
   * @throws ClusterError `invalid`, which quotes nothing of the file
   */
  static import(given: Uint8Array): SigningKey {
    const file = decodedKeyFile(given)
    const text = Buffer.from(file).toString('latin1')
    if (/-----BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(text))
      throw invalid('the key is encrypted: "openssl pkey -in FILE -out key.pem" writes it without its passphrase')
    let key: SigningKey | undefined
    try {
      key = intactKey(text.includes('-----BEGIN ') ? protobufOf(createPrivateKey(text)) : file)
    } catch {
      throw invalid('the key is damaged, or is not a private key: give the file that "ipfs key export NAME" writes')
    }
    if (key === undefined)
      throw invalid('a name needs a key of Ed25519, secp256k1, or RSA with 2,048 to 8,192 bits, and this is another kind')
    return key
  }

  /** What is stored: the seed of an Ed25519 key, and the protobuf of any other. */
  get secret(): Uint8Array {
    return new Uint8Array(this.type === 'ed25519' ? rawOf(this.#key, 'd') : protobufOf(this.#key))
  }

  /** The public key for a record, if the name has only its hash. */
  get embeddedKey(): Uint8Array | undefined {
    const bytes = wrapped(this.type, this.publicKey)
    return bytes.length > inlineBytesMax ? bytes : undefined
  }

  /** A file that `ipfs key import` takes. */
  export(format: KeyFormat): Uint8Array {
    return format === 'pem' ? Buffer.from(this.#key.export({ format: 'pem', type: 'pkcs8' })) : protobufOf(this.#key)
  }

  sign(bytes: Uint8Array): Uint8Array {
    if (this.type === 'secp256k1') return withLowS(sign('sha256', bytes, { key: this.#key, dsaEncoding: 'ieee-p1363' }))
    return sign(this.type === 'rsa' ? 'sha256' : null, bytes, this.#key)
  }
}

/** @param publicKey a raw Ed25519 public key */
export function isSignedBy(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  return publicKey.length === 32 && signature.length === 64 && isValid('ed25519', publicKey, { bytes, signature })
}

/** Whether the key of a name, of any type, has signed. @param options.embeddedKey needed if the name has only the hash of its key */
export function isSignedByName(
  ipns: string,
  { embeddedKey, ...signed }: Signed & { readonly embeddedKey?: Uint8Array | undefined }
): boolean {
  try {
    const publicKey = embeddedKey ?? base36.decode(ipns).subarray(cidPrefix.length + 2)
    const { type, data } = unwrapped(publicKey)
    return ipnsNameOf(publicKey) === ipns && isValid(type, data, signed)
  } catch {
    return false
  }
}

/** @returns the public key in an IPNS name @throws Error for names of other kinds of keys */
export function publicKeyOf(ipns: string): Uint8Array {
  const bytes = Buffer.from(base36.decode(ipns))
  if (bytes.length !== ed25519NamePrefix.length + 32 || !bytes.subarray(0, ed25519NamePrefix.length).equals(ed25519NamePrefix))
    throw new Error('not the name of an Ed25519 key')
  return bytes.subarray(ed25519NamePrefix.length)
}

/** The form in base 36 of an IPNS name that is written as a peer id, or as a CID in any base. */
export function tryIpnsName(text: string): string | undefined {
  const peerId = tryPeerId(text)
  return peerId && base36.encode(Buffer.concat([cidPrefix, base58btc.baseDecode(peerId)]))
}

interface Signed {
  readonly bytes: Uint8Array
  readonly signature: Uint8Array
}

function isValid(type: (typeof types)[number], publicKey: Uint8Array, { bytes, signature }: Signed): boolean {
  const prefix = type === 'ed25519' ? [der.ed25519Public] : type === 'secp256k1' ? [der.secp256k1Public] : []
  const key = createPublicKey({ key: Buffer.concat([...prefix, publicKey]), format: 'der', type: 'spki' })
  return verify(type === 'ed25519' ? null : 'sha256', bytes, key, signature)
}

/** Undoes what editors and APIs do to a key file: another encoding, indentation, Base64 and JSON. */
function decodedKeyFile(file: Uint8Array): Uint8Array {
  // The protobuf begins with the tag of its first field, and no text does.
  if (file[0] === 0x08) return file
  const text = textOfFile(file)
  const json = tryParse(() => JSON.parse(text))
  const key: string = [json?.key, json].find(value => typeof value === 'string') ?? text
  if (!key.includes('-----BEGIN ')) return Buffer.from(key, 'base64')
  const lines = key.split(/[\r\n]/).map(line => line.trim())
  return Buffer.from(lines.filter(line => line !== '').join('\n'))
}

/** @returns `undefined` for a kind of key that names cannot have @throws Error if it is damaged */
function intactKey(protobuf: Uint8Array): SigningKey | undefined {
  const { type, data } = unwrapped(protobuf)
  if (type === 'ecdsa') return undefined
  const bits = privateKeyOf(type, data).asymmetricKeyDetails?.modulusLength ?? rsaBits.least
  if (bits < rsaBits.least || bits > rsaBits.most) return undefined
  const key = new SigningKey(protobuf)
  // The file of an Ed25519 key repeats the public half, and that of an RSA key has it among its numbers.
  const publicKey = type === 'ed25519' ? data.subarray(seedBytes, 2 * seedBytes) : key.publicKey
  if (!isValid(type, publicKey, { bytes: cidPrefix, signature: key.sign(cidPrefix) })) throw new Error('the halves of the key differ')
  if (key.secret.length > secretBytesMax) throw new Error('the key is too long')
  return key
}

function privateKeyOf(type: KeyType, data: Uint8Array): KeyObject {
  if (type === 'rsa') return createPrivateKey({ key: Buffer.from(data), format: 'der', type: 'pkcs1' })
  if (type === 'secp256k1' && (data.length !== 32 || numberOf(data) === 0n || numberOf(data) >= secp256k1Order))
    throw new Error('not a key of secp256k1')
  const prefix = type === 'ed25519' ? der.ed25519Private : der.secp256k1Private
  return createPrivateKey({ key: Buffer.concat([prefix, data.subarray(0, 32)]), format: 'der', type: 'pkcs8' })
}

/** A private key as libp2p writes it. One of a kind that names cannot have becomes an empty key of ECDSA. */
function protobufOf(key: KeyObject): Uint8Array {
  if (key.asymmetricKeyType === 'ed25519') return wrapped('ed25519', Buffer.concat([rawOf(key, 'd'), rawOf(key, 'x')]))
  if (key.asymmetricKeyType === 'rsa') return wrapped('rsa', key.export({ format: 'der', type: 'pkcs1' }))
  return key.asymmetricKeyDetails?.namedCurve === 'secp256k1' ? wrapped('secp256k1', rawOf(key, 'd')) : wrapped('ecdsa', new Uint8Array())
}

function rawOf(key: KeyObject, member: 'd' | 'x'): Uint8Array {
  return Buffer.from(key.export({ format: 'jwk' })[member] ?? '', 'base64url')
}

function wrapped(type: (typeof types)[number], data: Uint8Array): Uint8Array {
  return encodeFields([
    [1, types.indexOf(type)],
    [2, data]
  ])
}

function unwrapped(protobuf: Uint8Array): { readonly type: (typeof types)[number]; readonly data: Uint8Array } {
  const fields = decodeFields(protobuf)
  const [number, data] = [fields?.get(1), fields?.get(2)]
  const type = typeof number === 'number' ? types[number] : undefined
  if (type === undefined || !(data instanceof Uint8Array)) throw new Error('not a key of libp2p')
  return { type, data }
}

function ipnsNameOf(publicKey: Uint8Array): string {
  const [code, digest] = publicKey.length > inlineBytesMax ? [0x12, createHash('sha256').update(publicKey).digest()] : [0, publicKey]
  return base36.encode(Buffer.concat([cidPrefix, Uint8Array.of(code, digest.length), digest]))
}

/**
 * Encodes a signature in DER, with the lower of the two valid values of S: js-libp2p refuses the other, which OpenSSL writes half of the
 * time.
 */
function withLowS(signature: Uint8Array): Uint8Array {
  const [r, s] = [numberOf(signature.subarray(0, 32)), numberOf(signature.subarray(32))]
  const integers = [r, s > secp256k1Order / 2n ? secp256k1Order - s : s].flatMap(number => {
    // A leading bit of 0 keeps the number positive.
    const length = Math.floor(number.toString(2).length / 8) + 1
    return [2, length, ...Buffer.from(number.toString(16).padStart(2 * length, '0'), 'hex')]
  })
  return Uint8Array.of(0x30, integers.length, ...integers)
}

function numberOf(bytes: Uint8Array): bigint {
  return BigInt(`0x${Buffer.from(bytes).toString('hex')}`)
}
