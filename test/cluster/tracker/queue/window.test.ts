/** More to do than fits in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { TrackerWorld, until } from '../../../support/tracker-world.ts'

const many = (count: number, name = 'pin'): Cid[] => Array.from({ length: count }, (_, index) => inline(`${name} ${index}`))
const small = { tracker: { windowMax: 40 } }
const inMemory = (world: TrackerWorld) => [...world.tracker.operations()].length

// Evidence for: RS57
test('with Kubo gone, memory holds a window of what waits, statuses and sums speak of all of it, and all of it is done later', async () => {
  await using world = await TrackerWorld.open(small)
  world.tracker.start()
  await world.idle()
  await world.fake.stop()
  const cids = many(500)
  for (const one of cids) world.want(one)
  assert.ok(inMemory(world) <= 40)
  await until('the loss to be noticed', () => world.tracker.kuboError !== '')
  // Those that were under way take a moment longer to fail.
  await until('all to wait', () => world.tracker.counts().queued === 500)
  for (const one of cids) assert.equal((await world.status(one)).status, 'pin_queued')
  assert.equal(world.tracker.isPartial, true)
  await world.fake.start()
  await world.idle()
  assert.equal(world.fake.pins.size, 500)
  assert.equal(world.fake.pinned.length, 500, 'each once')
  for (const one of cids) assert.equal((await world.status(one)).status, 'pinned')
  assert.equal(world.tracker.counts().pinned, 500)
})

test('pins, unpins and changes that did not fit end in their newest version', async () => {
  await using world = await TrackerWorld.open(small)
  world.tracker.start()
  const cids = many(300)
  for (const one of cids) world.want(one, { name: 'first' })
  await world.idle()
  const gate = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: gate.promise })
  world.fake.faults.set('pin/rm', { type: 'slow', until: gate.promise })
  const [gone, renamed, back] = [cids.slice(0, 100), cids.slice(100, 200), cids.slice(200)]
  for (const one of gone) world.release(one)
  for (const one of renamed) world.want(one, { name: 'second' })
  for (const one of back) world.release(one)
  for (const one of back) world.want(one, { name: 'third' })
  for (const one of gone) assert.match((await world.status(one)).status, /^unpin/)
  for (const one of [...renamed, ...back]) assert.match((await world.status(one)).status, /^pin(_queued|ning)$/)
  assert.ok(inMemory(world) <= 40 + 20, 'unpins have half as much again')
  gate.resolve()
  world.fake.faults.clear()
  await world.idle()
  assert.equal(world.fake.pins.size, 200)
  for (const one of gone) assert.equal((await world.status(one)).status, 'unpinned')
  // A new name is not worth a call that takes the pin away for a moment.
  for (const one of renamed) assert.equal(world.fake.pins.get(one)?.name, 'first')
  const rows = world.records()
  for (const one of [...renamed, ...back]) assert.equal((await rows.get(one))?.version, world.wanted.get(one)?.version)
  assert.equal(world.tracker.counts().pinned, 200)
})

test('a start with more missing pins than fit pins each of them once', async () => {
  await using world = await TrackerWorld.open(small)
  for (const one of many(400)) world.agree(one)
  for (const one of many(100)) world.fake.pins.set(one, { mode: 'recursive', name: '' })
  world.tracker.start()
  await world.idle()
  assert.equal(world.fake.pins.size, 400)
  assert.equal(world.fake.pinned.length, 300)
  assert.equal(world.fake.lists, 2, 'Kubo is asked for its list once')
})

test('what does not fit during a refill is found by the next one', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 8, recoverIntervalMs: 3_600_000_000 } })
  const gate = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: gate.promise })
  for (const one of many(60)) world.agree(one)
  world.tracker.start()
  await until('the first sweep', () => world.tracker.counts().queued > 50)
  let listed = 0
  // Far into a later refill: most of these lie behind it.
  world.onWantedListed = () => {
    if (++listed === 30) for (const one of many(60, 'late')) world.want(one)
  }
  gate.resolve()
  world.fake.faults.clear()
  await world.idle()
  assert.ok(listed > 30)
  assert.equal(world.fake.pins.size, 120)
})

test('a new pin does not wait behind the whole backlog', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, concurrentPins: 1 } })
  for (const one of many(300)) world.agree(one)
  world.tracker.start()
  await until('the first refills', () => world.fake.pins.size > 5)
  const fresh = inline('fresh')
  world.want(fresh)
  await world.untilStatus(fresh, 'pinned')
  assert.ok(world.fake.pins.size < 100, `${world.fake.pins.size} went before`)
})

test('a pin does not wait for a backlog of removals, whether it is new or a sweep finds it', async () => {
  await using world = await TrackerWorld.open(small)
  world.tracker.start()
  const removed = many(200)
  for (const one of removed) world.want(one)
  await world.idle()
  const gate = Promise.withResolvers<void>()
  world.fake.faults.set('pin/rm', { type: 'slow', until: gate.promise })
  for (const one of removed) world.release(one)
  // Both come after the removals in the order of a sweep.
  const [added, missing] = [inline('added meanwhile'), inline('missing after a restart')]
  world.want(added)
  await world.untilStatus(added, 'pinned')
  await world.restart(() => void world.agree(missing))
  await world.untilStatus(missing, 'pinned')
  assert.ok(inMemory(world) <= 40)
  gate.resolve()
  await world.idle()
  assert.deepEqual([...world.fake.pins.keys()], [added, missing])
})

test('an awaited pin does not wait for the many that were requested before it', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, concurrentPins: 1 } })
  world.tracker.start()
  await world.idle()
  for (const one of many(300)) world.want(one)
  const fresh = inline('fresh')
  world.want(fresh)
  using _waiting = world.tracker.prioritize(fresh, () => {})
  await world.untilStatus(fresh, 'pinned')
  assert.ok(world.fake.pins.size < 50, `${world.fake.pins.size} went before`)
})

/** Starts the tracker with 200 pins that fail. */
async function wantDead(world: TrackerWorld): Promise<readonly Cid[]> {
  world.tracker.start()
  await world.idle()
  const dead = many(200, 'dead')
  for (const one of dead) {
    world.fake.faults.set(`pin/add ${one}`, { type: 'error', message: 'merkledag: not found' })
    world.want(one)
  }
  return dead
}

test('more failures than fit are reported, leave space for other pins, and are retried after each sweep', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, recoverIntervalMs: 3_600_000 } })
  const dead = await wantDead(world)
  const living = many(200, 'living')
  for (const one of living) world.want(one)
  await until('the living', () => world.fake.pins.size === 200)
  await until('the failures to be counted', () => world.tracker.counts().failed === 200)
  for (const one of dead) assert.equal((await world.untilStatus(one, 'pin_error')).error, 'merkledag: not found')
  assert.ok(inMemory(world) <= 40)
  // Those in memory are tried again by themselves; the others once, not over and over.
  assert.ok(world.fake.count('pin/add') < 600, `${world.fake.count('pin/add')} calls`)
  world.fake.faults.clear()
  await world.tracker.recover()
  await world.idle()
  assert.equal(world.fake.pins.size, 400)
})

test('an evicted failure counts once while a sweep retries it', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 800, recoverIntervalMs: 3_600_000_000 } })
  const dead = await wantDead(world)
  await until('the failures to be evicted', () => world.tracker.counts().failed === 200 && inMemory(world) <= 100)
  world.fake.faults.clear()
  let most = 0
  using _watching = world.tracker.onEveryChange(() => {
    const { failed, queued, pinning } = world.tracker.counts()
    most = Math.max(most, failed + queued + pinning)
  })
  await world.tracker.recover()
  await world.idle()
  assert.equal(most, dead.length)
})

/** Restarts a tracker with 200 failed pins. Each retry then stalls, so that only a few end between two sweeps. */
async function restartWithStallingRetries(meanwhile: (world: TrackerWorld) => void): Promise<TrackerWorld> {
  const world = await TrackerWorld.open({
    tracker: { windowMax: 40, stalledMax: 2, recoverIntervalMs: 60_000 },
    kubo: { pinTimeoutMs: 10_000 }
  })
  const dead = await wantDead(world)
  await until('the failures to be counted', () => world.tracker.counts().failed === 200)
  await world.restart(() => {
    for (const one of dead) world.fake.faults.set(`pin/add ${one}`, { type: 'stuck' })
    meanwhile(world)
  })
  return world
}

test('retries that would fill the memory hold up no missing pin behind them, and count as failed', async () => {
  // Longer inline CIDs sort after shorter ones.
  await using world = await restartWithStallingRetries(world => {
    for (const one of many(100, 'living pin')) world.agree(one)
  })
  await until('the living', () => world.tracker.counts().pinned === 100)
  const { failed, queued } = world.tracker.counts()
  assert.deepEqual({ failed, queued, isPartial: world.tracker.isPartial }, { failed: 200, queued: 0, isPartial: true })
})

test('the copies of an emptied Kubo do not wait for the retries of dead pins', async () => {
  await using world = await TrackerWorld.open({ tracker: { stalledMax: 2 } })
  const dead = await wantDead(world)
  for (const one of many(20, 'living pin')) world.want(one)
  await until('all to be tried', () => world.tracker.counts().failed === 200 && world.tracker.counts().pinned === 20)
  await world.restart(() => {
    for (const one of dead) world.fake.faults.set(`pin/add ${one}`, { type: 'stuck' })
    world.fake.pins.clear()
  })
  await until('the refill', () => world.fake.pins.size === 20)
})

test('a failed pin far down the list is retried, although sweeps come sooner than its turn', async () => {
  const revived = inline('dead 70')
  await using world = await restartWithStallingRetries(world => world.fake.faults.delete(`pin/add ${revived}`))
  await world.untilStatus(revived, 'pinned', 1_800_000)
})

test('evicted failures stop counting once their pins are removed or requested again, without a sweep', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, recoverIntervalMs: 3_600_000_000 } })
  const dead = await wantDead(world)
  await until('the failures to be counted', () => world.tracker.counts().failed === 200)
  const { lists } = world.fake
  const [again, ...gone] = dead as [Cid, ...Cid[]]
  world.fake.faults.delete(`pin/add ${again}`)
  world.want(again)
  for (const one of gone) world.release(one)
  await until('nothing to have failed', () => world.tracker.counts().failed === 0)
  await world.idle()
  assert.deepEqual([world.fake.lists, world.tracker.counts().pinned], [lists, 1])
})

test('what fails during a refill is not retried by it, and counts once', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, recoverIntervalMs: 3_600_000_000 } })
  world.tracker.start()
  await world.idle()
  const dead = many(300, 'dead')
  for (const one of dead) world.fake.faults.set(`pin/add ${one}`, { type: 'error', message: 'merkledag: not found' })
  let most = 0
  const hasTriedAll = () => {
    most = Math.max(most, world.tracker.counts().failed)
    return [...world.tracker.operations()].every(([, { status }]) => status === 'pin_error')
  }
  // The records were read when the refill began: whatever is in memory then fails before it comes to them.
  world.onWantedListed = async () => void (await until('what is in memory to be tried', hasTriedAll))
  for (const one of dead) world.want(one)
  await until('all of them', () => hasTriedAll() && world.tracker.counts().failed >= dead.length)
  assert.equal(most, dead.length)
})

test('more failed unpins than fit are reported and retried', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, recoverIntervalMs: 3_600_000 } })
  world.tracker.start()
  const cids = many(150)
  for (const one of cids) world.want(one)
  await world.idle()
  world.fake.faults.set('pin/rm', { type: 'error', message: 'locked' })
  for (const one of cids) world.release(one)
  await until('the failures to be counted', () => world.tracker.counts().failed === 150)
  for (const one of cids) assert.equal((await world.untilStatus(one, 'unpin_error')).error, 'locked')
  world.fake.faults.clear()
  await world.tracker.recover()
  await world.idle()
  assert.equal(world.fake.pins.size, 0)
  assert.equal(world.tracker.counts().pinned, 0)
})

// Evidence for: RS49
test('changes in any order, with Kubo coming and going, end as agreed, and the sum is exact', async () => {
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40, recoverIntervalMs: 20_000 } })
  world.tracker.start()
  const cids = many(200)
  for (let round = 0; round < 12; round++) {
    for (let change = 0; change < 150; change++) {
      const one = cids[Math.floor(Math.random() * cids.length)]
      if (one === undefined) continue
      if (world.wanted.has(one) && Math.random() < 0.5) world.release(one)
      else world.want(one, { name: `round ${round}`, mode: Math.random() < 0.2 ? 'direct' : 'recursive' })
    }
    if (round % 4 === 1) await world.fake.stop()
    if (round % 4 === 2) await world.fake.start()
    if (round % 4 === 3) await world.restart()
    const lists = world.fake.lists
    if (round % 4 !== 1) await until('a sweep', () => world.fake.lists > lists)
  }
  await world.idle()
  await until('Kubo to hold what is agreed', () => {
    const isMissing = [...world.wanted.keys()].some(one => !world.fake.pins.has(one))
    return !isMissing && world.fake.pins.size === world.wanted.size
  })
  await world.idle()
  assert.equal(world.tracker.counts().pinned, world.wanted.size)
})

test('after a snapshot, a pin without an operation does not count as pinned until the lists are compared', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  await world.idle()
  const { cid } = world.agree(inline('only in the snapshot'))
  const compared = Promise.withResolvers<void>()
  world.onWantedListed = () => compared.promise

  await world.tracker.recover({ hasMissedChanges: true })
  const meanwhile = { isPartial: world.tracker.isPartial, status: (await world.status(cid)).status }
  compared.resolve()

  assert.deepEqual(meanwhile, { isPartial: true, status: 'pin_queued' })
  await world.idle()
  assert.equal((await world.status(cid)).status, 'pinned')
})

test('after a snapshot, a fetch ends if its pin is no longer wanted', async () => {
  await using world = await TrackerWorld.open()
  const cid = inline('unpinned in the snapshot')
  world.tracker.start()
  world.fake.faults.set(`pin/add ${cid}`, { type: 'hang' })
  world.want(cid)
  await world.untilStatus(cid, 'pinning')
  world.disagree(cid)

  await world.tracker.recover({ hasMissedChanges: true })

  await world.untilStatus(cid, 'unpinned')
})
