/** The read-only gateway: `/ipfs` and `/ipns` for browsers. It has its own port, and so its own origin, because untrusted pages run on it. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { ClusterApi } from '../../src/api.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { gatewayAdvice } from '../../src/kubo/gateway.ts'
import { type ApiServerParts, type ApiServerSettings, openApiServer } from '../http/api-server.ts'
import { defaultCors } from '../http/cors.ts'
import { disconnectSignal } from '../http/paths.ts'
import { refuse, sendError, textErrors } from '../http/reply.ts'
import type { OpenServer } from '../http/server.ts'
import { addFollowers } from './followers.ts'
import { KuboGateways } from './kubo-gateways.ts'
import { KuboProxy, type ProxiedRequest, removeHeaders, sendResponse } from './kubo-proxy.ts'
import { effectiveHost, PinnedRoots } from './pinned-roots.ts'

export interface GatewaySettings extends Pick<ApiServerSettings, 'listen' | 'certificate' | 'basicAuth' | 'closeTimeoutMs'> {
  /** Multiaddresses of Kubo's gateways. The first is that of this peer. The others are used while it does not answer. */
  readonly nodes: readonly string[]
  /** Whether only content below pinned roots is shown. */
  readonly pinnedOnly: boolean
}

interface GatewayParts extends ApiServerParts {
  readonly api: Pick<ClusterApi, 'allocation' | 'answerFollower'>
}

const limits = {
  // Paths contain file names.
  maxHeaderBytes: 12 << 10,
  readTimeoutMs: 30_000,
  readHeaderTimeoutMs: 5_000,
  idleTimeoutMs: 60_000,
  // Leaves file descriptors for the rest of the peer.
  connectionsMax: 1_024
}
/** Maximum of concurrent requests to Kubo. */
const requestsMax = 256
/** While a request has no response, its gateway gets a health check at this interval, if there is a fallback. */
const healthCheckMs = 3_000
/** Marks a request that failed over to another peer's gateway. That peer then asks only its own Kubo, so requests cannot loop. */
const failoverHeader = 'x-flotilla-stands-in'
const readMethods = ['GET', 'HEAD', 'OPTIONS']

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export async function openGatewayServer(parts: GatewayParts, settings: GatewaySettings): Promise<OpenServer> {
  const service = {
    title: 'gateway',
    name: 'gateway',
    section: 'api.gateway',
    listenSetting: 'api.gateway.http_listen_multiaddress',
    errors: textErrors,
    isForPages: true
  } as const
  const gateway = new Gateway(await KuboProxy.load(), parts, settings)
  return openApiServer(parts, service, { ...limits, ...settings, headers: {}, cors: { ...defaultCors, allowedOrigins: [] } }, app => {
    app.addHook('onClose', async () => gateway.kubos[Symbol.dispose]())
    addFollowers(app, parts)
    app.all('/*', (_request, reply) => gateway.serve(reply))
  })
}

class Gateway {
  readonly #proxy: KuboProxy
  readonly kubos: KuboGateways
  readonly #pinned: PinnedRoots | null
  readonly #hasUsers: boolean
  #requests = 0

  constructor(proxy: KuboProxy, { api }: GatewayParts, { nodes, pinnedOnly, basicAuth }: GatewaySettings) {
    this.#proxy = proxy
    this.kubos = new KuboGateways(nodes)
    this.#pinned = pinnedOnly ? new PinnedRoots(api) : null
    this.#hasUsers = basicAuth !== null
  }

  async serve(reply: FastifyReply): Promise<void> {
    const { raw: request } = reply.request
    const response = reply.raw
    if (!readMethods.includes(request.method ?? '')) {
      response.setHeader('Allow', readMethods.join(', '))
      return refuse(reply, textErrors, 405, 'this gateway is for reading: nothing can be changed here')
    }
    if (!isContent(request)) return refuse(reply, textErrors, 404, 'this gateway shows /ipfs/<cid> and /ipns/<name>, and nothing else')
    if (this.#requests >= requestsMax) {
      response.setHeader('Retry-After', '1')
      return refuse(reply, textErrors, 503, `this gateway is busy with ${requestsMax} other requests: ask again shortly`)
    }
    this.#requests++
    response.once('close', () => this.#requests--)
    try {
      await this.#forward(reply, disconnectSignal(response))
    } catch (error) {
      sendError(reply, error, textErrors)
    }
  }

  async #forward(reply: FastifyReply, signal: AbortSignal): Promise<void> {
    const { raw: request } = reply.request
    const isPreflight = request.method === 'OPTIONS'
    if (this.#pinned && !isPreflight && !(await this.#pinned.mayAsk(request, { signal }))) return refuse(reply, textErrors, 403, notPinned)
    const answer = await this.#answer(request, reply.raw, signal)
    if (this.#pinned && !isPreflight && !(await this.#pinned.mayShow(answer, { signal }))) {
      answer.destroy()
      return refuse(reply, textErrors, 403, notPinned)
    }
    reply.hijack()
    sendResponse(answer, request, reply.raw)
  }

  /** The response of the first gateway that answers. */
  async #answer(request: IncomingMessage, response: ServerResponse, signal: AbortSignal): Promise<IncomingMessage> {
    const kubos = request.headers[failoverHeader] === undefined ? this.kubos.inOrder() : this.kubos.own
    removeHeaders(request, { hasUsers: this.#hasUsers })
    const failures: string[] = []
    for (const gateway of kubos) {
      try {
        return await this.#ask({ request, response, gateway, signal }, kubos.length === 1)
      } catch (error) {
        signal.throwIfAborted()
        gateway.markDown()
        failures.push(`${gateway.url} (${messageOf(error)})`)
      }
    }
    const where = failures.join(', ')
    throw new ClusterError({ code: 'kubo_unreachable' }, `no gateway of Kubo answers at ${where}: start Kubo, or ${gatewayAdvice}`)
  }

  /** Aborts the request if the gateway fails a health check and there is a fallback. */
  async #ask({ request, response, gateway, signal }: Omit<ProxiedRequest, 'headers'>, isOnlyGateway: boolean): Promise<IncomingMessage> {
    const unhealthy = new AbortController()
    let isOver = false
    const check = async () => {
      if (!(await gateway.checkHealth()) && !isOver) unhealthy.abort(new Error('it does not respond'))
    }
    const checkTimer = isOnlyGateway ? undefined : setInterval(() => void check(), healthCheckMs)
    const headers = {
      ...(gateway !== this.kubos.own[0] && { [failoverHeader]: 'yes' }),
      // Kubo redirects browsers to a host for each root, with the scheme that this header names.
      ...('encrypted' in request.socket && request.headers['x-forwarded-proto'] === undefined && { 'x-forwarded-proto': 'https' })
    }
    try {
      return await this.#proxy.send({ request, response, gateway, headers, signal: AbortSignal.any([signal, unhealthy.signal]) })
    } finally {
      isOver = true
      clearInterval(checkTimer)
    }
  }
}

const notPinned =
  'this gateway shows only what the cluster has pinned, and below the pinned CID: open it by that CID, or switch api.gateway.pinned_only off'

/**
 * Whether the request is for content: Kubo's port serves more. On a host for one root all paths are content. But Kubo treats a host name that it does not
 * know as its own, and with `P2pHttpProxy` `/p2p/…` would reach services of other nodes.
 */
function isContent({ url = '', headers }: IncomingMessage): boolean {
  if (/^\/ip[fn]s\//.test(url)) return true
  const [, rest = ''] = /^[^/]+\.ip[fn]s\.(.+)$/i.exec(effectiveHost(headers)) ?? []
  return /^localhost(:\d+)?$/i.test(rest) || (rest !== '' && !/^\/+(p|%70)(2|%32)(p|%70)(\/|%2f)/i.test(url))
}
