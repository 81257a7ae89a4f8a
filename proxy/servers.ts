/** Opens the servers of a peer: REST API, IPFS proxy, pinning service, gateway and metrics. If one fails, none stays open. */
import type { Access, ClusterApi } from '../src/api/cluster-api.ts'
import type { ContentApi } from '../src/api/gateway.ts'
import type { FailoverApi } from '../src/api/proxy-failover.ts'
import type { UploadApi } from '../src/api/upload-pipeline.ts'
import { messageOf } from '../src/errors.ts'
import type { Log } from '../src/runtime/log.ts'
import { parseMultiaddr } from '../src/text/codec.ts'
import type { PeerServices, ServiceName } from '../src/types.ts'
import { gatewayRecord } from './gateway/provider-records.ts'
import { type GatewaySettings, openGatewayServer } from './gateway/server.ts'
import type { ApiServerSettings } from './http/api-server.ts'
import type { OpenServer } from './http/server.ts'
import { type IpfsProxySettings, openIpfsProxy } from './kubo/server.ts'
import type { MetricsParts } from './metrics/metrics.ts'
import { type MetricsSettings, openMetricsServer } from './metrics/server.ts'
import { openPinningServer } from './pinning/server.ts'
import { openRestServer, openStartupServer, type RestParts, type RestSettings, type Wait } from './rest/server.ts'

interface ServersSettings {
  /** `null` leaves a server closed. */
  readonly rest: RestSettings | null
  readonly kubo: IpfsProxySettings | null
  readonly pinning: PinningSettings | null
  readonly metrics: MetricsSettings | null
  readonly gateway: GatewaySettings | null
}

interface PinningSettings extends ApiServerSettings {
  /** The port is the default, not the operator's choice. Several peers on one machine may then want the same port. */
  readonly isByDefault: boolean
}

interface Servers extends AsyncDisposable {
  /** Multiaddresses with their real ports. */
  readonly rest: readonly string[]
  readonly kubo: readonly string[]
  readonly gateway: readonly string[]
  readonly pinning: readonly string[]
  readonly services: PeerServices
}

interface ServersParts extends Pick<RestParts, 'serveHttp' | 'canTakePins' | 'onCertificate'>, Omit<MetricsParts, 'api'> {
  readonly api: ClusterApi
  readonly access: Access
  readonly content: ContentApi
  readonly failover: FailoverApi
  readonly uploads: UploadApi
  readonly log: Log
}

/** @throws ClusterError `cannot_start` if one cannot listen. Nothing is left open then. */
export async function openServers(
  { api, access, content, failover, uploads, log, serveHttp, canTakePins, onCertificate, ...measured }: ServersParts,
  settings: ServersSettings
): Promise<Servers> {
  await using opened = new AsyncDisposableStack()
  // The Prometheus client is loaded only if the metrics are served.
  const metrics = settings.metrics ? new (await import('./metrics/metrics.ts')).Metrics({ api, ...measured }) : undefined
  const served = { api, access, content, uploads, log, metrics, onCertificate }
  const metricsServer: OpenServer | null = opened.use(
    settings.metrics && metrics ? await openMetricsServer({ metrics, log }, settings.metrics) : null
  )
  const rest: OpenServer | null = opened.use(
    settings.rest && (await openRestServer({ ...served, failover, serveHttp, canTakePins }, settings.rest))
  )
  const kubo: OpenServer | null = opened.use(settings.kubo && (await openIpfsProxy({ ...served, failover }, settings.kubo)))
  const gateway: OpenServer | null = opened.use(
    settings.gateway && (await openGatewayServer({ ...served, gatewayMetrics: metrics?.ofGateway() }, settings.gateway))
  )
  const pinning: OpenServer | null = opened.use(settings.pinning && (await openPinningIfPortIsFree(served, settings.pinning)))
  const publicUrl = settings.gateway?.router.publicUrl
  const owned = opened.move()
  return {
    rest: rest?.addresses ?? [],
    kubo: kubo?.addresses ?? [],
    gateway: gateway?.addresses ?? [],
    pinning: pinning?.addresses ?? [],
    services: {
      ...serviceEntry('rest', rest, settings.rest),
      ...serviceEntry('proxy', kubo),
      ...serviceEntry('pinning', pinning, settings.pinning),
      ...serviceEntry('gateway', gateway, settings.gateway),
      ...(publicUrl && { public: gatewayRecord(new URL(publicUrl)).Addrs.map(parseMultiaddr) }),
      ...serviceEntry('metrics', metricsServer)
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

function serviceEntry(
  name: ServiceName,
  server: OpenServer | null,
  settings?: Pick<ApiServerSettings, 'certificate'> | null
): PeerServices {
  if (server === null) return {}
  const suffix = settings?.certificate ? '/https' : ''
  return { [name]: server.addresses.map(address => parseMultiaddr(/\/(https|http)$/.test(address) ? address : `${address}${suffix}`)) }
}

/**
 * Opens only the port of the REST API, for a peer that cannot serve yet: every call is answered with 503 and the reason.
 *
 * @throws ClusterError `cannot_start` if it cannot listen
 */
export async function openStartupServers(
  { log }: Pick<ServersParts, 'log'>,
  { rest }: Pick<ServersSettings, 'rest'>,
  wait: Wait
): Promise<AsyncDisposable> {
  return rest ? await openStartupServer({ log }, rest, wait) : new AsyncDisposableStack()
}

/** A default port that another program uses does not stop the peer from starting: it runs without this server. */
async function openPinningIfPortIsFree(
  parts: Parameters<typeof openPinningServer>[0],
  settings: PinningSettings
): Promise<OpenServer | null> {
  try {
    return await openPinningServer(parts, settings)
  } catch (error) {
    const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException
    if (!settings.isByDefault || code !== 'EADDRINUSE') throw error
    parts.log.warn({ reason: messageOf(error) }, 'this peer has no pinning service API')
    return null
  }
}
