/** A proposal may reach the leader after its call has failed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { MemoryRpc } from '../../support/memory-rpc.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

test('the pin of an abandoned upload cannot be agreed after its copy was removed', async t => {
  const cluster = await testCluster({ peers: 2 })
  const { peer, kubo } = cluster.member(1)
  const cid = testCid(1)
  const client = new AbortController()
  const { call } = MemoryRpc.prototype
  let deliverLate: (() => Promise<unknown>) | undefined
  t.mock.method(MemoryRpc.prototype, 'call', function (this: MemoryRpc, ...args: Parameters<typeof call>) {
    if (args[1] !== 'consensus/propose' || deliverLate) return call.apply(this, args)
    deliverLate = () => call.apply(this, args)
    client.abort(new Error('the client has left'))
    return Promise.reject(new Error('the call is still in transit'))
  })
  await assert.rejects(peer.pin(cid, { isUploaded: true, signal: client.signal }), /has left/)
  await until('the copy is removed', () => !kubo.pins.has(cid))

  await deliverLate?.()
  await peer.pin(testCid(2))
  assert.deepEqual([...(await cluster.pinset()).keys()], [testCid(2)])
})
