/** Remedies while one of three members is dead, and another has just restarted, so that it has no report of the dead one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'

const dead = peerIds[2] ?? assert.fail()

async function inOutage() {
  const cluster = await testCluster({ peers: 3, electionMs: 1_000 })
  await cluster.member(2).stop()
  await cluster.member(1).restart()
  return { cluster, restarted: cluster.member(1).peer }
}

test('the first invitation, cordon, token, setting, pause, deny rule and idempotency key succeed at the restarted member', async () => {
  const { cluster, restarted } = await inOutage()
  await restarted.invite()
  await restarted.setDuty(dead, 'cordoned')
  await restarted.addToken('job', { prefix: 'job/', copiesMax: 2 })
  await restarted.changeConfig({ set: { replication_factor_min: '1', replication_factor_max: '2' } })
  await restarted.pauseAutoGc()
  await restarted.deny(testCid(2), { reason: 'a test' })
  await collect(restarted.changePins(streamOf([{ cid: testCid(1), options: {} }]), { key: 'first' }))

  const { replicationMax } = await cluster.allocation(testCid(1), { consistency: 'linearizable' })
  const { peers, gcPauses = [] } = await cluster.overview()
  const counts = [await cluster.invitations(), await cluster.tokens(), await collect(cluster.denyRules()), gcPauses].map(
    list => list.length
  )
  assert.deepEqual([replicationMax, peers.find(({ id }) => id === dead)?.duty, counts], [2, 'cordoned', [1, 1, 1, 1]])
})

test('a pin that is made long after the death, and is still being fetched, does not keep the dead member', async () => {
  const { cluster, restarted } = await inOutage()
  const { monotonicMs } = cluster.clock
  Object.assign(cluster.clock, { monotonicMs: () => monotonicMs() + 20_000 })
  cluster.hold(testCid(1))
  await restarted.pin(testCid(1))
  await restarted.removePeer(dead)
  assert.equal((await restarted.overview()).peers.length, 2)
  cluster.release(testCid(1))
})
