/** Calls to the daemon of this machine: the one that serves the applications, or one that is started closed to them. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { type ClientSettings, HttpCalls } from '../../src/client/calls.ts'
import { ClientCalls } from '../../src/client/client-calls.ts'
import { NodeTransport } from '../../src/client/node-transport.ts'
import { cannotStart } from '../../src/errors.ts'
import type { Config } from '../config/config.ts'
import { clientSettings } from '../connection.ts'
import { Markers } from './markers.ts'
import { closedVariable, type Service, startProgram, stopDaemon } from './services.ts'

export interface DaemonAccess extends AsyncDisposable {
  readonly markers: Markers
}

interface AccessOptions {
  readonly config: Config
  readonly signal: AbortSignal
}

interface ClosedOptions extends AccessOptions {
  readonly logFolder: string
  readonly variables?: Service['variables']
}

const anyPort = '/ip4/127.0.0.1/tcp/0'
/** Each daemon catches up quickly, waits for the others however long they take, and changes no pin by itself. */
const whileClosed: Readonly<Record<Service['name'], Service['variables']>> = {
  'ipfs-cluster': {
    CLUSTER_CRDT_REBROADCASTINTERVAL: '1s',
    CLUSTER_CRDT_REPAIRINTERVAL: '10s',
    CLUSTER_CRDT_BATCHING_MAXBATCHSIZE: '0',
    CLUSTER_CRDT_BATCHING_MAXBATCHAGE: '0s',
    CLUSTER_PUBSUB_HEARTBEATINTERVAL: '1s',
    CLUSTER_RAFT_WAITFORLEADERTIMEOUT: '720h',
    CLUSTER_STATESYNCINTERVAL: '720h',
    CLUSTER_DISABLEREPINNING: 'true'
  },
  flotilla: {}
}

/** The login is the first of the configuration, or else that of the caller's variables. @throws ClusterError `cannot_start` */
export function openDaemon({ config, signal }: AccessOptions): DaemonAccess {
  const { httpListenMultiaddress, basicAuthCredentials } = restApiOf(config)
  const address = addressOf(String(httpListenMultiaddress[0]).replace('/0.0.0.0/', '/127.0.0.1/').replace('/ip6/::/', '/ip6/::1/'), config)
  const [login] = Object.entries(basicAuthCredentials?.reveal() ?? {})
  const client = clientOf(login ? { address, basicAuth: login.join(':') } : clientSettings({ host: address }))
  return { markers: new Markers(client, signal), [Symbol.asyncDispose]: () => client[Symbol.asyncDispose]() }
}

/** Starts the daemon with its port for peers, and with a REST API whose port and password only this process knows. Disposal stops it. */
export async function startClosed(service: Service, { config, signal, logFolder, variables }: ClosedOptions): Promise<DaemonAccess> {
  const [address, basicAuth] = [`/ip4/127.0.0.1/tcp/${await freePort()}`, `migration:${randomUUID()}`]
  const closed = {
    [closedVariable]: '1',
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: address,
    CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: basicAuth,
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: anyPort,
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: anyPort,
    CLUSTER_LEAVEONSHUTDOWN: 'false',
    ...whileClosed[service.name],
    ...variables
  }
  const { pid, ended } = await startProgram(service, ['daemon'], { variables: closed, log: join(logFolder, `${service.name}.log`) })
  const running = new AbortController()
  void ended.then(words => running.abort(cannotStart(`${service.name} has stopped${words ? `: ${words}` : ''}`)))
  const client = clientOf({ address: addressOf(address, config), basicAuth })
  return {
    markers: new Markers(client, AbortSignal.any([signal, running.signal])),
    async [Symbol.asyncDispose]() {
      await client[Symbol.asyncDispose]()
      if (!running.signal.aborted) await stopDaemon({ name: service.name, unit: null }, pid)
    }
  }
}

/** @throws ClusterError `cannot_start` */
export function restApiOf({ api }: Config): NonNullable<Config['api']['restapi']> {
  if (api.restapi === null) throw cannotStart('this peer has no REST API, which a migration needs: add the section api.restapi')
  return api.restapi
}

function addressOf(listening: string, config: Config): string {
  return restApiOf(config).sslCertFile === '' || listening.startsWith('/unix') ? listening : `${listening}/https`
}

/** The certificate is not checked, because it is for public names and not for an address of this machine. */
function clientOf(settings: ClientSettings): ClientCalls {
  return new ClientCalls(new HttpCalls(settings, target => new NodeTransport(target, { acceptsAnyCertificate: true })))
}

async function freePort(): Promise<number> {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}
