/**
 * HTTP/1.1 to one server, on sockets or streams that the caller opens. There is no limit on connections or time, because a call may be an
 * endless stream. Each connection is a client of undici. Its pool would not say which socket carries a call, and keeps any number of idle ones.
 */
import type { Duplex } from 'node:stream'
import type { buildConnector } from 'undici'
import { Client } from './http-agent.ts'
import { HttpCall, type HttpConnection, type HttpRequest } from './http-call.ts'

export interface IdleLimits {
  /** How many connections stay open between calls. */
  readonly count: number
  /** For how long. It must be shorter than any limit of the server or a router. */
  readonly ms: number
}

/** The socket may still be connecting. */
type Connect = () => Duplex | Promise<Duplex>

/** The limit for the head of a response, and for its trailers, which can have a long error message. */
const headBytesMax = 1 << 20

export class HttpConnections implements Disposable {
  readonly #connect: Connect
  readonly #limits: IdleLimits
  readonly #all = new Set<Connection>()
  /** The connection that was used last is taken first, so that those of a burst expire. */
  readonly #idle: Connection[] = []

  constructor(connect: Connect, limits: IdleLimits) {
    this.#connect = connect
    this.#limits = limits
  }

  /** Whether the next call gets a connection that is already open. The server may be closing that connection at this moment. */
  get hasOpenConnection(): boolean {
    return this.#idle.at(-1)?.socket?.destroyed === false
  }

  /** @param signal aborts the call at any time */
  send(request: HttpRequest, signal?: AbortSignal): HttpCall {
    const connection = this.#idle.pop() ?? this.#open()
    connection.call = new HttpCall(connection, request, signal)
    return connection.call
  }

  /** Tells the calls that the server is down. */
  failWaiting(reason: unknown): void {
    for (const { call } of this.#all) call?.onOutage(reason)
  }

  /** Fails the running calls. */
  [Symbol.dispose](): void {
    this.#idle.length = 0
    for (const connection of this.#all) connection.release(false)
  }

  #open(): Connection {
    const connection: Connection = new Connection(this.#connect, this.#limits, isReusable => {
      connection.call = undefined
      if (isReusable && this.#idle.length < this.#limits.count) return void this.#idle.push(connection)
      this.#all.delete(connection)
      // This may run inside undici's parser, which must not be destroyed from there.
      queueMicrotask(() => void connection.client.destroy())
    })
    this.#all.add(connection)
    return connection
  }
}

/** Its client opens a new socket whenever the last one has closed. */
class Connection implements HttpConnection {
  readonly client: Client
  readonly release: (isReusable: boolean) => void
  socket: Duplex | undefined
  call: HttpCall | undefined

  constructor(connect: Connect, { ms }: IdleLimits, release: Connection['release']) {
    const connector: buildConnector.connector = (_target, onConnected) =>
      void Promise.try(connect).then(
        socket => {
          this.socket = socket
          onConnected(null, socket as never) // undici needs only a duplex stream
        },
        error => onConnected(error, null)
      )
    this.release = release
    // Only a request without a `Host` header shows this origin.
    this.client = new Client('http://127.0.0.1', {
      connect: connector,
      maxHeaderSize: headBytesMax,
      headersTimeout: 0,
      bodyTimeout: 0,
      keepAliveTimeout: ms,
      keepAliveMaxTimeout: ms
    })
  }
}
