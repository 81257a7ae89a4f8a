/**
 * Adds two optimizations to the noise of js-libp2p. First, its reader detects the end of the buffered messages by a thrown error: one stack trace
 * per packet, a tenth of the CPU time of a peer with one client. Here an impossible length signals the same. Second, it imports the key
 * again for each large message, which takes longer than encrypting it. Here the key is imported once.
 *
 * It patches internals of @libp2p/noise 17 and @libp2p/utils 7. Their versions are exact, and `noise.test.ts` fails if an
 * update changes those internals.
 *
 * @see https://github.com/libp2p/specs/blob/master/noise/README.md#wire-format
 */
import { createSecretKey, type KeyObject } from 'node:crypto'
import { noise } from '@libp2p/noise'
import { defaultCrypto, nodeCrypto } from '@libp2p/noise/crypto'

type Noise = ReturnType<typeof noise>
type Secured = Awaited<ReturnType<ReturnType<Noise>['secureOutbound']>>

/** This is the part of `LengthPrefixedDecoder` that is patched. */
interface Decoder {
  /** @throws RangeError if the bytes are too few for a length: the reader then waits for more */
  lengthDecoder: (bytes: { readonly byteLength: number; get(at: number): number }) => number
}

/** Every message has its length in front, in two bytes, big-endian. */
const lengthBytes = 2
/** No message is this long, so the reader waits for more bytes. */
const incompleteLength = 1 << 16

/** Smaller messages are left to the library's own cipher, which is faster for them. */
const largeBytes = 1_200
/** Each direction of a connection has its own key, which is found here by its bytes. */
const imported = new WeakMap<Uint8Array, KeyObject>()

/** Returns the imported key in place of its bytes. The library passes it on to `node:crypto`, which takes both. */
function keyOf(bytes: Uint8Array): Uint8Array {
  return imported.getOrInsertComputed(bytes, () => createSecretKey(bytes)) as unknown as Uint8Array
}

const crypto: typeof defaultCrypto = {
  ...defaultCrypto,
  chaCha20Poly1305Encrypt: (data, nonce, more, key) =>
    data.byteLength < largeBytes
      ? defaultCrypto.chaCha20Poly1305Encrypt(data, nonce, more, key)
      : nodeCrypto.chaCha20Poly1305Encrypt(data, nonce, more, keyOf(key)),
  chaCha20Poly1305Decrypt: (data, nonce, more, key, target) =>
    data.byteLength < largeBytes
      ? defaultCrypto.chaCha20Poly1305Decrypt(data, nonce, more, key, target)
      : nodeCrypto.chaCha20Poly1305Decrypt(data, nonce, more, keyOf(key))
}

export function patchedNoise(): Noise {
  return components => {
    const encrypter = noise({ crypto })(components)
    const secureInbound = encrypter.secureInbound.bind(encrypter)
    const secureOutbound = encrypter.secureOutbound.bind(encrypter)
    return Object.assign(encrypter, {
      secureInbound: async (...args: Parameters<typeof secureInbound>) => patchDecoder(await secureInbound(...args)),
      secureOutbound: async (...args: Parameters<typeof secureOutbound>) => patchDecoder(await secureOutbound(...args))
    })
  }
}

function patchDecoder(secured: Secured): Secured {
  // The decoder is a private member of the library's `EncryptedMessageStream`.
  const { decoder } = secured.connection as unknown as { readonly decoder: Decoder }
  decoder.lengthDecoder = bytes => (bytes.byteLength < lengthBytes ? incompleteLength : (bytes.get(0) << 8) | bytes.get(1))
  return secured
}
