/** Calls with many roots: they are worked on side by side, and a failure leaves what it would if they were taken one after another. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { aborted } from '../../../../src/runtime/lifetime.ts'
import type { RootTurn } from '../../../../src/runtime/turn.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { exchange, multipart, multipartType, request } from '../../../support/http-bytes.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { watchFollows } from '../../../support/overrides.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { type TestCluster, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const [a, b, c, d] = [testCid('a'), testCid('b'), testCid('c'), testCid('d')]
const many = (count: number) => Array.from({ length: count }, (_, at) => testCid(at))
const args = (cids: readonly string[]) => cids.map(cid => `arg=${cid}`).join('&')
const pinned = async (cluster: TestCluster) => new Set((await cluster.pinset()).keys())

/** An upload, and Kubo's answer to it. */
function uploadOf(cids: readonly Cid[]) {
  const lines = cids.map((Hash, at) => ({ Name: `file-${at}`, Hash, Size: '1' }))
  const send = async (port: number, headers: readonly string[] = []) => {
    const bytes = request('POST /api/v0/add', { headers: [multipartType, ...headers], body: multipart({ filename: 'x', content: 'x' }) })
    // `fetch` may drop the lines before a broken connection.
    return String((await exchange(port, { steps: [bytes], isLeft: true }, 120_000)).answers[0]?.body)
  }
  return { add: says(...lines), lines: lines.map(line => `${JSON.stringify(line)}\n`), send }
}

test('the roots of an upload share a log entry, wait for their copies within a window, and are named in order', async () => {
  const cluster = await testCluster({ peers: 2 })
  const cids = many(140)
  const upload = uploadOf(cids)
  await using kubo = await ScriptedKubo.start({ add: upload.add })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { pin, follow } = cluster
  const turns: RootTurn[] = []
  cluster.pin = async (cid, options) => {
    turns.push(options?.turn as RootTurn)
    if (cid === cids[0]) await until('the others are ready', () => turns.filter(({ joined }) => joined).length === 123)
    return pin(cid, options)
  }
  const copied = Promise.withResolvers<void>()
  let ended = 0
  cluster.follow = async function* (cid, options) {
    if (cid === cids[0]) await copied.promise
    yield* follow(cid, options)
    ended++
  }
  const answer = upload.send(proxy.port)
  await until('the roots behind the first have their copies', () => ended === 123)
  const pins = [...(await cluster.pinset()).values()]
  assert.equal(pins.length, 124)
  assert.equal(new Set(pins.map(({ version }) => version)).size, 1)
  copied.resolve()
  assert.equal(await answer, upload.lines.join(''))
})

test('the arguments behind one that gets no copy are as they were, also with keep_trying', async () => {
  for (const ending of ['fails', 'leaves'] as const) {
    const cluster = await testCluster()
    const { version: _, ...before } = await cluster
      .pin(d, { name: 'old', expireAt: Date.now() + 3_600_000 })
      .then(() => cluster.allocation(d))
    await using kubo = await ScriptedKubo.start()
    await using proxy = await openTestIpfsProxy(cluster, kubo, { keepsTrying: true })
    const follows = watchFollows(cluster)
    const { follow } = cluster
    const failed = Promise.withResolvers<never>()
    cluster.follow = async function* (cid, options) {
      if (cid === b && ending === 'fails') await failed.promise
      yield* follow(cid, options)
    }
    cluster.hold(b)
    const client = new AbortController()
    const answer = call(proxy, `pin/add?name=new&${args([a, b, c, d])}`, { signal: client.signal }).catch(() => {})
    await until('the last argument is renewed', async () => (await cluster.allocation(d)).name === 'new')
    await until('only one argument waits', () => follows.open === (ending === 'fails' ? 0 : 1))
    if (ending === 'fails') failed.reject(new Error('nobody has it'))
    else client.abort()
    await answer
    const left = ending === 'fails' ? [a, d] : [a, b, d]
    await until(
      'the call is rolled back',
      async () => (await pinned(cluster)).size === left.length && (await cluster.allocation(d)).name === 'old'
    )
    assert.deepEqual(await pinned(cluster), new Set(left))
    assert.deepEqual({ ...(await cluster.allocation(d)), version: 0 }, { ...before, version: 0 })
    assert.deepEqual(await Array.fromAsync(cluster.trash()), [])
  }
})

test('an argument is rolled back although the cluster has given it other holders', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { pin } = cluster
  cluster.pin = async (cid, options) => {
    const agreed = await pin(cid, options)
    return { ...agreed, allocations: [peerIds[1]], version: agreed.version - 1 }
  }
  cluster.fail(a, 'nobody has it')
  assert.equal((await call(proxy, `pin/add?${args([a, b])}`)).status, 500)
  await until('both are rolled back', async () => (await pinned(cluster)).size === 0)
})

test('the uploaded roots behind one that gets no copy stay pinned, and those of a customer leave Kubo too', async () => {
  for (const isCustomer of [false, true]) {
    const cluster = await testCluster()
    const { token } = await cluster.addToken('ann', { prefix: 'ann/' })
    const upload = uploadOf([a, b, c])
    await using kubo = await ScriptedKubo.start({ add: upload.add })
    await using proxy = await openTestIpfsProxy(cluster, kubo)
    const { follow } = cluster
    const copied = Promise.withResolvers<void>()
    cluster.follow = async function* (cid, options) {
      if (cid === b) await copied.promise.then(() => Promise.reject(new Error('no copy')))
      yield* follow(cid, options)
      if (cid === c) copied.resolve()
    }
    const text = await upload.send(proxy.port, isCustomer ? [`Authorization: Bearer ${token.reveal()}`] : [])
    assert.ok(text.startsWith(`${upload.lines[0]}{"Message":"no copy. ${b} is stored`), text)
    const { pins } = cluster.member(0).kubo
    if (isCustomer) await until("Kubo's pin of the last root is removed", () => !pins.has(c))
    await cluster.settled()
    assert.deepEqual(await pinned(cluster), new Set(isCustomer ? [a, b] : [a, b, c]))
  }
})

test('all roots that Kubo has stored for an interrupted upload become pins, which pin/rm removes', async () => {
  const cluster = await testCluster()
  // Some of them never enter the window.
  const cids = many(130)
  await using kubo = await ScriptedKubo.start({ add: uploadOf(cids).add })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const model = cluster.member(0).kubo
  const client = new AbortController()
  const { follow } = cluster
  cluster.follow = async function* (cid, options) {
    client.abort()
    await aborted(options?.signal ?? assert.fail())
    yield* follow(cid, options)
  }
  const body = new FormData()
  body.append('file', new Blob(['x']), 'x')
  await assert.rejects(call(proxy, 'add', { body, signal: client.signal }))
  await until('all roots are pins', async () => (await pinned(cluster)).size === cids.length)
  assert.equal((await call(proxy, `pin/rm?${args(cids)}`)).status, 200)
  await until('Kubo has no pin', () => model.pins.size === 0)
})

test('Kubo keeps no pin of the uploaded roots behind one that is refused', async () => {
  const cluster = await testCluster()
  const upload = uploadOf([a, b, c, d])
  await using kubo = await ScriptedKubo.start({ add: upload.add })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  await cluster.deny(b, { reason: 'a complaint' })
  await upload.send(proxy.port)
  await until('Kubo has only the first root', () => [...cluster.member(0).kubo.pins.keys()].join() === a)
  assert.deepEqual(await pinned(cluster), new Set([a]))
})

test('an argument of two calls that fail is rolled back, at any members and in any order, unless a third has pinned it', async () => {
  const cluster = await testCluster({ peers: 2 })
  await using kubo = await ScriptedKubo.start()
  await using one = await openTestIpfsProxy(cluster, kubo)
  await using other = await openTestIpfsProxy(cluster.member(1).peer, kubo)
  const nameOf = async (cid: Cid) => (await cluster.pinset()).get(cid)?.name
  for (const order of ['first ends first', 'second ends first', 'a third succeeds']) {
    const shared = testCid(order)
    /** @returns a function that ends the call */
    const begin = async (proxy: typeof one, name: string): Promise<() => Promise<void>> => {
      const absent = testCid(`${order} ${name}`)
      cluster.hold(absent)
      const client = new AbortController()
      call(proxy, `pin/add?name=${name}&${args([absent, shared])}`, { signal: client.signal }).catch(() => {})
      await until('the shared argument is agreed', async () => (await nameOf(shared)) === name)
      return async () => {
        client.abort()
        await until('the call is rolled back', async () => (await nameOf(absent)) === undefined)
      }
    }
    const ends = [await begin(one, 'first'), await begin(other, 'second')]
    if (order === 'a third succeeds') await call(one, `pin/add?name=first&arg=${shared}`)
    for (const end of order === 'second ends first' ? ends.toReversed() : ends) await end()
    if (order === 'a third succeeds') await sleep(500)
    await until(order, async () => (await nameOf(shared)) === (order === 'a third succeeds' ? 'first' : undefined))
  }
})

test('a quota ends a batch at its limit, and the share of another owner stays', async () => {
  const cluster = await testCluster()
  const cids = many(30)
  const { token } = await cluster.addToken('ann', { prefix: 'ann/', pinsMax: 20 })
  const headers = { authorization: `Bearer ${token.reveal()}` }
  await cluster.pin(cids[3] as Cid, { name: 'of the operator' })
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.match((await call(proxy, `pin/add?${args(cids)}`, { headers })).text, /allows 20 pins, and has 20/)
  assert.deepEqual(await pinned(cluster), new Set(cids.slice(0, 20)))
  assert.equal((await call(proxy, `pin/rm?${args(cids.slice(0, 20))}`, { headers })).status, 200)
  assert.deepEqual(
    [...(await cluster.pinset()).values()].map(({ name }) => name),
    ['of the operator']
  )
})

test('nothing is agreed behind a root that is denied', async () => {
  const cluster = await testCluster()
  const cids = many(30)
  await cluster.deny(cids[20] as Cid, { reason: 'a complaint' })
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.notEqual((await call(proxy, `pin/add?${args(cids)}`)).status, 200)
  assert.deepEqual(await pinned(cluster), new Set(cids.slice(0, 20)))
  assert.deepEqual(new Set(cluster.member(0).kubo.pinned), new Set(cids.slice(0, 20)))
})

test('pin/rm removes nothing behind an argument that fails, in the cluster or in Kubo', async () => {
  const cluster = await testCluster()
  const cids = many(30)
  for (const cid of cids) await cluster.pin(cid, { mode: cid === cids[20] ? 'recursive' : 'direct' })
  const kept = new Map([...(await cluster.pinset())].slice(20))
  await using kubo = await ScriptedKubo.start({ 'pin/rm': says({ Pins: [a] }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.match((await call(proxy, `pin/rm?recursive=false&${args(cids.toSpliced(25, 0, a))}`)).text, /is pinned recursively/)
  assert.deepEqual(await cluster.pinset(), kept, 'they have their versions')
  assert.equal((await Array.fromAsync(cluster.trash())).length, 20)
  assert.deepEqual(
    kubo.calls.filter(call => call.startsWith('pin/')),
    []
  )
})

test('calls that want the same CIDs in opposite orders all succeed', async () => {
  const cluster = await testCluster({ peers: 2 })
  const cids = many(12)
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const lists = Array.from({ length: 12 }, (_, at) => (at % 2 === 0 ? cids : cids.toReversed()))
  const answers = await Promise.all(lists.map(list => call(proxy, `pin/add?flotilla-wait=committed&${args(list)}`)))
  assert.deepEqual(
    answers.map(({ text }) => JSON.parse(text)),
    lists.map(Pins => ({ Pins }))
  )
})
