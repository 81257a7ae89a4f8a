/** Pins whose blocks a member has offered. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const cids = [testCid(1), testCid(2), testCid(3)] as const
const [first] = cids

test('they wait until their blocks are stored, and then share one call', async () => {
  await using world = await TrackerWorld.open()
  const arriving = world.tracker.expectBlocks(cids)
  for (const cid of cids) world.want(cid)
  await world.clock.sleep(300)
  assert.equal(world.fake.count('pin/add'), 0)

  arriving.onStored()
  arriving[Symbol.dispose]()

  for (const cid of cids) await world.untilStatus(cid, 'pinned')
  assert.deepEqual([world.fake.pins.size, world.fake.count('pin/add')], [3, 1])
})

test('offered roots are looked up before their pins are agreed, and not again after that', async () => {
  await using world = await TrackerWorld.open()
  {
    using arriving = world.tracker.expectBlocks(cids)
    arriving.onStored()
  }
  await world.clock.sleep(100)
  const lookups = world.fake.count('pin/ls')

  for (const cid of cids) world.want(cid)

  await until('the pins to end', () => [...world.tracker.operations()].length === 0)
  assert.deepEqual([world.fake.pins.size, world.fake.count('pin/ls')], [3, lookups])
})

test('a write that hangs delays them by a second, and a manual pin that is made meanwhile stays', async () => {
  await using world = await TrackerWorld.open()
  using _arriving = world.tracker.expectBlocks(cids)
  for (const cid of cids) world.want(cid, { name: 'ours' })
  await world.clock.sleep(300)
  world.fake.pins.set(first, { mode: 'recursive', name: 'by hand' })

  for (const cid of cids) await world.untilStatus(cid, 'pinned')
  for (const cid of cids) world.release(cid)

  await until('the unpins to end', () => [...world.tracker.operations()].length === 0)
  assert.deepEqual([...world.fake.pins], [[first, { mode: 'recursive', name: 'by hand' }]])
})

test('a root that Kubo is fetching already is named, so that its block wakes that call', async () => {
  await using world = await TrackerWorld.open()
  world.fake.faults.set('pin/add', { type: 'hang' })
  world.want(first)
  await until('the pin to begin', () => world.fake.count('pin/add') === 1)
  using arriving = world.tracker.expectBlocks(cids)
  assert.deepEqual(arriving.fetching, [first])
})
