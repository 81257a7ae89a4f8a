/**
 * The body of a request whose response begins before the body has arrived. Many clients, such as Python's `http.client`, read nothing until they
 * have sent everything. If the peer only read as fast as it can respond, both would wait for each other forever. So while the response is blocked,
 * the body is buffered, up to a limit.
 */
import type { ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { invalid } from '../../src/errors.ts'

export interface ReadAheadLimits {
  readonly bytesMax: number
  /** For all requests of the process together. */
  readonly totalBytesMax: number
  /** If the response stays blocked for this long with a full buffer, the rest of the body is dropped, so that the client gets to read. */
  readonly stallMs: number
}

export const readAheadLimits: ReadAheadLimits = { bytesMax: 64 << 20, totalBytesMax: 128 << 20, stallMs: 30_000 }

/** A response has an event for the end of backpressure, but none for its beginning. */
const pollMs = 50
/** A body that arrives more slowly is read as fast as it comes, so it need not be buffered in advance. */
const fast = { bytes: 16 << 10, perMs: 1_000 } as const
/** Memory of a `Buffer` besides its bytes. It bounds a body that comes in tiny chunks. */
const chunkOverheadBytes = 200

let totalBytes = 0

type Response = Pick<ServerResponse, 'writableNeedDrain'>

/** Can be iterated once. After the buffered bytes it throws ClusterError `invalid`, if the rest was dropped. */
export class ReadAhead implements AsyncIterable<Uint8Array>, Disposable {
  readonly #body: AsyncIterable<Uint8Array>
  readonly #response: Response
  readonly #limits: ReadAheadLimits
  readonly #chunks: Uint8Array[] = []
  #bytes = 0
  /** Set once no more chunks are buffered. */
  #end: { readonly error?: unknown } | undefined
  #isDisposed = false
  #isFilling = false
  /** Never rejects, and ends with the request, or with the first chunk after disposal. */
  #reading: Promise<void> | undefined
  /** Wakes the side that waits: the consumer while there are no chunks, the reading loop while there are some. */
  #wake = () => {}

  constructor(body: AsyncIterable<Uint8Array>, response: Response, limits = readAheadLimits) {
    this.#body = body
    this.#response = response
    this.#limits = limits
  }

  /** Buffers the body until it ends, slows down or fills the buffer. Call it first behind a proxy that stops sending once the response has begun. */
  async fill(): Promise<void> {
    this.#isFilling = true
    this.#reading ??= this.#read()
    for (let wanted = 0; this.#end === undefined && this.#bytes >= wanted;) {
      wanted = this.#bytes + fast.bytes
      await Promise.race([this.#reading, sleep(fast.perMs, undefined, { ref: false })])
    }
    this.#isFilling = false
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, undefined> {
    this.#reading ??= this.#read()
    try {
      for (;;) {
        const chunk = this.#chunks.shift()
        if (chunk !== undefined) {
          this.#count(-chunk.length - chunkOverheadBytes)
          this.#wake()
          yield chunk
        } else if (this.#end === undefined) await new Promise<void>(resolve => (this.#wake = resolve))
        else if ('error' in this.#end) throw this.#end.error
        else return
      }
    } finally {
      // The client may have to send the rest before it reads why the consumer has left.
      this.#dropAll()
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true
    this.#dropAll()
  }

  async #read(): Promise<void> {
    try {
      for await (const chunk of this.#body) {
        if (this.#isDisposed) break
        if (this.#end !== undefined) continue
        this.#chunks.push(chunk)
        this.#count(chunk.length + chunkOverheadBytes)
        this.#wake()
        await this.#untilNextIsNeeded()
      }
      this.#end ??= {}
    } catch (error) {
      this.#end ??= { error }
    }
    this.#wake()
  }

  async #untilNextIsNeeded(): Promise<void> {
    const { bytesMax, totalBytesMax, stallMs } = this.#limits
    for (let sinceMs = performance.now(); this.#end === undefined && this.#chunks.length > 0;) {
      if (!this.#response.writableNeedDrain && !this.#isFilling) sinceMs = performance.now()
      else if (this.#bytes < bytesMax && totalBytes < totalBytesMax) return
      else if (performance.now() - sinceMs >= stallMs) {
        const limit = `a peer buffers at most ${bytesMax >> 20} MiB of a call, and ${totalBytesMax >> 20} MiB of all calls`
        this.#end = { error: invalid(`the client did not read the answer while it sent, and ${limit}: send the rest in smaller calls`) }
        return
      }
      const { promise, resolve } = Promise.withResolvers<void>()
      using _timer = setTimeout(resolve, pollMs)
      this.#wake = resolve
      await promise
    }
  }

  #dropAll(): void {
    this.#end ??= {}
    this.#chunks.length = 0
    this.#count(-this.#bytes)
    this.#wake()
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    totalBytes += bytes
  }
}
