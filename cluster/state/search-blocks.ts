/** The storage of the search index: one line of text for each pin, in compressed blocks. */
import { promisify } from 'node:util'
import { deflateRaw, inflateRawSync } from 'node:zlib'
import type { Pin } from '../../src/types.ts'
import type { PinChange } from './draft.ts'
import { bytesOf, factsLine, lineStart, nameLine } from './search-text.ts'

const pack = promisify<Uint8Array, Uint8Array>(deflateRaw)
/** The offset of every so many lines is stored. */
const offsetStep = 16

/** An immutable run of lines. `sign` is 1 for added pins and -1 for removed ones. */
export interface Block {
  readonly sign: 1 | -1
  readonly times: Float64Array
  readonly names: Text
  readonly facts: Text
  /** The original spelling of names that case folding changes; empty lines for the others. `null` if there is no such name. */
  readonly capitals: Text | null
}

export interface Text {
  readonly text: string
  /** The offset of every sixteenth line, so that a line is found without counting all lines before it. */
  readonly offsets: Uint32Array
}

/** Additions and removals, each in blocks of their own. */
export class Lines {
  readonly #linesMax: number
  readonly #blocks: Block[] = []
  readonly #packed: PackedText[] = []
  readonly #added = new OpenBlock(1)
  readonly #removed = new OpenBlock(-1)
  additions = 0
  removals = 0

  /** @param linesMax lines of a block */
  constructor(linesMax: number) {
    this.#linesMax = linesMax
  }

  get bytes(): number {
    return this.#packed.reduce((sum, { size }) => sum + size, 8 * (this.additions + this.removals))
  }

  change({ before, after }: PinChange): void {
    if (before !== undefined) this.#put(this.#removed, before)
    if (after !== undefined) this.#put(this.#added, after)
  }

  add(pin: Pin): void {
    this.#put(this.#added, pin)
  }

  blocks(): readonly Block[] {
    return [...this.#blocks, this.#added.block(text => text), this.#removed.block(text => text)]
  }

  #put(open: OpenBlock, pin: Pin): void {
    if (open.sign === 1) this.additions++
    else this.removals++
    if (open.add(pin) < this.#linesMax) return
    const pack = (text: Text) => {
      const packed = new PackedText(text)
      this.#packed.push(packed)
      return packed
    }
    this.#blocks.push(open.block(pack))
    open.clear()
  }
}

/** The latest lines, until they fill a block. */
class OpenBlock {
  readonly sign: 1 | -1
  #names: string[] = []
  #facts: string[] = []
  #capitals: string[] = []
  #times: number[] = []

  constructor(sign: 1 | -1) {
    this.sign = sign
  }

  /** @returns the number of lines */
  add(pin: Pin): number {
    const { name, timestamp } = pin
    const line = nameLine(name)
    const bytes = bytesOf(name)
    this.#names.push(line)
    this.#capitals.push(line.length === bytes.length + 2 && line.startsWith(bytes, 1) ? lineStart : lineStart + bytes)
    this.#facts.push(factsLine(pin))
    return this.#times.push(timestamp)
  }

  block(textOf: (text: Text) => Text): Block {
    return {
      sign: this.sign,
      times: Float64Array.from(this.#times),
      names: textOf(joined(this.#names)),
      facts: textOf(joined(this.#facts)),
      capitals: this.#capitals.every(line => line === lineStart) ? null : textOf(joined(this.#capitals))
    }
  }

  clear(): void {
    this.#names = []
    this.#facts = []
    this.#capitals = []
    this.#times = []
  }
}

/** A text that is compressed in the background, by the thread pool. */
class PackedText implements Text {
  readonly offsets: Uint32Array
  readonly #length: number
  #text: string | null
  #bytes = new Uint8Array()

  constructor({ text, offsets }: Text) {
    this.offsets = offsets
    this.#length = text.length
    this.#text = text
    pack(Buffer.from(text, 'latin1')).then(
      bytes => {
        // Copied, because the result lies in a larger buffer.
        this.#bytes = Uint8Array.from(bytes)
        this.#text = null
      },
      () => {} // It stays as it is.
    )
  }

  get size(): number {
    return this.offsets.byteLength + (this.#text === null ? this.#bytes.length : this.#length)
  }

  get text(): string {
    return this.#text ?? inflateRawSync(this.#bytes, { chunkSize: Math.max(64, this.#length + 1) }).toString('latin1')
  }
}

function joined(lines: readonly string[]): Text {
  const offsets = new Uint32Array(Math.ceil(lines.length / offsetStep))
  let start = 0
  for (const [at, line] of lines.entries()) {
    if (at % offsetStep === 0) offsets[at / offsetStep] = start
    start += line.length
  }
  return { text: lines.join(''), offsets }
}

/** The number of lines that contain `needle`. */
export function countWith({ text }: Text, needle: string): number {
  let count = 0
  for (let hit = text.indexOf(needle); hit !== -1; count++) {
    const next = text.indexOf(lineStart, hit + 1)
    hit = next === -1 ? -1 : text.indexOf(needle, next)
  }
  return count
}

/** The numbers of the lines that contain `needle`, ascending. */
export function linesWith({ text, offsets }: Text, needle: string): number[] {
  const found: number[] = []
  let line = -1
  /** Where the line after `line` begins. */
  let next = 0
  let step = 0
  for (let hit = text.indexOf(needle); hit !== -1; hit = next === -1 ? -1 : text.indexOf(needle, next)) {
    while ((offsets[step + 1] ?? Number.POSITIVE_INFINITY) <= hit) step++
    if (step * offsetStep > line) {
      line = step * offsetStep
      next = text.indexOf(lineStart, (offsets[step] ?? 0) + 1)
    }
    for (; next !== -1 && next <= hit; next = text.indexOf(lineStart, next + 1)) line++
    found.push(line)
  }
  return found
}

/** The texts of the lines with these ascending numbers, without their leading separator. */
export function linesAt({ text, offsets }: Text, lines: readonly number[]): string[] {
  const found: string[] = []
  let line = 0
  let start = 0
  for (const wanted of lines) {
    const step = Math.floor(wanted / offsetStep)
    if (step * offsetStep > line) {
      line = step * offsetStep
      start = offsets[step] ?? 0
    }
    for (; line < wanted; line++) start = text.indexOf(lineStart, start + 1)
    const end = text.indexOf(lineStart, start + 1)
    found.push(text.slice(start + 1, end === -1 ? text.length : end))
  }
  return found
}
