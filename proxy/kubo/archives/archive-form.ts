/**
 * The form of a `dag/import` on its way to Kubo. Finds the roots of its archives, and ends the form so that the call can be cancelled.
 *
 * Go's server notices a closed connection only after the handler has read the body to its end. But its multipart reader stops at the line
 * end behind the closing delimiter, so an import that waits for a block would run, with Kubo's pin lock, until a restart. Without that line
 * end, which is optional (RFC 2046, 5.1.1), the reader has to read to the end of the body.
 */
import type { Cid } from '../../../src/types.ts'
import { FirstPart } from '../../http/first-part.ts'
import { archiveRoots } from './archive-roots.ts'

/** The roots of further archives are not read. */
const rootsMax = 1_000
const dash = 0x2d

export class ArchiveForm {
  readonly #delimiter: Buffer
  readonly #roots = new Set<Cid>()
  /** The last bytes, in which a delimiter may begin. The first delimiter has no line end before it. */
  #tail = Buffer.from('\n')
  #part: FirstPart | undefined
  #isClosed = false
  #hasUnknownRoots = false

  constructor(boundary: string) {
    // Go also accepts forms whose lines end with a bare line feed.
    this.#delimiter = Buffer.from(`\n--${boundary}`, 'latin1')
  }

  /** Of the archives that have passed completely. */
  get roots(): readonly Cid[] {
    return [...this.#roots]
  }

  /** Whether Kubo may pin other roots than {@link roots}. */
  get hasUnknownRoots(): boolean {
    return this.#hasUnknownRoots || !this.#isClosed
  }

  /** @returns those of the bytes that Kubo should get: none behind the closing delimiter */
  read(bytes: Buffer): Buffer {
    if (this.#isClosed) return bytes.subarray(0, 0)
    const tailLength = this.#tail.length
    const joined = Buffer.concat([this.#tail, bytes])
    // The two bytes behind a delimiter tell whether it is the closing one.
    const length = this.#delimiter.length + 2
    this.#part?.read(bytes)
    for (
      let at = joined.indexOf(this.#delimiter);
      at !== -1 && at + length <= joined.length;
      at = joined.indexOf(this.#delimiter, at + 1)
    ) {
      const end = at + length
      this.#endPart()
      this.#isClosed = joined[end - 2] === dash && joined[end - 1] === dash
      if (this.#isClosed) return bytes.subarray(0, end - tailLength)
      this.#part = this.#hasUnknownRoots ? undefined : new FirstPart()
      this.#part?.read(joined.subarray(end))
    }
    this.#tail = Buffer.from(joined.subarray(1 - length))
    return bytes
  }

  #endPart(): void {
    if (this.#part === undefined) return
    const roots = this.#roots.size < rootsMax ? archiveRoots(this.#part.content) : undefined
    if (roots === undefined) this.#hasUnknownRoots = true
    for (const root of roots ?? []) this.#roots.add(root)
  }
}
