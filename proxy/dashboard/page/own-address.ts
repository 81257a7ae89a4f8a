/** The address from which the page came. A reverse proxy may serve it under a path, and may lead to another peer with each request. */
import { HttpCalls } from '../../../src/http/calls.ts'
import { ClientCalls } from '../../../src/http/client-calls.ts'
import { FetchTransport } from '../../../src/http/fetch-transport.ts'
import type { FormRequest, HttpPlace, HttpReply, HttpRequest } from '../../../src/http/transport.ts'
import { ownPageHeader } from '../../../src/json/fault.ts'

/** Of the REST API, without a slash at the end. */
export const ownAddress = location.origin + location.pathname.replace(/\/webui(\/index\.html)?$/, '').replace(/\/+$/, '')

/** Whether an address leads to the machine of the browser. */
export function isLoopbackUrl({ hostname }: { readonly hostname: string }): boolean {
  return /^((.+\.)?localhost|127\.[\d.]+|\[::1\])$/.test(hostname)
}

/** Whether the browser runs on the machine that the address names. */
export const isLocalPage = isLoopbackUrl(location)

interface PageClientOptions {
  /** Addresses that are asked if the own one fails. */
  readonly others?: readonly string[]
  /** A token, or `user:password`. */
  readonly login?: string | null
  /** Told after each answer whether it came from the own address. */
  readonly onAnswer?: (isOwn: boolean) => void
}

export function pageClient({ others = [], login = null, onAnswer = () => {} }: PageClientOptions = {}): ClientCalls {
  // Tokens have no colon. The form gives an empty login for blanks.
  const secret = !login ? {} : login.includes(':') ? { basicAuth: login } : { token: login }
  return new ClientCalls(new HttpCalls({ address: [ownAddress, ...others], ...secret }, place => new PageTransport(place, onAnswer)))
}

class PageTransport extends FetchTransport {
  readonly #isOwn: boolean
  readonly #onAnswer: (isOwn: boolean) => void

  constructor(place: HttpPlace, onAnswer: (isOwn: boolean) => void) {
    super(place)
    this.#isOwn = place.origin === location.origin
    this.#onAnswer = onAnswer
  }

  override async request(request: HttpRequest): Promise<HttpReply> {
    const reply = await super.request(this.#marked(request))
    if (reply.statusCode === 200) this.#onAnswer(this.#isOwn)
    return reply
  }

  override upload(request: FormRequest): Promise<HttpReply> {
    return super.upload(this.#marked(request))
  }

  #marked<R extends HttpRequest | FormRequest>(request: R): R {
    return this.#isOwn ? { ...request, headers: { ...request.headers, [ownPageHeader]: '1' } } : request
  }
}
