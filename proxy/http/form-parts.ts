/** Splits a multipart form into its parts as it passes, without keeping it. Kubo parses the form itself, and reports its errors. */

export interface FormListener {
  /** Some bytes of the head of a part. */
  onHead(bytes: Buffer): void
  /** The head is complete. */
  onPart(): void
  onContent(bytes: Buffer): void
  /** Also called for what precedes the first part. */
  onPartEnd?(): void
}

const endOfHead = Buffer.from('\r\n\r\n')
const carriageReturn = 0x0d

export class FormParts {
  readonly #delimiter: Buffer
  readonly #listener: FormListener
  /** The last bytes, if they may be the beginning of what is looked for. The first delimiter has no line end before it. */
  #tail = Buffer.from('\r\n')
  #isInHead = false

  /** The bytes that `listener` gets are valid only during its calls. */
  constructor(boundary: string, listener: FormListener) {
    this.#delimiter = Buffer.from(`\r\n--${boundary}`, 'latin1')
    this.#listener = listener
  }

  read(received: Buffer): void {
    const bytes = this.#tail.length === 0 ? received : Buffer.concat([this.#tail, received])
    for (let at = 0; ;) {
      const wanted = this.#isInHead ? endOfHead : this.#delimiter
      const found = bytes.indexOf(wanted, at)
      const begun = found === -1 ? bytes.indexOf(carriageReturn, Math.max(at, bytes.length - wanted.length + 1)) : found
      const end = begun === -1 ? bytes.length : begun
      if (this.#isInHead) this.#listener.onHead(bytes.subarray(at, end))
      else this.#listener.onContent(bytes.subarray(at, end))
      if (found === -1) {
        this.#tail = Buffer.from(bytes.subarray(end))
        return
      }
      if (this.#isInHead) this.#listener.onPart()
      else this.#listener.onPartEnd?.()
      this.#isInHead = !this.#isInHead
      at = found + wanted.length
    }
  }
}
