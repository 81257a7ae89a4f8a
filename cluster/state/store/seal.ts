/** Rows with a checksum of their own. */
import { crc32 } from 'node:zlib'
import { decode, encode } from 'cborg'

/** Encodes `value` as a row with its checksum in front: the store may not notice a bit that flipped on the disk. */
export function seal(value: unknown): Uint8Array {
  const data = encode(value)
  const row = Buffer.allocUnsafe(4 + data.length)
  row.writeUInt32BE(crc32(data), 0)
  row.set(data, 4)
  return row
}

/** @throws Error if the checksum is wrong */
export function unseal(row: Uint8Array): unknown {
  const data = row.subarray(4)
  const isIntact = row.length > 4 && new DataView(row.buffer, row.byteOffset, 4).getUint32(0) === crc32(data)
  if (!isIntact) throw new Error('a row has a wrong checksum')
  return decode(data)
}
