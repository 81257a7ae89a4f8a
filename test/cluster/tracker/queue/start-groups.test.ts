import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { TrackerWorld } from '../../../support/tracker-world.ts'

/** A tracker that has seen enough quick pins to form groups. */
async function openWorld(): Promise<TrackerWorld> {
  const world = await TrackerWorld.open({ tracker: { concurrentPins: 10 } })
  world.tracker.start()
  for (let number = 0; number < 10; number++) world.want(inline(`earlier ${number}`))
  await world.idle()
  await world.clock.sleep(100)
  return world
}

/** The first pin starts at once, and the others wait for their group. */
function wantAfterAnother(world: TrackerWorld, ...cids: readonly Cid[]): void {
  for (const cid of [inline('first'), ...cids]) world.want(cid)
}

const cid = inline('grouped')

test('pins that arrive every 5 ms are each looked up once, and share the other calls to Kubo', async t => {
  await using world = await openWorld()
  const { mock } = t.mock.method(world.fake, 'dispatch')
  const cids = Array.from({ length: 100 }, (_, number) => inline(`pin ${number}`))
  for (const cid of cids) {
    world.tracker.lookUpEarly(cid)
    await world.clock.sleep(3)
    world.want(cid)
    await world.clock.sleep(2)
  }
  await world.idle()
  const count = (pattern: RegExp): number => mock.calls.filter(({ arguments: [path] }) => pattern.test(path)).length
  assert.ok(cids.every(cid => world.fake.pins.has(cid)))
  assert.equal(count(/type=recursive/), 100)
  assert.ok(count(/type=direct/) <= 15, `${count(/type=direct/)} lists of direct pins`)
  assert.ok(count(/pin\/add/) <= 15, `${count(/pin\/add/)} calls of pin/add`)
})

test('a group that does not fill starts after 50 ms, although more pins arrive', async () => {
  await using world = await openWorld()
  wantAfterAnother(world, cid)
  await world.clock.sleep(40)
  assert.equal((await world.status(cid)).status, 'pin_queued')
  world.want(inline('later'))
  await world.clock.sleep(11)
  assert.equal((await world.status(cid)).status, 'pinning')
})

test('a group starts at once if it can fill all slots', async () => {
  await using world = await openWorld()
  wantAfterAnother(world, ...Array.from({ length: 10 }, (_, number) => inline(`pin ${number}`)))
  await world.clock.sleep(1)
  assert.equal(world.tracker.counts().pinning, 10)
})

test('a group starts at once if a client waits for one of its pins, and so does the next pin', async () => {
  await using world = await openWorld()
  wantAfterAnother(world, cid)
  await world.clock.sleep(1)
  assert.equal(world.tracker.counts().queued, 1)
  using _waiting = world.tracker.prioritize(cid, () => {})
  world.want(inline('next'))
  await world.clock.sleep(1)
  assert.equal(world.tracker.counts().queued, 0)
})

for (const mode of ['recursive', 'direct'] as const)
  test(`a ${mode} pin that is made by hand while its group waits stays manual`, async () => {
    await using world = await openWorld()
    world.want(inline('first'))
    world.tracker.lookUpEarly(cid)
    world.want(cid)
    await world.clock.sleep(30)
    world.fake.pins.set(cid, { mode, name: 'mine' })
    await world.idle()
    world.release(cid)
    await world.idle()
    assert.equal(world.fake.pins.get(cid)?.name, 'mine')
  })

const removed = Array.from({ length: 100 }, (_, number) => inline(`removed ${number}`))

async function openWorldWithPins(): Promise<TrackerWorld> {
  const world = await openWorld()
  for (const one of [cid, ...removed]) world.want(one)
  await world.idle()
  await world.clock.sleep(100)
  return world
}

test('unpins that arrive every 5 ms share their calls to Kubo', async t => {
  await using world = await openWorldWithPins()
  const { mock } = t.mock.method(world.fake, 'dispatch')
  for (const one of removed) {
    world.release(one)
    await world.clock.sleep(5)
  }
  await world.idle()
  assert.ok(removed.every(one => !world.fake.pins.has(one)))
  const calls = mock.calls.filter(({ arguments: [path] }) => /pin\/(ls|rm)\?arg/.test(path)).length
  assert.ok(calls <= 30, `${calls} calls`)
})

for (const isAwaited of [false, true])
  test(`the first unpin starts at once, and the next only if a client waits for it: ${isAwaited}`, async () => {
    await using world = await openWorldWithPins()
    const first = inline('removed 0')
    world.release(first)
    world.release(cid)
    using _waiting = isAwaited ? world.tracker.prioritize(cid, () => {}) : undefined
    await world.clock.sleep(30)
    assert.deepEqual([world.fake.pins.has(first), world.fake.pins.has(cid)], [false, !isAwaited])
    await world.clock.sleep(200)
    assert.equal(world.fake.pins.has(cid), false)
  })

test('a pin that is wanted again while its unpin waits for a group stays in Kubo', async t => {
  await using world = await openWorldWithPins()
  const { mock } = t.mock.method(world.fake, 'dispatch')
  world.release(inline('removed 0'))
  world.release(cid)
  await world.clock.sleep(30)
  world.want(cid)
  await world.idle()
  assert.ok(world.fake.pins.has(cid))
  assert.ok(!mock.calls.some(({ arguments: [path] }) => path.includes('pin/rm') && path.includes(cid)))
})
