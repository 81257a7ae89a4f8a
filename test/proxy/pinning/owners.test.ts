/** Who owns what is pinned: several users and requests for one CID, beside pins that came in other ways. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { readFilter } from '../../../proxy/pinning/client-input.ts'
import { pageOf } from '../../../proxy/pinning/listing.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { testCid } from '../../support/cids.ts'
import { rejecting } from '../../support/overrides.ts'
import { TestService } from '../../support/pinning.ts'
import { type TestCluster, testCluster } from '../../support/test-cluster.ts'

const [cid, other] = [testCid(1), testCid(2)] as const

suite('with several users', () => {
  const basicAuth = { ann: 'hunter2', bob: 'hunter3' }
  async function opened(): Promise<{ cluster: TestCluster; service: TestService; ann: TestService; bob: TestService }> {
    const cluster = await testCluster()
    const service = await TestService.open(cluster, { basicAuth })
    return { cluster, service, ann: service.as('ann', 'hunter2'), bob: service.as('bob', 'hunter3') }
  }

  test('each sees, replaces and removes only their own requests', async () => {
    const { service, ann, bob, cluster } = await opened()
    await using _ = service
    const { requestid: anns } = (await ann.add({ cid, name: 'of ann' })).body
    const { requestid: bobs } = (await bob.add({ cid, name: 'of bob' })).body
    assert.notEqual(anns, bobs)
    const names = async (user: TestService, query = {}) => (await user.list(query)).results.map(({ pin }) => pin.name)
    assert.deepEqual([await names(ann), await names(bob)], [['of ann'], ['of bob']])
    assert.deepEqual([await names(ann, { name: 'of bob' }), await names(ann, { cid })], [[], ['of ann']])
    assert.deepEqual([(await bob.get(anns)).status, (await bob.remove(anns)).valueOf()], [404, 404])
    assert.equal((await bob.replace(anns, { cid: other })).status, 404)
    assert.equal(await ann.remove(anns), 202)
    assert.equal((await bob.get(bobs)).status, 200)
    assert.equal((await cluster.pinset()).get(cid)?.name, 'of bob')
    assert.equal(await bob.remove(bobs), 202)
    assert.equal((await cluster.pinset()).size, 0)
  })

  test('a customer does not learn the login of a user who has pinned for it here', async () => {
    const { service, ann, cluster } = await opened()
    await using _ = service
    const customer = cluster.access.holder((await cluster.addToken('shop', { prefix: 'shop/' })).token.reveal(), '')
    assert.ok('api' in customer)
    await ann.add({ cid, name: 'shop/logo' })
    const { api } = customer
    const seen = [await api.allocation(cid), await api.status(cid), await api.requests(cid), await Array.fromAsync(api.requested())]
    assert.equal((await cluster.requests(cid))[0]?.createdBy, 'ann')
    for (const answer of [...seen, await api.unpin(cid, { isAll: true })].map(one => JSON.stringify(one))) {
      assert.match(answer, /shop\/logo/)
      assert.doesNotMatch(answer, /\bann\b/)
    }
  })

  test("a token without a prefix neither removes nor replaces a customer's request", async () => {
    const { service, cluster } = await opened()
    await using _ = service
    const as = async (name: string, prefix = '') => service.with((await cluster.addToken(name, { may: 'pin', prefix })).token.reveal())
    const [shop, app] = [await as('shop', 'shop/'), await as('app')]
    await shop.add({ cid, name: 'logo' })
    const { requestid = '' } = (await app.list()).results[0] ?? {}
    const replaced = [await app.replace(requestid, { cid }), await app.replace(requestid, { cid: other })].map(({ status }) => status)
    assert.deepEqual([await app.remove(requestid), ...replaced], [422, 422, 422])
    assert.deepEqual(
      [...(await cluster.pinset()).values()].map(({ name }) => name),
      ['shop/logo']
    )
  })

  test('what a user of the same name has pinned for a customer at another port is not a request of this user', async () => {
    const { service, ann, cluster } = await opened()
    await using _ = service
    await cluster.addToken('shop', { prefix: 'shop/' })
    for (const name of ['own', 'shop/logo']) await cluster.pin(cid, { name, author: { name: 'ann', address: '' } })
    assert.deepEqual([(await ann.list()).count, (await ann.list({ cid })).count, await ann.remove(cid)], [0, 0, 403])
  })

  test('a token is the user who asked for it', async () => {
    const { service, ann, bob } = await opened()
    await using _ = service
    await ann.add({ cid, name: 'of ann' })
    const listOf = async (user: TestService) => {
      const { token } = (await user.call<{ token: string }>('POST', '/token')).body
      const answer = await fetch(`${service.url}/pins`, { headers: { authorization: `Bearer ${token}` } })
      return ((await answer.json()) as { count: number }).count
    }
    assert.deepEqual([await listOf(ann), await listOf(bob)], [1, 0])
  })

  test('what came in another way can be read by its CID, and no user may remove it', async () => {
    const { service, ann, cluster } = await opened()
    await using _ = service
    await cluster.pin(cid, { name: 'secret plan' })
    await cluster.settled()
    const { status, body } = await ann.get(cid)
    assert.deepEqual([status, body.requestid, body.status, body.pin], [200, cid, 'pinned', { cid }])
    assert.equal((await ann.list()).count, 0)
    assert.equal(await ann.remove(cid), 403)
    assert.equal((await ann.replace(cid, { cid: other })).status, 403)
    assert.deepEqual([...(await cluster.pinset()).keys()], [cid])
  })
})

suite('with one user, or none', () => {
  test('requests of clients of ipfs-cluster, whose ids are CIDs, are listed, found, replaced and removed', async () => {
    const cluster = await testCluster({ peers: 2 })
    await using service = await TestService.open(cluster, { basicAuth: { ann: 'hunter2' } })
    const ann = service.as('ann', 'hunter2')
    await cluster.pin(cid, { name: 'policy/x/mfs', metadata: { app: '1' }, replicationMin: 2, replicationMax: 2 })
    const [found] = (await ann.list({ name: 'policy/x/mfs', status: 'queued,pinning,pinned,failed' })).results
    assert.deepEqual([found?.requestid, found?.pin], [cid, { cid, name: 'policy/x/mfs', meta: { app: '1' } }])
    assert.equal((await ann.get(cid)).body.requestid, cid)
    const next = (await ann.replace(cid, { cid: other, name: 'policy/x/mfs' })).body
    assert.deepEqual([...(await cluster.pinset()).keys()], [other])
    const pin = (await cluster.pinset()).get(other)
    assert.deepEqual([pin?.replicationMin, pin?.replicationMax, pin?.pinUpdate], [2, 2, cid])
    // A client that uses the CID as the id of its own request.
    assert.equal((await ann.get(other)).body.requestid, other)
    assert.equal(await ann.remove(other), 202)
    assert.equal((await ann.get(next.requestid)).status, 404)
    assert.equal((await cluster.pinset()).size, 0)
  })

  test('removing a request leaves what other requests and other ways of pinning want', async () => {
    const cluster = await testCluster()
    await using service = await TestService.open(cluster)
    const own = { name: 'by hand', metadata: { a: 'b' } }
    await cluster.pin(cid, own)
    const asked = (await cluster.allocation(cid)).timestamp
    const { requestid } = (await service.add({ cid, name: 'remote' })).body
    assert.equal((await service.list({ cid })).count, 2)
    assert.equal(await service.remove(requestid), 202)
    const { name, metadata, timestamp } = await cluster.allocation(cid)
    assert.deepEqual({ name, metadata, timestamp }, { ...own, timestamp: asked })
    // The other way round: first a request, then another client.
    const later = (await service.add({ cid: other, name: 'remote' })).body.requestid
    await cluster.pin(other, { name: 'by hand' })
    assert.equal((await service.get(later)).body.pin.name, 'remote')
    assert.equal(await service.remove(later), 202)
    assert.equal((await cluster.pinset()).get(other)?.name, 'by hand')
    // And through the IPFS proxy.
    const last = (await service.add({ cid: testCid(3) })).body.requestid
    await cluster.pin(testCid(3), { existing: 'renew' })
    assert.equal(await service.remove(last), 202)
    assert.equal((await cluster.pinset()).has(testCid(3)), true)
  })

  test('metadata of a client never pass for a request', async () => {
    const cluster = await testCluster()
    await using service = await TestService.open(cluster)
    const meta = { 'pinsvc/0011223344556677': '{"created":"2026-05-11T10:17:41Z","name":"forged"}', pinsvc: 'only' }
    const { requestid } = (await service.add({ cid, meta })).body
    assert.equal((await service.list()).count, 1)
    assert.equal(await service.remove(requestid), 202)
    await cluster.pin(cid, { metadata: meta })
    assert.deepEqual(
      (await service.list()).results.map(({ requestid }) => requestid),
      [cid]
    )
  })
})

test('what a list costs is bounded, and what it counts', async () => {
  const cluster = await testCluster()
  for (let at = 0; at < 60; at++) await cluster.pin(testCid(at), { name: `pin ${at}`, timestamp: 1_000 + at })
  const owner = { user: '', isAlone: true }
  const limits = { countedMax: 30, beyondMax: 5, scannedMax: 20, tiedMax: 20 }
  const ask = (query: Record<string, string>) =>
    pageOf(cluster, readFilter(query), { owner, limits, reader: { takenBytes: 0, isAwaited: false, giveUp() {}, onDone() {} } })
  const wide = { ...limits, scannedMax: 1_000 }
  const counted = async (query: Record<string, string>) =>
    (
      await pageOf(cluster, readFilter(query), {
        owner,
        limits: wide,
        reader: { takenBytes: 0, isAwaited: false, giveUp() {}, onDone() {} }
      })
    ).count
  assert.deepEqual([await counted({}), await counted({ before: '1970-01-01T00:00:01.050Z' }), await counted({ limit: '50' })], [30, 15, 55])
  await assert.rejects(ask({ name: 'nobody', match: 'partial' }), error => isFault(error, 'refused'))
  const few = await ask({ name: 'pin 5', match: 'partial' })
  assert.equal(few.results.length, 10)
  assert.ok(few.count > few.results.length)
})

test('a pin that is removed while a list is made is not counted, and the page stays full', async () => {
  const cluster = await testCluster()
  for (let at = 0; at < 3; at++) await cluster.pin(testCid(at), { name: `pin ${at}`, timestamp: 1_000 + at })
  let removal: Promise<unknown> | undefined
  const api: Parameters<typeof pageOf>[0] = {
    allocation: (...args) => cluster.allocation(...args),
    requested: options => cluster.requested(options),
    async *statuses(options) {
      await (removal ??= cluster.unpin(testCid(2)))
      yield* cluster.statuses(options)
    }
  }
  const filter = readFilter({ status: 'queued,pinning,pinned,failed', limit: '2' })
  const reader = { takenBytes: 0, isAwaited: false, giveUp() {}, onDone() {} }
  const { count, results } = await pageOf(api, filter, { owner: { user: '', isAlone: true }, reader })
  assert.deepEqual([count, results.map(({ pin }) => pin.name)], [2, ['pin 1', 'pin 0']])
})

test('a pin holds some hundred requests; the next one is refused with the reason', async () => {
  const cluster = await testCluster()
  await using service = await TestService.open(cluster)
  const meta = { long: 'x'.repeat(30_000) }
  const statuses: number[] = []
  for (let at = 0; at < 10; at++) statuses.push((await service.add({ cid, meta, name: `${at}` })).status)
  assert.deepEqual([new Set(statuses.slice(0, 8)), statuses[9]], [new Set([202]), 422])
})

test('a job that repeats its request goes on working, and its latest ids answer', async () => {
  const cluster = await testCluster()
  await using service = await TestService.open(cluster)
  const ids: string[] = []
  for (let run = 0; run < 12; run++) ids.push((await service.add({ cid, meta: { long: 'x'.repeat(30_000) } })).body.requestid)
  const statuses = await Array.fromAsync(ids, async id => (await service.get(id)).status)
  assert.deepEqual(statuses, [...Array(4).fill(404), ...Array(8).fill(200)])
  assert.deepEqual(await Array.fromAsync(cluster.trash()), [])
})

test('faults of the cluster have a status that says whether to ask again', async () => {
  const cluster = await testCluster()
  await using service = await TestService.open(cluster)
  const faults = [
    [{ code: 'no_leader', voters: 3, reached: 1 }, 503, 'SERVICE_UNAVAILABLE'],
    [{ code: 'not_enough_peers', wanted: 2, available: 1 }, 507, 'INSUFFICIENT_STORAGE'],
    [{ code: 'overloaded', retryAfterMs: 1_000 }, 429, 'TOO_MANY_REQUESTS']
  ] as const
  for (const [fault, status, reason] of faults) {
    cluster.pin = rejecting(new ClusterError(fault, 'not now'))
    const answer = await service.call<{ error: unknown }>('POST', '/pins', { cid })
    assert.deepEqual([answer.status, answer.body.error], [status, { reason, details: 'not now' }])
  }
})
