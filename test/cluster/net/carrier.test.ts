/** Streams for content between members, on real sockets. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once, setMaxListeners } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { finished } from 'node:stream/promises'
import { test } from 'node:test'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { Carrier, carrierStreamsMax, ticketEndpoint, unreachableMs } from '../../../cluster/net/carrier.ts'
import type { Network } from '../../../cluster/net/network.ts'
import { ClusterError } from '../../../src/errors.ts'
import { certificates } from '../../support/certificates.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { introduce, memberOf, type Opening, openNetwork, placeOf } from '../../support/network.ts'
import { until } from '../../support/until.ts'

const isUnreachable = { code: 'peer_unreachable' }
/** An address at which nothing listens. */
const closed = '/ip4/127.0.0.1/tcp/1'

for (const [kind, settings] of Object.entries({ 'with a secret': {}, 'without a secret': { secret: null } }))
  test(`${kind}, bytes arrive whole in both directions, and each direction ends by itself`, async () => {
    await using pair = await openPair(settings)
    const { stream, served } = await pair.open()
    const [request, response] = [randomBytes(3 << 20), randomBytes(5 << 20)]
    for (const piece of [request.subarray(0, 1), Buffer.alloc(0), request.subarray(1)]) stream.write(piece)
    stream.end()
    assert.ok(request.equals(await readAll(served)))
    served.end(response)
    assert.ok(response.equals(await readAll(stream)))
    await Promise.all([finished(stream), finished(served)])
  })

test('a service learns who opens a stream, and what it writes before the member has dialled arrives', async () => {
  await using pair = await openPair()
  using _ = pair.server.carrier.serve('greeting', (stream, { from }) => void stream.end(from))
  assert.equal(String(await readAll(await pair.client.carrier.open(pair.server.self, 'greeting'))), pair.client.self)
})

test('a service that is missing, or that refuses, fails the opening with its fault, and the next one works', async () => {
  await using pair = await openPair()
  using _ = pair.server.carrier.serve('down', () => Promise.reject(new ClusterError({ code: 'kubo_unreachable' }, 'no Kubo')))
  await assert.rejects(pair.client.carrier.open(pair.server.self, 'down'), { code: 'kubo_unreachable', message: /no Kubo/ })
  await assert.rejects(pair.client.carrier.open(pair.server.self, 'other'), { code: 'refused' })
  await pair.open()
})

test('a reader that does not read holds the writer back', async () => {
  await using pair = await openPair()
  const { stream, served } = await pair.open()
  const piece = randomBytes(1 << 20)
  let sentPieces = 0
  const send = () => served.write(piece, () => (++sentPieces < 64 ? send() : served.end()))
  send()
  await until('bytes wait', () => stream.read(0) === null && stream.readableLength > 0)
  for (let turn = 0; turn < 200; turn++) await pair.client.call(pair.server.self, 'echo', new Uint8Array())
  assert.ok(sentPieces < 32, `${sentPieces} MiB were taken`)
  assert.ok(stream.readableLength <= 1 << 20)
  assert.equal((await readAll(stream)).length, 64 << 20)
})

test('the content is encrypted, and a connection that is cut cleanly is an error at both ends', async () => {
  await using pair = await openPair({}, { isTapped: true })
  const { stream, served } = await pair.open()
  served.write('a secret text')
  assert.equal(String((await once(stream, 'data'))[0]), 'a secret text')
  const tapped = pair.tap.connections.at(-1)
  assert.equal(tapped?.seen[0]?.[0], 0x16, 'the last connection is that of the stream')
  assert.ok(!Buffer.concat(tapped.seen).includes('secret'))
  for (const socket of tapped.sockets) socket.end()
  await Promise.all([stream, served].map(end => assert.rejects(readAll(end), isUnreachable)))
})

test('a stream that one side destroys, or whose peer stops, fails at the other side', async () => {
  await using pair = await openPair()
  const [first, second] = [await pair.open(), await pair.open()]
  first.served.destroy()
  await assert.rejects(readAll(first.stream), isUnreachable)
  await pair.server[Symbol.asyncDispose]()
  await assert.rejects(readAll(second.stream), isUnreachable)
})

test('a removed member loses its streams, cannot use a key that it has, and gets no other', async () => {
  await using pair = await openPair()
  const { client, server } = pair
  const { stream } = await pair.open()
  const ticket = await ticketEndpoint.call(client, server.self, { service: 'test' })
  server.setMembers([])
  await assert.rejects(readAll(stream), isUnreachable)
  await assert.rejects(handshake(server, ticket))
  await assert.rejects(pair.open(), { code: /not_a_member|peer_unreachable/ })
})

test('a key opens one stream, and a wrong key does not use it up', async () => {
  await using pair = await openPair()
  const ticket = await ticketEndpoint.call(pair.client, pair.server.self, { service: 'test' })
  pair.served[0]?.write('hello')
  await assert.rejects(handshake(pair.server, { ...ticket, key: randomBytes(32) }))
  await assert.rejects(handshake(pair.server, { ...ticket, id: 'unknown' }))
  const socket = await handshake(pair.server, ticket)
  assert.match(String((await once(socket, 'data'))[0]), /hello/)
  await assert.rejects(handshake(pair.server, ticket))
  socket.destroy()
})

test('the streams of a member are bounded, and those that it does not dial expire', async () => {
  const clock = new ManualClock()
  const handlers = new Map<string, Parameters<Network['handle']>[1]>()
  await using network = await openNetwork()
  const { self } = network
  const rpc = { self, call: network.call, handle: handlers.set.bind(handlers), onConnection: network.onConnection.bind(network) }
  using carrier = new Carrier({ rpc, clock, addressesOf: () => [] })
  const streams: Duplex[] = []
  carrier.start()
  carrier.serve('test', stream => void streams.push(stream))
  const request = () => ticketEndpoint.call(rpc, self, { service: 'test' })
  for (let count = 0; count < carrierStreamsMax.perPeer; count++) await request()
  await assert.rejects(request(), { code: 'overloaded' })
  await clock.advanceUntil('they expire', () => streams.every(({ errored }) => errored !== null))
  await request()
})

// The handshakes stay unanswered. Both ends share this thread, so on a busy machine dozens of real ones would exceed the dial timeout.
test('a burst of streams has fewer handshakes at a time than the listener allows one address', async t => {
  await using pair = await openPair()
  const { client, server, served } = pair
  const silent = createServer(socket => socket.on('error', () => {}).resume())
  t.after(() => silent.close())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  const addressesOf = () => [`/ip4/127.0.0.1/tcp/${(silent.address() as AddressInfo).port}`]
  using carrier = new Carrier({ rpc: client, clock: new ManualClock(), addressesOf })
  const abort = new AbortController()
  setMaxListeners(0, abort.signal)

  const burst = Promise.allSettled(Array.from({ length: 200 }, () => carrier.open(server.self, 'test', abort)))
  await once(silent, 'connection')
  // Calls are served in order, so by now the server has seen every request for a ticket.
  await client.call(server.self, 'echo', new Uint8Array())
  const handshakes = served.length
  abort.abort()
  await burst

  assert.ok(handshakes > 1 && handshakes <= 64, `${handshakes} handshakes began at once`)
})

test('open streams do not count against the limit of handshakes', async () => {
  await using pair = await openPair()
  for (let count = 0; count < 65; count++) await pair.open()
  assert.equal(pair.served.filter(({ destroyed }) => !destroyed).length, 65)
})

test('after one failed handshake, a member that was just reached is dialled again', async () => {
  await using pair = await openPair({}, { isTapped: true })
  await pair.open()
  pair.tap.server.once('connection', socket => socket.destroy())
  await assert.rejects(pair.open(), isUnreachable)
  await pair.open()
})

test('a server that has a certificate in place of the key is refused', async t => {
  await using pair = await openPair()
  const server = createTlsServer(certificates.first, socket => socket.on('error', () => {}))
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const addressesOf = () => [`/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`]
  using carrier = new Carrier({ rpc: pair.client, clock: new ManualClock(), addressesOf })
  await assert.rejects(carrier.open(pair.server.self, 'test'), { ...isUnreachable, message: /certificate/ })
})

test('streams go on through a change of the secret, and new ones open', async () => {
  await using pair = await openPair()
  const before = await pair.open()
  for (const network of [pair.client, pair.server]) network.useSecrets([Buffer.alloc(32, 9)])
  for (const { stream, served } of [before, await pair.open()]) {
    served.end('still there')
    assert.equal(String(await readAll(stream)), 'still there')
  }
})

test('a member that has dialled the link itself is dialled at its addresses', async () => {
  await using client = await openNetwork()
  await using server = await openNetwork()
  server.carrier.serve('test', stream => void stream.end('hello'))
  await server.call(await server.dialAny(placeOf(client).address), 'open', new Uint8Array())
  client.setMembers([{ id: server.self, addresses: [closed, ...client.addresses, ...server.addresses] }])
  server.setMembers([memberOf(client)])
  await until('they are linked', () => client.isConnected(server.self))
  assert.equal(String(await readAll(await client.carrier.open(server.self, 'test'))), 'hello')
})

test('a member behind NAT fails, and is not asked again for a while', async () => {
  const clock = new ManualClock()
  await using client = await openNetwork({ clock })
  await using server = await openNetwork()
  let asked = 0
  server.carrier.serve('test', () => void asked++)
  await server.call(await server.dialAny(placeOf(client).address), 'open', new Uint8Array())
  client.setMembers([{ id: server.self, addresses: [closed] }])
  server.setMembers([memberOf(client)])
  await until('they are linked', () => client.isConnected(server.self))
  const open = () => assert.rejects(client.carrier.open(server.self, 'test'), { ...isUnreachable, message: /cannot be dialled/ })
  await open()
  await open()
  assert.equal(asked, 1)
  clock.jump(unreachableMs)
  await open()
  assert.equal(asked, 2)
})

test('a member that is linked through a relay, or not at all, fails without a call', async () => {
  await using relay = await openNetwork()
  await using ann = await openNetwork()
  await using bob = await openNetwork()
  await assert.rejects(ann.carrier.open(bob.self, 'test'), { ...isUnreachable, message: /not connected/ })
  relay.setMembers([ann, bob].map(memberOf))
  ann.setMembers([memberOf(relay), { id: bob.self, addresses: [closed] }])
  bob.setMembers([memberOf(relay), { id: ann.self, addresses: [closed] }])
  await until('they are linked', () => ann.isConnected(bob.self))
  await assert.rejects(ann.carrier.open(bob.self, 'test'), { ...isUnreachable, message: /relay/ })
})

test('a peer that lacks the call for a key is not dialled', async () => {
  await using pair = await openPair({}, { isTapped: true })
  const { client, server, tap } = pair
  const call: Network['call'] = (to, _method, ...rest) => client.call(to, 'carrier/of-another-release', ...rest)
  const rpc = { self: client.self, call, handle: () => {}, onConnection: client.onConnection }
  using carrier = new Carrier({ rpc, clock: new ManualClock(), addressesOf: () => [tap.address] })
  const before = tap.connections.length
  await assert.rejects(carrier.open(server.self, 'test'), { ...isUnreachable, message: /it is still starting/ })
  assert.equal(tap.connections.length, before)
})

test('handshakes that stop halfway are evicted like silent connections, and open streams are not', async () => {
  await using pair = await openPair()
  const before = await pair.open()
  const sockets = Array.from({ length: 100 }, (_, number) => {
    const socket = connect({ host: '127.0.0.1', port: placeOf(pair.server).port }).on('error', () => {})
    socket.resume().write(Buffer.from('1603010200010001fc0303', 'hex').subarray(0, number % 2 === 0 ? 3 : 11))
    return socket
  })
  await until('the oldest are evicted', () => sockets.filter(({ closed }) => closed).length >= 36)
  assert.equal(sockets.at(-1)?.closed, false, 'they were evicted before their time was up')
  for (const { stream, served } of [before, await pair.open()]) {
    served.end('hello')
    assert.equal(String(await readAll(stream)), 'hello')
  }
  await pair.server[Symbol.asyncDispose]()
  await until('the peer has closed the others as it stopped', () => sockets.every(({ closed }) => closed))
})

/** Two linked members. The server collects the streams of the service `test`. */
async function openPair(settings: Opening = {}, { isTapped = false } = {}) {
  const opened = new AsyncDisposableStack()
  const [client, server] = [opened.use(await openNetwork(settings)), opened.use(await openNetwork(settings))]
  const tap = opened.use(await openTap(placeOf(server).port))
  const served: Duplex[] = []
  server.carrier.serve('test', stream => void served.push(stream))
  if (isTapped) {
    client.setMembers([{ id: server.self, addresses: [tap.address] }])
    server.setMembers([{ id: client.self, addresses: [] }])
  } else introduce(client, server)
  await until('they are linked', () => client.isConnected(server.self) && server.isConnected(client.self))
  const open = async () => ({ stream: await client.carrier.open(server.self, 'test'), served: served.at(-1) as Duplex })
  return { client, server, tap, served, open, [Symbol.asyncDispose]: () => opened.disposeAsync() }
}

/** Forwards connections to a port, and records their bytes. */
async function openTap(port: number) {
  const connections: { readonly sockets: readonly Socket[]; readonly seen: Buffer[] }[] = []
  const server = createServer(inbound => {
    const outbound = connect({ host: '127.0.0.1', port })
    const seen: Buffer[] = []
    for (const socket of [inbound, outbound]) socket.on('error', () => {}).on('data', (bytes: Buffer) => seen.push(bytes))
    inbound.pipe(outbound).pipe(inbound)
    connections.push({ sockets: [inbound, outbound], seen })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    server,
    connections,
    address: `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]() {
      server.close()
      for (const socket of connections.flatMap(({ sockets }) => sockets)) socket.destroy()
    }
  }
}

async function handshake(server: Network, { id, key }: { id: string; key: Uint8Array }): Promise<Socket> {
  const pskCallback = () => ({ identity: id, psk: key })
  const socket = connectTls({ host: '127.0.0.1', port: placeOf(server).port, ciphers: 'TLS_AES_128_GCM_SHA256', pskCallback })
  await once(socket, 'secureConnect')
  return socket
}

/** Reads to the end, and leaves the other direction open. */
async function readAll(stream: Duplex): Promise<Buffer> {
  const pieces: Buffer[] = []
  await finished(
    stream.on('data', piece => pieces.push(piece)),
    { writable: false }
  )
  return Buffer.concat(pieces)
}
