/** A pinning service on a free port in front of any cluster, with a JSON client. */

import type { Peer } from '../../cluster/peer.ts'
import type { ApiServerSettings } from '../../proxy/http/api-server.ts'
import { openPinningServer } from '../../proxy/pinning/server.ts'
import { openLog } from '../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { restSettings } from './rest.ts'

interface ServicePin {
  readonly cid: string
  readonly name?: string
  readonly origins?: readonly string[]
  readonly meta?: Readonly<Record<string, string>>
}

interface ServiceStatus {
  readonly requestid: string
  readonly status: string
  readonly created: string
  readonly pin: ServicePin
  readonly delegates: readonly string[]
  readonly info?: Readonly<Record<string, string>>
}

export interface Answer<Body = ServiceStatus> {
  readonly status: number
  readonly body: Body
}

export class TestService implements AsyncDisposable {
  readonly url: string
  readonly #owned: AsyncDisposable
  readonly #authorization: string | undefined

  constructor(url: string, owned: AsyncDisposable, authorization?: string) {
    this.url = url
    this.#owned = owned
    this.#authorization = authorization
  }

  static async open(api: Peer, settings: Partial<ApiServerSettings> = {}): Promise<TestService> {
    const server = await openPinningServer(
      { api, access: api.access, log: openLog({ level: 'silent', name: 'test' }) },
      { ...restSettings, ...settings }
    )
    return new TestService(urlOf(socketAddressOf(server.addresses[0] ?? '')), server)
  }

  /** The same service for the owner of a token. */
  with(token: string): TestService {
    return new TestService(this.url, { [Symbol.asyncDispose]: async () => {} }, `Bearer ${token}`)
  }

  /** The same service for another user. Disposing of it does nothing. */
  as(user: string, password: string): TestService {
    return new TestService(this.url, { [Symbol.asyncDispose]: async () => {} }, `Basic ${btoa(`${user}:${password}`)}`)
  }

  async call<Body>(method: string, path: string, body?: unknown): Promise<Answer<Body>> {
    const headers = { 'content-type': 'application/json', ...(this.#authorization && { authorization: this.#authorization }) }
    const text = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }
    const answer = await fetch(`${this.url}${path}`, { method, headers, ...text })
    const given = await answer.text()
    return { status: answer.status, body: given === '' ? (undefined as Body) : JSON.parse(given) }
  }

  add(pin: ServicePin): Promise<Answer> {
    return this.call('POST', '/pins', pin)
  }

  get(id: string): Promise<Answer> {
    return this.call('GET', `/pins/${id}`)
  }

  replace(id: string, pin: ServicePin): Promise<Answer> {
    return this.call('POST', `/pins/${id}`, pin)
  }

  async remove(id: string): Promise<number> {
    return (await this.call('DELETE', `/pins/${id}`)).status
  }

  async list(
    query: Readonly<Record<string, string>> = {}
  ): Promise<{ readonly count: number; readonly results: readonly ServiceStatus[] }> {
    const { status, body } = await this.call<Awaited<ReturnType<TestService['list']>>>('GET', `/pins?${new URLSearchParams(query)}`)
    if (status !== 200) throw new Error(`status ${status}: ${JSON.stringify(body)}`)
    return body
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#owned[Symbol.asyncDispose]()
  }
}
