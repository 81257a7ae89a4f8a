/** The read-only gateway: `/ipfs` and `/ipns` for browsers. It has its own port, and so its own origin, because untrusted pages run on it. */
import type { IncomingMessage } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { ClusterApi } from '../../src/api.ts'
import type { ContentApi } from '../../src/content/api.ts'
import { tryCid } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import { type ApiServerParts, type ApiServerSettings, openApiServer } from '../http/api-server.ts'
import { defaultCors } from '../http/cors.ts'
import { disconnectSignal } from '../http/paths.ts'
import { refuse, sendError, textErrors } from '../http/reply.ts'
import type { OpenServer } from '../http/server.ts'
import { Admission, type AdmissionParts, type AdmissionSettings } from './admission.ts'
import { headersForKubo, sendResponse } from './client-side.ts'
import type { Client } from './clients.ts'
import { addFollowers } from './followers.ts'
import { ipnsRecordOf } from './ipns-records.ts'
import { effectiveHost, PinnedRoots, rootOf } from './pinned-roots.ts'
import { Router, type RouterSettings, routerPath } from './router.ts'
import { Upstream } from './upstream.ts'

export interface GatewaySettings extends Pick<ApiServerSettings, 'listen' | 'certificate' | 'basicAuth' | 'closeTimeoutMs'> {
  /** Multiaddresses of Kubo's gateways. The first is that of this peer. The others are used while it does not answer. */
  readonly nodes: readonly string[]
  /** Whether only content below pinned roots is shown. */
  readonly pinnedOnly: boolean
  /** Default: it names only this gateway, at the address that the client has used. */
  readonly router?: Pick<RouterSettings, 'publicUrl' | 'listsKubos'>
  /** Default: no limits per client. */
  readonly clients?: AdmissionSettings
}

interface GatewayParts extends ApiServerParts, AdmissionParts {
  readonly api: Pick<ClusterApi, 'allocation' | 'answerFollower'>
  readonly content?: ContentApi | undefined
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
const noClientLimits = { trustedProxies: [], unlimitedClients: [], clientRequestsMax: 0, clientRequestsPerSecond: 0 }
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
  const upstream = await Upstream.open(settings.nodes, parts.content)
  const gateway = new Gateway(upstream, parts, settings)
  const admission = new Admission(parts, settings.clients ?? noClientLimits)
  return openApiServer(parts, service, { ...limits, ...settings, headers: {}, cors: { ...defaultCors, allowedOrigins: [] } }, app => {
    app.addHook('onClose', async () => upstream[Symbol.dispose]())
    app.addHook('onClose', async () => admission[Symbol.dispose]())
    addFollowers(app, parts)
    app.all('/*', (_request, reply) => admission.admit(reply, client => gateway.serve(reply, client)))
  })
}

class Gateway {
  readonly #upstream: Upstream
  readonly #content: ContentApi | undefined
  readonly #pinned: PinnedRoots | null
  readonly #hasUsers: boolean
  readonly #router: Router | undefined

  constructor(upstream: Upstream, { api, content }: GatewayParts, { pinnedOnly, basicAuth, router }: GatewaySettings) {
    this.#upstream = upstream
    this.#content = content
    this.#pinned = pinnedOnly ? new PinnedRoots(api) : null
    this.#hasUsers = basicAuth !== null
    const routerSettings = { publicUrl: '', listsKubos: false, ...router, pinnedOnly, hasUsers: this.#hasUsers }
    this.#router = content && new Router({ content, ipnsRecord: (name, signal) => ipnsRecordOf(upstream, name, signal) }, routerSettings)
  }

  async serve(reply: FastifyReply, client: Client): Promise<void> {
    const { raw: request } = reply.request
    const response = reply.raw
    if (this.#router && request.url?.startsWith(routerPath) && !isContent(request))
      return this.#router.serve({ reply, client, signal: disconnectSignal(response) })
    if (!readMethods.includes(request.method ?? '')) {
      response.setHeader('Allow', readMethods.join(', '))
      return refuse(reply, textErrors, 405, 'this gateway is for reading: nothing can be changed here')
    }
    if (!isContent(request)) return refuse(reply, textErrors, 404, 'this gateway shows /ipfs/<cid> and /ipns/<name>, and nothing else')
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
    const { method = 'GET', url: path = '/' } = request
    const headers = headersForKubo(request, { hasUsers: this.#hasUsers })
    const answer = await this.#upstream.ask({ method, path, headers, holders: await this.#holdersOf(request, signal) }, signal)
    if (this.#pinned && !isPreflight && !(await this.#pinned.mayShow(answer, { signal }))) {
      answer.destroy()
      return refuse(reply, textErrors, 403, notPinned)
    }
    reply.hijack()
    sendResponse(answer, request, reply.raw)
  }

  async #holdersOf(request: IncomingMessage, signal: AbortSignal): Promise<readonly PeerId[]> {
    const root = tryCid(rootOf(request) ?? '')
    const location = root && (await this.#content?.locate(root, { isPinnedOnly: this.#pinned !== null, signal }))
    return location?.kind === 'found' ? location.holders.map(({ peer }) => peer) : []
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
