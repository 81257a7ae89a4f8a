/** When a silent collection is ended. `test/e2e/stuck-collection.test.ts` has the goroutines of a real Kubo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CollectionWatchdog } from '../../../cluster/kubo/collection-watchdog.ts'
import { messageOf } from '../../../src/errors.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const start = 'github.com/ipfs/kubo/core/corerepo.GarbageCollectAsync'
const lock = 'github.com/ipfs/boxo/blockstore.(*gclocker).GCLock'
const marking = 'github.com/ipfs/kubo/gc.GC.func1'
const mfs = 'github.com/ipfs/kubo/core/corerepo.BestEffortRoots'
const mfsWithLock = 'github.com/ipfs/kubo/core/corerepo.GarbageCollectAsync.func1'
const search = 'github.com/ipfs/kubo/blocks/blockstoreutil.FilterPinned'
const hourMs = 3_600_000

/** @param frames `null` if Kubo does not reveal its goroutines */
function watched(frames: readonly string[] | null) {
  const clock = new ManualClock()
  const state = { frames, brokenPin: undefined as Cid | undefined }
  const kubo = {
    goroutines: async () => state.frames?.join() ?? Promise.reject(new KuboError(403, 'denied')),
    missing: async () => ({ code: 'bad_block', text: 'block x is missing' }) as const,
    pinLock: { users: async () => [{ id: 1, command: 'pin/add', args: [] }] },
    localBlocks: {
      brokenPin: async () => state.brokenPin,
      mfsRoot: () => Promise.reject(new KuboError(500, 'no space left on device'))
    }
  }
  const watch = new CollectionWatchdog({ kubo, clock }).watch({})
  async function causeAfter(ms: number): Promise<string> {
    await clock.advance(ms)
    return watch.signal.aborted ? messageOf(watch.signal.reason) : ''
  }
  return { ...watch, state, clock, causeAfter }
}

test('a collection that marks for hours goes on, also beside others that wait or have failed', async () => {
  using watch = watched([start, lock, mfs, marking])
  assert.equal(await watch.causeAfter(5 * hourMs), '')
})

test('a collection goes on if Kubo hides its goroutines, or runs only unknown functions', async () => {
  for (const frames of [null, ['github.com/ipfs/kubo/gc.Mark']]) {
    using watch = watched(frames)
    assert.equal(await watch.causeAfter(hourMs), '')
  }
})

test('a collection that an older Kubo has failed to start ends with the error of the write', async () => {
  using watch = watched([start])
  assert.match(await watch.causeAfter(20_000), /could not write the root of MFS \(no space left on device\)/)
})

test('a collection ends after a minute in a row behind another command, and names it', async () => {
  using watch = watched([start, lock])
  assert.equal(await watch.causeAfter(50_000), '')
  watch.state.frames = [lock, marking]
  await watch.causeAfter(10_000)
  watch.state.frames = [start, lock]
  assert.equal(await watch.causeAfter(50_000), '')
  assert.match(await watch.causeAfter(10_000), /is running "pin\/add", which keeps the lock/)
})

test('a collection ends if MFS stays blocked, before or after it has got the lock', async () => {
  for (const frames of [
    [start, mfs],
    [marking, mfsWithLock, mfs]
  ]) {
    using watch = watched(frames)
    assert.equal(await watch.causeAfter(290_000), '')
    assert.match(await watch.causeAfter(10_000), /does not give the root of MFS/)
  }
})

test('a removal searches the pins for as long as it takes, and ends if one of them loses a block', async () => {
  using watch = watched([search, lock])
  assert.equal(await watch.causeAfter(hourMs), '')
  watch.state.brokenPin = inline('damaged')
  assert.match(await watch.causeAfter(60_000), new RegExp(`${inline('damaged')} \\(block x is missing\\)`))
})

test('a collection that has sent something is no longer watched', async () => {
  using watch = watched([lock])
  watch.onOutput()
  assert.deepEqual([await watch.causeAfter(hourMs), watch.clock.pendingMs], ['', []])
})
