/** Pins that are removed in Kubo by hand: statuses show it, and they are pinned again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until, type WorldOptions } from '../../support/tracker-world.ts'

const many = (count: number): Cid[] => Array.from({ length: count }, (_, index) => inline(`removed ${index}`))
const cid = inline('removed 0')

/** Sweeps come too late to help. */
async function pinned(count: number, options: WorldOptions = {}): Promise<TrackerWorld> {
  const world = await TrackerWorld.open({ ...options, tracker: { recoverIntervalMs: 1e9, listIntervalMs: 45_000 } })
  world.tracker.start()
  for (const one of many(count)) world.want(one)
  await world.idle()
  await until('the first sweep', () => world.fake.lists >= 2)
  return world
}

const confirmed = ({ tracker, wanted }: TrackerWorld, cid: Cid) => {
  const pin = wanted.get(cid)
  assert.ok(pin)
  return tracker.confirmed(pin)
}

test('a pin that Kubo has lost is not shown as pinned to a client that asks for it, and comes back at once', async () => {
  await using world = await pinned(1)
  assert.equal((await confirmed(world, cid)).status, 'pinned')
  world.fake.pins.delete(cid)
  assert.notEqual((await confirmed(world, cid)).status, 'pinned')
  await world.untilStatus(cid, 'pinned')
  assert.ok(world.fake.pins.has(cid))
})

test('a pin that Kubo has lost is not shown as pinned while its record cannot be changed', async () => {
  await using world = await pinned(1)
  using _upload = world.tracker.retain(cid)
  world.fake.pins.delete(cid)
  assert.equal((await confirmed(world, cid)).status, 'unexpectedly_unpinned')
})

test('a copy on a Kubo that hangs is not pinned, and is again when Kubo goes on', async () => {
  await using world = await pinned(1)
  for (const command of ['id', `pin/ls ${cid}`]) world.fake.faults.set(command, { type: 'hang' })
  const { status, error } = await confirmed(world, cid)
  assert.equal(status, 'cluster_error')
  assert.match(error, /did not answer/)
  assert.equal((await world.status(cid)).status, 'cluster_error', 'in lists as well')
  world.fake.faults.clear()
  await world.untilStatus(cid, 'pinned')
})

test('a Kubo that stops answering is noticed though the peer is idle', async () => {
  await using world = await pinned(1)
  await world.fake.stop()
  const { error } = await world.untilStatus(cid, 'cluster_error')
  assert.match(error, /does not answer/)
})

test('a pin that was removed by hand comes back', async () => {
  await using world = await pinned(300)
  world.fake.pins.delete(cid)
  await until('the pin', () => world.fake.pins.has(cid), 60_000)
})

test('an emptied repository is filled again', async () => {
  await using world = await pinned(300)
  world.fake.pins.clear()
  await until('all pins', () => world.fake.pins.size === 300)
})

test('another Kubo is swept at once', async () => {
  await using world = await pinned(1)
  await until('the first sweep', () => world.tracker.recordsAgeMs !== null)
  let sweeps = 0
  world.onWantedListed = async () => void sweeps++
  world.fake.id = 'another'
  await until('a sweep', () => sweeps > 0)
})

test('after a list that lacks many pins, the records count as unchecked until a sweep has corrected them', async () => {
  await using world = await pinned(300)
  await until('a check', () => world.tracker.recordsAgeMs !== null)
  const sweep = Promise.withResolvers<void>()
  using _ = { [Symbol.dispose]: () => sweep.resolve() }
  world.onWantedListed = () => sweep.promise
  world.fake.pins.clear()
  await until('the removal check has pinned some again', () => world.fake.pins.size >= 100, 60_000)
  await world.clock.sleep(1_000)
  assert.equal(world.tracker.recordsAgeMs, null)
  sweep.resolve()
  await until('all pins, and a check', () => world.fake.pins.size === 300 && world.tracker.recordsAgeMs !== null)
})
