import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { test } from 'node:test'
import { StreamedAnswer } from '../../../proxy/gateway/answer.ts'
import { watchSilence } from '../../../proxy/gateway/silence.ts'
import { GatewayUpstream } from '../../../proxy/gateway/upstream.ts'
import type { PeerId } from '../../../src/types.ts'
import { until } from '../../support/until.ts'

type Script = (response: ServerResponse, headers: IncomingHttpHeaders) => unknown

const file = createHash('shake256', { outputLength: 1 << 20 })
  .update('file')
  .digest()
const half = file.length / 2

/** A gateway that serves `file` with ranges, up to the byte `cutAt`. */
const ranged =
  ({ etag = '"a"', cutAt = Number.POSITIVE_INFINITY } = {}): Script =>
  (response, headers) => {
    const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(headers.range ?? '') ?? []
    const isRange = from !== undefined && (headers['if-range'] ?? etag) === etag
    const [first, last] = isRange ? [Number(from), Number(to)] : [0, file.length - 1]
    const range = isRange && { 'content-range': `bytes ${first}-${last}/${file.length}` }
    response.writeHead(isRange ? 206 : 200, { etag, 'accept-ranges': 'bytes', 'content-length': last + 1 - first, ...range })
    send(response, file.subarray(first, last + 1), cutAt - first)
  }

/** A gateway that serves an archive: chunked, without ranges. */
const archive =
  ({ body = file, type = 'application/vnd.ipld.car', cutAt = Number.POSITIVE_INFINITY } = {}): Script =>
  response =>
    send(response.writeHead(200, { etag: 'W/"a"', 'accept-ranges': 'none', 'content-type': type }), body, cutAt)

const status =
  (code: number): Script =>
  response =>
    response.writeHead(code).end(`status ${code}`)

function send(response: ServerResponse, body: Buffer, cutAt: number) {
  if (cutAt >= body.length) response.end(body)
  else response.write(body.subarray(0, Math.max(0, cutAt)), () => response.socket?.end())
}

/** The first script is the gateway of this peer's Kubo, the others are those of the holders `1`, `2`, …; `null` cannot be reached. */
async function openWorld(...scripts: (Script | null)[]) {
  const asked: IncomingHttpHeaders[][] = scripts.map(() => [])
  const servers = await Promise.all(
    scripts.map(async (script, at) => {
      const server = createServer((request, response) => {
        if (request.url?.startsWith('/ipfs/bafkqaaa')) return response.end()
        asked[at]?.push(request.headers)
        return script?.(response, request.headers)
      })
      await once(server.listen(0, '127.0.0.1'), 'listening')
      return server
    })
  )
  const ports = servers.map((server, at) => (scripts[at] ? (server.address() as AddressInfo).port : 1))
  let connections = 0
  const upstream = await GatewayUpstream.open([`/ip4/127.0.0.1/tcp/${ports[0]}`], {
    self: '0' as PeerId,
    hashesOnRead: peer => peer !== '2',
    reportFailedRead() {},
    admitRead: async () => undefined,
    async connect(peer) {
      connections++
      const socket = connect(ports[Number(peer)] ?? 1, '127.0.0.1')
      await once(socket, 'connect')
      return socket
    }
  })
  const others = scripts.map((_, at) => String(at)).slice(1)
  return {
    asked,
    counts: () => asked.map(requests => requests.length),
    connections: () => connections,
    ask: ({ headers = {}, holders = others, signal = new AbortController().signal } = {}) =>
      upstream.ask({ method: 'GET', path: '/ipfs/x', headers, holders: holders as PeerId[] }, signal),
    [Symbol.dispose]() {
      upstream[Symbol.dispose]()
      for (const server of servers) server.close().closeAllConnections()
    }
  }
}

test('a holder answers over one connection, and the own Kubo is not asked', async () => {
  using world = await openWorld(ranged(), ranged(), ranged())
  for (let round = 0; round < 3; round++) {
    const answer = await world.ask()
    assert.ok(file.equals(await buffer(answer)))
    assert.deepEqual([answer.source, answer.bytes, answer.resumes], ['holder', file.length, 0])
  }
  assert.deepEqual([world.counts(), world.connections()], [[0, 3, 0], 1])
  assert.equal((await world.ask({ holders: ['0', '1'] })).destroy().source, 'own')
})

test('an answer is checked only if each Kubo that sent a part of it hashes what it reads', async () => {
  using world = await openWorld(ranged(), ranged({ cutAt: 100 }), ranged())
  const answer = await world.ask()
  assert.equal(answer.isChecked, true)
  assert.ok(file.equals(await buffer(answer)))
  assert.equal(answer.isChecked, false)
})

test('the own Kubo fetches only if no holder can be reached', async () => {
  using oneLeft = await openWorld(ranged(), null, ranged())
  assert.equal((await oneLeft.ask()).destroy().source, 'holder')
  using noneLeft = await openWorld(ranged(), null, null)
  assert.equal((await noneLeft.ask()).destroy().source, 'fetched')
})

test('a holder whose response has a control character in a header is still asked first for the next request', async () => {
  const invalid = 'HTTP/1.1 404 Not Found\r\nX-Ipfs-Path: /\x01\r\nContent-Length: 0\r\n\r\n'
  const holder: Script = (response, headers) => (headers.invalid ? response.socket?.end(invalid) : response.end('first'))
  using world = await openWorld(null, holder, status(404))
  assert.equal(await text(await world.ask({ headers: { invalid: 'yes' } })), 'status 404')
  assert.equal(await text(await world.ask()), 'first')
})

test('after an error of a holder the next one is asked, but never the own Kubo', async () => {
  using second = await openWorld(ranged(), status(500), ranged())
  assert.ok(file.equals(await buffer(await second.ask())))
  using none = await openWorld(ranged(), status(504), status(500), null)
  assert.equal(await text(await none.ask()), 'status 500')
  assert.deepEqual(none.counts(), [0, 1, 1, 0])
  using notFound = await openWorld(ranged(), status(404), ranged())
  assert.equal(await text(await notFound.ask()), 'status 404')
})

test('a holder without room is passed over, also for the own Kubo', async () => {
  using world = await openWorld(ranged(), status(507))
  assert.equal((await world.ask()).destroy().source, 'fetched')
})

test('a request on an idle connection that the gateway has closed is sent again', async () => {
  let requests = 0
  using world = await openWorld(ranged(), response => (++requests === 2 ? response.destroy() : response.end('holder')))
  for (let round = 0; round < 2; round++) assert.equal(await text(await world.ask()), 'holder')
  assert.deepEqual(world.counts(), [0, 3])
})

test('a file continues at the next holder, by a range and without the conditions of the client', async () => {
  using world = await openWorld(ranged(), ranged({ cutAt: 300_000 }), ranged({ cutAt: 700_000 }), ranged())
  const answer = await world.ask({ headers: { 'if-none-match': '"other"' } })
  assert.ok(file.equals(await buffer(answer)))
  assert.deepEqual([world.counts(), answer.resumes], [[0, 1, 1, 1], 2])
  const [last] = world.asked[3] ?? []
  assert.deepEqual([last?.['if-range'], last?.['if-none-match']], ['"a"', undefined])
  assert.match(last?.range ?? '', /^bytes=[1-9]\d+-1048575$/)
})

test('a range continues inside that range, at the own Kubo if no holder is left', async () => {
  using world = await openWorld(ranged(), ranged({ cutAt: half }), null)
  const answer = await world.ask({ headers: { range: 'bytes=1000-900000' } })
  assert.ok(file.subarray(1_000, 900_001).equals(await buffer(answer)))
  assert.equal(world.counts()[0], 1)
})

test('a CAR continues behind the bytes that were sent', async () => {
  using world = await openWorld(null, archive({ cutAt: half }), archive())
  assert.ok(file.equals(await buffer(await world.ask())))
})

const changed = Buffer.concat([Buffer.from([~(file[0] ?? 0)]), file.subarray(1)])
const tar = 'application/x-tar'
for (const [title, first, second] of [
  ['a file with another ETag', ranged({ cutAt: half }), ranged({ etag: '"b"' })],
  ['a CAR that begins with other bytes', archive({ cutAt: half }), archive({ body: changed })],
  ['a CAR that ends before the bytes that were sent', archive({ cutAt: half }), archive({ body: file.subarray(0, 10) })],
  ['a TAR archive', archive({ type: tar, cutAt: half }), archive({ type: tar })],
  ['an error', ranged({ cutAt: half }), status(500)]
] as const)
  test(`${title} does not continue a body: the answer fails`, async () => {
    using world = await openWorld(null, first, second)
    const answer = await world.ask()
    await assert.rejects(buffer(answer))
    assert.ok(answer.bytes <= half, `${answer.bytes} bytes`)
  })

test('a holder that keeps failing after a few bytes is asked a bounded number of times', async () => {
  let cutAt = 0
  using world = await openWorld(null, (response, headers) => {
    cutAt += 100
    ranged({ cutAt })(response, headers)
  })
  await assert.rejects(buffer(await world.ask()))
  assert.deepEqual(world.counts(), [0, 17])
})

test('a reader that stalls stops the holder, and one that leaves ends its response', async () => {
  const holder = { writtenBytes: 0, isBlocked: false, isClosed: false }
  using world = await openWorld(null, async response => {
    response.once('close', () => (holder.isClosed = true))
    while (!holder.isClosed && holder.writtenBytes < 256 << 20) {
      holder.writtenBytes += file.length
      response.write(file)
      for (let turn = 0; response.writableNeedDrain && !holder.isClosed; turn++) {
        if (turn === 2_000) return void (holder.isBlocked = true)
        await new Promise(resolve => setImmediate(resolve))
      }
    }
  })
  const leaving = new AbortController()
  const answer = await world.ask({ signal: leaving.signal })
  assert.ok(answer instanceof StreamedAnswer)
  await once(answer, 'readable')
  await until('the holder cannot write more', () => holder.isBlocked)
  assert.ok(answer.bytes < 1 << 20, `${answer.bytes} bytes were read`)
  leaving.abort()
  await until('the holder notices', () => holder.isClosed)
})

test('a silent gateway is given up when it fails a health check and another can take over, or after two minutes', async t => {
  t.mock.timers.enable({ apis: ['setInterval'] })
  const givenUpAfter = async ({ isUp = false, hasFallback = true, activeSeconds = 0 }) => {
    let seconds = 0
    let isSilent = false
    using _watch = watchSilence(
      { checkHealth: async () => isUp },
      { hasFallback: () => hasFallback, isActive: () => seconds <= activeSeconds, onStall() {}, onSilent: () => (isSilent = true) }
    )
    while (!isSilent && seconds < 1_000) {
      seconds++
      t.mock.timers.tick(1_000)
      await new Promise(resolve => setImmediate(resolve))
    }
    return seconds
  }
  assert.equal(await givenUpAfter({}), 3)
  assert.equal(await givenUpAfter({ isUp: true }), 120)
  assert.equal(await givenUpAfter({ hasFallback: false }), 120)
  assert.equal(await givenUpAfter({ activeSeconds: 300 }), 303)
})
