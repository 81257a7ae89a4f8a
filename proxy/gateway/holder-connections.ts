/** Requests to the Kubo of one holder, on connections that are kept alive. */
import { addAbortListener } from 'node:events'
import type { IncomingHttpHeaders } from 'node:http'
import type { Duplex } from 'node:stream'
import { invalid } from '../../src/errors.ts'
import type { HttpCall, HttpRequest, ResponseHead } from '../../src/runtime/http-call.ts'
import { HttpConnections, type IdleLimits } from '../../src/runtime/http-connections.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { headerPairs } from '../kubo/http/head.ts'
import type { KuboRequest, KuboResponse } from './kubo-proxy.ts'

/** Enough for the bursts of a few browsers, or verifying clients. */
const idleLimits: IdleLimits = { count: 32, ms: 30_000 }

export class HolderConnections implements Disposable {
  readonly #connections: HttpConnections
  readonly #closing = new AbortController()

  constructor(connect: (options: Abortable) => Promise<Duplex>) {
    this.#connections = new HttpConnections(() => connect(this.#closing), idleLimits)
  }

  /** As `KuboProxy.send`. */
  async send(request: KuboRequest, signal: AbortSignal): Promise<KuboResponse> {
    const sent = httpRequestOf(request)
    for (;;) {
      signal.throwIfAborted()
      // The gateway may be closing an idle connection just now. Each repetition uses up one of those.
      const mayRepeat = this.#connections.hasOpenConnection
      const call = this.#connections.send(sent)
      using _abort = addAbortListener(signal, () => call.abort(signal.reason))
      try {
        return responseOf(call, await call.head())
      } catch (error) {
        if (!mayRepeat) throw error
      }
    }
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new Error('closed'))
    this.#connections[Symbol.dispose]()
  }
}

function responseOf(call: HttpCall, { status, statusText, headers: rawHeaders }: ResponseHead): KuboResponse {
  const headers: IncomingHttpHeaders = Object.create(null)
  for (const [name, value] of headerPairs(rawHeaders)) {
    const before = headers[name.toLowerCase()]
    headers[name.toLowerCase()] = before === undefined ? value : `${before}, ${value}`
  }
  return {
    statusCode: status,
    statusMessage: statusText,
    headers,
    rawHeaders,
    body: call.content(),
    trailers: () => call.trailers,
    takeArrived(bytesMax) {
      const hasArrived = call.isComplete && call.waitingBytes <= bytesMax && call.trailers.length === 0
      return hasArrived ? (call.take() ?? Buffer.alloc(0)) : undefined
    },
    [Symbol.dispose]: () => call[Symbol.dispose]()
  }
}

function httpRequestOf({ method, path, headers }: KuboRequest): HttpRequest {
  if (/[^\x21-\xff]/.test(path)) throw invalid('the path has a character that must be escaped')
  // http-proxy does the same for the configured gateways. Kubo would send a redirect.
  const target = path.replace(/^[^?]*/, beforeQuery => beforeQuery.replace(/\/{2,}/g, '/'))
  const fields = Object.entries(headers).flatMap(([name, values = []]) => [values].flat().flatMap(value => [name, value]))
  return { method, path: target, headers: fields }
}
