/** The rules of the specification, one by one. @see https://ipfs.github.io/pinning-services-api-spec/ */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { TestService } from '../../support/pinning.ts'
import { answering, type TestCluster, testCluster } from '../../support/test-cluster.ts'

const [first, second, third] = [testCid(1), testCid(2), testCid(3)] as const
const origin = '/ip4/203.0.113.7/tcp/4001/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN'

/** @param names of pins, made one after the other */
async function serviceWith(...names: readonly string[]): Promise<{ cluster: TestCluster; service: TestService; ids: readonly string[] }> {
  const cluster = await testCluster()
  const service = await TestService.open(cluster)
  const ids: string[] = []
  for (const [at, name] of names.entries()) ids.push((await service.add({ cid: testCid(at + 1), name })).body.requestid)
  return { cluster, service, ids }
}

suite('a pin object', () => {
  test('is accepted with 202 and comes back with its fields, a request id, a status and the time', async () => {
    const { service, cluster } = await serviceWith()
    await using _ = service
    const pin = { cid: first, name: 'Précieux.pdf', origins: [origin], meta: { app_id: '99986338' } }
    const before = Date.now()
    const { status, body } = await service.add(pin)
    assert.equal(status, 202)
    assert.deepEqual(body.pin, pin)
    assert.ok(['queued', 'pinning', 'pinned'].includes(body.status))
    assert.match(body.created, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/)
    assert.ok(Math.abs(Date.parse(body.created) - before) < 5_000)
    const agreed = (await cluster.pinset()).get(first)
    assert.deepEqual([agreed?.mode, agreed?.name, agreed?.origins], ['recursive', 'Précieux.pdf', [origin]])
    assert.deepEqual((await service.get(body.requestid)).body.pin, pin)
  })

  test('needs only a cid', async () => {
    const { service } = await serviceWith()
    await using _ = service
    assert.deepEqual((await service.add({ cid: first })).body.pin, { cid: first })
    // As Go writes an empty one.
    assert.equal((await service.call('POST', '/pins', { cid: second, name: '', origins: null, meta: null })).status, 202)
  })

  test('that is wrong is refused with 400, with the field and what it should be', async () => {
    const { service, cluster } = await serviceWith()
    await using _ = service
    const wrong: readonly (readonly [unknown, RegExp])[] = [
      ['{', /no pin/],
      ['[]', /no pin/],
      [{}, /no cid/],
      [{ cid: 'Qm1' }, /^cid invalid/],
      [{ cid: first, name: 1 }, /^name/],
      [{ cid: first, name: 'é'.repeat(256) }, /^name invalid.*255/],
      [{ cid: first, origins: ['203.0.113.7'] }, /^origins/],
      [{ cid: first, origins: 'x' }, /^origins/],
      [{ cid: first, meta: { a: 1 } }, /^meta/],
      [{ cid: first, meta: Object.fromEntries(Array.from({ length: 1_001 }, (_, at) => [at, ''])) }, /^meta invalid.*1000/]
    ]
    for (const [body, details] of wrong) {
      const answer = await service.call<{ error: { reason: string; details: string } }>('POST', '/pins', body)
      assert.deepEqual([answer.status, answer.body.error.reason], [400, 'BAD_REQUEST'], JSON.stringify(body))
      assert.match(answer.body.error.details, details)
    }
    assert.equal((await service.add({ cid: first, name: 'é'.repeat(255) })).status, 202)
    assert.equal((await cluster.pinset()).size, 1)
  })

  test('has another request id each time, also for the same cid, name and user', async () => {
    const { service } = await serviceWith()
    await using _ = service
    const answers = await Promise.all([1, 2, 3].map(() => service.add({ cid: first, name: 'same' })))
    assert.equal(new Set(answers.map(({ body }) => body.requestid)).size, 3)
    assert.equal(new Set(answers.map(({ body }) => body.created)).size, 3)
    assert.equal((await service.list()).count, 3)
  })

  test('is removed with 202 and no body, and is not found then', async () => {
    const { service, cluster, ids } = await serviceWith('a')
    await using _ = service
    const { status, body } = await service.call('DELETE', `/pins/${ids[0]}`)
    assert.deepEqual([status, body], [202, undefined])
    assert.equal((await cluster.pinset()).size, 0)
    for (const method of ['GET', 'DELETE']) {
      const answer = await service.call<{ error: { reason: string } }>(method, `/pins/${ids[0]}`)
      assert.deepEqual([answer.status, answer.body.error.reason], [404, 'NOT_FOUND'])
    }
    assert.equal((await service.get('nonsense')).status, 404)
  })

  test('is replaced: the new one has an id of its own, and the old id is gone', async () => {
    const { service, cluster, ids } = await serviceWith('policy/x/mfs')
    await using _ = service
    const { status, body } = await service.replace(ids[0] ?? '', { cid: second, name: 'policy/x/mfs' })
    assert.equal(status, 202)
    assert.notEqual(body.requestid, ids[0])
    assert.equal(body.pin.cid, second)
    assert.equal((await service.get(ids[0] ?? '')).status, 404)
    assert.equal((await service.get(body.requestid)).status, 200)
    assert.deepEqual([...(await cluster.pinset()).keys()], [second])
    assert.equal((await service.replace(ids[0] ?? '', { cid: third })).status, 404)
    assert.equal((await cluster.pinset()).has(third), false)
    // Also by one for the same content.
    const again = await service.replace(body.requestid, { cid: second, name: 'renamed' })
    assert.equal((await service.get(body.requestid)).status, 404)
    assert.equal((await service.get(again.body.requestid)).body.pin.name, 'renamed')
  })
})

suite('the status of a pin', () => {
  test('is pinning with how far it is, then pinned; failed with the reason', async () => {
    const { service, cluster } = await serviceWith()
    await using _ = service
    cluster.hold(first)
    const { requestid } = (await service.add({ cid: first })).body
    await cluster.settled()
    const under = (await service.get(requestid)).body
    assert.equal(under.status, 'pinning')
    assert.match(under.info?.status_details ?? '', /peer-0: (\d+) blocks, \1(?:00) bytes fetched/)
    cluster.release(first)
    await cluster.settled()
    assert.equal((await service.get(requestid)).body.status, 'pinned')
    cluster.fail(second, 'nobody has it')
    const failing = (await service.add({ cid: second })).body
    await cluster.settled()
    const { status, info } = (await service.get(failing.requestid)).body
    assert.equal(status, 'failed')
    assert.match(info?.status_details ?? '', /peer-0: nobody has it/)
  })

  test('comes with delegates: addresses of the Kubos that are to hold it, each with its id', async () => {
    const kubo = '12D3KooWHdNTvK5F1XCBBGm3Xt6vZ6aPHZ4XFzXqgYsKZ5pd6aJq'
    const at = (address: string) => `${address}/p2p/${kubo}`
    const addresses = ['/ip4/127.0.0.1/tcp/4001', '/ip4/10.0.0.1/tcp/4001', '/ip4/203.0.113.9/tcp/4001'].map(at)
    for (const count of [3, 2, 1]) {
      const identity = answering({ ID: kubo, Addresses: addresses.slice(0, count) })
      await using service = await TestService.open(await testCluster({ prepare: ({ faults }) => faults.set('id', identity) }))
      assert.deepEqual((await service.add({ cid: first })).body.delegates, [addresses[count - 1]])
    }
  })

  test('has its delegates also if the status does not come in time', async t => {
    const kubo = '12D3KooWHdNTvK5F1XCBBGm3Xt6vZ6aPHZ4XFzXqgYsKZ5pd6aJq'
    const address = `/ip4/203.0.113.9/tcp/4001/p2p/${kubo}`
    const cluster = await testCluster({ prepare: ({ faults }) => faults.set('id', answering({ ID: kubo, Addresses: [address] })) })
    await using service = await TestService.open(cluster)
    await service.add({ cid: first })
    const { mock } = t.mock.method(cluster, 'statuses', () => assert.fail('too late'))
    const { body } = await service.add({ cid: second })
    assert.equal(mock.callCount(), 1)
    assert.deepEqual([body.status, body.delegates], ['queued', [address]])
  })
})

suite('a list', () => {
  const names = Array.from({ length: 25 }, (_, at) => `pin ${at}`)
  const newest = names.toReversed()

  test('has the ten latest, from the latest to the oldest, and counts all', async () => {
    const { service } = await serviceWith(...names)
    await using _ = service
    const { count, results } = await service.list()
    assert.equal(count, 25)
    assert.deepEqual(
      results.map(({ pin }) => pin.name),
      newest.slice(0, 10)
    )
  })

  test('is read on from the time of its last item, without gaps and repetitions', async () => {
    const { service } = await serviceWith(...names)
    await using _ = service
    const seen: (string | undefined)[] = []
    const counts: number[] = []
    for (let before = ''; ;) {
      const { count, results } = await service.list({ limit: '10', ...(before && { before }) })
      counts.push(count)
      seen.push(...results.map(({ pin }) => pin.name))
      if (count === results.length) break
      before = results.at(-1)?.created ?? ''
    }
    assert.deepEqual(seen, newest)
    assert.deepEqual(counts, [25, 15, 5])
  })

  test('takes a limit from 1 to 1000', async () => {
    const { service } = await serviceWith('a', 'b', 'c')
    await using _ = service
    assert.deepEqual([(await service.list({ limit: '1' })).results.length, (await service.list({ limit: '1000' })).results.length], [1, 3])
    for (const limit of ['0', '1001', '-1', 'x', '1.5'])
      assert.equal((await service.call('GET', `/pins?limit=${limit}`)).status, 400, limit)
  })

  test('of some time excludes both ends', async () => {
    const { service } = await serviceWith('a', 'b', 'c')
    await using _ = service
    const [c, , a] = (await service.list()).results.map(({ created }) => created)
    const { count, results } = await service.list({ before: c ?? '', after: a ?? '' })
    assert.deepEqual([count, results.map(({ pin }) => pin.name)], [1, ['b']])
    assert.equal((await service.list({ after: '2020-07-27T17:32:28Z' })).count, 3)
    assert.equal((await service.list({ before: '2020-07-27T17:32:28+02:00' })).count, 0)
    assert.equal((await service.call('GET', '/pins?before=yesterday')).status, 400)
  })

  test('of cids takes several, repeated or between commas', async () => {
    const { service } = await serviceWith('a', 'b', 'c')
    await using _ = service
    const found = async (query: string) => {
      const { body } = await service.call<{ results: { pin: { name: string } }[] }>('GET', `/pins?${query}`)
      return body.results.map(({ pin }) => pin.name)
    }
    assert.deepEqual(await found(`cid=${first}`), ['a'])
    assert.deepEqual(await found(`cid=${first}&cid=${third}`), ['c', 'a'])
    assert.deepEqual(await found(`cid=${first},${third}`), ['c', 'a'])
    assert.deepEqual(await found(`cid=${first},${third}&name=c`), ['c'])
    assert.deepEqual(await found(`cid=${testCid(99)}`), [])
    assert.equal((await service.call('GET', '/pins?cid=x')).status, 400)
  })

  test('of names matches exactly, or as asked', async () => {
    const { service } = await serviceWith('PreciousData.pdf', 'preciousdata.pdf', 'Data')
    await using _ = service
    const found = async (name: string, match?: string) =>
      (await service.list({ name, ...(match && { match }) })).results.map(({ pin }) => pin.name)
    assert.deepEqual(await found('PreciousData.pdf'), ['PreciousData.pdf'])
    assert.deepEqual(await found('PreciousData.pdf', 'exact'), ['PreciousData.pdf'])
    assert.deepEqual(await found('PRECIOUSDATA.PDF', 'iexact'), ['preciousdata.pdf', 'PreciousData.pdf'])
    assert.deepEqual(await found('Data', 'partial'), ['Data', 'PreciousData.pdf'])
    assert.deepEqual(await found('data', 'ipartial'), ['Data', 'preciousdata.pdf', 'PreciousData.pdf'])
    assert.equal((await service.call('GET', '/pins?name=a&match=regexp')).status, 400)
  })

  test('of statuses takes several, repeated or between commas; without one it has all', async () => {
    const { service, cluster } = await serviceWith('pinned')
    await using _ = service
    cluster.hold(second)
    cluster.fail(third, 'nobody has it')
    await service.add({ cid: second, name: 'pinning' })
    await service.add({ cid: third, name: 'failed' })
    await cluster.settled()
    const found = async (query: string) => {
      const { body } = await service.call<{ count: number; results: { pin: { name: string } }[] }>('GET', `/pins?${query}`)
      assert.equal(body.count, body.results.length)
      return body.results.map(({ pin }) => pin.name)
    }
    for (const status of ['pinned', 'pinning', 'failed']) assert.deepEqual(await found(`status=${status}`), [status])
    assert.deepEqual(await found('status=queued'), [])
    assert.deepEqual(await found('status=pinned,failed'), ['failed', 'pinned'])
    assert.deepEqual(await found('status=pinned&status=failed'), ['failed', 'pinned'])
    assert.deepEqual(await found(''), ['failed', 'pinning', 'pinned'])
    assert.equal((await service.call('GET', '/pins?status=unpinned')).status, 400)
  })

  test('of metadata has those with all the entries', async () => {
    const { service } = await serviceWith()
    await using _ = service
    await service.add({ cid: first, name: 'a', meta: { app: '1', user: 'x' } })
    await service.add({ cid: second, name: 'b', meta: { app: '1' } })
    const found = async (meta: unknown) => (await service.list({ meta: JSON.stringify(meta) })).results.map(({ pin }) => pin.name)
    assert.deepEqual(await found({ app: '1' }), ['b', 'a'])
    assert.deepEqual(await found({ app: '1', user: 'x' }), ['a'])
    assert.deepEqual(await found({ app: '2' }), [])
    assert.equal((await service.call('GET', '/pins?meta=map[app:1]')).status, 400)
  })
})

test('every failure has a reason and details, also without a token or with a wrong one', async () => {
  await using service = await TestService.open(await testCluster(), { basicAuth: { ann: 'hunter2' } })
  for (const [headers, details] of [
    [{}, /no auth provided/],
    [{ authorization: 'Bearer nonsense' }, /invalid token/]
  ] as const) {
    const answer = await fetch(`${service.url}/pins`, { headers })
    const { error } = (await answer.json()) as { error: { reason: string; details: string } }
    assert.deepEqual([answer.status, error.reason], [401, 'UNAUTHORIZED'])
    assert.match(error.details, details)
  }
  const { token } = (await service.as('ann', 'hunter2').call<{ token: string }>('POST', '/token')).body
  assert.equal((await fetch(`${service.url}/pins`, { headers: { authorization: `Bearer ${token}` } })).status, 200)
  assert.equal((await fetch(`${service.url}/health`)).status, 204)
  const missing = await service.as('ann', 'hunter2').call<{ error: { reason: string } }>('GET', '/nowhere')
  assert.deepEqual([missing.status, missing.body.error.reason], [404, 'NOT_FOUND'])
})
