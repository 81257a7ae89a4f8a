/** Repairs on disks that are short of space, in simulated time. Sizes are counted in pins of 1 MB. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inline } from '../../support/cids.ts'
import { pinBytes } from '../../support/placement-kubo.ts'
import { type Member, PlacementWorld } from '../../support/placement-world.ts'

const minute = 60_000

/** Three members with room for 100 pins each, and two copies of `pins`. The last one is about to fail. */
async function threeMembers(pins: number) {
  const world = await PlacementWorld.open({ peers: 3, fetchMs: 20, delayMs: minute, pinsAtOnce: 20, bytesPerSecond: 0 })
  world.hasLimits = true
  for (const { kubo } of world.members) kubo.room = 100
  await world.fill(pins, { min: 2 })
  await world.run(10_000)
  const [first, second, away] = world.members as [Member, Member, Member]
  const stuck = () => first.life?.repinner.reportSection?.stuck?.count
  const copies = () => world.members.map(({ kubo }) => kubo.pins.size)
  return { world, first, second, away, stuck, copies, [Symbol.dispose]: () => world[Symbol.dispose]() }
}

test('a repair stops before uploads do, and the member that returns gets its pins back without fetching them', async () => {
  using cluster = await threeMembers(105)
  const { world, away, stuck, copies } = cluster

  world.kill(away)
  await world.run(4 * minute)
  assert.deepEqual([copies(), stuck()], [[94, 94, 70], 22])

  await world.start(away)
  await world.run(5 * minute)
  assert.deepEqual([copies(), stuck(), world.moves], [[70, 70, 70], undefined, 48])
  assert.deepEqual([await world.short(), world.violations], [0, []])
})

test('a lost member is taken off its pins while the others have ample room', async () => {
  using cluster = await threeMembers(30)
  const { world, away } = cluster

  world.kill(away)
  await world.run(4 * minute)

  assert.deepEqual(new Set((await world.pins()).map(({ allocations }) => allocations.join())), new Set(['peer-0,peer-1']))
})

// Evidence for: A peer stays down
test('pins that fit nowhere stay, are listed, are not read again and again, and move once there is room', async t => {
  using cluster = await threeMembers(30)
  const { world, first, second, away, stuck } = cluster
  world.measuredBytes = 80 * pinBytes

  world.kill(away)
  await world.run(3 * minute)
  const pages = t.mock.method(first.life?.pinset.groups ?? assert.fail(), 'page')
  await world.run(minute)

  assert.deepEqual([world.moves, stuck()], [0, 20])
  assert.deepEqual((await first.life?.repinner.list('stuck', null))?.cids.toSorted(), [...away.kubo.pins.keys()].sort())
  assert.ok(
    pages.mock.calls.every(({ arguments: [, { limit }] }) => limit <= 3),
    'only the names for health are read'
  )
  for (const { kubo } of [first, second]) kubo.room = 10_000
  await world.run(2 * minute)
  assert.deepEqual([stuck(), await world.short(), world.violations], [undefined, 0, []])
})

test('a member that has the copy already needs no room for it', async () => {
  using cluster = await threeMembers(3)
  const { world, first, second, away, stuck } = cluster
  world.measuredBytes = 200 * pinBytes
  const [cid = assert.fail()] = [...away.kubo.pins.keys()].filter(one => !first.kubo.pins.has(one))
  first.kubo.addContent(cid, { isPinned: true })
  first.foreign.add(cid)

  world.kill(away)
  await world.run(4 * minute)

  const pin = (await world.pins()).find(one => one.cid === cid)
  assert.deepEqual([pin?.allocations, stuck()], [[first.id, second.id], 1])
})

test('a new version moves to a member that has the blocks which it shares, also if the old one has only just moved there', async () => {
  using cluster = await threeMembers(6)
  const { world, first, second, away, stuck } = cluster
  const versions = [...away.kubo.pins.keys()].filter(cid => !first.kubo.pins.has(cid))
  // Each pin states all the room that there is, until `first` has one of the versions.
  world.measuredBytes = 89.5 * pinBytes
  second.kubo.room = 10_000
  world.missingBytes = () => (versions.some(cid => first.kubo.hasCopy(cid)) ? pinBytes : world.measuredBytes)

  world.kill(away)
  await world.run(4 * minute)

  assert.deepEqual([versions.map(cid => first.kubo.hasCopy(cid)), stuck(), await world.short()], [[true, true], undefined, 0])
})

test('a garbage collection changes nothing about which pins cannot move', async () => {
  using cluster = await threeMembers(30)
  const { world, first, second, away, stuck } = cluster
  const stuckInEachSecond = async () => {
    const counts = new Set<number | undefined>()
    for (let seconds = 0; seconds < 20; seconds++) counts.add(await world.run(1_000).then(stuck))
    return [...counts]
  }
  world.measuredBytes = 80 * pinBytes
  second.kubo.room = 10_000
  world.collecting.add(second.id)
  world.kill(away)
  await world.run(3 * minute)
  assert.deepEqual([await stuckInEachSecond(), world.moves], [[10], 0], 'the pins that wait for the collection are not stuck')

  world.collecting.add(first.id)
  assert.deepEqual(await stuckInEachSecond(), [10])
  world.collecting.clear()
  assert.deepEqual([await stuckInEachSecond(), world.moves], [[10], 10])
})

test('a pin moves to its chosen peer if that has the copy already, although it states more than fits there', async () => {
  using cluster = await threeMembers(0)
  const { world, first, away } = cluster
  const cid = inline('chosen')
  world.measuredBytes = 200 * pinBytes
  world.elsewhere.addContent(cid, { isPinned: true })
  away.kubo.addContent(cid, { isPinned: true })
  away.foreign.add(cid)
  world.kill(away)
  await world.run(10_000)
  const [pin] = await Promise.all([first.life?.pins.pin(cid, { userAllocations: [away.id] }), world.run(10_000)])
  assert.notDeepEqual(pin?.allocations, [away.id])

  await world.start(away)
  await world.run(4 * minute)

  assert.deepEqual((await world.pins())[0]?.allocations, [away.id])
})
