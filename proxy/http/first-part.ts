/** Sniffs the beginning of a multipart upload as it passes: the headers of its first part, and the first bytes of that file. */
import { tryParse } from '../../src/errors.ts'

/** Enough for the headers of the first part and the header of a CAR file. */
const sniffedBytes = 4_096

export class FirstPart {
  #beginning = Buffer.alloc(0)

  /** Copies the bytes that it needs. */
  read(bytes: Buffer): void {
    const missing = sniffedBytes - this.#beginning.length
    if (missing > 0) this.#beginning = Buffer.concat([this.#beginning, bytes.subarray(0, missing)])
  }

  /** Whether the form has a part. */
  get exists(): boolean {
    return this.#head !== ''
  }

  /** File name without folders; empty if there is none. */
  get fileName(): string {
    const [, quoted, bare] = /filename=(?:"([^"]*)"|([^;\s]*))/i.exec(this.#head) ?? []
    const name = Buffer.from(quoted ?? bare ?? '', 'latin1').toString('utf8')
    return tryParse(() => decodeURIComponent(name)) ?? name
  }

  /** The first bytes of the file. */
  get content(): Buffer {
    const end = this.#beginning.indexOf('\r\n\r\n')
    return end === -1 ? Buffer.alloc(0) : this.#beginning.subarray(end + 4)
  }

  get #head(): string {
    return /(content-disposition:.*?)\r\n\r\n/is.exec(this.#beginning.toString('latin1'))?.[1] ?? ''
  }
}
