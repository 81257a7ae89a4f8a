/** Finds where a request or response body ends, by its length or its chunks. Chunked framing that two programs could read differently counts as broken. */
import type { Framing } from './head.ts'

/** Maximum of a chunk size line, and of all trailers together, as in Go. */
const lineBytesMax = 4_096

/** A size with more digits is parsed by {@link Body.#readLine}. */
const shortDigitsMax = 7
/** Value of a hexadecimal digit, indexed by its byte. 255 for all other bytes. */
const digits = new Uint8Array(256).fill(255)
for (const [value, digit] of [...'0123456789abcdef'].entries()) {
  digits[digit.charCodeAt(0)] = value
  digits[digit.toUpperCase().charCodeAt(0)] = value
}

function digitOf(byte: number | undefined): number {
  return byte === undefined ? 255 : (digits[byte] ?? 255)
}

/** Ends a chunked body. */
export const lastChunk = '0\r\n\r\n'
/**
 * Ends a chunked body so that its reader fails. If the connection just ended, Kubo could take the part of a file for the whole, and pin it.
 * So would Node's `fetch` with a response that has `Connection: close`. Kubo still answers with the roots that it has pinned before.
 */
export const brokenChunk = 'x\r\n'

/** Receives the content of a body, without chunk framing. */
export type Content = (bytes: Buffer) => void

/** One body, read in the pieces in which it arrives. */
export class Body {
  readonly #framing: Framing['kind']
  /** Bytes that are still to come of the current chunk, or of a body with a length. */
  #left: number
  #state: 'size' | 'data' | 'after data' | 'trailer' | 'done' | 'broken'
  #line = ''
  #trailers = ''

  constructor(framing: Framing) {
    this.#framing = framing.kind
    this.#left = framing.kind === 'length' ? framing.bytes : 0
    this.#state = framing.kind === 'chunked' ? 'size' : this.#left === 0 ? 'done' : 'data'
  }

  get isDone(): boolean {
    return this.#state === 'done'
  }

  /** The framing is invalid, so the end is unknown. What follows must not be read as a request. */
  get isBroken(): boolean {
    return this.#state === 'broken'
  }

  /** The trailer lines with their line ends; bytes as Latin-1. */
  get trailers(): string {
    return this.#trailers
  }

  /** @returns the index in `bytes` after the body, or after the invalid line, or `bytes.length` if the body goes on */
  read(bytes: Buffer, from: number, content?: Content): number {
    let at = from
    while (at < bytes.length && this.#state !== 'done' && this.#state !== 'broken') {
      if (this.#state === 'data') {
        const end = Math.min(bytes.length, at + this.#left)
        content?.(at === 0 && end === bytes.length ? bytes : bytes.subarray(at, end))
        this.#left -= end - at
        at = end
        if (this.#left === 0) this.#state = this.#framing === 'length' ? 'done' : 'after data'
      } else at = this.#line === '' ? this.#readShort(bytes, at) : this.#readLine(bytes, at)
    }
    return at
  }

  /**
   * Reads a line that is only a chunk size or only a line end, without making a string of it. Kubo sends one chunk for each value of a stream, so nearly
   * all lines are such. All others go to {@link Body.#readLine}.
   */
  #readShort(bytes: Buffer, from: number): number {
    let at = from
    let size = 0
    if (this.#state === 'size') {
      for (let digit = digitOf(bytes[at]); digit < 16 && at < from + shortDigitsMax; digit = digitOf(bytes[++at])) size = size * 16 + digit
      if (at === from) return this.#readLine(bytes, from)
    } else if (this.#state !== 'after data') return this.#readLine(bytes, from)
    if (bytes[at] !== 13 || bytes[at + 1] !== 10) return this.#readLine(bytes, from)
    this.#left = size
    if (this.#state === 'after data') this.#state = 'size'
    else this.#state = size === 0 ? 'trailer' : 'data'
    return at + 2
  }

  #readLine(bytes: Buffer, from: number): number {
    const feed = bytes.indexOf(10, from)
    const end = feed === -1 ? bytes.length : feed + 1
    this.#line = this.#line === '' ? bytes.toString('latin1', from, end) : this.#line + bytes.toString('latin1', from, end)
    if (this.#line.length + this.#trailers.length > lineBytesMax) this.#state = 'broken'
    else if (feed !== -1) {
      const line = this.#line
      this.#line = ''
      this.#state = this.#afterLine(line)
    }
    return end
  }

  #afterLine(line: string): 'size' | 'data' | 'trailer' | 'done' | 'broken' {
    // Programs disagree on lines that end with a bare line feed or contain another carriage return.
    if (line.indexOf('\r') !== line.length - 2) return 'broken'
    if (this.#state === 'after data') return line === '\r\n' ? 'size' : 'broken'
    if (this.#state === 'trailer') {
      if (line === '\r\n') return 'done'
      this.#trailers += line
      return 'trailer'
    }
    const [, size] = /^([0-9a-f]{1,13})[ \t]*(?:;.*)?\r\n$/i.exec(line) ?? []
    if (size === undefined) return 'broken'
    this.#left = Number.parseInt(size, 16)
    return this.#left === 0 ? 'trailer' : 'data'
  }
}
