/**
 * Sends one request to a further gateway of the configuration. http-proxy makes the request, but does not write the response: it loses
 * trailers, keeps reading for clients that have left, and leaves the client waiting if Kubo aborts.
 */
import { addAbortListener } from 'node:events'
import type { Agent, ClientRequest, IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import util from 'node:util'
import type ProxyServer from 'http-proxy'

/** A request for content. It has no body, so it can be sent again. */
export interface KuboRequest {
  readonly method: string
  /** With the query. */
  readonly path: string
  readonly headers: IncomingHttpHeaders
}

/** A response of which only the head was read. Dispose of it when the body is read, or is not needed. */
export interface KuboResponse extends Disposable {
  readonly statusCode: number
  readonly statusMessage: string | undefined
  readonly headers: IncomingHttpHeaders
  readonly rawHeaders: readonly string[]
  /** It throws if the response is cut off. */
  readonly body: AsyncIterable<Buffer>
  /** Names and values alternate. They are known at the end of the body. */
  trailers(): readonly string[]
  /** Takes the whole body, if it has arrived without trailers and has at most `bytesMax`. */
  takeArrived(bytesMax: number): Buffer | undefined
}

/** Options for http-proxy. */
export interface ProxyTarget {
  readonly target: { readonly protocol: string; readonly host: string; readonly port: number; readonly socketPath?: string }
  readonly agent: Agent
}

/** What http-proxy reads of a client's request, and the state of one attempt. */
interface Attempt extends Readable {
  readonly onRequest: (outgoing: ClientRequest) => void
  readonly onResponse: (answer: IncomingMessage) => void
}

export class KuboProxy {
  readonly #proxy: ProxyServer

  private constructor(proxy: ProxyServer) {
    this.#proxy = proxy
    // http-proxy passes back the objects that `#attempt` gave it.
    proxy.on('proxyReq', (outgoing, attempt) => (attempt as Readable as Attempt).onRequest(outgoing))
    proxy.on('proxyRes', (answer, attempt) => (attempt as Readable as Attempt).onResponse(answer))
  }

  /** Loads http-proxy only if the gateway is used. */
  static async load(): Promise<KuboProxy> {
    // http-proxy calls `util._extend`, for which Node would print a deprecation warning (DEP0060).
    const old = util as { _extend?: unknown }
    const { _extend } = old
    old._extend = Object.assign
    try {
      const { default: library } = await import('http-proxy')
      return new KuboProxy(library.createProxyServer({ selfHandleResponse: true, toProxy: true }))
    } finally {
      old._extend = _extend
    }
  }

  /**
   * @param signal aborts the request until its response begins
   * @returns the response, with only its head read
   * @throws if there is none
   */
  async send(request: KuboRequest, gateway: ProxyTarget, signal: AbortSignal): Promise<KuboResponse> {
    // Each repetition uses up one idle connection.
    for (;;) {
      const answer = await this.#attempt(request, gateway, signal)
      if (answer !== 'stale') return responseOf(answer)
    }
  }

  /** @returns `stale` if the gateway had closed the idle connection that was used */
  async #attempt({ method, path, headers }: KuboRequest, gateway: ProxyTarget, signal: AbortSignal): Promise<IncomingMessage | 'stale'> {
    signal.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage | 'stale'>()
    let sent: ClientRequest | undefined
    using _abort = addAbortListener(signal, () => {
      reject(signal.reason)
      sent?.destroy()
    })
    const attempt: Attempt = Object.assign(new Readable({ read: () => attempt.push(null) }), {
      method,
      url: path,
      headers: { ...headers },
      socket: {},
      onResponse: resolve,
      onRequest(outgoing: ClientRequest) {
        sent = outgoing
        if (signal.aborted) outgoing.destroy()
      }
    })
    const options = { target: { ...gateway.target }, agent: gateway.agent }
    this.#proxy.web(attempt as Readable as IncomingMessage, {} as ServerResponse, options, error =>
      sent?.reusedSocket ? resolve('stale') : reject(error)
    )
    return await promise
  }
}

function responseOf(message: IncomingMessage): KuboResponse {
  const { statusCode = 502, statusMessage, headers, rawHeaders } = message
  return {
    statusCode,
    statusMessage,
    headers,
    rawHeaders,
    body: message,
    trailers: () => message.rawTrailers,
    takeArrived(bytesMax) {
      const hasArrived = message.complete && !message.destroyed && message.readableLength <= bytesMax && message.rawTrailers.length === 0
      return hasArrived ? (message.read(message.readableLength) ?? Buffer.alloc(0)) : undefined
    },
    // A complete response gives its connection back to the pool once it is read.
    [Symbol.dispose]: () => void (message.complete ? message.resume() : message.destroy())
  }
}
