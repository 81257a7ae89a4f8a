import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backoffAfter, nextBackoff } from '../../../src/runtime/backoff.ts'

test('the wait doubles with each failure, and stays at its maximum after any number of them', () => {
  const waits = [1, 2, 3, 4, 5_000].map(failures => backoffAfter(failures, { firstMs: 100, maxMs: 500 }))
  assert.deepEqual(waits, [100, 200, 400, 500, 500])
  assert.deepEqual([nextBackoff(100, 500), nextBackoff(400, 500)], [200, 500])
})
