/** Converts the configuration to the settings of the HTTP servers. */
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import type { openServers } from '../../proxy/servers.ts'
import { authorizationOf } from '../../src/secret.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Multiaddr } from '../../src/types.ts'
import { type Config, isPinnedOnly, rows } from '../config/config.ts'
import { inHome } from '../config/environment.ts'

export type ServerSettings = Parameters<typeof openServers>[1]

/**
 * A server without a section in the file stays closed.
 *
 * @param folder of the peer, to which paths in the configuration are relative
 */
export function serverSettings(config: Config, folder: string): ServerSettings {
  const {
    api: { restapi, ipfsproxy, pinsvcapi, gateway },
    ipfsConnector: { ipfshttp },
    observations: { metrics },
    flotilla
  } = config
  const { closeTimeoutMs, requireToken: isTokenRequired, trustedNetworks } = flotilla
  const hostNames = hostNamesOf(config)
  return {
    gateway: gateway && {
      listen: gateway.httpListenMultiaddress,
      nodes: gateway.nodeMultiaddress,
      pinnedOnly: isPinnedOnly(gateway),
      cacheBytes: gateway.cacheBytes,
      router: { publicUrl: gateway.publicUrl, listsKubos: gateway.routerListsKubos },
      clients: {
        trustedProxies: gateway.trustedProxies,
        unlimitedClients: gateway.unlimitedClients,
        clientRequestsMax: gateway.clientRequestsMax,
        clientRequestsPerSecond: gateway.clientRequestsPerSecond
      },
      certificate: certificateOf(gateway, folder),
      basicAuth: gateway.basicAuthCredentials?.reveal() ?? null,
      closeTimeoutMs
    },
    metrics: metrics.enableStats ? { listen: metrics.prometheusEndpoint, hostNames } : null,
    rest: restapi && {
      ...apiSettings(restapi, { folder, hostNames, closeTimeoutMs }),
      isTokenRequired,
      trustedNetworks,
      originsFile: join(folder, 'dashboard-origins.json'),
      kubo: {
        node: ipfshttp.nodeMultiaddress,
        authorization: flotilla.kuboAuthorization && authorizationOf(flotilla.kuboAuthorization.reveal()),
        pinTimeoutMs: ipfshttp.pinTimeoutMs
      }
    },
    pinning: pinsvcapi && {
      ...apiSettings(pinsvcapi, { folder, hostNames, closeTimeoutMs }),
      isTokenRequired,
      trustedNetworks,
      isByDefault: pinsvcapi.httpListenMultiaddress.join() === rows.api.pinsvcapi.httpListenMultiaddress.default.join()
    },
    kubo: ipfsproxy && {
      listen: ipfsproxy.listenMultiaddress,
      node: proxyKuboAddress(ipfsproxy),
      nodeAuthorization: flotilla.kuboAuthorization?.reveal() ?? null,
      waitFor: flotilla.pinWait,
      keepsTrying: flotilla.keepTrying,
      pinTimeoutMs: ipfshttp.pinTimeoutMs,
      restHeaderBytes: restapi?.maxHeaderBytes ?? rows.api.restapi.maxHeaderBytes.default,
      profileFile: resolve(folder, 'data', 'kubo-profile.json'),
      sums: flotilla.repositorySums,
      hostNames,
      access: Object.values(flotilla.doorAccess?.reveal() ?? {}),
      isTokenRequired,
      trustedNetworks,
      closeTimeoutMs
    }
  }
}

/**
 * Whether the REST API is also available at the port for peers, for anybody with the secret of the cluster. If new peers need an
 * invitation, the secret alone must not be enough to make one.
 */
export function servesMembersPort({ api: { restapi }, flotilla }: Config, admission = flotilla.admission): boolean {
  return restapi !== null && (admission === 'secret' || restapi.basicAuthCredentials !== null)
}

/** The REST API and the pinning service have the same keys. */
function apiSettings(
  api: NonNullable<Config['api']['restapi']>,
  { folder, hostNames, closeTimeoutMs }: { folder: string; hostNames: readonly string[]; closeTimeoutMs: number }
) {
  return {
    listen: api.httpListenMultiaddress,
    certificate: certificateOf(api, folder),
    basicAuth: api.basicAuthCredentials?.reveal() ?? null,
    headers: api.headers,
    cors: {
      allowedOrigins: api.corsAllowedOrigins,
      allowedMethods: api.corsAllowedMethods,
      allowedHeaders: api.corsAllowedHeaders,
      exposedHeaders: api.corsExposedHeaders,
      allowCredentials: api.corsAllowCredentials,
      maxAgeSeconds: Math.floor(api.corsMaxAgeMs / 1_000)
    },
    hostNames,
    // Must remain a safe integer after the server has added its allowance.
    maxHeaderBytes: Math.min(api.maxHeaderBytes, 2 ** 52),
    readTimeoutMs: api.readTimeoutMs,
    // Node refuses a header timeout that is longer than the request timeout.
    readHeaderTimeoutMs: api.readTimeoutMs > 0 ? Math.min(api.readHeaderTimeoutMs, api.readTimeoutMs) : api.readHeaderTimeoutMs,
    idleTimeoutMs: api.idleTimeoutMs,
    closeTimeoutMs
  }
}

function certificateOf({ sslCertFile, sslKeyFile }: { readonly sslCertFile: string; readonly sslKeyFile: string }, folder: string) {
  return sslCertFile === '' ? null : { certFile: resolve(folder, inHome(sslCertFile)), keyFile: resolve(folder, inHome(sslKeyFile)) }
}

/** Names of this machine that the configuration contains: `host_names`, names in addresses, and the allowed origins of pages. */
function hostNamesOf({ api: { restapi, ipfsproxy, pinsvcapi }, cluster, flotilla }: Config): readonly string[] {
  const apis = [restapi, pinsvcapi].filter(api => api !== null)
  const addresses = [
    ...cluster.announceMultiaddress,
    ...apis.flatMap(api => api.httpListenMultiaddress),
    ...(ipfsproxy?.listenMultiaddress ?? [])
  ]
  return [
    hostname(),
    ...flotilla.hostNames,
    ...addresses.flatMap(address => /^\/dns[46]?\/([^/]+)/.exec(address)?.[1] ?? []),
    ...apis.flatMap(api => api.corsAllowedOrigins).flatMap(origin => /^https?:\/\/([^/:]+)/.exec(origin)?.[1] ?? [])
  ]
}

/** The Kubo behind the IPFS proxy. */
export function proxyKuboAddress({ nodeMultiaddress, nodeHttps }: NonNullable<Config['api']['ipfsproxy']>): Multiaddr {
  return nodeHttps && !/\/(https|tls)/.test(nodeMultiaddress) ? parseMultiaddr(`${nodeMultiaddress}/https`) : nodeMultiaddress
}
