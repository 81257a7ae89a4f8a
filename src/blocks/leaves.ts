/** Predicts the leaves into which Kubo's `add` cuts a file. They are nearly all of its bytes, and depend on few options. */
import { hash } from 'node:crypto'
import { blockCidOf, dagPbCodec, rawCodec, withCodec } from './cids.ts'
import { framed } from './sections.ts'
import type { Block } from './types.ts'

export interface LeafFormat {
  readonly chunkBytes: number
  /** `raw` leaves are the bare chunks. The others are UnixFS nodes, whose type depends on the layout. */
  readonly kind: 'raw' | 'balanced' | 'trickle'
  /** The root of each file has its mode or time. A file of one chunk is its own root, so that block is not predicted. */
  readonly hasMetadata?: boolean
}

const unixFsTypes = { trickle: 0, balanced: 2 } as const
/** More than a UnixFS node has before and after its data. */
const marginBytes = 16

export class LeafCutter {
  readonly #format: LeafFormat
  readonly #onLeaf: (leaf: Block) => void
  readonly #buffer: Buffer
  #length = 0
  /** Whether the buffer holds all of its file so far, and would get the metadata if the file ended here. */
  #mayBeRoot = false

  /** @param onLeaf gets bytes that are valid only during the call */
  constructor(format: LeafFormat, onLeaf: (leaf: Block) => void) {
    this.#format = format
    this.#onLeaf = onLeaf
    this.#buffer = Buffer.allocUnsafeSlow(format.chunkBytes + 2 * marginBytes)
  }

  /** @param offset of the bytes in their file. A chunk whose beginning was not read is left out */
  read(bytes: Buffer, offset: number): void {
    const { chunkBytes, hasMetadata = false } = this.#format
    this.#mayBeRoot = hasMetadata && offset + bytes.length <= chunkBytes
    const missed = (offset - this.#length) % chunkBytes
    for (let at = missed === 0 ? 0 : chunkBytes - missed; at < bytes.length;) {
      const copied = bytes.copy(this.#buffer, marginBytes + this.#length, at, at + chunkBytes - this.#length)
      at += copied
      this.#length += copied
      if (this.#length === chunkBytes && !this.#mayBeRoot) this.endChunk()
    }
  }

  /** Call it at the end of each file. */
  endChunk(): void {
    if (this.#mayBeRoot) this.#length = 0
    if (this.#length === 0) return
    const { kind } = this.#format
    const bytes = kind === 'raw' ? this.#buffer.subarray(marginBytes, marginBytes + this.#length) : this.#wrap(unixFsTypes[kind])
    const multihash = Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer'))
    this.#length = 0
    this.#onLeaf({ cid: blockCidOf(withCodec(kind === 'raw' ? rawCodec : dagPbCodec, multihash)), bytes })
  }

  /** Writes the protobuf fields of the node around the chunk. The libraries for them would copy it twice. */
  #wrap(type: number): Buffer {
    const length = this.#length
    const varint = framed(new Uint8Array(), length)
    const fileSize = Uint8Array.of(0x18, ...varint)
    const typeAndData = Uint8Array.of(0x08, type, 0x12, ...varint)
    const head = Uint8Array.of(0x0a, ...framed(typeAndData, length + fileSize.length))
    this.#buffer.set(head, marginBytes - head.length)
    this.#buffer.set(fileSize, marginBytes + length)
    return this.#buffer.subarray(marginBytes - head.length, marginBytes + length + fileSize.length)
  }
}

/** The root that `add` makes of a file of one chunk, in version 0 and in version 1, unless options change it. */
export function likelyRootsOf(file: Buffer): readonly Block[] {
  const roots: Block[] = []
  for (const kind of ['balanced', 'raw'] as const) {
    // The bytes stay valid, because the cutter is not used again.
    new LeafCutter({ chunkBytes: file.length, kind }, root => roots.push(root)).read(file, 0)
  }
  return roots
}
