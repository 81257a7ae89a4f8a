/** Finds the roots of the archives in the form of a `dag/import`, as it passes. Kubo names them only if it pins them itself. */
import type { Cid } from '../../../src/types.ts'
import { archiveRoots } from './archive-roots.ts'

/** Enough for the headers of a part, and for 25,000 roots. */
const beginningBytesMax = 1 << 20
const headBytesMax = 16 << 10
const rootsMax = 1_000_000
const dash = 0x2d

export class ArchiveForm {
  readonly #delimiter: Buffer
  readonly #roots = new Set<Cid>()
  /** The last bytes, in which a delimiter may begin. The first delimiter has no line end before it. */
  #tail = Buffer.from('\n')
  /** The first bytes of the part that is passing. */
  #beginning: Buffer[] | undefined
  #beginningBytes = 0
  #isClosed = false
  #hasUnknownRoots = false

  constructor(boundary: string) {
    // Go also accepts forms whose lines end with a bare line feed.
    this.#delimiter = Buffer.from(`\n--${boundary}`, 'latin1')
  }

  /** Of the archives that have passed completely. `undefined` if a header could not be read. */
  get roots(): readonly Cid[] | undefined {
    return this.#hasUnknownRoots ? undefined : [...this.#roots]
  }

  /** Copies the bytes that it needs. */
  read(bytes: Buffer): void {
    if (this.#isClosed) return
    const joined = Buffer.concat([this.#tail, bytes])
    // The two bytes behind a delimiter tell whether it is the closing one.
    const length = this.#delimiter.length + 2
    this.#readPart(joined.subarray(this.#tail.length))
    for (
      let at = joined.indexOf(this.#delimiter);
      at !== -1 && at + length <= joined.length;
      at = joined.indexOf(this.#delimiter, at + 1)
    ) {
      const end = at + length
      this.#endPart()
      this.#isClosed = joined[end - 2] === dash && joined[end - 1] === dash
      if (this.#isClosed) return
      this.#beginning = []
      this.#readPart(joined.subarray(end - 2))
    }
    this.#tail = Buffer.from(joined.subarray(1 - length))
  }

  #readPart(bytes: Buffer): void {
    if (this.#beginning === undefined || this.#beginningBytes >= beginningBytesMax) return
    this.#beginning.push(bytes)
    this.#beginningBytes += bytes.length
  }

  #endPart(): void {
    if (this.#beginning === undefined) return
    const beginning = Buffer.concat(this.#beginning)
    this.#beginning = undefined
    this.#beginningBytes = 0
    const endOfHead = /\n\r?\n/.exec(beginning.toString('latin1', 0, headBytesMax))
    const roots = endOfHead && this.#roots.size < rootsMax && archiveRoots(beginning.subarray(endOfHead.index + endOfHead[0].length))
    if (roots) for (const root of roots) this.#roots.add(root)
    else this.#hasUnknownRoots = true
  }
}
