/**
 * Verifies the block checksums of a LevelDB table, for which `classic-level` has no option. This finds what a scan of the state cannot: a
 * damaged index or filter, which hides a row from point reads only, and damaged rows outside the state.
 *
 * @see https://github.com/google/leveldb/blob/main/doc/table_format.md
 */
import type { TimeSlicer } from '../../src/runtime/time-slicer.ts'

/** Where a block is in its file. A byte for the compression and a checksum follow it. */
interface BlockHandle {
  readonly start: number
  readonly end: number
}

const footerBytes = 48
const magic = 0xdb4775248b80fb57n
const snappyCompression = 1
const crcMaskDelta = 0xa282ead8
const castagnoli = 0x82f63b78
const crcTable = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ castagnoli : crc >>> 1
  return crc
})

export async function isTableIntact(file: Buffer, slicer: TimeSlicer): Promise<boolean> {
  if (file.length < footerBytes || file.readBigUInt64LE(file.length - 8) !== magic) return false
  const footer = new Reader(file.subarray(-footerBytes))
  // The first index lists the filter, and the second one the blocks of rows.
  for (const index of [footer.handle(), footer.handle()]) {
    if (!isBlockIntact(file, index)) return false
    const stored = file.subarray(index.start, index.end)
    for (const block of handlesIn(file[index.end] === snappyCompression ? uncompress(stored) : stored)) {
      if (slicer.isOver) await slicer.next()
      if (!isBlockIntact(file, block)) return false
    }
  }
  return true
}

function isBlockIntact(file: Buffer, { start, end }: BlockHandle): boolean {
  if (end > file.length - footerBytes) return false
  let crc = -1
  for (let at = start; at <= end; at++) crc = (crcTable[(crc ^ (file[at] ?? 0)) & 0xff] ?? 0) ^ (crc >>> 8)
  const rotated = (~crc >>> 15) | (~crc << 17)
  return (rotated + crcMaskDelta) >>> 0 === file.readUInt32LE(end + 1)
}

function* handlesIn(index: Buffer): Iterable<BlockHandle> {
  const restarts = index.readUInt32LE(index.length - 4)
  const entries = new Reader(index.subarray(0, -4 * (restarts + 1)))
  while (!entries.isDone) {
    const [_sharedBytes, keyBytes, valueBytes] = [entries.varint(), entries.varint(), entries.varint()]
    entries.bytes(keyBytes)
    yield new Reader(entries.bytes(valueBytes)).handle()
  }
}

/** @see https://github.com/google/snappy/blob/main/format_description.txt */
function uncompress(compressed: Buffer): Buffer {
  const input = new Reader(compressed)
  const output = Buffer.alloc(input.varint())
  for (let at = 0; !input.isDone; ) {
    const tag = input.uint(1)
    const [kind, size] = [tag & 3, tag >> 2]
    if (kind === 0) {
      const literalBytes = 1 + (size < 60 ? size : input.uint(size - 59))
      at += input.bytes(literalBytes).copy(output, at)
      continue
    }
    const copiedBytes = kind === 1 ? 4 + (size & 7) : 1 + size
    const distance = kind === 1 ? ((size >> 3) << 8) | input.uint(1) : input.uint(kind === 2 ? 2 : 4)
    // A copy may overlap its own output, so it goes byte by byte.
    for (const end = at + copiedBytes; at < end; at++) output[at] = output[at - distance] ?? 0
  }
  return output
}

class Reader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get isDone(): boolean {
    return this.#at >= this.#bytes.length
  }

  bytes(length: number): Buffer {
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }

  uint(length: number): number {
    return this.bytes(length).readUIntLE(0, length)
  }

  varint(): number {
    const byte = this.#bytes[this.#at++] ?? 0
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * this.varint()
  }

  handle(): BlockHandle {
    const start = this.varint()
    return { start, end: start + this.varint() }
  }
}
