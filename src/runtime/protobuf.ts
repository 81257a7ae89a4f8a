/** Reads and writes Protocol Buffers without a schema. etcd, keys and IPNS records need only whole numbers, bytes and nested messages. */
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { tryParse } from '../errors.ts'

export class MessageWriter {
  readonly #writer = new BinaryWriter()

  /** Returns the message, and empties the writer. */
  finish(): Uint8Array {
    return this.#writer.finish()
  }

  /** @param value a whole number below 2^53, or a bigint below 2^64 */
  number(field: number, value: number | bigint): this {
    this.#writer.tag(field, WireType.Varint).uint64(value)
    return this
  }

  data(field: number, value: Uint8Array): this {
    this.#writer.tag(field, WireType.LengthDelimited).bytes(value)
    return this
  }

  message(field: number, write: (message: MessageWriter) => void): this {
    this.#writer.tag(field, WireType.LengthDelimited).fork()
    write(this)
    this.#writer.join()
    return this
  }
}

/** Writes a flat message with these fields, in the order given. */
export function encodeFields(fields: readonly (readonly [number, Uint8Array | number | bigint])[]): Uint8Array {
  const message = new MessageWriter()
  for (const [field, value] of fields) {
    if (value instanceof Uint8Array) message.data(field, value)
    else message.number(field, value)
  }
  return message.finish()
}

/** Reads the fields of a flat message by their number. @returns `undefined` if the message is damaged */
export function decodeFields(message: Uint8Array): ReadonlyMap<number, Uint8Array | number> | undefined {
  return tryParse(() => {
    const fields = new Map<number, Uint8Array | number>()
    readFields(message, (field, value, bytes) => fields.set(field, bytes === nothing ? value : bytes))
    return fields
  })
}

const nothing = new Uint8Array()

/**
 * Calls `onField` for each number and each string of bytes in a message, and skips fields of other types. `value` is 0 for bytes, and
 * `bytes` is empty for numbers. Numbers above 2^53 lose precision.
 *
 * @throws Error if the message is damaged
 */
export function readFields(message: Uint8Array, onField: (field: number, value: number, bytes: Uint8Array) => void): void {
  const reader = new BinaryReader(message)
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag()
    if (type === WireType.Varint) onField(field, Number(reader.uint64()), nothing)
    else if (type === WireType.LengthDelimited) onField(field, 0, reader.bytes())
    else reader.skip(type, field)
  }
}
