/** A client with the addresses of several peers. */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { ClusterError, isFault } from '../../src/errors.ts'
import { testCid } from '../support/cids.ts'
import { rejecting } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { examplePin } from '../support/pins.ts'
import { openTestServer } from '../support/rest.ts'
import { collect, streamOf } from '../support/stream.ts'
import { testCluster } from '../support/test-cluster.ts'

/** An address at which each connection breaks after the head of the request. */
async function breaking(): Promise<{ readonly url: string; readonly asked: string[] } & AsyncDisposable> {
  const asked: string[] = []
  const server = createServer((request, response) => {
    asked.push(`${request.method} ${request.url}`)
    response.destroy()
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    asked,
    [Symbol.asyncDispose]: async () => void server.close()
  }
}

test('a call fails over to the next peer if one does not serve, and the next call begins there', async () => {
  await using broken = await breaking()
  const waiting = await testCluster()
  waiting.pin = rejecting(new ClusterError({ code: 'not_ready' }, 'this peer is catching up'))
  await using first = await openTestServer(waiting)
  await using second = await openTestServer(await testCluster())
  await using client = new FlotillaClient({ address: ['http://127.0.0.1:1', broken.url, first.url, second.url] })
  assert.equal((await client.pin(testCid(1))).cid, testCid(1))
  assert.deepEqual(broken.asked, [`POST /pins/${testCid(1)}`])
  await client.pin(testCid(2))
  assert.equal(broken.asked.length, 1)
  assert.equal((await collect(client.allocations())).length, 2)
})

test('a call leaves a peer that is frozen, and waits for one that is slow', async () => {
  // It takes connections, as the kernel of a machine does for a frozen program.
  const frozen = createServer(() => {})
  await new Promise<void>(resolve => frozen.listen(0, '127.0.0.1', resolve))
  // It answers a pin at once, and the version only after the client has probed it twice.
  let probes = 0
  const probedTwice = Promise.withResolvers<void>()
  const slow = createServer(async ({ url }, response) => {
    if (url === '/health' && ++probes === 2) probedTwice.resolve()
    if (url === '/version') await probedTwice.promise
    response.end(JSON.stringify(url === '/version' ? { version: 'slow' } : { cid: testCid(1) }))
  })
  await new Promise<void>(resolve => slow.listen(0, '127.0.0.1', resolve))
  using closing = new DisposableStack()
  for (const server of [frozen, slow]) closing.defer(() => server.close().closeAllConnections())
  await using second = await openTestServer(await testCluster())
  const urls = [frozen, slow].map(server => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  await using client = new FlotillaClient({ address: [...urls, second.url] })
  await client.pin(testCid(1))
  assert.equal(await client.version(), 'slow')
})

test('after a peer has failed in the middle of a list, the next call begins with another one', async () => {
  let asked = 0
  const failing = createServer((_request, response) => {
    asked++
    response.write('\n', () => response.socket?.end())
  })
  await new Promise<void>(resolve => failing.listen(0, '127.0.0.1', resolve))
  using _closing = { [Symbol.dispose]: () => void failing.close() }
  await using second = await openTestServer(await testCluster())
  await using client = new FlotillaClient({ address: [`http://127.0.0.1:${(failing.address() as AddressInfo).port}`, second.url] })
  await assert.rejects(collect(client.allocations()), error => isFault(error, 'peer_unreachable'))
  assert.deepEqual(await collect(client.allocations()), [])
  assert.equal(asked, 1)
})

test('what may have had an effect is not repeated, and a mistake is not asked of others', async () => {
  await using broken = await breaking()
  await using second = await openTestServer(await testCluster())
  await using client = new FlotillaClient({ address: [broken.url, second.url] })
  await assert.rejects(client.removePeer(peerIds[1]), error => isFault(error, 'outcome_unknown'))
  assert.equal((await collect(client.peers())).length, 1)
  await assert.rejects(client.unpin(testCid(9)), error => isFault(error, 'not_pinned'))
})

test('a body is sent to a peer that serves', async () => {
  await using broken = await breaking()
  await using second = await openTestServer(await testCluster())
  await using client = new FlotillaClient({ address: [broken.url, second.url] })
  const pin = { ...examplePin, cid: testCid(3) }
  const steps = await collect(client.importPins(streamOf([pin])))
  assert.equal(steps.at(-1)?.pins, 1)
  assert.deepEqual(broken.asked, ['GET /version'])
})

test('the last error is thrown if no peer serves, and no address is a mistake', async () => {
  await using client = new FlotillaClient({ address: ['http://127.0.0.1:1', 'http://127.0.0.1:2'] })
  await assert.rejects(client.version(), /nothing answers at http:\/\/127\.0\.0\.1:2/)
  assert.throws(() => new FlotillaClient({ address: [] }), /needs the address of a peer/)
})
