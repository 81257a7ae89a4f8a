import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AgreeBatch, Turn } from '../../../src/runtime/turn.ts'
import { testCid } from '../../support/cids.ts'
import { testCluster } from '../../support/test-cluster.ts'

const [a, b] = [testCid(1), testCid(2)]

test('a removal does not fail as "not pinned" once the removal behind it is agreed', async () => {
  const cluster = await testCluster()
  await Promise.all([cluster.pin(a), cluster.pin(b)])
  const waiting: unknown[] = []
  const batch = Promise.withResolvers<readonly unknown[]>()
  /** Both first attempts share an entry, and another client removes `a` after it was read. */
  const join = async (change: { decide(): Promise<unknown> }, agree: AgreeBatch<unknown, unknown>) => {
    if (waiting.length === 2) return (await agree([change]))[0]
    const at = waiting.length
    waiting.push(at === 0 ? change : { ...change, decide: () => cluster.unpin(a).then(change.decide) })
    if (at === 1) batch.resolve(agree(waiting))
    return (await batch.promise)[at]
  }
  const turn = { isFirst: true, whenFirst: async () => {}, defer() {}, join } as Turn
  const removed = await Promise.all([cluster.unpin(a, { turn }), cluster.unpin(b, { turn })])
  assert.deepEqual(
    removed.map(({ cid }) => cid),
    [a, b]
  )
  assert.equal((await Array.fromAsync(cluster.trash())).length, 2)
})
