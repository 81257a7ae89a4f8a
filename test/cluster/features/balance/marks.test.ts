import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Marks } from '../../../../cluster/features/balance/marks.ts'
import { MemoryDisk } from '../../../support/memory-store.ts'
import { examplePin } from '../../../support/pins.ts'
import { streamOf } from '../../../support/stream.ts'

test('a peer that joins later keeps the time of the founders, also once they are gone and it has restarted', async () => {
  const store = new MemoryDisk().open({ isOver: false })
  let reported: number[] = []
  const parts = {
    store,
    pinset: { list: () => streamOf([]) },
    isReady: () => true,
    reportedMs: () => reported,
    nowMs: () => 9_000
  }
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

test('the earlier time of a backup is taken, unless it would let a pin move that the cluster already has', async () => {
  const sinceAfter = async (savedMs: number, timestamps: readonly number[]) => {
    const pinset = { list: () => streamOf(timestamps.map(timestamp => ({ ...examplePin, timestamp }))) }
    const store = new MemoryDisk().open({ isOver: false })
    const marks = new Marks({
      store,
      pinset,
      isReady: () => true,
      reportedMs: () => [],
      nowMs: () => 9_000
    })
    await marks.adopt(savedMs, {})
    await marks.worker.work(new AbortController().signal)
    return marks.since
  }
  assert.equal(await sinceAfter(2_000, [1_000, 9_500]), 2_000)
  assert.equal(await sinceAfter(2_000, [5_000]), 9_000)
  assert.equal(await sinceAfter(9_500, []), 9_000)
})
