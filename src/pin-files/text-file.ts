/** Reads the lines of a text file in UTF-8 or UTF-16, which may be compressed by gzip. Any other file is refused with the reason. */
import { isUtf8 } from 'node:buffer'
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { type ClusterError, invalid } from '../errors.ts'
import { GrowingBytes } from '../runtime/growing-bytes.ts'
import { encodingOf, type TextEncoding } from '../text/encoding.ts'
import { lineBytesMax } from './lines.ts'

/** Lines are passed on in groups, because each step of a generator costs as much as a line. */
interface LineGroup {
  readonly lines: readonly string[]
  readonly first: number
  /** The group is a piece of one line, which continues in the next group. */
  readonly isPiece?: boolean
  /** With {@link LineOptions.isTolerant}, these are the numbers of the lines that are not UTF-8. Their text is garbled. */
  readonly undecodable?: ReadonlySet<number>
}

interface LineOptions {
  /** In a JSON file, whose one line can be as long as the file, yields lines of more than 1 MiB in pieces that end with a comma. */
  readonly inPieces?: boolean
  /** Reports lines that are not UTF-8 in `undecodable`, instead of throwing. */
  readonly isTolerant?: boolean
}

/** These notes are filled in while the file is read. */
interface TextNotes {
  /** Whether the file is UTF-8 without a byte-order mark, and not compressed. */
  isPlain: boolean
}

const lineFeed = 10
const comma = 44
const pieceBytes = 1 << 20
/** This many bytes at the start of a file show its encoding or its format. */
const headBytes = 4
const gzipMark = '1f8b'
const zipMark = '504b0304'
const utf8Mark = 'efbbbf'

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
  for await (const chunk of asUtf8(bytes, notes)) {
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
  // A binary file, such as an archive of zstd or xz, already fails in its first line.
  const ifBinary = line === 1 ? ', or unpack it if it is an archive' : ''
  return invalid(`line ${line} is not UTF-8: an editor has saved the file in another encoding, such as ANSI. Save it as UTF-8${ifBinary}`)
}

/** Unpacks the file, and converts it to UTF-8 without a byte-order mark. */
async function* asUtf8(bytes: AsyncIterable<Uint8Array>, notes: TextNotes): AsyncGenerator<Uint8Array, void, undefined> {
  await using rest = withHead(bytes)
  const { value: head = new Uint8Array() } = await rest.next()
  const mark = head.subarray(0, headBytes).toHex()
  if (mark === zipMark) throw invalid('the file is a zip archive or a workbook: unpack it, or have the spreadsheet save the table as CSV')
  const isPacked = mark.startsWith(gzipMark)
  const markBytes = mark.startsWith(utf8Mark) ? 3 : 0
  // A list begins with an ASCII character, so a zero byte in it shows UTF-16 even without a byte-order mark.
  const encoding = head[0] === 0 ? 'utf-16be' : head[1] === 0 ? 'utf-16le' : encodingOf(head)
  if (isPacked || markBytes > 0 || encoding !== 'utf-8') notes.isPlain = false
  const all = prepended(head.subarray(markBytes), rest)
  if (isPacked) yield* asUtf8(gunzipped(all), notes)
  else yield* encoding === 'utf-8' ? all : converted(all, encoding)
}

/** Yields the same bytes, with at least `headBytes` in the first chunk if the file is that long. */
async function* withHead(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, undefined, undefined> {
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

async function* prepended(head: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  yield head
  yield* rest
}

async function* gunzipped(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    // The callback has nothing to do, because the returned stream also throws the errors of the source.
    yield* pipeline(bytes, createGunzip(), () => {})
  } catch (error) {
    if (!String((error as NodeJS.ErrnoException).code).startsWith('Z_')) throw error
    throw invalid('the file is compressed by gzip, and cut off or damaged: make it again', error)
  }
}

async function* converted(bytes: AsyncIterable<Uint8Array>, encoding: TextEncoding): AsyncGenerator<Uint8Array, void, undefined> {
  const decoder = new TextDecoder(encoding, { fatal: true })
  try {
    for await (const chunk of bytes) yield Buffer.from(decoder.decode(chunk, { stream: true }))
    decoder.decode()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_ENCODING_INVALID_ENCODED_DATA') throw error
    throw invalid('the file begins as UTF-16, but goes on as something else: save it as UTF-8', error)
  }
}
