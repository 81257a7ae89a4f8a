/** What clients of ipfs-cluster ask a peer for beside pins: metrics, alerts, the graph of connections, garbage collection. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { collectToDocument } from '../../../proxy/rest/garbage.ts'
import type { Collected, PeerInfo } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { clusterWithGarbage, garbage } from '../../support/garbage.ts'
import { changeOverview } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer } from '../../support/rest.ts'
import { type TestCluster, testCluster } from '../../support/test-cluster.ts'

const [first, second, third] = peerIds

/** Replaces fields of what the peers say about themselves, in their order. */
function changeInfos(cluster: TestCluster, fields: readonly Partial<PeerInfo>[]): void {
  const { peers } = cluster
  cluster.peers = async function* (options) {
    for await (const peer of peers(options)) yield { ...peer, ...fields[peerIds.indexOf(peer.id)] }
  }
}

async function get(url: string) {
  const answer = await fetch(url)
  assert.equal(answer.status, 200, url)
  return JSON.parse(await answer.text())
}

suite('metrics', () => {
  test('are those of the members that were heard of within 30 seconds, with the times of that', async () => {
    const cluster = await testCluster({ peers: 3 })
    changeOverview(cluster, {}, [{ queued: 250_000 }, { silentMs: 4_000 }, { silentMs: 30_000 }])
    await using server = await openTestServer(cluster)
    const beforeMs = Date.now()
    const metrics = await get(`${server.url}/monitor/metrics/pinqueue`)
    assert.deepEqual(
      metrics.map(({ peer, value, weight }: Record<string, unknown>) => [peer, value, weight]),
      [
        [first, '250000', -2],
        [second, '0', 0]
      ]
    )
    const heardMs = metrics[1].received_at / 1e6
    assert.ok(heardMs >= beforeMs - 4_001 && heardMs <= Date.now() - 3_999, String(heardMs))
    assert.equal(Math.round((metrics[1].expire - metrics[1].received_at) / 1e6), 30_000)
  })

  test('have the tags of the peers that say any', async () => {
    const cluster = await testCluster({ peers: 2 })
    changeOverview(cluster, {}, [{ tags: { region: 'eu', group: 'a' } }, { tags: { region: 'us' } }])
    await using server = await openTestServer(cluster)
    assert.deepEqual(await get(`${server.url}/monitor/metrics`), ['freespace', 'ping', 'pinqueue', 'tag:group', 'tag:region'])
    const samples = async (name: string) =>
      (await get(`${server.url}/monitor/metrics/${name}`)).map(({ peer, value, partitionable }: Record<string, unknown>) => [
        peer,
        value,
        partitionable
      ])
    assert.deepEqual(await samples('tag:region'), [
      [first, 'eu', true],
      [second, 'us', true]
    ])
    assert.deepEqual(await samples('tag:group'), [[first, 'a', true]])
    assert.deepEqual(await samples('tag:constructor'), [])
  })

  test('have whole numbers that a signed 64-bit integer can take, also where a Kubo has no limit', async () => {
    const cluster = await testCluster({ peers: 2 })
    changeOverview(cluster, {}, [{ freeBytes: 2 ** 64 }, { freeBytes: 5 }])
    await using server = await openTestServer(cluster)
    const text = await (await fetch(`${server.url}/monitor/metrics/freespace`)).text()
    const numbers = [...text.matchAll(/"(?:expire|weight|received_at)":([^,}]+)/g)].map(([, digits = '']) => digits)
    assert.equal(numbers.length, 6)
    for (const digits of numbers) assert.ok(/^\d+$/.test(digits) && BigInt(digits) < 2n ** 63n, digits)
  })

  test('of free space are missing for a Kubo that is full, or does not say', async () => {
    const cluster = await testCluster({ peers: 2 })
    changeOverview(cluster, {}, [{ freeBytes: 0 }, { freeBytes: null }])
    await using server = await openTestServer(cluster)
    assert.deepEqual(await get(`${server.url}/monitor/metrics/freespace`), [])
  })

  test('of the kind ping name the peer and its Kubo, with the addresses that lead there from elsewhere', async () => {
    const cluster = await testCluster({ peers: 2 })
    const addresses = ['/ip4/127.0.0.1/tcp/4001', '/ip6/::1/tcp/4001', '/ip4/10.0.0.1/tcp/4001', '/dns4/kubo/tcp/4001']
    changeInfos(cluster, [{ ipfs: { id: third, addresses, error: '' } }, { ipfs: { id: null, addresses: [], error: '' } }])
    await using server = await openTestServer(cluster)
    const metrics = await get(`${server.url}/monitor/metrics/ping`)
    const values = metrics.map(({ value }: { value: string }) => JSON.parse(value))
    assert.deepEqual(values[0], { peer_name: 'peer-0', ipfs_id: third, ipfs_addresses: addresses.slice(2) })
    assert.deepEqual(values[1], { peer_name: 'peer-1' })
  })

  test('have names, and one that nobody knows is an empty list', async () => {
    await using server = await openTestServer(await testCluster())
    const names = await get(`${server.url}/monitor/metrics`)
    assert.deepEqual(names, ['freespace', 'ping', 'pinqueue', 'tag:group'])
    for (const name of names) assert.equal((await get(`${server.url}/monitor/metrics/${name}`))[0]?.name, name)
    for (const name of ['tag:region', 'toString']) assert.deepEqual(await get(`${server.url}/monitor/metrics/${name}`), [])
  })
})

test('a member that has been silent for 30 seconds is an alert, the latest first; one that was never heard of is none', async () => {
  const beforeMs = Date.now()
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  assert.deepEqual(await get(`${server.url}/health/alerts`), [])
  changeOverview(cluster, {}, [{}, { silentMs: 90_000 }, { silentMs: 40_000 }])
  const alerts = await get(`${server.url}/health/alerts`)
  assert.deepEqual(
    alerts.map(({ peer, name }: Record<string, unknown>) => [peer, name]),
    [
      [third, 'ping'],
      [second, 'ping']
    ]
  )
  const answeredAtMs = Date.parse(alerts[0].triggered_at) + 10_000
  assert.ok(answeredAtMs >= beforeMs && answeredAtMs <= Date.now(), String(answeredAtMs))
  changeOverview(cluster, {}, [{}, { silentMs: 0 }, { role: 'unreachable', silentMs: 0 }])
  assert.deepEqual(await get(`${server.url}/health/alerts`), [])
})

suite('the graph', () => {
  test('has each connection at both ends, and no Kubo that does not answer', async () => {
    const cluster = await testCluster({ peers: 3 })
    await cluster.member(2).stop()
    const kubo = (id: string) => ({ id, addresses: [], error: '' })
    changeInfos(cluster, [
      { ipfs: kubo('kubo-0'), links: { peers: [second], kubos: [] } },
      { ipfs: kubo('kubo-1'), links: { peers: [first, third], kubos: ['kubo-0', 'kubo-outside-the-cluster'] } },
      { ipfs: { id: null, addresses: [], error: 'connection refused' }, error: 'connection refused' }
    ])
    await using server = await openTestServer(cluster)
    assert.deepEqual(await get(`${server.url}/health/graph`), {
      cluster_id: first,
      id_to_peername: { [first]: 'peer-0', [second]: 'peer-1', [third]: 'peer-2' },
      ipfs_links: { 'kubo-0': ['kubo-1'], 'kubo-1': ['kubo-0'] },
      cluster_links: { [first]: [second], [second]: [first, third], [third]: [second] },
      cluster_trust_links: { [first]: true, [second]: true, [third]: true },
      cluster_to_ipfs: { [first]: 'kubo-0', [second]: 'kubo-1' }
    })
  })

  test('has the connections of this peer to members that do not name theirs', async () => {
    const cluster = await testCluster({ peers: 3 })
    await cluster.member(2).stop()
    const all = await Array.fromAsync(cluster.peers(), ({ links: _, ...peer }) => peer)
    cluster.peers = async function* () {
      yield* all
    }
    await using server = await openTestServer(cluster)
    const { cluster_links: links } = await get(`${server.url}/health/graph`)
    assert.deepEqual(links, { [first]: [second], [second]: [first], [third]: [] })
  })
})

test('bandwidth is an empty object: it is not measured', async () => {
  await using server = await openTestServer(await testCluster())
  assert.deepEqual(await get(`${server.url}/health/bandwidth`), {})
})

suite('a garbage collection', () => {
  test('is one document with what each peer has removed, or why it could not', async () => {
    await using server = await openTestServer(await clusterWithGarbage())
    const collect = async (query: string) => {
      const answer = await fetch(`${server.url}/ipfs/gc${query}`, { method: 'POST' })
      assert.equal(answer.status, 200)
      return JSON.parse(await answer.text())
    }
    const own = { peer: first, peername: 'peer-0', keys: [{ key: garbage }] }
    assert.deepEqual(await collect('?local=true'), { peer_map: { [first]: own } })
    assert.deepEqual(await collect(''), {
      peer_map: {
        [first]: own,
        [second]: { peer: second, peername: 'peer-1', keys: [{ key: garbage }] },
        [third]: { peer: third, peername: 'peer-2', keys: [], error: 'connection refused' }
      }
    })
    assert.equal((await fetch(`${server.url}/ipfs/gc`)).status, 405)
  })

  test('names so many blocks as fit into memory, all errors, and how many blocks are left out', async () => {
    const cluster = await testCluster()
    cluster.collectGarbage = async function* (): AsyncGenerator<Collected, void, undefined> {
      for (let at = 0; at < 5; at++) yield { peer: first, cid: testCid(at), error: '' }
      yield { peer: first, cid: null, error: 'a block cannot be read' }
    }
    const { peer_map: peers } = await collectToDocument(cluster, { local: true, namedMax: 2 })
    const [{ keys }] = Object.values(peers as Record<string, { keys: unknown }>) as [{ keys: { key: string | null; error?: string }[] }]
    assert.deepEqual(keys.slice(0, 3), [{ key: testCid(0) }, { key: testCid(1) }, { key: null, error: 'a block cannot be read' }])
    assert.match(keys[3]?.error ?? '', /^3 more blocks were removed/)
    assert.equal(keys.length, 4)
  })
})

test('a duration in an option may have days, as on the command line', async () => {
  const asked: unknown[] = []
  const cluster = await testCluster()
  cluster.setDuty = async (_peer, _duty, { forMs }: { forMs?: number | undefined; signal?: unknown } = {}) => void asked.push(forMs)
  await using server = await openTestServer(cluster)
  for (const length of ['for=1d12h', 'for-ms=5000'])
    await fetch(`${server.url}/peers/${first}/duty?duty=maintenance&${length}`, { method: 'POST' })
  assert.deepEqual(asked, [36 * 3_600_000, 5_000])
})
