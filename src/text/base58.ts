/**
 * Writes the text of CIDs of version 0, which is base58, straight into a buffer. It computes five digits at a time. With the encoder of
 * multiformats, which computes them one by one, `pin/ls` takes three times the CPU time.
 */
import { latin1Bytes } from './bytes.ts'

const alphabet = latin1Bytes('123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz')
/** A limb holds five digits of base58. With 16 more bits, a remainder is still an exact number. */
const limb = 58 ** 5
/** The digits of 34 bytes fill this many limbs. */
const limbsMax = 10
const limbs = new Float64Array(limbsMax)
/** A CID of version 0 has two bytes of prefix and a SHA-256 hash. */
const cidV0Bytes = 34
const cidV0Length = 46

/** Whether a CID of version 0 begins at `start`. */
export function isCidV0(bytes: Uint8Array, start: number, end: number): boolean {
  return end - start === cidV0Bytes && bytes[start] === 0x12 && bytes[start + 1] === 0x20
}

/** Writes the text of a CID of version 0 that begins at `start`. @returns the end of the text */
export function writeCidV0(
  text: Uint8Array,
  from: number,
  { bytes, start }: { readonly bytes: Uint8Array; readonly start: number }
): number {
  limbs.fill(0)
  for (let next = start; next < start + cidV0Bytes; next += 2) {
    let carry = ((bytes[next] ?? 0) << 8) | (bytes[next + 1] ?? 0)
    for (let at = 0; at < limbsMax; at++) {
      const value = (limbs[at] ?? 0) * 65_536 + carry
      carry = Math.floor(value / limb)
      limbs[at] = value - carry * limb
    }
  }
  // The first byte is always 0x12, so the number of digits is constant.
  let end = from + cidV0Length
  for (let at = 0; at < limbsMax; at++) {
    let digits = limbs[at] ?? 0
    for (let digit = 0; digit < 5 && end > from; digit++) {
      const rest = Math.floor(digits / 58)
      text[--end] = alphabet[digits - rest * 58] ?? 0
      digits = rest
    }
  }
  return from + cidV0Length
}
