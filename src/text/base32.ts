/**
 * Writes the text of CIDs of version 1, which is base32 with the prefix "b", straight into a buffer. With the encoder of multiformats, which
 * returns strings, `pin/ls` takes three times the CPU time.
 */
import { latin1Bytes } from './bytes.ts'

const codes = latin1Bytes('abcdefghijklmnopqrstuvwxyz234567')

/** Returns the length of the text of a CID of version 1. @param bytes the length of the CID */
export function textLength(bytes: number): number {
  return 1 + Math.ceil((bytes * 8) / 5)
}

/** Writes the text of a CID of version 1 into `text` at `from`, without checking the CID. @returns the end of the text */
export function writeText(
  text: Uint8Array,
  from: number,
  { bytes, start, end }: { readonly bytes: Uint8Array; readonly start: number; readonly end: number }
): number {
  let at = from
  text[at++] = 0x62
  let next = start
  // Five bytes are eight characters: two halves of twenty bits.
  for (; next + 5 <= end; next += 5) {
    const middle = bytes[next + 2] ?? 0
    const high = ((bytes[next] ?? 0) << 12) | ((bytes[next + 1] ?? 0) << 4) | (middle >> 4)
    const low = ((middle & 15) << 16) | ((bytes[next + 3] ?? 0) << 8) | (bytes[next + 4] ?? 0)
    text[at] = codes[high >> 15] ?? 0
    text[at + 1] = codes[(high >> 10) & 31] ?? 0
    text[at + 2] = codes[(high >> 5) & 31] ?? 0
    text[at + 3] = codes[high & 31] ?? 0
    text[at + 4] = codes[low >> 15] ?? 0
    text[at + 5] = codes[(low >> 10) & 31] ?? 0
    text[at + 6] = codes[(low >> 5) & 31] ?? 0
    text[at + 7] = codes[low & 31] ?? 0
    at += 8
  }
  let held = 0
  let bits = 0
  for (; next < end; next++) {
    held = ((held << 8) | (bytes[next] ?? 0)) & 0xfff
    bits += 8
    while (bits >= 5) {
      bits -= 5
      text[at++] = codes[(held >> bits) & 31] ?? 0
    }
  }
  if (bits > 0) text[at++] = codes[(held << (5 - bits)) & 31] ?? 0
  return at
}
