/** `POST /add` in front of a Kubo that says what a test wants: what becomes a pin, what the client hears, and what is left of a failure. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClusterError } from '../../../src/errors.ts'
import { archiveOf } from '../../support/archives.ts'
import { testCid } from '../../support/cids.ts'
import { type Scripted, ScriptedKubo, says } from '../../support/ipfs-proxy.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const [a, b, c] = [testCid(1), testCid(2), testCid(3)]

function form(content: string | Buffer<ArrayBuffer> = 'x', name = 'x'): FormData {
  const data = new FormData()
  data.append('file', new Blob([content]), name)
  return data
}

async function open(
  scripts: Readonly<Record<string, Scripted>>,
  { pinTimeoutMs = 120_000, peers = 1, ...settings }: Parameters<typeof openTestServer>[1] & { pinTimeoutMs?: number; peers?: 1 | 2 } = {}
) {
  await using opened = new AsyncDisposableStack()
  const cluster = await testCluster({ peers })
  const kubo = opened.use(await ScriptedKubo.start(scripts))
  const server = opened.use(await openTestServer(cluster, { kubo: { node: kubo.api, authorization: null, pinTimeoutMs }, ...settings }))
  const owned = opened.move()
  const add = (query = '', body: FormData | string = form(), headers: Record<string, string> = {}) =>
    fetch(`${server.url}/add?${query}`, { method: 'POST', body, headers })
  return { cluster, kubo, server, add, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

const messageOf = async (answer: Response) => ((await answer.json()) as { message: string }).message
const lines = (text: string) =>
  text
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))

/** As Kubo, which reads the whole upload first. */
const reads =
  (...values: readonly unknown[]): Scripted =>
  async (request, response, query) => {
    for await (const _ of request);
    await says(...values)(request, response, query)
  }

test('a folder becomes one pin with the options of the call, and its line comes last', async () => {
  const received = [
    { Name: 'dir/x', Bytes: 1 },
    { Name: 'dir/x', Hash: a, Size: '9' },
    { Name: 'dir', Hash: b, Size: '60' }
  ]
  await using world = await open({ add: reads(...received) })
  const answer = await world.add('name=n&replication-min=1&replication-max=2&meta-k=v&progress=true')
  assert.deepEqual([answer.status, answer.headers.get('x-chunked-output')], [200, '1'])
  const [first, second, root, ...more] = lines(await answer.text())
  assert.deepEqual([first, second, more], [{ name: 'dir/x', cid: null, bytes: 1 }, { name: 'dir/x', cid: a, size: 9 }, []])
  const [pin, ...others] = (await world.cluster.pinset()).values()
  assert.deepEqual(root, { name: 'dir', cid: b, size: 60, allocations: pin?.allocations })
  assert.deepEqual([pin?.cid, pin?.name, pin?.metadata, pin?.replicationMax, others], [b, 'n', { k: 'v' }, 2, []])
})

test('by HTTP/1.0, as from nginx, the answer begins only when the body has arrived', async () => {
  const stored = Promise.withResolvers<void>()
  await using world = await open({
    async add(request, response) {
      response.write(`${JSON.stringify({ Name: 'dir/x', Hash: a })}\n`, () => stored.resolve())
      for await (const _ of request);
      response.end(`${JSON.stringify({ Name: 'dir', Hash: b })}\n`)
    }
  })
  const body = '--b\r\nContent-Disposition: form-data; name="file"; filename="dir/x"\r\n\r\nx\r\n--b--\r\n'
  const socket = connect(Number(new URL(world.server.url).port), '127.0.0.1')
  let answer = ''
  socket.on('data', chunk => (answer += chunk))
  const head = `POST /add HTTP/1.0\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: ${body.length}\r\n\r\n`
  socket.write(`${head}${body.slice(0, -4)}`)
  await stored.promise
  await sleep(100)
  const early = answer
  socket.write(body.slice(-4))
  await once(socket, 'close')
  assert.equal(early, '')
  assert.match(answer, new RegExp(`^HTTP/1.1 200 .*${a}.*${b}`, 's'))
})

test('without stream-channels the answer is one array', async () => {
  await using world = await open({ add: reads({ Name: 'x', Hash: a, Size: '1' }, { Name: '', Hash: b, Size: '2' }) })
  const answer = await world.add('stream-channels=false&wrap-with-directory=true')
  assert.deepEqual(await answer.json(), [
    { name: 'x', cid: a, size: 1 },
    { name: '', cid: b, size: 2 }
  ])
  assert.deepEqual([...(await world.cluster.pinset()).keys()], [b])
})

test('an archive has one line for the root in its header, pinned or not', async () => {
  const stats = { Stats: { BlockCount: 2, BlockBytesCount: 70 } }
  await using world = await open({
    'dag/import': reads(stats),
    'files/stat': says({ Size: 50 })
  })
  const line = { name: 'x.car', cid: a, bytes: 70, size: 50 }
  const pinned = await world.add('format=car', form(archiveOf(a), 'x.car'))
  assert.deepEqual(lines(await pinned.text()), [line])
  assert.deepEqual([...(await world.cluster.pinset()).keys()], [a])
  await world.cluster.unpin(a)
  for (const content of [archiveOf(a), secondVersion(archiveOf(a))]) {
    assert.deepEqual(lines(await (await world.add('format=car&no-pin=true', form(content, 'x.car'))).text()), [line])
  }
  assert.equal((await world.cluster.pinset()).size, 0)
})

test('an archive whose root is not stored, and a file that is none, are reported and leave nothing', async () => {
  const stat: Scripted = (request, response, query) => (query.get('arg') === b ? lacks(b) : says({}))(request, response, query)
  await using world = await open({ 'dag/import': reads(), 'block/stat': stat })
  const partial = await world.add('format=car', form(archiveOf(a, b)))
  assert.deepEqual(
    [partial.status, await messageOf(partial)],
    [502, `the root ${b} of the archive cannot be pinned: ipld: could not find ${b}`]
  )
  assert.equal((await world.cluster.pinset()).size, 0)
  await using other = await open({ 'dag/import': fails('unexpected EOF') })
  const text = await other.add('format=car', form('hello'))
  assert.deepEqual([text.status, await messageOf(text)], [400, 'the file cannot be read as a CAR file: unexpected EOF'])
})

test('an upload to a Kubo that has frozen ends with an error, and one to a busy Kubo goes on', async () => {
  let isFrozen = false
  let asked = 0
  const busy: Scripted = async (request, response, query) => {
    for await (const _ of request);
    await until('Kubo was asked three times', () => asked >= 3)
    if (!isFrozen) await says({ Name: 'x', Hash: a, Size: '1' })(request, response, query)
  }
  const version: Scripted = (_request, response) => {
    asked++
    if (!isFrozen) response.writeHead(403).end('Access Denied')
  }
  await using world = await open({ add: busy, version }, { pinTimeoutMs: 1_000 })
  assert.equal((await world.add()).status, 200)
  isFrozen = true
  const answer = await world.add()
  assert.deepEqual(
    [answer.status, /has stopped answering/.test(await messageOf(answer)), (await world.cluster.pinset()).size],
    [502, true, 1]
  )
})

test('two files of one name in one folder get an error that says so', async () => {
  await using world = await open({ add: fails('directory already has entry by that name') })
  const answer = await world.add()
  assert.deepEqual([answer.status, /two files in one folder/.test(await messageOf(answer))], [400, true])
})

test('an archive that lacks a block is answered with the block, once nobody has had it for the time of a pin', async () => {
  await using world = await open({ 'dag/import': reads(), 'dag/stat': lacks(b) })
  world.cluster.pin = () => Promise.reject(new ClusterError({ code: 'timeout' }, 'no block arrived for 120 s'))
  const answer = await world.add('format=car', form(archiveOf(a), 'x.car'))
  assert.equal(answer.status, 502)
  assert.match(await messageOf(answer), new RegExp(`lacks block ${b}.*no-pin=true`))
})

test('Kubo is not asked to pin an upload, so a manual pin outlasts a refusal, and an unpin', async () => {
  const asked: unknown[] = []
  const stores: Scripted = (request, response, query) => {
    asked.push(query.get('pin') ?? query.get('pin-roots'))
    return reads({ Name: 'x', Hash: a })(request, response, query)
  }
  await using world = await open({ add: stores, 'dag/import': stores })
  const { pins } = world.cluster.member(0).kubo
  pins.set(a, { mode: 'recursive', name: 'mine' })
  assert.equal((await world.add('replication-min=2&replication-max=2')).status, 409)
  assert.equal((await world.add('format=car&name=theirs', form(archiveOf(a)))).status, 200)
  await world.cluster.unpin(a)
  await world.cluster.uploads.awaitUnpins({})
  assert.deepEqual([asked, [...pins]], [['false', 'false'], [[a, { mode: 'recursive', name: 'mine' }]]])
})

test('an upload whose block a collection of Kubo has taken fails without waiting for the block, and leaves no pin', async () => {
  await using world = await open({ add: reads({ Name: 'x', Hash: a }), 'dag/stat': lacks(b) })
  const { kubo } = world.cluster.member(0)
  kubo.lost.set(a, b)
  kubo.faults.set('pin/add', { type: 'stuck', nodes: 1 })
  assert.match(await messageOf(await world.add()), new RegExp(`^Kubo has lost block ${b} .*: send it again$`))
  assert.deepEqual([kubo.count('pin/add'), kubo.pins.size, (await world.cluster.pinset()).size], [1, 0, 0])
})

test('an upload succeeds if its pin is removed while it waits for the copies', async () => {
  await using world = await open({ add: reads({ Name: 'x', Hash: a }) }, { peers: 2 })
  world.cluster.kubos[1]?.faults.set(`pin/add ${a}`, { type: 'stuck' })
  const answer = world.add()
  await until('the pin is agreed', async () => (await world.cluster.pinset()).has(a))
  await world.cluster.unpin(a)
  assert.deepEqual(lines(await (await answer).text()), [{ name: 'x', cid: a }])
})

test('when the cluster refuses one of several roots, the others are taken back, and what was pinned before stays', async () => {
  await using world = await open({ add: reads(...[a, b, c].map(Hash => ({ Name: Hash, Hash, Size: '1' }))) })
  await world.cluster.pin(a, { name: 'before' })
  const pin = world.cluster.pin.bind(world.cluster)
  world.cluster.pin = async (target, options) => {
    if (target === c) throw new ClusterError({ code: 'refused' }, 'not this one')
    return pin(target, options)
  }
  const answer = await world.add()
  assert.deepEqual([answer.status, await messageOf(answer)], [409, 'not this one'])
  assert.deepEqual([...(await world.cluster.pinset()).keys()], [a])
})

test('a failure behind the first line breaks the response, unless the client reads trailers, and nothing is pinned', async () => {
  await using world = await open({
    add: async (request, response) => {
      for await (const _ of request);
      response.writeHead(200, { Trailer: 'X-Stream-Error' })
      response.write(`${JSON.stringify({ Name: 'dir/x', Hash: a, Size: '1' })}\n`)
      response.addTrailers({ 'X-Stream-Error': 'no space left on device' })
      response.end()
    }
  })
  for (const header of ['TE: trailers', 'User-Agent: Go-http-client/1.1']) {
    const { text, trailer } = await rawAdd(world.server.url, 'file', `${header}\r\n`)
    assert.match(text, new RegExp(`"cid":"${a}"`))
    assert.match(trailer, /x-stream-error: no space left on device/i)
  }
  assert.deepEqual(lines(await untilBroken(await world.add())).at(-1), { code: 502, message: 'no space left on device' })
  assert.equal((await world.cluster.pinset()).size, 0)
})

/** The text of a response that has to break off. */
async function untilBroken({ body }: Response): Promise<string> {
  let text = ''
  await assert.rejects(async () => {
    for await (const bytes of body ?? []) text += Buffer.from(bytes)
  }, /terminated/)
  return text
}

// Evidence for: An upload survives the loss of any one machine
test('a root is answered once a second Kubo has it, and heartbeats or progress keep the connection open until then', async () => {
  await using world = await open({ add: reads({ Name: 'x', Hash: a, Size: '9' }) }, { peers: 2, pinTimeoutMs: 100 })
  const copied = Promise.withResolvers<void>()
  world.cluster.kubos[1]?.faults.set(`pin/add ${a}`, { type: 'slow', until: copied.promise })
  const root = { name: 'x', cid: a, size: 9 }
  assert.deepEqual(lines(await (await world.add('wait=committed')).text()), [root])
  // Each response begins with its first heartbeat or progress.
  const answers = await Promise.all(['', 'stream-channels=false', 'copy-progress=true'].map(query => world.add(query)))
  copied.resolve()
  const [stream = '', list = '', progress = ''] = await Promise.all(answers.map(answer => answer.text()))
  assert.match(stream, /^ +\{[^\n]*\n$/)
  assert.deepEqual([JSON.parse(stream), JSON.parse(list)], [root, [root]])
  const [first, ...later] = lines(progress)
  assert.deepEqual([first.cid, first.copies.wanted, first.copies.done, later.at(-1)], [null, 2, false, root])
})

test('an upload whose second copy fails leaves the pins as they were, but a client that stops waiting leaves its pin', async () => {
  const stored = [a, b].map(Hash => ({ Name: Hash, Hash, Size: '9' }))
  await using world = await open({ add: reads(...stored) }, { peers: 2, pinTimeoutMs: 100 })
  const { cluster } = world
  const faults = cluster.kubos[1]?.faults ?? assert.fail()
  await cluster.pin(a, { name: 'earlier' })
  faults.set(`pin/add ${b}`, { type: 'error', message: 'block was not found' })
  const body = form()
  body.append('file', new Blob(['y']), 'y')
  const failed = await world.add('name=later', body)
  assert.equal(failed.status, 502)
  assert.match(await messageOf(failed), /block was not found/)
  const names = async () => [...(await cluster.pinset()).values()].map(({ name }) => name)
  assert.deepEqual(await names(), ['earlier'])

  const copied = Promise.withResolvers<void>()
  faults.set(`pin/add ${b}`, { type: 'slow', until: copied.promise })
  await (await world.add('name=later', body)).body?.cancel()
  await sleep(1_000)
  copied.resolve()
  assert.deepEqual(await names(), ['later', 'later'])
})

test('a client that leaves half-way ends the call to Kubo, and nothing is pinned', async () => {
  let isReading = false
  let hasEnded = false
  await using world = await open({
    add: async request => {
      request.on('data', () => {
        isReading = true
      })
      request.on('close', () => {
        hasEnded = !request.complete
      })
    }
  })
  const { hostname, port } = new URL(world.server.url)
  const socket = connect(Number(port), hostname)
  socket.write(`${head}Content-Length: 1000000\r\n\r\n${part}half`)
  await until('Kubo to read', async () => isReading)
  socket.destroy()
  await until('the end of the call', async () => hasEnded)
  assert.equal((await world.cluster.pinset()).size, 0)
})

test('a client that leaves when all is sent ends the call to Kubo, and nothing is pinned', async () => {
  const state = { isRead: false, hasEnded: false }
  await using world = await open({
    async add(request, response) {
      for await (const _ of request);
      response.on('close', () => (state.hasEnded = true))
      state.isRead = true
    }
  })
  const client = new AbortController()
  const left = fetch(`${world.server.url}/add`, { method: 'POST', body: form(), signal: client.signal })
  await until('Kubo to have everything', () => state.isRead)
  client.abort()
  await assert.rejects(left)
  await until('the end of the call', () => state.hasEnded)
  assert.equal((await world.cluster.pinset()).size, 0)
})

test('an unreachable Kubo, a body that is no form, and a form without a file are one sentence each', async () => {
  await using world = await open({ add: fails('expected a file argument') })
  const message = async (answer: Response) => [answer.status, await messageOf(answer)] as const
  assert.deepEqual(await message(await world.add('', 'x')), [
    400,
    "request Content-Type isn't multipart/form-data: expected a form with the files to add"
  ])
  const type = { 'content-type': 'multipart/form-data; boundary=x' }
  assert.deepEqual(await message(await world.add('', '--x--\r\n', type)), [
    400,
    'the form cannot be read, or has no file: expected a file argument'
  ])
  await world.kubo[Symbol.asyncDispose]()
  const [status, text] = await message(await world.add())
  assert.equal(status, 502)
  assert.match(text, /^the Kubo of this peer does not answer \(E[A-Z]+\): \D+$/, 'a customer must not learn its address')
  assert.equal((await world.cluster.pinset()).size, 0)
})

test('Kubo is shown the secret of this peer, and nothing of the client', async () => {
  let shown: unknown
  await using kubo = await ScriptedKubo.start({
    add: async (request, response, query) => {
      const { authorization, cookie, 'content-type': type } = request.headers
      shown = { authorization, cookie, type: type?.split(';')[0] }
      await reads({ Name: 'x', Hash: a, Size: '1' })(request, response, query)
    }
  })
  await using server = await openTestServer(await testCluster(), {
    kubo: { node: kubo.api, authorization: 'Bearer ours', pinTimeoutMs: 120_000 }
  })
  const headers = { authorization: 'Bearer theirs', cookie: 'a=b' }
  assert.equal((await fetch(`${server.url}/add`, { method: 'POST', body: form(), headers })).status, 200)
  assert.deepEqual(shown, { authorization: 'Bearer ours', cookie: undefined, type: 'multipart/form-data' })
})

test('a server that closes ends uploads under way', async () => {
  let isReading = false
  await using world = await open(
    {
      add: async request => {
        isReading = true
        request.resume()
      }
    },
    { closeTimeoutMs: 50 }
  )
  const cut = assert.rejects(world.add())
  await until('Kubo to read', async () => isReading)
  await world.server[Symbol.asyncDispose]()
  await cut
  assert.equal((await world.cluster.pinset()).size, 0)
})

test('an unauthorized client is refused before Kubo hears of it', async () => {
  await using world = await open({ add: says({ Name: 'x', Hash: a, Size: '1' }) }, { basicAuth: { user: 'secret' } })
  assert.equal((await world.add()).status, 401)
  const authorization = `Basic ${Buffer.from('user:secret').toString('base64')}`
  assert.equal((await world.add('', form(), { authorization, origin: 'http://elsewhere.example' })).status, 403)
  assert.deepEqual(world.kubo.calls, [])
  assert.equal((await world.add('', form(), { authorization })).status, 200)
})

const fails =
  (Message: string): Scripted =>
  async (request, response) => {
    for await (const _ of request);
    response.writeHead(500, { 'content-type': 'application/json' }).end(JSON.stringify({ Message, Code: 0, Type: 'error' }))
  }

const lacks = (block: string): Scripted => fails(`block was not found locally (offline): ipld: could not find ${block}`)

const head = 'POST /add HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: multipart/form-data; boundary=b\r\n'
const part = '--b\r\nContent-Disposition: form-data; name="file"; filename="x"\r\n\r\n'

/** `fetch` knows no trailers. */
async function rawAdd(url: string, content: string, headers = ''): Promise<{ readonly text: string; readonly trailer: string }> {
  const { hostname, port } = new URL(url)
  const body = `${part}${content}\r\n--b--\r\n`
  const socket = connect(Number(port), hostname)
  socket.write(`${head}${headers}Content-Length: ${body.length}\r\n\r\n${body}`)
  const text = Buffer.concat(await socket.toArray()).toString()
  return { text, trailer: text.slice(text.lastIndexOf('\r\n0\r\n')) }
}

function secondVersion(first: Buffer): Buffer<ArrayBuffer> {
  const header = Buffer.alloc(40)
  header.writeBigUInt64LE(51n, 16)
  header.writeBigUInt64LE(BigInt(first.length), 24)
  return Buffer.concat([Buffer.from('0aa16776657273696f6e02', 'hex'), header, first])
}
