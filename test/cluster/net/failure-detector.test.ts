/** The failure detector, with timers that the test fires. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FailureDetector } from '../../../cluster/net/failure-detector.ts'
import type { Clock } from '../../../src/runtime/clock.ts'

/** One link whose peer is silent: it is suspected from its third tick on, as the real ones. */
function silentWorld() {
  let nowMs = 0
  const timers = new Map<number, () => void>()
  const clock = {
    monotonicMs: () => nowMs,
    every(ms: number, run: () => void) {
      timers.set(ms, run)
      return { [Symbol.dispose]: () => timers.delete(ms) }
    }
  }
  let ticks = 0
  const keeper = {
    get isSuspected() {
      return ticks > 2
    },
    tick: () => void ticks++,
    cleanUp: () => {}
  }
  const made = new FailureDetector(clock as unknown as Clock, { keepers: () => [keeper], served: () => [] })
  return {
    made,
    timers,
    /** One tick of a timer. @returns the ticks that have counted so far */
    ring(ms: number, lateMs = 0) {
      nowMs += ms + lateMs
      timers.get(ms)?.()
      return ticks
    },
    answer: () => void (ticks = 0)
  }
}

test('a suspected peer is checked by the fast timer only, which stops when it answers', () => {
  const world = silentWorld()
  assert.deepEqual([world.ring(500), world.ring(500)], [1, 2])
  assert.equal(world.timers.size, 1)
  assert.equal(world.ring(500), 3)
  assert.equal(world.ring(200), 4)
  assert.equal(world.ring(500), 4, 'the slow timer skips it now')
  world.answer()
  world.ring(200)
  assert.deepEqual([...world.timers.keys()], [500])
  world.made[Symbol.dispose]()
  assert.equal(world.timers.size, 0)
})

test('late ticks of a busy process say nothing about its peers, unless it is always late', () => {
  const world = silentWorld()
  for (let tick = 0; tick < 2; tick++) assert.equal(world.ring(500, 600), 0)
  assert.equal(world.ring(500, 600), 1)
  assert.equal(world.ring(500), 2)
  assert.equal(world.ring(500, 600), 2)
})
