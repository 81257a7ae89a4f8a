/** A pin that Kubo lacks and that has no operation in memory is never listed as pinned. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const windowMax = 8
const cid = inline('the pin')

/** In the order of the lists. */
function many(count: number, name: string): Cid[] {
  const cids = Array.from({ length: count }, (_, index) => inline(`${name} ${index}`))
  return cids.sort((one, other) => Buffer.compare(cidBytes(one), cidBytes(other)))
}

async function opened(): Promise<TrackerWorld> {
  const world = await TrackerWorld.open({ tracker: { windowMax, recoverIntervalMs: 3_600_000 } })
  world.tracker.start()
  await world.idle()
  return world
}

/** As `cluster/copies` decides it for a list. */
async function isListedAsPinned(world: TrackerWorld, cid: Cid): Promise<boolean> {
  const { tracker } = world
  return tracker.isPartial ? (await world.status(cid)).status === 'pinned' : !new Map(tracker.operations()).has(cid)
}

/** Fills the memory with fetches. @returns what lets them finish, and gives the refill time */
function fillMemory(world: TrackerWorld, cids = many(windowMax, 'slow')): () => Promise<void> {
  const finished = Promise.withResolvers<void>()
  for (const one of cids) {
    world.fake.faults.set(`pin/add ${one}`, { type: 'slow', until: finished.promise })
    world.want(one)
  }
  return () => {
    finished.resolve()
    return world.clock.sleep(3_000)
  }
}

/** Wants pins that fail. @returns those that are evicted */
async function evict(world: TrackerWorld, cids: readonly Cid[], command = 'pin/add'): Promise<readonly [Cid, ...Cid[]]> {
  for (const one of cids) {
    world.fake.faults.set(`${command} ${one}`, { type: 'error', message: 'too many open files' })
    world.want(one)
  }
  await world.clock.sleep(1_000)
  const [first, ...others] = cids.filter(one => !new Map(world.tracker.operations()).has(one))
  return [first ?? assert.fail('none is evicted'), ...others]
}

test('an evicted failure is not listed as pinned after others were unpinned during a refill', async () => {
  await using world = await opened()
  const [failed, ...unpinned] = await evict(world, many(4, 'dead'))
  const finish = fillMemory(world)
  for (const one of unpinned) world.disagree(one)
  // The unpin takes each of them off the count, and so does the refill, which has read the records before.
  world.onWantedListed = async () => {
    world.onWantedListed = undefined
    for (const one of unpinned) world.release(one)
    await world.clock.sleep(100)
  }

  await finish()

  assert.equal(await isListedAsPinned(world, failed), false)
})

test('a damaged pin whose repair does not fit into memory is not listed as pinned', async () => {
  await using world = await opened()
  world.want(cid)
  await world.idle()
  const finish = fillMemory(world)
  world.fake.lost.set(cid, inline('a block'))

  await world.tracker.recover({ cid })
  await finish()

  assert.ok(world.fake.lost.has(cid))
  assert.equal(await isListedAsPinned(world, cid), false)
})

test('a direct pin that could not be made recursive is not pinned after its failure is evicted', async () => {
  await using world = await opened()
  const cids = many(4, 'direct')
  for (const one of cids) world.want(one, { mode: 'direct' })
  await world.idle()

  const [failed] = await evict(world, cids, 'pin/ls')

  assert.equal(world.fake.pins.get(failed)?.mode, 'direct')
  assert.equal((await world.status(failed)).status, 'pin_error')
})

for (const way of ['does not fit into memory', 'comes with a snapshot']) {
  test(`a pin that ${way} is made although an unpin of its CID was deferred`, async () => {
    await using world = await opened()
    world.want(cid, { mode: 'direct' })
    await world.idle()
    world.missingElsewhere.add(cid)
    world.release(cid)
    await world.clock.sleep(1_000)
    // The unpin is repeated within ten seconds, and would still run when the refill comes to its CID.
    const repeated = Promise.withResolvers<void>()
    world.onSpared = () => repeated.promise
    const listed = world.clock.sleep(10_000)
    world.onWantedListed = () => listed

    const finish = fillMemory(world)
    if (way === 'does not fit into memory') world.want(cid)
    else {
      world.agree(cid)
      await world.tracker.recover({ hasMissedChanges: true })
    }
    await listed
    await finish()
    repeated.resolve()
    await world.idle()

    assert.equal(world.fake.pins.get(cid)?.mode, 'recursive')
  })
}

test('pins that a sweep has found missing are not listed as pinned while it goes on', async () => {
  await using world = await opened()
  const cids = many(501, 'lost')
  for (const one of cids) world.want(one)
  await world.idle()
  world.fake.pins.clear()
  world.fake.faults.set('pin/add', { type: 'hang' })
  let listed = 0
  const ended = Promise.withResolvers<void>()
  world.onWantedListed = () => (++listed === cids.length ? ended.promise : undefined)

  await world.tracker.recover()
  await until('the sweep to come to its last pin', () => listed === cids.length)
  const isListed = await isListedAsPinned(world, cids[100] as Cid)
  ended.resolve()

  assert.equal(isListed, false)
})

test('a pin that does not fit into memory is found by the refill after a sweep that has failed', async () => {
  await using world = await opened()
  const [first, ...cids] = many(4 * windowMax, 'backlog') as [Cid, ...Cid[]]
  const finishFirst = fillMemory(world, cids.slice(0, windowMax))
  const finishOthers = fillMemory(world, cids.slice(windowMax))
  // The refill stops in the middle of the list.
  await finishFirst()
  const finishLast = fillMemory(world)
  world.want(first)
  world.onWantedListed = () => {
    world.onWantedListed = undefined
    throw new Error('the list has ended early')
  }

  await world.tracker.recover()
  await until('the sweep to fail', () => world.onWantedListed === undefined)
  await Promise.all([finishOthers(), finishLast()])

  assert.ok(world.fake.pins.has(first))
})
