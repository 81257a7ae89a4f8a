import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rate, TransferMeter } from '../../../src/runtime/estimates.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const nothing = { queued: 0, sized: 0, missingBytes: 0, unsized: 0 }

/** A meter to which `step` was added each second. */
function meterAfter(seconds: number, step: { pins?: number; bytes?: number }) {
  const clock = new ManualClock()
  const meter = new TransferMeter(clock)
  for (let second = 0; second < seconds; second++) {
    clock.jump(1_000)
    meter.add(step)
  }
  return { clock, meter }
}

test('a rate leaves out what was there at first, and forgets an earlier speed', () => {
  let [rate, total] = [new Rate(20_000), 1e9]
  const run = (fromMs: number, toMs: number, step: number) => {
    for (let atMs = fromMs; atMs <= toMs; atMs += 100) rate = rate.after(atMs, (total += step))
    return rate.perSecond(toMs)
  }
  assert.equal(run(0, 2_000, 100), undefined)
  assert.equal(run(2_100, 60_000, 100), 1_000)
  assert.equal(run(60_100, 82_000, 5), 50)
  assert.equal(run(600_000, 604_000, 100), 1_000, 'after a stall')
})

test('many small pins are estimated by their number, also without bytes', () => {
  const left = { ...nothing, queued: 290, unsized: 10 }
  const expected = { pins: 100, pinsLeft: 300, leftMs: 30_000 }
  assert.deepEqual(meterAfter(10, { pins: 10, bytes: 50 }).meter.read(left), { ...expected, bytes: 500, bytesPerSecond: 50 })
  assert.deepEqual(meterAfter(10, { pins: 10 }).meter.read(left), { ...expected, bytes: 0 })
})

test('a large pin among small ones decides, and large pins that wait count like those that run', () => {
  const large = { ...nothing, sized: 1, missingBytes: 9_000 }
  assert.equal(meterAfter(10, { pins: 10, bytes: 100 }).meter.read({ ...large, queued: 9 })?.leftMs, 90_000)
  assert.equal(meterAfter(10, { bytes: 100 }).meter.read({ ...large, queued: 2 })?.leftMs, 290_000)
})

test('there is no time left too early, without a total, for a last pin of unknown size, and after a stall', () => {
  const step = { pins: 10, bytes: 100 }
  assert.equal(meterAfter(2, step).meter.read({ ...nothing, queued: 9 }), undefined)
  const { clock, meter } = meterAfter(10, step)
  assert.deepEqual(meter.read(undefined), { pins: 100, bytes: 1_000, bytesPerSecond: 100 })
  assert.equal(meter.read({ ...nothing, unsized: 1 })?.leftMs, undefined)
  clock.jump(10_000)
  assert.deepEqual(meter.read({ ...nothing, queued: 9 }), { pins: 100, bytes: 1_000, pinsLeft: 9 })
})
