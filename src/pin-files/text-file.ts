/**
 * Lines of a text file in UTF-8 or UTF-16, with or without a byte-order mark, also compressed by gzip. Files that are not text are refused
 * with the reason.
 */
import { isUtf8 } from 'node:buffer'
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { type ClusterError, invalid } from '../errors.ts'
import { GrowingBytes } from '../runtime/growing-bytes.ts'
import { lineBytesMax } from './lines.ts'

/** Several lines at a time, because each step of a generator costs as much as a line. */
interface LineGroup {
  readonly lines: readonly string[]
  readonly first: number
  /** The group is a piece of one line, which continues in the next group. */
  readonly isPiece?: boolean
  /** Numbers of the lines that are not UTF-8, with {@link LineOptions.isTolerant}. Their text is garbled. */
  readonly undecodable?: ReadonlySet<number>
}

interface LineOptions {
  /** In a JSON file, whose one line can be as long as the file, yields lines of more than 1 MiB in pieces that end with a comma. */
  readonly inPieces?: boolean
  /** Reports lines that are not UTF-8 in `undecodable`, instead of throwing. */
  readonly isTolerant?: boolean
}

/** Observations about the file, filled in while it is read. */
interface TextNotes {
  /** Whether the file is UTF-8 without a byte-order mark, and not compressed. */
  isPlain: boolean
}

const lineFeed = 10
const comma = 44
const pieceBytes = 1 << 20
/** Bytes that are needed to recognise the encoding. */
const headBytes = 4
const gzip = [0x1f, 0x8b]
const otherFormats: readonly (readonly [start: readonly number[], problem: string])[] = [
  [[0x50, 0x4b, 3, 4], 'the file is a zip archive or a workbook: unpack it, or have the spreadsheet save the table as CSV'],
  [[0x28, 0xb5, 0x2f, 0xfd], 'the file is compressed by zstd: unpack it first'],
  [[0xfd, 0x37, 0x7a, 0x58], 'the file is compressed by xz: unpack it first'],
  [[0x42, 0x5a, 0x68], 'the file is compressed by bzip2: unpack it first']
]

/** @throws ClusterError `invalid` with the line number */
export async function* textLines(
  bytes: AsyncIterable<Uint8Array>,
  notes: TextNotes,
  { inPieces = false, isTolerant = false }: LineOptions = {}
): AsyncGenerator<LineGroup, void, undefined> {
  const rest = new GrowingBytes()
  let first = 1
  let isJson: boolean | undefined
  const groupOf = (end: Uint8Array): LineGroup => {
    const group = decoded(Buffer.concat([rest.take(), end]), first)
    const [line] = group.undecodable ?? []
    if (line !== undefined && !isTolerant) throw notUtf8(line)
    return group
  }
  for await (const chunk of asUtf8(unpacked(bytes, notes), notes)) {
    const end = chunk.lastIndexOf(lineFeed) + 1
    if (end > 0) {
      const group = groupOf(chunk.subarray(0, end - 1))
      yield group
      first += group.lines.length
    }
    const tail = chunk.subarray(end)
    isJson ??= /^\s*[[{]/.test(Buffer.from(chunk.subarray(0, 1_000)).toString('latin1'))
    const cut = inPieces && isJson && rest.length + tail.length > pieceBytes ? tail.lastIndexOf(comma) + 1 : 0
    if (cut > 0) yield { ...groupOf(tail.subarray(0, cut)), isPiece: true }
    rest.add(tail.subarray(cut))
    if (rest.length > lineBytesMax) throw invalid(`line ${first} is longer than ${lineBytesMax >> 20} MiB`)
  }
  yield groupOf(new Uint8Array())
}

/** The text of a small file, without its byte-order mark. */
export function textOfFile(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes).encoding).decode(bytes)
}

/** Decodes whole lines, so that no character is cut. */
function decoded(block: Buffer, first: number): LineGroup {
  const lines = block.toString('utf8').split('\n')
  if (isUtf8(block)) return { lines, first }
  const undecodable = new Set<number>()
  for (let at = 0, end = 0, line = first; end !== -1; at = end + 1, line++) {
    end = block.indexOf(lineFeed, at)
    if (!isUtf8(block.subarray(at, end === -1 ? undefined : end))) undecodable.add(line)
  }
  return { lines, first, undecodable }
}

export function notUtf8(line: number): ClusterError {
  return invalid(`line ${line} is not UTF-8: an editor has saved the file in another encoding, such as ANSI. Save it as UTF-8`)
}

/** The same bytes, with at least `headBytes` in the first chunk if the file is that long. */
async function* withHead(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  let head: Uint8Array | undefined = new Uint8Array()
  for await (const chunk of bytes) {
    if (head !== undefined) head = Buffer.concat([head, chunk])
    if (head === undefined) yield chunk
    else if (head.length >= headBytes) {
      yield head
      head = undefined
    }
  }
  if (head !== undefined) yield head
}

async function* unpacked(bytes: AsyncIterable<Uint8Array>, notes: TextNotes): AsyncGenerator<Uint8Array, void, undefined> {
  let isFirst = true
  const chunks = withHead(bytes)
  for await (const chunk of chunks) {
    const starts = (start: readonly number[]) => start.every((byte, index) => chunk[index] === byte)
    if (isFirst) {
      const other = otherFormats.find(([start]) => starts(start))
      if (other !== undefined) throw invalid(other[1])
      if (starts(gzip)) {
        notes.isPlain = false
        return yield* unpacked(gunzipped(chunk, chunks), notes)
      }
    }
    isFirst = false
    yield chunk
  }
}

async function* gunzipped(head: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  const all = async function* () {
    yield head
    yield* rest
  }
  // An error of the source is also thrown by the returned stream.
  const unzip = pipeline(all(), createGunzip(), () => {})
  try {
    for await (const chunk of unzip) yield chunk
  } catch (error) {
    if (!String((error as NodeJS.ErrnoException).code).startsWith('Z_')) throw error
    throw invalid('the file is compressed by gzip, and cut off or damaged: make it again', error)
  }
}

async function* asUtf8(bytes: AsyncIterable<Uint8Array>, notes: TextNotes): AsyncGenerator<Uint8Array, void, undefined> {
  let decoder: InstanceType<typeof TextDecoder> | undefined
  let isFirst = true
  for await (const chunk of withHead(bytes)) {
    let tail = chunk
    if (isFirst) {
      const { encoding, bomBytes } = encodingOf(chunk)
      notes.isPlain &&= encoding === 'utf-8' && bomBytes === 0
      if (encoding !== 'utf-8') decoder = new TextDecoder(encoding, { fatal: true })
      tail = chunk.subarray(bomBytes)
      isFirst = false
    }
    yield decoder === undefined ? tail : converted(decoder, tail)
  }
  if (decoder !== undefined) yield converted(decoder)
}

function converted(decoder: InstanceType<typeof TextDecoder>, bytes?: Uint8Array): Uint8Array {
  try {
    return Buffer.from(bytes === undefined ? decoder.decode() : decoder.decode(bytes, { stream: true }))
  } catch (error) {
    throw invalid('the file begins as UTF-16, but goes on as something else: save it as UTF-8', error)
  }
}

/** Recognises the encoding by the byte-order mark. Without one, every other byte of UTF-16 text with JSON or CIDs is zero. */
function encodingOf([a, b, c]: Uint8Array): { readonly encoding: 'utf-8' | 'utf-16le' | 'utf-16be'; readonly bomBytes: number } {
  if (a === 0xef && b === 0xbb && c === 0xbf) return { encoding: 'utf-8', bomBytes: 3 }
  if (a === 0xff && b === 0xfe) return { encoding: 'utf-16le', bomBytes: 2 }
  if (a === 0xfe && b === 0xff) return { encoding: 'utf-16be', bomBytes: 2 }
  if (a !== 0 && b === 0) return { encoding: 'utf-16le', bomBytes: 0 }
  if (a === 0 && b !== 0 && b !== undefined) return { encoding: 'utf-16be', bomBytes: 0 }
  return { encoding: 'utf-8', bomBytes: 0 }
}
