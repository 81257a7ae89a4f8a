/** The framing of a CAR: each section begins with its length as a varint. This file also runs in browsers. */
import { varint } from 'multiformats'
import { invalid, tryParse } from '../errors.ts'
import { cidBytes } from '../text/codec.ts'
import { blockCidOf, cidLength } from './cids.ts'
import type { Block } from './types.ts'

/** Kubo imports no larger section, and Bitswap moves blocks of up to 2 MiB. */
export const sectionBytesMax = 8 << 20
/** Kubo refuses digests of more than 128 bytes, but older programs have put larger blocks into their CIDs. */
const cidBytesMax = 4_096

/** What precedes the bytes of a block in its section: the length and the CID. */
export function sectionHead({ cid, bytes }: Block): Uint8Array {
  return framed(cidBytes(cid), bytes.length)
}

/** Puts the length of a section before `start`. The section consists of `start` and `restBytes` more bytes. */
export function framed(start: Uint8Array, restBytes = 0): Uint8Array {
  const length = start.length + restBytes
  const lengthBytes = varint.encodingLength(length)
  const head = varint.encodeTo(length, new Uint8Array(lengthBytes + start.length))
  head.set(start, lengthBytes)
  return head
}

/** @throws ClusterError `invalid` */
export function blockOfSection(section: Uint8Array): Block {
  const length = tryParse(() => cidLength(section)) ?? Number.POSITIVE_INFINITY
  const cid = length <= cidBytesMax ? tryParse(() => blockCidOf(section.subarray(0, length))) : undefined
  if (cid === undefined) throw invalid('a section of the CAR does not begin with a CID')
  return { cid, bytes: section.subarray(length) }
}

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** Returns memory for a section, which need not be cleared. */
export type Allocate = (length: number) => Uint8Array

/** Splits a stream into sections. Each is copied once, so it keeps no chunk in memory. */
export class SectionReader {
  /** Bytes of the stream up to the end of the last section. */
  position = 0
  #length = 0
  #lengthBytes = 0
  #partial: Uint8Array | undefined
  #filled = 0

  readonly #allocate: Allocate

  constructor(allocate: Allocate = length => globalThis.Buffer?.allocUnsafe(length) ?? new Uint8Array(length)) {
    this.#allocate = allocate
  }

  /** Whether the stream may end here. */
  get isBetweenSections(): boolean {
    return this.#lengthBytes === 0
  }

  /** Yields the sections that the chunk completes, without their lengths. @throws ClusterError `invalid`, before memory is taken for one */
  *push(chunk: Uint8Array): Generator<Uint8Array, void, undefined> {
    for (let at = 0; at < chunk.length;) {
      if (this.#partial === undefined) {
        const byte = chunk[at++] ?? 0
        this.#length += (byte & 0x7f) * 128 ** this.#lengthBytes++
        if (this.#length > sectionBytesMax || this.#lengthBytes > 4) throw invalid('a section of the CAR is larger than 8 MiB')
        if (byte > 0x7f) continue
        if (this.#length === 0) throw invalid('a section of the CAR is empty')
        this.#partial = this.#allocate(this.#length)
      }
      const part = chunk.subarray(at, at + this.#length - this.#filled)
      this.#partial.set(part, this.#filled)
      this.#filled += part.length
      at += part.length
      if (this.#filled === this.#length) yield this.#complete(this.#partial)
    }
  }

  #complete(section: Uint8Array): Uint8Array {
    this.position += this.#lengthBytes + section.length
    this.#length = this.#lengthBytes = this.#filled = 0
    this.#partial = undefined
    return section
  }
}
