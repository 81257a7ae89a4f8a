/**
 * Requests to the Kubo of one holder, on connections that are kept alive. Nearly all content passes here, so it is not Node's HTTP client,
 * which allocates twice for each read: bodies are copied once, into chunks that are used again.
 */
import { type IncomingHttpHeaders, validateHeaderName, validateHeaderValue } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
import { invalid } from '../../src/errors.ts'
import { ChunkWriter, type OnBytes } from '../../src/runtime/chunks.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import { type ResponseHead, ResponseParser } from '../kubo/http/response-parser.ts'
import type { KuboRequest, KuboResponse } from './kubo-proxy.ts'

/** The bytes of the connection go to `onBytes`, or come as `data` events. */
type Connect = (options: { readonly onBytes: OnBytes; readonly signal: AbortSignal }) => Promise<Duplex>

/** Enough for the bursts of a few browsers, or verifying clients. */
const idleMax = 32
const idleMs = 30_000

export class HolderConnections implements Disposable {
  readonly #connect: Connect
  readonly #all = new Set<Connection>()
  /** The most recently used is last, so that those of a burst expire. */
  readonly #idle: Connection[] = []
  readonly #closing = new AbortController()

  constructor(connect: Connect) {
    this.#connect = connect
  }

  /** As `KuboProxy.send`. */
  async send(request: KuboRequest, signal: AbortSignal): Promise<KuboResponse> {
    const head = headOf(request)
    for (;;) {
      signal.throwIfAborted()
      const idle = this.#idle.pop()
      const connection = idle ?? (await this.#openUnlessAborted(signal))
      try {
        return await connection.send(request.method, head, signal)
      } catch (error) {
        // The gateway may have closed an idle connection just now.
        if (idle === undefined) throw error
      }
    }
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new Error('closed'))
    for (const connection of this.#all) connection.close()
  }

  /** A connection whose request was aborted meanwhile is kept for the next one. */
  async #openUnlessAborted(signal: AbortSignal): Promise<Connection> {
    const opening = this.#open()
    try {
      return await unlessAborted(opening, signal)
    } catch (error) {
      opening.then(connection => connection.becomeIdle()).catch(() => {})
      throw error
    }
  }

  async #open(): Promise<Connection> {
    const { signal } = this.#closing
    const connection: Connection = new Connection({
      onIdle: () => (this.#idle.length < idleMax ? this.#idle.push(connection) : connection.close()),
      onClosed: () => {
        this.#all.delete(connection)
        if (this.#idle.includes(connection)) this.#idle.splice(this.#idle.indexOf(connection), 1)
      }
    })
    const socket = await this.#connect({ onBytes: connection.onBytes, signal })
    this.#all.add(connection)
    connection.attach(socket)
    if (signal.aborted) connection.close()
    return connection
  }
}

/** Carries one request at a time. */
class Connection {
  readonly #pool: { onIdle(): unknown; onClosed(): void }
  readonly #chunks = new ChunkWriter(chunk => this.#pass(chunk))
  readonly #parser = new ResponseParser({
    head: head => this.#begin(head),
    content: bytes => this.#chunks.write(bytes),
    end: trailers => this.#finish(trailers)
  })
  #socket: Duplex | undefined
  /** The request that has no response yet. */
  #waiting: { resolve(response: KuboResponse): void; reject(error: unknown): void } | undefined
  /** The response whose body is arriving. */
  #response: Response | undefined
  #idleTimer: NodeJS.Timeout | undefined
  #isIdle = false
  #isClosed = false

  constructor(pool: { onIdle(): unknown; onClosed(): void }) {
    this.#pool = pool
  }

  readonly onBytes = (bytes: Buffer, isMoreComing = false): void => {
    if (this.#waiting === undefined && this.#response === undefined) return this.close()
    const parser = this.#parser
    parser.read(bytes)
    if (!isMoreComing) this.#chunks.flush()
    if (parser.isUnparsable) this.close(new Error('its response is not HTTP'))
    else if (this.#waiting !== undefined || this.#response !== undefined) return
    else if (parser.isIdle && !parser.isClosing) this.becomeIdle()
    else this.close()
  }

  attach(socket: Duplex): void {
    this.#socket = socket
    socket.on('data', this.onBytes).on('error', error => this.close(error))
    socket.once('close', () => this.close())
    socket.once('end', () => {
      if (this.#parser.endsWithConnection) this.#finish('')
      this.close()
    })
    if (socket.destroyed) this.close()
  }

  /** @param signal aborts the request until its response begins */
  async send(method: string, head: string, signal: AbortSignal): Promise<KuboResponse> {
    if (this.#isClosed) throw new Error('the connection was closed')
    const waiting = Promise.withResolvers<KuboResponse>()
    const abort = () => this.#waiting === waiting && this.close(signal.reason)
    this.#isIdle = false
    this.#waiting = waiting
    this.#parser.sent({ method })
    this.#socket?.write(head, 'latin1')
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort)
    try {
      return await waiting.promise
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }

  becomeIdle(): void {
    if (this.#isClosed) return
    this.#isIdle = true
    this.#idleTimer = this.#idleTimer?.refresh() ?? setTimeout(() => this.#isIdle && this.close(), idleMs).unref()
    this.#socket?.resume()
    this.#pool.onIdle()
  }

  close(reason?: unknown): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearTimeout(this.#idleTimer)
    this.#pool.onClosed()
    this.#socket?.destroy()
    this.#waiting?.reject(reason ?? new Error('it closed the connection without a response'))
    this.#response?.destroy()
    this.#waiting = this.#response = undefined
  }

  #begin(head: ResponseHead): void {
    if (head.status < 200 || this.#waiting === undefined) return
    // A complete response has given up the connection.
    const response: Response = new Response(head, {
      resume: () => this.#response === response && this.#socket?.resume(),
      close: () => this.#response === response && this.close()
    })
    this.#response = response
    this.#waiting.resolve(response)
    this.#waiting = undefined
  }

  #pass(chunk: Buffer): void {
    const response = this.#response
    if (response !== undefined && (!response.push(chunk) || response.isPaused())) this.#socket?.pause()
  }

  #finish(trailers: string): void {
    this.#chunks.flush()
    const response = this.#response
    this.#response = undefined
    if (response === undefined) return
    response.rawTrailers = fieldsOf(trailers.split('\r\n'))
    response.complete = true
    response.push(null)
  }
}

/** It buffers nothing ahead of its reader. One that is cut off closes without `end`. */
class Response extends Readable implements KuboResponse {
  readonly statusCode: number
  readonly statusMessage: string
  readonly rawHeaders: readonly string[]
  readonly headers: IncomingHttpHeaders = Object.create(null)
  rawTrailers: readonly string[] = []
  complete = false
  readonly #connection: { resume(): unknown; close(): unknown }

  constructor({ status, text }: ResponseHead, connection: { resume(): unknown; close(): unknown }) {
    super({ highWaterMark: 0 })
    const [statusLine = '', ...lines] = text.split('\r\n')
    this.#connection = connection
    this.statusCode = status
    this.statusMessage = statusLine.slice('HTTP/1.1 200 '.length)
    this.rawHeaders = fieldsOf(lines)
    for (let at = 0; at < this.rawHeaders.length; at += 2) {
      const [name, value] = [this.rawHeaders[at]?.toLowerCase() ?? '', this.rawHeaders[at + 1]]
      const before = this.headers[name]
      this.headers[name] = before === undefined ? value : `${before}, ${value}`
    }
  }

  override _read(): void {
    this.#connection.resume()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#connection.close()
    done(error)
  }
}

/** @throws if a part would end its line, and so could make a second request */
function headOf({ method, path, headers }: KuboRequest): string {
  if (/[^\x21-\xff]/.test(method + path)) throw invalid('the path has a character that must be escaped')
  // As http-proxy does for the configured gateways. Kubo would send a redirect.
  const target = path.replace(/^[^?]*/, beforeQuery => beforeQuery.replace(/\/{2,}/g, '/'))
  let head = `${method} ${target} HTTP/1.1\r\n${headers.host === undefined ? 'host: 127.0.0.1\r\n' : ''}`
  for (const [name, values = []] of Object.entries(headers)) {
    validateHeaderName(name)
    for (const value of typeof values === 'string' ? [values] : values) {
      validateHeaderValue(name, value)
      head += `${name}: ${value}\r\n`
    }
  }
  return `${head}\r\n`
}

/** @returns names and values in turn */
function fieldsOf(lines: readonly string[]): string[] {
  const fields: string[] = []
  for (const line of lines) {
    const colon = line.indexOf(':')
    // Not `trim`: bytes of UTF-8 are read as Latin-1, in which 0xa0 is a space.
    if (colon > 0) fields.push(line.slice(0, colon), line.slice(colon + 1).replace(/^[ \t]+/, ''))
  }
  return fields
}
