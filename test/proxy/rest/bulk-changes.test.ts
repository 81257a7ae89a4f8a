/** `POST /pins/changes` with bodies as people save and send them, and with clients that read only after they have sent everything. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { ReadAhead } from '../../../proxy/rest/read-ahead.ts'
import { changeOfLine } from '../../../src/api/json/changes.ts'
import { inline, testCid } from '../../support/cids.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const [a, b] = [inline('a'), inline('b')]
const changes = [
  { pin: a, name: 'Zürich }{"x' },
  { pin: `ipfs://${b}`, name: 'b' }
]
const lines = changes.map(change => `${JSON.stringify(change)}\n`).join('')

const shared = await testCluster().then(async cluster => ({ cluster, server: await openTestServer(cluster) }))
after(() => shared.server[Symbol.asyncDispose]())

/** Posts to a cluster without pins. */
async function posted(body: string | Buffer, headers: Record<string, string> = {}) {
  const { cluster, server } = shared
  for (const cid of (await cluster.pinset()).keys()) await cluster.unpin(cid)
  const answer = await fetch(`${server.url}/pins/changes`, { method: 'POST', body, headers })
  const documents = (await answer.text()).match(/.+/g)?.map(line => JSON.parse(line)) ?? []
  return { status: answer.status, documents, names: [...(await cluster.pinset()).values()].map(({ name }) => name) }
}

test('changes are read in the layouts and encodings in which pins are', async () => {
  const layouts = [
    lines,
    lines.replaceAll('\n', '\r\n\r\n'),
    lines.replaceAll('\n', '\r'),
    // As "curl -d @file" sends them.
    lines.replaceAll('\n', ''),
    JSON.stringify(changes),
    JSON.stringify(changes, null, 2),
    changes.map(change => JSON.stringify(change, null, 2)).join('\n')
  ]
  for (const layout of layouts) {
    for (const body of [layout, `\ufeff${layout}`, Buffer.from(`\ufeff${layout}`, 'utf16le'), gzipSync(layout)]) {
      const { documents, names } = await posted(body)
      assert.deepEqual([names, documents.map(({ pin }) => pin)], [changes.map(({ name }) => name), [a, b]], layout)
    }
  }
})

test('a time is read as Python and databases write it, but never without its zone', () => {
  const endOf = (time: string) => changeOfLine(JSON.stringify({ pin: a, expire_at: time })).options?.expireAt
  for (const time of ['2030-05-11 10:17:41Z', '2030-05-11 12:17:41+02:00', '2030-05-11T12:17:41+0200'])
    assert.equal(endOf(time), Date.parse('2030-05-11T10:17:41Z'), time)
  assert.equal(endOf('2030-05-11 10:17:41'), undefined)
})

test('a change of more than a MiB is one change', async () => {
  const name = 'a, b'.repeat(1 << 19)
  assert.deepEqual((await posted(`${JSON.stringify({ pin: a, name })}\n{"pin":"${b}"}`)).names, [name, ''])
})

test('a line in Windows-1252 or of broken JSON fails alone, and no name is garbled', async () => {
  const { documents, names } = await posted(Buffer.from(`{"pin":\n${lines}`, 'latin1'))
  assert.deepEqual(names, ['b'])
  assert.match(documents[0].error, /^the line is not JSON/)
  assert.match(documents[1].error, /^line 2 is not UTF-8/)
  const list = await posted(Buffer.from(JSON.stringify(changes), 'latin1'))
  assert.deepEqual([list.status, list.names], [400, []])
})

test('a list that fails has the outcomes of what was done, and the reason as the last one', async () => {
  const { documents, names } = await posted(`[\n${JSON.stringify(changes[0])},\n{"pin":`, { 'x-flotilla-trailer-line': '1' })
  const [done, reason, { trailers }] = documents
  assert.deepEqual([names.length, done.done, reason.done, reason.pin], [1, true, false, null])
  assert.match(reason.error, /^only the first 1 changes were read: line 3: .* cut off/)
  assert.equal(trailers['x-stream-error'], reason.error)
})

test('a client that reads only after it has sent everything gets all outcomes', async () => {
  // A socket file, whose buffers are a hundred times smaller than those of TCP on loopback.
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-changes-'))
  await using removal = new AsyncDisposableStack()
  removal.defer(() => rm(folder, { recursive: true }))
  const socketPath = join(folder, 'rest')
  await using _server = await openTestServer(await testCluster(), { listen: [`/unix${socketPath}`] })
  const count = 20_000
  const call = request({ socketPath, method: 'POST', path: '/pins/changes', signal: AbortSignal.timeout(60_000) })
  // A response that nobody reads stops the socket when its buffer is full.
  const response = once(call, 'response')
  await new Promise<void>(resolve => call.end(`{"unpin":"${testCid(1)}"}\n`.repeat(count), resolve))
  assert.equal((await textOf((await response)[0])).match(/"fault":"not_pinned"/g)?.length, count)
})

/** A body of 100 chunks of 64 KiB that counts how many were taken. */
function countedBody() {
  const body = {
    taken: 0,
    async *[Symbol.asyncIterator]() {
      while (body.taken < 100) yield new Uint8Array(1 << 16).fill(body.taken++)
    }
  }
  return body
}

const limits = { bytesMax: 1 << 20, totalBytesMax: 3 << 19, stallMs: 3_600_000 }

test('a body is buffered only while the response is blocked, and only up to the limits of one call and of all', async () => {
  const [one, other] = [countedBody(), countedBody()]
  const response = { writableNeedDrain: false }
  using first = new ReadAhead(one, response, limits)
  using second = new ReadAhead(other, { writableNeedDrain: true }, limits)
  const chunks = first[Symbol.asyncIterator]()
  await chunks.next()
  await setImmediate()
  assert.equal(one.taken, 2)
  response.writableNeedDrain = true
  await until('it reads on', () => one.taken > 2)
  await second[Symbol.asyncIterator]().next()
  await setImmediate()
  assert.deepEqual([one.taken, other.taken], [1 + 16, 1 + 8])
  const rest = await Array.fromAsync(chunks, chunk => chunk[0])
  assert.deepEqual(rest, [...Array(100).keys()].slice(1))
})

test('beyond the limit, the rest of the body is dropped, and the buffered part ends with the reason', async () => {
  const body = countedBody()
  using bytes = new ReadAhead(body, { writableNeedDrain: true }, { ...limits, stallMs: 0 })
  const chunks = bytes[Symbol.asyncIterator]()
  await chunks.next()
  await until('the client has sent everything', () => body.taken === 100)
  let count = 0
  await assert.rejects(
    Array.fromAsync(chunks, () => count++),
    /did not read the answer while it sent, and a peer buffers at most 1 MiB of a call/
  )
  assert.equal(count, 16)
})
