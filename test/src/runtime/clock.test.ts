import assert from 'node:assert/strict'
import { test } from 'node:test'
import { everyCoalesced, systemClock } from '../../../src/runtime/clock.ts'

test('long waits that begin at different times end together, and a loop keeps its pace', async () => {
  const ends: number[] = []
  const wait = async (ms: number, times: number) => {
    for (let time = 0; time < times; time++) {
      const beganMs = performance.now()
      await systemClock.sleep(ms, { signal: new AbortController().signal })
      const tookMs = performance.now() - beganMs
      assert.ok(tookMs >= ms - 30, `${tookMs} ms`)
      ends.push(performance.now())
    }
  }
  const first = wait(1_000, 2)
  await new Promise(resolve => setTimeout(resolve, 130))
  // Waits alone do not keep a process alive.
  const alive = setInterval(() => {}, 1_000)
  await Promise.all([first, wait(1_000, 2), wait(1_500, 1)])
  clearInterval(alive)
  const rounds = new Set(ends.map(ms => Math.round(ms / 250)))
  assert.ok(rounds.size <= 4, `${ends}`)
})

test('a long wait ends with its signal, a repeated one with its owner', async () => {
  const alive = setInterval(() => {}, 1_000)
  const stop = new AbortController()
  const waits = systemClock.sleep(60_000, { signal: stop.signal })
  stop.abort(new Error('enough'))
  await assert.rejects(waits, /enough/)
  await assert.rejects(systemClock.sleep(60_000, { signal: stop.signal }), /enough/)
  let calls = 0
  const counting = everyCoalesced(systemClock, 500, () => calls++)
  const ended = everyCoalesced(systemClock, 500, () => assert.fail('it was disposed of'))
  ended[Symbol.dispose]()
  await systemClock.sleep(1_000)
  await systemClock.sleep(1_000)
  counting[Symbol.dispose]()
  assert.ok(calls >= 1)
  const before = calls
  await systemClock.sleep(1_000)
  assert.equal(calls, before)
  clearInterval(alive)
})
