/** Splits a multipart form into its parts as it passes, without keeping it. Kubo parses the form itself, and reports its errors. */
import { posix } from 'node:path'

export interface FormListener {
  /** Counts the bytes of the heads of parts, and those after the last part. */
  onHead?(length: number): void
  /** @param head has its bytes as Latin-1 */
  onPart(head: string): void
  /** Also called for what precedes the first part. `bytes` are valid only during the call. */
  onContent?(bytes: Buffer): void
  /** Also called for what precedes the first part. */
  onPartEnd?(): void
}

/** The rest of a longer head is not passed on. */
const headBytesMax = 16 << 10
/** The longest delimiter that RFC 2046 allows has this many bytes. */
const searchedBytesMax = 74
const lineFeed = Buffer.from('\n')

export class FormParts {
  readonly #listener: FormListener
  #delimiter: Buffer
  /** The last bytes, if they may be the beginning of a delimiter. The first delimiter has no line end before it. */
  #tail: Buffer = lineFeed
  /** The complete lines of the head that is passing, beginning with the rest of its delimiter's line. `undefined` outside a head. */
  #head: string | undefined
  #line = ''
  #hasBegun = false

  constructor(boundary: string, listener: FormListener) {
    this.#delimiter = Buffer.from(`\n--${boundary}`, 'latin1')
    this.#listener = listener
  }

  read(received: Buffer): void {
    const bytes = this.#tail.length === 0 ? received : Buffer.concat([this.#tail, received])
    this.#tail = Buffer.alloc(0)
    for (let at = 0; at < bytes.length;)
      at = this.#head === undefined ? this.#readContent(bytes, at) : this.#readHeadLine(bytes, at, this.#head)
  }

  /** @returns the position of the next byte to read */
  #readContent(bytes: Buffer, at: number): number {
    const delimiter = this.#delimiter
    const found = indexOfDelimiter(bytes, delimiter, at)
    const begun = found === -1 ? bytes.indexOf(delimiter.readUInt8(0), Math.max(at, bytes.length - delimiter.length + 1)) : found
    const end = begun === -1 ? bytes.length : begun
    this.#listener.onContent?.(bytes.subarray(at, end))
    if (found === -1) {
      this.#tail = Buffer.from(bytes.subarray(end))
      return bytes.length
    }
    this.#listener.onPartEnd?.()
    this.#head = ''
    return found + delimiter.length
  }

  /** @returns the position of the next byte to read */
  #readHeadLine(bytes: Buffer, at: number, head: string): number {
    const end = bytes.indexOf(lineFeed, at) + 1 || bytes.length
    this.#listener.onHead?.(end - at)
    const line = this.#line + bytes.toString('latin1', at, Math.min(end, at + headBytesMax - this.#line.length))
    const isWhole = bytes[end - 1] === lineFeed[0]
    this.#line = isWhole ? '' : line
    if (!isWhole) return end
    // As in Go, the line of the first delimiter decides whether a carriage return belongs to the others.
    if (!this.#hasBegun && line.endsWith('\r\n')) this.#delimiter = Buffer.concat([Buffer.from('\r'), this.#delimiter])
    this.#hasBegun = true
    // Two dashes after a delimiter close the form, so no part follows them.
    const endsHead = head !== '' && !head.startsWith('--') && /^\r?\n$/.test(line)
    this.#head = endsHead ? undefined : head + line.slice(0, headBytesMax - head.length)
    if (endsHead) this.#listener.onPart(head)
    return end
  }
}

/** The client chooses both the content and the delimiter, and Node's search for a long one can take the product of their lengths. */
function indexOfDelimiter(bytes: Buffer, delimiter: Buffer, from: number): number {
  const searched = delimiter.subarray(0, searchedBytesMax)
  let at = bytes.indexOf(searched, from)
  while (at !== -1 && !bytes.subarray(at, at + delimiter.length).equals(delimiter)) at = bytes.indexOf(searched, at + 1)
  return at
}

/** The path of a part, decoded and cleaned as by Kubo. It begins with a slash, and no other ends it. */
export function pathOfPart(head: string): string {
  const [, quoted, bare] =
    /^content-disposition:.*?;\s*filename(?:\*=[^']*'[^']*'|\s*=\s*)(?:"((?:\\.|[^"\\])*)"|([^;\s]*))/im.exec(head) ?? []
  const given = quoted ?? bare ?? ''
  const hasBrokenEscape = /%(?![0-9a-f]{2})/i.test(given)
  const decodeByte = (_: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16))
  return posix.resolve('/', hasBrokenEscape ? given : given.replaceAll('+', ' ').replace(/%(..)/g, decodeByte))
}
