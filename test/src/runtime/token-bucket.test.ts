import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TokenBucket } from '../../../src/runtime/token-bucket.ts'

test('it starts full, refills at its rate up to the burst, and says how long a debt lasts', () => {
  const bucket = new TokenBucket({ perSecond: 2, burst: 10 })
  assert.equal(bucket.take(10, 0), 0)
  assert.equal(bucket.tokensAt(1_500), 3)
  assert.equal(bucket.take(7, 1_500), 2_000)
  assert.equal(bucket.tokensAt(3_500), 0)
  assert.equal(bucket.tokensAt(3_600_000), 10)
})
