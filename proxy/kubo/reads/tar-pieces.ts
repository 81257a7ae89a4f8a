/**
 * Divides the TAR archive of `get` into what is the same at every Kubo, and what is not. Kubo dates an entry without a stored time with
 * the current one, in its header and in a PAX record whose length varies (boxo, `files/tarwriter.go`).
 */
import type { Piece, Splitter } from '../../http/continued-read.ts'

const recordBytes = 512
/** Offsets in a header. The checksum follows the time, and depends on it. */
const field = { size: 124, time: 136, type: 156 } as const
const paxType = 'x'.charCodeAt(0)
/** Go writes no longer PAX records. */
const paxBytesMax = 1 << 20

export class TarPieces implements Splitter {
  /** The beginning of the headers of an entry, which become a piece only when they are complete. */
  #held: Buffer = Buffer.alloc(0)
  /** Of the current entry, with its padding. */
  #dataBytesLeft = 0

  read(chunk: Buffer): Piece[] {
    const pieces: Piece[] = []
    let rest = this.#held.length === 0 ? chunk : Buffer.concat([this.#held, chunk])
    while (rest.length > 0) {
      const piece = this.#dataBytesLeft > 0 ? this.#data(rest) : this.#headers(rest)
      if (piece === undefined) break
      pieces.push(piece)
      rest = rest.subarray(piece.bytes.length)
    }
    // The memory of the chunk is used again once its pieces are sent.
    this.#held = Buffer.from(rest)
    return pieces
  }

  /** Whether the archive so far ends inside the headers of an entry. */
  get isHolding(): boolean {
    return this.#held.length > 0
  }

  #data(rest: Buffer): Piece {
    const bytes = rest.subarray(0, Math.min(rest.length, this.#dataBytesLeft))
    this.#dataBytesLeft -= bytes.length
    return { bytes, identity: bytes }
  }

  /** @returns `undefined` if `rest` ends inside the headers */
  #headers(rest: Buffer): Piece | undefined {
    if (rest.length < recordBytes) return undefined
    const paxBytes = rest[field.type] === paxType ? sizeIn(rest) : undefined
    if (paxBytes !== undefined && paxBytes > paxBytesMax) return this.#restAsData(rest)
    const headerAt = paxBytes === undefined ? 0 : recordBytes + padded(paxBytes)
    if (rest.length < headerAt + recordBytes) return undefined
    const header = rest.subarray(headerAt, headerAt + recordBytes)
    const records = paxRecordsIn(rest.toString('latin1', recordBytes, recordBytes + (paxBytes ?? 0)))
    const paxSize = records.find(record => record.startsWith('size='))
    const dataBytes = paxSize === undefined ? sizeIn(header) : Number(paxSize.slice('size='.length))
    if (dataBytes === undefined || !(dataBytes >= 0)) return this.#restAsData(rest)
    this.#dataBytesLeft = padded(dataBytes)
    const timeless = Buffer.from(records.filter(record => !record.startsWith('mtime=')).join(''), 'latin1')
    const identity = Buffer.concat([timeless, header.subarray(0, field.time), header.subarray(field.type)])
    return { bytes: rest.subarray(0, headerAt + recordBytes), identity }
  }

  /** For the zeros that end an archive, and for a layout that is not known here. All further bytes must then be equal at both Kubos. */
  #restAsData(rest: Buffer): Piece {
    this.#dataBytesLeft = Number.POSITIVE_INFINITY
    return this.#data(rest)
  }
}

function sizeIn(header: Buffer): number | undefined {
  const [, digits] = /^([0-7]{11})\0$/.exec(header.toString('latin1', field.size, field.time)) ?? []
  return digits === undefined ? undefined : Number.parseInt(digits, 8)
}

function padded(bytes: number): number {
  return Math.ceil(bytes / recordBytes) * recordBytes
}

/** A record is `LENGTH KEY=VALUE\n`, and its value may have line breaks. @returns each without its length */
function paxRecordsIn(text: string): string[] {
  const records: string[] = []
  for (let at = 0; at < text.length;) {
    const keyAt = text.indexOf(' ', at) + 1
    const end = at + Number(text.slice(at, keyAt))
    if (!(end > keyAt && keyAt > at)) return [...records, text.slice(at)]
    records.push(text.slice(keyAt, end))
    at = end
  }
  return records
}
