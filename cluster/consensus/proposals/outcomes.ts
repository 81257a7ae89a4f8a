/**
 * The results of the operations of one session, by sequence number. They are kept in pages. A page is one row of the state, so a new
 * result rewrites only its page. The pages have plain numbers and shared results in place of an object for each operation, because these
 * live long and would burden the garbage collector.
 */
import { readNumber, writeNumber } from '../bytes.ts'

export interface Outcome {
  /** Index of the applied entry. */
  readonly index: number
  readonly result: Uint8Array
}

interface Page {
  /** By position in the page. `null`: the operation is running. */
  readonly results: (Uint8Array | null | undefined)[]
  readonly indexes: number[]
  count: number
}

const pageSize = 256
/** Bytes in front of each result: its position in the page, the index of its entry, and its length. */
const headBytes = 1 + 8 + 4

export function pageNumberOf(sequence: number): number {
  return Math.floor(sequence / pageSize)
}

export class Outcomes {
  readonly #pages = new Map<number, Page>()
  /** Outcomes below this number are forgotten. */
  #first = 0

  get(sequence: number): Outcome | 'running' | undefined {
    const page = this.#pages.get(pageNumberOf(sequence))
    const result = page?.results[sequence % pageSize]
    if (result === null) return 'running'
    return result && { index: page?.indexes[sequence % pageSize] ?? 0, result }
  }

  set(sequence: number, outcome: Outcome | 'running'): void {
    const number = pageNumberOf(sequence)
    const page = this.#pages.get(number) ?? { results: Array(pageSize).fill(undefined), indexes: Array(pageSize).fill(0), count: 0 }
    this.#pages.set(number, page)
    const offset = sequence % pageSize
    if (page.results[offset] === undefined) page.count++
    page.results[offset] = outcome === 'running' ? null : outcome.result
    page.indexes[offset] = outcome === 'running' ? 0 : outcome.index
  }

  /** Forgets the outcomes below `sequence`. None of them may be set again. @returns the pages that were changed */
  forgetBelow(sequence: number): number[] {
    const changed: number[] = []
    for (const [number, page] of this.#pages) {
      const begin = Math.max(0, this.#first - number * pageSize)
      const end = Math.min(pageSize, sequence - number * pageSize)
      const before = page.count
      for (let offset = begin; offset < end; offset++) {
        if (page.results[offset] === undefined) continue
        page.results[offset] = undefined
        page.count--
      }
      if (page.count < before) changed.push(number)
      if (page.count === 0) this.#pages.delete(number)
    }
    this.#first = sequence
    return changed
  }

  get pages(): Iterable<number> {
    return this.#pages.keys()
  }

  /** The row of a page; `undefined` if it has no results yet. */
  encode(number: number): Uint8Array | undefined {
    const { results = [], indexes = [] } = this.#pages.get(number) ?? {}
    const length = results.reduce((sum, result) => (result ? sum + headBytes + result.length : sum), 0)
    if (length === 0) return undefined
    const row = Buffer.allocUnsafe(length)
    let at = 0
    for (let offset = 0; offset < pageSize; offset++) {
      const result = results[offset]
      if (!result) continue
      row[at] = offset
      writeNumber(row, indexes[offset] ?? 0, at + 1)
      row.writeUInt32BE(result.length, at + 9)
      row.set(result, at + headBytes)
      at += headBytes + result.length
    }
    return row
  }

  /** @throws Error for bytes that are no page */
  decode(number: number, row: Uint8Array): void {
    const bytes = Buffer.from(row.buffer, row.byteOffset, row.byteLength)
    for (let at = 0; at < bytes.length;) {
      const end = at + headBytes + bytes.readUInt32BE(at + 9)
      this.set(number * pageSize + bytes.readUInt8(at), { index: readNumber(bytes, at + 1), result: bytes.subarray(at + headBytes, end) })
      at = end
    }
  }
}
