/** The Kubo behind the proxy: connections for requests that pass through, and calls that the proxy makes itself. */

import { type Agent, type IncomingMessage, request as openHttp } from 'node:http'
import { request as openHttps, Agent as TlsAgent } from 'node:https'
import type { OnReadOpts, Socket } from 'node:net'
import { type Readable, Transform, type TransformCallback } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { closeWhenDead } from '../../../src/runtime/dead-connections.ts'
import { Listeners } from '../../../src/runtime/listeners.ts'
import { kuboAddress } from '../../../src/text/address.ts'
import { brokenChunk } from './body.ts'
import { IdleConnections } from './idle-connections.ts'
import { KuboAgent, KuboSocket, type KuboTarget } from './kubo-socket.ts'
import { byteLinesOf } from './lines.ts'
import { UploadConnection } from './upload-connection.ts'

/** Maximum of a response that is read as a whole. */
const replyBytesMax = 64 << 20

export interface KuboResponse {
  readonly status: number
  readonly headers: readonly string[]
  readonly body: Buffer
}

/** A `stopped` Kubo refuses connections, so it costs nothing to try. An `unresponsive` one is not tried. */
export type KuboState = 'up' | 'stopped' | 'unresponsive'

export interface KuboCall {
  readonly query?: URLSearchParams | undefined
  /** Headers of the client for which the call is made. Names and values alternate. */
  readonly headers?: readonly string[] | undefined
  /** Kubo must authorize the client by its own headers, so the secret of this peer is left out. */
  readonly omitsOwnSecret?: boolean
  /** The call is made, and stays open, also if Kubo is known to be down. */
  readonly isProbe?: boolean
  readonly signal?: AbortSignal | undefined
}

interface KuboUploadCall extends Pick<KuboCall, 'headers'> {
  readonly query: URLSearchParams
  /** The content type of the body. */
  readonly type: string
  readonly signal: AbortSignal
  /** Gets the bytes of the body first. If it returns `false`, the body ends with {@link brokenChunk} instead of them. */
  readonly admits?: ((bytes: Buffer) => boolean) | undefined
}

/** Dispose of it when the answer has been read or is not needed. That ends the call. */
export interface KuboUpload extends Disposable {
  /** Values of Kubo's answer, as from {@link Upstream.lines}. */
  readonly values: AsyncGenerator<unknown, void, undefined>
}

export class Upstream implements Disposable {
  readonly #target: KuboTarget
  readonly #agent: Agent
  readonly #tlsName: string | null
  /** Port of Kubo's API, to translate browser origins; `null` for a Unix socket. */
  readonly port: number | null
  /** The `Authorization` header for calls of this peer, and of clients that the proxy has authorized. `null` if Kubo requires none. */
  readonly authorization: string | null
  /** Value of the `Host` header behind https, where one server may have many names. `null` keeps the header of the client. */
  readonly host: string | null
  readonly #outageListeners = new Listeners<[outage: ClusterError]>()
  /** A reverse proxy in front of Kubo may close idle connections after a few seconds. */
  readonly #idleUploads = new IdleConnections<KuboTarget, { readonly stream: Socket }>({ idleMs: 1_000 })
  #state: KuboState = 'up'

  /** @param node a multiaddress or a URL @throws ClusterError `invalid` */
  constructor(node: string, authorization: string | null) {
    const { origin, socketPath } = kuboAddress(node)
    const url = new URL(origin)
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const isTls = url.protocol === 'https:'
    const port = Number(url.port || (isTls ? 443 : 80))
    this.#target = socketPath === null ? { host, port } : { path: socketPath }
    this.#tlsName = isTls ? host : null
    this.port = socketPath === null ? port : null
    this.host = isTls ? url.host : null
    this.authorization = authorization
    this.#agent = isTls ? new TlsAgent({ keepAlive: true, maxFreeSockets: 64 }) : new KuboAgent(this.#target)
  }

  get state(): KuboState {
    return this.#state
  }

  /** The error for a call that is given up because Kubo is down. */
  get outage(): ClusterError {
    return this.unreachable(new Error(this.#state === 'unresponsive' ? 'no response' : 'no connection'))
  }

  /** When an outage begins, the calls that wait for a response fail. */
  setState(state: KuboState): void {
    if (state === this.#state) return
    this.#state = state
    if (state !== 'up') this.#outageListeners.notify(this.outage)
  }

  /** Calls `listener` when an outage begins, until the result is disposed of. */
  onOutage(listener: (outage: ClusterError) => void): Disposable {
    return this.#outageListeners.add(listener)
  }

  /**
   * Opens a connection for one client. It stays readable after Kubo has closed its side, and after a failed write.
   * @param onread receives the bytes. Ignored for TLS: they come as `data` events then
   */
  connect(onread?: OnReadOpts): Socket {
    if (this.#tlsName === null) return KuboSocket.open(this.#target, { allowHalfOpen: true, onread })
    // Kubo has no TLS, so this is a server in front of it. That server decides how early refusals arrive, and a plain TLS socket is enough.
    const socket = connectTls({ ...this.#target, servername: this.#tlsName, allowHalfOpen: true, ALPNProtocols: ['http/1.1'] } as never)
    closeWhenDead(socket)
    return socket
  }

  /** As {@link connect}, but it may be the connection of an upload that has just ended. */
  connectForUpload(): UploadConnection {
    // An idle socket may fail too, and then only closes.
    const stream = this.#idleUploads.take(this.#target)?.stream ?? this.connect().on('error', () => {})
    return new UploadConnection(stream, () => this.#idleUploads.keep(this.#target, { stream: stream.resume() }))
  }

  /**
   * Runs a command without a body and reads the whole response.
   * @throws ClusterError `kubo_unreachable`; the reason of `signal`
   */
  async post(command: string, call: KuboCall = {}): Promise<KuboResponse> {
    try {
      const answer = await this.#send(command, call)
      return { status: answer.statusCode ?? 0, headers: answer.rawHeaders, body: await bodyOf(answer) }
    } catch (error) {
      return this.#fail(error, call.signal)
    }
  }

  /**
   * Runs a command that answers one JSON value.
   * @throws ClusterError `kubo_error` with Kubo's message, and as {@link post}
   */
  async json(command: string, call: KuboCall = {}): Promise<unknown> {
    return jsonOf(await this.text(command, call))
  }

  /** As {@link json}, without parsing. */
  async text(command: string, call: KuboCall = {}): Promise<string> {
    const { status, body } = await this.post(command, call)
    const text = body.toString('utf8')
    if (status !== 200) throw kuboFailure(status, jsonOf(text), text)
    return text
  }

  /**
   * Runs a command that answers a stream of JSON values, one on each line.
   * @throws ClusterError as {@link json}, also after some values, if Kubo reports an error in its trailer
   */
  async *lines(command: string, call: KuboCall = {}): AsyncGenerator<unknown, void, undefined> {
    const answer = await this.#send(command, call).catch(error => this.#fail(error, call.signal))
    yield* this.#read(answer, call.signal)
  }

  /**
   * Runs a command with a body, which is read no faster than Kubo takes it. The answer may begin before the body has ended.
   * @throws ClusterError `kubo_unreachable`; the reason of `signal`, which ends the call at any time
   */
  async upload(command: string, body: Readable, call: KuboUploadCall): Promise<KuboUpload> {
    const { query, type, headers = [], signal, admits } = call
    signal.throwIfAborted()
    const authorization = this.authorization === null ? [] : ['Authorization', this.authorization]
    const request = (this.#tlsName === null ? openHttp : openHttps)({
      createConnection: () => this.connect(),
      method: 'POST',
      path: `/api/v0/${command}?${query}`,
      headers: [
        'Host',
        this.host ?? 'kubo',
        'Content-Type',
        type,
        ...headers,
        ...authorization,
        'Transfer-Encoding',
        'chunked',
        'Connection',
        'close'
      ],
      setHost: false
    })
    const stop = () => request.destroy()
    const breakBody = () => {
      filter?.unpipe(request)
      // Before the request has its connection, Kubo has got nothing.
      if (request.socket === null) return void stop()
      if (!request.socket.writable) return
      request.flushHeaders()
      request.socket.write(brokenChunk)
    }
    const transform = (bytes: Buffer, _: unknown, next: TransformCallback) => {
      if (admits?.(bytes) === false) breakBody()
      else next(null, bytes)
    }
    const filter = admits && new Transform({ transform })
    signal.addEventListener('abort', stop, { once: true })
    request.on('close', () => {
      signal.removeEventListener('abort', stop)
      body.unpipe(filter ?? request)
    })
    try {
      const answer = await new Promise<IncomingMessage>((resolve, reject) => {
        request.on('response', resolve).on('error', reject)
        const source = filter ? body.pipe(filter) : body
        source.pipe(request)
      })
      return { values: this.#read(answer, signal), [Symbol.dispose]: stop }
    } catch (error) {
      return this.#fail(error, signal)
    }
  }

  async *#read(answer: IncomingMessage, signal: AbortSignal | undefined): AsyncGenerator<unknown, void, undefined> {
    try {
      if (answer.statusCode !== 200) {
        const text = (await bodyOf(answer)).toString('utf8')
        throw kuboFailure(answer.statusCode ?? 0, jsonOf(text), text)
      }
      for await (const line of byteLinesOf(answer)) yield jsonOf(line.toString('utf8'))
      const failure = answer.trailers['x-stream-error']
      if (failure !== undefined) throw kuboFailure(500, undefined, Buffer.from(failure, 'latin1').toString('utf8'))
    } catch (error) {
      this.#fail(error, signal)
    } finally {
      answer.destroy()
    }
  }

  async #send(command: string, { query, headers = [], omitsOwnSecret = false, isProbe, signal }: KuboCall): Promise<IncomingMessage> {
    signal?.throwIfAborted()
    if (this.#state === 'unresponsive' && !isProbe) throw this.outage
    const path = `/api/v0/${command}${query?.size ? `?${query}` : ''}`
    const authorization = this.authorization === null || omitsOwnSecret ? [] : ['Authorization', this.authorization]
    for (;;) {
      const request = (this.#tlsName === null ? openHttp : openHttps)({
        ...('path' in this.#target ? { socketPath: this.#target.path } : this.#target),
        agent: this.#agent,
        method: 'POST',
        path,
        headers: ['Host', this.host ?? 'kubo', ...headers, ...authorization, 'Content-Length', '0'],
        setHost: false,
        ...(signal && { signal })
      })
      if (this.#tlsName !== null) request.once('socket', socket => closeWhenDead(socket))
      using _subscription = isProbe ? undefined : this.onOutage(outage => request.destroy(outage))
      try {
        return await new Promise((resolve, reject) => {
          request.on('response', resolve).on('error', reject).end()
        })
      } catch (error) {
        // Kubo closed this idle connection when it stopped, and has not seen the request. A retry on a new connection tells whether Kubo is back.
        const isStale = request.reusedSocket && (error as NodeJS.ErrnoException).code === 'ECONNRESET'
        if (!isStale) throw error
      }
    }
  }

  #fail(error: unknown, signal: AbortSignal | undefined): never {
    signal?.throwIfAborted()
    throw this.unreachable(error)
  }

  /** Turns an error of the network into a `ClusterError`. Customers read it too, so it has no address; Node's messages would have one. */
  unreachable(error: unknown): ClusterError {
    if (error instanceof ClusterError) return error
    const reason = (error as NodeJS.ErrnoException | undefined)?.code ?? messageOf(error)
    const message = `the Kubo of this peer does not answer (${reason}): try again later; "flotilla health" tells its operator more`
    return new ClusterError({ code: 'kubo_unreachable' }, message, { cause: error })
  }

  [Symbol.dispose](): void {
    this.#agent.destroy()
    this.#idleUploads[Symbol.dispose]()
  }
}

async function bodyOf(answer: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of answer) {
    length += chunk.length
    if (length > replyBytesMax) throw new Error('the answer is larger than 64 MiB')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** `undefined` if the text is not JSON. */
export function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** An error in Kubo's wording, with the status that Kubo uses for nearly all errors. */
export function kuboError(message: string): ClusterError {
  return new ClusterError({ code: 'kubo_error', status: 500, kuboCode: 0 }, message)
}

/** An error that Kubo reported, with Kubo's message. */
export function kuboFailure(status: number, value: unknown, text: string): ClusterError {
  const { Message, Code } = (typeof value === 'object' && value !== null ? value : {}) as { Message?: unknown; Code?: unknown }
  const message = typeof Message === 'string' ? Message : text.trim().slice(0, 1_000)
  return new ClusterError({ code: 'kubo_error', status, kuboCode: typeof Code === 'number' ? Code : 0 }, message)
}
