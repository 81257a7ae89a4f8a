/** One HTTP request and its response, on a client or an agent of undici. The response is read no faster than it is used. */
import type { Duplex } from 'node:stream'
import type { Dispatcher } from 'undici'
import { ClusterError } from '../errors.ts'
import { chunkBytes, joined, recycle } from './chunks.ts'

export interface HttpRequest {
  readonly method: string
  /** With the query. It is sent as it is. */
  readonly path: string
  /** Names and values alternate; bytes as Latin-1. */
  readonly headers: readonly string[]
  /** It is sent in chunks, unless the headers state its length. If it throws, the request is cut off: see {@link HttpCall.cutOff}. */
  readonly body?: Uint8Array | readonly Uint8Array[] | AsyncIterable<Uint8Array | string> | undefined
  /** Until its response begins, `HttpConnections.failWaiting` ends the call. */
  readonly endsWithOutage?: boolean
}

export interface ResponseHead {
  readonly status: number
  readonly statusText: string
  /** Names and values alternate, in the server's order and spelling; bytes as Latin-1. */
  readonly headers: readonly string[]
}

export interface HttpConnection {
  readonly client: Pick<Dispatcher, 'dispatch'>
  /** An agent needs it, because it serves many servers. */
  readonly origin?: string
  /** The socket that the client has opened last. Without it, a call cannot be cut off or half-closed. */
  readonly socket?: Duplex | undefined
  /** Called once, when the call has ended. @param isReusable whether the connection can carry another request */
  release?(isReusable: boolean): void
}

/** A line that is no chunk size. It makes the reader of a chunked body fail. */
export const brokenChunk = 'x\r\n'

/**
 * Kubo sends each line of a long answer by itself, and each would pass through the peer alone, with a write of its own to the client. So
 * after this many pieces, a waiting reader gets the further ones together, at most this much later.
 */
const gathering = { afterPieces: 16, ms: 20 } as const

/** One object for all calls, because creating an error takes longer than a small call. */
const disposed = new Error('the response is no longer needed')

/** Only answers of Kubo are read as a whole. */
export class ResponseTooLong extends ClusterError {
  constructor(bytesMax: number) {
    super({ code: 'kubo_error', status: 200, kuboCode: 0 }, `Kubo sent more than ${bytesMax} bytes`)
  }
}

/** Disposing of a call that is not complete closes its connection, which ends the work of the server. */
export class HttpCall implements Disposable {
  /** Names and values alternate. They are known once the response is complete. */
  trailers: readonly string[] = []
  readonly #connection: HttpConnection
  readonly #signal: AbortSignal | undefined
  readonly #onAbort = (): void => this.abort(this.#signal?.reason)
  readonly #isChunked: boolean
  readonly #endsWithOutage: boolean
  #controller: Dispatcher.DispatchController | undefined
  #request: 'unsent' | 'begun' | 'sent' | 'cut off' = 'unsent'
  #isHalfClosed = false
  #head: ResponseHead | undefined
  #pieces: Buffer[] = []
  #waitingBytes = 0
  #arrivedPieces = 0
  /** Exists while pieces are gathered for a waiting reader. */
  #gatherTimer: NodeJS.Timeout | undefined
  /** A piece of the last read of the socket that {@link take} has copied from. */
  #lastTaken: Buffer | undefined
  #outcome: 'complete' | { readonly error: unknown } | undefined
  /** Exists while a reader waits. */
  #changed: PromiseWithResolvers<void> | undefined

  /** @param signal aborts the call at any time */
  constructor(
    connection: HttpConnection,
    { method, path, headers, body, endsWithOutage = false }: HttpRequest,
    signal: AbortSignal | undefined
  ) {
    this.#connection = connection
    this.#endsWithOutage = endsWithOutage
    this.#signal = signal
    this.#isChunked = body !== undefined && !headers.some((name, at) => at % 2 === 0 && name.toLowerCase() === 'content-length')
    if (signal?.aborted) {
      this.abort(signal.reason)
      return
    }
    signal?.addEventListener('abort', this.#onAbort)
    const sent = body && Symbol.asyncIterator in body ? this.#send(body) : body
    // undici's types lack async iterables and read-only lists. Without `reset`, it would close the connection after each HEAD request.
    const options = { origin: connection.origin, method, path, headers, body: sent, reset: false } as unknown as Dispatcher.DispatchOptions
    connection.client.dispatch(options, this.#handler())
  }

  /** Whether the whole response has arrived. Some of it may not have been read yet. */
  get isComplete(): boolean {
    return this.#outcome === 'complete'
  }

  /** The bytes of the body that have arrived, and were not read yet. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }

  /** @throws the error of the connection, or the reason for an abort */
  async head(): Promise<ResponseHead> {
    while (this.#head === undefined) await this.#nextChange()
    return this.#head
  }

  /**
   * The bytes of the body that have arrived since the last read, or `undefined` at its end. The caller may `recycle` them.
   * @throws as {@link head}, but only after all bytes that arrived before the error were read
   */
  async read(): Promise<Buffer | undefined> {
    while (this.#pieces.length === 0 && !this.isComplete) await this.#nextChange()
    return this.take()
  }

  /** As {@link read}, without waiting. Kubo sends chunks of 4 KiB, so the pieces are joined. */
  take(): Buffer | undefined {
    // A single piece is copied too, because it shares its memory with bytes that are not parsed yet.
    const bytes = this.#pieces.length > 0 ? joined(this.#pieces, this.#waitingBytes) : undefined
    for (const piece of this.#pieces) {
      // undici is done with a read once the body goes on in the next one. Until then it may refer to the read, for example for a trailer.
      if (this.#lastTaken && this.#lastTaken.buffer !== piece.buffer) recycle(this.#lastTaken)
      this.#lastTaken = piece
    }
    this.#pieces = []
    this.#waitingBytes = 0
    return bytes
  }

  /** The rest of the body. @throws as {@link read} */
  async *content(): AsyncGenerator<Buffer, void, undefined> {
    for (let bytes = await this.read(); bytes !== undefined; bytes = await this.read()) yield bytes
  }

  /** The rest of the body in one piece. @throws as {@link read}; {@link ResponseTooLong} */
  async bytes(bytesMax: number): Promise<Buffer> {
    const pieces: Buffer[] = []
    for (let length = 0, bytes = await this.read(); bytes !== undefined; bytes = await this.read()) {
      length += bytes.length
      if (length > bytesMax) throw new ResponseTooLong(bytesMax)
      pieces.push(bytes)
    }
    const body = Buffer.concat(pieces)
    pieces.forEach(recycle)
    return body
  }

  /**
   * Ends a body that was not sent whole, so that the server fails to read it. Its response is still read. If the connection just ended,
   * Kubo would take the part of a file for the whole. undici cannot send an invalid body, so this writes to the socket.
   * @param reason fails the call if the server has got nothing yet
   */
  cutOff(reason: unknown): void {
    if (this.#outcome !== undefined || this.#request === 'sent' || this.#request === 'cut off') return
    if (this.#request === 'unsent') return this.abort(reason)
    this.#request = 'cut off'
    // undici writes the line end of a chunk only with the next chunk.
    if (this.#isChunked) this.#connection.socket?.write(`\r\n${brokenChunk}`)
    else this.#connection.socket?.end()
  }

  /** Closes the sending side of the connection once the request is sent. Kubo then cancels a long command, and still answers a quick one. */
  halfClose(): void {
    if (this.#outcome !== undefined) return
    this.#isHalfClosed = true
    if (this.#request === 'sent') this.#connection.socket?.end()
  }

  /** A response that has begun outlasts an outage, and goes on if the server does. */
  onOutage(reason: unknown): void {
    if (this.#endsWithOutage && this.#head === undefined) this.abort(reason)
  }

  abort(reason: unknown): void {
    this.#end({ error: reason })
  }

  [Symbol.dispose](): void {
    this.abort(disposed)
  }

  #handler(): Dispatcher.DispatchHandler {
    return {
      onRequestStart: controller => {
        this.#controller = controller
        // The call has ended while it waited for a connection.
        if (this.#outcome !== undefined) controller.abort(disposed)
      },
      onRequestSent: () => {
        this.#request = 'sent'
        if (this.#isHalfClosed) this.#connection.socket?.end()
      },
      onResponseStart: ({ rawHeaders }, status, _headers, statusText = '') => {
        if (status < 200) return
        this.#head = { status, statusText, headers: textsOf(rawHeaders) }
        this.#wake()
      },
      onResponseData: (controller, bytes) => {
        if (bytes.length === 0) return
        this.#pieces.push(bytes)
        this.#waitingBytes += bytes.length
        // The reader resumes the connection when it has taken the bytes, and waits again.
        const isFull = this.#waitingBytes >= chunkBytes
        if (isFull) controller.pause()
        if (isFull || ++this.#arrivedPieces <= gathering.afterPieces) this.#wake()
        else this.#gatherTimer ??= setTimeout(() => this.#wake(), gathering.ms)
      },
      onResponseEnd: ({ rawTrailers }) => {
        this.trailers = textsOf(rawTrailers)
        this.#end('complete')
      },
      onResponseError: (_controller, error) => this.#end({ error })
    }
  }

  /** undici would close the connection if the body threw, and would mark the body as whole if it just ended. So a cut-off body does neither. */
  async *#send(body: AsyncIterable<Uint8Array | string>): AsyncGenerator<Uint8Array | string, void, undefined> {
    const { socket } = this.#connection
    try {
      for await (const piece of body) {
        if (this.#outcome !== undefined || this.#request === 'cut off') break
        if (piece.length === 0) continue
        // A small body leaves together with its end. Otherwise Kubo may answer in between, and then closes the connection.
        socket?.cork()
        process.nextTick(() => socket?.uncork())
        this.#request = 'begun'
        yield piece
      }
    } catch (error) {
      this.cutOff(error)
    }
    while (this.#request === 'cut off' && this.#outcome === undefined) await (this.#changed ??= Promise.withResolvers()).promise
    if (this.#outcome !== undefined) throw disposed
  }

  async #nextChange(): Promise<void> {
    if (typeof this.#outcome === 'object') throw this.#outcome.error
    const { promise } = (this.#changed ??= Promise.withResolvers())
    if (this.#outcome === undefined) this.#controller?.resume()
    await promise
  }

  #wake(): void {
    clearTimeout(this.#gatherTimer)
    this.#gatherTimer = undefined
    this.#changed?.resolve()
    this.#changed = undefined
  }

  #end(outcome: 'complete' | { readonly error: unknown }): void {
    if (this.#outcome !== undefined) return
    this.#outcome = outcome
    this.#signal?.removeEventListener('abort', this.#onAbort)
    if (outcome !== 'complete') this.#controller?.abort(disposed)
    this.#connection.release?.(outcome === 'complete' && this.#request === 'sent' && !this.#isHalfClosed)
    this.#wake()
  }
}

function textsOf(raw: Dispatcher.DispatchController['rawHeaders']): readonly string[] {
  return Array.isArray(raw) ? raw.map(bytes => bytes.toString('latin1')) : []
}
