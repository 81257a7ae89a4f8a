/**
 * Sends one request to a further gateway of the configuration. http-proxy makes the request, but does not write the response: it loses
 * trailers, keeps reading for clients that have left, and leaves the client waiting if Kubo aborts.
 */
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

/** With only its head read. One that is cut off emits `close` without `end`. */
export interface KuboResponse extends Readable, Pick<IncomingMessage, 'statusCode' | 'statusMessage' | 'headers' | 'complete'> {
  readonly rawHeaders: readonly string[]
  readonly rawTrailers: readonly string[]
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
      if (answer !== 'stale') return answer
    }
  }

  /** @returns `stale` if the gateway had closed the idle connection that was used */
  async #attempt({ method, path, headers }: KuboRequest, gateway: ProxyTarget, signal: AbortSignal): Promise<IncomingMessage | 'stale'> {
    signal.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage | 'stale'>()
    let sent: ClientRequest | undefined
    const abort = () => {
      reject(signal.reason)
      sent?.destroy()
    }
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
    signal.addEventListener('abort', abort)
    try {
      const options = { target: { ...gateway.target }, agent: gateway.agent }
      this.#proxy.web(attempt as Readable as IncomingMessage, {} as ServerResponse, options, error =>
        sent?.reusedSocket ? resolve('stale') : reject(error)
      )
      return await promise
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }
}
