/** The HTTP client for holders, on connections whose bytes the test writes. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { type Duplex, duplexPair } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { HolderConnections } from '../../../proxy/gateway/holder-connections.ts'
import type { KuboRequest } from '../../../proxy/gateway/kubo-proxy.ts'

function openWorld() {
  const connections: { readonly client: Duplex; readonly kubo: Duplex; lend(bytes: string | Buffer): void }[] = []
  const pool = new HolderConnections(async ({ onBytes }) => {
    const [client, kubo] = duplexPair()
    const lend = (bytes: string | Buffer) => {
      const lent = typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : Buffer.from(bytes)
      onBytes(lent, false)
      lent.fill(0)
    }
    connections.push({ client, kubo, lend })
    return client
  })
  /** @returns the newest connection, once the request is written */
  const send = async (request: Partial<KuboRequest> = {}, signal = new AbortController().signal) => {
    const response = pool.send({ method: 'GET', path: '/ipfs/x', headers: {}, ...request }, signal)
    response.catch(() => {})
    await nextTurn()
    return { response, ...(connections.at(-1) as (typeof connections)[number]) }
  }
  return { connections, send, [Symbol.dispose]: () => pool[Symbol.dispose]() }
}

test('a chunked response that arrives byte by byte has its headers, body and trailers, and leaves the connection for the next', async () => {
  using world = openWorld()
  const { response, lend, kubo } = await world.send({ path: '/ipfs//x?a=//', headers: { accept: 'a', 'x-two': ['b', 'c'] } })
  assert.equal(String(kubo.read()), 'GET /ipfs/x?a=// HTTP/1.1\r\nhost: 127.0.0.1\r\naccept: a\r\nx-two: b\r\nx-two: c\r\n\r\n')
  const head =
    'HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 200 Quite OK\r\nVary: a\r\nvary: b\r\nName: \xc3\xa0\r\nTransfer-Encoding: chunked\r\n\r\n'
  for (const byte of `${head}3\r\none\r\n4\r\n two\r\n0\r\nX-Stream-Error: lost\r\n\r\n`) lend(byte)
  const answer = await response
  assert.deepEqual(
    [answer.statusCode, answer.statusMessage, answer.headers.vary, answer.headers.name],
    [200, 'Quite OK', 'a, b', '\xc3\xa0']
  )
  assert.equal(await text(answer), 'one two')
  assert.deepEqual(answer.rawTrailers, ['X-Stream-Error', 'lost'])

  const next = await world.send({ method: 'HEAD' })
  next.lend('HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n')
  assert.equal(await text(await next.response), '')
  assert.equal(world.connections.length, 1)
})

test('a body that nobody reads pauses its connection, and one that is complete does not hold the next request back', async () => {
  using world = openWorld()
  const body = randomBytes(400_000)
  const { response, lend, client } = await world.send()
  lend(`HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n`)
  lend(body.subarray(0, 200_000))
  assert.equal(client.isPaused(), true)
  lend(body.subarray(200_000))
  assert.equal(client.isPaused(), false)
  const next = await world.send()
  assert.ok(body.equals(await buffer(await response)))
  next.lend('HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nnext')
  assert.equal(await text(await next.response), 'next')
})

test('a body without a length ends with its connection, unless that breaks', async () => {
  using world = openWorld()
  const ended = await world.send()
  ended.kubo.end('HTTP/1.0 200 OK\r\n\r\nwhole')
  assert.equal(await text(await ended.response), 'whole')
  const broken = await world.send()
  broken.lend('HTTP/1.0 200 OK\r\n\r\nhalf')
  broken.client.destroy(new Error('broken'))
  await assert.rejects(text(await broken.response))
})

for (const [title, bytes] of Object.entries({
  'is not HTTP': 'SSH-2.0\r\n\r\n',
  'has a broken chunk': 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\nxyz\r\n'
}))
  test(`a response that ${title} fails, and its connection is closed`, async () => {
    using world = openWorld()
    const { response, lend, client } = await world.send()
    lend(bytes)
    await assert.rejects(response.then(text))
    assert.equal(client.destroyed, true)
  })

test('a connection is not used again after bytes that nobody asked for, or "Connection: close"', async () => {
  const empty = 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n'
  for (const reads of [[`${empty}\r\nHTTP`], [`${empty}\r\n`, 'HTTP'], [`${empty}Connection: close\r\n\r\n`]]) {
    using world = openWorld()
    const { response, lend, client } = await world.send()
    for (const bytes of reads) lend(bytes)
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
  assert.equal(client.destroyed, true)
})

test('a path or header with a line break is not sent', async () => {
  using world = openWorld()
  for (const request of [{ path: '/a HTTP/1.1\r\n' }, { headers: { accept: 'a\r\n\r\nGET /' } }, { headers: { 'a\r\n': 'b' } }])
    await assert.rejects((await world.send(request)).response)
  assert.equal(world.connections.length, 0)
})
