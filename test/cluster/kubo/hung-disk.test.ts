import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { HungDiskDetector, hungMs } from '../../../cluster/kubo/hung-disk.ts'

function open() {
  const state = { nowMs: 0, probes: 0, answer: Promise.withResolvers<string>() }
  const probeWrite = () => {
    state.probes++
    return state.answer.promise
  }
  const detector = new HungDiskDetector({
    kubo: { batches: { probeWrite } },
    clock: { monotonicMs: () => state.nowMs },
    tasks: { run: (_, task) => void task(new AbortController().signal) }
  })
  const stall = async (seconds: number, sinceMsOf: () => number) => {
    for (let second = 0; second < seconds; second++) {
      detector.suspect(sinceMsOf())
      await setImmediate()
      state.nowMs += 1_000
    }
  }
  return { state, detector, stall }
}

test('a pin that stalls for an hour costs one probe, and new stalls at most one in ten seconds', async () => {
  const { state, detector, stall } = open()
  state.answer.resolve('')
  await stall(3_600, () => 0)
  assert.equal(state.probes, 1)
  await stall(60, () => state.nowMs)
  assert.deepEqual([state.probes, detector.isHung], [7, false])
})

test('a slow write is no hung disk, and one that hangs is not repeated, and counts until it ends', async () => {
  const { state, detector, stall } = open()
  await stall(hungMs / 1_000 - 1, () => state.nowMs)
  assert.equal(detector.isHung, false)
  await stall(300, () => state.nowMs)
  assert.deepEqual([state.probes, detector.isHung], [1, true])
  state.answer.resolve('')
  await setImmediate()
  assert.equal(detector.isHung, false)
})
