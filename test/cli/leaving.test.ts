/** Peers that leave their cluster: real daemons, without Kubo. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { refuseOtherPeer } from '../../cli/commands/peers/leave.ts'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { isFault } from '../../src/errors.ts'
import type { PeerId } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import type { TestHost } from '../support/host.ts'
import { TestHosts } from '../support/hosts.ts'
import { examplePin } from '../support/pins.ts'
import { settled } from '../support/settled.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cli/commands/peers, cli/commands/recover.ts

/** Members, each with a vote. */
async function clusterOf(hosts: readonly TestHost[], variables: Record<string, string> = {}): Promise<void> {
  const [first, ...others] = hosts
  assert.ok(first)
  await first.run('flotilla init', { variables })
  await first.start()
  for (const host of others) {
    const { out } = await first.run('flotilla peers add')
    await host.run('flotilla init --join -', { stdin: out, variables })
  }
  await Promise.all(others.map(host => host.start()))
  await settled(hosts, { ignoresKubos: true })
}

/** Whether it reaches `count` of three voters. */
async function reaches(host: TestHost, count: number): Promise<boolean> {
  await using client = host.client()
  const { voters, votersReached } = await client.overview()
  return voters === 3 && votersReached === count
}

/** Health, reads and changes say so alike, with the day and the way back. */
async function saysThatItWasRemoved(client: FlotillaClient, id: PeerId): Promise<void> {
  const sentence = new RegExp(`his peer was removed from the cluster on ${new Date().getFullYear()}-.*flotilla peers add --peer ${id}`)
  await until('health says that it was removed', async () => sentence.test((await client.overview()).problems[0] ?? ''))
  for (const call of [client.allocation(inline('any')), client.pin(inline('any')), client.unpin(inline('any'))])
    await assert.rejects(call, error => isFault(error, 'not_ready') && sentence.test(error.message))
}

async function leaderOf(hosts: readonly TestHost[]): Promise<TestHost> {
  return until('a leader', async () => {
    for (const host of hosts) {
      await using client = host.client()
      const { leader, answeredBy } = await client.overview()
      if (leader === answeredBy) return host
    }
    return undefined
  })
}

// Evidence for: RS26; RS31
test('the leader leaves: it hands over, its pins go to others, its process ends with 0, and it stands by when it is started again', async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  await clusterOf(world.hosts)
  const leader = await leaderOf(world.hosts)
  const others = world.hosts.filter(host => host !== leader)
  await using client = others[0]!.client()
  await using left = leader.client()
  const { id } = await left.id()
  const cid = inline('two of three')
  const { id: other } = await client.id()
  const pin = { ...examplePin, cid, replicationMin: 1, replicationMax: 2, allocations: [id, other] }
  await collect(client.importPins(streamOf([pin])))
  const { term } = await client.overview()
  const { code, out } = await leader.run('flotilla leave')
  assert.deepEqual([code, out], [0, `peer ${id} has left the cluster and stops\n`])
  assert.equal(await leader.ended(), 0)
  assert.match(leader.log, /"msg":"left the cluster"/)
  const after = await client.overview()
  assert.equal(after.peers.length, 2)
  assert.equal(after.term, term + 1, 'one election: nobody had to miss it')
  const { allocations } = await client.allocation(cid, { consistency: 'linearizable' })
  assert.deepEqual(allocations, [other])
  await client.pin(inline('without it'))
  await leader.start()
  await saysThatItWasRemoved(left, id)
  assert.equal((await leader.run('flotilla leave')).code, 0)
  assert.equal(await leader.ended(), 0, 'who is out already only ends')
})

test('a peer that would leave no majority behind stays, and runs on; the last one also by force', async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  await clusterOf(world.hosts)
  const [a, b, c] = world.hosts as [TestHost, TestHost, TestHost]
  await b.kill()
  await using client = a.client()
  // The peer that leaves decides by its own links.
  await until('its silence is noticed', () => reaches(c, 2))
  const refused = await c.run('flotilla leave')
  assert.equal(refused.code, 1)
  assert.match(refused.err, /only 1 of the 2 voters that would be left can be reached, 2 are needed/)
  await client.pin(inline('still a member'))
  await b.start()
  await settled([a, b, c], { ignoresKubos: true })
  for (const host of [b, c]) {
    assert.equal((await host.run('flotilla leave')).code, 0)
    assert.equal(await host.ended(), 0)
  }
  const last = await a.run('flotilla leave --force')
  assert.equal(last.code, 1)
  assert.match(last.err, /last peer with a vote/)
  await client.pin(inline('alone'))
})

// Evidence for: RS23
test('with leave_on_shutdown a peer that gets SIGTERM leaves first, and the last one stays a member', async () => {
  await using world = await TestHosts.open('a', 'b')
  await clusterOf(world.hosts, { CLUSTER_LEAVEONSHUTDOWN: 'true' })
  const [a, b] = world.hosts as [TestHost, TestHost]
  process.kill(b.pid, 'SIGTERM')
  assert.equal(await b.ended(), 0)
  assert.match(b.log, /"msg":"left the cluster"/)
  await using client = a.client()
  assert.equal((await client.overview()).peers.length, 1)
  await client.pin(inline('alone'))
  process.kill(a.pid, 'SIGTERM')
  assert.equal(await a.ended(), 0)
  assert.match(a.log, /last peer with a vote.*"msg":"this peer stays a member"/)
  await a.start()
  await until('it leads again', async () => (await client.overview()).leader !== null)
  assert.ok(await client.allocation(inline('alone')))
})

test('a peer that was removed while it was away says so, since when, and how it can come back; one that reaches nobody says whom it misses', async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  await clusterOf(world.hosts)
  const [a, b, c] = world.hosts as [TestHost, TestHost, TestHost]
  await using client = a.client()
  await using away = c.client()
  const { id } = await away.id()
  await c.kill()
  await client.removePeer(id, { force: true })
  await c.start()
  await saysThatItWasRemoved(away, id)
  for (const host of [a, b]) await host.kill()
  await b.start()
  await using alone = b.client()
  const missed = /1 of 2 voters are reached, 2 are needed, not reached: a\. Start them/
  await until('health says whom it misses', async () => missed.test((await alone.overview()).problems[0] ?? ''))
  await assert.rejects(alone.pin(inline('any')), error => isFault(error, 'no_leader') && missed.test(error.message))
})

test('the peer at the default port does not leave in place of the one whose folder is named', async t => {
  const root = await mkdtemp(join(tmpdir(), 'flotilla-leave-'))
  t.after(() => rm(root, { recursive: true }))
  const idIn = async (name: string) => (await initFolder(join(root, name), {}, { force: false, variables: {} })).identity.id
  const [answering, FLOTILLA_PATH] = [await idIn('a'), join(root, 'b')]
  await refuseOtherPeer(answering, { FLOTILLA_PATH })
  await refuseOtherPeer(await idIn('b'), { FLOTILLA_PATH })
  await assert.rejects(refuseOtherPeer(answering, { FLOTILLA_PATH }), /not the one of .* with --host/)
  await refuseOtherPeer(answering, { FLOTILLA_PATH, FLOTILLA_HOST: '127.0.0.1:9094' })
})
