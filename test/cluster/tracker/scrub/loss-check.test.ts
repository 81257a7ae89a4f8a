import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LossCheck } from '../../../../cluster/tracker/scrub/loss-check.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

/** A peer that has restarted after a loss of blocks. Its scrub has ended, but an operation was in the way of recording one damaged copy. */
async function afterScrub() {
  const { signal } = new AbortController()
  const scrubber = { passes: { restart() {}, isRequested: false }, unrecorded: [testCid('damaged')] }
  const failed = new Set<Cid>()
  const check = new LossCheck({
    kubo: { hasPin: () => assert.fail() },
    localBlocks: { sizeOf: () => assert.fail() },
    records: { async *all() {} },
    store: { get: async () => Uint8Array.of(1), write: async () => {} },
    isKuboUp: () => true,
    isUnpinning: () => false,
    hasFailed: cid => failed.has(cid),
    onPinsLost() {},
    scrubber,
    onKuboChange() {},
    tasks: { signal },
    clock: new ManualClock(),
    log: openLog({ level: 'silent', name: 'test' })
  })
  await check.worker.setUp?.()
  const vouches = async () => {
    await check.worker.work(signal)
    return check.vouchesSince(0)
  }
  return { scrubber, failed, vouches }
}

test('a Kubo that has lost its blocks is trusted only once all damage is recorded', async () => {
  const { scrubber, vouches } = await afterScrub()
  assert.equal(await vouches(), false)
  scrubber.unrecorded = []
  assert.equal(await vouches(), true)
})

test('damage behind an operation that has failed is not waited for', async () => {
  const { failed, vouches } = await afterScrub()
  failed.add(testCid('damaged'))
  assert.equal(await vouches(), true)
})
