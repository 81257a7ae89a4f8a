import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from './manual-clock.ts'

test('timers fire in order, each at its due time, also those that are set on the way', async () => {
  const clock = new ManualClock()
  const fired: string[] = []
  const note = (name: string) => () => void fired.push(`${name} ${clock.monotonicMs()}`)
  const interval = clock.every(40, note('interval'))
  void clock.sleep(101).then(note('too late'))
  void clock
    .sleep(30)
    .then(note('first'))
    .then(() => clock.sleep(30))
    .then(note('second'))

  await clock.advance(100)

  assert.deepEqual(fired, ['first 30', 'interval 40', 'second 60', 'interval 80'])
  assert.equal(clock.monotonicMs(), 100)
  assert.deepEqual(clock.pendingMs, [1, 20])
  interval[Symbol.dispose]()
  assert.deepEqual(clock.pendingMs, [1])
})

test('an aborted sleep rejects with the reason, and leaves no timer', async () => {
  const clock = new ManualClock()
  const stop = new AbortController()
  const sleeping = clock.sleep(10, { signal: stop.signal })
  stop.abort(new Error('enough'))
  await assert.rejects(sleeping, /enough/)
  await assert.rejects(clock.sleep(10, { signal: stop.signal }), /enough/)
  assert.deepEqual(clock.pendingMs, [])
})

test('after a jump an overdue interval fires once', async () => {
  const clock = new ManualClock()
  let calls = 0
  using _interval = clock.every(10, () => calls++)
  clock.jump(1_000)
  assert.equal(calls, 0)
  await clock.advance(0)
  assert.equal(calls, 1)
})

test('the wall clock can be set back without moving monotonic time', async () => {
  const clock = new ManualClock({ wallMs: 5_000 })
  await clock.advance(100)
  assert.equal(clock.wallMs(), 5_100)
  clock.setWallMs(1_000)
  await clock.advance(1)
  assert.deepEqual([clock.wallMs(), clock.monotonicMs()], [1_001, 101])
})

test('time advances only as far as a condition or a promise needs, and not beyond the limit', async () => {
  const clock = new ManualClock()
  let calls = 0
  using _interval = clock.every(10, () => calls++)
  await clock.advanceUntil('three calls', () => calls === 3)
  assert.equal(clock.monotonicMs(), 30)
  assert.equal(await clock.settle(clock.sleep(5).then(() => 'woken')), 'woken')
  assert.equal(clock.monotonicMs(), 35)
  await assert.rejects(
    clock.advanceUntil('the impossible', () => false, 100),
    /the impossible: did not happen within 100 ms/
  )
})
