/** The typed client against the real REST server, with a cluster in memory behind it, and against what else may answer. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, type Fault, isFault } from '../../../src/errors.ts'
import type { IpfsPath } from '../../../src/types.ts'
import { certificates } from '../../support/certificates.ts'
import { testCid } from '../../support/cids.ts'
import { clusterApiSuite, sharedSubject } from '../../support/cluster-api-suite.ts'
import { findNginx, Nginx } from '../../support/nginx.ts'
import { failingStream, failListsLate, rejecting, watchFollows } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer, type TestServer } from '../../support/rest.ts'
import { collect } from '../../support/stream.ts'
import { startCluster, type TestCluster, type TestClusterOptions, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const cid = testCid(1)
const nginx = findNginx()
let seed = 100

clusterApiSuite(
  'the typed client over HTTP',
  sharedSubject(async () => {
    const opened = new AsyncDisposableStack()
    const server = opened.use(await openTestServer(opened.use(await startCluster({ peers: 2 }))))
    const api = opened.use(new FlotillaClient({ address: server.url }))
    return { api, nextCid: async () => testCid(seed++), [Symbol.asyncDispose]: () => opened.disposeAsync() }
  })
)

const faults: readonly Fault[] = [
  { code: 'invalid' },
  { code: 'refused' },
  { code: 'not_pinned', cid },
  { code: 'not_enough_peers', wanted: 3, available: 2 },
  { code: 'no_leader', voters: 3, reached: 1 },
  { code: 'outcome_unknown' },
  { code: 'conflict' },
  { code: 'overloaded', retryAfterMs: 1_500 },
  { code: 'not_ready' },
  { code: 'kubo_unreachable' },
  { code: 'kubo_error', status: 500, kuboCode: 1 },
  { code: 'pin_failed', peers: [peerIds[0]] },
  { code: 'peer_unreachable', peer: peerIds[1] },
  { code: 'wrong_cluster' },
  { code: 'not_a_member' },
  { code: 'unauthorized' },
  { code: 'timeout' },
  { code: 'cannot_start' },
  { code: 'storage_failed' }
]

test('the timeout for repositories is sent with the request', async () => {
  await using subject = await open()
  let limitMs: number | undefined
  const sizes = subject.cluster.repositories.bind(subject.cluster)
  subject.cluster.repositories = options => {
    limitMs = options?.limitMs
    return sizes(options)
  }
  await collect(subject.client.repositories({ limitMs: 7_000 }))
  assert.equal(limitMs, 7_000)
  await collect(subject.client.repositories())
  assert.equal(limitMs, undefined)
})

test('every fault of a peer is thrown by the client as it was', async () => {
  await using subject = await open()
  for (const fault of faults) {
    const error = new ClusterError(fault, `because of ${fault.code}`)
    subject.cluster.pin = rejecting(error)
    subject.cluster.allocations = failingStream(error)
    await assert.rejects(subject.client.pin(cid), { name: 'ClusterError', fault, message: `because of ${fault.code}` })
    await assert.rejects(collect(subject.client.allocations()), { fault })
  }
})

test('a stream that fails late gives its items, then the fault, in any script', async () => {
  await using subject = await open()
  await subject.client.pin(cid)
  using _failing = failListsLate(subject.cluster, new ClusterError({ code: 'kubo_unreachable' }, 'Kubo schläft 💤\nsince noon'))
  const seen: string[] = []
  await assert.rejects(
    async () => {
      for await (const pin of subject.client.allocations()) seen.push(pin.cid)
    },
    { fault: { code: 'kubo_unreachable' }, message: 'Kubo schläft 💤 since noon' }
  )
  assert.deepEqual(seen, [cid])
})

test('leaving a stream early ends it at the peer too', async () => {
  await using subject = await open()
  const follows = watchFollows(subject.cluster)
  subject.cluster.hold(cid)
  await subject.client.pin(cid)
  for await (const progress of subject.client.follow(cid)) {
    assert.equal(progress.done, false)
    break
  }
  await until('the stream is closed', () => follows.open === 0)
})

test('aborting a stream rejects with the reason and ends it at the peer', async () => {
  await using subject = await open()
  const follows = watchFollows(subject.cluster)
  subject.cluster.hold(cid)
  await subject.client.pin(cid)
  const stop = new AbortController()
  const reason = new Error('enough')
  await assert.rejects(
    async () => {
      for await (const _ of subject.client.follow(cid, { signal: stop.signal })) stop.abort(reason)
    },
    error => error === reason
  )
  await until('the stream is closed', () => follows.open === 0)
})

test('follow reports the progress of a pin until it is done', async () => {
  await using subject = await open()
  subject.cluster.hold(cid)
  await subject.client.pin(cid)
  const seen: boolean[] = []
  for await (const { done } of subject.client.follow(cid)) {
    seen.push(done)
    subject.cluster.release(cid)
  }
  assert.deepEqual([seen[0], seen.indexOf(true)], [false, seen.length - 1])
})

test('paths are escaped segment by segment and resolved once', async () => {
  await using subject = await open()
  subject.cluster.link('/ipns/example/a b?c#d%/ü', cid)
  subject.cluster.member(0).kubo.faults.set('resolve', { type: 'error', message: 'no link by that name' })
  assert.equal((await subject.client.pin('/ipns/example/a b?c#d%/ü' as IpfsPath)).cid, cid)
  assert.equal((await subject.client.unpin('/ipns/example/a b?c#d%/ü' as IpfsPath)).cid, cid)
  await assert.rejects(subject.client.pin(`/ipfs/${cid}/missing` as IpfsPath), {
    message: `/ipfs/${cid}/missing leads to no content: no link by that name`
  })
})

test('more CIDs than fit into one request are asked for in several', async () => {
  await using subject = await open()
  const cids = Array.from({ length: 130 }, (_, index) => testCid(index))
  const statuses = await collect(subject.client.statuses({ cids }))
  assert.deepEqual(
    statuses.map(status => status.cid),
    cids
  )
})

test('options that only a program in the process of a peer can give are refused, not left out', async () => {
  await using subject = await open()
  const api: ClusterApi = subject.client
  for (const options of [{ existing: 'renew' as const }, { isUploaded: true }, { version: 3 }])
    await assert.rejects(api.pin(testCid(1), options), error => isFault(error, 'invalid'))
  assert.equal((await collect(subject.client.allocations())).length, 0)
})

test('basic authentication comes from the settings or the URL', async () => {
  await using subject = await open({ basicAuth: { ann: 'sécret:x' } })
  await assert.rejects(subject.client.id(), error => isFault(error, 'unauthorized'))
  await using known = new FlotillaClient({ address: subject.rest.url, basicAuth: 'ann:sécret:x' })
  assert.equal((await known.id()).id, peerIds[0])
  await using inUrl = new FlotillaClient({ address: subject.rest.url.replace('//', '//ann:s%C3%A9cret%3Ax@') })
  assert.equal((await inUrl.id()).id, peerIds[0])
})

test('a Unix socket is an address like any other', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-'))
  try {
    const address = `/unix${folder}/rest.sock`
    await using _door = await openTestServer(await testCluster(), { listen: [address] })
    await using client = new FlotillaClient({ address })
    assert.equal((await client.id()).id, peerIds[0])
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('if nothing listens, the error asks whether the daemon runs', async () => {
  const { port } = await freePort()
  await using client = new FlotillaClient({ address: `/ip4/127.0.0.1/tcp/${port}` })
  await assert.rejects(client.id(), {
    fault: { code: 'peer_unreachable', peer: null },
    message: `nothing answers at http://127.0.0.1:${port}: is the daemon running?`
  })
})

test('a certificate that is not trusted fails a read and a write alike, and the error says how to trust it', async () => {
  await using server = createHttpsServer(certificates.first, (_request, response) => response.end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await using client = new FlotillaClient({ address: `https://127.0.0.1:${(server.address() as AddressInfo).port}` })
  const expected = { fault: { code: 'peer_unreachable', peer: null }, message: /is not trusted.*NODE_EXTRA_CA_CERTS/ }
  await assert.rejects(client.id(), expected)
  await assert.rejects(client.pin(cid), expected)
  server.setSecureContext(certificates.expired)
  await assert.rejects(client.pin(cid), { ...expected, message: /is not valid: certificate has expired/ })
})

// Evidence for: A pin or unpin can be repeated; RS3
test('a connection that breaks before the answer leaves a write unknown, a read failed', async () => {
  await using server = await serve(request => request.socket.destroy())
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(client.pin(cid), error => isFault(error, 'outcome_unknown'))
  await assert.rejects(client.id(), error => isFault(error, 'peer_unreachable'))
})

test('a stream that is cut in the middle is a failure, not an end', async () => {
  await using server = await serve((_request, response) => {
    response.writeHead(200, { 'Content-Type': 'application/json' })
    response.write(`{"cid":"${cid}"}\n`, () => response.socket?.destroy())
  })
  await using client = new FlotillaClient({ address: server.url })
  const seen: string[] = []
  await assert.rejects(
    async () => {
      for await (const pin of client.allocations()) seen.push(pin.cid)
    },
    error => isFault(error, 'peer_unreachable')
  )
  assert.deepEqual(seen, [cid])
})

test('a list whose trailers were lost is refused, unless its last item marks its end', async () => {
  const items: Readonly<Record<string, object>> = {
    '/allocations': { cid },
    '/pins/recover': { cid, peer_map: {} },
    [`/pins/${cid}/progress`]: { nodes: 1, bytes: 1, pinned: 1, wanted: 1, done: true }
  }
  // As through nginx: the trailer is announced and never comes.
  await using server = await serve((request, response) => {
    response.writeHead(200, { Trailer: 'X-Stream-Error' }).end(`${JSON.stringify(items[request.url ?? ''])}\n`)
  })
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(
    collect(client.allocations()),
    error => isFault(error, 'peer_unreachable') && /may be incomplete/.test(error.message)
  )
  await assert.rejects(collect(client.recoverAll()), error => isFault(error, 'outcome_unknown'))
  assert.equal((await collect(client.follow(cid))).length, 1)
})

test('through nginx a complete list is accepted, and a late failure is reported', { skip: !nginx && 'nginx is not installed' }, async t => {
  await using subject = await open()
  await subject.client.pin(cid)
  const port = Number(new URL(subject.rest.url).port)
  for (const version of ['1.0', '1.1']) {
    await t.test(`by HTTP/${version}`, async () => {
      await using proxy = await Nginx.start(nginx ?? '', [port], `proxy_http_version ${version};`)
      await using client = new FlotillaClient({ address: `/unix${proxy.socketOf(port)}` })
      assert.deepEqual(
        (await collect(client.allocations())).map(pin => pin.cid),
        [cid]
      )
      assert.equal((await collect((await client.exportState()).pins)).length, 1)
      using _failing = failListsLate(subject.cluster, new ClusterError({ code: 'kubo_unreachable' }, 'Kubo schläft'))
      const failure = { fault: { code: 'kubo_unreachable' }, message: 'Kubo schläft' }
      await assert.rejects(collect(client.allocations()), failure)
      await assert.rejects(collect((await client.exportState()).pins), failure)
    })
  }
})

test('nginx hands on each line as it comes', { skip: !nginx && 'nginx is not installed' }, async () => {
  await using subject = await open()
  const port = Number(new URL(subject.rest.url).port)
  await using proxy = await Nginx.start(nginx ?? '', [port])
  await using client = new FlotillaClient({ address: `/unix${proxy.socketOf(port)}` })
  subject.cluster.hold(cid)
  await client.pin(cid)
  const steps = client.follow(cid)[Symbol.asyncIterator]()
  assert.equal((await steps.next()).value?.done, false)
  subject.cluster.release(cid)
  assert.equal((await collect({ [Symbol.asyncIterator]: () => steps })).at(-1)?.done, true)
})

test('a line that does not end is not taken for ever', async () => {
  await using server = await serve((_request, response) => {
    response.writeHead(200)
    const more = (error?: Error | null) => {
      if (!error) response.write('x'.repeat(1 << 20), more)
    }
    more()
  })
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(
    collect(client.allocations()),
    error => isFault(error, 'peer_unreachable') && /line 1 is longer than 16 MiB/.test(error.message)
  )
})

test('the address of something else is recognised', async () => {
  await using server = await serve((request, response) => {
    response.writeHead(request.url === '/id' ? 404 : 200).end('<html>hello</html>')
  })
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(client.id(), { message: /answers 404, but not as a cluster peer does/ })
  await assert.rejects(client.version(), { message: /does not answer as a cluster peer does/ })
})

test('a route that ipfs-cluster lacks is distinguished from a missing pin', async () => {
  await using server = await serve((_request, response) => {
    response.writeHead(404, { 'content-type': 'application/json' }).end('{"code":404,"message":"not found"}')
  })
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(Array.fromAsync(client.follow(testCid(1))), error => isFault(error, 'older_peers'))
  await assert.rejects(client.allocation(testCid(1)), error => isFault(error, 'not_pinned'))
  await assert.rejects(client.overview(), {
    code: 'older_peers',
    message: /does not know this call: upgrade it, or check whether ipfs-cluster/
  })
})

test('an empty owner is refused, because it would select all pins', async () => {
  await using client = new FlotillaClient({ address: 'http://127.0.0.1:1' })
  await assert.rejects(collect(client.allocations({ owner: '' })), /the owner is empty/)
  await assert.rejects(client.findPins({ owner: '' }), /the owner is empty/)
})

test('errors of a Go peer are recognised by their status; several trailer values are all reported', async () => {
  await using server = await serve((request, response) => {
    if (request.url?.startsWith('/allocations/')) {
      response.writeHead(404).end('{"code":404,"message":"pin is not part of the pinset"}\n')
      return
    }
    response.writeHead(200, { Trailer: 'X-Stream-Error' })
    response.write(`{"cid":"${cid}"}\n`)
    response.addTrailers([
      ['X-Stream-Error', ''],
      ['X-Stream-Error', 'one'],
      ['X-Stream-Error', 'two']
    ])
    response.end()
  })
  await using client = new FlotillaClient({ address: server.url })
  await assert.rejects(client.allocation(cid), { fault: { code: 'not_pinned', cid }, message: 'pin is not part of the pinset' })
  await assert.rejects(collect(client.allocations()), { fault: { code: 'refused' }, message: 'one; two' })
})

test('what is no address is refused without repeating a password', () => {
  for (const address of ['localhost:9094', '/ip4/127.0.0.1/udp/9094', '/ip4/127.0.0.1/tcp/99999', 'http://u:secret@h/api?x=1', '']) {
    assert.throws(
      () => new FlotillaClient({ address }),
      error => isFault(error, 'invalid'),
      address
    )
  }
  assert.throws(
    () => new FlotillaClient({ address: 'http://ann:hunter2@:x' }),
    error => !String(error).includes('hunter2')
  )
})

async function open(
  settings: Parameters<typeof openTestServer>[1] = {},
  options?: TestClusterOptions
): Promise<AsyncDisposable & { cluster: TestCluster; client: FlotillaClient; rest: TestServer }> {
  const cluster = await testCluster(options)
  const rest = await openTestServer(cluster, settings)
  const client = new FlotillaClient({ address: rest.addresses[0] ?? '' })
  return {
    cluster,
    client,
    rest,
    async [Symbol.asyncDispose]() {
      await client[Symbol.asyncDispose]()
      await rest[Symbol.asyncDispose]()
    }
  }
}

test('an upload whose connection breaks fails with a fault, and one whose source fails with that error', async () => {
  await using server = await serve(request => void request.once('data', () => request.socket.resetAndDestroy()))
  await using client = new FlotillaClient({ address: server.url })
  const type = 'multipart/form-data; boundary=b'
  const endless = async function* () {
    for (;;) yield Buffer.alloc(1 << 20)
  }
  await assert.rejects(collect(client.add(endless(), { type })), error => isFault(error, 'outcome_unknown'))
  const unreadable = { [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Error('unreadable')) }) }
  await assert.rejects(collect(client.add(unreadable, { type })), /unreadable/)
})

async function serve(listener: RequestListener): Promise<AsyncDisposable & { url: string }> {
  const server = createServer(listener)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async [Symbol.asyncDispose]() {
      server.closeAllConnections()
      await new Promise(resolve => server.close(resolve))
    }
  }
}

async function freePort(): Promise<{ port: number }> {
  const server = createServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await new Promise(resolve => server.close(resolve))
  return { port }
}
