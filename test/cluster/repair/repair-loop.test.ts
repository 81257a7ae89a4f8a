/** Copies that are lost with members, in simulated time. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PeerId } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { inputCount, runsFactor, testSeed } from '../../support/long-run.ts'
import { faulty } from '../../support/placement-run.ts'
import { PlacementWorld, type WorldSettings } from '../../support/placement-world.ts'

const minute = 60_000
const settings: WorldSettings = { peers: 5, fetchMs: 200, delayMs: 10 * minute, pinsAtOnce: 20, bytesPerSecond: 0 }

test('copies of a member that is gone come back on others after the delay, and its own go when it returns', async () => {
  using world = await PlacementWorld.open(settings)
  await world.fill(500, { min: 2 })
  const [, lost] = world.members
  assert.ok(lost)
  await world.run(2 * minute)
  world.kill(lost)
  await world.run(9 * minute)
  assert.deepEqual([world.moves, await world.short()], [0, 200], 'it may come back')
  world.fetchesMost = 0
  await world.run(4 * minute)
  assert.deepEqual([world.moves, await world.short()], [200, 0])
  assert.ok(world.fetchesMost <= settings.pinsAtOnce, `${world.fetchesMost} at a time`)
  await world.start(lost)
  await world.run(5 * minute)
  assert.deepEqual([await world.short(), await world.surplus(), world.violations], [0, 0, []])
})

// Evidence for: A peer stays down
test('copies of a Kubo that is gone come back on others, also if its peer leads', async () => {
  using world = await PlacementWorld.open({ ...settings, delayMs: 2 * minute })
  await world.fill(100, { min: 2 })
  const leader = world.leader
  assert.ok(leader)
  leader.kubo.kill()
  await world.run(5 * minute)
  const pins = await world.pins()
  assert.ok(pins.every(({ allocations }) => !allocations.includes(leader.id)))
  assert.deepEqual([await world.short(), world.violations], [0, []])
})

test('a member that comes back half-way stops the rest', async () => {
  using world = await PlacementWorld.open({ ...settings, fetchMs: 5_000 })
  await world.fill(1_000, { min: 2 })
  const [, , lost] = world.members
  assert.ok(lost)
  world.kill(lost)
  await world.run(10 * minute + 60_000)
  const { moves } = world
  assert.ok(moves > 50 && moves < 350, `${moves} moved`)
  await world.start(lost)
  await world.run(10 * minute)
  assert.ok(world.moves <= moves + settings.pinsAtOnce, `${world.moves - moves} more`)
  assert.deepEqual([await world.short(), world.violations], [0, []])
})

// Evidence for: A peer stays down
test('a member that comes and goes every 30 s moves nothing', async () => {
  using world = await PlacementWorld.open({ ...settings, delayMs: minute })
  await world.fill(200, { min: 2 })
  const [, , , flapping] = world.members
  assert.ok(flapping)
  for (let time = 0; time < 10; time++) {
    world.kill(flapping)
    await world.run(30_000)
    await world.start(flapping)
    await world.run(30_000)
  }
  assert.equal(world.moves, 0)
})

// Evidence for: A peer stays down
test('a new leader goes on with the delay, also if leaders change all the time', async () => {
  using world = await PlacementWorld.open(settings)
  await world.fill(200, { min: 2 })
  const [first, second, , , lost] = world.members
  assert.ok(first && second && lost)
  world.kill(lost)
  // Each leads for three minutes at most.
  for (let time = 0; time < 3; time++)
    for (const member of [first, second]) {
      world.kill(member)
      await world.run(10_000)
      await world.start(member)
      await world.run(2 * minute)
    }
  assert.equal(await world.short(), 0)
})

test('without repinning nothing moves', async () => {
  using world = await PlacementWorld.open({ ...settings, delayMs: null })
  await world.fill(100, { min: 2, max: 3 })
  const [, lost] = world.members
  assert.ok(lost)
  world.kill(lost)
  await world.run(60 * minute)
  assert.equal(world.moves, 0)
})

test('a copy that keeps failing is not due to move without repinning', async () => {
  for (const [delayMs, due] of [
    [minute, 1],
    [null, 0]
  ] as const) {
    using world = await PlacementWorld.open({ ...settings, delayMs })
    await world.fill(1, { min: 2 })
    await world.run(5_000)
    const [pin] = await world.pins()
    const { failing } = world.leader?.life?.repinner ?? assert.fail()
    for (const attemptCount of [1, 3])
      failing.onCounted({ pin, intact: 1, lacking: [['peer-1', { status: 'pin_error', attemptCount }]] } as never)
    assert.equal(failing.due['last copy'].size, due)
  }
})

test('content is fetched no faster than it may be', async () => {
  // Each pin has 1 MB.
  using world = await PlacementWorld.open({ ...settings, bytesPerSecond: 1_000_000, delayMs: minute })
  await world.fill(500, { min: 2 })
  const [, lost] = world.members
  assert.ok(lost)
  world.kill(lost)
  await world.run(3 * minute)
  assert.ok(world.moves > 60 && world.moves <= 122, `${world.moves} in two minutes`)
  await world.run(5 * minute)
  assert.equal(await world.short(), 0)
})

const firstSeed = testSeed()
const seeds = inputCount({ gate: 2, long: 20 * runsFactor })
// One test for each seed, because together they can exceed the time limit of a test.
for (let seed = firstSeed; seed < firstSeed + seeds; seed++)
  // Evidence for: A peer stays down
  test(`after crashes, flapping, slow and full Kubos every pin has its copies, and no removal left one below its minimum (seed ${seed})`, async () => {
    assert.deepEqual(await faulty(seed), [])
  })

test('pins with one copy left get their new holders before the others', async () => {
  using world = await PlacementWorld.open({ ...settings, fetchMs: 5_000, delayMs: minute })
  await world.fill(200, { min: 3 })
  await world.fill(200, { min: 2 })
  const lost = world.members[4] ?? assert.fail()
  world.kill(lost)
  await world.run(5 * minute)
  const moved = (await world.pins()).filter(({ version }) => version > 2).sort((one, other) => one.version - other.version)
  assert.equal(moved.map(({ replicationMin }) => replicationMin).join(''), '2'.repeat(80) + '3'.repeat(120))
})

test('a pin whose holder is no member gets another at once, also while repairs wait for the rate limit', async () => {
  using world = await PlacementWorld.open({ ...settings, delayMs: minute, bytesPerSecond: 1_000 })
  await world.fill(200, { min: 2 })
  world.kill(world.members[4] ?? assert.fail())
  await world.run(3 * minute)
  assert.ok((await world.short()) > 0)
  const { pins, pinset } = world.leader?.life ?? assert.fail()
  const { cid } = (await world.pins())[0] ?? assert.fail()
  await Promise.all([pins.setHolders(cid, () => ['peer-0', 'stranger'] as PeerId[], {}), world.run(5_000)])
  assert.match((await pinset.get(cid))?.allocations.join() ?? '', /^peer-0,peer-\d$/)
})

test('pins of a drained peer that no other peer can take are named until one can', async () => {
  using world = await PlacementWorld.open({ ...settings, peers: 3, delayMs: minute })
  await world.fill(30, { min: 2 })
  const [first, second, drained] = world.members
  assert.ok(first && second && drained)
  for (const { kubo } of [first, second]) kubo.room = kubo.used
  await world.run(5_000)
  await Promise.all([first.life?.duties.set(drained.id, 'drained'), world.run(3 * minute)])
  const { count, named } = first.life?.repinner.reportSection?.stuck ?? {}
  assert.deepEqual([count, named?.length], [20, 3])
  const stuck = async () => (await first.life?.repinner.list('stuck', null))?.cids
  assert.deepEqual((await stuck())?.toSorted(), [...drained.kubo.pins.keys()].sort())
  for (const { kubo } of [first, second]) kubo.room = Number.POSITIVE_INFINITY
  await world.run(5 * minute)
  assert.equal(first.life?.repinner.reportSection?.stuck, undefined)
  assert.deepEqual(await stuck(), [])
  assert.deepEqual([drained.kubo.pins.size, await world.short(), world.violations], [0, 0, []])
})

test('the leader says how many pins are left to move, and its time left comes true', async () => {
  using world = await PlacementWorld.open({ ...settings, fetchMs: 5_000, delayMs: minute })
  await world.fill(1_500, { min: 2 })
  const lost = world.members.find(member => member !== world.leader)
  assert.ok(lost)
  const moves = () => world.leader?.life?.repinner.reportSection?.moves
  world.kill(lost)
  await world.run(50_000)
  assert.equal(moves(), undefined)
  await world.run(70_000)
  const { pins = 0, pinsLeft = 0, bytes = 0, leftMs = 0 } = moves() ?? {}
  assert.ok(pins > 100 && pinsLeft > 100, `${pins} done, ${pinsLeft} left`)
  // Each pin has 1 MB, and those in flight count in part.
  assert.ok(bytes >= pins * 1_000_000 && bytes <= (pins + settings.pinsAtOnce) * 1_000_000, `${bytes} bytes`)
  await world.run(0.8 * leftMs)
  assert.ok(moves()?.pinsLeft)
  await world.run(0.4 * leftMs)
  assert.deepEqual([moves(), world.moves, await world.short()], [undefined, pins + pinsLeft, 0])
})

test('under a limit of the rate the time left holds during a move and in a pause, and a new leader says that more will move', async () => {
  // A move takes 5 s, and is followed by a pause of 5 s.
  using world = await PlacementWorld.open({ ...settings, fetchMs: 5_000, delayMs: minute, bytesPerSecond: 100_000 })
  await world.fill(250, { min: 2 })
  const section = () => world.leader?.life?.repinner.reportSection
  const [first, , , , lost] = world.members
  assert.ok(first && lost)
  world.kill(lost)
  await world.run(minute)
  const promisedMs: number[] = []
  let elapsedMs = 0
  for (; (await world.short()) > 0; elapsedMs += 4_000) {
    await world.run(4_000)
    const { leftMs } = section()?.moves ?? {}
    if (leftMs !== undefined) promisedMs.push(elapsedMs + leftMs)
  }
  assert.ok(promisedMs.length > (0.8 * elapsedMs) / 4_000, `${promisedMs.length} estimates in ${elapsedMs} ms`)
  for (const ms of promisedMs) assert.ok(ms > 0.8 * elapsedMs && ms < 2 * elapsedMs, `${ms} ms instead of ${elapsedMs}`)
  world.kill(first)
  await world.run(5_000)
  assert.deepEqual([section()?.moves, section()?.hasMore], [undefined, true])
})

test('a drained peer keeps each copy until the new holder has one, also if the minimum is met without it', async () => {
  using world = await PlacementWorld.open({ ...settings, peers: 3, fetchMs: 20_000 })
  await world.fill(10, { min: 1, max: 2, among: 2 })
  const [first, drained] = world.members
  assert.ok(first && drained)
  const pins = await world.pins()
  await Promise.all([first.life?.duties.set(drained.id, 'drained'), world.run(100)])
  for (let second = 0; second < 150; second++) {
    await world.run(1_000)
    for (const { cid } of pins) assert.ok(world.members.filter(({ kubo }) => kubo.pins.has(cid)).length >= 2, `after ${second} s`)
  }
  assert.equal(drained.kubo.pins.size, 0)
})

// Evidence for: A peer stays down
test('a pin that never had a copy moves after all others, and a last copy does not wait for it', async () => {
  using world = await PlacementWorld.open({ ...settings, fetchMs: 5_000, delayMs: minute })
  await world.fill(100, { min: 2 })
  const [first, , , other, lost] = world.members
  assert.ok(first?.life && other && lost)
  const dead = Array.from({ length: 100 }, (_, number) => testCid(`dead ${number}`))
  const options = { replicationMin: 2, replicationMax: 2, userAllocations: [first.id, lost.id], isPlacedByHand: false }
  const { pins } = first.life
  await Promise.all([...dead.map(cid => pins.pin(cid, options)), world.run(5_000)])
  const left = async () => (await world.pins()).filter(({ allocations }) => allocations.includes(lost.id))
  world.kill(lost)
  await world.run(minute + 9_000)
  assert.deepEqual(
    (await left()).filter(({ cid }) => !dead.includes(cid)),
    [],
    'two rounds of twenty have begun'
  )
  assert.equal((await left()).length, dead.length)
  await world.run(3 * minute)
  assert.deepEqual(await left(), [])
})

test('repair goes on while the Kubo of another member restarts every few seconds', async () => {
  using world = await PlacementWorld.open({ ...settings, delayMs: minute })
  await world.fill(2_000, { min: 3 })
  const [, flapping, , , lost] = world.members
  assert.ok(flapping && lost)
  world.kill(lost)
  await world.run(minute - 5_000)
  for (let restarts = 0; restarts < 2; restarts++) {
    flapping.kubo.kill()
    await world.run(2_000)
    flapping.kubo.start()
    await world.run(3_000)
  }
  assert.ok(world.moves >= settings.pinsAtOnce, `${world.moves} moves, 5 s after the delay`)
})

test('by default small pins move by the hundred, agreed in batches; a chosen limit holds for them too', async () => {
  for (const isElastic of [true, false]) {
    using world = await PlacementWorld.open({ ...settings, isElastic, fetchMs: 2_000, delayMs: minute })
    world.measuredBytes = 2_048
    await world.fill(1_000, { min: 2 })
    world.kill(world.members[4] ?? assert.fail())
    const { entries } = world
    await world.run(minute + 1_900)
    assert.equal(world.moves, isElastic ? 400 : settings.pinsAtOnce)
    assert.ok(world.entries - entries <= 6, `${world.entries - entries} entries`)
    await world.run(3 * minute)
    assert.deepEqual([await world.short(), world.leader?.life?.repinner.reportSection?.running, world.violations], [0, 0, []])
  }
})

test('small pins keep the limit of the rate', async () => {
  using world = await PlacementWorld.open({ ...settings, isElastic: true, bytesPerSecond: 1_000_000, delayMs: minute })
  world.measuredBytes = 250_000
  await world.fill(1_000, { min: 2 })
  world.kill(world.members[4] ?? assert.fail())
  await world.run(minute + 20_000)
  assert.ok(world.moves >= 10 && world.moves <= 84, `${world.moves} in 20 s`)
})
