/** The advice of `health` for the problems with most at stake, followed on real daemons. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { testCid } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import type { TestHost } from '../support/host.ts'
import { TestHosts } from '../support/hosts.ts'
import { kuboProgram } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { kuboIds } from '../support/peer-ids.ts'
import { advised, advisedVariables, untilEnded, untilProblem } from '../support/remedies.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/health, cluster/features/advice, cluster/features/balance

const timeout = 300_000

async function flotilla(world: KuboWorld, words: readonly string[]): Promise<string> {
  const { code, out, err } = await start(words, { FLOTILLA_HOST: world.peer(0).rest, XDG_CACHE_HOME: join(world.source.folder, 'cache') })
  assert.equal(code, 0, `${words.join(' ')}: ${out}${err}`)
  return out
}

/** Runs `ipfs` without a repository, as root does on a machine whose Kubo is a service. */
async function ipfs(world: KuboWorld, words: readonly string[]): Promise<void> {
  await promisify(execFile)(await kuboProgram(), words, { env: { IPFS_PATH: join(world.source.folder, 'absent') } })
}

test('kubo-full, with pins on every peer, ends with a higher limit, and with a number of copies, a new peer, a balance and a collection', {
  timeout
}, async () => {
  await using world = await KuboWorld.open({ peers: 2, variables: { CLUSTER_DISK_METRICTTL: '1s' } })
  const { client } = world.peer(0)
  const cids = await world.content(12, { bytes: 400_000 })
  for (const cid of cids) await client.pin(cid)
  await settled(world.daemons)
  const limit = (size: string) =>
    Promise.all(world.kubos.map(({ address }) => ipfs(world, ['--api', address, 'config', 'Datastore.StorageMax', size])))
  await limit('4800kB')
  const [first, second] = [await world.idOf(0), await world.idOf(1)]
  const problem = await untilProblem(client, 'kubo-full', first)
  for (const one of [problem, await untilProblem(client, 'kubo-full', second)]) await ipfs(world, advised(one, 'ipfs', { SIZE: '5200kB' }))
  await untilEnded(client, 'kubo-full')
  assert.deepEqual((await untilProblem(client, 'kubo-nearly-full', first)).help.slice(0, problem.help.length), problem.help)
  await limit('4800kB')
  await untilProblem(client, 'kubo-full')

  // This comes first, as advised. Otherwise the new peer gets every pin, and hashes decide which old peer keeps the second copy.
  await flotilla(world, advised(problem, 'flotilla pin edit', { N: '2' }))
  await world.startKubo(2)
  await world.start(2)
  await settled(world.daemons)
  await flotilla(world, [...advised(problem, 'flotilla peers balance'), '--yes', '--wait'])
  assert.deepEqual(
    (await client.balance())?.peers.map(({ losses }) => losses),
    [6, 6, 0]
  )
  for (const cid of cids) await until('the old copy is unpinned', async () => (await world.holders(cid)).length === 2)
  await settled(world.daemons)
  await flotilla(world, advised(problem, 'flotilla ipfs gc'))
  for (const code of ['kubo-full', 'kubo-nearly-full'] as const) await untilEnded(client, code)
})

test('kubo-nearly-full ends with the advice to keep fewer copies, if pins are on each of three peers', { timeout }, async () => {
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_DISK_METRICTTL: '1s' } })
  const { client } = world.peer(0)
  // Hashes decide which peer gives up a copy. With this many pins, each gives up enough in all but a few runs of a million.
  const cids = await world.content(60, { bytes: 80_000 })
  for (const cid of cids) await client.pin(cid)
  await settled(world.daemons)
  for (const { address } of world.kubos) await ipfs(world, ['--api', address, 'config', 'Datastore.StorageMax', '5250kB'])
  for (const at of [0, 1, 2]) await untilProblem(client, 'kubo-nearly-full', await world.idOf(at))
  const advice = (await client.overview()).notes?.find(note => note.includes('most pins are on every peer')) ?? assert.fail('no advice')

  for (const command of ['flotilla config set', 'flotilla pin edit']) await flotilla(world, advised(advice, command))
  assert.match(advice, /Wait until "flotilla status --long" counts 2 pinned copies for each pin/)
  const status = () => flotilla(world, advised(advice, 'flotilla status'))
  await until('status counts two copies of each pin', async () => (await status()).includes('copies: 120 pinned\n'), 90_000)
  await flotilla(world, advised(advice, 'flotilla ipfs gc'))
  await untilEnded(client, 'kubo-nearly-full')
})

test('kubo-nearly-full ends with one balance and no cordon, if the largest member already has every pin', { timeout }, async () => {
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_DISK_METRICTTL: '1s' } })
  const { client } = world.peer(0)
  await flotilla(world, ['peers', 'cordon', 'peer-1'])
  const cids = await world.content(11, { bytes: 400_000 })
  for (const cid of cids) await client.pin(cid, { replicationMin: 2, replicationMax: 2 })
  await settled(world.daemons)
  await flotilla(world, ['peers', 'uncordon', 'peer-1'])
  for (const at of [0, 1]) await ipfs(world, ['--api', world.kubo(at).address, 'config', 'Datastore.StorageMax', '4700kB'])
  const problem = await untilProblem(client, 'kubo-nearly-full')
  await settled(world.daemons)

  assert.match(await flotilla(world, [...advised(problem, 'flotilla peers balance'), '--yes']), /peer-2 takes no part: it can neither take/)
  for (const cid of cids) await until('the old copy is unpinned', async () => (await world.holders(cid)).length === 2)
  await settled(world.daemons)
  await flotilla(world, advised(problem, 'flotilla ipfs gc'))
  await untilEnded(client, 'kubo-nearly-full')
})

test('holders-unreachable ends once the lost peer is given up, and its pins are restored', { timeout }, async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const { client } = world.peer(0)
  const [cid = assert.fail()] = await world.content(1)
  await client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [await world.idOf(2)] })
  await settled(world.daemons)
  const TARGET = join(world.source.folder, 'backup')
  await flotilla(world, ['backup', 'create', TARGET])
  await world.source.stop()
  await world.kill(2)
  await world.kubo(2).stop()

  const problem = await untilProblem(client, 'holders-unreachable')
  await until('the others can agree', () => client.allocation(cid, { consistency: 'linearizable' }).catch(() => undefined))
  await assert.rejects(flotilla(world, advised(problem, 'flotilla backup restore', { TARGET })), /none of its holders can take the content/)
  await flotilla(world, advised(problem, 'flotilla peers rm', { NAME: 'peer-2' }))
  await flotilla(world, advised(problem, 'flotilla backup restore', { TARGET }))
  assert.equal((await world.holders(cid)).length, 1)
  for (const code of ['holders-unreachable', 'pins-lost-everywhere', 'peer-unreachable'] as const) await untilEnded(client, code)
})

test('a removed peer joins again, and an unpin reaches the copies that its Kubo had before', { timeout }, async () => {
  await using world = await TestHosts.open('a', 'b')
  const [a, b] = world.hosts as [TestHost, TestHost]
  await using kuboOfA = await FakeKubo.start({ id: kuboIds[0] })
  await using kubo = await FakeKubo.start({ id: kuboIds[1] })
  const run = async (host: TestHost, words: readonly string[], stdin = '') => {
    const { code, out, err } = await host.run(`flotilla ${words.join(' ')}`, { stdin })
    assert.equal(code, 0, err)
    return out
  }
  await run(a, ['init'])
  await a.start({ CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kuboOfA.api })
  await run(b, ['init', '--join', '-'], await run(a, ['peers', 'add']))
  await b.start({ CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api })
  await using client = a.client()
  await using returning = b.client()
  await settled([a, b])
  const cid = testCid(1)
  await client.pin(cid)
  await settled([a, b])
  await run(a, ['peers', 'rm', 'b'])

  const problem = await untilProblem(returning, 'removed')
  const invitation = await run(a, advised(problem, 'flotilla peers add'))
  await b.kill()
  await rename(join(b.folder, 'data'), join(b.folder, 'data.old'))
  await run(b, advised(problem, 'flotilla init'), invitation)
  await b.start({ CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api, ...advisedVariables(problem) })
  await settled([a, b])
  await untilEnded(returning, 'removed')
  assert.ok(kubo.pins.has(cid))
  await client.unpin(cid)
  await until('its Kubo has dropped the pin', () => !kubo.pins.has(cid))
})
