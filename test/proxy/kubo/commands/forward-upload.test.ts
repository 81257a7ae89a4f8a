import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { create } from 'kubo-rpc-client'
import { ClusterError } from '../../../../src/errors.ts'
import type { Cid } from '../../../../src/types.ts'
import { archiveOf } from '../../../support/archives.ts'
import { testCid } from '../../../support/cids.ts'
import { exchange } from '../../../support/http-bytes.ts'
import { call, openTestIpfsProxy, type Scripted, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { watchFollows } from '../../../support/overrides.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const [a, b, c] = [testCid(1), testCid(2), testCid(3)]

function form(...names: readonly string[]): FormData {
  const data = new FormData()
  for (const name of names) data.append('file', new Blob([name]), name)
  return data
}

function archiveForm(...roots: readonly Cid[]): FormData {
  const data = new FormData()
  data.append('file', new Blob([archiveOf(...roots)]))
  return data
}

async function rootsOf(query: string, command: string, ...lines: readonly unknown[]) {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ [command]: says(...lines) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { text } = await call(proxy, `${command}?${query}`, { body: command === 'dag/import' ? archiveForm(a) : form('x') })
  return { pinned: [...(await cluster.pinset()).values()].map(({ cid, name }) => (name === '' ? cid : `${cid} ${name}`)), text }
}

test('every entry without a slash is a root, and only the folder where one is wrapped around', async () => {
  const lines = [
    { Name: 'x', Bytes: 1 },
    { Name: 'x', Hash: a, Size: '1' },
    { Name: 'dir/y', Hash: b, Size: '1' },
    { Name: 'dir', Hash: c, Size: '1' }
  ]
  const { pinned, text } = await rootsOf('pin-name=n', 'add', ...lines)
  assert.deepEqual(pinned, [`${a} n`, `${c} n`])
  assert.equal(text, lines.map(line => `${JSON.stringify(line)}\n`).join(''))
  const wrapped = await rootsOf('w=', 'add', { Name: 'x', Hash: a, Size: '1' }, { Name: '', Hash: b, Size: '1' })
  assert.deepEqual(wrapped.pinned, [b])
})

test('a folder named with a dot is one root', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: says({ Name: 'x', Hash: a, Size: '1' }, { Name: '', Hash: b, Size: '1' }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const body = new FormData()
  body.append('file', new Blob([], { type: 'application/x-directory' }), '.')
  body.append('file', new Blob(['x']), './x')
  await call(proxy, 'add', { body })
  assert.deepEqual([...(await cluster.pinset()).keys()], [b])
})

test('an upload takes the connection of the last one, unless Kubo closes it', async () => {
  const ports: unknown[] = []
  const added = says({ Name: 'x', Hash: a, Size: '1' })
  const scripts: Record<string, Scripted> = {
    added,
    refused: (request, response) => void request.resume().on('end', () => response.writeHead(500).end('{"Message":"no"}')),
    closing: (request, response, query) => added(request, response.setHeader('connection', 'close'), query),
    dropped: (request, response, query) =>
      added(
        request,
        response.on('finish', () => request.socket.destroySoon()),
        query
      )
  }
  await using kubo = await ScriptedKubo.start({
    add(request, response, query) {
      ports.push(request.socket.remotePort)
      return scripts[query.get('stdin-name') ?? '']?.(request, response, query)
    }
  })
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo)
  const statuses = []

  for (const name of ['added', 'added', 'refused', 'added', 'closing', 'dropped', 'added'])
    statuses.push((await call(proxy, `add?stdin-name=${name}`, { body: form('x') })).status)

  assert.deepEqual(statuses, [200, 200, 500, 200, 200, 200, 200])
  assert.deepEqual(
    ports.map(port => [...new Set(ports)].indexOf(port)),
    [0, 0, 0, 0, 0, 1, 2]
  )
})

test('blocks, nodes and roots of archives', async () => {
  assert.deepEqual((await rootsOf('pin=1', 'block/put', { Key: a, Size: 1 }, { Key: b, Size: 1 })).pinned, [a, b])
  assert.deepEqual((await rootsOf('pin=', 'dag/put', { Cid: { '/': a } })).pinned, [a])
  const statistics = { Stats: { BlockCount: 1, BlockBytesCount: 1 } }
  const lines = [{ Root: { Cid: { '/': a }, PinErrorMsg: '' } }, statistics].map(line => `${JSON.stringify(line)}\n`)
  assert.deepEqual(await rootsOf('stats=true', 'dag/import', statistics), { pinned: [a], text: lines.join('') })
  assert.deepEqual((await rootsOf('local-only=true', 'dag/import')).pinned, [])
})

test('Kubo is not asked to pin an upload, and the lease lasts until the peer has pinned the root', async () => {
  const cluster = await testCluster()
  const model = cluster.member(0).kubo
  const asked: string[] = []
  const stores =
    (...lines: readonly unknown[]): Scripted =>
    (request, response, query) => {
      asked.push(String(query))
      return says(...lines)(request, response, query)
    }
  const scripts = { add: stores({ Name: 'x', Hash: a }), 'block/put': stores({ Key: a }), 'dag/put': stores({ Cid: { '/': a } }) }
  await using kubo = await ScriptedKubo.start({ ...scripts, 'dag/import': stores() })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { lease } = cluster.uploads
  const wasPinned: boolean[] = []
  cluster.uploads.lease = async (...args) => {
    const begun = await lease(...args)
    return { ...begun, [Symbol.dispose]: () => void [wasPinned.push(model.pins.has(a)), begun[Symbol.dispose]()] }
  }

  for (const path of ['add?pin=true&pin-name=n', 'block/put?pin=1', 'dag/put?pin=', 'dag/import']) {
    assert.equal((await call(proxy, path, { body: archiveForm(a) })).status, 200)
    await call(proxy, `pin/rm?arg=${a}`)
    await until('Kubo has no pin', () => !model.pins.has(a))
  }

  const flags = ['pin', 'pin', 'pin', 'pin-roots'].map(flag => `encoding=json&${flag}=false`)
  assert.deepEqual([asked, wasPinned], [flags, [true, true, true, true]])
})

test('the cluster pins a root in the version that Kubo pins, and prints it in the base that the client asks for', async () => {
  const [v0, v1] = ['QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', 'bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354']
  const adds: Scripted = (request, response, query) => {
    const isUpgraded = query.has('cid-base') || query.has('upgrade-cidv0-in-output')
    return says({ Name: 'x', Hash: isUpgraded ? v1 : v0, Size: '1' })(request, response, query)
  }
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: adds })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  for (const [query, shown] of [
    ['cid-base=base32', v1],
    ['upgrade-cidv0-in-output=true', v1],
    ['cid-base=base32&upgrade-cidv0-in-output=false', v0]
  ]) {
    assert.equal(JSON.parse((await call(proxy, `add?${query}`, { body: form('x') })).text).Hash, shown, query)
    assert.deepEqual([...(await cluster.pinset()).keys()], [v0], query)
  }
})

test('the proxy applies the option silent itself, so that it sees the roots', async () => {
  const { pinned, text } = await rootsOf('silent=true', 'add', { Name: 'x', Hash: a, Size: '1' })
  assert.deepEqual([pinned, text], [[a], ''])
  assert.deepEqual(await rootsOf('silent=true&enc=text', 'dag/import'), { pinned: [a], text: '' })
  assert.notEqual((await rootsOf('silent=true', 'dag/import')).text, '')
})

// Evidence for: An upload survives the loss of any one machine
test('the line that names a root waits for the cluster', async () => {
  const cluster = await testCluster({ peers: 2 })
  await using kubo = await ScriptedKubo.start({ add: says({ Name: 'x', Hash: a, Size: '1' }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const follows = watchFollows(cluster)
  cluster.hold(a)
  // The Kubo that took the upload has the content.
  cluster.member(0).kubo.faults.clear()
  let isAnswered = false
  const answer = call(proxy, 'add', { body: form('x') }).finally(() => {
    isAnswered = true
  })
  await until('the call waits for the pin', () => follows.open === 1)
  assert.ok(!isAnswered)
  cluster.release(a)
  assert.match((await answer).text, new RegExp(a))
})

const upload = (path: string) => {
  const body = '--B\r\nContent-Disposition: form-data; name="file"; filename="x"\r\n\r\nx\r\n--B--\r\n'
  return `POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=B\r\nContent-Length: ${body.length}\r\n\r\n${body}`
}

test('a root that the cluster does not take gets no line, and the client gets an error status', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: says({ Name: 'x', Hash: a, Size: '1' }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  cluster.pin = async () => {
    throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'nobody leads')
  }
  const { answers } = await exchange(proxy.port, { steps: [upload('/api/v0/add')], isLeft: true })
  assert.equal(answers[0]?.statusLine, 'HTTP/1.1 503 Service Unavailable')
  const advice = `${a} is stored, and need not be sent again: pin it before the next garbage collection`
  assert.equal(answers[0]?.body.toString(), `{"Message":"nobody leads. ${advice}","Code":0,"Type":"error"}\n`)
})

test('a folder that is refused after the lines of its files fails in a client that reads no trailers', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: says({ Name: 'dir/x', Hash: a, Size: '1' }, { Name: 'dir', Hash: b, Size: '1' }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  cluster.pin = async () => {
    throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'nobody leads')
  }
  await assert.rejects(create({ url: proxy.url }).add({ path: 'dir/x', content: 'x' }))
  await assert.rejects(call(proxy, 'add', { body: form('x'), headers: { connection: 'close' } }))
  const [answer] = (await exchange(proxy.port, { steps: [upload('/api/v0/add')], isLeft: true })).answers
  assert.equal(answer?.isComplete, false)
  assert.match(String(answer?.body), /^\{"Name":"dir\/x".*\n\{"Message":"nobody leads\. [^"]+","Code":0,"Type":"error"\}\n$/)
})

test('an import reports a root that the cluster refuses in its line, and goes on', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ 'dag/import': says() })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const pin = cluster.pin.bind(cluster)
  cluster.pin = async (cid, options) => {
    if (cid === a) throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'nobody leads')
    return pin(cid, options)
  }
  const { text } = await call(proxy, 'dag/import', { body: archiveForm(a, b) })
  assert.match(
    text,
    new RegExp(`^\\{"Root":\\{"Cid":\\{"/":"${a}"\\},"PinErrorMsg":"nobody leads. [^"]+"\\}\\}\\n.*"${b}"\\},"PinErrorMsg":""`)
  )
})

test('if Kubo aborts, the upload fails and its root is not pinned', async () => {
  const breaks: Scripted = async (request, response) => {
    for await (const _ of request);
    response.writeHead(200, { 'content-type': 'application/json' })
    response.write(`${JSON.stringify({ Name: 'x', Hash: a, Size: '1' })}\n`, () => response.socket?.destroy())
  }
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: breaks })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.equal((await call(proxy, 'add', { body: form('x') })).status, 502)
  assert.equal((await cluster.pinset()).size, 0)
})

test('an upload renews the pin that is there, and the proxy changes no pin of Kubo itself', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: says({ Name: 'x', Hash: a, Size: '1' }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  await cluster.pin(a, {
    name: 'preview',
    metadata: { made: 'before' },
    replicationMin: 1,
    replicationMax: 2,
    expireAt: Date.now() + 60_000
  })
  const pin = mock.method(cluster, 'pin')
  await call(proxy, 'add', { body: form('x') })
  const { name, metadata, replicationMin, replicationMax, expireAt } = (await cluster.pinset()).get(a) ?? assert.fail()
  assert.deepEqual([name, metadata, replicationMin, replicationMax, expireAt], ['preview', { made: 'before' }, 1, 2, null])
  assert.deepEqual(
    pin.mock.calls.flatMap(({ arguments: [cid, options] }) => (options?.isUploaded ? cid : [])),
    [a]
  )
  assert.deepEqual(
    kubo.calls.filter(call => call.startsWith('pin/')),
    []
  )
})

test('an upload that Kubo has whole is brought to its end there, also when its client leaves or its time is over', async () => {
  for (const ending of ['leaves', 'timeout']) {
    const gate = Promise.withResolvers<void>()
    const state = { isWorking: false, isCutOff: false, isDone: false }
    const works: Scripted = async (request, response, query) => {
      for await (const _ of request);
      assert.equal(query.get('timeout'), null)
      response.on('close', () => (state.isCutOff = !response.writableEnded))
      response.writeHead(200, { 'content-type': 'application/json' }).flushHeaders()
      state.isWorking = true
      await gate.promise
      if (state.isCutOff) return
      response.end(`${JSON.stringify({ Name: 'x', Hash: a })}\n`)
      state.isDone = true
    }
    const cluster = await testCluster()
    await using kubo = await ScriptedKubo.start({ add: works })
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const client = new AbortController()
    const query = ending === 'timeout' ? '?timeout=100ms' : ''
    const answer = call(proxy, `add${query}`, { body: form('x'), signal: client.signal }).catch(error => error)
    await until('Kubo has the upload', () => state.isWorking)
    if (ending === 'leaves') client.abort()
    await answer
    await new Promise(resolve => setTimeout(resolve, 50))
    assert.equal(state.isCutOff, false, ending)
    gate.resolve()
    await until('Kubo is done', () => state.isDone)
    await until('the cluster has the pin', async () => (await cluster.pinset()).has(a))
  }
})

test('the last root before an error of Kubo is named and pinned', async () => {
  const fails: Scripted = async (request, response) => {
    for await (const _ of request);
    response.writeHead(200, { 'content-type': 'application/json', trailer: 'X-Stream-Error' })
    response.write(`${JSON.stringify({ Name: 'x', Hash: a, Size: '1' })}\n`)
    response.addTrailers({ 'X-Stream-Error': 'a bad part' })
    response.end()
  }
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ add: fails })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { answers } = await exchange(proxy.port, { steps: [upload('/api/v0/add')], isLeft: true })
  assert.match(String(answers[0]?.body), /^\{"Name":"x".*\n\{"Message":"a bad part"/)
  assert.ok((await cluster.pinset()).has(a))
})

test('a refusal of Kubo is passed on unchanged', async () => {
  const refuses: Scripted = async (request, response) => {
    for await (const _ of request);
    response.writeHead(500, { 'content-type': 'application/json' }).end('{"Message":"no space","Code":0,"Type":"error"}\n')
  }
  await using kubo = await ScriptedKubo.start({ add: refuses })
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo)
  const { status, text } = await call(proxy, 'add', { body: form('x') })
  assert.deepEqual([status, text], [500, '{"Message":"no space","Code":0,"Type":"error"}\n'])
  assert.equal((await call(proxy, 'add?encoding=text', { body: form('x') })).text, 'no space')
})
