/**
 * Writes a response in the form of Kubo's, with sorted headers. HTTP/1.1 clients get chunks and trailers. For HTTP/1.0 clients the end of the
 * connection ends the body.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Reader } from '../../../src/api/call-options.ts'
import { recycle } from '../../../src/runtime/chunks.ts'
import { brokenChunk } from '../../../src/runtime/http-call.ts'
import { closeLingering, lingerAfterResponse, resetLater } from '../../http/closing.ts'
import { SocketReader, waitForDrain } from '../../http/reader.ts'
import type { Header } from './head.ts'

/** HAProxy drops the chunks that it reads together with a broken one, and the last of them has the error message. */
const breakDelayMs = 200

export class ResponseWriter {
  readonly #response: ServerResponse
  readonly #socket: Socket
  readonly #mustClose: () => boolean
  #reader: Reader | undefined
  #isAborted = false

  /** @param options.mustClose whether the connection must end with this response. It is asked when the head is written */
  constructor(response: ServerResponse, { mustClose }: { readonly mustClose: () => boolean }) {
    this.#response = response
    this.#socket = response.req.socket
    this.#mustClose = mustClose
  }

  /** The head has been sent, so an error can only be reported in a trailer. */
  get hasBegun(): boolean {
    return this.#response.headersSent || this.#isAborted
  }

  /** The response has ended or the client has left. Further writes are dropped. */
  get isOver(): boolean {
    return this.#isAborted || this.#response.writableEnded || !this.#socket.writable
  }

  /** The client's read progress, for the backpressure of lists. */
  get reader(): Reader {
    const response = this.#response
    this.#reader ??= new SocketReader(this.#socket, run => (response.closed ? run() : void response.once('close', run)))
    return this.#reader
  }

  /** Sends a complete response. */
  send(status: number, headers: readonly Header[], body: Buffer | string): void {
    const bytes = typeof body === 'string' ? Buffer.from(body) : body
    this.begin(status, headers, { length: String(bytes.length) })
    this.write(bytes)
    this.end()
  }

  /** Sends the head of a response whose body follows in pieces. @param options.length of the body. Without it, the body has chunks */
  begin(status: number, headers: readonly Header[], { length }: { readonly length?: string | undefined } = {}): void {
    if (this.hasBegun || this.isOver) return
    const response = this.#response
    const { httpVersion, method } = response.req
    const isChunked = length === undefined && httpVersion === '1.1' && method !== 'HEAD' && status !== 204 && status !== 304
    // Node throws if a response without chunks announces trailers.
    const sent = headers.filter(([name]) => isChunked || name.toLowerCase() !== 'trailer')
    sent.sort(([one], [other]) => (one < other ? -1 : one > other ? 1 : 0))
    // Node would put its date after the length.
    if (length !== undefined) sent.push(['Date', new Date().toUTCString()], ['Content-Length', length])
    if (this.#mustClose()) response.shouldKeepAlive = false
    // Node would add `Connection: keep-alive`, which HTTP/1.1 implies.
    if (response.shouldKeepAlive && httpVersion === '1.1') response.removeHeader('Connection')
    else lingerAfterResponse(response.req, this.#socket)
    // The head leaves in one packet with whatever is written in this tick.
    response.cork()
    process.nextTick(() => this.#uncork())
    response.writeHead(status, sent as [string, string][]).flushHeaders() // Node only reads them
  }

  /**
   * @param content must not be changed before `onSent` is called
   * @returns `false` if the client is slower, so the caller should wait for {@link drained}
   */
  write(content: Buffer | string, onSent?: () => void): boolean {
    if (this.isOver || content.length === 0 || this.#response.write(content, onSent)) return true
    // Node holds back what is written until the end of the tick, and so asks for a pause after every large piece.
    this.#uncork()
    return this.#socket.writableLength === 0
  }

  /** As {@link write}, for a piece of an `HttpCall` that nothing else refers to. Its memory is used again. */
  forward(bytes: Buffer): boolean {
    return this.write(bytes, () => recycle(bytes))
  }

  /** Resolves when the socket accepts more, or the client has left. */
  drained(): Promise<void> {
    return waitForDrain(this.#response)
  }

  /** Trailers report errors. If the response cannot have any, as with HTTP/1.0, it is aborted instead. */
  end(trailers: readonly Header[] = []): void {
    if (this.isOver) return
    if (trailers.length > 0 && !this.#response.chunkedEncoding) return this.abort()
    this.#response.addTrailers(trailers as [string, string][]) // Node only reads them
    this.#response.end()
  }

  /** Ends the connection so that the client does not take the response for complete. */
  abort(): void {
    if (this.isOver) return
    const socket = this.#socket
    this.#isAborted = true
    this.#uncork()
    if (!this.#response.chunkedEncoding) return resetLater(socket)
    // Node's `fetch` would take the mere end of the connection for the end of a response that has `Connection: close`.
    setTimeout(() => {
      if (socket.writable) socket.write(brokenChunk)
      closeLingering(socket)
    }, breakDelayMs)
  }

  #uncork(): void {
    if (this.#response.writableCorked > 0) this.#response.uncork()
  }
}

/** Text for a header or trailer. UTF-8 is sent as it is, as by Go, and line breaks become spaces. */
export function headerText(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must not get into a head
  return Buffer.from(text.replace(/[\u0000-\u0008\u000a-\u001f\u007f]+/g, ' '), 'utf8').toString('latin1')
}
