import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kubo } from '../../../../cluster/kubo/kubo.ts'
import { testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const [a, b] = [testCid(1), testCid(2)]

test('arguments end one after the other, up to the first that cannot', async () => {
  const cluster = await testCluster()
  await cluster.pin(a)
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.equal(
    (await call(proxy, `pin/rm?arg=${a}&arg=${b}`)).status,
    404,
    'Kubo is asked for what only it may have, and says what it says'
  )
  assert.ok(!(await cluster.pinset()).has(a))
  assert.deepEqual(
    kubo.calls.filter(call => call.startsWith('pin/')),
    [`pin/rm?arg=${b}&recursive=true`]
  )
})

test('a pin of this Kubo alone is removed there', async () => {
  await using kubo = await ScriptedKubo.start({ 'pin/rm': says({ Pins: [a] }) })
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo)
  assert.equal((await call(proxy, `pin/rm/${a}`)).text, `{"Pins":["${a}"]}\n`)
})

test('an upload is the pin of the cluster once pin/rm has removed the manual pin of its CID', async () => {
  const cluster = await testCluster()
  const model = cluster.member(0).kubo
  const pinInKubo = () => model.client().pin({ cid: a, mode: 'recursive', name: '' })
  await pinInKubo()
  // This makes the peer record the manual pin.
  await cluster.pin(a)
  await cluster.settled()
  await using kubo = await ScriptedKubo.start({ 'pin/rm': says({ Pins: [a] }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  await call(proxy, `pin/rm?arg=${a}`)
  assert.ok(model.pins.has(a))
  await model.client().unpin(a)
  assert.equal((await call(proxy, `pin/rm?arg=${a}`)).status, 200)
  await cluster.pin(a, { isUploaded: true })
  await call(proxy, `pin/rm?arg=${a}`)
  await until('Kubo has no pin', () => !model.pins.has(a))
})

test('a pin that another peer has just acknowledged is removed from the cluster, not only from this Kubo', async () => {
  const cluster = await testCluster()
  await cluster.pin(a)
  const allocation = cluster.allocation.bind(cluster)
  cluster.allocation = (cid, options) => allocation(options?.consistency === 'linearizable' ? cid : b, options)
  await using kubo = await ScriptedKubo.start({ 'pin/rm': says({ Pins: [a] }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.equal((await call(proxy, `pin/rm?arg=${a}`)).status, 200)
  assert.ok(!(await cluster.pinset()).has(a))
})

test('a recursive pin is not ended as a direct one', async () => {
  const cluster = await testCluster()
  await cluster.pin(a)
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { text } = await call(proxy, `pin/rm?arg=${a}&r=false&cid-base=base36`)
  assert.equal(JSON.parse(text).Message, `${a} is pinned recursively`)
  assert.ok((await cluster.pinset()).has(a))
})

test('cid-base applies to the text and XML of pin/update, and to no error', async () => {
  const cluster = await testCluster()
  await cluster.pin(a)
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  assert.equal((await call(proxy, `pin/add?arg=${a}&r=false&cid-base=base36&enc=text`)).text, `pin: ${a} already pinned recursively`)
  assert.match((await call(proxy, `pin/update?arg=${a}&arg=${b}&cid-base=base36&enc=text`)).text, /^updated k\w+ to k\w+\n$/)
  assert.match((await call(proxy, `pin/update?arg=${b}&arg=${a}&cid-base=base36&enc=xml`)).text, /^<PinOutput><Pins>k/)
})

for (const removal of [`pin/rm?arg=${a}`, `pin/update?arg=${a}&arg=${b}`])
  for (const next of [`block/rm?arg=${a}`, 'repo/gc', `pin/add?arg=${a}&recursive=false`])
    test(`${removal.split('?')[0]} answers while Kubo has the pin, and ${next.split('?')[0]} waits until it has not`, async t => {
      const cluster = await testCluster()
      await cluster.pin(a)
      await cluster.settled()
      const { pins } = cluster.member(0).kubo
      const letKuboUnpin = delayUnpins(t)
      const nothing = says({})
      await using kubo = await ScriptedKubo.start({ 'block/rm': nothing, 'repo/gc': nothing })
      await using proxy = await openTestIpfsProxy(cluster, kubo, { sums: 'local' })
      assert.equal((await call(proxy, removal)).status, 200)
      assert.equal(pins.get(a)?.mode, 'recursive')
      const answer = call(proxy, next).then(({ status }) => [status, pins.get(a)?.mode === 'recursive'])
      await sleep(50)
      letKuboUnpin()
      assert.deepEqual(await answer, [200, false])
    })

test('the status after an unpin waits for Kubo, and a second pin/rm leaves Kubo alone', async t => {
  const cluster = await testCluster()
  await cluster.pin(a)
  await cluster.settled()
  const letKuboUnpin = delayUnpins(t)
  await using kubo = await ScriptedKubo.start({ 'pin/rm': says({ Pins: [a] }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  await call(proxy, `pin/rm?arg=${a}`)
  assert.match((await call(proxy, `pin/rm?arg=${a}`)).text, /not pinned/)
  const status = cluster.status(a)
  letKuboUnpin()
  assert.equal((await status).peers.get(peerIds[0])?.status, 'unpinned')
})

/** @returns what lets the unpins reach Kubo */
function delayUnpins(t: TestContext): () => void {
  const { promise, resolve } = Promise.withResolvers<void>()
  const { unpin } = Kubo.prototype
  t.mock.method(Kubo.prototype, 'unpin', async function (this: Kubo, ...args: Parameters<Kubo['unpin']>) {
    await promise
    return unpin.apply(this, args)
  })
  return resolve
}
