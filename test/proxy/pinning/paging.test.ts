/** Paging by `created`, for clients that keep all of its decimals and for those that keep fewer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listLimits } from '../../../proxy/pinning/listing.ts'
import { testCid } from '../../support/cids.ts'
import { TestService } from '../../support/pinning.ts'
import { type TestCluster, testCluster } from '../../support/test-cluster.ts'

/** What each client sends as `before`. */
const clients = {
  Go: (created: string) => created.replace(/\.?0*Z$/, 'Z'),
  Python: (created: string) => created.replace(/\d{3}Z$/, '+00:00'),
  JavaScript: (created: string) => new Date(created).toISOString()
}
const someMs = Date.parse('2026-05-11T10:17:41.123Z')
const times = {
  'without a time': () => 0,
  'in groups with one millisecond': (seed: number) => someMs + Math.floor(seed / 37),
  'with and without a time': (seed: number) => (seed % 2 === 0 ? 0 : someMs + (seed % 7))
}

for (const [kind, timeOf] of Object.entries(times)) {
  test(`of pins ${kind}`, async t => {
    const cluster = await clusterWith(150, timeOf)
    await using service = await TestService.open(cluster)
    for (const [client, beforeOf] of Object.entries(clients)) {
      await t.test(`a client in ${client} reads each pin once`, async () => {
        assert.deepEqual((await readAll(service, beforeOf, { limit: '10' })).toSorted(), [...(await cluster.pinset()).keys()].toSorted())
        assert.equal((await readAll(service, beforeOf, { limit: '4', name: 'third', match: 'partial', status: 'pinned' })).length, 50)
      })
    }
  })
}

test('any number of pins without a time is read by milliseconds', async () => {
  await using service = await TestService.open(await clusterWith(listLimits.tiedMax + 300, () => 0))
  assert.equal(new Set(await readAll(service, clients.JavaScript, { limit: '200' })).size, listLimits.tiedMax + 300)
})

test('a millisecond that fits on no page is read with all decimals, and is an error without them', async () => {
  await using service = await TestService.open(await clusterWith(listLimits.tiedMax + 300, () => someMs))
  assert.equal((await service.list({ limit: '200' })).results.length, 200)
  assert.equal(new Set(await readAll(service, clients.Go, { limit: '200' })).size, listLimits.tiedMax + 300)
  await assert.rejects(readAll(service, clients.JavaScript, { limit: '200' }), /status 422.*send created with all its decimals/)
})

async function clusterWith(count: number, timeOf: (seed: number) => number): Promise<TestCluster> {
  const cluster = await testCluster()
  const pin = (seed: number) => cluster.pin(testCid(seed), { name: seed % 3 === 0 ? 'third' : '', timestamp: timeOf(seed) })
  await Promise.all(Array.from({ length: count }, (_, seed) => pin(seed)))
  await cluster.settled()
  return cluster
}

async function readAll(service: TestService, beforeOf: (created: string) => string, query: Record<string, string>): Promise<string[]> {
  const cids: string[] = []
  for (let before = ''; ;) {
    const { count, results } = await service.list({ ...query, before })
    cids.push(...results.map(({ pin }) => pin.cid))
    if (count === results.length) return cids
    assert.ok(results.length >= Number(query.limit), 'only the last page is short')
    before = beforeOf(results.at(-1)?.created ?? '')
  }
}
