/** Automatic collections and their pauses, with real peers and scripted Kubos. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Peer } from '../../../../cluster/peer.ts'
import { StoppedPeer } from '../../../../cluster/stopped-peer.ts'
import { testCid } from '../../../support/cids.ts'
import { runner } from '../../../support/command.ts'
import { blockOf } from '../../../support/dags.ts'
import type { FakeKubo } from '../../../support/fake-kubo.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { advised, untilEnded, untilProblem } from '../../../support/remedies.ts'
import { openTestServer } from '../../../support/rest.ts'
import { StoredPeers } from '../../../support/stored-peers.ts'
import { answering, type TestClusterOptions, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const hourMs = 3_600_000
const author = { name: 'app', address: '' }
const file = { flotilla: { auto_gc: true } }

function prepare(kubo: FakeKubo): void {
  kubo.maxBytes = 1e6
  kubo.faults.set('repo/gc', answering())
}

/** @param time its `skippedMs` are added to the wall clock */
const open = (options: TestClusterOptions = {}, time = { skippedMs: 0 }) =>
  testCluster({ files: [file, file, file], prepare, wallMs: () => Date.now() + time.skippedMs, ...options })

const fill = (kubo: FakeKubo) => void (kubo.repoBytes = 0.92 * kubo.maxBytes)
const untilCollected = (kubo: FakeKubo) => until('a collection', () => kubo.count('repo/gc') > 0)
const reasonsOf = async (peer: Peer) => ((await peer.overview()).gcPauses ?? []).map(({ reason }) => reason).join()
const problemOf = async (peer: Peer, code: string) => (await peer.overview()).problemDetails?.find(problem => problem.code === code)

/** Fills the Kubo, which must then ask the operator instead of collecting. */
async function assertPaused(peer: Peer, kubo: FakeKubo, reason: RegExp): Promise<void> {
  fill(kubo)
  await until(`health names ${reason}`, async () => reason.test((await problemOf(peer, 'auto-gc-blocked'))?.text ?? ''), 30_000)
  await sleep(2_000)
  assert.equal(kubo.count('repo/gc'), 0)
}

function formOf(text: string): RequestInit {
  const body = new FormData()
  body.append('file', new Blob([text]))
  return { body }
}

test('only a member with the setting collects, and health names the setting for the other', async () => {
  const cluster = await open({ peers: 2, files: [{}, file], settings: { informerIntervalMs: 500 } })
  cluster.kubos.forEach(fill)
  await untilCollected(cluster.member(1).kubo)
  const problems = await until('both are nearly full', async () => {
    const texts = (await cluster.overview()).problems.filter(text => text.includes('will be full soon'))
    return texts.length === 2 ? texts.toSorted() : undefined
  })
  assert.deepEqual(
    problems.map(text => [text.includes('"flotilla ipfs gc"'), text.includes('flotilla.auto_gc')]),
    [
      [true, true],
      [true, false]
    ]
  )
  assert.equal(cluster.member(0).kubo.count('repo/gc'), 0)
})

test('with "marked", a member collects only in a Kubo that has the mark', async () => {
  const cluster = await open({
    peers: 2,
    settings: { autoGc: 'marked' },
    prepare(kubo, number) {
      prepare(kubo)
      fill(kubo)
      kubo.faults.set('config/show', answering({ Datastore: { Spec: number === 1 ? { flotillaAutoGC: true } : {} } }))
    }
  })
  await untilCollected(cluster.member(1).kubo)
  await sleep(2_000)
  assert.equal(cluster.member(0).kubo.count('repo/gc'), 0)
})

test('members that are short at the same time take turns, and an operator stops a running collection', async () => {
  const cluster = await open({ peers: 3 })
  const started = () => cluster.kubos.filter(kubo => kubo.count('repo/gc') > 0)
  for (const kubo of cluster.kubos) {
    kubo.faults.set('repo/gc', { type: 'hang' })
    kubo.repoBytes = 0.8 * kubo.maxBytes
  }
  await until('one collects', () => started().length > 0)
  await sleep(3_000)
  assert.equal(started().length, 1)
  await cluster.pauseAutoGc()
  await until('it has stopped', () => started()[0]?.cutOff.includes('repo/gc'))
  for (const { faults } of cluster.kubos) faults.set('repo/gc', answering())
  await cluster.resumeAutoGc()
  await until('all have collected', () => started().length === 3)
})

test('an operator sets a pause, which status shows, and lifts it', async () => {
  const cluster = await open()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.equal((await run('ipfs', 'gc', 'pause', '--for', '2h', '--reason', 'takeover')).code, 0)
  assert.match(
    (await run('status', '--long')).out,
    /^Automatic garbage collection is paused until .*, because an operator has asked for it \(takeover\)\.$/m
  )
  assert.match((await run('ipfs', 'gc', 'pause', '--reason', 'a\nb')).err, /must be one line/)
  assert.equal((await run('ipfs', 'gc', 'paus')).code, 2)
  await assertPaused(cluster, cluster.member(0).kubo, /an operator/)
  const resume = advised(await untilProblem(cluster, 'auto-gc-blocked'), 'flotilla ipfs gc resume')
  assert.match((await run(...resume)).out, /^Lifted the pause that began because an operator/)
  await untilCollected(cluster.member(0).kubo)
  await untilEnded(cluster, 'auto-gc-blocked')
})

test("resume lifts only the operator's pause, and health names the command that lifts the others", async () => {
  const cluster = await open()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  await cluster.pauseAutoGc()
  ;(await cluster.uploads.lease('unpinned', {}))[Symbol.dispose]()
  await until('both pause', async () => /operator.*pin later/.test(await reasonsOf(cluster)))
  assert.match(
    (await run('ipfs', 'gc', 'resume')).out,
    /^Lifted .* an operator has asked for it\.\n.* is paused until .* pin later\.\n.*resume --all/
  )
  await assertPaused(cluster, cluster.member(0).kubo, /pin later/)
  const resume = advised(await untilProblem(cluster, 'auto-gc-blocked'), 'flotilla ipfs gc resume --all')
  assert.match((await run(...resume)).out, /^Lifted the pause that began because an upload .*\n$/)
  await untilCollected(cluster.member(0).kubo)
})

test('a call at the IPFS proxy pauses its member if the peer cannot tell what it has stored, and other calls do not', async () => {
  const cluster = await open()
  const unknown = ['add?pin=false', 'block/put', 'dag/import?pin-roots=false', 'object/patch/add-link', 'car/put']
  const others = ['add?only-hash=true', 'files/write?arg=/a', 'cat?arg=x']
  const silent = Object.fromEntries([...unknown, ...others].map(path => [path.split('?')[0], says({})]))
  await using kubo = await ScriptedKubo.start({ ...silent, 'dag/put': says({ Cid: { '/': blockOf(Buffer.from('a')).cid } }) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  for (const path of [...others, 'dag/put', 'no/such/command']) await call(proxy, path, formOf('a'))
  await sleep(2_000)
  assert.equal(await reasonsOf(cluster), '')
  for (const path of unknown) {
    await call(proxy, path, formOf('a'))
    await until(`${path} pauses`, async () => /pin later/.test(await reasonsOf(cluster)))
    await cluster.resumeAutoGc({ all: true })
    assert.equal(await reasonsOf(cluster), '')
  }
})

test('a long upload without a pin pauses a member with room, for an hour longer if it names no CID', async () => {
  const time = { skippedMs: 0 }
  const cluster = await open({}, time)
  await using kubo = await ScriptedKubo.start({ add: (upload, response) => void upload.resume().on('end', () => response.end('{}')) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const upload = request(`${proxy.url}/api/v0/add?pin=false`, { method: 'POST' })
  upload.write('the first part')
  await until('Kubo has the upload', () => kubo.calls.includes('add?pin=false'))
  time.skippedMs += 2 * hourMs
  await until('the pause', () => reasonsOf(cluster))
  await once(upload.end(), 'response')
  time.skippedMs += 0.9 * hourMs
  await assertPaused(cluster, cluster.member(0).kubo, /pin later/)
  time.skippedMs += 0.2 * hourMs
  await untilCollected(cluster.member(0).kubo)
})

test('a nearly full member does not collect beside an upload without a pin, and says so', async () => {
  const cluster = await open()
  using _upload = await cluster.uploads.lease('unpinned', {})
  await assertPaused(cluster, cluster.member(0).kubo, /taking an upload/)
})

test("a customer's upload pauses a member with room, but not a nearly full one", async () => {
  const cluster = await open()
  const { kubo } = cluster.member(0)
  ;(await cluster.uploads.lease('unpinned', { prefix: 'ann/' }))[Symbol.dispose]()
  await until('the pause', async () => /pin later/.test(await reasonsOf(cluster)))
  fill(kubo)
  await untilCollected(kubo)
})

test('a nearly full member gives way to an upload without a pin once, and then has uploads wait, like changes of MFS', async () => {
  const cluster = await open()
  const { kubo: collecting } = cluster.member(0)
  await using kubo = await ScriptedKubo.start({ 'block/put': says({ Key: blockOf(Buffer.from('a')).cid }), 'files/mkdir': says() })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  collecting.faults.set('block/put', answering({}))
  collecting.faults.set('repo/gc', { type: 'hang' })
  fill(collecting)
  await untilCollected(collecting)
  await call(proxy, 'block/put', formOf('a'))
  await until('the second collection', () => collecting.count('repo/gc') === 2, 60_000)
  const waiting = [call(proxy, 'block/put', formOf('a')), call(proxy, 'files/mkdir?arg=/a')]
  await sleep(2_000)
  const passed = () => kubo.calls.filter(one => /^(block|files)\//.test(one)).length
  assert.match((await call(proxy, 'files/mkdir?arg=/b&timeout=1s')).text, /context deadline exceeded/)
  assert.equal(passed(), 1)
  await cluster.pauseAutoGc()
  await Promise.all(waiting)
  assert.equal(passed(), 3)
})

test('an upload without a pin stops a running collection before Kubo gets it', async () => {
  const cluster = await open()
  const { kubo: collecting } = cluster.member(0)
  await using kubo = await ScriptedKubo.start({ 'block/put': (_, response) => void response.end(`${JSON.stringify(collecting.cutOff)}\n`) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  collecting.faults.set('repo/gc', { type: 'hang' })
  fill(collecting)
  await untilCollected(collecting)
  assert.match((await call(proxy, 'block/put', formOf('a'))).text, /repo\/gc/)
})

test('a restore pauses the member that gets its blocks, also after a restart', async () => {
  await using world = await StoredPeers.open({ peers: 1, file })
  const [kubo = assert.fail()] = world.kubos
  prepare(kubo)
  kubo.faults.set('dag/import', answering())
  await world.peer(0).writeBlocks([blockOf(Buffer.from('restored'))])
  await world.stop(0)
  await world.start(0)
  await assertPaused(world.peer(0), kubo, /a restore/)
})

test('a full member collects beside a mass removal, and keeps its content until its author has replaced as many pins, which new pins alone do not do', async () => {
  const cluster = await open()
  const { kubo } = cluster.member(0)
  for (let number = 0; number < 10; number++) await cluster.pin(testCid(number), { author })
  for (let number = 0; number < 10; number++) await cluster.unpin(testCid(number), { author })
  for (let number = 10; number < 30; number++) await cluster.pin(testCid(number), { author })
  await until('the problem', () => problemOf(cluster, 'mass-removal'))
  await cluster.settled()
  for (const command of ['dag/get', 'block/put']) kubo.faults.set(command, answering({}))
  const hasCollectedWithoutList = () => kubo.count('repo/gc') > kubo.count('block/put')
  kubo.repoBytes = 0.97 * kubo.maxBytes
  await until('two collections', () => kubo.count('repo/gc') >= 2, 60_000)
  assert.equal(hasCollectedWithoutList(), false)
  for (let number = 10; number < 20; number++) {
    await cluster.unpin(testCid(number), { author })
    await cluster.pin(testCid(number + 100), { author })
  }
  await until('the content is given up', hasCollectedWithoutList, 60_000)
})

test('a collection gives way to a pin whose removed blocks it is deleting, but not to one whose blocks it keeps', async () => {
  const cluster = await open()
  const { kubo } = cluster.member(0)
  const [kept, purged] = [testCid(1), testCid(2)]
  for (const cid of [kept, purged]) await cluster.pin(cid)
  await cluster.settled()
  for (const cid of [kept, purged]) await cluster.unpin(cid)
  await cluster.settled()
  await Array.fromAsync(cluster.emptyTrash({ cids: [purged] }))
  for (const command of ['dag/get', 'block/put']) kubo.faults.set(command, answering({}))
  kubo.faults.set('repo/gc', { type: 'hang' })
  kubo.repoBytes = 0.8 * kubo.maxBytes
  await untilCollected(kubo)
  await cluster.pin(kept)
  await sleep(1_000)
  assert.deepEqual(kubo.cutOff, [])
  await cluster.pin(purged)
  await until('it has stopped', () => kubo.cutOff.includes('repo/gc'))
})

test('a pin whose holder does not answer pauses the other members, but a nearly full one only for a minute', async () => {
  const time = { skippedMs: 0 }
  const cluster = await open({ peers: 3 }, time)
  await cluster.pin(testCid(1), { replicationMin: 1, replicationMax: 1, userAllocations: peerIds.slice(2, 3) })
  await cluster.settled()
  await cluster.member(2).stop()
  await until('the member is missed', () => problemOf(cluster, 'peer-unreachable'))
  await assertPaused(cluster, cluster.member(0).kubo, /the holders of some pins/)
  time.skippedMs += 60_000
  await untilCollected(cluster.member(0).kubo)
})

test('a recovery from a lost majority pauses collections until an operator lifts that', async () => {
  await using world = await StoredPeers.open({ peers: 3, file })
  await until('three voters', async () => (await world.peer(0).overview()).voters === 3)
  for (const number of [2, 1, 0]) await world.stop(number)
  {
    const self = { id: peerIds[0] ?? assert.fail(), name: 'peer-0' }
    const store = { engine: world.engine, rocksdb: '' }
    await using stopped = await StoppedPeer.open({ self, dataFolder: world.folderOf(0), store, factors: { min: -1, max: -1 } })
    await stopped.recover()
  }
  const [kubo = assert.fail()] = world.kubos
  prepare(kubo)
  await world.start(0)
  await assertPaused(world.peer(0), kubo, /recovered from a lost majority/)
  await world.peer(0).resumeAutoGc({ all: true })
  await untilCollected(kubo)
})
