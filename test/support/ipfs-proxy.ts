/** A IPFS proxy on a free port in front of any cluster, and behind it a Kubo with scripted answers. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { Writable } from 'node:stream'
import type { Peer } from '../../cluster/peer.ts'
import { accessDenied } from '../../proxy/kubo/access/proxy-secrets.ts'
import { type IpfsProxyMetrics, type IpfsProxySettings, openIpfsProxy } from '../../proxy/kubo/server.ts'
import type { FailoverApi } from '../../src/api/proxy-failover.ts'
import { openLog } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'

export type Scripted = (request: IncomingMessage, response: ServerResponse, query: URLSearchParams) => void | Promise<void>

/** Answers commands by script. Its gate accepts all requests, and commands without a script are not found. */
export class ScriptedKubo implements AsyncDisposable {
  /** Commands with their queries, without the requests to the gate. */
  readonly calls: string[] = []
  /** Headers of the requests to the gate. */
  readonly judged: IncomingMessage['headers'][] = []
  readonly #server: Server
  readonly #scripts: Readonly<Record<string, Scripted>>
  /** Answer of the gate; `null` accepts all requests. */
  gate: { readonly status: number; readonly text: string } | null = null
  /** `API.Authorizations`: allowed paths by `Authorization` header. */
  secrets: Readonly<Record<string, readonly string[]>> | null = null

  private constructor(scripts: Readonly<Record<string, Scripted>>) {
    this.#scripts = scripts
    this.#server = createServer((request, response) => void this.#answer(request, response))
  }

  static async start(scripts: Readonly<Record<string, Scripted>> = {}): Promise<ScriptedKubo> {
    const kubo = new ScriptedKubo(scripts)
    await new Promise<void>(resolve => kubo.#server.listen(0, '127.0.0.1', resolve))
    return kubo
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get api(): string {
    return `/ip4/127.0.0.1/tcp/${this.port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = new Promise(resolve => this.#server.close(resolve))
    this.#server.closeAllConnections()
    await closed
  }

  #lets(shown: string | undefined, path: string): boolean {
    if (this.secrets === null) return true
    const paths = this.secrets[shown ?? '']
    return paths !== undefined && (path === '/api/v0/version' || paths.some(prefix => path.startsWith(prefix)))
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '', 'http://kubo')
    const command = url.pathname.replace('/api/v0/', '')
    if (!this.#lets(request.headers.authorization, url.pathname)) {
      response.writeHead(403, { 'content-type': 'text/plain; charset=utf-8' }).end(accessDenied)
      return
    }
    if (url.searchParams.get('stream-channels') === 'gate') {
      this.judged.push(request.headers)
      const { status, text } = this.gate ?? { status: 400, text: 'could not convert value "gate" to type "bool"\n' }
      response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', vary: 'Origin' }).end(text)
      return
    }
    this.calls.push(`${command}${url.search}`)
    const script = this.#scripts[command]
    if (script === undefined) response.writeHead(404, { 'content-type': 'text/plain' }).end('404 page not found\n')
    else await script(request, response, url.searchParams)
  }
}

/** A script that answers with one JSON value on each line. */
export function says(...lines: readonly unknown[]): Scripted {
  return async (request, response) => {
    for await (const _ of request);
    response.writeHead(200, { 'content-type': 'application/json', trailer: 'X-Stream-Error' })
    for (const line of lines) response.write(`${JSON.stringify(line)}\n`)
    response.end()
  }
}

/** Scripted members, which hold every pin. They are named by their ports. */
export function clusterOf(...members: readonly ScriptedKubo[]): FailoverApi {
  const ids = members.map(({ port }) => String(port) as PeerId)
  return {
    isKuboSuspected: () => false,
    checkKubo() {},
    isDiskHung: () => false,
    isKuboSearching: () => false,
    checkDisk() {},
    membersForRead: async () => ids,
    hasCopies: async () => false,
    holdersForRead: async () => ids,
    admitRead: async () => undefined,
    membersForUpload: () => ids,
    connect: async member => connect(Number(member), '127.0.0.1'),
    serve: () => new DisposableStack(),
    readBarrier: async () => {}
  }
}

interface TestIpfsProxy extends AsyncDisposable {
  readonly url: string
  readonly port: number
  /** The lines logged so far. */
  readonly logged: readonly string[]
}

export const proxySettings: Omit<IpfsProxySettings, 'node'> = {
  listen: ['/ip4/127.0.0.1/tcp/0'],
  waitFor: 'min',
  closeTimeoutMs: 200,
  nodeAuthorization: null,
  keepsTrying: false,
  restHeaderBytes: 4_096,
  pinTimeoutMs: 120_000,
  profileFile: undefined,
  sums: 'all',
  hostNames: [],
  access: [],
  isTokenRequired: false,
  trustedNetworks: []
}

export async function openTestIpfsProxy(
  api: Peer,
  kubo: Pick<ScriptedKubo, 'api'>,
  settings: Partial<IpfsProxySettings> = {},
  metrics?: IpfsProxyMetrics,
  failover: FailoverApi = api.failover
): Promise<TestIpfsProxy> {
  const logged: string[] = []
  const sink = new Writable({
    write(chunk, _encoding, done) {
      logged.push(String(chunk))
      done()
    }
  })
  const proxy = await openIpfsProxy(
    {
      api,
      access: api.access,
      content: api.content,
      uploads: api.uploads,
      failover,
      log: openLog({ level: 'debug', name: 'test' }, sink),
      metrics
    },
    { ...proxySettings, node: kubo.api, ...settings }
  )
  const port = Number(/\/tcp\/(\d+)/.exec(proxy.addresses[0] ?? '')?.[1])
  return { url: `http://127.0.0.1:${port}`, port, logged, [Symbol.asyncDispose]: () => proxy[Symbol.asyncDispose]() }
}

/** Sends a POST request to a proxy, and reads the whole answer. */
export async function call(
  { url }: Pick<TestIpfsProxy, 'url'>,
  path: string,
  init: RequestInit = {}
): Promise<{ status: number; text: string; headers: Headers }> {
  const answer = await fetch(`${url}/api/v0/${path}`, { method: 'POST', ...init })
  return { status: answer.status, text: await answer.text(), headers: answer.headers }
}
