/**
 * Reads the roots from the header of a CAR file, version 1 or 2.
 *
 * @see https://ipld.io/specs/transport/car/
 */
import { decodeFirst } from 'cborg'
import { varint } from 'multiformats'
import { cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'

/** A file of version 2 begins with these 11 bytes. 16 bytes of flags follow, then the offset and the size of the version 1 data. */
const v2Pragma = Buffer.from('0aa16776657273696f6e02', 'hex')
const dataOffsetPosition = 27
const v2HeaderBytes = 51

/** Where a file has its data of version 1. `undefined` if `beginning` is too short to tell. */
export function dataRangeOf(beginning: Buffer): { readonly start: number; readonly end: number } | undefined {
  const compared = beginning.subarray(0, v2Pragma.length)
  if (!compared.equals(v2Pragma.subarray(0, compared.length))) return { start: 0, end: Number.POSITIVE_INFINITY }
  if (beginning.length < v2HeaderBytes) return undefined
  const start = Number(beginning.readBigUInt64LE(dataOffsetPosition))
  return { start, end: start + Number(beginning.readBigUInt64LE(dataOffsetPosition + 8)) }
}

/**
 * @param beginning the first bytes of the file
 * @returns `undefined` if it is not a CAR file, or its header is longer than `beginning`
 */
export function archiveRoots(beginning: Buffer): readonly Cid[] | undefined {
  try {
    const header = beginning.subarray(dataRangeOf(beginning)?.start ?? beginning.length)
    const [_length, lengthBytes] = varint.decode(header)
    // In CBOR a CID has tag 42 and begins with a zero byte.
    const tags = { 42: (read: () => unknown) => cidFromBytes((read() as Uint8Array).subarray(1)) }
    const [{ roots }] = decodeFirst(header.subarray(lengthBytes), { tags }) as [{ roots?: unknown }, Uint8Array]
    return Array.isArray(roots) && roots.every(root => typeof root === 'string') ? (roots as Cid[]) : undefined
  } catch {
    return undefined
  }
}
