import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { watchFollows } from '../../../support/overrides.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { streamOf } from '../../../support/stream.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const cid = testCid(1)

const copies = { nodes: 7, bytes: 1_234, pinned: 1, wanted: 1, done: true }

// Evidence for: An upload survives the loss of any one machine
test('a pin is answered when enough peers have it, and not before', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const follows = watchFollows(cluster)
  cluster.hold(cid)
  let isAnswered = false
  const answer = call(proxy, `pin/add?arg=${cid}`).finally(() => {
    isAnswered = true
  })
  await until('the call waits for the pin', () => follows.open === 1)
  assert.ok(!isAnswered)
  cluster.release(cid)
  assert.deepEqual((await answer).text, `{"Pins":["${cid}"]}\n`)
})

test('a call says how long it waits, by a header or an option', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  cluster.hold(cid)
  assert.equal((await call(proxy, `pin/add?arg=${cid}`, { headers: { 'X-Flotilla-Wait': 'committed' } })).status, 200)
  assert.equal((await call(proxy, `pin/add?arg=${cid}&flotilla-wait=committed`)).status, 200)
  const wrong = await call(proxy, `pin/add?arg=${cid}`, { headers: { 'X-Flotilla-Wait': 'soon' } })
  assert.deepEqual([wrong.status, wrong.text], [400, 'flotilla-wait must be one of committed, min, available, all\n'])
})

test('progress is reported twice a second, and its final counts before the pins', async () => {
  const cluster = await testCluster()
  const fetched = Promise.withResolvers<void>()
  cluster.follow = async function* () {
    yield { ...copies, pinned: 0, done: false }
    await fetched.promise
    yield copies
  }
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const answer = fetch(`${proxy.url}/api/v0/pin/add?arg=${cid}&progress=true`, { method: 'POST' })
  const reader = (await answer).body?.getReader()
  const first = Buffer.from((await reader?.read())?.value ?? []).toString()
  assert.equal(first, '{"Progress":7,"Bytes":1234}\n')
  fetched.resolve()
  let rest = ''
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) rest += Buffer.from(part.value).toString()
  assert.equal(rest, `{"Progress":7,"Bytes":1234}\n{"Pins":["${cid}"]}\n`)
})

test('the counts of several arguments add up, and the final ones are reported once', async () => {
  const cluster = await testCluster()
  cluster.follow = () => streamOf([copies])
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { text } = await call(proxy, `pin/add?arg=${cid}&arg=${testCid(2)}&progress=true`)
  assert.equal(text, `{"Progress":14,"Bytes":2468}\n{"Pins":["${cid}","${testCid(2)}"]}\n`)
})

for (const [keepsTrying, stays] of [
  [false, false],
  [true, true]
] as const) {
  test(`a pin whose client leaves is ${stays ? 'kept, where it is set so' : 'taken back'}`, async () => {
    const cluster = await testCluster()
    await using kubo = await ScriptedKubo.start()
    await using proxy = await openTestIpfsProxy(cluster, kubo, { keepsTrying })
    const follows = watchFollows(cluster)
    cluster.hold(cid)
    const leaving = new AbortController()
    const answer = call(proxy, `pin/add?arg=${cid}`, { signal: leaving.signal }).catch(() => {})
    await until('it is agreed', async () => (await cluster.pinset()).has(cid) && follows.open === 1)
    leaving.abort()
    await answer
    await until('no call waits any more', () => follows.open === 0)
    if (!stays) await until('it is gone', async () => !(await cluster.pinset()).has(cid))
    assert.equal((await cluster.pinset()).has(cid), stays)
  })
}

test('a pin that a majority has is not rolled back when its call times out', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { follow } = cluster
  cluster.follow = async function* (...args) {
    for await (const progress of follow(...args)) yield { ...progress, hasMajority: true }
  }
  const unpin = mock.method(cluster, 'unpin')
  cluster.hold(cid)
  await call(proxy, `pin/add?arg=${cid}&timeout=2s`)
  assert.deepEqual([unpin.mock.callCount(), (await cluster.pinset()).has(cid)], [0, true])
})

test('a pin that times out gets the message of Kubo, and is rolled back', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  cluster.hold(cid)
  // A timeout before the step of pinning has another message.
  const { status, text } = await call(proxy, `pin/add?arg=${cid}&timeout=2s`)
  assert.deepEqual([status, JSON.parse(text).Message], [500, 'pin: context deadline exceeded'])
  // The answer waits only briefly for the rollback.
  await until('the rollback', async () => !(await cluster.pinset()).has(cid))
})

test('a call that fails leaves a pin of before as it was, also where it asked for more of it', async () => {
  for (const mode of ['recursive', 'direct'] as const) {
    const cluster = await testCluster()
    await using kubo = await ScriptedKubo.start()
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const options = { name: 'contract', mode, metadata: { a: 'b' }, replicationMin: 1, replicationMax: 2, expireAt: Date.now() + 60_000 }
    cluster.hold(cid)
    await cluster.pin(cid, options)
    for (const name of ['', '&name=other']) {
      assert.equal((await call(proxy, `pin/add?arg=${cid}&timeout=50ms${name}`)).status, 500)
      const optionsNow = async () => {
        const { expireAt, metadata, replicationMin, replicationMax, ...rest } = (await cluster.pinset()).get(cid) ?? assert.fail()
        return { name: rest.name, mode: rest.mode, metadata, replicationMin, replicationMax, expireAt }
      }
      // After a timeout, the assertion shows the difference.
      await until('the rollback', async () => isDeepStrictEqual(await optionsNow(), options)).catch(() => {})
      assert.deepEqual(await optionsNow(), options)
    }
  }
})

test('a pin that waits for peers which do not answer is asked for anew, so that others get it', async () => {
  const cluster = await testCluster({ peers: 2 })
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  cluster.hold(cid)
  await cluster.pin(cid, { name: 'old', replicationMin: 2, replicationMax: 2 })
  const follows = watchFollows(cluster)
  const status = mock.method(cluster, 'status')
  const answer = call(proxy, `pin/add?arg=${cid}&name=new`)
  await until('the call waits for the pin', () => follows.open === 1)
  await until('the call has checked the status', () => status.mock.callCount() > 0)
  assert.equal((await cluster.pinset()).get(cid)?.name, 'old')
  // A real outage would make the wait itself move the copy, if it can.
  const seen = await cluster.status(cid)
  const silent = { ...(seen.peers.get(peerIds[1]) ?? assert.fail()), status: 'cluster_error' } as const
  cluster.status = async () => ({ ...seen, peers: new Map(seen.peers).set(peerIds[1], silent) })
  await until('it is pinned again', async () => (await cluster.pinset()).get(cid)?.name === 'new')
  cluster.release(cid)
  assert.equal((await answer).status, 200)
})

test('a pin that is there is renewed: with the name of the call, as in Kubo, and without an end', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  await cluster.pin(cid, { name: 'old', metadata: { a: 'b' }, replicationMin: 1, replicationMax: 2, expireAt: Date.now() + 60_000 })
  await call(proxy, `pin/add?arg=${cid}&name=new`)
  const { name, metadata, replicationMin, replicationMax, expireAt } = (await cluster.pinset()).get(cid) ?? assert.fail()
  assert.deepEqual([name, metadata, replicationMin, replicationMax, expireAt], ['new', { a: 'b' }, 1, 2, null])
})

test('an update keeps the options and the end, and the old pin goes when the new one is there, whatever the client waits for', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const to = testCid(2)
  const expireAt = Date.now() + 60_000
  await cluster.pin(cid, { name: 'site', metadata: { a: 'b' }, expireAt })
  const follows = watchFollows(cluster)
  cluster.hold(to)
  const answer = call(proxy, `pin/update?arg=${cid}&arg=${to}&flotilla-wait=committed`)
  await until('it is agreed', async () => (await cluster.pinset()).has(to))
  await until('the call waits for the new pin', () => follows.open === 1)
  assert.ok((await cluster.pinset()).has(cid))
  cluster.release(to)
  assert.equal((await answer).status, 200)
  const pin = (await cluster.pinset()).get(to)
  assert.deepEqual([pin?.name, pin?.metadata, pin?.expireAt, (await cluster.pinset()).has(cid)], ['site', { a: 'b' }, expireAt, false])
})

test('a pin that another client has requested meanwhile is not rolled back', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const follows = watchFollows(cluster)
  cluster.hold(cid)
  const leaving = new AbortController()
  const first = call(proxy, `pin/add?arg=${cid}`, { signal: leaving.signal }).catch(() => {})
  await until('it is agreed', async () => (await cluster.pinset()).has(cid) && follows.open === 1)
  const second = await call(proxy, `pin/add?arg=${cid}&name=second&flotilla-wait=committed`)
  assert.equal(second.status, 200)
  leaving.abort()
  await first
  await until('no call waits any more', () => follows.open === 0)
  // A call through the same proxy that has to wait for everything the first one left behind.
  await call(proxy, `pin/ls`)
  assert.equal((await cluster.pinset()).get(cid)?.name, 'second')
})

test('a call under way is answered when the proxy closes', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo, { closeTimeoutMs: 10_000 })
  const pin = cluster.pin.bind(cluster)
  const proposing = Promise.withResolvers<AbortSignal | undefined>()
  const agreed = Promise.withResolvers<void>()
  cluster.pin = async (target, options = {}) => {
    proposing.resolve(options.signal)
    await agreed.promise
    return pin(target, options)
  }
  const answer = call(proxy, `pin/add?arg=${cid}`)
  const signal = await proposing.promise
  const closed = proxy[Symbol.asyncDispose]()
  assert.ok(!signal?.aborted)
  agreed.resolve()
  assert.equal((await answer).status, 200)
  await closed
})

test('a name that Kubo would refuse is refused with its message', async () => {
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo)
  const { status, text } = await call(proxy, `pin/add?arg=${cid}&name=${'ä'.repeat(128)}`)
  assert.deepEqual([status, JSON.parse(text).Message], [500, 'pin name is 256 bytes (max 255 bytes)'])
})

test('a call that wants no announcement says so to the cluster', async () => {
  const cluster = await testCluster()
  const asked: unknown[] = []
  const pin = cluster.pin.bind(cluster)
  cluster.pin = (target, options) => {
    asked.push(options?.isQuiet)
    return pin(target, options)
  }
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  for (const query of ['', '&fast-provide-root=true', '&fast-provide-root=false']) await call(proxy, `pin/add?arg=${cid}${query}`)
  await call(proxy, `pin/update?arg=${cid}&arg=${testCid(3)}&fast-provide-root=0`)
  assert.deepEqual(asked, [undefined, undefined, true, true])
})

test('what a call wants announced beyond the settings of Kubo is asked of the Kubo behind the proxy', async () => {
  const held = testCid(2)
  await using kubo = await ScriptedKubo.start({
    'pin/update': (request, response, query) => {
      if (query.get('arg') === held) return says({ Pins: [held, held] })(request, response, query)
      response.writeHead(500, { 'content-type': 'application/json' })
      response.end(`{"Message":"'from' cid was not recursively pinned already","Code":0,"Type":"error"}\n`)
    }
  })
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo)
  const add = async (query: string) => {
    const { status, text, headers } = await call(proxy, `pin/add?${query}`)
    assert.deepEqual([status, Object.keys(JSON.parse(text))], [200, ['Pins']])
    return headers.get('x-flotilla-unannounced')
  }
  const asked = () => kubo.calls.filter(one => one.startsWith('pin/update'))
  for (const query of ['', '&fast-provide-root=true', '&fast-provide-root=false&fast-provide-wait=true'])
    assert.equal(await add(`arg=${held}${query}`), null)
  assert.deepEqual(asked(), [])
  assert.equal(await add(`arg=${held}&fast-provide-wait`), null)
  assert.equal(await add(`arg=${held}&arg=${cid}&fast-provide-dag=1&fast-provide-wait=f`), '1')
  assert.deepEqual(asked(), [
    `pin/update?arg=${held}&arg=${held}&fast-provide-wait=true`,
    ...[held, cid].map(pin => `pin/update?arg=${pin}&arg=${pin}&fast-provide-dag=true&fast-provide-wait=false`)
  ])
  await call(proxy, `pin/update?arg=${held}&arg=${testCid(3)}&fast-provide-dag=true`)
  assert.equal(asked().at(-1), `pin/update?arg=${testCid(3)}&arg=${testCid(3)}&fast-provide-dag=true`)
})

test('an update or a lookup of a manual pin names a remedy that works, after the words of Kubo', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const update = `pin/update?arg=${cid}&arg=${testCid(2)}`
  const errorOf = async (path: string) => JSON.parse((await call(proxy, path)).text).Message
  assert.equal(await errorOf(update), "'from' cid was not recursively pinned already")
  cluster.member(0).kubo.pins.set(cid, { mode: 'recursive', name: 'mine' })
  assert.match(await errorOf(update), /^'from' cid was not recursively pinned already: run "ipfs pin add \w+" through this proxy/)
  assert.match(await errorOf(`pin/ls?arg=${cid}&type=recursive`), /^path '\w+' is not pinned: run "ipfs pin add .* is not pinned$/)
  await call(proxy, `pin/add?arg=${cid}`)
  assert.equal((await call(proxy, update)).status, 200)
})

test('behind a reverse proxy a waiting pin sends heartbeats, and its failure needs no trailer', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ 'block/stat': says({ Size: 1 }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo, { pinTimeoutMs: 20 })
  cluster.hold(cid)
  const [headers, path] = [{ 'x-forwarded-for': '127.0.0.1' }, `pin/add?arg=${cid}`]
  assert.equal((await call(proxy, `${path}&timeout=300ms`)).status, 500, 'a direct client gets none')
  await assert.rejects(call(proxy, `${path}&timeout=1500ms`, { headers }), /terminated/)
  await until('the failed pin is taken back', async () => !(await cluster.pinset()).has(cid))
  const answer = await fetch(`${proxy.url}/api/v0/${path}`, { method: 'POST', headers })
  assert.equal(answer.headers.get('x-accel-buffering'), 'no')
  cluster.release(cid)
  assert.match(await answer.text(), new RegExp(`^ +{"Pins":\\["${cid}"]}\n$`))
})
