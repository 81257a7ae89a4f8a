/** Lines of `pin/ls`, written as bytes from the bytes of a page. A CID becomes a string only if it needs another base or has a name to show. */

import { PinCursor, type PinPage } from '../../../src/api/pin-page.ts'
import { textLength, writeText } from '../../../src/text/base32.ts'
import { isCidV0, writeCidV0 } from '../../../src/text/base58.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import type { Format } from './call.ts'
import { type CidBase, cidText } from './cid-text.ts'
import { goJson } from './command-answer.ts'

/** The form of a line. */
export interface LineOptions {
  /** Lines are text unless this is `json`. */
  readonly format: Format
  /** A text line has only the CID. */
  readonly isQuiet: boolean
  readonly showsNames: boolean
  readonly cidBase: CidBase | null
}

export interface ListedPin {
  readonly cid: Cid
  /** `recursive`, `direct`, `indirect`, or `indirect through <root>` for an argument. */
  readonly type: string
  readonly name: string
}

/** The line of one pin, encoded. */
export function lineOf({ cid, type, name }: ListedPin, { format, isQuiet, showsNames, cidBase }: LineOptions): string {
  const shown = cidText(cid, cidBase)
  const shownName = showsNames ? name : ''
  if (format === 'json') return goJson({ Cid: shown, ...(shownName === '' ? {} : { Name: shownName }), Type: type })
  if (isQuiet) return `${shown}\n`
  return `${shown} ${type}${shownName === '' ? '' : ` ${shownName}`}\n`
}

/** Initial size of the buffer, in sizes of the page. Enough for the lines of pins without names. */
const growth = 3
/** Maximum of bytes in a line besides the CID. */
const aroundMax = 64
/** UTF-8 needs at most this many bytes for each character of a JavaScript string. */
const charBytesMax = 3

export class PinLines {
  readonly #options: LineOptions
  readonly #type: PinMode
  readonly #before: Buffer
  /** Follows the CID if there is no name to show. */
  readonly #after: Buffer
  #buffer: Buffer = Buffer.alloc(0)
  #length = 0
  /** Whether a page had pins of the other type. */
  hasSeenOthers = false

  constructor(type: PinMode, options: LineOptions) {
    this.#options = options
    this.#type = type
    const [before = '', after = ''] = lineOf({ cid: placeholder as Cid, type, name: '' }, { ...options, cidBase: null }).split(placeholder)
    this.#before = Buffer.from(before)
    this.#after = Buffer.from(after)
  }

  /** The lines of the pins in `page` that have this type and `namePart` in their name. */
  of(page: PinPage, namePart: string): Buffer {
    this.#buffer = Buffer.allocUnsafeSlow(growth * page.length)
    this.#length = 0
    const isDirect = this.#type === 'direct'
    const cursor = new PinCursor(page)
    while (cursor.next()) {
      if (!cursor.isPlain) continue
      if (cursor.isDirect !== isDirect) this.hasSeenOthers = true
      else if (cursor.hasInName(namePart)) this.#add(cursor)
    }
    return this.#buffer.subarray(0, this.#length)
  }

  #add(cursor: PinCursor): void {
    const { showsNames, cidBase } = this.#options
    const { page, cidStart, cidEnd, nameStart, nameEnd } = cursor
    if (cidBase !== null || (showsNames && nameEnd > nameStart)) {
      // Names need escapes in JSON, so these lines are written as strings.
      this.#write(lineOf({ cid: cursor.cid, type: this.#type, name: cursor.name }, this.#options))
      return
    }
    this.#reserve(aroundMax + textLength(cidEnd - cidStart))
    const buffer = this.#buffer
    let at = copyBytes(this.#before, buffer, this.#length)
    if (page[cidStart] === 1) at = writeText(buffer, at, { bytes: page, start: cidStart, end: cidEnd })
    else if (isCidV0(page, cidStart, cidEnd)) at = writeCidV0(buffer, at, { bytes: page, start: cidStart })
    else throw new Error(`the pin ${cursor.cid} has a CID of no version that is known`)
    this.#length = copyBytes(this.#after, buffer, at)
  }

  #write(line: string): void {
    this.#reserve(charBytesMax * line.length)
    this.#length += this.#buffer.write(line, this.#length)
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#buffer.length) return
    const buffer = Buffer.allocUnsafeSlow(2 * (this.#length + bytes))
    this.#buffer.copy(buffer, 0, 0, this.#length)
    this.#buffer = buffer
  }
}

/** Stands in for the CID in the template of a line. */
const placeholder = '*'

function copyBytes(from: Buffer, to: Buffer, start: number): number {
  let at = start
  // For a few bytes the loop is faster than `Buffer.copy`.
  for (let next = 0; next < from.length; next++) to[at++] = from[next] ?? 0
  return at
}
