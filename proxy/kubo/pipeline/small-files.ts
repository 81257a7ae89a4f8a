/** Predicts the roots of the small files in a form of `add`, so that their holders get them without a call to Kubo. */

import { likelyRootsOf } from '../../../src/blocks/leaves.ts'
import type { Block } from '../../../src/blocks/types.ts'

/** For larger files, hashing costs about as much as the call. */
const fileBytesMax = 64 << 10

export class SmallFiles {
  /** `false` from the first part on that is no small file, or lies in a folder. Such a form has few roots for its bytes. */
  isReading = true
  readonly #onRoot: (root: Block) => void
  #pieces: Buffer[] | undefined
  #bytes = 0

  constructor(onRoot: (root: Block) => void) {
    this.#onRoot = onRoot
  }

  beginPart(head: string, { isFile }: { readonly isFile: boolean }): void {
    this.isReading &&= isFile && !/filename="[^"]*(\/|%2f)/i.test(head)
    this.#pieces = this.isReading ? [] : undefined
    this.#bytes = 0
  }

  /** @param bytes are valid only during the call */
  read(bytes: Buffer): void {
    this.#bytes += bytes.length
    this.isReading &&= this.#bytes <= fileBytesMax
    if (this.isReading) this.#pieces?.push(Buffer.from(bytes))
    else this.#pieces = undefined
  }

  endPart(): void {
    if (this.#pieces && this.#bytes > 0) for (const root of likelyRootsOf(Buffer.concat(this.#pieces))) this.#onRoot(root)
    this.#pieces = undefined
  }
}
