import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HungDiskDetector, hungMs } from '../../../cluster/kubo/hung-disk.ts'
import { ManualClock } from '../../support/manual-clock.ts'

function open() {
  const clock = new ManualClock()
  const state = { isListing: false, lookup: Promise.resolve(), probes: 0, answer: Promise.withResolvers<string>() }
  const probeWrite = () => {
    state.probes++
    return state.answer.promise
  }
  const detector = new HungDiskDetector({
    kubo: {
      batches: { probeWrite },
      version: async () => '0.43.1',
      pinLock: { probeLookup: () => state.lookup, mayBeListing: async () => state.isListing }
    },
    clock,
    tasks: { run: (_, task) => void task(new AbortController().signal) }
  })
  const stall = async (seconds: number, sinceMsOf = () => clock.monotonicMs()) => {
    for (let second = 0; second < seconds; second++) {
      detector.suspect(sinceMsOf())
      await clock.advance(1_000)
    }
  }
  return { state, detector, stall }
}

test('a pin that stalls for an hour costs one probe, and new stalls at most one in ten seconds', async () => {
  const { state, detector, stall } = open()
  state.answer.resolve('')
  await stall(3_600, () => 0)
  assert.equal(state.probes, 1)
  await stall(60)
  assert.deepEqual([state.probes, detector.isHung], [7, false])
})

test('a slow write is no hung disk, and one that hangs is not repeated, and counts until it ends', async () => {
  const { state, detector, stall } = open()
  await stall(hungMs / 1_000 - 1)
  assert.equal(detector.isHung, false)
  await stall(300)
  assert.deepEqual([state.probes, detector.isHung], [1, true])
  state.answer.resolve('')
  await stall(1)
  assert.equal(detector.isHung, false)
})

test('a lookup of a pin that hangs shows a hung disk too, unless a command reads all pins', async () => {
  const { state, detector, stall } = open()
  const lookup = Promise.withResolvers<void>()
  Object.assign(state, { lookup: lookup.promise, isListing: true }).answer.resolve('')
  await stall(300)
  state.isListing = false
  await stall(25)
  assert.equal(detector.isHung, false)
  await stall(10)
  assert.equal(detector.isHung, true)
  lookup.resolve()
  await stall(1)
  assert.equal(detector.isHung, false)
})
