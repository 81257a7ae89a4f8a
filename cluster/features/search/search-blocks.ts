/** The storage of the search index: one line of text for each request of a pin, in compressed blocks. */
import { promisify } from 'node:util'
import { deflateRaw, inflateRawSync } from 'node:zlib'
import { hasRequests, primaryOf, requestsOf } from '../../../src/pin-requests.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { isShownAs, type Searchable, searchable } from '../../state/indexes/pin-match.ts'
import { bytesOf, factsLine, lineStart, nameLine } from '../../state/indexes/search-text.ts'

const pack = promisify<Uint8Array, Uint8Array>(deflateRaw)
/** The offset of every so many lines is stored. */
const offsetStep = 16

/** The first line of a pin has its name and time, and is that of a request too unless it is `pinOnly`. */
export const lineKinds = { first: 0, furtherRequest: 1, pinOnly: 2 } as const

/** An immutable run of lines, with all lines of each of its pins. `sign` is 1 for added pins and -1 for removed ones. */
export interface Block {
  readonly sign: 1 | -1
  readonly times: Float64Array
  readonly names: Text
  readonly facts: Text
  /** The original spelling of names that case folding changes; empty lines for the others. `null` if there is no such name. */
  readonly capitals: Text | null
  /** One of {@link lineKinds} for each line. `null` if all are `first`. */
  readonly kinds: Uint8Array | null
}

export interface Text {
  readonly text: string
  /** The offset of every sixteenth line, so that a line is found without counting all lines before it. */
  readonly offsets: Uint32Array
}

interface LinesSettings {
  /** Lines of a block. */
  readonly linesMax: number
  /** A pin with more requests has a block of its own. */
  readonly requestsMax: number
}

/** Additions and removals, each in blocks of their own. */
export class Lines {
  readonly #settings: LinesSettings
  readonly #blocks: Block[] = []
  readonly #packed: PackedText[] = []
  readonly #added = new OpenBlock(1)
  readonly #removed = new OpenBlock(-1)
  /**
   * The blocks of pins with many requests. A change replaces the block, because logging it would add thousands of lines. `null` marks
   * a pin that was removed, which the snapshot of a running build may still have.
   */
  readonly #large = new Map<Cid, Block | null>()
  #largeBytes = 0
  additions = 0
  removals = 0

  constructor(settings: LinesSettings) {
    this.#settings = settings
  }

  get bytes(): number {
    return this.#packed.reduce((sum, { size }) => sum + size, 9 * (this.additions + this.removals) + this.#largeBytes)
  }

  change({ before, after }: PinChange): void {
    if (before !== undefined && this.#isLarge(before)) this.#setLarge(before.cid, null)
    else if (before !== undefined) this.#put(this.#removed, before)
    if (after !== undefined && this.#isLarge(after)) this.#setLarge(after.cid, after)
    else if (after !== undefined) this.#put(this.#added, after)
  }

  /** Adds a pin of the snapshot, before or after its later changes. */
  add(pin: Pin): void {
    if (!this.#isLarge(pin)) this.#put(this.#added, pin)
    else if (!this.#large.has(pin.cid)) this.#setLarge(pin.cid, pin)
  }

  blocks(): readonly Block[] {
    const large = [...this.#large.values()].filter(block => block !== null)
    return [...this.#blocks, ...large, this.#added.block(text => text), this.#removed.block(text => text)]
  }

  #isLarge(pin: Pin): boolean {
    return hasRequests(pin) && requestsOf(pin).length > this.#settings.requestsMax
  }

  #setLarge(cid: Cid, pin: Pin | null): void {
    const open = new OpenBlock(1)
    if (pin === null) this.removals++
    else open.add(pin)
    const block = pin && open.block(text => text)
    this.#largeBytes += sizeOf(block) - sizeOf(this.#large.get(cid))
    this.#large.set(cid, block)
  }

  #put(open: OpenBlock, pin: Pin): void {
    const lines = open.add(pin)
    if (open.sign === 1) this.additions += lines
    else this.removals += lines
    if (open.length < this.#settings.linesMax) return
    const pack = (text: Text) => {
      const packed = new PackedText(text)
      this.#packed.push(packed)
      return packed
    }
    this.#blocks.push(open.block(pack))
    open.clear()
  }
}

/** Bytes of a block that is not compressed. */
function sizeOf(block: Block | null | undefined): number {
  return block ? 9 * block.times.length + block.names.text.length + block.facts.text.length + (block.capitals?.text.length ?? 0) : 0
}

/** The latest lines, until they fill a block. */
class OpenBlock {
  readonly sign: 1 | -1
  #names: string[] = []
  #facts: string[] = []
  #capitals: string[] = []
  #times: number[] = []
  #kinds: number[] = []

  constructor(sign: 1 | -1) {
    this.sign = sign
  }

  get length(): number {
    return this.#times.length
  }

  /** @returns the number of the pin's lines */
  add(pin: Pin): number {
    const start = this.length
    if (hasRequests(pin)) this.#addRequests(pin)
    else this.#addLine(pin, pin, lineKinds.first)
    return this.length - start
  }

  #addRequests(pin: Pin): void {
    const requests = requestsOf(pin)
    const primary = primaryOf(requests)
    const first = isShownAs(pin, primary) ? primary : undefined
    this.#addLine(pin, first ? searchable(first) : { ...pin, metadata: {} }, first ? lineKinds.first : lineKinds.pinOnly)
    for (const request of requests) if (request !== first) this.#addLine(pin, searchable(request), lineKinds.furtherRequest)
  }

  #addLine({ type, allocations }: Pin, { name, timestamp, metadata }: Searchable, kind: number): void {
    const line = nameLine(name)
    const bytes = bytesOf(name)
    this.#names.push(line)
    this.#capitals.push(line.length === bytes.length + 2 && line.startsWith(bytes, 1) ? lineStart : lineStart + bytes)
    this.#facts.push(factsLine({ type, allocations, metadata }))
    this.#times.push(timestamp)
    this.#kinds.push(kind)
  }

  block(textOf: (text: Text) => Text): Block {
    return {
      sign: this.sign,
      times: Float64Array.from(this.#times),
      names: textOf(joined(this.#names)),
      facts: textOf(joined(this.#facts)),
      capitals: this.#capitals.every(line => line === lineStart) ? null : textOf(joined(this.#capitals)),
      kinds: this.#kinds.every(kind => kind === lineKinds.first) ? null : Uint8Array.from(this.#kinds)
    }
  }

  clear(): void {
    this.#names = []
    this.#facts = []
    this.#capitals = []
    this.#times = []
    this.#kinds = []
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
        // The bytes are copied, because the result lies in a larger buffer.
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

/** The numbers of the lines whose names begin with `prefix` in their original spelling, ascending. */
export function linesUnder({ names, capitals }: Block, prefix: string): readonly number[] {
  const asFolded = linesWith(names, lineStart + prefix)
  if (capitals === null) return asFolded
  // The text is decompressed once.
  const given = { text: capitals.text, offsets: capitals.offsets }
  const spellings = linesAt(given, asFolded)
  return [...asFolded.filter((_, at) => spellings[at] === ''), ...linesWith(given, lineStart + prefix)].sort((a, b) => a - b)
}

/** The number of pins that these ascending lines belong to. */
export function pinsAmong({ kinds }: Block, lines: readonly number[]): number {
  if (kinds === null) return lines.length
  let count = 0
  let previous = -1
  for (const line of lines) {
    let first = line
    while (first > previous && kinds[first] === lineKinds.furtherRequest) first--
    if (first > previous) count++
    previous = line
  }
  return count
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
