/**
 * Memory for content on its way through a peer. Node allocates a buffer for each read, and leaves it to the garbage collector: at hundreds
 * of megabytes a second, that costs several times the rest of the work, and tens of megabytes. Here all sockets read into one buffer, and
 * what must outlive the read is copied into a chunk that is used again.
 */
import type { OnReadOpts } from 'node:net'
import type { Readable } from 'node:stream'

/** Half of this costs a fifth more processor time, twice this saves little. A client that has stopped reading holds one or two chunks. */
export const chunkBytes = 256 << 10
/** Fewer bytes are copied into a buffer of their own size. */
const pooledBytesMin = 16 << 10
/** Buffers have a multiple of this size. Smaller blocks get none. */
const stepBytes = 64 << 10
const spareBytesMax = 10 << 20

/** The oldest comes first. */
const spares: Buffer[] = []
let spareBytes = 0
/** The buffers of the chunks that were handed out, by their memory. */
const lent = new WeakMap<ArrayBufferLike, Buffer>()
let readBuffer: Buffer | undefined

/** Takes what a connection has received, in place of `data` events. `bytes` are valid only during the call. */
export type OnBytes = (bytes: Buffer) => unknown

/** The option `onread` of a socket. If `onBytes` returns `false`, the socket reads no more until it is read from or resumed. */
export function readsInto(onBytes: OnBytes): OnReadOpts {
  // Leaves room for a header, so that what was read fits into one chunk with it.
  const buffer = (readBuffer ??= Buffer.allocUnsafeSlow(chunkBytes - 16))
  return { buffer, callback: length => onBytes(buffer.subarray(0, length)) !== false }
}

/** The option `onread` of a socket that is read as a stream. Its reader may {@link recycle} the chunks. */
export function readsChunks(socket: () => Readable): OnReadOpts {
  return readsInto(bytes => socket().push(joined([bytes], bytes.length)))
}

/** Copies pieces into chunks. A chunk belongs to its receiver, which may {@link recycle} it. */
export class ChunkWriter {
  readonly #onChunk: (chunk: Buffer) => void
  #buffer: Buffer | undefined
  #length = 0

  constructor(onChunk: (chunk: Buffer) => void) {
    this.#onChunk = onChunk
  }

  write(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      this.#buffer ??= blockBuffer(chunkBytes)
      const copied = bytes.copy(this.#buffer, this.#length, at)
      at += copied
      this.#length += copied
      if (this.#length === chunkBytes) this.flush()
    }
  }

  /** Passes on what has been written, if anything. */
  flush(): void {
    const buffer = this.#buffer
    if (buffer === undefined) return
    let chunk = buffer.subarray(0, this.#length)
    this.#buffer = undefined
    this.#length = 0
    if (chunk.length < pooledBytesMin) {
      chunk = Buffer.from(chunk)
      recycle(buffer)
    }
    this.#onChunk(chunk)
  }
}

/** Memory for a block, not cleared. It belongs to the caller, who may {@link recycle} it. */
export function blockBuffer(length: number): Buffer {
  if (length < stepBytes) return Buffer.allocUnsafe(length)
  const size = Math.ceil(length / stepBytes) * stepBytes
  const at = spares.findLastIndex(spare => spare.length === size)
  if (at !== -1) spareBytes -= size
  const [buffer = Buffer.allocUnsafeSlow(size)] = at === -1 ? [] : spares.splice(at, 1)
  lent.set(buffer.buffer, buffer)
  return buffer.subarray(0, length)
}

/** As `Buffer.concat`. The result belongs to the caller, who may {@link recycle} it. */
export function joined(pieces: readonly Buffer[], length: number): Buffer {
  if (length < pooledBytesMin) return Buffer.concat(pieces, length)
  const buffer = blockBuffer(Math.max(length, stepBytes))
  let at = 0
  for (const piece of pieces) {
    buffer.set(piece, at)
    at += piece.length
  }
  return buffer.subarray(0, length)
}

/** Yields the chunks, and recycles each when the next one is read. */
export async function* recycled(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  for await (const chunk of chunks) {
    yield chunk
    recycle(chunk)
  }
}

/** Call when nothing will read `chunk` again. Any buffer may be given. A chunk that is not recycled is left to the garbage collector. */
export function recycle(chunk: Uint8Array): void {
  const buffer = lent.get(chunk.buffer)
  if (buffer === undefined) return
  lent.delete(chunk.buffer)
  spares.push(buffer)
  spareBytes += buffer.length
  while (spareBytes > spareBytesMax) spareBytes -= spares.shift()?.length ?? 0
}
