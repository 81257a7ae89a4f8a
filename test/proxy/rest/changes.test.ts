/** The feed of changes as clients get it. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { fastify } from 'fastify'
import { sendFeed } from '../../../proxy/rest/feed-response.ts'
import type { FeedOptions, FeedPage } from '../../../src/api/feed.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { openTestServer } from '../../support/rest.ts'
import { type TestCluster, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const event = (text: string, place: string): FeedPage => ({
  items: [{ kind: 'reset', lists: ['pins'], peer: null, reason: text }],
  place,
  missing: []
})

/** Gives these pages, and then nothing until the reader leaves. */
async function scripted(pages: readonly FeedPage[]): Promise<{ readonly cluster: TestCluster; readonly asked: FeedOptions[] }> {
  const cluster = await testCluster()
  const asked: FeedOptions[] = []
  cluster.feed = async function* (options = {}) {
    asked.push(options)
    yield* pages
    const { signal } = options
    await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
  }
  return { cluster, asked }
}

test('a browser gets events with the cursor as their id, and resumes from the last one', async () => {
  const { cluster, asked } = await scripted([event('one', 'p1'), event('two', 'p2')])
  await using server = await openTestServer(cluster)
  const leave = new AbortController()
  const headers = { accept: 'text/event-stream', 'last-event-id': 'p0' }
  const answer = await fetch(`${server.url}/changes?since=older&kinds=pins,copies&search=x`, {
    headers,
    signal: AbortSignal.any([leave.signal, AbortSignal.timeout(10_000)])
  })
  assert.equal(answer.headers.get('content-type'), 'text/event-stream')
  let text = ''
  for await (const bytes of answer.body ?? []) {
    text += new TextDecoder().decode(bytes)
    if (text.includes('id: p2')) break
  }
  leave.abort()
  const reset = (reason: string) => `data: {"kind":"reset","lists":["pins"],"peer":null,"reason":"${reason}"}\n\n`
  const place = (id: string) => `id: ${id}\ndata: {"kind":"place","place":"${id}","missing":[]}\n\n`
  assert.equal(text, `retry: 1000\n\n${reset('one')}${place('p1')}${reset('two')}${place('p2')}`)
  const [{ since, kinds, search } = {}] = asked
  assert.deepEqual({ since, kinds, search }, { since: 'p0', kinds: ['pin', 'copy'], search: 'x' })
})

test('the feed ends for a client that reads nothing, which can then read why', async () => {
  let hasEnded = false
  const app = fastify()
  const large = event('x'.repeat(1 << 18), 'far')
  const pages = async function* () {
    try {
      for (;;) yield large
    } finally {
      hasEnded = true
    }
  }
  app.get('/', (request, reply) => {
    const { socket } = request.raw
    const reader = {
      get takenBytes() {
        return socket.bytesWritten - socket.writableLength
      }
    }
    return sendFeed(reply, pages(), { reader, stallTimeoutMs: 1_000 })
  })
  const url = new URL(await app.listen({ port: 0, host: '127.0.0.1' }))
  const socket = connect({ port: Number(url.port), host: url.hostname })
  socket.pause()
  socket.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
  await until('it is given up', () => hasEnded)
  let end = ''
  for await (const bytes of socket) end = `${end}${bytes}`.slice(-500)
  assert.match(end, /"kind":"end","reason":"nothing was read from this feed for 1 s/)
  await app.close()
})

test('a port that closes ends the feed, and the client goes on through the next address', async () => {
  const [first, second] = [await scripted([event('one', 'p1')]), await scripted([event('two', 'p2')])]
  // Longer than the test may take: the feed must end without it.
  const closing = await openTestServer(first.cluster, { closeTimeoutMs: 3_600_000 })
  await using staying = await openTestServer(second.cluster)
  await using client = new FlotillaClient({ address: [closing.url, staying.url] })
  const received: string[] = []
  let closed: PromiseLike<void> | undefined
  for await (const change of client.changes()) {
    received.push(change.kind === 'place' ? change.place : change.kind === 'reset' ? change.reason : change.kind)
    if (received.at(-1) === 'p1') closed = closing[Symbol.asyncDispose]()
    if (received.at(-1) === 'p2') break
  }
  await closed
  assert.deepEqual(received, ['one', 'p1', 'two', 'p2'])
  assert.equal(second.asked[0]?.since, 'p1')
})

test('the client also goes on if the port closes before the first page', async () => {
  const [first, second] = [await scripted([]), await scripted([event('two', 'p2')])]
  await using closing = await openTestServer(first.cluster)
  await using staying = await openTestServer(second.cluster)
  await using client = new FlotillaClient({ address: [closing.url, staying.url] })
  const closed = until('the feed is asked for', () => first.asked.length).then(() => closing[Symbol.asyncDispose]())
  for await (const change of client.changes()) if (change.kind === 'place') break
  await closed
  assert.equal(second.asked.length, 1)
})
