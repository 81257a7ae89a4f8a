/**
 * Many pins packed into one buffer, each with CID, kind and name, for `pin/ls`. An object for each pin would cost more than reading and
 * sending it.
 *
 * Format of a pin: 1 byte of flags, 2 bytes for the length of the CID, the CID; if it has a name, 4 bytes for the length of the name, and
 * the name in UTF-8. Numbers are big-endian.
 */
import { isShared } from '../pin-requests.ts'
import { utf8Text } from '../text/bytes.ts'
import { cidBytes, cidFromBytes } from '../text/codec.ts'
import type { Brand, Cid, Pin } from '../types.ts'

/** One or more pins. Shared, so it must not be changed. */
export type PinPage = Brand<Uint8Array, 'PinPage'>

/** A pin without its CID. */
export interface PinOutline {
  readonly isDirect: boolean
  /** Whether the type is `pin`, which is the type of all pins that users make. */
  readonly isPlain: boolean
  /** Whether it may have several requests, and so other names. */
  readonly isShared: boolean
  /** UTF-8. */
  readonly name: Uint8Array
}

const direct = 1
const named = 2
const other = 4
const shared = 8
const headBytes = 3
const nothing = new Uint8Array()
const text = new TextEncoder()
/** Approximate size of a page, which has a few hundred pins. */
export const pageBytes = 16 << 10

export function outlineOf(pin: Pick<Pin, 'mode' | 'type' | 'name' | 'metadata'>): PinOutline {
  const { mode, type, name } = pin
  return { isDirect: mode === 'direct', isPlain: type === 'pin', isShared: isShared(pin), name: name === '' ? nothing : text.encode(name) }
}

/** Iterates over a page without allocating. Its properties describe the current pin. */
export class PinCursor implements Omit<PinOutline, 'name'> {
  readonly page: PinPage
  isDirect = false
  isPlain = false
  isShared = false
  /** Offsets of the current pin and its parts. */
  start = 0
  cidStart = 0
  cidEnd = 0
  nameStart = 0
  nameEnd = 0

  constructor(page: PinPage) {
    this.page = page
  }

  /** Advances to the next pin; call it before reading the first. @returns whether there is one */
  next(): boolean {
    const { page, nameEnd: at } = this
    if (at >= page.length) return false
    const flags = page[at] ?? 0
    this.start = at
    this.isDirect = (flags & direct) !== 0
    this.isPlain = (flags & other) === 0
    this.isShared = (flags & shared) !== 0
    this.cidStart = at + headBytes
    this.cidEnd = this.cidStart + ((page[at + 1] ?? 0) << 8) + (page[at + 2] ?? 0)
    this.nameStart = this.cidEnd
    this.nameEnd = this.cidEnd
    if ((flags & named) !== 0) {
      this.nameStart += 4
      this.nameEnd = this.nameStart + new DataView(page.buffer, page.byteOffset + this.cidEnd, 4).getUint32(0)
    }
    return true
  }

  get cid(): Cid {
    return cidFromBytes(this.page.subarray(this.cidStart, this.cidEnd))
  }

  get name(): string {
    const { page, nameStart, nameEnd } = this
    return nameStart === nameEnd ? '' : utf8Text(page.subarray(nameStart, nameEnd))
  }

  hasInName(part: string): boolean {
    return part === '' || this.name.includes(part)
  }

  /** Compares the bytes of the current CID with `cid`. @returns less than 0 if the current one is smaller, 0 if they are equal */
  compare(cid: Uint8Array): number {
    const { page, cidStart } = this
    const length = this.cidEnd - cidStart
    const both = Math.min(length, cid.length)
    for (let at = 0; at < both; at++) {
      const difference = (page[cidStart + at] ?? 0) - (cid[at] ?? 0)
      if (difference !== 0) return difference
    }
    return length - cid.length
  }
}

export class PageWriter {
  #buffer = new Uint8Array(pageBytes + 1_024)
  #length = 0

  get isEmpty(): boolean {
    return this.#length === 0
  }

  /** Whether the page has its full size. */
  get isFull(): boolean {
    return this.#length >= pageBytes
  }

  /** Adds a pin. @param bytes end with its CID @param start where the CID begins */
  add(bytes: Uint8Array, start: number, { isDirect, isPlain, isShared, name }: PinOutline): void {
    const cidLength = bytes.length - start
    if (cidLength > 0xffff) throw new Error(`a CID of ${cidLength} bytes is none`)
    const isNamed = name.length > 0
    const end = this.#length + headBytes + cidLength + (isNamed ? 4 + name.length : 0)
    if (end > this.#buffer.length) this.#grow(end)
    const buffer = this.#buffer
    let at = this.#length
    buffer[at++] = (isDirect ? direct : 0) | (isNamed ? named : 0) | (isPlain ? 0 : other) | (isShared ? shared : 0)
    buffer[at++] = cidLength >> 8
    buffer[at++] = cidLength
    for (let from = start; from < bytes.length; from++) buffer[at++] = bytes[from] ?? 0
    if (isNamed) {
      new DataView(buffer.buffer, buffer.byteOffset + at, 4).setUint32(0, name.length)
      buffer.set(name, at + 4)
    }
    this.#length = end
  }

  /** Copies pins from another page: those between the offsets `start` and `end`. */
  copy(page: PinPage, start: number, end: number): void {
    const length = this.#length + end - start
    if (length > this.#buffer.length) this.#grow(length)
    this.#buffer.set(page.subarray(start, end), this.#length)
    this.#length = length
  }

  /** Returns the page, and starts a new one. Must not be called while the page is empty. */
  take(): PinPage {
    const page = this.#buffer.slice(0, this.#length) as PinPage // only `add` and `copy` write these bytes
    this.#length = 0
    return page
  }

  #grow(bytes: number): void {
    const buffer = new Uint8Array(2 * bytes)
    buffer.set(this.#buffer.subarray(0, this.#length))
    this.#buffer = buffer
  }
}

export async function* pagesOf(pins: AsyncIterable<Pin>): AsyncGenerator<PinPage, void, undefined> {
  const writer = new PageWriter()
  for await (const pin of pins) {
    writer.add(cidBytes(pin.cid), 0, outlineOf(pin))
    if (writer.isFull) yield writer.take()
  }
  if (!writer.isEmpty) yield writer.take()
}
