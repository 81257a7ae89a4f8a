/** Reads and writes fields of Protocol Buffers. Only what etcd's messages need: whole numbers, bytes, and messages within messages. */

const numberField = 0
const bytesField = 2

export class MessageWriter {
  #bytes = Buffer.allocUnsafe(256)
  #length = 0

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#length)
  }

  /** @param value below 2^53 */
  number(field: number, value: number): this {
    this.#reserve(20)
    this.#varint((field << 3) | numberField)
    this.#varint(value)
    return this
  }

  data(field: number, value: Uint8Array): this {
    this.#reserve(20 + value.length)
    this.#varint((field << 3) | bytesField)
    this.#varint(value.length)
    this.#bytes.set(value, this.#length)
    this.#length += value.length
    return this
  }

  text(field: number, value: string): this {
    return this.data(field, Buffer.from(value))
  }

  message(field: number, write: (message: MessageWriter) => void): this {
    const inner = new MessageWriter()
    write(inner)
    return this.data(field, inner.bytes)
  }

  #varint(value: number): void {
    let rest = value
    while (rest >= 0x80) {
      this.#bytes[this.#length++] = (rest % 0x80) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.#bytes[this.#length++] = rest
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(2 * (this.#length + more))
    larger.set(this.#bytes.subarray(0, this.#length))
    this.#bytes = larger
  }
}

const nothing = new Uint8Array()

/**
 * Calls `onField` for each field of a message. `value` is 0 for bytes, and `bytes` is empty for numbers. Numbers above 2^53 lose precision.
 *
 * @throws Error if the message is cut off
 */
export function readMessage(message: Uint8Array, onField: (field: number, value: number, bytes: Uint8Array) => void): void {
  let at = 0
  const varint = (): number => {
    let value = 0
    for (let factor = 1; ; factor *= 0x80) {
      const byte = message[at++]
      if (byte === undefined) throw new Error('a message of etcd is cut off')
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
  }
  while (at < message.length) {
    const tag = varint()
    const field = Math.floor(tag / 8)
    const kind = tag & 7
    if (kind === numberField) onField(field, varint(), nothing)
    else if (kind === bytesField) {
      const length = varint()
      if (at + length > message.length) throw new Error('a message of etcd is cut off')
      onField(field, 0, message.subarray(at, at + length))
      at += length
    } else if (kind === 1) at += 8
    else if (kind === 5) at += 4
    else throw new Error(`a message of etcd has a field of kind ${kind}`)
  }
}
