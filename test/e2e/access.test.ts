/** The rules of docs/reference/access.md, by the rows of access-cases.md: the ports are opened with a row's settings, and its client tries. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { resolve } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { formatConfig } from '../../cli/config/file.ts'
import { parseConfig, put } from '../../cli/config/parse.ts'
import { serverSettings } from '../../cli/daemon/server-settings.ts'
import { Authentication } from '../../proxy/http/auth.ts'
import { openServers } from '../../proxy/servers.ts'
import { openLog } from '../../src/runtime/log.ts'
import { inline, testCid } from '../support/cids.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { MemoryContent } from '../support/memory-content.ts'
import { freePorts } from '../support/ports.ts'
import { partsOf, testCluster } from '../support/test-cluster.ts'

// Covers: proxy/http, proxy/kubo/access, proxy/servers.ts, cli/daemon

type Headers = Readonly<Record<string, string>>
const browser = { 'user-agent': 'Mozilla/5.0', 'accept-language': 'en', 'accept-encoding': 'gzip, deflate' }
/** As a reverse proxy on this machine passes it on. `load-balancer.test.ts` has clients that really are elsewhere. */
const remote = { 'x-forwarded-for': '10.1.2.3' }
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
/** Derived once from the password: it is valid on every port that has this user. */
const tokenOfAnn = (await new Authentication({ ann: 'hunter2' }).tokenFor(`Basic ${btoa('ann:hunter2')}`)) ?? ''

/** What each client of the page sends. A page that reads from its own site names no origin. */
const clients: Readonly<Record<string, (isReading: boolean) => Headers>> = {
  'a program': () => ({}),
  'a program that uses a host name': () => ({ host: 'peer.example.com' }),
  'a program on another machine': () => remote,
  'a program on another machine with a secret of Kubo': () => ({ ...remote, ...bearer('all') }),
  'a program on another machine with the password of ann': () => ({ ...remote, authorization: `Basic ${btoa('ann:hunter2')}` }),
  'a program with the password of ann': () => ({ authorization: `Basic ${btoa('ann:hunter2')}` }),
  'a program with the token of ann': () => bearer(tokenOfAnn),
  'a program with the secret of ann': () => bearer('ann'),
  'a program with a secret of Kubo for everything': () => bearer('all'),
  'a program with a secret of Kubo for `/api/v0/pin/ls`': () => bearer('list'),
  'a page of another site': () => ({ ...browser, origin: 'https://other.example' }),
  'a page of https://ui.example': () => ({ ...browser, origin: 'https://ui.example' }),
  'a page that took over a name': isReading => ({
    ...browser,
    host: 'evil.example',
    ...(!isReading && { origin: 'http://evil.example' })
  }),
  'a browser at http://peer.example.com': isReading => ({
    ...browser,
    host: 'peer.example.com',
    ...(!isReading && { origin: 'http://peer.example.com' })
  })
}

const cid = testCid(1)
const calls = {
  9094: { reads: ['GET', '/allocations'], changes: ['POST', `/pins/${cid}`] },
  9095: { reads: ['POST', '/api/v0/pin/ls?type=recursive'], changes: ['POST', `/api/v0/pin/add?arg=${cid}`] },
  9097: { reads: ['GET', '/pins'], changes: ['POST', '/pins'] },
  9098: { reads: ['GET', `/ipfs/${inline('not pinned')}`], changes: ['POST', '/ipfs/bafkqaaa'] },
  8888: { reads: ['GET', '/metrics'], changes: ['POST', '/metrics'] }
} as const
type Port = keyof typeof calls

interface Row {
  readonly port: Port
  readonly settings: string
  readonly client: string
  readonly reads: string
  readonly changes: string
}

const page = readFileSync(resolve(import.meta.dirname, 'access-cases.md'), 'utf8')
const rows: readonly Row[] = page.split(/^## /m).flatMap(section => {
  const port = Number.parseInt(section, 10) as Port
  return [...section.matchAll(/^\| (.+) \| (.+) \| (yes|no) \| (yes|no) \|$/gm)].map(
    ([, settings = '', client = '', reads = '', changes = '']) => ({
      port,
      settings,
      client,
      reads,
      changes
    })
  )
})

test('the page has rows for every port', () => {
  assert.deepEqual([...new Set(rows.map(({ port }) => port))], [9094, 9095, 9097, 9098, 8888])
  assert.ok(rows.length > 20)
})

describe('the ports', () => {
  let open: TestKubo
  let withSecrets: TestKubo
  const allowing = new Map<string, TestKubo>()
  const owned = new AsyncDisposableStack()
  before(async () => {
    // Its gateway would look up the names of hosts.
    const quiet = (config: KuboConfig) => (config.Gateway = { ...config.Gateway, NoDNSLink: true })
    open = owned.use(await TestKubo.start({ configure: quiet }))
    const secrets = { peer: ['/api/v0'], all: ['/api/v0'], list: ['/api/v0/pin/ls'] }
    const configure = (config: KuboConfig) => {
      const rules = Object.entries(secrets).map(([name, paths]) => [name, { AuthSecret: `bearer:${name}`, AllowedPaths: paths }])
      config.API = { ...config.API, Authorizations: Object.fromEntries(rules) }
    }
    withSecrets = owned.use(await TestKubo.start({ authorization: 'Bearer peer', configure }))
    for (const origin of ['*', 'https://ui.example']) {
      const allow = (config: KuboConfig) => (config.API = { ...config.API, HTTPHeaders: { 'Access-Control-Allow-Origin': [origin] } })
      allowing.set(origin, owned.use(await TestKubo.start({ configure: allow })))
    }
  })
  after(() => owned.disposeAsync())

  for (const { port, settings, client, reads, changes } of rows) {
    test(`${port}, settings: ${settings}; ${client}: reads ${reads}, changes ${changes}`, async () => {
      const cluster = await testCluster()
      const kubo = settings.includes('Kubo has') ? withSecrets : (allowing.get(/Kubo allows `(.+)`/.exec(settings)?.[1] ?? '') ?? open)
      const ports = { 9094: 0, 9095: 0, 9097: 0, 9098: 0, 8888: 0 }
      ;[ports[9094], ports[9095], ports[9097]] = await freePorts()
      ;[ports[9098], ports[8888]] = await freePorts()
      const url = `http://127.0.0.1:${ports[port]}`
      const file = JSON.stringify(fileOf(settings, { kubo, ports }))
      const { config } = parseConfig(file, { file: 'service.json', variables: {} })
      const parts = { ...partsOf(cluster), content: new MemoryContent(), log: openLog({ level: 'silent', name: 'test' }) }
      await using _servers = await openServers(parts, serverSettings(config, '/'))
      const headersOf = clients[client] ?? assert.fail(`there is no client "${client}"`)
      const may = async (what: 'reads' | 'changes') => {
        const [method, path] = calls[port][what]
        const status = await statusOf(`${url}${path}`, method, headersOf(what === 'reads'))
        assert.ok([0, 200, 202, 204, 401, 403, 405].includes(status), `${what}: status ${status}`)
        return [200, 202, 204].includes(status) ? 'yes' : 'no'
      }
      assert.deepEqual({ reads: await may('reads'), changes: await may('changes') }, { reads, changes })
      assert.equal((await cluster.pinset()).has(cid), changes === 'yes', 'the pin')
    })
  }
})

/** A new `service.json` with the keys and values of a row, on free ports. */
function fileOf(settings: string, { kubo, ports }: { kubo: TestKubo; ports: Readonly<Record<Port, number>> }) {
  const file = JSON.parse(formatConfig({})) as Record<string, unknown>
  put(file, ['api', 'restapi', 'http_listen_multiaddress'], `/ip4/127.0.0.1/tcp/${ports[9094]}`)
  put(file, ['api', 'ipfsproxy', 'listen_multiaddress'], `/ip4/127.0.0.1/tcp/${ports[9095]}`)
  put(file, ['api', 'pinsvcapi', 'http_listen_multiaddress'], `/ip4/127.0.0.1/tcp/${ports[9097]}`)
  put(file, ['api', 'ipfsproxy', 'node_multiaddress'], kubo.address)
  put(file, ['observations', 'metrics', 'prometheus_endpoint'], `/ip4/127.0.0.1/tcp/${ports[8888]}`)
  for (const [, key = '', value = ''] of settings.matchAll(/`([a-z_.]+)`: `([^`]+)`/g)) put(file, key.split('.'), JSON.parse(value))
  if (settings.includes('api.gateway')) {
    put(file, ['api', 'gateway', 'http_listen_multiaddress'], `/ip4/127.0.0.1/tcp/${ports[9098]}`)
    put(file, ['api', 'gateway', 'node_multiaddress'], `/ip4/127.0.0.1/tcp/${kubo.gateway}`)
  }
  return file
}

/** 0 if nobody listens. */
function statusOf(url: string, method: string, headers: Headers): Promise<number> {
  return new Promise((resolve, reject) => {
    request(url, { method, headers, agent: false }, answer => resolve(answer.resume().statusCode ?? 0))
      .on('error', (error: NodeJS.ErrnoException) => (error.code === 'ECONNREFUSED' ? resolve(0) : reject(error)))
      .end(url.endsWith('/pins') && method === 'POST' ? JSON.stringify({ cid }) : undefined)
  })
}
