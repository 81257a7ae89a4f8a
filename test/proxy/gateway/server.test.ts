import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect as connectSecurely } from 'node:tls'
import { type GatewaySettings, openGatewayServer } from '../../../proxy/gateway/server.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { otherVersionOf, parseCid } from '../../../src/text/codec.ts'
import { certificates } from '../../support/certificates.ts'
import { inline, testCid } from '../../support/cids.ts'
import { MemoryContent } from '../../support/memory-content.ts'
import { freePorts } from '../../support/ports.ts'
import { unlimitedGateway } from '../../support/public-gateway.ts'
import { partsOf, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

type Answer = (request: IncomingMessage, response: ServerResponse) => void

/** A gateway of Kubo that says what a test wants. */
class ScriptedGateway implements AsyncDisposable {
  readonly asked: { readonly method: string; readonly url: string; readonly headers: IncomingHttpHeaders; readonly body: string }[] = []
  readonly #server: Server
  answer: Answer = (_request, response) => void response.end('content')

  private constructor() {
    this.#server = createServer(async (request, response) => {
      const { method = '', url = '', headers } = request
      if (url === '/ipfs/bafkqaaa?format=raw') return void response.end()
      this.asked.push({ method, url, headers, body: await text(request) })
      this.answer(request, response)
    })
  }

  static async start(port = 0): Promise<ScriptedGateway> {
    const gateway = new ScriptedGateway()
    await new Promise<void>(resolve => gateway.#server.listen(port, '127.0.0.1', resolve))
    return gateway
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get address(): string {
    return `/ip4/127.0.0.1/tcp/${this.port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#server.listening) return
    const closed = once(this.#server, 'close')
    this.#server.close()
    this.#server.closeAllConnections()
    await closed
  }
}

async function openTestGateway(nodes: readonly string[], settings: Partial<GatewaySettings> = {}, content = new MemoryContent()) {
  const server = await openGatewayServer(
    { ...partsOf(await testCluster()), content, log: openLog({ level: 'silent', name: 'test' }) },
    {
      ...unlimitedGateway,
      listen: ['/ip4/127.0.0.1/tcp/0'],
      nodes,
      pinnedOnly: false,
      certificate: null,
      basicAuth: null,
      closeTimeoutMs: 100,
      ...settings
    }
  )
  const port = Number(/\/tcp\/(\d+)/.exec(server.addresses[0] ?? '')?.[1])
  return { port, address: server.addresses[0] ?? '', [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

interface Asked {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

async function ask({ port }: { readonly port: number }, path: string, { method = 'GET', headers = {}, body }: Asked = {}) {
  const framing = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }
  const question = request({ port, host: '127.0.0.1', path, method, headers: { ...headers, ...framing }, agent: false })
  question.end(body)
  const [answer] = (await once(question, 'response')) as [IncomingMessage]
  return { status: answer.statusCode, rawHeaders: answer.rawHeaders, headers: answer.headers, body: await text(answer) }
}

const root = parseCid('bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi')
const site = `/ipfs/${root}`

test('requests and answers pass as they are', async () => {
  await using kubo = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address])
  kubo.answer = (_request, response) => {
    response.writeHead(206, 'Some Of It', [
      'ETag',
      '"a"',
      'X-Twice',
      '1',
      'X-Twice',
      '2',
      'Content-Range',
      'bytes 1-3/9',
      'Content-Length',
      '3'
    ])
    response.end('ont')
  }
  const path = `${site}/a%20b/%C3%A9;x/y?filename=a+b&x=?`
  const headers = {
    range: 'bytes=1-3',
    'if-none-match': '"b"',
    accept: 'application/vnd.ipld.car',
    'x-own': 'y'
  }
  const answer = await ask(server, path, { headers })
  assert.deepEqual([answer.status, answer.body], [206, 'ont'])
  const received = answer.rawHeaders.join(' ')
  for (const header of ['ETag "a"', 'X-Twice 1 X-Twice 2', 'Content-Range bytes 1-3/9', 'Content-Length 3'])
    assert.ok(received.includes(header), received)
  assert.equal(kubo.asked[0]?.url, path)
  assert.deepEqual({ ...kubo.asked[0]?.headers, ...headers }, kubo.asked[0]?.headers)
  await ask(server, site, { method: 'HEAD' })
  await ask(server, site, { method: 'OPTIONS' })
  assert.deepEqual(
    kubo.asked.map(({ method }) => method),
    ['GET', 'HEAD', 'OPTIONS']
  )
})

test('nothing but reading: other methods, other paths and bodies never reach Kubo', async () => {
  await using kubo = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address])
  for (const method of ['POST', 'PUT', 'DELETE', 'PATCH'])
    assert.equal((await ask(server, site, { method, body: 'x' })).status, 405, method)
  for (const path of ['/', '/api/v0/id', '/p2p/x', '/debug/vars', '/ipfs', '/version'])
    assert.equal((await ask(server, path)).status, 404, path)
  assert.equal(kubo.asked.length, 0)
  assert.equal((await ask(server, site, { body: 'x=1', headers: { expect: '100-continue' } })).status, 200)
  assert.deepEqual([kubo.asked[0]?.body, kubo.asked[0]?.headers['content-length']], ['', undefined])
  // On a host of its own a site has any path, and Kubo gets it below the root.
  kubo.asked.length = 0
  for (const host of [`${root}.ipfs.localhost:9098`, `${root}.ipfs.example.com`])
    for (const headers of [{ host }, { 'x-forwarded-host': host }]) await ask(server, '//%702p%2fa', { headers })
  const seen = kubo.asked.map(({ url, headers }) => [url, headers.host, headers['x-forwarded-host']])
  assert.deepEqual(seen, Array(4).fill([`${site}/p2p/a`, '127.0.0.1', undefined]))
})

test('as an HTTP proxy the gateway reaches only itself, and asks for the login', async () => {
  await using kubo = await ScriptedGateway.start()
  await using other = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address], { basicAuth: { ann: 'hunter2' } })
  const authorization = `Basic ${btoa('ann:hunter2')}`
  const otherHost = `127.0.0.1:${other.port}`
  assert.equal((await ask(server, `http://${root}.ipfs.example.com/a`, { headers: { authorization } })).status, 200)
  assert.equal((await ask(server, `http://${otherHost}/api/v0/id`, { headers: { authorization } })).status, 404)
  const tunnel = `CONNECT ${otherHost} HTTP/1.1\r\nHost: ${otherHost}\r\n\r\n`
  const get = (more: string) => `GET ${site}/b HTTP/1.1\r\nHost: ${otherHost}\r\n${more}\r\n`
  const statusesOf = async (requests: string) => {
    const client = connect(server.port, '127.0.0.1')
    client.write(requests)
    return [...(await text(client)).matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status))
  }
  assert.deepEqual(await statusesOf(tunnel + get('') + get(`Authorization: ${authorization}\r\nConnection: close\r\n`)), [200, 401, 200])
  assert.deepEqual(await statusesOf(tunnel + tunnel), [200])
  kubo.answer = () => {}
  assert.deepEqual(await statusesOf(`OPTIONS / HTTP/1.1\r\nHost: x\r\n\r\n${tunnel}`), [], 'behind a request that is not answered yet')
  const reset = connect(server.port, '127.0.0.1')
  reset.write(tunnel)
  await once(reset, 'data')
  reset.resetAndDestroy()
  assert.deepEqual([kubo.asked.flatMap(({ method, url }) => (method === 'GET' ? url : [])), other.asked], [[`${site}/a`, `${site}/b`], []])
})

test('by HTTPS a tunnel works too, and redirects keep the scheme', async () => {
  await using kubo = await ScriptedGateway.start()
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-gateway-'))
  await using _folder = { [Symbol.asyncDispose]: () => rm(folder, { recursive: true }) }
  const certificate = { certFile: join(folder, 'cert'), keyFile: join(folder, 'key') }
  await writeFile(certificate.certFile, certificates.first.cert)
  await writeFile(certificate.keyFile, certificates.first.key)
  await using server = await openTestGateway([kubo.address], { certificate })
  const client = connectSecurely({
    host: '127.0.0.1',
    port: server.port,
    ca: certificates.first.cert,
    checkServerIdentity: () => undefined
  })
  client.write('CONNECT localhost:80 HTTP/1.1\r\nHost: localhost\r\n\r\n')
  assert.match(String(await once(client, 'data')), /^HTTP\/1\.1 200 /)
  client.write(`GET ${site} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`)
  assert.ok((await text(client)).includes(`Location: https://${root}.ipfs.localhost/\r\n`))
})

test('another gateway takes over while the local one is down', async () => {
  await using other = await ScriptedGateway.start()
  const own = await ScriptedGateway.start()
  await using server = await openTestGateway([own.address, other.address])
  own.answer = (_request, response) => void response.end('own')
  other.answer = (_request, response) => void response.end('other')
  assert.equal((await ask(server, site)).body, 'own')
  await own[Symbol.asyncDispose]()
  assert.equal((await ask(server, site)).body, 'other')
  assert.equal((await ask(server, site)).body, 'other')
})

test('two gateways that fail over to each other do not loop', async () => {
  const addresses = (await freePorts()).slice(0, 2).map(port => `/ip4/127.0.0.1/tcp/${port}`)
  const [one = '', two = ''] = addresses
  await using first = await openTestGateway(['/ip4/127.0.0.1/tcp/1', two], { listen: [one] })
  await using _second = await openTestGateway(['/ip4/127.0.0.1/tcp/1', one], { listen: [two] })
  const { status, body } = await ask(first, site)
  assert.equal(status, 502)
  assert.match(body, /^no gateway of Kubo answers at http:\/\/127\.0\.0\.1:1 /)
})

test('without any gateway the answer says what to set', async () => {
  await using server = await openTestGateway(['/ip4/127.0.0.1/tcp/1'])
  const { status, body } = await ask(server, site)
  assert.equal(status, 502)
  assert.match(
    body,
    /^no gateway of Kubo answers at http:\/\/127\.0\.0\.1:1 \(.*\): start Kubo, or set api\.gateway\.node_multiaddress .*\n$/
  )
})

test('only what is pinned, where it is set so, whatever leads there', async () => {
  await using kubo = await ScriptedGateway.start()
  const content = new MemoryContent()
  const [pinned, direct, foreign, unindexed] = [testCid(1), testCid(2), testCid(3), testCid(4)]
  const key = 'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'
  content.locations.set(pinned, { kind: 'found', extent: 'dag', holders: content.members() })
  content.locations.set(direct, { kind: 'found', extent: 'block', holders: content.members() })
  content.locations.set(unindexed, { kind: 'unknown', reason: 'a member is indexing' })
  for (const [name, root] of Object.entries({ pinned, direct, foreign }))
    content.names.set(`${name}.example`, { kind: 'found', root, path: ['a'] })
  content.names.set(key, { kind: 'found', root: foreign, path: [] })
  await using server = await openTestGateway([kubo.address], { pinnedOnly: true }, content)
  const statusOf = async (path: string, headers = {}) => (await ask(server, path, { headers })).status
  assert.equal(await statusOf(`/ipfs/${pinned}/inner`), 200)
  assert.equal(await statusOf('/ipns/pinned.example'), 200)
  assert.equal(await statusOf('/inner', { host: `${pinned}.ipfs.localhost` }), 200)
  assert.equal(await statusOf(`/ipfs/${direct}?format=raw`), 200)
  assert.equal(await statusOf('/ipfs/bafkqaaa'), 200)
  assert.equal(kubo.asked.length, 5)
  for (const path of [direct, `${direct}?format=car`, `${direct}/a?format=raw`, foreign, inline('a page')])
    assert.equal(await statusOf(`/ipfs/${path}`), 403, path)
  for (const path of ['foreign.example', 'direct.example?format=raw', `${key}?format=ipns-record`])
    assert.equal(await statusOf(`/ipns/${path}`), 403, path)
  assert.match((await ask(server, `/routing/v1/ipns/${key}`)).body, /no record/)
  for (const host of [`${foreign}.ipfs.localhost`, 'foreign.example']) assert.equal(await statusOf(`/ipfs/${pinned}`, { host }), 403, host)
  assert.equal(await statusOf(`/ipfs/${foreign}`, { host: 'localhost' }), 403)
  assert.equal(await statusOf(`/ipfs/${foreign}/a`, { 'cache-control': 'max-age=0, only-if-cached' }), 412)
  const { status, headers } = await ask(server, `/ipfs/${unindexed}`)
  assert.deepEqual([status, headers['retry-after'], headers['cache-control']], [503, '5', 'no-store'])
  assert.equal(kubo.asked.length, 5, 'Kubo looks for nothing that is not pinned')
})

test('under a name, nothing is cached without asking, and no redirect names the CID', async () => {
  await using kubo = await ScriptedGateway.start()
  const content = new MemoryContent()
  content.names.set('site.example', { kind: 'found', root, path: ['www'] }).set('broken.example', { kind: 'broken' })
  await using server = await openTestGateway([kubo.address], {}, content)
  const date = new Date(0).toUTCString()
  kubo.answer = (_request, response) =>
    void response.writeHead(301, { Location: `${site}/www/a/`, 'Cache-Control': 'immutable', 'Last-Modified': date }).end()
  for (const [host, path, kuboQuery] of [
    ['site.example', '/a', ''],
    ['site-example.ipns.localhost', '/a', '?format=tar'],
    ['127.0.0.1', '/ipns/site.example/a', '?format=tar']
  ] as const) {
    const { headers } = await ask(server, `${path}?format=tar`, { headers: { host, 'if-modified-since': date } })
    assert.deepEqual(
      [headers.location, headers['cache-control'], headers['last-modified']],
      [`${path}/?format=tar`, 'public, max-age=0', undefined]
    )
    assert.deepEqual([kubo.asked.at(-1)?.url, kubo.asked.at(-1)?.headers['if-modified-since']], [`${site}/www/a${kuboQuery}`, undefined])
  }
  assert.deepEqual([(await ask(server, '/ipns/broken.example')).status, (await ask(server, '/ipns/other.example')).status], [502, 404])
})

test('a denied root gets status 410 without a request to Kubo, in both versions and under a name', async () => {
  await using kubo = await ScriptedGateway.start()
  const content = new MemoryContent()
  content.names.set('site.example', { kind: 'found', root, path: [] })
  content.denied.add(root)
  await using server = await openTestGateway([kubo.address], {}, content)
  for (const [host, path] of [
    ['127.0.0.1', site],
    ['localhost', `/ipfs/${otherVersionOf(root)}/a`],
    [`${root}.ipfs.localhost`, '/'],
    ['127.0.0.1', '/ipns/site.example'],
    ['site.example', '/']
  ] as const)
    for (const method of ['GET', 'HEAD']) {
      const { status, headers } = await ask(server, path, { method, headers: { host, 'if-none-match': '*' } })
      assert.deepEqual([status, headers['cache-control']], [410, 'no-store'], `${host} ${path}`)
    }
  assert.deepEqual(kubo.asked, [])
})

test('a denied index.html is found, whatever the query makes of its type and its path', async () => {
  await using kubo = await ScriptedGateway.start()
  const content = new MemoryContent()
  content.denied.add(testCid(1))
  await using server = await openTestGateway([kubo.address], {}, content)
  kubo.answer = ({ url = '' }, response) => {
    const roots = url.includes('/index.html') ? `${root},${testCid(1)}` : root
    response.writeHead(200, { 'X-Ipfs-Roots': roots, 'Content-Type': url.includes('filename') ? 'text/plain' : 'text/html' }).end()
  }
  for (const rest of ['/', '/?filename=a.txt', '?go%2Dget=1']) assert.equal((await ask(server, site + rest)).status, 410, rest)
})

test('Kubo cannot read another format from a request than the gateway has checked', async () => {
  await using kubo = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address])
  assert.equal((await ask(server, `${site}?format=raw${'&'.repeat(10_000)}`)).status, 400)
  const accept = 'application/vnd.ipld.car; dups=y'
  for (const format of ['raw', 'car']) await ask(server, `${site}?format=${format}`, { headers: { accept } })
  assert.deepEqual(
    kubo.asked.map(({ headers }) => headers.accept),
    [undefined, accept]
  )
})

test('caches keep a response for a forwarded host apart', async () => {
  await using kubo = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address])
  const varyFor = async (forwarded: string) =>
    (await ask(server, site, { headers: { host: '127.0.0.1', 'x-forwarded-host': forwarded } })).headers.vary
  assert.equal(await varyFor(`${root}.ipfs.example.com`), 'Accept, X-Forwarded-Host')
  assert.equal(await varyFor('localhost'), 'Accept, X-Forwarded-Host', 'a redirect')
  assert.equal(await varyFor('127.0.0.1'), 'Accept')
})

test('a client that leaves ends the work of Kubo, and a truncated response never looks complete', async () => {
  await using kubo = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address])
  for (const begins of [false, true]) {
    let isOver = false
    kubo.answer = (_request, response) => {
      response.on('close', () => (isOver = true))
      if (begins) response.write('x')
    }
    const before = kubo.asked.length
    const client = connect(server.port, '127.0.0.1')
    client.write(`GET ${site} HTTP/1.1\r\nHost: x\r\n\r\n`)
    await until('Kubo is asked', () => kubo.asked.length > before)
    if (begins) await once(client, 'data')
    client.destroy()
    await until('Kubo notices', () => isOver)
  }
  kubo.answer = (_request, response) => {
    response.write('first')
    setImmediate(() => response.destroy())
  }
  for (const version of ['1.0', '1.1']) {
    const client = connect(server.port, '127.0.0.1')
    let got = ''
    let isReset = false
    client.on('data', bytes => (got += bytes)).on('error', () => (isReset = true))
    client.write(`GET ${site} HTTP/${version}\r\nHost: x\r\n\r\n`)
    await once(client, 'close').catch(() => {})
    assert.match(got, /first/)
    assert.ok(isReset || !got.endsWith('0\r\n\r\n'), got)
    if (version === '1.0') assert.ok(isReset)
  }
})

test('users show a password, which Kubo never sees', async () => {
  await using kubo = await ScriptedGateway.start()
  await using server = await openTestGateway([kubo.address], { basicAuth: { ann: 'hunter2' } })
  assert.equal((await ask(server, site)).status, 401)
  assert.equal((await ask(server, site, { headers: { authorization: `Basic ${btoa('ann:hunter2')}` } })).status, 200)
  assert.equal(kubo.asked[0]?.headers.authorization, undefined)
})
