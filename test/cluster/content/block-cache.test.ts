import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockCache, cacheBytes } from '../../../cluster/content/block-cache.ts'
import { testCid } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const blocks = Array.from({ length: 60 }, (_, number) => ({ cid: testCid(number), bytes: Buffer.alloc(number ** 2 * 601, number) }))

test('it keeps the latest blocks, and never returns bytes that were overwritten', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(blocks.length - 1), { minLength: 100 }), numbers => {
      using cache = new BlockCache(new ManualClock())
      const added = numbers.map(number => blocks[number] ?? assert.fail())
      for (const block of added) cache.add(block)
      const kept = blocks.filter(({ cid }) => cache.get(cid))
      assert.ok(kept.every(({ cid, bytes }) => bytes.equals(cache.get(cid)?.bytes ?? assert.fail())))
      assert.ok(added.slice(-10).every(block => kept.includes(block)))
      assert.ok(kept.reduce((sum, { bytes }) => sum + bytes.length, 0) <= cacheBytes)
    }),
    { seed: 1, numRuns: 10 }
  )
})

test('an idle cache holds no block and no timer', async () => {
  const clock = new ManualClock()
  using cache = new BlockCache(clock)
  cache.add({ cid: testCid(1), bytes: Buffer.from('1') })
  await clock.advance(10_000)
  assert.equal(cache.get(testCid(1)), undefined)
  assert.deepEqual(clock.pendingMs, [])
})
