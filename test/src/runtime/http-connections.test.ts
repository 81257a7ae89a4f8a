/** Calls to a real server of Node.js. `test/proxy/gateway/holder-connections.test.ts` has responses that are written byte by byte. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener, type ServerResponse } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { readsChunks, recycled } from '../../../src/runtime/chunks.ts'
import { HttpConnections } from '../../../src/runtime/http-connections.ts'
import fc from '../../support/fast-check.ts'
import { until } from '../../support/until.ts'

async function openWorld(listener: RequestListener, { idle = 8 } = {}) {
  const server = Object.assign(createServer(listener), { httpAllowHalfOpen: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const sockets: Socket[] = []
  const open = () => {
    const socket: Socket = connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', onread: readsChunks(() => socket) })
    sockets.push(socket)
    return socket
  }
  const connections = new HttpConnections(open, { count: idle, ms: 60_000 })
  return {
    server,
    sockets,
    post: (body?: AsyncIterable<string>, headers: string[] = []) => connections.send({ method: 'POST', path: '/', headers, body }),
    [Symbol.dispose]() {
      connections[Symbol.dispose]()
      server.close().closeAllConnections()
    }
  }
}

test('calls in turn share a connection, and of a burst only the allowed number stay open', async () => {
  using world = await openWorld((_, response) => response.end('done'), { idle: 2 })
  for (let count = 0; count < 3; count++) assert.equal(String(await world.post().bytes(4)), 'done')
  assert.equal(world.sockets.length, 1)
  await Promise.all(Array.from({ length: 10 }, () => world.post().bytes(4)))
  await until('the others are closed', () => world.sockets.filter(({ destroyed }) => !destroyed).length === 2)
  await assert.rejects(world.post().bytes(3), /more than 3 bytes/)
})

test('the response arrives while the body is still being sent', async () => {
  using world = await openWorld((request, response) => request.pipe(response))
  const heard = Promise.withResolvers<void>()
  async function* body() {
    yield 'one'
    await heard.promise
    yield ' two'
  }
  using call = world.post(body())
  assert.equal(String(await call.read()), 'one')
  heard.resolve()
  assert.equal(String(await call.bytes(10)), ' two')
})

for (const [framing, headers] of [
  ['chunks', []],
  ['a length', ['Content-Length', '100']]
] as const)
  test(`a body with ${framing} that throws never looks whole to the server, whose answer is still read`, async () => {
    let isWhole = false
    using world = await openWorld(request => void text(request).then(() => (isWhole = true), String))
    world.server.on('clientError', (_, socket) => socket.end('HTTP/1.1 400 Broken\r\nContent-Length: 0\r\n\r\n'))
    async function* body() {
      yield 'the beginning'
      throw new Error('no more')
    }
    assert.equal((await world.post(body(), [...headers]).head()).statusText, 'Broken')
    await until('the connection is closed', () => world.sockets[0]?.destroyed === true)
    assert.equal(isWhole, false)
  })

test('a body that throws before its first byte fails the call with that error, and the server gets nothing', async () => {
  using world = await openWorld(() => assert.fail('a request has arrived'))
  const body = { [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Error('over the quota')) }) }
  await assert.rejects(world.post(body).head(), /over the quota/)
})

test('a response that nobody reads holds the server back, and then arrives whole', async () => {
  const content = randomBytes(48 << 20)
  let isSent = false
  using world = await openWorld((_, response) => response.end(content, () => (isSent = true)))
  using call = world.post()
  await call.head()
  await sleep(200)
  assert.deepEqual([isSent, (world.sockets[0]?.bytesRead ?? 0) < 1 << 20], [false, true])
  assert.ok(content.equals(await call.bytes(content.length)))
})

test('what has arrived before a response breaks off is read before the error', async () => {
  using world = await openWorld((_, response) => response.write('the reason', () => response.socket?.end('x\r\n')))
  using call = world.post()
  await until('the connection has failed', () => world.sockets[0]?.destroyed === true)
  assert.equal(String(await call.read()), 'the reason')
  await assert.rejects(call.read())
})

test('a half-closed call reaches the server whole, gets its response, and leaves no connection', async () => {
  using world = await openWorld(({ socket }, response) => socket.once('end', () => response.end('canceled')))
  using call = world.post()
  call.halfClose()
  assert.equal(String(await call.bytes(10)), 'canceled')
  await until('the connection is closed', () => world.sockets[0]?.destroyed === true)
})

test('disposing of a call closes its connection', async () => {
  const closed = Promise.withResolvers<void>()
  using world = await openWorld(({ socket }, response) => {
    socket.once('end', closed.resolve)
    response.flushHeaders()
  })
  const call = world.post()
  await call.head()
  call[Symbol.dispose]()
  await closed.promise
  await assert.rejects(call.read(), /no longer needed/)
})

test('responses that share recycled memory keep their bytes and trailers, in whatever pieces they arrive', async () => {
  const piece = fc.record({ bytes: fc.integer({ min: 1, max: 300_000 }), pauseMs: fc.nat(2) })
  const download = fc.record({ pieces: fc.array(piece, { minLength: 1, maxLength: 6 }), trailerCut: fc.nat(30), readerMs: fc.nat(2) })
  await fc.assert(
    fc.property(fc.array(download, { minLength: 2, maxLength: 6 }), async downloads => {
      const contents = downloads.map(({ pieces }) => pieces.map(({ bytes }) => randomBytes(bytes)))
      using world = await openWorld(async ({ headers, socket }) => {
        const number = Number(headers.number)
        const { pieces = [], trailerCut = 0 } = downloads[number] ?? {}
        const end = `0\r\nX-Stream-Error: the end of download ${number}\r\n\r\n`
        socket.write('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n')
        for (const [at, bytes] of (contents[number] ?? []).entries()) {
          await sleep(pieces[at]?.pauseMs)
          const beginningOfEnd = at === pieces.length - 1 ? end.slice(0, trailerCut) : ''
          socket.write(Buffer.concat([Buffer.from(`${bytes.length.toString(16)}\r\n`), bytes, Buffer.from(`\r\n${beginningOfEnd}`)]))
        }
        await sleep(5)
        socket.write(end.slice(trailerCut))
      })
      const reads = downloads.map(async ({ readerMs }, number) => {
        using call = world.post(undefined, ['number', String(number)])
        const received: Buffer[] = []
        for await (const bytes of recycled(call.content())) {
          if (readerMs > 0) await sleep(readerMs)
          received.push(Buffer.from(bytes))
        }
        assert.ok(Buffer.concat(received).equals(Buffer.concat(contents[number] ?? [])))
        assert.deepEqual(call.trailers, ['X-Stream-Error', `the end of download ${number}`])
      })
      await Promise.all(reads)
    }),
    { numRuns: 30 }
  )
})

test('lines that come one by one are read together after the first few, also before the response ends', async t => {
  const lines = Array.from({ length: 100 }, (_, at) => `line ${at}\n`)
  const responding = Promise.withResolvers<ServerResponse>()
  using world = await openWorld((_, response) => responding.resolve(response))
  using call = world.post()
  const response = await responding.promise
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const reads: string[] = []
  const reading = (async () => {
    for await (const bytes of call.content()) reads.push(String(bytes))
  })()
  const arrivedBytes = () => reads.join('').length + call.waitingBytes
  for (const [at, line] of lines.entries()) {
    response.write(line)
    while (arrivedBytes() < lines.slice(0, at + 1).join('').length) await turn()
  }
  assert.deepEqual(reads, lines.slice(0, 16))

  t.mock.timers.tick(20)
  await turn()
  assert.deepEqual(reads.slice(16), [lines.slice(16).join('')])

  response.end('last')
  await reading
  assert.deepEqual(reads.slice(17), ['last'])
})
