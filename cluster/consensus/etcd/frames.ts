/** The framing of gRPC: each message has a five-byte header, a zero (not compressed) and its length. */

const headBytes = 5

export function grpcFrame(message: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(headBytes + message.length)
  frame[0] = 0
  frame.writeUInt32BE(message.length, 1)
  frame.set(message, headBytes)
  return frame
}

/** Splits a stream of bytes into messages. */
export class GrpcFrames {
  #parts: Buffer[] = []
  #length = 0
  #needed = headBytes

  /** @returns the messages that are complete now */
  add(bytes: Buffer): readonly Uint8Array[] {
    const messages: Uint8Array[] = []
    this.#parts.push(bytes)
    this.#length += bytes.length
    while (this.#length >= this.#needed) {
      // Joined only once a message is complete: joining after each piece would copy a long one hundreds of times.
      const all = this.#parts.length === 1 ? (this.#parts[0] as Buffer) : Buffer.concat(this.#parts)
      this.#parts = [all]
      this.#needed = headBytes + all.readUInt32BE(1)
      if (this.#length < this.#needed) break
      messages.push(all.subarray(headBytes, this.#needed))
      this.#parts = [all.subarray(this.#needed)]
      this.#length -= this.#needed
      this.#needed = headBytes
    }
    return messages
  }
}
