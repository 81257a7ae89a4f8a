/**
 * The one client for servers outside the cluster, such as S3, gateways and webhooks. It uses the proxy that the environment names.
 * Calls to the cluster's own peers and Kubos must not use it.
 *
 * The whole of undici is loaded only for a proxy and for `fetch`, because it would double the start time of a command.
 */
import type { Dispatcher, RequestInit, Response } from 'undici'
import { messageOf } from '../src/errors.ts'
import { Agent } from '../src/runtime/http-agent.ts'
import { environment, type Variables } from './config/environment.ts'
import { type HttpProxy, proxyFor } from './config/proxy-variables.ts'
import { codeOf } from './files.ts'

interface HttpClientOptions {
  /** The longest wait for the headers, and for each part of the body. 0 is no limit. Default: five minutes. */
  readonly silenceMs?: number
  readonly answerBytesMax?: number
  /** A Unix socket, which takes the place of the host in direct connections. */
  readonly socketPath?: string | null
  /** Where the proxy is named. Default: the environment. */
  readonly variables?: Variables
}

export type HttpReply = Dispatcher.ResponseData
type Undici = typeof import('undici')

const connectMs = 10_000

export class HttpClient implements AsyncDisposable {
  readonly #variables: Variables
  readonly #limits: { readonly headersTimeout: number; readonly bodyTimeout: number; readonly maxResponseSize: number }
  readonly #direct: Agent
  /** The agents of proxies, by their URL. */
  readonly #proxied = new Map<string, Dispatcher>()

  constructor({ silenceMs = 300_000, answerBytesMax = -1, socketPath = null, variables = environment() }: HttpClientOptions = {}) {
    this.#variables = variables
    this.#limits = { headersTimeout: silenceMs, bodyTimeout: silenceMs, maxResponseSize: answerBytesMax }
    this.#direct = new Agent({ ...this.#limits, connect: { timeout: connectMs, ...(socketPath !== null && { socketPath }) } })
  }

  /**
   * Sends one request as it is given, and follows no redirect.
   * @throws ClusterError `invalid` for a bad proxy variable; {@link ProxiedError}; errors of the network; the reason of the signal
   */
  async request(
    request: Dispatcher.RequestOptions & { readonly origin: string; readonly signal?: AbortSignal | null }
  ): Promise<HttpReply> {
    const proxy = proxyFor(new URL(request.origin), this.#variables)
    if (proxy === undefined) return this.#direct.request(request)
    const agent = this.#agentFor(proxy, await import('undici'))
    try {
      // The agent of a SOCKS proxy takes timeouts only from the request.
      return await agent.request({ ...this.#limits, ...request })
    } catch (error) {
      request.signal?.throwIfAborted()
      throw new ProxiedError(proxy, error)
    }
  }

  /** The standard `fetch`, which decompresses and follows redirects. The proxy is chosen for each of them. @throws as {@link request} */
  async fetch(url: string | URL, init: RequestInit = {}): Promise<Response> {
    let proxy = proxyFor(new URL(url), this.#variables)
    const undici = await import('undici')
    const dispatcher = this.#direct.compose(() => (request, handler) => {
      proxy = proxyFor(new URL(String(request.origin)), this.#variables)
      return this.#agentFor(proxy, undici).dispatch({ ...this.#limits, ...request }, handler)
    })
    try {
      return await undici.fetch(url, { ...init, dispatcher })
    } catch (error) {
      init.signal?.throwIfAborted()
      throw proxy === undefined ? error : new ProxiedError(proxy, error)
    }
  }

  /** Aborts the requests that are under way. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#direct, ...this.#proxied.values()].map(agent => agent.destroy()))
  }

  #agentFor(proxy: HttpProxy | undefined, { Pool, ProxyAgent }: Undici): Dispatcher {
    // After disposal, the destroyed agent refuses the request. A new one would never be closed.
    if (proxy === undefined || this.#direct.destroyed) return this.#direct
    const open = (): Dispatcher =>
      new ProxyAgent({
        uri: proxy.url,
        // undici passes the options of this agent on to tunnels, but not to the connections for plain HTTP.
        factory: (origin, options) => new Pool(origin, { ...options, ...this.#limits }),
        // The wait for the answer to CONNECT is a part of connecting.
        clientFactory: (origin, options) => new Pool(origin, { ...options, headersTimeout: connectMs })
      })
    return this.#proxied.getOrInsertComputed(proxy.url, open)
  }
}

/** A request through a proxy has failed. The message says so, because the user may not know that the variable is set. */
export class ProxiedError extends Error {
  readonly variable: string
  /** The code of the network's error, or the status by which the proxy has refused. */
  readonly code: string

  constructor({ variable }: HttpProxy, error: unknown) {
    let cause = error
    while (cause instanceof Error && cause.cause instanceof Error) cause = cause.cause
    // undici has the status only in its message.
    const status = /^Proxy [\w ]+ \((\d{3})\)/.exec(messageOf(cause))?.[1]
    const proxy = `the proxy in ${variable}`
    super(status ? `${proxy} answers with status ${status}` : `${messageOf(cause).trim()}, through ${proxy}`, { cause })
    this.variable = variable
    this.code = status ?? codeOf(cause)
  }
}
