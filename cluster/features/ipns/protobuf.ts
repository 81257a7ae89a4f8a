/** The part of protobuf that keys and IPNS records use: flat messages of varints and bytes. */

/** A message with these fields, in the order given. */
export function encodeFields(fields: readonly (readonly [number, Uint8Array | number | bigint])[]): Uint8Array {
  return Buffer.concat(
    fields.flatMap(([number, value]) =>
      value instanceof Uint8Array ? [varint((number << 3) | 2), varint(value.length), value] : [varint(number << 3), varint(value)]
    )
  )
}

/** The fields by their number; `undefined` if the message is damaged. Varints above 2^53 are rounded. */
export function decodeFields(bytes: Uint8Array): ReadonlyMap<number, Uint8Array | number> | undefined {
  const byNumber = new Map<number, Uint8Array | number>()
  let at = 0
  const number = () => {
    let value = 0
    for (let factor = 1; factor < 2 ** 64 && at < bytes.length; factor *= 0x80) {
      const byte = bytes[at++] ?? 0
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    return undefined
  }
  while (at < bytes.length) {
    const [tag, value] = [number(), number()]
    if (tag === undefined || value === undefined) return undefined
    const isVarint = tag % 8 === 0
    if (!isVarint && (tag % 8 !== 2 || at + value > bytes.length)) return undefined
    byNumber.set(Math.floor(tag / 8), isVarint ? value : bytes.subarray(at, at + value))
    if (!isVarint) at += value
  }
  return byNumber
}

export function varint(number: number | bigint): Uint8Array {
  const bytes: number[] = []
  let rest = BigInt(number)
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80)
  return Uint8Array.of(...bytes, Number(rest))
}
