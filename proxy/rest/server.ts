/** The REST API of ipfs-cluster, port 9094, in front of `ClusterApi`. */
import type { ReadinessOptions } from '../../src/api/call-options.ts'
import type { Access, ClusterApi } from '../../src/api/cluster-api.ts'
import type { UploadApi } from '../../src/api/upload-pipeline.ts'
import { ClusterError } from '../../src/errors.ts'
import { MemberPages } from '../dashboard/member-pages.ts'
import { addDashboard, isPageFile, pagePaths } from '../dashboard/routes.ts'
import { type ApiServerParts, type ApiServerSettings, openApiServer } from '../http/api-server.ts'
import { restErrors, sendEmpty, sendError } from '../http/reply.ts'
import type { OpenServer } from '../http/server.ts'
import { Upstream } from '../kubo/http/upstream.ts'
import { addUploads, type KuboSettings } from './add.ts'
import { sendEnd, wantsEvents } from './feed-response.ts'
import { cannotTakePins, readinessPath } from './routes/health.ts'
import { addRoutes } from './routes.ts'
import type { UploadRelayParts } from './upload-relay.ts'

export interface RestSettings extends ApiServerSettings {
  /** The Kubo for uploads. */
  readonly kubo: KuboSettings
  /** Keeps the origins of the members' dashboards across restarts. */
  readonly originsFile: string | null
}

export interface RestParts extends ApiServerParts {
  readonly api: ClusterApi
  readonly access: Access
  readonly uploads: UploadApi
  readonly failover: UploadRelayParts['failover']
  readonly canTakePins: (options: ReadinessOptions) => Promise<boolean>
}

const service = {
  title: 'REST API',
  name: 'rest',
  section: 'api.restapi',
  listenSetting: 'api.restapi.http_listen_multiaddress',
  errors: restErrors,
  openPaths: ['/health', readinessPath, ...pagePaths],
  hasTokens: true,
  hasPage: true,
  isPageFile
} as const

/** @throws ClusterError `cannot_start` if it cannot listen. Nothing is left open then. */
export async function openRestServer(parts: RestParts, settings: RestSettings): Promise<OpenServer> {
  const { api, access, uploads, failover, log, canTakePins } = parts
  const members = new MemberPages({ api, log }, settings)
  await members.load()
  return openApiServer({ ...parts, isOfMember: origin => members.has(origin) }, service, settings, (app, callers) => {
    addDashboard(app, { log, members })
    const kubo = new Upstream(settings.kubo.node, settings.kubo.authorization)
    addRoutes(app, { api, kubo, callers, canTakePins })
    addUploads(app, { api, kubo, access, uploads, failover, log, callers }, settings.kubo)
  })
}

export interface Wait {
  /** A sentence for users, evaluated again for each request. */
  readonly reason: () => string
  /** Whether `GET /health` succeeds. A load balancer may route other peers here only once it does, and this peer may be waiting for them. */
  readonly isStarting: boolean
}

/**
 * The same port for a peer that cannot serve: every call is answered with 503 and the reason.
 *
 * @throws ClusterError `cannot_start` if it cannot listen
 */
export function openStartupServer(parts: ApiServerParts, settings: ApiServerSettings, { reason, isStarting }: Wait): Promise<OpenServer> {
  const name = { ...service, title: 'startup REST API', hasTokens: false }
  // The tokens are not known yet. With status 401, a client would give up instead of trying again, or another peer.
  const notYet = new ClusterError({ code: 'not_ready' }, 'this peer is not ready, and cannot check tokens yet: its log says why')
  const access = {
    policy: () => ({}),
    holder: () => notYet,
    user: (): never => {
      throw notYet
    }
  }
  const hasLogin = settings.basicAuth !== null || settings.isTokenRequired
  return openApiServer({ ...parts, ...(hasLogin && { access }) }, name, settings, app => {
    // In a hook, because a route would first read the body of an upload.
    app.addHook('onRequest', async (request, reply) => {
      if (isStarting && request.url === '/health') sendEmpty(reply)
      else if (request.url.startsWith(readinessPath)) sendError(reply, cannotTakePins(), restErrors)
      else if (request.url.startsWith('/changes') && wantsEvents(request)) sendEnd(reply, reason())
      else sendError(reply, new ClusterError({ code: 'not_ready' }, reason()), restErrors)
      return reply
    })
  })
}
