/** Reads and writes fields of Protocol Buffers. It has what etcd, keys and IPNS records need: whole numbers, bytes and nested messages. */
import { tryParse } from '../errors.ts'

const numberField = 0
const bytesField = 2
const fixed64Field = 1
const fixed32Field = 5

export class MessageWriter {
  #bytes = Buffer.allocUnsafe(256)
  #length = 0

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#length)
  }

  /** @param value below 2^53, or a bigint below 2^64 */
  number(field: number, value: number | bigint): this {
    this.#reserve(20)
    this.#varint((field << 3) | numberField)
    if (typeof value === 'bigint') this.#bigVarint(value)
    else this.#varint(value)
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

  #bigVarint(value: bigint): void {
    let rest = value
    for (; rest > 0x7fn; rest >>= 7n) this.#bytes[this.#length++] = Number(rest & 0x7fn) | 0x80
    this.#bytes[this.#length++] = Number(rest)
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(2 * (this.#length + more))
    larger.set(this.#bytes.subarray(0, this.#length))
    this.#bytes = larger
  }
}

/** A flat message with these fields, in the order given. */
export function encodeFields(fields: readonly (readonly [number, Uint8Array | number | bigint])[]): Uint8Array {
  const message = new MessageWriter()
  for (const [field, value] of fields) {
    if (value instanceof Uint8Array) message.data(field, value)
    else message.number(field, BigInt(value))
  }
  return message.bytes
}

/** The fields of a flat message by their number, read strictly. @returns `undefined` if the message is damaged */
export function decodeFields(message: Uint8Array): ReadonlyMap<number, Uint8Array | number> | undefined {
  return tryParse(() => {
    const fields = new Map<number, Uint8Array | number>()
    readFields(message, { subject: 'the message', isStrict: true }, (field, value, bytes) => {
      fields.set(field, bytes === nothing ? value : bytes)
    })
    return fields
  })
}

export type OnField = (field: number, value: number, bytes: Uint8Array) => void

interface ReadOptions {
  /** What errors call the message. */
  readonly subject: string
  /** Refuses varints of more than ten bytes, and fields of a fixed width, which are skipped otherwise. */
  readonly isStrict: boolean
}

const nothing = new Uint8Array()

/**
 * Calls `onField` for each field of a message. `value` is 0 for bytes, and `bytes` is empty for numbers. Numbers above 2^53 lose precision.
 *
 * @throws Error if the message is damaged
 */
export function readFields(message: Uint8Array, { subject, isStrict }: ReadOptions, onField: OnField): void {
  let at = 0
  const varint = (): number => {
    let value = 0
    for (let factor = 1; ; factor *= 0x80) {
      if (isStrict && factor >= 2 ** 64) throw new Error(`${subject} has a number that is too long`)
      const byte = message[at++]
      if (byte === undefined) throw new Error(`${subject} is cut off`)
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
      if (at + length > message.length) throw new Error(`${subject} is cut off`)
      onField(field, 0, message.subarray(at, at + length))
      at += length
    } else if (kind === fixed64Field && !isStrict) at += 8
    else if (kind === fixed32Field && !isStrict) at += 4
    else throw new Error(`${subject} has a field of kind ${kind}`)
  }
}
