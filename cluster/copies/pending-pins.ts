/**
 * The pins that are not known to have arrived, in one buffer that is sent and stored as it is. During an import there are up to 200,000:
 * to encode that many objects takes hundreds of MiB, and blocks a leader for longer than its followers wait.
 *
 * An entry is the length of a CID (3 bytes), 1 for `never` or 0 for `unknown`, and the CID. Entries ascend by CID bytes.
 */
import assert from 'node:assert/strict'
import { GrowingBytes } from '../../src/runtime/growing-bytes.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'

/** `never`: its holders have looked for the content in vain, and no member had it. `unknown`: there is no evidence either way. */
export type Pending = 'never' | 'unknown'

/** While more pins have no copy, as during a large import, the previous checkpoint stays. This many fit into one message. */
const pendingMax = 200_000
const lengthBytes = 3
const headerBytes = lengthBytes + 1

export class PendingPins {
  readonly bytes: Buffer
  /** The offset of each entry. */
  readonly #starts: number[] = []

  /** @param bytes are copied @throws RangeError if they end within an entry */
  constructor(bytes: Uint8Array = new Uint8Array()) {
    this.bytes = Buffer.from(bytes)
    let start = 0
    for (; start < bytes.length; start = this.#endOf(start)) this.#starts.push(start)
    if (start > bytes.length) throw new RangeError('the list of pending pins is cut off')
  }

  get size(): number {
    return this.#starts.length
  }

  get(cid: Cid): Pending | undefined {
    if (this.size === 0) return undefined
    const wanted = cidBytes(cid)
    for (let low = 0, high = this.size; low < high;) {
      const middle = (low + high) >> 1
      const start = this.#starts[middle] ?? 0
      const order = this.bytes.compare(wanted, 0, wanted.length, start + headerBytes, this.#endOf(start))
      if (order === 0) return this.bytes[start + lengthBytes] === 1 ? 'never' : 'unknown'
      if (order < 0) low = middle + 1
      else high = middle
    }
    return undefined
  }

  #endOf(start: number): number {
    return start + headerBytes + this.bytes.readUIntBE(start, lengthBytes)
  }
}

export class PendingPinsBuilder {
  readonly #bytes = new GrowingBytes()
  readonly #header = Buffer.alloc(headerBytes)
  readonly #sizeMax: number
  #last: Uint8Array = new Uint8Array()
  #size = 0

  /** @param settings.sizeMax for tests */
  constructor({ sizeMax = pendingMax }: { readonly sizeMax?: number } = {}) {
    this.#sizeMax = sizeMax
  }

  /** Call it in the order of CID bytes. */
  add(cid: Cid, arrival: Pending): void {
    if (++this.#size > this.#sizeMax) return
    const bytes = cidBytes(cid)
    assert.ok(Buffer.compare(this.#last, bytes) < 0, 'pending pins must be added in the order of their CIDs')
    this.#last = bytes
    this.#header.writeUIntBE(bytes.length, 0, lengthBytes)
    this.#header[lengthBytes] = arrival === 'never' ? 1 : 0
    this.#bytes.add(this.#header)
    this.#bytes.add(bytes)
  }

  /** Call it once. @returns `undefined` if there are more than {@link pendingMax} */
  finish(): PendingPins | undefined {
    const bytes = this.#bytes.take()
    return this.#size > this.#sizeMax ? undefined : new PendingPins(bytes)
  }
}
