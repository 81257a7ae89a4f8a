/**
 * Node's HTTP server, set up to treat clients as Kubo's does: it has no time limits, takes long heads, answers a client that has closed its
 * sending side, and runs the requests of one connection one after another.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { invalid, messageOf } from '../../../src/errors.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { closeLingering } from '../../http/closing.ts'
import { logOf, requestLog } from '../../http/request-log.ts'
import { EscapedSocket, hasUnescapedTarget } from './escaped-socket.ts'
import type { ClientExchange } from './exchange.ts'
import { hasBody, type RequestHead } from './head.ts'
import { ResponseWriter } from './response-writer.ts'
import { withoutAuthority } from './target.ts'

/** The limit of Kubo, 1 MiB, and what Go adds to it. */
export const headBytesMax = (1 << 20) + 4_096
/** A connection with more requests that wait for their turn is closed. Node would read any number of them into memory. */
const waitingMax = 1_000

/** Kubo's message if a client leaves. It is one object for all calls, because every call ends with it. */
const canceled = new Error('context canceled')

type ServeClient = (exchange: ClientExchange) => Promise<void>

interface ClientError extends NodeJS.ErrnoException {
  /** The last bytes that were read. */
  readonly rawPacket?: Buffer
}

interface Connection {
  /** The requests whose responses have not ended. */
  requests: number
  /** The request that is being served. */
  current?: ServedExchange | undefined
  /** Why no more bytes of the client can be parsed. */
  error?: ClientError | undefined
}

export class RpcServer {
  readonly server: Server
  readonly #serve: ServeClient
  readonly #logRequest: ReturnType<typeof requestLog>
  readonly #connections = new Map<Duplex, Connection>()

  constructor(serve: ServeClient, log: Log) {
    this.#serve = serve
    // Kubo's protocol has status 500 for every error of a command.
    this.#logRequest = requestLog(log, { is500Expected: true })
    const server = createServer({ maxHeaderSize: headBytesMax, requestTimeout: 0, headersTimeout: 0, keepAliveTimeout: 0 })
    // By default Node silently drops the headers after the first thousand, and ends the connection of a half-closed client at once.
    this.server = Object.assign(server, { maxHeadersCount: 0, httpAllowHalfOpen: true })
    server.on('connection', socket => this.#onConnection(socket))
    server.on('request', (request, response) => this.#onRequest(request, response, { expectsContinue: false }))
    server.on('checkContinue', (request, response) => this.#onRequest(request, response, { expectsContinue: true }))
    server.on('checkExpectation', (_request, response) => {
      response.writeHead(417, { Connection: 'close', Date: new Date().toUTCString(), 'Content-Length': 0 }).end()
    })
    server.on('clientError', (error: ClientError, socket) => this.#onClientError(error, socket as Socket)) // streams are used as sockets
  }

  get isBusy(): boolean {
    return this.#connections.values().some(({ requests }) => requests > 0)
  }

  /** Serves a connection that the server has not accepted itself. */
  accept(stream: Duplex): void {
    this.server.emit('connection', stream)
  }

  /** Stops listening. Resolves when all connections have closed. */
  close(): Promise<unknown> {
    this.server.close()
    return Promise.all(this.#connections.keys().map(socket => new Promise(resolve => socket.once('close', resolve))))
  }

  /** A connection that is already closing is left alone, because its client may still be reading. */
  closeIdle(): void {
    for (const [socket, { requests }] of this.#connections) if (requests === 0 && !socket.writableEnded) socket.destroy()
  }

  closeRevoked(): void {
    for (const [socket, { current }] of this.#connections) if (current?.isRevoked?.()) socket.destroy()
  }

  destroyAll(): void {
    for (const socket of this.#connections.keys()) socket.destroy()
  }

  #onConnection(socket: Duplex): void {
    const connection: Connection = { requests: 0 }
    this.#connections.set(socket, connection)
    socket.once('end', () => connection.current?.cancel())
    socket.once('close', () => this.#connections.delete(socket))
  }

  #onRequest(request: IncomingMessage, response: ServerResponse, options: { readonly expectsContinue: boolean }): void {
    const { socket } = request
    const connection = this.#connections.get(socket)
    if (connection === undefined || connection.requests > waitingMax) return void socket.destroy()
    // The connection has ended with an earlier response, and is only read so that the client gets that response.
    if (socket.writableEnded) return void request.resume()
    this.#logRequest(request, response)
    connection.requests++
    const exchange = new ServedExchange(request, response, { ...options, connection })
    response.once('close', () => {
      exchange.cancel()
      if (--connection.requests === 0 && connection.error) refuse(socket, connection.error)
    })
    const run = (): void => void this.#run(exchange, connection)
    // Node gives a response the socket when the responses before it have ended.
    if (response.socket === null) response.once('socket', () => queueMicrotask(run))
    else run()
  }

  async #run(exchange: ServedExchange, connection: Connection): Promise<void> {
    const { request, head, response } = exchange
    connection.current = exchange
    try {
      const served = head.target.startsWith('/') ? this.#serve(exchange) : response.send(400, [], `${STATUS_CODES[400]}\n`)
      if (request.socket.readableEnded) exchange.cancel()
      await served
    } catch (error) {
      logOf(request, exchange.rawResponse).error({ err: error, reason: messageOf(error) }, 'kubo call failed')
      response.abort()
    } finally {
      if (connection.current === exchange) connection.current = undefined
      exchange.end()
    }
  }

  /** Node reports each further read of such a connection too. The requests before the error still get their responses. */
  #onClientError(error: ClientError, socket: Socket): void {
    const connection = this.#connections.get(socket)
    if (connection === undefined || !socket.writable) return
    const { code, rawPacket } = error
    if (connection.requests > 0) {
      connection.error ??= error
      connection.current?.wakeReader()
    } else if (code === 'HPE_INVALID_URL' && rawPacket !== undefined && hasUnescapedTarget(rawPacket)) {
      this.#connections.delete(socket)
      this.accept(new EscapedSocket(socket, rawPacket))
    } else refuse(socket, error)
  }
}

class ServedExchange implements ClientExchange {
  readonly head: RequestHead
  readonly response: ResponseWriter
  readonly request: IncomingMessage
  readonly rawResponse: ServerResponse
  readonly socket: Socket
  isRevoked: ClientExchange['isRevoked']
  readonly #connection: Connection
  readonly #expectsContinue: boolean
  #controller: AbortController | undefined
  #onCancel: ((reason: Error) => void) | undefined
  #isCanceled = false
  #hasEnded = false
  #wake: (() => void) | undefined

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    { connection, expectsContinue }: { readonly connection: Connection; readonly expectsContinue: boolean }
  ) {
    const { method = '', url = '', rawHeaders: headers, socket } = request
    const isEscaped = socket instanceof EscapedSocket
    this.head = { method, target: withoutAuthority(url), headers }
    this.request = request
    this.rawResponse = response
    this.socket = isEscaped ? socket.original : socket
    this.#connection = connection
    this.#expectsContinue = expectsContinue
    // The bytes that follow an unread body cannot be taken for the next request.
    const mustClose = (): boolean => isEscaped || (!request.complete && hasBody(this.head))
    this.response = new ResponseWriter(response, { mustClose })
  }

  get address(): string | undefined {
    return this.socket.remoteAddress
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#isCanceled) this.#controller.abort(canceled)
    return this.#controller.signal
  }

  onCancel(listener: (reason: Error) => void): void {
    if (this.#isCanceled) listener(canceled)
    else this.#onCancel = listener
  }

  /** The iterator of the request would wait for ever after a parse error, and ending it would destroy the connection before the response. */
  async *body(): AsyncGenerator<Buffer, void, undefined> {
    const { request } = this
    if (this.#expectsContinue && !this.response.hasBegun) this.rawResponse.writeContinue()
    request.on('readable', () => this.wakeReader())
    while (!this.#hasEnded) {
      const bytes: Buffer | null = request.read()
      if (bytes !== null) yield bytes
      else if (request.complete && request.readableLength === 0) return
      else if (request.destroyed || this.#connection.error) break
      else await new Promise<void>(resolve => (this.#wake = resolve))
    }
    throw invalid('unexpected EOF')
  }

  wakeReader(): void {
    this.#wake?.()
  }

  cancel(): void {
    this.#isCanceled = true
    this.#controller?.abort(canceled)
    this.#onCancel?.(canceled)
    this.wakeReader()
  }

  /** Drops the rest of the body. A client may read the response only once it has sent everything. */
  end(): void {
    this.#hasEnded = true
    this.cancel()
    this.request.removeAllListeners('readable').resume()
  }
}

/** Answers a request that cannot be parsed, as Go does. */
function refuse(socket: Socket, { code }: ClientError): void {
  if (!socket.writable) return
  const status = code === 'HPE_HEADER_OVERFLOW' ? 431 : 400
  const text = `${status} ${STATUS_CODES[status]}`
  socket.write(`HTTP/1.1 ${text}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${text}`)
  closeLingering(socket)
}
