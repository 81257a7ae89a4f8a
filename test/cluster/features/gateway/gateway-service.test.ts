/** Members read from each other's Kubo gateways. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, get, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { GatewayService, reachableGateways } from '../../../../cluster/features/gateway/gateway-service.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { introduce, openNetwork, silent } from '../../../support/network.ts'
import { until } from '../../../support/until.ts'

const localApi = '/ip4/127.0.0.1/tcp/5001'

test("the gateway is dialled where this peer reaches Kubo's machine", () => {
  const cases = [
    ['/ip4/127.0.0.1/tcp/8080', localApi, '/ip4/127.0.0.1/tcp/8080'],
    ['/ip4/127.0.0.1/tcp/8080', '/unix/run/kubo.sock', '/ip4/127.0.0.1/tcp/8080'],
    ['/ip4/0.0.0.0/tcp/8081', localApi, '/ip4/127.0.0.1/tcp/8081'],
    ['/ip4/0.0.0.0/tcp/8080', '/dns4/ipfs0/tcp/5001', '/dns/ipfs0/tcp/8080'],
    ['/ip6/::/tcp/8080', 'http://[2001:db8::7]:5001', '/ip6/2001:db8::7/tcp/8080'],
    ['/ip6/::/tcp/8080', '/unix/run/kubo.sock', '/ip6/::1/tcp/8080'],
    ['/ip4/192.0.2.7/tcp/8080', '/dns4/ipfs0/tcp/5001', '/ip4/192.0.2.7/tcp/8080'],
    ['/unix/run/gateway.sock', localApi, '/unix/run/gateway.sock']
  ] as const
  for (const [listened, api, dialled] of cases) assert.deepEqual(reachableGateways([listened], api), [dialled])
})

test('a gateway that cannot be dialled is explained: loopback of another machine, a random port, none, or kept secret', () => {
  assert.throws(() => reachableGateways(['/ip4/127.0.0.1/tcp/8080'], '/dns4/ipfs0/tcp/5001'), /listens on \/ip4\/127.*cannot dial/)
  assert.throws(() => reachableGateways(['/ip4/127.0.0.1/tcp/0'], localApi), /fixed port/)
  assert.throws(() => reachableGateways([], localApi), /Kubo has no gateway/)
  assert.throws(() => reachableGateways(null, localApi), /does not reveal/)
})

test('a holder without a configured gateway finds that of its Kubo, and again after it has moved to a Unix socket', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'gateway-'))
  t.after(() => rmSync(folder, { recursive: true }))
  await using holder = await openHolder()
  {
    using first = await openServer((_request, response) => response.end('first'))
    holder.listened.push(first.address)
    assert.equal(await read(await holder.connect()), 'first')
  }
  await assert.rejects(holder.connect(), { code: 'peer_unreachable', message: /gateway of its Kubo does not answer/ })
  using second = await openServer((_request, response) => response.end('second'), join(folder, 'socket'))
  holder.listened.push(second.address)
  assert.equal(await read(await holder.connect()), 'second')
})

test('a server that is no gateway is not shown to members, and is probed again after a pause', async () => {
  let status = 404
  using server = await openServer((_request, response) => response.writeHead(status).end('content'))
  await using holder = await openHolder(server.address)
  await assert.rejects(holder.connect(), { code: 'peer_unreachable', message: /is no gateway of Kubo/ })
  status = 200
  await assert.rejects(holder.connect(), { code: 'peer_unreachable' })
  holder.clock.jump(2_000)
  assert.equal(await read(await holder.connect()), 'content')
})

test('a connection ends at Kubo when the member leaves, and at the member when Kubo closes or resets it', async () => {
  const responses: ServerResponse[] = []
  using server = await openServer(({ url }, response) => (url === '/' ? responses.push(response) : response.end()))
  await using holder = await openHolder(server.address)
  const begin = async () => {
    const stream = await holder.connect()
    stream.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')
    return { stream, response: await until('Kubo has the request', () => responses.pop()) }
  }
  const left = await begin()
  left.stream.destroy()
  await once(left.response, 'close')

  const ended = await begin()
  ended.response.socket?.end()
  await once(ended.stream, 'close')

  const reset = await begin()
  reset.response.socket?.resetAndDestroy()
  await assert.rejects(text(reset.stream), { code: 'peer_unreachable' })
})

test('a large body waits while its reader pauses, and then arrives whole', async () => {
  const body = randomBytes(40 << 20)
  let isSent = false
  using server = await openServer(({ url }, response) => (url === '/' ? response.end(body, () => (isSent = true)) : response.end()))
  await using holder = await openHolder(server.address)
  const pieces: Buffer[] = []
  const stream: Duplex = await holder.connect()
  stream.on('data', bytes => pieces.push(bytes) === 1 && stream.pause())
  stream.write('GET / HTTP/1.0\r\n\r\n')
  await until('the first bytes are there', () => pieces.length > 0)
  for (let count = 0; count < 30; count++) (await holder.connect()).destroy()
  assert.deepEqual([isSent, Buffer.concat(pieces).length < 1 << 20], [false, true])
  await once(stream.resume(), 'end')
  assert.ok(Buffer.concat(pieces).subarray(-body.length).equals(body))
})

async function openHolder(gateway: string | null = null) {
  const opened = new AsyncDisposableStack()
  const [reader, holder] = [opened.use(await openNetwork()), opened.use(await openNetwork())]
  const listened: string[] = []
  const reads = { admit: async () => undefined }
  const parts = { kubo: { gatewayAddresses: async () => listened }, reads, clock: new ManualClock(), log: silent }
  opened.use(new GatewayService({ ...parts, carrier: holder.carrier }, { gateway, api: localApi }).start())
  const service = new GatewayService({ ...parts, carrier: reader.carrier }, { gateway: null, api: localApi })
  introduce(reader, holder)
  await until('they are linked', () => reader.isConnected(holder.self))
  return {
    listened,
    clock: parts.clock,
    connect: () => service.connect(holder.self),
    [Symbol.asyncDispose]: () => opened.disposeAsync()
  }
}

async function openServer(listener: RequestListener, path?: string) {
  const server = createServer(listener)
  await once(server.listen(path === undefined ? { host: '127.0.0.1', port: 0 } : { path }), 'listening')
  return {
    address: path === undefined ? `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}` : `/unix${path}`,
    [Symbol.dispose]: () => server.close().closeAllConnections()
  }
}

async function read(stream: Duplex): Promise<string> {
  const [response] = await once(get({ createConnection: () => stream, path: '/' }), 'response')
  return text(response)
}
