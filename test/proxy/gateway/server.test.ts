import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { type GatewaySettings, openGatewayServer } from '../../../proxy/gateway/server.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { testCid } from '../../support/cids.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { freePorts } from '../../support/ports.ts'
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
      if (url.startsWith('/ipfs/bafkqaaa')) return void response.end()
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

async function openTestGateway(nodes: readonly string[], settings: Partial<GatewaySettings> = {}, api = new MemoryCluster()) {
  const server = await openGatewayServer(
    { api, log: openLog({ level: 'silent', name: 'test' }) },
    { listen: ['/ip4/127.0.0.1/tcp/0'], nodes, pinnedOnly: false, certificate: null, basicAuth: null, closeTimeoutMs: 100, ...settings }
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

const site = '/ipfs/bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi'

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
  const path = `${site}/a%20b/%C3%A9;x/../y?filename=a+b&x=?`
  const headers = {
    range: 'bytes=1-3',
    'if-none-match': '"b"',
    accept: 'application/vnd.ipld.car',
    host: 'x.ipfs.localhost:9098',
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
  for (const path of ['/', '/api/v0/id', '/routing/v1/ipns/x', '/p2p/x', '/debug/vars', '/ipfs', '/version'])
    assert.equal((await ask(server, path)).status, 404, path)
  assert.equal(kubo.asked.length, 0)
  assert.equal((await ask(server, site, { body: 'x=1', headers: { expect: '100-continue' } })).status, 200)
  assert.deepEqual([kubo.asked[0]?.body, kubo.asked[0]?.headers['content-length']], ['', undefined])
  // On a host of its own a site has any path.
  assert.equal((await ask(server, '/p2p/a', { headers: { host: 'bafkqaaa.ipfs.localhost:9098' } })).status, 200)
  const host = 'bafkqaaa.ipfs.example.com'
  for (const [path, status] of [
    ['/api/a', 200],
    ['/p2p/a', 404],
    ['//%702p%2fa', 404]
  ] as const)
    assert.equal((await ask(server, path, { headers: { host } })).status, status, path)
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
  const cluster = new MemoryCluster()
  const [pinned, direct, unknown] = [testCid(1), testCid(2), testCid(3)]
  await cluster.pin(pinned)
  await cluster.pin(direct, { mode: 'direct' })
  await using server = await openTestGateway([kubo.address], { pinnedOnly: true }, cluster)
  const shows = (headers: Record<string, string>, status = 200): void => {
    kubo.answer = (_request, response) => void response.writeHead(status, headers).end('content')
  }
  const statusOf = async (path: string, host = '127.0.0.1') => (await ask(server, path, { headers: { host } })).status
  shows({ 'X-Ipfs-Roots': `${pinned},${unknown}` })
  assert.equal(await statusOf(`/ipfs/${pinned}/inner`), 200)
  assert.equal(await statusOf('/ipns/site.example'), 200)
  assert.equal(await statusOf('/inner', `${pinned}.ipfs.localhost`), 200)
  assert.equal(kubo.asked.length, 3)
  for (const root of [direct, unknown]) assert.equal(await statusOf(`/ipfs/${root}`), 403)
  assert.equal(await statusOf(`/ipfs/${pinned}`, `${unknown}.ipfs.localhost`), 403)
  assert.equal(kubo.asked.length, 3, 'Kubo looks for nothing that is not pinned')
  shows({ 'X-Ipfs-Roots': unknown })
  assert.equal(await statusOf('/ipns/site.example'), 403)
  assert.equal(await statusOf(`/ipfs/${pinned}`, 'site.example'), 403)
  shows({ ETag: '"a"' }, 404)
  assert.equal(await statusOf('/ipns/site.example/nope'), 403, 'the error page of a site')
  shows({}, 404)
  assert.equal(await statusOf('/ipns/site.example/nope'), 404)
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
