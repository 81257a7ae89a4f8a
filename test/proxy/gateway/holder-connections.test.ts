/** The HTTP client for holders, on connections whose bytes the test writes. */
import assert from 'node:assert/strict'
import { type Duplex, duplexPair } from 'node:stream'
import { text as textOf } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { HolderConnections } from '../../../proxy/gateway/holder-connections.ts'
import type { KuboRequest, KuboResponse } from '../../../proxy/gateway/kubo-proxy.ts'
import { until } from '../../support/until.ts'

const text = ({ body }: KuboResponse) => textOf(body)

function openWorld() {
  const connections: { readonly client: Duplex; readonly kubo: Duplex; answer(bytes: string | Buffer): Promise<void> }[] = []
  const pool = new HolderConnections(async () => {
    const [client, kubo] = duplexPair()
    const answer = async (bytes: string | Buffer) => {
      kubo.write(bytes, 'latin1')
      await nextTurn()
    }
    connections.push({ client, kubo, answer })
    return client
  })
  /** @returns the newest connection, once the request is written */
  const send = async (request: Partial<KuboRequest> = {}, signal = new AbortController().signal) => {
    const response = pool.send({ method: 'GET', path: '/ipfs/x', headers: {}, ...request }, signal)
    response.catch(() => {})
    // undici first looks whether an idle connection has been closed.
    for (let turn = 0; turn < 3; turn++) await nextTurn()
    return { response, ...(connections.at(-1) as (typeof connections)[number]) }
  }
  return { connections, send, [Symbol.dispose]: () => pool[Symbol.dispose]() }
}

test('a chunked response that arrives byte by byte has its headers, body and trailers, and leaves the connection for the next', async () => {
  using world = openWorld()
  const { response, answer, kubo } = await world.send({ path: '/ipfs//x?a=//', headers: { accept: 'a', 'x-two': ['b', 'c'] } })
  assert.equal(
    String(kubo.read()),
    'GET /ipfs/x?a=// HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: keep-alive\r\naccept: a\r\nx-two: b\r\nx-two: c\r\n\r\n'
  )
  await answer('HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 200 Quite OK\r\n')
  const start = 'Vary: a\r\nvary: b\r\nName: \xc3\xa0\r\nTransfer-Encoding: chunked\r\n\r\n'
  for (const byte of `${start}3\r\none\r\n4\r\n two\r\n0\r\nX-Stream-Error: lost\r\n\r\n`) await answer(byte)
  const head = await response
  assert.deepEqual([head.statusCode, head.statusMessage, head.headers.vary, head.headers.name], [200, 'Quite OK', 'a, b', '\xc3\xa0'])
  assert.equal(await text(head), 'one two')
  assert.deepEqual(head.trailers(), ['X-Stream-Error', 'lost'])

  const next = await world.send({ method: 'HEAD' })
  await next.answer('HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n')
  assert.equal(await text(await next.response), '')
  await world.send()
  assert.equal(world.connections.length, 1)
})

test('a request is repeated if its idle connection closes without a response, but not if a new one does', async () => {
  using world = openWorld()
  const first = await world.send()
  await first.answer('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n')
  const { response, kubo } = await world.send()
  kubo.end()
  await until('a new connection is open', () => world.connections.length === 2)
  world.connections[1]?.kubo.end()
  await assert.rejects(response)
  assert.equal(world.connections.length, 2)
})

test('a body without a length ends with its connection, unless that breaks', async () => {
  using world = openWorld()
  const ended = await world.send()
  ended.kubo.end('HTTP/1.0 200 OK\r\n\r\nwhole')
  assert.equal(await text(await ended.response), 'whole')
  const broken = await world.send()
  await broken.answer('HTTP/1.0 200 OK\r\n\r\nhalf')
  broken.client.destroy(new Error('broken'))
  await assert.rejects(text(await broken.response))
})

for (const [title, bytes] of Object.entries({
  'is not HTTP': 'SSH-2.0\r\n\r\n',
  'has a broken chunk': 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\nxyz\r\n'
}))
  test(`a response that ${title} fails, and its connection is closed`, async () => {
    using world = openWorld()
    const { response, answer, client } = await world.send()
    await answer(bytes)
    await assert.rejects(response.then(text))
    assert.equal(client.destroyed, true)
  })

test('a connection is not used again after bytes that nobody asked for, or "Connection: close"', async () => {
  const empty = 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n'
  for (const reads of [[`${empty}\r\nHTTP`], [`${empty}\r\n`, 'HTTP'], [`${empty}Connection: close\r\n\r\n`]]) {
    using world = openWorld()
    const { response, answer, client } = await world.send()
    for (const bytes of reads) await answer(bytes)
    assert.equal(await text(await response), '')
    assert.equal(client.destroyed, true)
  }
})

test('an abort closes the connection of a request that has no response yet', async () => {
  using world = openWorld()
  const leaving = new AbortController()
  const { response, client } = await world.send({}, leaving.signal)
  leaving.abort(new Error('left'))
  await assert.rejects(response, /left/)
  await nextTurn()
  assert.equal(client.destroyed, true)
})

test('a path or header with a line break is not sent', async () => {
  using world = openWorld()
  for (const request of [{ path: '/a HTTP/1.1\r\n' }, { headers: { accept: 'a\r\n\r\nGET /' } }, { headers: { 'a\r\n': 'b' } }])
    await assert.rejects((await world.send(request)).response)
  assert.equal(world.connections.length, 0)
})
