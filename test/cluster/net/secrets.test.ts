/** Two secrets at a time, as while the secret of a network is replaced. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { Keystream } from '../../../cluster/net/protector.ts'
import { isFault } from '../../../src/errors.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { introduce, openNetwork, placeOf } from '../../support/network.ts'
import { until } from '../../support/until.ts'

const [before, after, foreign] = [randomBytes(32), randomBytes(32), randomBytes(32)]
const opening = Buffer.from('\x13/multistream/1.0.0\n')
const nothing = new Uint8Array()

test('a peer with two secrets takes both from others, and no third', async () => {
  await using peer = await openNetwork({ secret: before, otherSecrets: [after] })
  for (const secret of [before, after]) {
    await using guest = await openNetwork({ secret })
    assert.equal(await guest.dialAny(placeOf(peer).address), peer.self)
    await guest.call(peer.self, 'open', Buffer.alloc(10_000))
  }
  await using stranger = await openNetwork({ secret: foreign })
  await assert.rejects(stranger.dialAny(placeOf(peer).address), error => isFault(error, 'refused') && /another secret/.test(error.message))
})

test('it reaches peers that know one of them, and recognizes a third one as wrong', async () => {
  await using peer = await openNetwork({ secret: after, otherSecrets: [before] })
  for (const secret of [before, after]) {
    await using other = await openNetwork({ secret })
    introduce(peer, other)
    await peer.call(other.self, 'echo', nothing)
  }
  await using stranger = await openNetwork({ secret: foreign })
  await assert.rejects(peer.dialAny(placeOf(stranger).address), error => isFault(error, 'refused') && /another secret/.test(error.message))
})

test('programs that send their first bytes one by one, or before they are asked, get answers under their own secret', async () => {
  await using peer = await openNetwork({ secret: before, otherSecrets: [after] })
  for (const secret of [before, after]) {
    const socket = connect({ host: '127.0.0.1', port: placeOf(peer).port, noDelay: true })
    const nonce = randomBytes(24)
    const said = Buffer.concat([nonce, new Keystream(secret, nonce).apply(opening)])
    for (const byte of said) {
      socket.write(Buffer.of(byte))
      await new Promise(setImmediate)
    }
    assert.deepEqual(await openingFrom(socket, secret), opening)
    socket.destroy()
  }
})

/** As the listener of a Go peer. */
test('a listener that speaks first is understood', async () => {
  const heard = Promise.withResolvers<Buffer>()
  const server = createServer(socket => {
    const nonce = randomBytes(24)
    socket.on('error', () => {}).write(Buffer.concat([nonce, new Keystream(after, nonce).apply(opening)]))
    openingFrom(socket, after).then(heard.resolve, heard.reject)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  await using peer = await openNetwork({ secret: after, otherSecrets: [before] })
  const dial = peer.dialAny(parseMultiaddr(`/ip4/127.0.0.1/tcp/${(server.address() as { port: number }).port}`)).catch(() => {})
  assert.deepEqual(await heard.promise, opening)
  await peer[Symbol.asyncDispose]()
  await dial
  server.close()
})

test('when a secret ends, non-members that connected with it are disconnected, links between members stay, and no peer can connect with it', async () => {
  await using a = await openNetwork({ secret: before })
  await using b = await openNetwork({ secret: before })
  await using guest = await openNetwork({ secret: before })
  introduce(a, b)
  await Promise.all([a.call(b.self, 'echo', nothing), b.call(a.self, 'echo', nothing)])
  const lost: string[] = []
  for (const one of [a, b]) one.onConnection((_peer, isUp) => isUp || lost.push(one.self))
  await guest.dialAny(placeOf(a).address)
  await guest.call(a.self, 'open', nothing)
  for (const secrets of [
    [before, after],
    [after, before]
  ])
    for (const one of [a, b]) one.useSecrets(secrets)
  await guest.call(a.self, 'open', nothing)
  for (const one of [a, b]) one.useSecrets([after])
  await until('the guest is alone', () => !guest.isConnected(a.self))
  await assert.rejects(guest.dialAny(placeOf(a).address), error => isFault(error, 'refused') && /another secret/.test(error.message))
  await a.call(b.self, 'echo', nothing)
  assert.deepEqual(lost, [])
})

async function openingFrom(socket: Socket, secret: Uint8Array): Promise<Buffer> {
  let bytes = Buffer.alloc(0)
  for await (const chunk of socket) {
    bytes = Buffer.concat([bytes, chunk])
    if (bytes.length >= 24 + opening.length) break
  }
  return Buffer.from(new Keystream(secret, bytes.subarray(0, 24)).apply(bytes.subarray(24, 24 + opening.length)))
}
