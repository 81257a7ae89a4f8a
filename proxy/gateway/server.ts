/** The read-only gateway: `/ipfs` and `/ipns` for browsers. It has its own port, and so its own origin, because untrusted pages run on it. */
import type { FastifyReply } from 'fastify'
import type { Access, ClusterApi } from '../../src/api/cluster-api.ts'
import type { ContentApi } from '../../src/api/gateway.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import { type ApiServerParts, type ApiServerSettings, openApiServer } from '../http/api-server.ts'
import { defaultCors } from '../http/cors.ts'
import { disconnectSignal } from '../http/paths.ts'
import { textErrors } from '../http/reply.ts'
import type { OpenServer } from '../http/server.ts'
import { answerCertificateQuestion, certificatesPath } from './certificates.ts'
import type { Client } from './clients.ts'
import { addFollowers } from './followers.ts'
import { kuboRecordOf, ownRecordOf } from './ipns-records.ts'
import { ignoreFinalRefusal, Refusal, sendRefusal } from './refusal.ts'
import { Responder } from './responder.ts'
import { ResponseCache } from './response-cache.ts'
import { nameOfKey } from './roots.ts'
import { Router, type RouterSettings, routerPath } from './router.ts'
import { Sites } from './sites.ts'
import { targetOf } from './target.ts'
import { GatewayThrottle, type ThrottleParts, type ThrottleSettings } from './throttle.ts'
import { GatewayUpstream } from './upstream.ts'

const otherPorts = 'The APIs have other ports, by default 9094 (REST and dashboard), 9095 (IPFS proxy) and 9097 (pinning service)'

export interface GatewaySettings extends Pick<ApiServerSettings, 'listen' | 'certificate' | 'basicAuth' | 'closeTimeoutMs'> {
  /** Multiaddresses of Kubo's gateways. The first is that of this peer. The others are used while it does not answer. */
  readonly nodes: readonly string[]
  /** Whether only the blocks of pins are served. */
  readonly pinnedOnly: boolean
  /** Memory for cached responses; 0 turns the cache off. */
  readonly cacheBytes: number
  readonly router: Pick<RouterSettings, 'publicUrl' | 'listsKubos'>
  readonly clients: ThrottleSettings
}

interface GatewayParts extends ApiServerParts, ThrottleParts {
  readonly api: Pick<ClusterApi, 'answerFollower'>
  readonly access: Access
  readonly content: ContentApi
}

export const limits = {
  // Paths contain file names.
  maxHeaderBytes: 12 << 10,
  readTimeoutMs: 30_000,
  readHeaderTimeoutMs: 5_000,
  idleTimeoutMs: 60_000,
  // Leaves file descriptors for the rest of the peer.
  connectionsMax: 1_024
}
const readMethods = ['GET', 'HEAD', 'OPTIONS']

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export async function openGatewayServer(parts: GatewayParts, settings: GatewaySettings): Promise<OpenServer> {
  const service = {
    title: 'gateway',
    name: 'gateway',
    section: 'api.gateway',
    listenSetting: 'api.gateway.http_listen_multiaddress',
    errors: textErrors,
    isForPages: true,
    acceptsConnect: true
  } as const
  const upstream = await GatewayUpstream.open(settings.nodes, parts.content)
  const cache = new ResponseCache({ upstream, clock: parts.clock ?? systemClock }, settings.cacheBytes)
  parts.gatewayMetrics?.watchCache(cache)
  const gateway = new Gateway(cache, parts, settings)
  const throttle = new GatewayThrottle(parts, settings.clients)
  const serverSettings = {
    ...limits,
    ...settings,
    headers: {},
    cors: defaultCors,
    isTokenRequired: false,
    hostNames: []
  }
  return openApiServer(parts, service, serverSettings, app => {
    app.addHook('onClose', async () => upstream[Symbol.dispose]())
    app.addHook('onClose', async () => throttle[Symbol.dispose]())
    app.addHook('onClose', async () => cache[Symbol.dispose]())
    addFollowers(app, parts)
    app.all('/*', (_request, reply) => throttle.admit(reply, client => gateway.serve(reply, client)))
  })
}

class Gateway {
  readonly #content: ContentApi
  readonly #responder: Responder
  readonly #router: Router
  readonly #isPinnedOnly: boolean

  constructor(
    upstream: Pick<GatewayUpstream, 'ask'>,
    { content, clock = systemClock }: GatewayParts,
    { pinnedOnly, basicAuth, router }: GatewaySettings
  ) {
    const settings = { pinnedOnly, hasUsers: basicAuth !== null }
    this.#content = content
    this.#isPinnedOnly = pinnedOnly
    const sites = new Sites(content, settings)
    this.#responder = new Responder({ upstream, content, sites, clock }, settings)
    const ipnsRecord = (id: PeerId, signal: AbortSignal) => {
      const key = nameOfKey(id)
      return sites
        .holdersOfRecord(key, { signal })
        .then(() => ownRecordOf(content, key) ?? kuboRecordOf(upstream, key, signal), ignoreFinalRefusal)
    }
    this.#router = new Router({ content, ipnsRecord }, { ...router, ...settings })
  }

  async serve(reply: FastifyReply, client: Client): Promise<void> {
    try {
      await this.#route(reply, client, disconnectSignal(reply.raw))
    } catch (error) {
      sendRefusal(reply, error)
    }
  }

  async #route(reply: FastifyReply, client: Client, signal: AbortSignal): Promise<void> {
    const { raw: request } = reply.request
    const isForRouter = request.url?.startsWith(routerPath) && (await targetOf(request, this.#content, { signal })).kind === 'other'
    if (isForRouter) return this.#router.serve({ reply, client, signal })
    if (!readMethods.includes(request.method ?? '')) {
      reply.raw.setHeader('Allow', readMethods.join(', '))
      throw new Refusal(405, `this gateway is for reading: nothing can be changed here. ${otherPorts}`)
    }
    if (request.method === 'OPTIONS') return this.#responder.respondToOptions(reply, signal)
    const target = await targetOf(request, this.#content, { signal })
    if (target.kind === 'other' && request.url?.split('?', 1)[0] === certificatesPath)
      return answerCertificateQuestion(reply, this.#content, { isPinnedOnly: this.#isPinnedOnly, signal })
    if (target.kind === 'other')
      throw new Refusal(404, `this gateway shows only /ipfs/<cid>, /ipns/<name> and the domains of sites. ${otherPorts}`)
    if (target.kind === 'redirect') return this.#responder.redirect(target, reply)
    await this.#responder.respond(target, reply, signal)
  }
}
