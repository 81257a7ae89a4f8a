/** A gateway in this process, with a scripted Kubo and scripted locations, and with the default settings of a peer. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { parseConfig } from '../../cli/config/parse.ts'
import { serverSettings } from '../../cli/daemon/server-settings.ts'
import { type GatewaySettings, openGatewayServer } from '../../proxy/gateway/server.ts'
import { Metrics } from '../../proxy/metrics/metrics.ts'
import type { ContentApi } from '../../src/api/gateway.ts'
import { defaultGatewayConfig } from '../../src/api/gateway-hosts.ts'
import { openLog } from '../../src/runtime/log.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import { ManualClock } from './manual-clock.ts'
import { partsOf, startCluster } from './test-cluster.ts'

export const self = parsePeerId('12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN')

interface Script {
  /** Keys of `api.gateway`. */
  readonly section?: object
  readonly kubo?: RequestListener
  /** Default: this peer holds everything. */
  readonly content?: Partial<ContentApi>
}

export async function openPublicGateway({ section, kubo = (_request, response) => response.end('content'), content }: Script = {}) {
  const kuboServer = createServer(kubo)
  await once(kuboServer.listen(0, '127.0.0.1'), 'listening')
  const gateway = {
    http_listen_multiaddress: '/ip4/127.0.0.1/tcp/0',
    node_multiaddress: `/ip4/127.0.0.1/tcp/${(kuboServer.address() as AddressInfo).port}`,
    ...section
  }
  const file = JSON.stringify({ api: { gateway }, flotilla: { close_timeout: '10ms' } })
  const settings = serverSettings(parseConfig(file, { file: 'service.json', variables: {} }).config, '/').gateway
  if (settings === null) throw new Error('the file has the section')
  const [api, clock, warnings] = [await startCluster(), new ManualClock(), [] as string[]]
  const metrics = new Metrics(partsOf(api))
  const log = Object.assign(openLog({ level: 'silent', name: 'test' }), {
    warn: (fields: object, event: string) => warnings.push(`${event} ${JSON.stringify(fields)}`)
  })
  const scripted: ContentApi = {
    self,
    locate: async () => ({ kind: 'found', extent: 'dag', holders: [{ peer: self }] }),
    members: () => [],
    hashesOnRead: () => true,
    isDenied: () => false,
    wasTakenDown: async () => false,
    hasDenyRules: () => false,
    ownName: () => undefined,
    ownKey: () => undefined,
    hasOwnKeys: () => false,
    resolveName: async () => ({ kind: 'absent' }),
    gatewayConfig: async () => defaultGatewayConfig,
    reportFailedRead() {},
    admitRead: async () => undefined,
    connect: () => Promise.reject(new Error('there are no other members')),
    ...content
  }
  const server = await openGatewayServer(
    { api, access: api.access, log, clock, content: scripted, gatewayMetrics: metrics.ofGateway() },
    settings
  )
  const port = Number(/\/tcp\/(\d+)/.exec(server.addresses[0] ?? '')?.[1])

  /** @returns the response, with only its head read */
  const open = async (path: string, headers: Readonly<Record<string, string>> = {}, method = 'GET') => {
    const sent = request({ host: '127.0.0.1', port, path, method, headers, agent: false }).end()
    const [response] = await once(sent, 'response')
    // A response that is cut off fails whoever reads it.
    sent.on('error', () => {})
    return (response as IncomingMessage).on('error', () => {})
  }
  return {
    port,
    clock,
    warnings,
    open,
    async ask(...call: Parameters<typeof open>) {
      const response = await open(...call)
      return { status: response.statusCode, headers: response.headers, body: await text(response) }
    },
    /** @param name without `flotilla_gateway_`, with its labels */
    async metric(name: string): Promise<number> {
      const line = (await metrics.text()).split('\n').find(line => line.startsWith(`flotilla_gateway_${name} `))
      return Number(line?.split(' ').at(-1))
    },
    async [Symbol.asyncDispose]() {
      await server[Symbol.asyncDispose]()
      await api[Symbol.asyncDispose]()
      kuboServer.close().closeAllConnections()
    }
  }
}

/** Settings of a gateway that limits no client, and whose router names only the address that the client has used. */
export const unlimitedGateway: Pick<GatewaySettings, 'router' | 'clients' | 'cacheBytes'> = {
  cacheBytes: 64 << 20,
  router: { publicUrl: '', listsKubos: false },
  clients: { trustedProxies: [], unlimitedClients: [], clientRequestsMax: 0, clientRequestsPerSecond: 0 }
}
