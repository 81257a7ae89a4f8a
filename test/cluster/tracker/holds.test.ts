/** Copies that stay while the trash holds their CID. `test/sim-copies` has them with several peers and faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const many = (count: number): Cid[] => Array.from({ length: count }, (_, index) => inline(`held ${index}`))
const cid = inline('held 0')
const nothing = { queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 0, lost: 0 }

/** Sweeps come only on request. */
async function pinned(cids: readonly Cid[]): Promise<TrackerWorld> {
  const world = await TrackerWorld.open({ tracker: { recoverIntervalMs: 1e9, windowMax: 8 } })
  world.tracker.start()
  for (const one of cids) world.want(one, { name: 'of the cluster' })
  await world.idle()
  return world
}

async function hold(world: TrackerWorld, cids: readonly Cid[]): Promise<void> {
  for (const one of cids) {
    world.held.add(one)
    world.release(one)
  }
  await world.idle()
}

async function endHolds(world: TrackerWorld): Promise<void> {
  for (const one of world.held) {
    world.held.delete(one)
    world.tracker.review(one)
  }
  await world.clock.sleep(100)
  await world.idle()
}

test('more held copies than fit into memory survive a restart and sweeps without any operation, and go when their holds end', async () => {
  const cids = many(60)
  await using world = await pinned(cids)
  await hold(world, cids)
  assert.deepEqual(world.tracker.counts(), { ...nothing, held: { copies: 60, bytes: 600, unsized: 0 } })

  await world.restart()
  const changed: Cid[] = []
  using listening = world.tracker.onEveryChange(one => changed.push(one))
  await world.idle()
  await world.tracker.recover()
  await world.clock.sleep(60_000)
  listening[Symbol.dispose]()
  assert.deepEqual(changed, [])
  assert.deepEqual(world.tracker.counts(), { ...nothing, held: { copies: 60, bytes: 600, unsized: 0 } })
  assert.equal((await world.status(cid)).status, 'unpinned')
  assert.equal(world.fake.pins.size, 60)

  await endHolds(world)
  assert.equal(world.fake.pins.size, 0)
  assert.deepEqual(world.tracker.counts(), nothing)
})

test('a peer that was down keeps what is held, and removes what was released meanwhile', async () => {
  const [kept, released] = [inline('kept'), inline('released')]
  await using world = await pinned([kept, released])
  await hold(world, [released])
  await world.restart(() => {
    world.disagree(kept)
    world.held.add(kept).delete(released)
  })
  await world.idle()
  assert.deepEqual([...world.fake.pins.keys()], [kept])
  assert.deepEqual(world.tracker.counts(), { ...nothing, held: { copies: 1, bytes: 10, unsized: 0 } })
})

test('a hold that ends while its copy is recorded does not leave the copy behind', async () => {
  await using world = await pinned([cid])
  world.onHoldRead = () => world.held.delete(cid) && world.tracker.review(cid)
  await hold(world, [cid])
  await until('the copy is gone', () => !world.fake.pins.has(cid))
})

test('a direct pin of a held CID that comes and goes leaves the whole copy', async () => {
  await using world = await pinned([cid])
  const before = world.fake.pins.get(cid)
  await hold(world, [cid])
  world.want(cid, { mode: 'direct' })
  await world.idle()
  assert.deepEqual(world.tracker.counts(), { ...nothing, pinned: 1 })
  await hold(world, [cid])
  assert.deepEqual(world.fake.pins.get(cid), before)
  assert.equal(world.tracker.counts().held?.copies, 1)
})

test('a restored pin whose content is gone counts as lost until its content comes', async () => {
  await using world = await pinned([])
  world.fake.faults.set(`pin/add ${cid}`, { type: 'hang' })
  world.want(cid)
  await world.untilStatus(cid, 'pinning')
  assert.equal(world.tracker.counts().lost, 0)
  await world.tracker.markGone(cid)
  await world.clock.sleep(1_000)
  assert.equal(world.tracker.counts().lost, 1)

  world.fake.faults.clear()
  world.want(cid, { mode: 'direct' })
  await world.idle()
  assert.deepEqual(world.tracker.counts(), { ...nothing, pinned: 1 })
})

test('a damaged copy goes when its hold ends, and does not wait for a sweep', async () => {
  await using world = await pinned([cid])
  world.fake.faults.set('dag/stat', { type: 'error', message: 'input/output error' })
  await world.tracker.recover({ cid })
  await world.untilStatus(cid, 'pin_error')
  await hold(world, [cid])

  await endHolds(world)
  assert.deepEqual([world.fake.pins.size, world.tracker.counts()], [0, nothing])
})
