import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { refused } from '../../../../src/errors.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { rejecting } from '../../../support/overrides.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const [first, second] = [testCid(1), testCid(2)]
const headers = { 'x-forwarded-for': '127.0.0.1' }

/** A proxy with a heartbeat every 40 ms. The pins in `fetched` wait, and report that many blocks. */
async function openWorld(scripts: Parameters<typeof ScriptedKubo.start>[0] = {}) {
  const opened = new AsyncDisposableStack()
  const cluster = await testCluster()
  const kubo = opened.use(await ScriptedKubo.start(scripts))
  const proxy = opened.use(await openTestIpfsProxy(cluster, kubo, { pinTimeoutMs: 20 }))
  const fetched = new Map<Cid, number>()
  const { follow } = cluster
  cluster.follow = async function* (cid, options) {
    for (; fetched.has(cid); await sleep(10)) {
      options?.signal?.throwIfAborted()
      yield { nodes: fetched.get(cid) ?? 0, bytes: null, pinned: 0, wanted: 1, done: false, copies: [] }
    }
    yield* follow(cid, options)
  }
  const begin = (path: string): Promise<Response> => fetch(`${proxy.url}/api/v0/${path}`, { method: 'POST', headers })
  const statusOf = async (path: string): Promise<number> => {
    const answer = await begin(`${path}&timeout=300ms`)
    await answer.body?.cancel()
    return answer.status
  }
  const rootReads = (): readonly string[] => kubo.calls.filter(call => call.startsWith('block/stat'))
  return Object.assign(opened, { cluster, proxy, fetched, begin, statusOf, rootReads })
}

test('behind a reverse proxy, a call fails with a status if one of its roots gets no block', async () => {
  await using world = await openWorld()
  const { fetched, statusOf } = world
  await call(world.proxy, `pin/add?arg=${first}`)
  for (const number of [2, 3, 4, 5, 6]) fetched.set(testCid(number), 0)
  fetched.set(testCid(7), 1).set(testCid(8), 1)
  assert.equal(await statusOf(`pin/add?arg=${second}`), 500)
  assert.equal(await statusOf(`pin/update?arg=${first}&arg=${testCid(3)}`), 500)
  assert.equal(await statusOf(`pin/add?arg=${first}&arg=${testCid(4)}`), 500, 'after a complete root')
  assert.equal(await statusOf(`pin/add?arg=${testCid(7)}&arg=${testCid(5)}`), 500, 'after a root that is being fetched')
  assert.equal(await statusOf(`pin/add?arg=${testCid(6)}&arg=${testCid(8)}`), 500, 'before a root that is being fetched')
})

test('a path that cannot be resolved gets no heartbeats from the complete root before it', async () => {
  await using world = await openWorld({ 'dag/resolve': () => new Promise(() => {}) })
  assert.equal(await world.statusOf(`pin/add?arg=${first}&arg=/ipfs/${second}/file`), 500)
})

test('heartbeats begin with a first block that comes late', async () => {
  await using world = await openWorld()
  world.fetched.set(first, 0)
  const begun = world.begin(`pin/add?arg=${first}`)
  await until('a heartbeat is overdue', () => world.rootReads().length > 0)
  world.fetched.set(first, 1)
  const answer = await begun
  world.fetched.clear()
  assert.match(await answer.text(), new RegExp(`^ +{"Pins":\\["${first}"]}\n$`))
})

test('pins that wait in a queue get heartbeats if Kubo can read their roots, and has room for them', async () => {
  await using world = await openWorld({ 'block/stat': says({ Size: 1 }) })
  world.fetched.set(first, 0).set(second, 0).set(testCid(3), 0)
  const answer = await world.begin(`pin/add?arg=${first}&arg=${second}`)
  world.cluster.failover.admitRead = rejecting(refused('this Kubo is full'))
  assert.equal(await world.statusOf(`pin/add?arg=${testCid(3)}`), 500)
  assert.deepEqual(world.rootReads(), [`block/stat?arg=${first}`, `block/stat?arg=${second}`])
  world.fetched.clear()
  assert.match(await answer.text(), /^ +{"Pins"/)
})

test('an announcement that takes long gets heartbeats', async () => {
  const announced = Promise.withResolvers<void>()
  await using world = await openWorld({ 'pin/update': (...call) => announced.promise.then(() => says({})(...call)) })
  const answer = await world.begin(`pin/add?arg=${first}&fast-provide-wait=true`)
  announced.resolve()
  assert.match(await answer.text(), /^ +{"Pins"/)
})

test('behind a reverse proxy, an add that pins nothing is answered by the peer, so that its lines can wait for the body', async () => {
  await using world = await openWorld({ add: says({ Name: 'a', Hash: first, Size: '1' }) })
  const body = new FormData()
  body.append('file', new Blob(['a']), 'a')
  for (const option of ['pin=false', 'only-hash=true']) {
    const proxied = await call(world.proxy, `add?${option}`, { body, headers })
    const direct = await call(world.proxy, `add?${option}`, { body })
    assert.deepEqual([proxied.text, proxied.headers.get('x-accel-buffering')], [direct.text, 'no'])
    assert.equal(direct.headers.get('x-accel-buffering'), null)
  }
  assert.equal((await world.cluster.pinset()).size, 0)
})
