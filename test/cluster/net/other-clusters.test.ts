import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OtherClusters } from '../../../cluster/net/other-clusters.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { memberOf, openNetwork, placeOf } from '../../support/network.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { until } from '../../support/until.ts'

test('a member that was recovered into a new cluster is known on both sides', async () => {
  await using old = await openNetwork({ cluster: 'old' })
  await using recovered = await openNetwork({ cluster: 'new' })
  old.setMembers([memberOf(recovered)])
  await until('both know', () => old.foreignPeers.length > 0 && recovered.foreignPeers.length > 0)
  assert.deepEqual(old.foreignPeers, [
    { peer: recovered.self, clusterId: 'new', address: placeOf(recovered).address, member: recovered.self }
  ])
  assert.deepEqual(recovered.foreignPeers, [{ peer: old.self, clusterId: 'old', address: `/ip4/127.0.0.1/p2p/${old.self}` }])
})

test("another identity at a member's address counts only while it belongs to another cluster", async () => {
  await using old = await openNetwork({ cluster: 'old' })
  await using newcomer = await openNetwork()
  const met = () => [...old.foreignPeers, ...newcomer.foreignPeers]
  old.setMembers([{ id: peerIds[0], addresses: [placeOf(newcomer).bare] }])
  await until('it is known to have no cluster', () => old.clusterOf(newcomer.self) === null)
  assert.deepEqual(met(), [])
  newcomer.setClusterId('new')
  await until('both know', () => met().length === 2)
  assert.equal(old.foreignPeers[0]?.member, peerIds[0])
  newcomer.setClusterId('old')
  await until('it is known as a replacement', () => old.clusterOf(newcomer.self) === 'old')
  assert.deepEqual(met(), [])
})

test('another cluster is logged once, keeps the address that was dialled, and is forgotten when it is gone', t => {
  const clock = new ManualClock()
  const warn = t.mock.fn()
  const others = new OtherClusters({ clock, log: { warn } })
  const foreign = { peer: peerIds[0], clusterId: 'new', address: '/ip4/10.0.0.1/tcp/9096' }
  others.note(foreign, { isInbound: false })
  others.note({ ...foreign, address: '/ip4/10.0.0.1/tcp/50000' }, { isInbound: true })
  clock.jump(30_000)
  assert.deepEqual([others.peers, warn.mock.callCount()], [[foreign], 1])
  clock.jump(30_000)
  assert.deepEqual(others.peers, [])
})
