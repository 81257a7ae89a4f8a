/** The page's own address, and the API client for it. A reverse proxy may add a path prefix, and may pick another peer for each request. */

import { ownPageHeader } from '../../../src/api/json/fault.ts'
import { HttpCalls } from '../../../src/client/calls.ts'
import { ClientCalls } from '../../../src/client/client-calls.ts'
import { FetchTransport } from '../../../src/client/fetch-transport.ts'
import type { FormRequest, HttpReply, HttpRequest, HttpTarget } from '../../../src/client/transport.ts'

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
  /** Called after each successful response, with whether it came from the page's own address. */
  readonly onAnswer?: (isOwn: boolean) => void
}

export function pageClient({ others = [], login = null, onAnswer = () => {} }: PageClientOptions = {}): ClientCalls {
  // Tokens have no colon. The sign-in form turns blank input into an empty login.
  const secret = !login ? {} : login.includes(':') ? { basicAuth: login } : { token: login }
  return new ClientCalls(new HttpCalls({ address: [ownAddress, ...others], ...secret }, target => new PageTransport(target, onAnswer)))
}

class PageTransport extends FetchTransport {
  readonly #isOwn: boolean
  readonly #onAnswer: (isOwn: boolean) => void

  constructor(target: HttpTarget, onAnswer: (isOwn: boolean) => void) {
    super(target)
    this.#isOwn = target.origin === location.origin
    this.#onAnswer = onAnswer
  }

  override async request(request: HttpRequest): Promise<HttpReply> {
    const reply = await super.request(this.#withOwnPageHeader(request))
    if (reply.statusCode === 200) this.#onAnswer(this.#isOwn)
    return reply
  }

  override upload(request: FormRequest): Promise<HttpReply> {
    return super.upload(this.#withOwnPageHeader(request))
  }

  #withOwnPageHeader<R extends HttpRequest | FormRequest>(request: R): R {
    return this.#isOwn ? { ...request, headers: { ...request.headers, [ownPageHeader]: '1' } } : request
  }
}
