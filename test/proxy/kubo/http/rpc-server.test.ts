/** What the server of the IPFS proxy adds to Node's. `test/e2e/ipfs-proxy` compares it with Kubo. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { RpcServer } from '../../../../proxy/kubo/http/rpc-server.ts'
import { messageOf } from '../../../../src/errors.ts'
import { until } from '../../../support/until.ts'

type Serve = ConstructorParameters<typeof RpcServer>[0]

const echo: Serve = async ({ head, response }) => response.send(200, [], `<${head.target}>`)
const post = (target: string, ...fields: string[]) => [`POST ${target} HTTP/1.1`, 'Host: a', ...fields, '', ''].join('\r\n')

async function openClient(serve: Serve) {
  const lines: string[] = []
  const server = new RpcServer(serve, pino({ level: 'debug' }, { write: line => lines.push(line) }))
  await once(server.server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect((server.server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
  const client = {
    socket,
    lines,
    got: '',
    hears: (part: string) => until(`the client has ${part}`, () => client.got.includes(part)),
    isClosed: () => until('the connection is closed', () => socket.destroyed),
    async [Symbol.asyncDispose]() {
      socket.destroy()
      const closed = server.close()
      server.destroyAll()
      await closed
    }
  }
  socket.on('data', bytes => (client.got += bytes))
  return client
}

test('unescaped UTF-8 in a target is read, also after another request and in two pieces, and the body stays as it is', async () => {
  await using client = await openClient(async exchange => {
    exchange.response.send(200, [], `<${exchange.head.target} ${await text(exchange.body())}>`)
  })
  client.socket.write(post('/first'))
  await client.hears('</first >')
  client.socket.write('POST /files/ls?arg=/café')
  await sleep(50)
  client.socket.write('/ü HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\né')
  await client.hears('</files/ls?arg=/caf%C3%A9/%C3%BC é>')
  await client.isClosed()
})

// A caller without an address would count as one on a Unix socket, and would need no login.
test('a request with unescaped UTF-8 has the addresses of its client', async () => {
  await using client = await openClient(async ({ address, response, socket: { localAddress, remotePort } }) =>
    response.send(200, [], `<${address} ${localAddress} ${remotePort}>`)
  )
  await once(client.socket, 'connect')
  const expected = `<127.0.0.1 127.0.0.1 ${client.socket.localPort}>`
  client.socket.write(post('/é'))
  await client.hears(expected)
})

test('a request that came in one packet with a refused one is answered, and only once', async () => {
  await using client = await openClient(echo)
  client.socket.write(post('/once') + post('/é'))
  await client.isClosed()
  assert.deepEqual(client.got.match(/HTTP\/1.1 \d+|<.*?>/g), ['HTTP/1.1 200', '</once>', 'HTTP/1.1 400'])
})

test('pipelined requests run one after another', async () => {
  const steps: string[] = []
  await using client = await openClient(async exchange => {
    steps.push(`begin ${exchange.head.target}`)
    await sleep(20)
    steps.push(`end ${exchange.head.target}`)
    await echo(exchange)
  })
  client.socket.write(post('/a') + post('/b'))
  await client.hears('</b>')
  assert.deepEqual(steps, ['begin /a', 'end /a', 'begin /b', 'end /b'])
})

test('a connection with thousands of waiting requests is closed, and its running call ends', async () => {
  const signals: AbortSignal[] = []
  await using client = await openClient(async ({ signal }) => {
    signals.push(signal)
    await once(signal, 'abort')
  })
  client.socket.write(post('/').repeat(2_000))
  await client.isClosed()
  await until('the call has ended', () => signals.length === 1 && signals.every(({ aborted }) => aborted))
})

test('a client is asked for its body only when that is read', async () => {
  const expecting = post('/', 'Expect: 100-continue', 'Content-Length: 4')
  await using refused = await openClient(async ({ response }) => response.send(403, [], ''))
  refused.socket.write(expecting)
  await refused.isClosed()
  assert.match(refused.got, /^HTTP\/1.1 403 /)

  await using taken = await openClient(async exchange => exchange.response.send(200, [], `<${await text(exchange.body())}>`))
  taken.socket.write(expecting)
  await taken.hears('100 Continue')
  taken.socket.write('body')
  await taken.hears('<body>')
})

for (const [fault, framing, rest] of [
  ['ends early', 'Content-Length: 100', 'part'],
  ['lacks its last chunk', 'Transfer-Encoding: chunked', '4\r\npart\r\n'],
  ['has a broken chunk', 'Transfer-Encoding: chunked', `4\r\npart\r\nzz\r\n${post('/hidden')}`]
] as const)
  test(`a body that ${fault} is an error for its reader, and the client still gets the response`, async () => {
    await using client = await openClient(async exchange => exchange.response.send(500, [], await text(exchange.body()).catch(messageOf)))
    client.socket.end(post('/', framing) + rest)
    await client.isClosed()
    assert.match(client.got, /^HTTP\/1.1 500 .*\r\n\r\nunexpected EOF$/s)
  })

test('a client that reads only after it has sent a large body gets a refusal that came before', async () => {
  await using client = await openClient(async ({ response }) => {
    // By now Node has stopped reading the connection.
    await sleep(100)
    response.send(403, [], 'refused')
  })
  client.socket.pause().write(post('/', `Content-Length: ${32 << 20}`))
  const error = await new Promise(resolve => client.socket.write(Buffer.alloc(32 << 20), resolve))
  assert.ifError(error)
  client.socket.resume()
  await client.hears('refused')
})

test('a request is logged with its status and without the values of its options, and status 500 is no error of the peer', async () => {
  await using client = await openClient(async ({ response }) => response.send(500, [], ''))
  client.socket.write(post('http://ann:hidden@a/api/v0/id?api-auth=bearer:hidden'))
  await until('it is logged', () => client.lines.length > 0)
  const { level, req, res } = JSON.parse(client.lines[0] ?? '')
  assert.deepEqual([level, req.url, res.statusCode], [20, '/api/v0/id?api-auth=…', 500])
})
