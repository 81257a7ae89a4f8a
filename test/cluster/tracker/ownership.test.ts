/** Races in which a pin of the cluster could be taken for a manual one, and stay for good, or the other way round. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lookupValidMs } from '../../../cluster/tracker/lookups.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const cid = inline('content')

test('a pin that is made before a garbage collection is not overtaken by a sweep, and goes once the holders have theirs', async () => {
  await using world = await TrackerWorld.open()
  const pinned = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: pinned.promise })
  const kept = world.tracker.keep({ cid, mode: 'recursive', name: '' })
  await until('the pin to begin', () => world.fake.count('pin/add') === 1)

  world.tracker.start()
  await until('the sweep to end', () => world.tracker.recordsAgeMs !== null)
  pinned.resolve()
  await kept

  await until('the copy to go', () => !world.fake.pins.has(cid))
})

test('a direct pin that is made before a garbage collection goes once the holders have theirs', async () => {
  await using world = await TrackerWorld.open()

  await world.tracker.keep({ cid, mode: 'direct', name: '' })

  assert.equal(world.fake.count('pin/add'), 1)
  await until('the copy to go', () => !world.fake.pins.has(cid))
})

for (const isWantedAgain of [false, true]) {
  test(`a manual pin without a name stays if it follows an interrupted pin${isWantedAgain ? ', and is wanted for a while' : ''}`, async () => {
    await using world = await TrackerWorld.open()
    world.fake.faults.set('pin/add', { type: 'hang' })
    world.want(cid, { name: 'ours' })
    await until('the pin to begin', () => world.fake.count('pin/add') === 1)
    world.release(cid)
    await until('the unpin to end', () => world.fake.count('pin/rm') === 1 && [...world.tracker.operations()].length === 0)

    world.fake.pins.set(cid, { mode: 'recursive', name: '' })
    if (isWantedAgain) {
      world.want(cid, { name: 'ours' })
      await world.untilStatus(cid, 'pinned')
    }
    world.release(cid)
    await until('the unpin to end', () => [...world.tracker.operations()].length === 0)

    assert.ok(world.fake.pins.has(cid))
  })
}

/** Unpins during `pin/add`, and has a sweep run before that unpin is repeated. */
async function interruptAndSweep(world: TrackerWorld) {
  world.tracker.start()
  await world.idle()
  world.fake.faults.set('pin/add', { type: 'hang' })
  world.want(cid, { name: 'first' })
  await until('the pin to begin', () => world.fake.count('pin/add') === 1)
  world.release(cid)
  await until('the unpin to end', () => world.fake.count('pin/rm') === 1 && [...world.tracker.operations()].length === 0)
  world.fake.faults.delete('pin/add')
  await world.tracker.recover()
  await world.clock.sleep(1_000)
  assert.ok((world.tracker.recordsAgeMs ?? Infinity) <= 1_000, 'the sweep has run')
  assert.equal(world.fake.count('pin/rm'), 1)
}

test('an interrupted pin is removed if Kubo completes it after a sweep', async () => {
  await using world = await TrackerWorld.open()
  await interruptAndSweep(world)

  world.fake.pins.set(cid, { mode: 'recursive', name: 'first' })

  await until('the copy to go', () => !world.fake.pins.has(cid))
})

const uploaded = { cid, mode: 'recursive', name: 'uploaded' } as const

test('an upload whose pin is agreed late is looked up again, because Kubo may have lost the pin', async () => {
  await using world = await TrackerWorld.open()
  using _retained = world.tracker.retain(cid)
  await world.tracker.keep(uploaded, { upload: { isSmall: true } })
  world.fake.pins.delete(cid)
  await world.clock.sleep(lookupValidMs + 100)

  world.want(cid)
  await world.untilStatus(cid, 'pinned')

  assert.ok(world.fake.pins.has(cid))
})

test('the pin of an aborted upload is removed, also if Kubo completes it late', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  world.fake.faults.set('pin/add', { type: 'hang' })
  const client = new AbortController()
  const keeping = world.tracker.keep(uploaded, { upload: { isSmall: false }, signal: client.signal })
  await until('Kubo is asked', () => world.fake.pinned.includes(cid))
  client.abort(new Error('the client has left'))
  await assert.rejects(keeping, /has left/)
  await world.clock.sleep(1_000)

  world.fake.pins.set(cid, { mode: 'recursive', name: 'uploaded' })

  await until('the pin to go', () => !world.fake.pins.has(cid))
})
