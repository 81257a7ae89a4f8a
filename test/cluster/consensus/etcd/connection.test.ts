import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo, Server } from 'node:net'
import { describe, test } from 'node:test'
import { EtcdConnection } from '../../../../cluster/consensus/etcd/connection.ts'
import { grpcFrame } from '../../../../cluster/consensus/etcd/frames.ts'
import { unresponsiveHost } from '../../../support/relay.ts'

// Covers: cluster/consensus/etcd

async function answeringServer() {
  const server = createServer().listen(0, '127.0.0.1')
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.end(grpcFrame(Buffer.from('yes')))
  })
  await once(server, 'listening')
  return server
}

const urlOf = (server: Server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`

function connectionTo(endpoints: string[]) {
  const files = { caFile: null, certFile: null, keyFile: null }
  return new EtcdConnection({ endpoints, ...files, prefix: '', user: '', password: null, leaseMs: 2_000 })
}

test('a connection that was given up, and is made in that moment, does not stop the next ones', async () => {
  await using server = await answeringServer()
  using etcd = connectionTo([urlOf(server)])

  // This process stands still while the system connects, as on a busy machine: then the time is over before the connection is seen.
  const pause = () => {
    unsubscribe('net.client.socket', pause)
    process.nextTick(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_600))
  }
  subscribe('net.client.socket', pause)
  await assert.rejects(etcd.call('/test', new Uint8Array()), /no connection within/)
  assert.equal(Buffer.from(await etcd.call('/test', new Uint8Array())).toString(), 'yes')
})

describe('a member whose machine does not answer', { concurrency: true, timeout: 10_000 }, () => {
  for (const scheme of ['http', 'https'])
    test(`is given up after the timeout for a connection, with ${scheme}`, async () => {
      await using silent = await unresponsiveHost()
      await using server = await answeringServer()
      using etcd = connectionTo([`${scheme}://127.0.0.1:${silent.port}`, urlOf(server)])
      await assert.rejects(etcd.call('/test', new Uint8Array()), /no connection within/)
      assert.equal(Buffer.from(await etcd.call('/test', new Uint8Array())).toString(), 'yes')
    })
})
