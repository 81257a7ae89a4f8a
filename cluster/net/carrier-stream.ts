/**
 * One stream of the carrier, on a TLS connection of its own. Its bytes travel in frames: four bytes of length, then the content. Length zero
 * ends one direction. Node reports a TLS connection that was cut as a clean end, so a stream that stops without that frame fails.
 */
import { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { ChunkWriter, chunkBytes, recycle } from '../../src/runtime/chunks.ts'
import { PacedReader } from '../../src/runtime/paced-reader.ts'
import type { PeerId } from '../../src/types.ts'
import { unreachablePeer } from './link.ts'

const lengthBytes = 4
/** After this time without a packet, TCP asks whether the other machine is still there. */
const keepAliveMs = 30_000

export class CarrierStream extends Duplex {
  readonly peer: PeerId
  readonly #chunks = new ChunkWriter(chunk => this.#push(chunk))
  readonly #pace = new PacedReader({ pause: () => this.#socket?.pause(), resume: () => this.#socket?.resume() })
  #socket: TLSSocket | undefined
  /** A write that was made before the connection was there. */
  #onAttached: ((socket: TLSSocket) => void) | undefined
  /** The bytes of a length that have arrived, and their value so far. */
  #length = { bytes: 0, value: 0 }
  /** Content of the present frame that has not arrived yet. */
  #missingBytes = 0
  #hasEndArrived = false

  constructor(peer: PeerId) {
    // Writes that wait behind another are copied twice, so only small ones may.
    super({ writableHighWaterMark: 16 << 10 })
    this.peer = peer
    // A stream can break while it waits in a pool, or before its user has it.
    this.on('error', () => {})
  }

  /** Gives the stream its connection, after the handshake. Until then, writes wait. */
  attach(socket: TLSSocket): void {
    this.#socket = socket
    socket.setNoDelay(true).setKeepAlive(true, keepAliveMs)
    socket.on('data', (bytes: Buffer) => this.receive(bytes))
    socket.on('error', error => this.#onClosed(error)).once('close', () => this.#onClosed())
    this.#onAttached?.(socket)
  }

  /** As `write`, for bytes that are valid only during the call. */
  writeBorrowed(bytes: Buffer): boolean {
    return this.write(this.writableLength === 0 && this.writableCorked === 0 ? bytes : Buffer.from(bytes))
  }

  override _read(): void {
    this.#pace.release()
  }

  override _writev(pieces: { chunk: Buffer }[], done: (error?: Error | null) => void): void {
    const chunks = pieces.map(({ chunk }) => chunk)
    // An empty frame would end the stream.
    if (chunks.every(({ length }) => length === 0)) done()
    else this.#send(chunks, done)
  }

  override _final(done: (error?: Error | null) => void): void {
    this.#send([], done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket?.destroy()
    done(error)
  }

  /** Copies the frame at once. TLS would join its parts in a new buffer. */
  #send(pieces: readonly Buffer[], done: (error?: Error | null) => void): void {
    const chunks: Buffer[] = []
    const frame = new ChunkWriter(chunk => chunks.push(chunk))
    const length = Buffer.allocUnsafe(lengthBytes)
    length.writeUInt32BE(pieces.reduce((sum, piece) => sum + piece.length, 0))
    for (const piece of [length, ...pieces]) frame.write(piece)
    frame.flush()
    const write = (socket: TLSSocket) => {
      for (const chunk of chunks)
        socket.write(chunk, error => {
          recycle(chunk)
          if (chunk === chunks.at(-1)) done(error && this.#broken(error))
        })
    }
    if (this.#socket === undefined) this.#onAttached = write
    else write(this.#socket)
  }

  /** Takes what the connection has decrypted. `bytes` need to be valid only during the call. */
  receive(bytes: Buffer): void {
    for (let at = 0; at < bytes.length && !this.#hasEndArrived && !this.destroyed;) {
      if (this.#missingBytes === 0) {
        this.#receiveLength(bytes.readUInt8(at++))
        continue
      }
      const content = bytes.subarray(at, at + this.#missingBytes)
      at += content.length
      this.#missingBytes -= content.length
      this.#chunks.write(content)
      if (this.#missingBytes === 0) this.#chunks.flush()
    }
  }

  #push(chunk: Buffer): void {
    this.#pace.count(chunk.length)
    // The reader may keep a chunk, or leave it to the garbage collector, so it must not be mostly empty.
    const kept = chunk.length < chunkBytes / 2 ? Buffer.from(chunk) : chunk
    if (kept !== chunk) recycle(chunk)
    if (!this.push(kept)) this.#pace.hold()
  }

  #receiveLength(byte: number): void {
    const length = this.#length
    length.value = length.value * 256 + byte
    if (++length.bytes < lengthBytes) return
    this.#length = { bytes: 0, value: 0 }
    this.#missingBytes = length.value
    if (length.value > 0) return
    this.#hasEndArrived = true
    this.push(null)
    // As a socket does, so that `end` is emitted while nobody reads.
    this.read(0)
  }

  #onClosed(cause?: Error): void {
    const fail = () => this.destroy(this.#broken(cause))
    if (!this.#hasEndArrived) fail()
    // What has arrived is whole, and can still be read.
    else if (this.writableEnded) return
    else if (this.readableEnded) fail()
    else this.once('end', () => this.writableEnded || fail())
  }

  #broken(cause: Error | undefined): Error {
    return unreachablePeer(this.peer, 'the stream broke off', cause)
  }
}
