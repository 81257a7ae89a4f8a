import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { GracePeriods } from '../../../cluster/space/grace-periods.ts'
import { Leases } from '../../../cluster/space/leases.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import { leasedBlocksMax } from '../../../src/api/leases.ts'
import { refused } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { MemoryDisk } from '../../support/memory-store.ts'
import { examplePin } from '../../support/pins.ts'

const [root, block, other] = ['root', 'block', 'other'].map(inline) as [Cid, Cid, Cid]

async function open(store = new MemoryDisk().open({ isOver: false }), time = { ms: 1_000 }) {
  const uploaded: Cid[] = []
  const nowMs = () => time.ms
  const grace = new GracePeriods({
    store,
    tasks: { run: (_, task) => void task(new AbortController().signal) },
    ownerOf: ({ name }) => (name.startsWith('ann/') ? 'ann/' : undefined),
    onPinned: cid => uploaded.push(cid),
    nowMs
  })
  await grace.load()
  const pinOf = (cid: Cid, name: string) => ({ ...examplePin, mode: 'recursive', cid, name })
  return {
    store,
    time,
    grace,
    uploaded,
    leases: new Leases({ grace, nowMs }),
    entries: () => grace.entries.map(({ root, cause, since }) => [root, cause, since]),
    pin: (cid: Cid, name = '') => grace.onPins([{ cid, before: undefined, after: pinOf(cid, name) } as PinChange]),
    remove: (cid: Cid, name = '') => grace.onPins([{ cid, before: pinOf(cid, name), after: undefined } as PinChange])
  }
}

test('the hour of an upload begins at its end, and a call that names nothing counts as unknown', async () => {
  const { time, grace, leases, entries } = await open()
  {
    using lease = await leases.begin('unpinned')
    lease.keep(root)
    lease.markKnown()
    time.ms = 5_000
  }
  assert.deepEqual([entries(), grace.unknownAt('stored')], [[[root, 'stored', 5_000]], undefined])
  ;(await leases.begin('unpinned', { prefix: 'ann/' }))[Symbol.dispose]()
  assert.deepEqual([grace.unknownAt('stored'), grace.unknownAt('provisional')], [undefined, 5_000])
})

test('after a restart, whatever was stored or removed before is unknown', async () => {
  const { store, time, grace } = await open()
  grace.onStored(root)
  await setImmediate()
  time.ms = 600_000
  const restarted = await open(store, time)
  assert.ok((restarted.grace.unknownAt('stored') ?? 0) >= 1_000)
  assert.deepEqual([restarted.grace.unknownAt('provisional'), restarted.grace.unknownAt('removed')], [undefined, 600_000])
})

test('an unpin counts as a removal only if the peer has seen the pin go', async () => {
  const { grace, remove, entries } = await open()
  remove(root)
  remove(block, 'ann/site')
  for (const cid of [root, block, other]) grace.onUnpinning(cid)
  assert.deepEqual(entries(), [
    [other, 'provisional', 1_000],
    [root, 'removed', 1_000],
    [block, 'removed by a customer', 1_000]
  ])
})

test('the pause for an archive that is too large to list ends once its root has arrived, and not when it is only agreed', async () => {
  const { grace, pin, uploaded } = await open()
  grace.onStored(root, { blocks: 'unknown' })
  pin(root)
  assert.deepEqual([grace.unknownAt('stored'), grace.pinned, uploaded], [1_000, [root], [root]])
  grace.forgetPinned(root)
  assert.deepEqual([grace.unknownAt('stored'), grace.entries], [undefined, []])
})

test('an upload after the pin has an hour of its own, and the parts of an archive keep all their blocks', async () => {
  const { grace, pin } = await open()
  grace.onStored(root, { blocks: [block] })
  pin(root)
  grace.onStored(root, { blocks: [other] })
  grace.forgetPinned(root)
  assert.deepEqual(grace.entries[0]?.blocks, [block, other])
})

test('a CID that MFS has shown needs keeping only once MFS has changed', async () => {
  const { grace, leases, entries } = await open()
  grace.onShown(root, { wasInMfs: true })
  assert.deepEqual(entries(), [])
  {
    using lease = await leases.begin('mfs')
    lease.markKnown()
  }
  assert.deepEqual(entries(), [[root, 'provisional', 1_000]])
})

test('entries beyond the bound become unknown, and those of a customer push out none of the operator', async () => {
  const { time, grace } = await open()
  grace.onStored(root)
  const blocks = new Array<Cid>(leasedBlocksMax).fill(block)
  for (const cid of [root, block, other]) {
    time.ms++
    grace.onStored(cid, { owner: 'ann/', blocks })
  }
  assert.deepEqual([grace.unknownAt('stored'), grace.unknownAt('provisional')], [undefined, 1_002])
  assert.deepEqual(
    grace.entries.map(entry => entry.root),
    [root, other]
  )
})

test('an entry that was renewed during a collection is not forgotten with its garbage', async () => {
  const { time, grace, remove, pin, entries } = await open()
  let wanted = 0
  using _wanted = grace.onWanted(() => wanted++)
  for (const cid of [root, other]) {
    remove(cid)
    grace.onUnpinning(cid)
  }
  const garbage = grace.entries
  time.ms = 2_000
  pin(root)
  grace.forget(garbage)
  assert.deepEqual([entries(), wanted], [[[root, 'removed', 2_000]], 1])
})

test('a hold has only its kinds of calls wait, and only the calls of customers can be ended', async () => {
  const { leases } = await open()
  let waiting = 0
  const hold = leases.hold(['mfs'], () => waiting++)
  const held = leases.begin('mfs')
  const [own, customer] = [await leases.begin('unpinned'), await leases.begin('unpinned', { prefix: 'ann/' })]
  assert.deepEqual([waiting, leases.running.length], [1, 2])
  leases.endCustomers(refused('no'))
  assert.deepEqual([own.signal.aborted, customer.signal.aborted], [false, true])
  hold[Symbol.dispose]()
  await held
  assert.equal(leases.running.length, 3)
})

test('an unpin that comes after the last list of a collection has begun waits for its end', async () => {
  const { leases, entries } = await open()
  const hold = leases.hold(['import'])
  const unpinning = leases.beforeUnpin(root, {})
  await setImmediate()
  assert.deepEqual(entries(), [])
  hold[Symbol.dispose]()
  await unpinning
  assert.equal(entries().length, 1)
})
