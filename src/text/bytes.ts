/** Converts between bytes and text, also in browsers, which have no `Buffer`. */

const utf8Decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const utf8Encoder = new TextEncoder()

/** A leading byte-order mark stays in the text. */
export function utf8Text(bytes: Uint8Array): string {
  return utf8Decoder.decode(bytes)
}

export function utf8Bytes(text: string): Uint8Array {
  return utf8Encoder.encode(text)
}

/** Each character becomes one byte, which is its code. */
export function latin1Bytes(text: string): Uint8Array {
  return Uint8Array.from(text, char => char.charCodeAt(0))
}
