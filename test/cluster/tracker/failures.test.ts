import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const cid = inline('content nobody has')
const reason = 'merkledag: not found'

/** A pin that has failed once, and an attempt after it that runs and gets nothing. */
async function triedAgain(): Promise<TrackerWorld> {
  const world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'error', message: reason })
  world.want(cid)
  const failed = await world.untilStatus(cid, 'pin_error')
  assert.deepEqual([failed.error, failed.attemptCount], [reason, 1])
  assert.ok((failed.nextAttempt ?? 0) > world.clock.wallMs())
  world.fake.faults.set(`pin/add ${cid}`, { type: 'stuck' })
  await until('another attempt', () => world.fake.running === 1)
  return world
}

function counted({ tracker }: TrackerWorld): readonly number[] {
  const { queued, pinning, failed } = tracker.counts()
  return [queued, pinning, failed]
}

test('a failed pin stays failed while it is tried again, and is pinned when that succeeds', async () => {
  await using world = await triedAgain()
  const { status, error, attemptCount } = await world.status(cid)
  assert.deepEqual([status, error, attemptCount], ['pin_error', reason, 1])
  assert.deepEqual(counted(world), [0, 0, 1])
  assert.deepEqual(
    [...world.tracker.operations()].map(([, one]) => one.status),
    ['pin_error']
  )
  world.fake.faults.clear()
  // Only a stalled attempt is restarted.
  await world.clock.sleep(10_000)
  await world.tracker.recover({ cid })
  const pinned = await world.untilStatus(cid, 'pinned')
  assert.deepEqual([pinned.error, pinned.attemptCount, pinned.nextAttempt], ['', 0, undefined])
  assert.deepEqual(counted(world), [0, 0, 0])
})

const ways: Readonly<Record<string, (world: TrackerWorld, cid: Cid) => unknown>> = {
  'pinned again': (world, cid) => world.want(cid),
  recovered: (world, cid) => world.tracker.recover({ cid }),
  'recovered with all others': world => world.tracker.recover()
}
for (const [way, ask] of Object.entries(ways)) {
  test(`a failed pin that is ${way} shows a fresh attempt`, async () => {
    await using world = await triedAgain()
    await ask(world, cid)
    const { status, error, attemptCount } = await world.status(cid)
    assert.match(status, /^(pin_queued|pinning)$/)
    assert.deepEqual([error, attemptCount], ['', 0])
    const [, , failed] = counted(world)
    assert.equal(failed, 0)
  })
}

test('a restart does not forget that a pin has failed', async () => {
  await using world = await triedAgain()
  const attempts = world.fake.count('pin/add')
  await world.restart()
  await until('an attempt after the restart', () => world.fake.count('pin/add') > attempts)
  const { status, error } = await world.status(cid)
  assert.deepEqual([status, error], ['pin_error', reason])
  assert.deepEqual(counted(world), [0, 0, 1])
})

test('a restart does not forget how often a pin has failed', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'error', message: reason })
  world.want(cid)
  const failed = async () => (await world.status(cid)).attemptCount
  await until('three attempts', async () => (await failed()) >= 3)
  await world.restart(() => void world.fake.faults.set(`pin/add ${cid}`, { type: 'stuck' }))
  await until('another attempt', () => world.fake.running === 1)
  assert.ok((await failed()) >= 3)
  // A new request resets the count.
  world.want(cid)
  assert.equal(await failed(), 0)
})

test('an unpin that fails stays failed while it is tried again', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  world.fake.faults.set('pin/rm', { type: 'error', message: 'locked' })
  world.release(cid)
  await world.untilStatus(cid, 'unpin_error')
  world.fake.faults.set('pin/rm', { type: 'hang' })
  const calls = world.fake.count('pin/rm')
  await until('another attempt', () => world.fake.count('pin/rm') > calls)
  const { status, error } = await world.status(cid)
  assert.deepEqual([status, error], ['unpin_error', 'locked'])
})

test('a cancelled pin ends in Kubo at once, is not tried again by itself, and begins anew when it is recovered or pinned again', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'stuck' })
  for (const begin of [() => world.tracker.recover({ cid }), () => world.want(cid)]) {
    if (!world.wanted.has(cid)) world.want(cid)
    await until('it is fetched', () => world.fake.running === 1)
    world.tracker.cancel(cid)
    await until('Kubo has ended it', () => world.fake.running === 0, 1_000)
    const { status, error, nextAttempt } = await world.status(cid)
    assert.deepEqual([status, nextAttempt], ['pin_error', undefined])
    assert.match(error, /cancelled.*flotilla pin recover/)
    const calls = world.fake.count('pin/add')
    // A failed pin would have been retried by then.
    await world.clock.sleep(600_000)
    assert.equal(world.fake.count('pin/add'), calls)
    await begin()
  }
  world.fake.faults.clear()
  await world.tracker.recover({ cid })
  await world.untilStatus(cid, 'pinned')
})

test('one that waits is cancelled before it begins, and a copy that is there stays', async () => {
  await using world = await TrackerWorld.open({ tracker: { concurrentPins: 1 } })
  world.tracker.start()
  await world.idle()
  const [there, waiting] = [inline('there'), inline('waiting')]
  world.want(there)
  await world.untilStatus(there, 'pinned')
  world.tracker.cancel(there)
  assert.equal((await world.status(there)).status, 'pinned')
  world.fake.faults.set(`pin/add ${cid}`, { type: 'stuck' })
  world.want(cid)
  await until('it is fetched', () => world.fake.running === 1)
  world.want(waiting)
  world.tracker.cancel(waiting)
  world.tracker.cancel(cid)
  await until('nothing runs', () => world.fake.running === 0)
  assert.deepEqual([(await world.status(waiting)).status, world.fake.pins.has(waiting)], ['pin_error', false])
})

test('a restart does not resume a cancelled pin, unless it was requested again meanwhile', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  const again = inline('asked for again')
  world.fake.faults.set('pin/add', { type: 'stuck' })
  for (const one of [cid, again]) world.want(one)
  await until('Kubo to pin', () => world.fake.running === 2)
  for (const one of [cid, again]) world.tracker.cancel(one)
  await until('it is on record', async () =>
    (await Promise.all([cid, again].map(one => world.records().get(one)))).every(row => row?.error)
  )
  await world.restart(() => {
    world.fake.faults.clear()
    world.agree(again)
  })
  await world.untilStatus(again, 'pinned')
  await world.tracker.recover()
  const { status, error, nextAttempt } = await world.status(cid)
  assert.deepEqual([status, nextAttempt, world.fake.pins.has(cid)], ['pin_error', undefined, false])
  assert.match(error, /^it was cancelled/)
  await world.tracker.recover({ cid })
  await world.untilStatus(cid, 'pinned')
})

test('a pin that a full disk has left half removed is removed when Kubo has rebuilt it', async () => {
  await using world = await TrackerWorld.open()
  const message = 'write datastore/000003.log: no space left on device'
  world.tracker.start()
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  const pin = world.fake.pins.get(cid) ?? assert.fail()
  world.fake.faults.set('pin/rm', { type: 'error', message })
  world.release(cid)
  await world.untilStatus(cid, 'unpin_error')
  assert.equal(world.tracker.kuboPinError, message)
  world.fake.faults.clear()
  world.fake.pins.delete(cid)
  await world.clock.sleep(20_000)

  world.fake.faults.set('id', { type: 'hang' })
  await until('Kubo is gone', () => world.tracker.kuboError)
  world.fake.pins.set(cid, pin)
  await world.clock.sleep(5_000)
  world.fake.faults.clear()

  await until('the pin is removed', () => !world.fake.pins.has(cid), 120_000)
  assert.equal(world.tracker.kuboPinError, undefined)
})
