/** The Kubo behind the proxy: the connections to it, whether it is up, and the calls that the proxy makes itself. */
import type { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { jsonOf, KuboError, streamErrorOf } from '../../../src/kubo/kubo-error.ts'
import { byteLinesOf } from '../../../src/kubo/lines.ts'
import { closeWhenDead } from '../../../src/runtime/dead-connections.ts'
import type { HttpCall, HttpRequest } from '../../../src/runtime/http-call.ts'
import { HttpConnections, type IdleLimits } from '../../../src/runtime/http-connections.ts'
import { Listeners } from '../../../src/runtime/listeners.ts'
import { kuboAddress } from '../../../src/text/address.ts'
import { KuboSocket, type KuboTarget } from './kubo-socket.ts'

/** Maximum of a response that is read as a whole. */
const replyBytesMax = 64 << 20
/** A reverse proxy in front of Kubo may close idle connections after five seconds. */
const idleLimits: IdleLimits = { count: 64, ms: 4_000 }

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
}

/** Dispose of it when the answer has been read or is not needed. That ends the call. */
export interface KuboUpload extends Disposable {
  /** Values of Kubo's answer, as from {@link Upstream.lines}. */
  readonly values: AsyncGenerator<unknown, void, undefined>
}

export class Upstream implements Disposable {
  readonly #connections: HttpConnections
  /** Port of Kubo's API, to translate browser origins; `null` for a Unix socket. */
  readonly port: number | null
  /** The `Authorization` header for calls of this peer, and of clients that the proxy has authorized. `null` if Kubo requires none. */
  readonly authorization: string | null
  /** Value of the `Host` header behind https, where one server may have many names. `null` keeps the header of the client. */
  readonly host: string | null
  readonly #outageListeners = new Listeners<[outage: ClusterError]>()
  #state: KuboState = 'up'

  /** @param node a multiaddress or a URL @throws ClusterError `invalid` */
  constructor(node: string, authorization: string | null) {
    const { origin, socketPath } = kuboAddress(node)
    const url = new URL(origin)
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const isTls = url.protocol === 'https:'
    const port = Number(url.port || (isTls ? 443 : 80))
    const target = socketPath === null ? { host, port } : { path: socketPath }
    this.#connections = new HttpConnections(() => (isTls ? connectSecurely(target, host) : KuboSocket.open(target)), idleLimits)
    this.port = socketPath === null ? port : null
    this.host = isTls ? url.host : null
    this.authorization = authorization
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
    if (state === 'up') return
    this.#connections.failWaiting(this.outage)
    this.#outageListeners.notify(this.outage)
  }

  /** Calls `listener` when an outage begins, until the result is disposed of. */
  onOutage(listener: (outage: ClusterError) => void): Disposable {
    return this.#outageListeners.add(listener)
  }

  /** Sends a request as it is, whatever the state of Kubo is. */
  send(request: HttpRequest, signal?: AbortSignal): HttpCall {
    return this.#connections.send(request, signal)
  }

  /**
   * Runs a command without a body and reads the whole response.
   * @throws ClusterError `kubo_unreachable`; the reason of `signal`
   */
  async post(command: string, call: KuboCall = {}): Promise<KuboResponse> {
    try {
      using answer = await this.#run(command, call)
      const { status, headers } = await answer.head()
      return { status, headers, body: await answer.bytes(replyBytesMax) }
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
    if (status !== 200) throw new KuboError(status, text)
    return text
  }

  /**
   * Runs a command that answers a stream of JSON values, one on each line.
   * @throws ClusterError as {@link json}, also after some values, if Kubo reports an error in its trailer
   */
  async *lines(command: string, call: KuboCall = {}): AsyncGenerator<unknown, void, undefined> {
    using answer = await this.#run(command, call).catch(error => this.#fail(error, call.signal))
    yield* this.#read(answer, call.signal)
  }

  /**
   * Runs a command with a body, which is read no faster than Kubo takes it. The answer may begin before the body has ended.
   * @param body if it throws, Kubo fails instead of taking it for complete
   * @throws ClusterError `kubo_unreachable`; the reason of `signal`, which ends the call at any time
   */
  async upload(command: string, body: HttpRequest['body'], { type, headers = [], ...call }: KuboUploadCall): Promise<KuboUpload> {
    const answer = this.send({ ...this.#requestOf(command, { ...call, headers: ['Content-Type', type, ...headers] }), body }, call.signal)
    await answer.head().catch(error => this.#fail(error, call.signal))
    return { values: this.#read(answer, call.signal), [Symbol.dispose]: () => answer[Symbol.dispose]() }
  }

  async *#read(answer: HttpCall, signal: AbortSignal | undefined): AsyncGenerator<unknown, void, undefined> {
    try {
      const { status } = await answer.head()
      if (status !== 200) throw new KuboError(status, String(await answer.bytes(replyBytesMax)))
      for await (const line of byteLinesOf(answer.content())) yield jsonOf(line.toString('utf8'))
      const failure = streamErrorOf(answer.trailers)
      if (failure !== undefined) throw new KuboError(500, failure)
    } catch (error) {
      this.#fail(error, signal)
    }
  }

  /** @returns the call, once its response has begun */
  async #run(command: string, call: KuboCall): Promise<HttpCall> {
    const { isProbe, signal } = call
    signal?.throwIfAborted()
    if (this.#state === 'unresponsive' && !isProbe) throw this.outage
    const answer = this.send({ ...this.#requestOf(command, call), endsWithOutage: !isProbe }, signal)
    await answer.head()
    return answer
  }

  #requestOf(command: string, { query, headers = [], omitsOwnSecret = false }: KuboCall): HttpRequest {
    const path = `/api/v0/${command}${query?.size ? `?${query}` : ''}`
    const authorization = this.authorization === null || omitsOwnSecret ? [] : ['Authorization', this.authorization]
    return { method: 'POST', path, headers: ['Host', this.host ?? 'kubo', ...headers, ...authorization] }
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
    this.#connections[Symbol.dispose]()
  }
}

/** Kubo has no TLS, so this is a server in front of it. That server decides how early refusals arrive, and a plain TLS socket is enough. */
function connectSecurely(target: KuboTarget, servername: string): Socket {
  const socket = connectTls({ ...target, servername, ALPNProtocols: ['http/1.1'] })
  closeWhenDead(socket)
  return socket
}

/** An error in Kubo's wording, with the status that Kubo uses for nearly all errors. */
export function kuboError(message: string): ClusterError {
  return new ClusterError({ code: 'kubo_error', status: 500, kuboCode: 0 }, message)
}
