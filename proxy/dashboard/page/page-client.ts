/** The page's own address, and the API client for it. A reverse proxy may add a path prefix, and may pick another peer for each request. */

import { ownPageHeader } from '../../../src/api/json/fault.ts'
import { HttpCalls } from '../../../src/client/calls.ts'
import { ClientCalls } from '../../../src/client/client-calls.ts'
import { FetchTransport } from '../../../src/client/fetch-transport.ts'
import type { FormRequest, HttpReply, HttpRequest, HttpTarget } from '../../../src/client/transport.ts'
import { ClusterError } from '../../../src/errors.ts'

/** A peer is probed if an upload makes no progress for this time, and is given up if it does not answer within the timeout. */
const probe = { intervalMs: 5_000, timeoutMs: 15_000 }

/** The base URL of the REST API, without a trailing slash. */
export const ownAddress = location.origin + location.pathname.replace(/\/webui(\/index\.html)?$/, '').replace(/\/+$/, '')

/** Whether an address leads to the machine of the browser. */
export function isLoopbackUrl({ hostname }: { readonly hostname: string }): boolean {
  return /^((.+\.)?localhost|127\.[\d.]+|\[::1\])$/.test(hostname)
}

/** Whether the page was loaded from the browser's own machine. */
export const isLocalPage = isLoopbackUrl(location)

interface PageClientOptions {
  /** Failover addresses. */
  readonly others?: readonly string[]
  /** A token, or `user:password`. */
  readonly login?: string | null
  /** Called after each successful response, with the origin that has sent it. */
  readonly onAnswer?: (origin: string) => void
}

export function pageClient({ others = [], login = null, onAnswer = () => {} }: PageClientOptions = {}): ClientCalls {
  // Tokens have no colon. The sign-in form turns blank input into an empty login.
  const secret = !login ? {} : login.includes(':') ? { basicAuth: login } : { token: login }
  return new ClientCalls(new HttpCalls({ address: [ownAddress, ...others], ...secret }, target => new PageTransport(target, onAnswer)))
}

class PageTransport extends FetchTransport {
  readonly #origin: string
  readonly #onAnswer: (origin: string) => void

  constructor(target: HttpTarget, onAnswer: (origin: string) => void) {
    super(target)
    this.#origin = target.origin
    this.#onAnswer = onAnswer
  }

  override async request(request: HttpRequest): Promise<HttpReply> {
    const send = () => super.request(this.#withOwnPageHeader(request))
    // A browser ends all requests when an interface of its machine comes or goes. That says nothing about the peer.
    const reply = await send().catch(error => (request.method === 'GET' && error instanceof TypeError ? send() : Promise.reject(error)))
    if (reply.statusCode === 200) this.#onAnswer(this.#origin)
    return reply
  }

  /** Copies may take hours, so an upload has no timeout. Without the probes it would never end if the peer freezes or its machine is gone. */
  override async upload({ onProgress, signal, ...request }: FormRequest): Promise<HttpReply> {
    const lost = new AbortController()
    let progressAtMs = Date.now()
    const check = async () => {
      const beganAtMs = Date.now()
      if (beganAtMs - progressAtMs < probe.intervalMs) return
      try {
        await super.request({ method: 'GET', path: '/health', headers: {}, signal: AbortSignal.timeout(probe.timeoutMs) })
      } catch {
        const message = `${this.#origin} has stopped answering, so it is not known whether the upload has arrived`
        if (progressAtMs < beganAtMs) lost.abort(new ClusterError({ code: 'outcome_unknown' }, message))
      }
    }
    const timer = setInterval(check, probe.intervalMs)
    const watched: FormRequest = {
      ...request,
      signal: AbortSignal.any([lost.signal, ...(signal ? [signal] : [])]),
      onProgress(progress) {
        progressAtMs = Date.now()
        onProgress?.(progress)
      }
    }
    return super.upload(this.#withOwnPageHeader(watched)).finally(() => clearInterval(timer))
  }

  #withOwnPageHeader<R extends HttpRequest | FormRequest>(request: R): R {
    return this.#origin === location.origin ? { ...request, headers: { ...request.headers, [ownPageHeader]: '1' } } : request
  }
}
