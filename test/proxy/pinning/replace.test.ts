/** What becomes of the old content if a request is replaced by one that cannot be fetched yet. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { TestService } from '../../support/pinning.ts'
import { type TestCluster, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const [v1, v2, v3] = [testCid(1), testCid(2), testCid(3)]
const settings = { pins: { replicationMin: 1, replicationMax: 1 } }

async function assertKept(cluster: TestCluster, cid: Cid): Promise<void> {
  const copy = async () => (await cluster.status(cid, { local: true })).peers.values().next().value
  await until('the unpin was tried', async () => (await copy())?.status === 'unpinned' || Boolean((await copy())?.error))
  assert.match((await copy())?.error ?? '', /^it is kept until its new version/)
}

test('the old content stays if the new CID has another request already', async () => {
  const cluster = await testCluster()
  await using service = await TestService.open(cluster)
  cluster.fail(v2, 'not yet')
  await cluster.pin(v2)
  const { requestid } = (await service.add({ cid: v1 })).body
  await cluster.settled()
  await service.replace(requestid, { cid: v2 })
  await assertKept(cluster, v1)
})

test('a version that is replaced while it moves stays on its former holder', async () => {
  const cluster = await testCluster({ peers: 2, settings })
  await using service = await TestService.open(cluster)
  await cluster.pin(v1, { userAllocations: [peerIds[0]] })
  const { requestid } = (await service.replace(v1, { cid: v2 })).body
  await cluster.settled()
  for (const cid of [v2, v3]) cluster.hold(cid)
  await cluster.pin(v2, { request: requestid.replace(`-${v2}`, ''), userAllocations: [peerIds[1]] })
  assert.deepEqual((await cluster.allocation(v2)).allocations, [peerIds[1]])
  await service.replace(requestid, { cid: v3 })
  assert.deepEqual(
    Array.from((await cluster.pinset()).values(), pin => [pin.cid, pin.pinUpdate]),
    [[v3, v1]]
  )
  await assertKept(cluster, v2)
})

test('a version whose holder is down is named as the predecessor', async () => {
  const cluster = await testCluster({ peers: 3, settings })
  await using service = await TestService.open(cluster)
  await cluster.pin(v1, { userAllocations: [peerIds[2]] })
  const { requestid } = (await service.replace(v1, { cid: v2 })).body
  await cluster.settled()
  await cluster.member(2).stop()
  await service.replace(requestid, { cid: v3 })
  assert.equal((await cluster.allocation(v3)).pinUpdate, v2)
})
