/**
 * The format of a snapshot transfer. Rows travel in chunks, each with a checksum over all rows so far, so none can be missing, duplicated or
 * out of order. The rows of a chunk are packed into one byte string, because a CBOR item for each would cost more than reading and storing it.
 */

import { z } from 'zod'
import { bytes, type Decoded, endpoint, tuple, uint } from '../../net/endpoint.ts'
import type { Row } from '../../state/store/store.ts'

/** An empty `transfer` begins a new transfer. */
const chunkRequest = tuple({ transfer: z.string().max(64), number: uint })
export type ChunkRequest = Decoded<typeof chunkRequest>

/** `rows` is packed by `packRows`. `checksum` is the CRC-32 over the rows of this chunk and of all earlier ones. */
const chunk = tuple({ transfer: z.string().max(64), number: uint, isLast: z.boolean(), rows: bytes, checksum: uint })
export type Chunk = Decoded<typeof chunk>

export const chunkEndpoint = endpoint('consensus/snapshot', { request: chunkRequest, response: chunk, timeoutMs: 15_000 })

const lengthsBytes = 8

/**
 * Each row becomes the length of its key, the length of its value, 4 bytes each, then both. With the lengths, a byte that moves from key
 * to value is noticed.
 */
export function packRows(rows: readonly Row[]): Uint8Array {
  const packed = Buffer.allocUnsafe(rows.reduce((bytes, row) => bytes + packedSize(row), 0))
  let at = 0
  for (const [key, value] of rows) {
    packed.writeUInt32BE(key.length, at)
    packed.writeUInt32BE(value.length, at + 4)
    packed.set(key, at + lengthsBytes)
    packed.set(value, at + lengthsBytes + key.length)
    at += lengthsBytes + key.length + value.length
  }
  return packed
}

/** @throws Error if the bytes end within a row */
export function unpackRows(packed: Uint8Array): Row[] {
  const view = new DataView(packed.buffer, packed.byteOffset, packed.length)
  const rows: Row[] = []
  for (let at = 0; at < packed.length;) {
    const value = at + lengthsBytes + view.getUint32(at)
    const end = value + view.getUint32(at + 4)
    if (end > packed.length) throw new Error('a chunk of the state ends within a row')
    rows.push([packed.subarray(at + lengthsBytes, value), packed.subarray(value, end)])
    at = end
  }
  return rows
}

/** Bytes that a packed row takes. */
export function packedSize([key, value]: Row): number {
  return lengthsBytes + key.length + value.length
}
