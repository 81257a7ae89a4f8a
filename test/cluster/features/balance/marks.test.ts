import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Marks } from '../../../../cluster/features/balance/marks.ts'
import { MemoryDisk } from '../../../support/memory-store.ts'

test('a peer that joins later keeps the time of the founders, also once they are gone and it has restarted', async () => {
  const store = new MemoryDisk().open({ isOver: false })
  let reported: number[] = []
  const parts = { store, capabilities: { has: () => true }, isReady: () => true, reportedMs: () => reported, nowMs: () => 9_000 }
  const run = ({ worker }: Marks) => worker.work(new AbortController().signal)
  const marks = new Marks(parts)
  assert.notEqual(await run(marks), 'done')
  assert.equal(marks.since, 9_000)

  reported = [2_000, 1_000]
  await run(marks)
  reported = [8_000]
  const restarted = new Marks(parts)
  await restarted.worker.setUp?.()
  await run(restarted)

  assert.equal(restarted.since, 1_000)
})
