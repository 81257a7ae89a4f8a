/** The reconciler by itself, on a manual clock. `sweep.test.ts` and `removals.test.ts` run it inside a tracker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { key } from '../../../cluster/state/store/keys.ts'
import { cheapChecks, Reconciler, type ReconcilerParts } from '../../../cluster/tracker/reconciler.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { detectorParts, heldRecord } from '../../support/detector-parts.ts'
import { streamOf } from '../../support/stream.ts'

const many = (count: number): Cid[] => Array.from({ length: count }, (_, index) => inline(`pin ${index}`))
const cid = inline('pin 0')

function reconcilerOf(parts: Omit<ReconcilerParts, 'hasCapacity' | 'schedule' | 'isInterrupted'>, settings = {}) {
  const scheduled: string[] = []
  const schedule: ReconcilerParts['schedule'] = (cid, pin) => void scheduled.push(`${pin ? 'pin' : 'unpin'} ${cid}`)
  return {
    scheduled,
    reconciler: new Reconciler(
      { ...parts, schedule, hasCapacity: () => true, isInterrupted: () => false },
      { recoverIntervalMs: 1e9, takesOver: false, ...settings }
    )
  }
}

test('a surplus copy stays ours if its operation ends between the list of a sweep and its merge', async () => {
  await using parts = await detectorParts([cid])
  parts.owned.add(cid)
  async function* pins(mode: string) {
    if (mode === 'recursive') yield cid
    else parts.owned.clear()
  }
  const kubo = { pins, hasPin: () => assert.fail('a sweep looks up nothing') }
  const { reconciler, scheduled } = reconcilerOf({ ...parts, kubo, wanted: () => streamOf([]), wantedPin: async () => undefined })

  parts.tasks.spawn(parts.clock, reconciler.sweepWorker)
  await parts.clock.advanceUntil('the sweep ends', () => reconciler.hasSwept)

  assert.deepEqual(scheduled, [`unpin ${cid}`])
})

test('a surplus copy stays ours, and is unpinned after the next sweep, if Kubo ends its list early without an error', async () => {
  await using parts = await detectorParts([cid])
  let lists = 0
  const kubo: ReconcilerParts['kubo'] = { hasPin: async () => true, pins: mode => streamOf(mode === 'recursive' && lists++ ? [cid] : []) }
  const { reconciler, scheduled } = reconcilerOf({ ...parts, kubo, wanted: () => streamOf([]), wantedPin: async () => undefined })
  parts.tasks.spawn(parts.clock, reconciler.sweepWorker)
  await parts.clock.advanceUntil('the sweep ends', () => reconciler.hasSwept)

  reconciler.requestSweep()
  await parts.clock.advance(1_000)

  assert.deepEqual([lists, scheduled], [2, [`unpin ${cid}`]])
})

test('a list that lacks one pin has that one pinned again within a minute, and leaves the others alone', async () => {
  await using parts = await detectorParts(many(300))
  const kubo: ReconcilerParts['kubo'] = {
    hasPin: async pin => pin.cid !== cid,
    pins: mode => streamOf(mode === 'recursive' ? many(300).slice(1) : [])
  }
  const { reconciler, scheduled } = reconcilerOf({ ...parts, kubo })

  parts.tasks.spawn(parts.clock, reconciler.removalWorker)
  await parts.clock.advance(60_000)

  assert.deepEqual(scheduled, [`pin ${cid}`])
})

test('spot checks look up one pin after the other, and the first that is gone starts a sweep', async t => {
  await using parts = await detectorParts(many(3))
  const asked: Cid[] = []
  const kubo: ReconcilerParts['kubo'] = { hasPin: async pin => asked.push(pin.cid) < 5, pins: () => assert.fail('no list is due') }
  const { reconciler } = reconcilerOf({ ...parts, kubo })
  const { mock: sweeps } = t.mock.method(reconciler, 'requestSweep')

  parts.tasks.spawn(parts.clock, reconciler.removalWorker)
  await parts.clock.advanceUntil('a sweep is requested', () => sweeps.callCount() > 0, 40_000)

  assert.deepEqual([asked.length, new Set(asked).size], [5, 3])
})

test('a list during which Kubo hung does not delay the next one', async () => {
  await using parts = await detectorParts([])
  const listsMs: number[] = []
  async function* pins(mode: string) {
    if (mode === 'direct') return
    listsMs.push(parts.clock.monotonicMs())
    yield cid
    parts.clock.jump(30_000)
  }
  const { reconciler } = reconcilerOf({ ...parts, kubo: { pins, hasPin: async () => true } })

  parts.tasks.spawn(parts.clock, reconciler.removalWorker)
  await parts.clock.advanceUntil('two lists', () => listsMs.length === 2)

  assert.deepEqual(listsMs, [45_000, 45_000 + 30_000 + 45_000])
})

test('a sweep writes only the records that differ', async () => {
  await using parts = await detectorParts(many(300))
  const manual = inline('manual')
  let listed = many(300)
  const kubo: ReconcilerParts['kubo'] = { hasPin: async () => false, pins: mode => streamOf(mode === 'recursive' ? listed : []) }
  const { reconciler, scheduled } = reconcilerOf({ ...parts, kubo })
  parts.tasks.spawn(parts.clock, reconciler.sweepWorker)
  await parts.clock.advanceUntil('the sweep ends', () => reconciler.hasSwept)
  const written: Cid[] = []
  using _listening = parts.records.onChange(changes => written.push(...changes.map(({ cid }) => cid)))

  listed = [manual, ...listed.slice(1)]
  reconciler.requestSweep()
  await parts.clock.advanceUntil('the lost pin is found', () => scheduled.length > 0)

  assert.deepEqual([written, scheduled], [[manual, cid], [`pin ${cid}`]])
})

test('failed copies that an earlier release has recorded are listed after a start, and those that it has made are not', async () => {
  await using parts = await detectorParts(many(3))
  const { records, store } = parts
  const [failedBefore, failedSince] = many(2) as [Cid, Cid]
  const failure = { ...heldRecord, isPinned: false, error: 'no block arrived' }
  await records.write([{ cid: failedBefore, before: heldRecord, after: failure }])
  const [ofBefore, ofSince] = [failedBefore, failedSince].map(one => key('k/', cidBytes(one))) as [Uint8Array, Uint8Array]
  const [failed = assert.fail(), intact = assert.fail()] = await store.getMany([ofBefore, ofSince])
  await store.write([put(ofBefore, intact), put(ofSince, failed)], { sync: false })

  await records.count(new AbortController().signal)

  assert.deepEqual(await Array.fromAsync(records.failures(), ([one]) => one), [failedSince])
})

const put = (key: Uint8Array, value: Uint8Array) => ({ type: 'put', key, value }) as const

test('a large Kubo is listed only by sweeps, which become rarer unless the operator has chosen their interval', async t => {
  t.mock.property(cheapChecks as { sweepPinsMax: number }, 'sweepPinsMax', 10)
  for (const [isIntervalChosen, expected] of [
    [false, 3],
    [true, 7]
  ] as const) {
    await using parts = await detectorParts(many(30))
    let lists = 0
    const kubo: ReconcilerParts['kubo'] = {
      hasPin: async () => true,
      pins: mode => streamOf(mode === 'recursive' && ++lists ? many(30) : [])
    }
    const { reconciler } = reconcilerOf({ ...parts, kubo }, { recoverIntervalMs: 60_000, isIntervalChosen })
    parts.tasks.spawn(parts.clock, reconciler.sweepWorker)
    parts.tasks.spawn(parts.clock, reconciler.removalWorker)
    await parts.clock.advance(390_000)
    assert.equal(lists, expected)
  }
})
