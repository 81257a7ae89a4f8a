/** Bytes as text, also in browsers, which have no `Buffer`. In Node.js, `Buffer` is several times faster than `TextDecoder`. */

const { Buffer: node } = globalThis as { readonly Buffer?: typeof Buffer }

/** A scratch buffer for {@link asciiText}. In Node.js it comes from the pool of `Buffer`. */
export const asciiBuffer: (length: number) => Uint8Array =
  node === undefined ? length => new Uint8Array(length) : length => node.allocUnsafe(length)

/** The first `end` bytes as text. */
export const asciiText: (bytes: Uint8Array, end: number) => string =
  node === undefined
    ? (bytes, end) => utf8Decoder.decode(bytes.subarray(0, end))
    : (bytes, end) => (bytes as Buffer).toString('latin1', 0, end) // made by `asciiBuffer`

export const utf8Text: (bytes: Uint8Array) => string =
  node === undefined
    ? bytes => utf8Decoder.decode(bytes)
    : bytes => node.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8')

const utf8Decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const utf8Encoder = new TextEncoder()

export function utf8Bytes(text: string): Uint8Array {
  return utf8Encoder.encode(text)
}

/** Each character as one byte, its code. */
export function latin1Bytes(text: string): Uint8Array {
  return Uint8Array.from(text, char => char.charCodeAt(0))
}
