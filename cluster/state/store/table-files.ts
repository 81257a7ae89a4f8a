/**
 * Verifies the block checksums of the tables of LevelDB and RocksDB, for which their bindings have no option. This finds what a scan of the
 * state cannot: a damaged index or filter, which hides a row from point reads only, and damaged rows outside the state.
 *
 * @see https://github.com/google/leveldb/blob/main/doc/table_format.md
 * @see RocksDB 6.17, `table/format.cc` and `table/block_based/block_builder.cc`
 */
import { join } from 'node:path'
import { varint } from 'multiformats'
import { tryParse } from '../../../src/errors.ts'
import { readBytesIfExists } from '../../../src/runtime/files.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import { StoreDamage } from './damage.ts'

interface TableFormat {
  readonly extension: string
  readonly magic: bigint
  readonly footerBytes: number
  /** Where the two block handles begin in the footer. */
  readonly handlesAt: number
  /** Whether the index of the rows has the length of each value. */
  readonly hasValueLengths: boolean
}

const formats = {
  leveldb: { extension: 'ldb', magic: 0xdb4775248b80fb57n, footerBytes: 48, handlesAt: 0, hasValueLengths: true },
  /** Format version 4 with CRC-32C, which the binding has no option to change. */
  rocksdb: { extension: 'sst', magic: 0x88e241b785f4cff7n, footerBytes: 53, handlesAt: 1, hasValueLengths: false }
} as const satisfies Record<string, TableFormat>

/** Where a block is in its file. A byte for the compression and a checksum follow it. */
interface BlockHandle {
  readonly start: number
  readonly end: number
}

const trailerBytes = 5
const snappyCompression = 1
const crcMaskDelta = 0xa282ead8
const castagnoli = 0x82f63b78
/** Four tables of 256 entries: the effect of a byte that is followed by none to three others ("slicing-by-4"). */
const crcTables = Int32Array.from({ length: 4 * 256 }, (_, entry) => {
  let crc = entry & 0xff
  for (let bit = 0; bit < 8 * (1 + (entry >> 8)); bit++) crc = crc & 1 ? (crc >>> 1) ^ castagnoli : crc >>> 1
  return crc
})

/**
 * Verifies one file in each step.
 *
 * @param listing has a line ` NUMBER:BYTES[KEYS]` for each table in use. Other files in the folder may be half written
 * @throws StoreDamage
 */
export async function* verifyTables(engine: keyof typeof formats, folder: string, listing: string): AsyncIterable<void> {
  const format = formats[engine]
  const slicer = new TimeSlicer()
  for (const [, number = ''] of listing.matchAll(/^ (\d+):/gm)) {
    const name = `${number.padStart(6, '0')}.${format.extension}`
    // A compaction may have deleted it meanwhile.
    const file = await readBytesIfExists(join(folder, name))
    if (file !== undefined && !(await isTableIntact(file, slicer, format))) throw new StoreDamage(`the file ${name} has a wrong checksum`)
    yield
  }
}

export async function isTableIntact(file: Buffer, slicer: TimeSlicer, format: TableFormat = formats.leveldb): Promise<boolean> {
  const { magic, footerBytes, handlesAt, hasValueLengths } = format
  if (file.length < footerBytes || file.readBigUInt64LE(file.length - 8) !== magic) return false
  const blocks = file.subarray(0, -footerBytes)
  const footer = new Reader(file.subarray(blocks.length + handlesAt))
  // The first index lists the filter, and the second one the blocks of rows.
  for (const hasLengths of [true, hasValueLengths]) {
    // The footer has no checksum, so its damage may show as an invalid varint.
    const index = tryParse(() => footer.handle())
    if (index === undefined || !isBlockIntact(blocks, index)) return false
    const stored = blocks.subarray(index.start, index.end)
    for (const block of handlesIn(blocks[index.end] === snappyCompression ? uncompress(stored) : stored, { hasLengths })) {
      if (slicer.isOver) await slicer.next()
      if (!isBlockIntact(blocks, block)) return false
    }
  }
  return true
}

function isBlockIntact(file: Buffer, { start, end }: BlockHandle): boolean {
  if (end + trailerBytes > file.length) return false
  const crc = crc32c(new DataView(file.buffer, file.byteOffset + start, end + 1 - start))
  const rotated = (crc >>> 15) | (crc << 17)
  return (rotated + crcMaskDelta) >>> 0 === file.readUInt32LE(end + 1)
}

function crc32c(bytes: DataView): number {
  const { byteLength } = bytes
  let crc = -1
  let at = 0
  for (; at + 4 <= byteLength; at += 4) {
    crc ^= bytes.getInt32(at, true)
    crc = effectOf(crc, 3) ^ effectOf(crc >>> 8, 2) ^ effectOf(crc >>> 16, 1) ^ effectOf(crc >>> 24, 0)
  }
  for (; at < byteLength; at++) crc = effectOf(crc ^ bytes.getUint8(at), 0) ^ (crc >>> 8)
  return ~crc
}

function effectOf(lowByte: number, bytesAfter: number): number {
  return crcTables[(bytesAfter << 8) | (lowByte & 0xff)] ?? 0
}

function* handlesIn(index: Buffer, { hasLengths }: { readonly hasLengths: boolean }): Iterable<BlockHandle> {
  const restarts = index.readUInt32LE(index.length - 4)
  const entries = new Reader(index.subarray(0, -4 * (restarts + 1)))
  while (!entries.isDone) {
    const [_sharedBytes, keyBytes] = [entries.varint(), entries.varint()]
    // Each value is one handle, which shows its own end.
    if (hasLengths) entries.varint()
    entries.bytes(keyBytes)
    yield entries.handle()
  }
}

/** @see https://github.com/google/snappy/blob/main/format_description.txt */
function uncompress(compressed: Buffer): Buffer {
  const input = new Reader(compressed)
  const output = Buffer.alloc(input.varint())
  for (let at = 0; !input.isDone;) {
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
    const [value, length] = varint.decode(this.#bytes, this.#at)
    this.#at += length
    return value
  }

  handle(): BlockHandle {
    const start = this.varint()
    return { start, end: start + this.varint() }
  }
}
