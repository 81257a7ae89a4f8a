/** The REST server as any HTTP client sees it: bytes, statuses and headers of ipfs-cluster's contract. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import { connect } from 'node:net'
import { mock, suite, test } from 'node:test'
import { defaultCors } from '../../../proxy/http/cors.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { exportLine } from '../../../src/pin-files/lines.ts'
import { testCid } from '../../support/cids.ts'
import { changeOverview, failingLate, failingStream, rejecting, watchFollows } from '../../support/overrides.ts'
import { kuboIds, peerIds } from '../../support/peer-ids.ts'
import { examplePin } from '../../support/pins.ts'
import { openTestServer, type TestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const cid = testCid(1)

/** After half a second an import reports progress, which sends status 200. This one reports only its end, however slow the machine is. */
async function clusterWithoutProgress() {
  const cluster = await testCluster()
  const { importPins } = cluster
  cluster.importPins = async function* (...call) {
    for await (const progress of importPins(...call)) if (progress.done) yield progress
  }
  return cluster
}

suite('documents', () => {
  test('are one line of JSON without a character set, and carry the id of the request', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    const answer = await fetch(`${server.url}/pins/${cid}?name=a%26b&meta-k=v`, { method: 'POST', headers: { 'x-request-id': 'mine-1' } })
    const text = await answer.text()
    assert.equal(answer.status, 200)
    assert.equal(answer.headers.get('content-type'), 'application/json')
    assert.equal(answer.headers.get('x-request-id'), 'mine-1')
    assert.ok(text.endsWith('\n') && !text.slice(0, -1).includes('\n'))
    const { name, metadata, cid: pinned } = JSON.parse(text)
    assert.deepEqual({ name, metadata, pinned }, { name: 'a&b', metadata: { k: 'v' }, pinned: cid })
    assert.deepEqual((await cluster.pinset()).get(cid)?.metadata, { k: 'v' })
  })

  // Evidence for: RS46
  test('a read is as fresh as the query or the header asks, and another value is refused', async () => {
    const cluster = await testCluster()
    const reads = (['allocation', 'status', 'allocations', 'statuses'] as const).map(name => mock.method(cluster, name))
    const isFresh = (options: unknown) => Object(options).consistency === 'linearizable'
    const freshReads = () => reads.flatMap(({ mock }) => mock.calls.filter(call => isFresh(call.arguments.at(-1)))).length
    await using server = await openTestServer(cluster)
    await fetch(`${server.url}/pins/${cid}`, { method: 'POST' })
    for (const path of [`/allocations/${cid}`, `/pins/${cid}`, '/allocations', '/pins']) {
      const before = freshReads()
      const ask = async (query: string, headers: Record<string, string> = {}) => {
        const answer = await fetch(`${server.url}${path}${query}`, { headers })
        await answer.text()
        return answer.status
      }
      assert.deepEqual([await ask(''), await ask('?consistency=local'), freshReads() - before], [200, 200, 0], path)
      assert.deepEqual([await ask('?consistency=linearizable'), freshReads() - before], [200, 1], path)
      assert.deepEqual([await ask('', { 'x-flotilla-consistency': 'linearizable' }), freshReads() - before], [200, 2], path)
      assert.deepEqual([await ask('?consistency=fresh'), freshReads() - before], [400, 2], path)
    }
  })

  test('a list of statuses says how old its oldest records are, and one CID does not', async () => {
    const cluster = await testCluster({ peers: 2 })
    changeOverview(cluster, {}, [{ recordsAgeMs: 12_000 }, { recordsAgeMs: 41_200 }])
    await using server = await openTestServer(cluster)
    await fetch(`${server.url}/pins/${cid}`, { method: 'POST' })
    const age = async (path: string) => {
      const answer = await fetch(`${server.url}${path}`)
      await answer.text()
      return answer.headers.get('x-flotilla-records-age')
    }
    assert.deepEqual(
      [await age('/pins'), await age('/pins?local=true'), await age(`/pins/${cid}`), await age(`/pins?cids=${cid}`)],
      ['42', '12', null, null]
    )
  })

  test('a peer is removed, or leaves, by force where that is said, and the client of the API can say it', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    const [first, second, third] = peerIds
    const removed = new Map<string, boolean>()
    cluster.removePeer = async (peer, { force = false } = {}) => void removed.set(peer, force)
    cluster.leave = async ({ force = false } = {}) => void removed.set(first, force)
    const remove = (path: string) => fetch(`${server.url}/peers/${path}`, { method: 'DELETE' })
    assert.equal((await remove(first)).status, 204)
    assert.equal((await remove(`${second}?force=true`)).status, 204)
    await using client = new FlotillaClient({ address: server.url })
    await client.removePeer(third, { force: true })
    assert.deepEqual(
      [...removed],
      [
        [first, false],
        [second, true],
        [third, true]
      ]
    )
    await client.leave()
    assert.equal(removed.get(first), false)
    assert.equal((await remove('self?force=true')).status, 204)
    assert.equal(removed.get(first), true)
    assert.equal((await remove('nobody')).status, 400)
    cluster.removePeer = rejecting(new ClusterError({ code: 'refused' }, 'it may have the only copy of 1 pin'))
    await assert.rejects(client.removePeer(third), error => isFault(error, 'refused'))
  })

  test('an invitation is made for a time and a peer; what cannot be understood is refused, and an older peer is distinguished from a fault', async () => {
    const cluster = await testCluster({ wallMs: () => 1_000 })
    await using server = await openTestServer(cluster)
    const ask = async (query: string) => {
      const answer = await fetch(`${server.url}/invitations${query}`, { method: 'POST' })
      return { status: answer.status, json: (await answer.json()) as Record<string, string> }
    }
    const [, , third] = peerIds
    const { status, json } = await ask(`?for=2h&peer=${third}`)
    assert.deepEqual([status, json.peer, json.created, json.expire_at], [200, third, '1970-01-01T00:00:01Z', '1970-01-01T02:00:01Z'])
    assert.equal(Buffer.from(json.token ?? '', 'base64url').length, 32)
    assert.equal(json.line, undefined, 'the secret of the cluster is sent only on request')
    assert.match((await ask('?line=true')).json.line ?? '', /^flotilla-invitation-2:/)
    assert.match((await ask('?for=soon')).json.message ?? '', /^parameter for invalid: /)
    assert.equal((await ask('?peer=x')).status, 400)
    await using client = new FlotillaClient({ address: server.url })
    cluster.invite = rejecting(new ClusterError({ code: 'older_peers' }, 'upgrade b'))
    await assert.rejects(client.invite(), error => isFault(error, 'older_peers'))
  })

  test('a peer is not added from outside: a member is returned, and for others the error says how to join', async () => {
    await using server = await openTestServer(await testCluster())
    const add = async (body: string) => {
      const answer = await fetch(`${server.url}/peers`, { method: 'POST', body })
      return { status: answer.status, ...((await answer.json()) as { id?: string; message?: string }) }
    }
    const [first] = peerIds
    const member = await add(JSON.stringify({ peer_id: first }))
    assert.deepEqual([member.status, member.id], [200, first])
    const unknown = await add('{"peer_id":"12D3KooWA9D95A8nF9HuAnj1ax5dE8SpB98ok2tVsxqjFyTLsQqd"}')
    assert.equal(unknown.status, 409)
    assert.match(unknown.message ?? '', /is no member, .*"flotilla peers add"/)
    for (const body of ['', '[]', '{"peer_id":"x"}', `{"peer_id":"${'x'.repeat(5_000)}"}`])
      assert.equal((await add(body)).status, 400, body)
  })

  test('a body that nobody asked for is read and forgotten, up to 64 KiB', async () => {
    await using server = await openTestServer(await testCluster())
    for (const contentType of ['application/json', 'application/x-www-form-urlencoded', 'text/plain']) {
      const headers = { 'content-type': contentType }
      assert.equal((await fetch(`${server.url}/pins/${cid}`, { method: 'POST', headers, body: '' })).status, 200, contentType)
      assert.equal((await fetch(`${server.url}/pins/${cid}`, { method: 'POST', headers, body: '{' })).status, 200, contentType)
    }
    const large = await fetch(`${server.url}/pins/${cid}`, { method: 'POST', body: 'x'.repeat(65_537) })
    assert.deepEqual([large.status, (await bodyOf(large)).code], [413, 413])
  })

  test('an import takes a body of any length, and reports its progress', async () => {
    const cluster = await clusterWithoutProgress()
    await using server = await openTestServer(cluster)
    const lines = Array.from({ length: 2_000 }, (_, at) => exportLine({ ...examplePin, cid: testCid(at) }))
    const answer = await fetch(`${server.url}/state/import?existing=keep`, { method: 'POST', body: lines.join('') })
    assert.deepEqual(JSON.parse((await answer.text()).trim().split('\n').at(-1) ?? ''), {
      pins: 2_000,
      added: 2_000,
      replaced: 0,
      unchanged: 0,
      done: true
    })
    const exported = await fetch(`${server.url}/state/export`)
    assert.equal(exported.headers.get('x-flotilla-index'), String((await cluster.overview()).peers[0]?.appliedIndex))
    assert.deepEqual((await exported.text()).match(/.*\n/g)?.toSorted(), lines.toSorted())
    assert.equal((await fetch(`${server.url}/state/import?existing=both`, { method: 'POST', body: '' })).status, 400)
    assert.equal((await fetch(`${server.url}/state/import`)).status, 405)
    const broken = await fetch(`${server.url}/state/import`, { method: 'POST', body: `${lines[0]}oops\n` })
    assert.deepEqual(await bodyOf(broken), { code: 400, message: 'line 2: it is not a JSON document' })
  })

  test('both routes of a pin honour direct mode', async () => {
    await using server = await openTestServer(await testCluster())
    for (const path of [cid, `ipfs/${cid}`]) {
      const pin = await bodyOf(await fetch(`${server.url}/pins/${path}?mode=direct`, { method: 'POST' }))
      assert.deepEqual([pin.mode, pin.max_depth], ['direct', 0])
    }
  })

  test('a CID of any length fits into the path', async () => {
    await using server = await openTestServer(await testCluster())
    const inBase2 = `0${'0'.repeat(300)}`
    const answer = await fetch(`${server.url}/pins/${inBase2}`)
    assert.match((await bodyOf(answer)).message, /is not a CID/)
  })

  test('a wrong option ends the request: nothing is pinned, and one document says why', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    for (const query of ['replication-min=x', 'expire-in=1ms', 'origins=/ip4/1.2.3.4/tcp/1']) {
      const answer = await fetch(`${server.url}/pins/${cid}?${query}`, { method: 'POST' })
      const { code, message } = JSON.parse(await answer.text())
      assert.deepEqual([answer.status, code], [400, 400])
      assert.ok(message.includes(query.split('=')[0]))
    }
    assert.equal((await cluster.pinset()).size, 0)
  })

  test('HEAD is answered as GET, without the body, and without reading a list', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster, { basicAuth: { ann: 'hunter2' } })
    const pin = await cluster.pin(cid)
    let read = 0
    cluster.allocations = async function* () {
      for (; ; read++) yield pin
    }
    const headers = { authorization: `Basic ${btoa('ann:hunter2')}` }
    const ask = async (path: string, method: string) => fetch(`${server.url}${path}`, { method, ...(path !== '/health' && { headers }) })
    for (const path of ['/health', '/id', `/allocations/${cid}`, '/pins', '/nothing']) {
      const [get, head] = [await ask(path, 'GET'), await ask(path, 'HEAD')]
      const length = get.headers.get('content-length')
      assert.deepEqual([head.status, head.headers.get('content-length'), await head.text()], [get.status, length, ''], path)
    }
    assert.equal((await ask('/allocations', 'HEAD')).status, 200)
    assert.equal(read, 0)
    assert.equal((await ask('/add', 'HEAD')).status, 405)
  })

  test('health is 204 without a body', async () => {
    await using server = await openTestServer(await testCluster())
    const answer = await fetch(`${server.url}/health`)
    assert.deepEqual([answer.status, await answer.text()], [204, ''])
  })
})

suite('failures', () => {
  // Evidence for: RS57
  test('each kind has its status, Retry-After where asking again helps', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    const table = [
      [{ code: 'not_ready' }, 503],
      [{ code: 'no_leader', voters: 3, reached: 1 }, 503],
      [{ code: 'not_enough_peers', wanted: 3, available: 1 }, 409],
      [{ code: 'overloaded', retryAfterMs: 1_200 }, 429],
      [{ code: 'outcome_unknown' }, 504],
      [{ code: 'kubo_unreachable' }, 502]
    ] as const
    for (const [fault, status] of table) {
      cluster.allocations = failingStream(new ClusterError(fault, 'because'))
      const answer = await fetch(`${server.url}/allocations`)
      assert.deepEqual([answer.status, await bodyOf(answer)], [status, { code: status, message: 'because' }], fault.code)
      assert.equal(answer.headers.get('retry-after'), status === 429 ? '2' : null)
    }
  })

  test('a bug is logged, and the client gets only the id of the request', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    cluster.id = () => Promise.reject(new TypeError('secret detail'))
    const answer = await fetch(`${server.url}/id`)
    const { message } = await bodyOf(answer)
    assert.equal(answer.status, 500)
    assert.ok(!message.includes('secret detail') && message.includes(answer.headers.get('x-request-id') ?? '?'))
    assert.ok(server.logged.some(line => line.includes('secret detail') && line.includes('"level":50')))
  })

  test('the log has a line for each request at level debug, and otherwise for those that failed by a fault of ours', async () => {
    const cluster = await testCluster()
    const ask = async (server: TestServer, path: string) => {
      const answer = await fetch(`${server.url}${path}`)
      await answer.text()
      return answer.headers.get('x-request-id')
    }
    const lines = (server: TestServer) =>
      server.logged
        .map(line => JSON.parse(line))
        .filter(({ req }) => req !== undefined)
        .map(({ level, requestId, req, res }) => ({ level, requestId, req, res }))
    const line = (level: number, requestId: string | null, url: string, statusCode: number) => ({
      ...{ level, requestId, req: { method: 'GET', url }, res: { statusCode } }
    })
    await using busy = await openTestServer(cluster)
    await using verbose = await openTestServer(cluster, { level: 'debug' })
    await ask(busy, '/id')
    const good = await ask(verbose, '/id')
    cluster.allocations = failingStream(new ClusterError({ code: 'storage_failed' }, 'no space'))
    const [quiet, loud] = [await ask(busy, '/allocations'), await ask(verbose, '/allocations')]
    await until('the lines are there', () => lines(busy).length === 1 && lines(verbose).length === 2)
    assert.deepEqual(lines(busy), [line(50, quiet, '/allocations', 500)])
    assert.deepEqual(lines(verbose), [line(20, good, '/id', 200), line(50, loud, '/allocations', 500)])
  })

  test('a call for the pinning service or the gateway is told of that port', async () => {
    await using server = await openTestServer(await testCluster())
    assert.match(await (await fetch(`${server.url}/pins`, { method: 'POST' })).text(), /"error":.*"details":".*9097"/)
    assert.match(await (await fetch(`${server.url}/ipns/books.example`)).text(), /gateway.*9098/)
  })

  test('unknown paths are 404, wrong methods 405 with what is allowed, both in JSON', async () => {
    await using server = await openTestServer(await testCluster())
    const unknown = await fetch(`${server.url}/nope`)
    assert.deepEqual([unknown.status, await bodyOf(unknown)], [404, { code: 404, message: 'not found' }])
    for (const [method, path, allow] of [
      ['PUT', `/pins/${cid}`, 'GET, HEAD, POST, DELETE'],
      ['POST', '/health', 'GET, HEAD'],
      ['GET', `/pins/ipfs/${cid}`, 'POST, DELETE']
    ] as const) {
      const answer = await fetch(server.url + path, { method })
      assert.deepEqual([answer.status, answer.headers.get('allow'), (await bodyOf(answer)).code], [405, allow, 405])
    }
  })

  test('a slash at the end is sent on without it, query and method kept, and never to another host', async () => {
    await using server = await openTestServer(await testCluster())
    const answer = await fetch(`${server.url}/pins/?cids=a,b?c`, { redirect: 'manual' })
    assert.deepEqual([answer.status, answer.headers.get('location')], [307, '/pins?cids=a,b?c'])
    for (const other of ['//evil.example/', '/\\evil.example/']) {
      assert.match(await rawAnswer(server.url, `GET ${other} HTTP/1.1\r\nHost: x\r\n`), /^HTTP\/1.1 404/)
    }
  })

  test('what is too large or no HTTP is refused in JSON', async () => {
    await using server = await openTestServer(await testCluster())
    const large = await rawAnswer(server.url, `GET /id HTTP/1.1\r\nHost: x\r\nX-Large: ${'x'.repeat(10_000)}\r\n`)
    assert.match(large, /^HTTP\/1.1 431 [\s\S]*\{"code":431,/)
    assert.match(await rawAnswer(server.url, 'hello\r\n'), /^HTTP\/1.1 400 [\s\S]*\{"code":400,/)
    assert.match(await rawAnswer(server.url, 'GET /pins/%zz HTTP/1.1\r\nHost: x\r\n'), /^HTTP\/1.1 400 [\s\S]*\{"code":400,/)
  })
})

suite('streams', () => {
  test('are a document a line, with an empty error trailer that says all is there', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    await cluster.pin(cid)
    const raw = await rawAnswer(server.url, 'GET /allocations HTTP/1.1\r\nHost: x\r\n')
    assert.match(raw, /^HTTP\/1.1 200 OK\r\n/)
    assert.match(raw, /\r\nTrailer: X-Stream-Error\r\n/)
    assert.match(raw, /\}\n\r\n0\r\nx-stream-error: \r\n\r\n$/i)
  })

  test('without an item are 204', async () => {
    await using server = await openTestServer(await testCluster())
    const answer = await fetch(`${server.url}/pins`)
    assert.deepEqual([answer.status, await answer.text()], [204, ''])
  })

  test('that fail late say so in the trailer', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    cluster.peers = failingLate(cluster.peers, new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'nobody leads'))
    assert.match(
      await rawAnswer(server.url, 'GET /peers HTTP/1.1\r\nHost: x\r\n'),
      /\r\n0\r\nx-stream-error: nobody leads\r\nx-flotilla-fault: /i
    )
  })

  test('that fail late break off for a client of HTTP/1.0, which gets all lines before and takes its time', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    const pin = await cluster.pin(cid, { name: 'x'.repeat(1_000) })
    cluster.allocations = async function* () {
      for (let sent = 0; sent < 3_000; sent++) yield pin
      throw new ClusterError({ code: 'not_ready' }, 'this peer is stopping')
    }
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1')
    socket.write('GET /allocations HTTP/1.0\r\n\r\n')
    const failed = once(socket, 'error')
    let text = ''
    socket.on('data', bytes => {
      text += bytes
      // Longer altogether than a reset waits after the last write.
      socket.pause()
      setTimeout(() => socket.resume(), 20)
    })
    const [error] = await failed
    assert.equal(error.code, 'ECONNRESET')
    assert.equal(text.split('\n').filter(line => line.startsWith('{')).length, 3_000)
  })

  // Evidence for: RS37
  test('go no faster than the client reads, and end when it leaves', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    const pin = await cluster.pin(cid, { name: 'x'.repeat(1_000) })
    let sent = 0
    let isOpen = false
    cluster.allocations = async function* () {
      isOpen = true
      try {
        for (; ; sent++) yield pin
      } finally {
        isOpen = false
      }
    }
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1')
    socket.pause()
    socket.write('GET /allocations HTTP/1.1\r\nHost: x\r\n\r\n')
    await until('something is sent', () => sent > 0)
    // What the kernel takes for a client that does not read is some megabytes; then nothing moves any more.
    let before = -1
    await until('nothing moves', () => {
      const isStill = before === sent
      before = sent
      return isStill
    })
    assert.ok(sent < 50_000, `${sent} items for nobody`)
    socket.destroy()
    await until('the stream is closed', () => !isOpen)
  })
})

suite('a body without an end', () => {
  const line = exportLine(examplePin)

  /** Sends the head, and then `piece` for as long as the server takes it. */
  async function endless(url: string, head: string, piece: string): Promise<{ answer: string; sentBytes: number }> {
    const socket = connect({ port: Number(new URL(url).port), host: '127.0.0.1', allowHalfOpen: true })
    let answer = ''
    let sentBytes = 0
    socket.on('data', chunk => (answer += chunk)).on('error', () => {})
    const closed = new Promise(resolve => socket.on('close', resolve))
    socket.write(`${head} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n`)
    const more = () => {
      while (!socket.destroyed && socket.write(`${piece.length.toString(16)}\r\n${piece}\r\n`)) sentBytes += piece.length
    }
    socket.on('drain', () => setImmediate(more))
    more()
    await closed
    return { answer, sentBytes }
  }

  test('ends the connection behind a whole answer, whatever the path and the method', async () => {
    await using server = await openTestServer(await clusterWithoutProgress())
    for (const [head, status] of [
      ['GET /id', 200],
      ['GET /nope', 404],
      ['GET /pins/', 307],
      [`POST /pins/${cid}`, 413],
      [`DELETE /pins/${cid}`, 413],
      ['POST /nope', 413],
      ['POST /state/import?existing=both', 400],
      ['POST /state/import', 400]
    ] as const) {
      const { answer, sentBytes } = await endless(server.url, head, 'x'.repeat(50_000))
      assert.match(answer, new RegExp(`^HTTP/1.1 ${status} [\\s\\S]*\\r\\nConnection: close\\r\\n[\\s\\S]*\\n$`), head)
      assert.ok(sentBytes < 100_000_000, `${head}: ${sentBytes} bytes were taken`)
    }
  })

  test('of an import that is refused behind its first line is not waited for', async () => {
    const cluster = await testCluster()
    cluster.importPins = failingLate(cluster.importPins, new ClusterError({ code: 'not_ready' }, 'it has left'))
    await using server = await openTestServer(cluster)
    const { answer } = await endless(server.url, 'POST /state/import', line)
    assert.match(answer, /^HTTP\/1.1 200 [\s\S]*\r\n0\r\nx-stream-error: it has left\r\n[\s\S]*\r\n\r\n$/)
  })

  test('that is short and comes late leaves the connection open for the next request', async () => {
    await using server = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' } })
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1')
    let text = ''
    socket.on('data', chunk => (text += chunk))
    socket.write(`POST /pins/${cid} HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\n`)
    await until('it is refused', () => text.includes('unauthorized'))
    socket.write('helloGET /health HTTP/1.1\r\nHost: x\r\n\r\n')
    await until('the next one is answered', () => text.includes('HTTP/1.1 204'))
    socket.destroy()
  })
})

suite('authentication', () => {
  const basicAuth = { ann: 'hunter2', ghost: '' }
  const login = (text: string) => ({ authorization: `Basic ${Buffer.from(text).toString('base64')}` })

  test('admits known users, and anonymous ones to GET /health', async () => {
    await using server = await openTestServer(await testCluster(), { basicAuth })
    assert.equal((await fetch(`${server.url}/id`, { headers: login('ann:hunter2') })).status, 200)
    assert.equal((await fetch(`${server.url}/health`)).status, 204)
    for (const headers of [{}, login('ann:'), login('ann:Hunter2'), login('ghost:'), login(':'), { authorization: 'Bearer x' }]) {
      const answer = await fetch(`${server.url}/nope`, { headers })
      assert.equal(answer.status, 401)
      assert.match(answer.headers.get('www-authenticate') ?? '', /^(Bearer|Basic) realm="Restricted IPFS Cluster API"/)
      assert.match((await bodyOf(answer)).message, /^unauthorized: /)
    }
    assert.equal((await fetch(`${server.url}/health/overview`)).status, 401)
  })

  test('never shows a password in the log', async () => {
    await using server = await openTestServer(await testCluster(), { basicAuth, level: 'debug' })
    await (await fetch(`${server.url}/id?token=hunter2`, { headers: login('ann:hunter2') })).text()
    await until('the request is logged', () => server.logged.some(line => line.includes('/id')))
    const log = server.logged.join('')
    assert.ok(!log.includes('hunter2') && !log.includes(Buffer.from('ann:hunter2').toString('base64')))
  })
})

suite('other origins', () => {
  const preflight = { Origin: 'http://a.example', 'Access-Control-Request-Method': 'GET', 'Access-Control-Request-Headers': 'content-type' }

  test('that only * allows may read with a token, and not write', async () => {
    const cluster = await testCluster()
    const token = (await cluster.addToken('page', { may: 'administer' })).token.reveal()
    await using server = await openTestServer(cluster, {
      cors: { ...defaultCors, allowedOrigins: ['*'] },
      headers: { 'X-Extra': ['a', 'b'] }
    })
    const allowed = await fetch(`${server.url}/id`, { method: 'OPTIONS', headers: preflight })
    assert.equal(allowed.status, 204)
    assert.equal(allowed.headers.get('access-control-allow-origin'), '*')
    assert.equal(allowed.headers.get('access-control-allow-methods'), 'GET')
    const refused = await fetch(`${server.url}/id`, {
      method: 'OPTIONS',
      headers: { ...preflight, 'Access-Control-Request-Method': 'POST' }
    })
    assert.deepEqual([refused.status, refused.headers.get('access-control-allow-origin')], [204, null])
    const ask = (Authorization: string) => fetch(`${server.url}/id`, { headers: { Origin: 'http://a.example', Authorization } })
    // A browser repeats a password by itself, and this port has none that it could check.
    for (const login of ['', 'Bearer anything', `Basic ${btoa(`any:${token}`)}`]) assert.equal((await ask(login)).status, 403)
    const read = await ask(`Bearer ${token}`)
    assert.equal(read.status, 200)
    assert.equal(read.headers.get('access-control-allow-origin'), '*')
    assert.equal(read.headers.get('vary'), 'Origin')
    assert.equal(read.headers.get('x-extra'), 'a, b')
    const write = await fetch(`${server.url}/pins/${cid}`, { method: 'POST', headers: { Origin: 'http://a.example' } })
    assert.deepEqual([write.status, write.headers.get('access-control-allow-origin')], [403, null])
    assert.match((await bodyOf(write)).message, /add "http:\/\/a.example" to api.restapi.cors_allowed_origins/)
  })

  test('get no private keys, even if they are named, and neither does a page that looks like the dashboard', async () => {
    await using server = await openTestServer(await testCluster(), { cors: { ...defaultCors, allowedOrigins: ['http://a.example'] } })
    const ask = (header: string) => rawAnswer(server.url, `GET /backup/state?keys=true HTTP/1.1\r\nHost: x\r\n${header}\r\n`)
    for (const header of ['Origin: http://a.example', 'Sec-Fetch-Site: same-origin', 'Accept-Language: en'])
      assert.match(await ask(header), /^HTTP\/1.1 403 .*no browser gets it/s, header)
    assert.match(await ask('User-Agent: curl'), /^HTTP\/1.1 200 /)
  })

  test('that write are refused before their body is read, and the log does not grow with them', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    const head = 'POST /state/import HTTP/1.1\r\nHost: x\r\nOrigin: http://a.example\r\nContent-Length: 1000000\r\n'
    for (let count = 0; count < 20; count++) assert.match(await rawAnswer(server.url, head), /^HTTP\/1.1 403 /)
    assert.equal(server.logged.filter(line => line.includes('a page was refused')).length, 1)
  })

  test('that are not on the list get nothing', async () => {
    const cors = { ...defaultCors, allowedOrigins: ['http://a.example'] }
    await using server = await openTestServer(await testCluster(), { cors })
    for (const [origin, expected] of [
      ['http://a.example', 'http://a.example'],
      ['http://b.example', null]
    ] as const) {
      const answer = await fetch(`${server.url}/id`, { headers: { Origin: origin } })
      assert.equal(answer.headers.get('access-control-allow-origin'), expected)
    }
  })
})

suite('opening and closing', () => {
  test('a head that is still incomplete after the header timeout gets 408, whatever the timeout of the whole request is', async () => {
    for (const [readTimeoutMs, readHeaderTimeoutMs] of [
      [500, 500],
      [0, 500],
      [3_600_000, 500]
    ] as const) {
      await using server = await openTestServer(await testCluster(), { readTimeoutMs, readHeaderTimeoutMs })
      const socket = connect(Number(new URL(server.url).port), '127.0.0.1')
      socket.write('GET /id HTTP/1.1\r\nHost: ')
      const [answer] = await once(socket, 'data')
      assert.match(String(answer), /^HTTP\/1.1 408 /)
      socket.destroy()
    }
  })

  test('the error for an address in use names its setting', async () => {
    await using server = await openTestServer(await testCluster())
    const [taken = ''] = server.addresses
    await assert.rejects(openTestServer(await testCluster(), { listen: ['/ip4/127.0.0.1/tcp/0', taken] }), {
      fault: { code: 'cannot_start' },
      message: `cannot listen on ${taken}: this peer itself uses it, for api.restapi.http_listen_multiaddress; the setting is api.restapi.http_listen_multiaddress`
    })
  })

  test('a call in flight is finished, idle connections are not waited for, twice is once', async () => {
    const cluster = await testCluster()
    const server = await openTestServer(cluster, { closeTimeoutMs: 30_000 })
    await (await fetch(`${server.url}/id`)).text()
    cluster.hold(cid)
    await cluster.pin(cid)
    const answer = await fetch(`${server.url}/pins/${cid}/progress`)
    const closing = [server[Symbol.asyncDispose](), server[Symbol.asyncDispose]()]
    cluster.release(cid)
    const lines = (await answer.text()).trim().split('\n')
    assert.equal(JSON.parse(lines.at(-1) ?? '').done, true)
    await Promise.all(closing)
    await assert.rejects(fetch(`${server.url}/id`))
  })

  test('what does not end in time is cut off, and its call aborted', async () => {
    const cluster = await testCluster()
    const server = await openTestServer(cluster, { closeTimeoutMs: 10 })
    const follows = watchFollows(cluster)
    cluster.hold(cid)
    await cluster.pin(cid)
    const answer = await fetch(`${server.url}/pins/${cid}/progress`)
    await server[Symbol.asyncDispose]()
    await assert.rejects(answer.text())
    await until('the stream is closed', () => follows.open === 0)
  })

  test('a client that leaves ends the call behind it', async () => {
    const cluster = await testCluster()
    await using server = await openTestServer(cluster)
    let reason: unknown
    let hasArrived = false
    cluster.pin = (_target, { signal } = {}) =>
      new Promise((_resolve, reject) => {
        hasArrived = true
        signal?.addEventListener('abort', () => {
          reason = signal.reason
          reject(signal.reason)
        })
      })
    const call = request(`${server.url}/pins/${cid}`, { method: 'POST' }).on('error', () => {})
    call.end()
    await once(call, 'finish')
    await until('the call has arrived', () => hasArrived)
    call.destroy()
    await until('the call is aborted', () => reason instanceof Error)
    assert.ok(!server.logged.some(line => line.includes('request failed')))
  })
})

test('a peer describes itself in the order of the contract, and then says what it is connected to', async () => {
  await using server = await openTestServer(await testCluster())
  const text = await (await fetch(`${server.url}/id`)).text()
  assert.match(
    text,
    new RegExp(
      `^\\{"id":"${peerIds[0]}","addresses":\\[.*\\],"cluster_peers":\\[.*"ipfs":\\{"id":"${kuboIds[0]}","addresses":\\[.*\\],"error":""\\},"peername":"peer-0","links":\\{"peers":\\[.*\\],"kubos":\\[\\]\\},"services":\\{\\}\\}\n$`
    )
  )
})

/** Everything that comes back for a request head, until the server closes. */
async function rawAnswer(url: string, head: string): Promise<string> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  let text = ''
  socket.on('data', chunk => {
    text += chunk
  })
  socket.write(`${head}Connection: close\r\n\r\n`)
  await once(socket, 'close')
  return text
}

/** A document, with the fields that tests look at. */
async function bodyOf(answer: Response): Promise<{ code: number; message: string; mode: string; max_depth: number }> {
  return (await answer.json()) as Awaited<ReturnType<typeof bodyOf>>
}
