/**
 * Sends a client's request to a gateway of Kubo, and the response back. http-proxy makes the request. The response is written here, because http-proxy
 * loses trailers, keeps reading for clients that have left, and leaves the client waiting if Kubo aborts.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import util from 'node:util'
import type ProxyServer from 'http-proxy'
import { endWithUnreadBody, resetLater } from '../http/closing.ts'
import type { KuboGateway } from './kubo-gateways.ts'

export interface ProxiedRequest {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly gateway: KuboGateway
  readonly headers: Readonly<Record<string, string>>
  /** Aborts the request, or the response if it has begun. */
  readonly signal: AbortSignal
}

interface PendingRequest {
  readonly signal: AbortSignal
  readonly resolve: (answer: IncomingMessage) => void
}

/** Idle timeout. Longer than Kubo's own, which gives up after 30 s without a block. */
const idleTimeoutMs = 120_000
/** Headers about one connection, which are not passed on: RFC 9110, section 7.6.1. */
const hopByHop = /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade)$/i

export class KuboProxy {
  readonly #proxy: ProxyServer
  readonly #pending = new WeakMap<IncomingMessage, PendingRequest>()

  private constructor(proxy: ProxyServer) {
    this.#proxy = proxy
    proxy.on('proxyReq', (outgoing, request) => {
      const signal = this.#pending.get(request)?.signal
      const end = () => outgoing.destroy()
      if (signal?.aborted) end()
      else signal?.addEventListener('abort', end, { once: true })
    })
    proxy.on('proxyRes', (answer, request) => this.#pending.get(request)?.resolve(answer))
  }

  /** Loads http-proxy only if the gateway is used. */
  static async load(): Promise<KuboProxy> {
    // http-proxy calls `util._extend`, for which Node would print a deprecation warning (DEP0060).
    const old = util as { _extend?: unknown }
    const { _extend } = old
    old._extend = Object.assign
    try {
      const { default: library } = await import('http-proxy')
      return new KuboProxy(library.createProxyServer({ selfHandleResponse: true, toProxy: true, proxyTimeout: idleTimeoutMs }))
    } finally {
      old._extend = _extend
    }
  }

  /** @returns the response, with only its head read @throws if there is none */
  send({ request, response, gateway, headers, signal }: ProxiedRequest): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      signal.addEventListener('abort', () => reject(signal.reason), { once: true })
      this.#pending.set(request, { signal, resolve })
      // Requests for content need no body. Without one they can be sent again to another gateway.
      const options = { target: { ...gateway.target }, headers: { ...headers }, buffer: Readable.from([]), timeout: idleTimeoutMs + 5_000 }
      this.#proxy.web(request, response, options, reject)
    })
  }
}

/** Removes the headers that are not for Kubo. */
export function removeHeaders(request: IncomingMessage, { hasUsers }: { hasUsers: boolean }): void {
  for (const name of Object.keys(request.headers))
    if (hopByHop.test(name) || /^(content-length|expect)$/.test(name) || (hasUsers && name === 'authorization'))
      delete request.headers[name]
}

/** Writes Kubo's response, no faster than the client reads it. */
export function sendResponse(answer: IncomingMessage, request: IncomingMessage, response: ServerResponse): void {
  endWithUnreadBody(request, response)
  const headers = answer.rawHeaders.filter((_, at, all) => !hopByHop.test(all[at - (at % 2)] ?? ''))
  response.writeHead(answer.statusCode ?? 502, answer.statusMessage, headers)
  response.once('close', () => answer.destroy())
  answer.once('error', () => {
    const looksFinished = !response.chunkedEncoding && answer.headers['content-length'] === undefined
    if (looksFinished && response.socket) resetLater(response.socket)
    else response.destroy()
  })
  answer.once('end', () => {
    const trailers = answer.rawTrailers
    if (trailers.length > 0)
      response.addTrailers(trailers.flatMap((name, at) => (at % 2 === 0 ? [[name, trailers[at + 1] ?? '']] : [])) as [string, string][])
  })
  answer.pipe(response)
}
