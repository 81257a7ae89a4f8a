import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProblemCode } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { type TestCluster, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const cid = inline('only')
const oneCopyAt = (number: number) => ({ replicationMin: 1, replicationMax: 1, userAllocations: peerIds.slice(number, number + 1) })
const problemOf = (cluster: TestCluster, wanted: ProblemCode) =>
  until(wanted, async () => (await cluster.overview()).problemDetails?.find(({ code }) => code === wanted))

test('a pin whose only holder is down is a problem that needs a person, and one with another copy is not', async () => {
  const cluster = await testCluster({ peers: 2 })
  await cluster.pin(cid, oneCopyAt(1))
  await cluster.pin(inline('everywhere'))
  await cluster.settled()
  await cluster.member(1).stop()
  const { text, urgency, peers, help } = await problemOf(cluster, 'holders-unreachable')
  assert.deepEqual([text, urgency, peers], [`1 pin cannot be read, because no Kubo that answers has a copy: ${cid}.`, 'act', [peerIds[1]]])
  assert.match(help.map(({ text }) => text).join(' '), /do not collect garbage/)
})

test('an upload whose receiver stops before the holder has it is lost, and that peer is removed only by force', async () => {
  const cluster = await testCluster({ peers: 2 })
  const receiver = cluster.member(1)
  cluster.member(0).kubo.faults.set(`pin/add ${cid}`, { type: 'error', message: 'not found' })
  await receiver.peer.pin(cid, { ...oneCopyAt(0), isUploaded: true })
  const { unreachable } = await until('the pin is counted', async () => {
    const shortage = await cluster.shortage()
    return shortage?.short === 1 && shortage.arriving === 0 ? shortage : undefined
  })
  assert.equal(unreachable, 0, 'the receiver has it')
  await receiver.stop()
  assert.match((await problemOf(cluster, 'pins-lost-everywhere')).text, /peer-1 may have it/)
  await assert.rejects(cluster.removePeer(peerIds[1] ?? assert.fail()), /may have the only copy of 1 pin/)
})
