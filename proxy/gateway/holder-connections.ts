/** Requests to the Kubo of one holder, on connections that are kept alive. */
import type { IncomingHttpHeaders } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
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
      const abort = (): void => call.abort(signal.reason)
      signal.addEventListener('abort', abort)
      try {
        return new Response(call, await call.head())
      } catch (error) {
        if (!mayRepeat) throw error
      } finally {
        signal.removeEventListener('abort', abort)
      }
    }
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new Error('closed'))
    this.#connections[Symbol.dispose]()
  }
}

/** The response buffers nothing ahead of its reader. If it is cut off, it closes without `end`. */
class Response extends Readable implements KuboResponse {
  readonly statusCode: number
  readonly statusMessage: string
  readonly rawHeaders: readonly string[]
  readonly headers: IncomingHttpHeaders = Object.create(null)
  readonly #call: HttpCall

  constructor(call: HttpCall, { status, statusText, headers }: ResponseHead) {
    super({ highWaterMark: 0 })
    this.#call = call
    this.statusCode = status
    this.statusMessage = statusText
    this.rawHeaders = headers
    for (const [name, value] of headerPairs(headers)) {
      const before = this.headers[name.toLowerCase()]
      this.headers[name.toLowerCase()] = before === undefined ? value : `${before}, ${value}`
    }
    // A small body that has come with its head can then be read at once.
    if (call.isComplete) this.#pushRest()
  }

  get complete(): boolean {
    return this.#call.isComplete
  }

  get rawTrailers(): readonly string[] {
    return this.#call.trailers
  }

  override _read(): void {
    this.#call.read().then(
      bytes => this.push(bytes ?? null),
      () => this.destroy()
    )
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#call[Symbol.dispose]()
    done(error)
  }

  #pushRest(): void {
    const bytes = this.#call.take()
    if (bytes !== undefined) this.push(bytes)
    this.push(null)
  }
}

function httpRequestOf({ method, path, headers }: KuboRequest): HttpRequest {
  if (/[^\x21-\xff]/.test(path)) throw invalid('the path has a character that must be escaped')
  // http-proxy does the same for the configured gateways. Kubo would send a redirect.
  const target = path.replace(/^[^?]*/, beforeQuery => beforeQuery.replace(/\/{2,}/g, '/'))
  const fields = Object.entries(headers).flatMap(([name, values = []]) => [values].flat().flatMap(value => [name, value]))
  return { method, path: target, headers: fields }
}
