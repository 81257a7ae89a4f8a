import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics } from '../../../proxy/metrics/metrics.ts'
import { openMetricsServer } from '../../../proxy/metrics/server.ts'
import { ClusterError } from '../../../src/errors.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import type { Problem, Urgency } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { changeOverview, rejecting } from '../../support/overrides.ts'
import { partsOf, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const log = openLog({ level: 'silent', name: 'test' })

test('metrics are read at scrape time, and calls are counted', async () => {
  const cluster = await testCluster()
  const metrics = new Metrics(partsOf(cluster))
  await using server = await openMetricsServer({ metrics, log }, { listen: '/ip4/127.0.0.1/tcp/0', hostNames: [] })
  const url = urlOf(socketAddressOf(server.addresses[0] ?? ''))
  const lines = async () => (await (await fetch(`${url}/metrics`)).text()).split('\n').filter(line => !line.startsWith('#'))
  assert.ok((await lines()).includes('ipfscluster_pins 0'))
  cluster.hold(testCid(1))
  await cluster.pin(testCid(1))
  await cluster.settled()
  await until('the space is estimated', async () => (await cluster.overview()).capacity?.fitBytes)
  changeOverview(cluster, {}, [{ freeBytes: 12_345_678_901 }])
  metrics.countUnreplicated('pin/future')
  const received = await lines()
  assert.ok(received.includes('ipfscluster_pins 1'))
  assert.ok(received.includes('ipfscluster_pins_pinning 1'))
  assert.ok(received.includes('ipfscluster_pins_ipfs_pins 0'))
  assert.ok(received.includes('ipfscluster_informer_disk 12345678901'))
  assert.deepEqual(
    received.filter(line => /^flotilla_(kubo_\w+_bytes|capacity)/.test(line)),
    ['flotilla_kubo_used_bytes 1000', 'flotilla_kubo_total_bytes 100000000000', 'flotilla_capacity_fit_bytes 98999999000']
  )
  assert.ok(received.includes('flotilla_unreplicated_pinning_calls_total{command="pin/future",fate="refused"} 1'))
})

test('pins that Kubo was asked for are counted under the names of ipfs-cluster', async () => {
  const requests = { asked: 3, failed: 1 }
  const metrics = new Metrics({ ...partsOf(await testCluster()), pinRequests: () => requests })
  const lines = async () => (await metrics.text()).split('\n')
  for (const line of ['ipfscluster_pins_pin_add 3', 'ipfscluster_pins_pin_add_errors 1']) assert.ok((await lines()).includes(line), line)
  requests.asked = 5
  assert.ok((await lines()).includes('ipfscluster_pins_pin_add 5'))
})

test('the age of the last complete backup is absent until there is one', async () => {
  const cluster = await testCluster()
  const overview = await cluster.overview()
  const metrics = new Metrics(partsOf(cluster))
  for (const ageMs of [null, 90_000]) {
    cluster.overview = async () => ({ ...overview, backup: { completeAt: ageMs, ageMs, last: null, dueAt: null } })
    assert.equal(/^flotilla_backup_age_seconds (.*)$/m.exec(await metrics.text())?.[1], ageMs === null ? undefined : '90')
  }
})

test('followers of published pinsets are counted, but not before all have had time to report', async () => {
  const cluster = await testCluster()
  const metrics = new Metrics(partsOf(cluster))
  assert.doesNotMatch(await metrics.text(), /^flotilla_followers/m)
  const publication = await cluster.publish('books', { addresses: ['https://a.example'] })
  let isSettling = false
  cluster.publications = async () => [
    { ...publication, copies: { ...publication.copies, proven: 3, alone: 7, reportedAt: Date.now() - 60_000, isSettling } }
  ]
  const received = await metrics.text()
  assert.match(received, /^flotilla_followers\{pinset="books"\} 3$/m)
  assert.match(received, /^flotilla_followers_pins_alone\{pinset="books"\} 7$/m)
  assert.match(received, /^flotilla_followers_report_age_seconds\{pinset="books"\} 6[01]$/m)
  isSettling = true
  assert.doesNotMatch(await metrics.text(), /^flotilla_followers(_pins_alone)?\{/m)
  // The other metrics are still served.
  cluster.publications = () => Promise.reject(new Error('Kubo is away'))
  assert.match(await metrics.text(), /^ipfscluster_pins 0$/m)
})

test('one overview of the cluster is enough for all metrics', async () => {
  const cluster = await testCluster()
  const overview = await cluster.overview()
  let calls = 0
  cluster.overview = async () => {
    calls++
    return overview
  }
  assert.match(await new Metrics(partsOf(cluster)).text(), /^ipfscluster_pins 0$/m)
  assert.equal(calls, 1)
})

test('each present problem has its age, with the peer and how urgent it is', async () => {
  const cluster = await testCluster()
  const overview = await cluster.overview()
  const [peer] = overview.peers
  const kuboGone = (urgency: Urgency, secondsAgo: number): Problem => {
    const since = Date.now() - secondsAgo * 1_000
    return { id: 'a', code: 'kubo-unreachable', urgency, since, peers: peer ? [peer.id] : [], figures: {}, text: '', help: [] }
  }
  let problemDetails: readonly Problem[] = []
  cluster.overview = async () => ({ ...overview, problemDetails })
  const metrics = new Metrics(partsOf(cluster))
  const samples = async () => (await metrics.text()).split('\n').filter(line => /^flotilla_problem_age/.test(line))
  assert.deepEqual(await samples(), [])
  problemDetails = [kuboGone('mending', 60)]
  const labels = (severity: string) => `code="kubo-unreachable",severity="${severity}",peer="${peer?.name}"`
  assert.match((await samples()).join(), new RegExp(`\\{${labels('warning')}\\} (60|61)$`))
  problemDetails = [kuboGone('act', 90)]
  assert.match((await samples()).join(), new RegExp(`^flotilla_problem_age_seconds\\{${labels('critical')}\\} (90|91)$`))
  problemDetails = []
  assert.deepEqual(await samples(), [])
})

test('free space that is not known has no sample, and comes back', async () => {
  const cluster = await testCluster()
  const overview = await cluster.overview()
  let freeBytes: number | null = null
  cluster.overview = async () => ({ ...overview, peers: overview.peers.map(peer => ({ ...peer, freeBytes })) })
  const metrics = new Metrics(partsOf(cluster))
  const samples = async () => (await metrics.text()).split('\n').filter(line => line.startsWith('ipfscluster_informer_disk'))
  assert.deepEqual(await samples(), [])
  freeBytes = 5
  assert.deepEqual(await samples(), ['ipfscluster_informer_disk 5'])
  freeBytes = null
  assert.deepEqual(await samples(), [])
})

test('there is nothing else, and a failure has a reason', async () => {
  const cluster = await testCluster()
  await using server = await openMetricsServer(
    { metrics: new Metrics(partsOf(cluster)), log },
    { listen: '/ip4/127.0.0.1/tcp/0', hostNames: [] }
  )
  const url = urlOf(socketAddressOf(server.addresses[0] ?? ''))
  assert.equal((await fetch(`${url}/`)).status, 404)
  assert.equal((await fetch(`${url}/metrics`, { method: 'POST' })).status, 405)
  cluster.overview = rejecting(new ClusterError({ code: 'not_ready' }, 'this peer is joining'))
  const failed = await fetch(`${url}/metrics`)
  assert.deepEqual([failed.status, await failed.text()], [500, 'this peer is joining\n'])
})

test('commits, elections, the process and workers are measured', async () => {
  const cluster = await testCluster({ peers: 3 })
  const { peer } = cluster.member(1)
  const metrics = new Metrics(partsOf(peer))
  await using tasks = new Tasks(() => {})
  tasks.spawn(cluster.clock, { name: 'always failing', intervalMs: 1, work: () => assert.fail('broken') })
  await peer.pin(testCid(1))
  const text = await metrics.text()
  assert.match(text, /^flotilla_leader_changes_total 0$/m)
  const positive = ['flotilla_commit_seconds_count', 'process_resident_memory_bytes', 'flotilla_worker_runs_total{worker="reconciler"}']
  for (const series of [...positive, 'flotilla_worker_errors_total{worker="always failing"}'])
    assert.match(text, new RegExp(`^${series} [1-9]`, 'm'))
  await cluster.member(0).stop()
  await until('the election is counted', async () => /^flotilla_leader_changes_total [1-9]/m.test(await metrics.text()))
})
