import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTask } from 'node:timers/promises'
import { everyCoalesced, systemClock } from '../../../src/runtime/clock.ts'

/** Replaces the timers and the time beneath `systemClock`. @returns a function that advances them */
function fakeTime(t: TestContext): (ms: number) => Promise<void> {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  return async ms => {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      nowMs += 10
      t.mock.timers.tick(10)
      await nextTask()
    }
  }
}

test('long sleeps that start at different times end together, and a loop keeps its period', async t => {
  const advance = fakeTime(t)
  const sleeps = async (ms: number, times: number) => {
    const ends: number[] = []
    while (ends.length < times) ends.push(await systemClock.sleep(ms).then(() => performance.now()))
    return ends
  }
  const first = sleeps(1_000, 2)
  await advance(130)
  const others = [sleeps(1_000, 2), sleeps(1_500, 1), sleeps(200, 1)]
  await advance(3_000)
  assert.deepEqual(await Promise.all([first, ...others]), [[1_000, 2_000], [1_500, 2_500], [2_000], [330]])
})

test('a long sleep ends with its signal, and a repeated timer with its owner', async t => {
  const advance = fakeTime(t)
  const stop = new AbortController()
  const sleeping = systemClock.sleep(60_000, { signal: stop.signal })
  stop.abort(new Error('enough'))
  await assert.rejects(sleeping, /enough/)
  await assert.rejects(systemClock.sleep(60_000, { signal: stop.signal }), /enough/)
  let calls = 0
  const counting = everyCoalesced(systemClock, 500, () => calls++)
  const ended = everyCoalesced(systemClock, 500, () => assert.fail('it was disposed of'))
  ended[Symbol.dispose]()
  await advance(2_000)
  assert.equal(calls, 4)
  counting[Symbol.dispose]()
  await advance(2_000)
  assert.equal(calls, 4)
})
