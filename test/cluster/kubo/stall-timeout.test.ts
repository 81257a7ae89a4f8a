import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StallTimeout } from '../../../cluster/kubo/stall-timeout.ts'

test('a fetch that gets nothing is begun again twice, and the last call has the whole limit', () => {
  const timeout = new StallTimeout(120_000)
  const calls: number[] = []
  do calls.push(timeout.nextMs)
  while (timeout.onStall(timeout.nextMs))
  assert.deepEqual(calls, [10_000, 20_000, 120_000])
})

test('a slow fetch is cut off a few times at most, however many blocks it has', () => {
  for (const pauseMs of [1_000, 9_000, 11_000, 25_000, 60_000, 119_000]) {
    const timeout = new StallTimeout(120_000)
    let cuts = 0
    for (let blocks = 0; blocks < 1_000; blocks++) {
      // The line is as slow after each cut, and what was under way is lost.
      while (timeout.nextMs < pauseMs) {
        cuts++
        assert.ok(timeout.onStall(timeout.nextMs), `given up, with a block every ${pauseMs} ms`)
      }
      timeout.onBlock(pauseMs)
    }
    assert.ok(cuts <= 2, `${cuts} cuts with a block every ${pauseMs} ms`)
  }
})

test('a fetch that stalls again and again is asked for as soon each time', () => {
  const timeout = new StallTimeout(120_000)
  for (let stalls = 0; stalls < 100; stalls++) {
    timeout.onBlock(500)
    assert.equal(timeout.nextMs, 10_000)
    assert.ok(timeout.onStall(10_000))
  }
})
