/** HTTP over streams of libp2p, by Node's own server and client. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { type ClientRequest, createServer, type IncomingMessage, type RequestListener, request } from 'node:http'
import { buffer, text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { multiaddr } from '@multiformats/multiaddr'
import { createIdentity } from '../../../cluster/net/identity.ts'
import { StreamSocket } from '../../../cluster/net/stream-socket.ts'
import { openBareHost } from '../../support/host-pair.ts'
import { introduce, openNetwork, placeOf, secret } from '../../support/network.ts'
import { until } from '../../support/until.ts'

const protocol = '/libp2p-http'
const hash = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')

/** A peer that serves HTTP on such streams, and a non-member with the secret. */
async function open(listener: RequestListener) {
  await using opened = new AsyncDisposableStack()
  const network = opened.use(await openNetwork())
  const server = createServer(listener)
  const sockets = new Set<StreamSocket>()
  const serving = opened.use(
    await network.serveSockets(
      protocol,
      socket => {
        sockets.add(socket as StreamSocket)
        socket.once('close', () => sockets.delete(socket as StreamSocket))
        server.emit('connection', socket)
      },
      { isOpen: true }
    )
  )
  const nodes: { stop(): void | Promise<void> }[] = []
  opened.defer(async () => {
    for (const node of nodes) await node.stop()
  })
  const guest = async () => {
    const { node } = await openBareHost({ identity: await createIdentity(), secret: Buffer.from(secret) })
    nodes.push(node)
    return node.dial(multiaddr(placeOf(network).address))
  }
  const connection = await guest()
  const socketTo = async (from = connection) =>
    new StreamSocket(await from.newStream(protocol, { maxOutboundStreams: 1_000 }), { remoteAddress: '' })
  const ask = async (method = 'GET'): Promise<ClientRequest> => {
    const socket = await socketTo()
    return request({ method, createConnection: () => socket, headers: { connection: 'close' } })
  }
  const owned = opened.move()
  return { sockets, serving, guest, socketTo, ask, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

function answerOf(asked: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => asked.once('response', resolve).once('error', reject))
}

test('large requests and answers arrive whole, also by a reader that is slow', async () => {
  const bytes = randomBytes(12 << 20)
  await using world = await open(async (request, response) => {
    const body = await buffer(request)
    response.end(request.method === 'POST' ? hash(body) : bytes)
  })
  const upload = await world.ask('POST')
  upload.end(bytes)
  assert.equal((await buffer(await answerOf(upload))).toString(), hash(bytes))
  const download = await world.ask()
  download.end()
  const answer = await answerOf(download)
  const parts: Buffer[] = []
  for await (const part of answer) {
    parts.push(part)
    if (parts.length % 20 === 0) await sleep(1)
  }
  assert.equal(hash(Buffer.concat(parts)), hash(bytes))
  await until('nothing is left open', () => world.sockets.size === 0)
})

test('what a client does not take is not held in memory, and its leaving ends the answer', async () => {
  let written = 0
  const ended = Promise.withResolvers<void>()
  await using world = await open(async (_request, response) => {
    response.once('close', () => ended.resolve())
    while (!response.destroyed) {
      written += 1 << 16
      if (!response.write(Buffer.alloc(1 << 16)))
        await Promise.race([new Promise(resolve => response.once('drain', resolve)), ended.promise])
    }
  })
  const asked = await world.ask()
  asked.end()
  const answer = await answerOf(asked)
  answer.pause()
  let before = -1
  await until('it stands still', async () => {
    const isStill = before === written
    before = written
    await sleep(200)
    return isStill
  })
  assert.ok(written < 16 << 20, `${written} bytes were written for a client that takes none`)
  answer.destroy()
  await ended.promise
})

test('one connection has a bounded number of streams, all together too, and none is served after the server has stopped', async () => {
  await using world = await open((_request, response) => response.end())
  const held: StreamSocket[] = []
  const hold = async (from?: Awaited<ReturnType<typeof world.guest>>) => {
    for (let count = 0; count < 40; count++) {
      const socket = await world.socketTo(from).catch(() => undefined)
      if (socket !== undefined) held.push(socket.on('error', () => {}).resume())
    }
  }
  await hold()
  assert.ok(world.sockets.size <= 32, `${world.sockets.size} streams of one connection`)
  for (let guest = 0; guest < 9; guest++) await hold(await world.guest())
  assert.equal(world.sockets.size, 256)
  for (const socket of held) socket.destroy()
  await until('they are gone', () => world.sockets.size === 0)
  await world.serving[Symbol.asyncDispose]()
  await assert.rejects(world.socketTo(), { name: 'UnsupportedProtocolError' })
})

test('a network without a secret serves nobody in this way', async () => {
  await using open = await openNetwork({ secret: null })
  await open.serveSockets(protocol, () => assert.fail('nobody may come'), { isOpen: true })
  const { node } = await openBareHost({ identity: await createIdentity(), secret: null })
  try {
    const connection = await node.dial(multiaddr(placeOf(open).address))
    await assert.rejects(connection.newStream(protocol), { name: 'UnsupportedProtocolError' })
  } finally {
    await node.stop()
  }
})

test('sockets for members are refused to non-members that know the secret, and reach a member', async () => {
  await using network = await openNetwork()
  await using member = await openNetwork()
  introduce(network, member)
  await using _serving = await network.serveSockets('/for-members', socket => socket.end('welcome'))
  await until('a link', () => member.isConnected(network.self))
  const socket = await member.openSocket(network.self, '/for-members')
  assert.equal(await text(socket), 'welcome')
  network.setMembers([])
  await using stranger = await openNetwork()
  await stranger.dialAny(placeOf(network).address)
  await assert.rejects(async () => text(await stranger.openSocket(network.self, '/for-members')))
})
