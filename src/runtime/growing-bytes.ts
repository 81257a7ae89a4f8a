/**
 * A buffer for bytes that arrive in pieces, such as a line that has not ended. Its capacity doubles, so that appending takes linear time
 * however small the pieces are.
 */
export class GrowingBytes {
  #buffer = nothing
  length = 0

  add(bytes: Uint8Array): void {
    const length = this.length + bytes.length
    if (length > this.#buffer.length) {
      const buffer = Buffer.allocUnsafeSlow(2 * length)
      buffer.set(this.#buffer.subarray(0, this.length))
      this.#buffer = buffer
    }
    this.#buffer.set(bytes, this.length)
    this.length = length
  }

  /** Returns the bytes, and empties the buffer. */
  take(): Buffer {
    const bytes = this.#buffer.subarray(0, this.length)
    this.#buffer = nothing
    this.length = 0
    return bytes
  }
}

const nothing = Buffer.alloc(0)
