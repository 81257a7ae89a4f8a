/** Building blocks of rows and messages: 64-bit integers, and an allocator for small buffers. */

// Two 32-bit halves: a third of the time that a BigInt takes.
const half = 2 ** 32

/** Writes a whole number below 2^53 as 8 bytes, big-endian. */
export function writeNumber(bytes: Buffer, number: number, at: number): void {
  bytes.writeUInt32BE(Math.floor(number / half), at)
  bytes.writeUInt32BE(number % half, at + 4)
}

/** @throws Error for 2^53 and more */
export function readNumber(bytes: Uint8Array, at: number): number {
  const number = readHalf(bytes, at) * half + readHalf(bytes, at + 4)
  if (!Number.isSafeInteger(number)) throw new Error('a number is beyond 2^53')
  return number
}

function readHalf(bytes: Uint8Array, at: number): number {
  return (((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)) >>> 0
}

/**
 * Small buffers share blocks of this size. Log entries live long and are freed in order, so a block is free soon after its first entry.
 * Node's buffer pool would not do: its blocks also hold short-lived buffers, which the entries would keep alive.
 */
const blockBytes = 64 << 10
/** Larger buffers get memory of their own, so little of a block is left unused. */
const sharedMax = blockBytes / 16

let block = Buffer.alloc(0)
let used = 0

/** @returns `length` uninitialized bytes */
export function allocateBytes(length: number): Buffer {
  if (length > sharedMax) return Buffer.allocUnsafeSlow(length)
  if (used + length > block.length) {
    block = Buffer.allocUnsafeSlow(blockBytes)
    used = 0
  }
  used += length
  return block.subarray(used - length, used)
}

/** A copy for the log. Received bytes lie in Node's buffer pool, where an entry of 200 bytes could keep 64 KiB alive. */
export function copyForLog(bytes: Uint8Array): Buffer {
  const copy = allocateBytes(bytes.length)
  copy.set(bytes)
  return copy
}
