/**
 * A response that the proxy writes itself, in the form of Go's HTTP server: sorted headers, then the date and the framing. HTTP/1.1 clients get chunks and
 * trailers. For HTTP/1.0 clients the end of the connection ends the body.
 */
import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import type { Reader } from '../../../src/api/call-options.ts'
import { resetLater } from '../../http/closing.ts'
import { SocketReader, waitForDrain } from '../../http/reader.ts'
import { brokenChunk } from './body.ts'

export type Header = readonly [name: string, value: string]

interface ResponseWriterParts {
  readonly client: Socket
  /** The client speaks HTTP/1.0. */
  readonly isHttp10: boolean
  /** The connection must end after this response, because the client asked for it. */
  readonly isLast: boolean
  /** Whether the request was read to its end. If not, the connection cannot carry another request. */
  readonly isBodyRead: () => boolean
  /** Called when the response is complete or aborted. `mustClose`: the connection must end. */
  readonly onEnd: (mustClose: boolean) => void
}

/** HAProxy drops the chunks that it reads together with a broken one, and the last of them has the error message. */
const breakDelayMs = 200

export class ResponseWriter {
  readonly #parts: ResponseWriterParts
  #state: 'none' | 'chunked' | 'until the end' | 'over' = 'none'
  #mustClose = false
  #reader: Reader | undefined
  #onOver: (() => void) | undefined

  constructor(parts: ResponseWriterParts) {
    this.#parts = parts
  }

  /** The head has been sent, so an error can only be reported in a trailer. */
  get hasBegun(): boolean {
    return this.#state !== 'none'
  }

  /** The response has ended or the client has left. Further writes are dropped. */
  get isOver(): boolean {
    return this.#state === 'over' || this.#parts.client.destroyed || !this.#parts.client.writable
  }

  get isHttp10(): boolean {
    return this.#parts.isHttp10
  }

  /** The client's read progress, for the backpressure of lists. */
  get reader(): Reader {
    const { client } = this.#parts
    this.#reader ??= new SocketReader(client, run => {
      this.#onOver = () => {
        this.#onOver = undefined
        client.off('close', over)
        run()
      }
      const over = () => this.#onOver?.()
      client.once('close', over)
    })
    return this.#reader
  }

  /** Sends `100 Continue`. */
  sendContinue(): void {
    if (!this.hasBegun && !this.isOver && !this.#parts.isHttp10) this.#parts.client.write('HTTP/1.1 100 Continue\r\n\r\n')
  }

  /** Sends a complete response. */
  send(status: number, headers: readonly Header[], body: Buffer | string): void {
    const bytes = typeof body === 'string' ? Buffer.from(body) : body
    this.#writeHead(status, headers, `Content-Length: ${bytes.length}\r\n`)
    this.#parts.client.write(bytes)
    this.#finish()
  }

  /** Sends the head of a response whose body follows in pieces. */
  begin(status: number, headers: readonly Header[]): void {
    const { isHttp10 } = this.#parts
    this.#writeHead(status, headers, isHttp10 ? '' : 'Transfer-Encoding: chunked\r\n')
    this.#state = isHttp10 ? 'until the end' : 'chunked'
  }

  /** Sends one chunk. @returns `false` if the caller should wait for {@link drained} */
  write(text: string): boolean {
    const { client } = this.#parts
    if (this.isOver || text === '') return true
    return client.write(this.#state === 'chunked' ? `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n` : text)
  }

  /** As {@link write}. `bytes` must not be changed afterwards. */
  writeBytes(bytes: Buffer): boolean {
    const { client } = this.#parts
    if (this.isOver || bytes.length === 0) return true
    if (this.#state !== 'chunked') return client.write(bytes)
    // Corked, so that the three writes are one system call.
    client.cork()
    client.write(`${bytes.length.toString(16)}\r\n`, 'latin1')
    client.write(bytes)
    const acceptsMore = client.write('\r\n', 'latin1')
    client.uncork()
    return acceptsMore
  }

  /** Resolves when the socket accepts more, or the client has left. */
  drained(): Promise<void> {
    return waitForDrain(this.#parts.client)
  }

  /** @param trailers are left out for HTTP/1.0 clients, which cannot read them */
  end(trailers: readonly Header[] = []): void {
    if (this.#state === 'chunked' && !this.isOver) {
      this.#parts.client.write(`0\r\n${trailers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`, 'latin1')
    }
    this.#finish()
  }

  /** Ends the connection so that the client does not take the response for complete. */
  abort(): void {
    if (this.#state === 'over') return
    const { client } = this.#parts
    const looksFinished = this.#state !== 'chunked'
    const isOpen = !this.isOver
    this.#state = 'over'
    this.#onOver?.()
    const end = () => this.#parts.onEnd(true)
    if (looksFinished && !client.destroyed) resetLater(client, end)
    else if (!isOpen) end()
    else
      setTimeout(() => {
        if (client.writable) client.write(brokenChunk)
        end()
      }, breakDelayMs)
  }

  #writeHead(status: number, headers: readonly Header[], framing: string): void {
    const { client, isHttp10, isLast, isBodyRead } = this.#parts
    if (this.hasBegun || this.isOver) return
    const sorted = [...headers]
    const isUnread = !isBodyRead()
    if (isUnread) sorted.push(['Connection', 'close'])
    sorted.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0))
    const lines = sorted.map(([name, value]) => `${name}: ${value}\r\n`).join('')
    const closing = isLast && !isUnread && !isHttp10 ? 'Connection: close\r\n' : ''
    const [length, coding] = framing.startsWith('Content-Length') ? [framing, ''] : ['', framing]
    this.#state = 'until the end'
    this.#mustClose = isUnread || isLast || isHttp10
    // Corked, so that everything written in this tick leaves in one packet.
    client.cork()
    process.nextTick(() => client.uncork())
    const start = `HTTP/1.${isHttp10 ? 0 : 1} ${status} ${STATUS_CODES[status] ?? ''}\r\n`
    client.write(`${start}${lines}Date: ${httpDate()}\r\n${length}${closing}${coding}\r\n`, 'latin1')
  }

  #finish(): void {
    if (this.#state === 'over') return
    this.#state = 'over'
    this.#onOver?.()
    this.#parts.onEnd(this.#mustClose)
  }
}

let date = ''
let dateSecond = 0

function httpDate(): string {
  const second = Math.floor(Date.now() / 1_000)
  if (second !== dateSecond) {
    dateSecond = second
    date = new Date(second * 1_000).toUTCString()
  }
  return date
}

/** Text for a header or trailer. UTF-8 is sent as it is, as by Go, and line breaks become spaces. */
export function headerText(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must not get into a head
  return Buffer.from(text.replace(/[\u0000-\u0008\u000a-\u001f\u007f]+/g, ' '), 'utf8').toString('latin1')
}
