import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cidBytes } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { TrackerWorld, until, type WorldOptions } from '../../../support/tracker-world.ts'

const [one, two, three] = ['one', 'two', 'three'].map(inline) as [Cid, Cid, Cid]
const block = inline('a block')

async function opened(options?: WorldOptions): Promise<TrackerWorld> {
  const world = await TrackerWorld.open(options)
  world.tracker.start()
  for (const cid of [one, two, three]) world.want(cid)
  for (const cid of [one, two, three]) await world.untilStatus(cid, 'pinned')
  return world
}

test('a block that Kubo has lost is found by itself and fetched again, and the pin is never asked for again', async () => {
  await using world = await opened()
  world.fake.lost.set(two, block)
  await until('the block to be back', () => world.fake.lost.size === 0, 25 * 3_600_000)
  await world.untilStatus(two, 'pinned')
  assert.equal(world.fake.count('pin/add'), 3)
  assert.equal(world.fake.count('pin/rm'), 0)
})

test('asked to recover a pin, it leaves a whole one alone, and pins again what Kubo lists no more', async () => {
  await using world = await opened()
  assert.equal(await world.tracker.recover({ cid: one }), 0)
  assert.deepEqual([...world.tracker.operations()], [])
  world.fake.pins.delete(one)
  assert.equal(await world.tracker.recover({ cid: one }), 1)
  await world.untilStatus(one, 'pinned')
  assert.ok(world.fake.pins.has(one))
})

test('a damaged pin is not pinned, says what it lacks, and is no reason for others to remove theirs', async () => {
  await using world = await opened()
  world.fake.lost.set(two, block)
  world.fake.faults.set(`dag/stat ${two}`, { type: 'error', message: `ipld: could not find ${block}` })
  await world.tracker.recover({ cid: two })
  const status = await world.untilStatus(two, 'pin_error')
  assert.match(status.error, new RegExp(`^block ${block} is missing; `))
  assert.equal(world.tracker.counts().pinned, 2)
  assert.equal(await world.tracker.hasPin({ cid: two, mode: 'recursive' }), false)
  // Neither a sweep, which lists the pin, nor a restart takes it for whole.
  const lists = world.fake.lists
  await world.tracker.recover()
  await until('a sweep', () => world.fake.lists > lists + 1)
  await world.restart()
  await until('another one', () => world.fake.lists > lists + 3)
  assert.equal((await world.untilStatus(two, 'pin_error')).attemptCount > 0, true)
  world.fake.faults.clear()
  await world.untilStatus(two, 'pinned')
  assert.equal(world.tracker.counts().pinned, 3)
})

test('a scrub continues after a restart and after Kubo was away, and its age counts from its start', async () => {
  await using world = await TrackerWorld.open()
  const [first, second, third] = [one, two, three].toSorted((a, b) => Buffer.compare(cidBytes(a), cidBytes(b))) as [Cid, Cid, Cid]
  for (const cid of [first, second, third]) {
    world.agree(cid)
    world.fake.pins.set(cid, { mode: 'recursive', name: '' })
  }
  world.fake.faults.set(`dag/stat ${second}`, { type: 'hang' })
  world.tracker.start()
  await until('the second check', () => world.fake.count(`dag/stat ${second}`) === 1)
  assert.equal(world.tracker.inspectionAgeMs, null)
  await world.restart()
  await until('the second check again', () => world.fake.count(`dag/stat ${second}`) === 2)
  await world.fake.stop()
  world.fake.faults.clear()
  await until('its absence to be seen', () => world.tracker.kuboError !== '')
  await world.fake.start()
  const age = await until('the end of the pass', () => world.tracker.inspectionAgeMs ?? undefined)
  assert.ok(age > 0 && age < 60_000)
  assert.deepEqual(
    [first, second, third].map(cid => world.fake.count(`dag/stat ${cid}`)),
    [2, 3, 1],
    'the restart repeats the group, and the outage only the open pin'
  )
})

test('on request it checks all pins at once, though the last pass has just ended', async () => {
  await using world = await opened()
  await until('the end of the first pass', () => world.tracker.inspectionAgeMs !== null)
  // The check after the start ends within this time.
  await world.clock.sleep(10_000)
  world.fake.lost.set(one, block)
  world.fake.lost.set(three, block)
  const checks = world.fake.count('dag/stat')
  await world.clock.sleep(10_000)
  assert.equal(world.fake.count('dag/stat'), checks)
  world.tracker.scrubAll()
  await until('the blocks to be back', () => world.fake.lost.size === 0)
})

test('a direct pin is checked without what it links to, and one that is released meanwhile is left alone', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(one, { mode: 'direct' })
  await world.untilStatus(one, 'pinned')
  world.fake.lost.set(one, one)
  world.fake.onWalked = async () => {
    world.release(one)
    await until('the pin to go', () => world.fake.pins.size === 0)
  }
  await world.tracker.recover({ cid: one })
  await world.idle()
  assert.deepEqual([world.fake.count('dag/stat'), world.fake.count('block/stat') > 0], [0, true])
  assert.equal(world.fake.pins.size, 0)
  assert.equal((await world.status(one)).status, 'unpinned')
  assert.equal((await world.records().get(one))?.isDamaged, false)
})
