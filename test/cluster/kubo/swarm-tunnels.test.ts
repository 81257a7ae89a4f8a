import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { SwarmTunnels, swarmProtocol } from '../../../cluster/kubo/swarm-tunnels.ts'
import type { PeerId } from '../../../src/types.ts'
import { introduce, openNetwork, silent } from '../../support/network.ts'
import { until } from '../../support/until.ts'

const hash = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')

/** A peer whose Kubo listens on two ports: one for its RPC, and one for its swarm, which sends `content` on each connection. */
async function openPeer(content: Buffer) {
  await using opened = new AsyncDisposableStack()
  const listen = async (serve: (socket: Socket) => void) => {
    const server = createServer(serve).listen(0, '127.0.0.1')
    await once(server, 'listening')
    opened.defer(() => void server.close())
    return (server.address() as AddressInfo).port
  }
  const rpc = await listen(socket => socket.on('error', () => {}))
  const swarm = await listen(socket => socket.on('error', () => {}).end(content))
  const network = opened.use(await openNetwork())
  const tunnels = opened.use(
    new SwarmTunnels({
      open: (peer, options) => network.openSocket(peer, swarmProtocol, options),
      rpc: { host: '127.0.0.1', port: rpc },
      // As a Kubo in a container names them: the first does not lead there from here, but its port on the host of the RPC does.
      swarm: () => ['/ip4/127.0.0.1/udp/4001/quic-v1/p2p/x', `/ip4/127.9.9.9/tcp/${swarm}/p2p/x`],
      log: silent
    })
  )
  opened.use(await network.serveSockets(swarmProtocol, stream => tunnels.accept(stream)))
  const owned = opened.move()
  return { network, tunnels, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

test('a Kubo reaches the swarm port of another one through a port of its own peer, with every byte', async () => {
  const content = randomBytes(5 << 20)
  await using a = await openPeer(Buffer.alloc(0))
  await using b = await openPeer(content)
  introduce(a.network, b.network)
  await until('a link', () => a.network.isConnected(b.network.self))
  const address = await a.tunnels.addressTo(b.network.self)
  const [, kind, host, , port] = address.split('/')
  assert.deepEqual([kind, host], ['ip4', '127.0.0.1'])
  assert.equal(await a.tunnels.addressTo(b.network.self), address)
  for (let round = 0; round < 2; round++) assert.equal(hash(await buffer(connect({ host, port: Number(port) }))), hash(content))
})

test('if the other peer is not there, the connection ends at once', async () => {
  await using a = await openPeer(Buffer.alloc(0))
  const [, , host, , port] = (await a.tunnels.addressTo('12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN' as PeerId)).split('/')
  assert.equal((await buffer(connect({ host, port: Number(port) }))).length, 0)
})
