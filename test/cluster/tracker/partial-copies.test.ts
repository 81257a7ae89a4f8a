import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartialCopies } from '../../../cluster/tracker/partial-copies.ts'
import { inline } from '../../support/cids.ts'
import { MemoryDisk } from '../../support/memory-store.ts'

const cid = inline('partial')
const hourMs = 3_600_000

function peer() {
  const state = { nowMs: 0, isUnfinished: true }
  const store = new MemoryDisk().open({ isOver: false })
  const start = () =>
    new PartialCopies({
      store,
      isUnfinished: async () => state.isUnfinished,
      graceMsMax: () => 600_000,
      clock: { wallMs: () => state.nowMs }
    })
  const fetch = (copies: PartialCopies, seconds: number, blockBytes = 1 << 20) => {
    for (let nodes = 1; nodes <= seconds; nodes++) copies.onProgress(cid, { nodes, bytes: nodes * blockBytes }, 1_000)
  }
  return { state, start, fetch }
}

test('a part is spared for a time that neither a restart nor reading it again extends', async () => {
  const { state, start, fetch } = peer()
  const first = start()
  fetch(first, 36)
  await first.worker.work(new AbortController().signal)
  const second = start()
  state.nowMs = 1.9 * hourMs
  assert.equal((await Array.fromAsync(second.spared()))[0]?.cid, cid)
  fetch(second, 36)
  state.nowMs = 2 * hourMs
  assert.deepEqual(await Array.fromAsync(second.spared()), [])
  fetch(second, 37)
  assert.deepEqual(second.reportSection, [[cid, 37_000]])
  state.isUnfinished = false
  assert.deepEqual(await Array.fromAsync(second.spared()), [])
})

test('a tiny part prevents no collection', async () => {
  const { start, fetch } = peer()
  const copies = start()
  fetch(copies, 100, 1_000)
  assert.deepEqual(await Array.fromAsync(copies.spared()), [])
})

test('a paused source is waited for half the time fetched, up to the limit', () => {
  for (const [seconds, waitMs] of [
    [60, 30_000],
    [7_200, 600_000]
  ] as const) {
    const { state, start, fetch } = peer()
    const copies = start()
    fetch(copies, seconds)
    state.nowMs = waitMs - 1
    assert.equal(copies.isWorthWaiting(cid), true)
    state.nowMs = waitMs
    assert.equal(copies.isWorthWaiting(cid), false)
  }
})
