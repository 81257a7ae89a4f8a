/** Balances in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../sim/random.ts'
import { type Member, PlacementWorld, type WorldSettings } from '../../support/placement-world.ts'

const minute = 60_000
const settings: WorldSettings = { peers: 4, fetchMs: 2_000, delayMs: 10 * minute, pinsAtOnce: 4, bytesPerSecond: 0 }

/** Three peers at 90 % and an empty one, with a balance begun. 40 or 41 of the 162 copies have to move. */
async function begun(more: Partial<WorldSettings> = {}) {
  const world = await PlacementWorld.open({ ...settings, ...more })
  for (const { kubo } of world.members) kubo.room = 60
  await world.fill(81, { min: 1, max: 2, among: 3 })
  await world.run(5_000)
  const call = async <T>(work: Promise<T> | undefined) => (await Promise.all([work, world.run(100)]))[0]
  await call(world.leader?.life?.balance.start({ includesOlder: true }))
  const status = () => world.leader?.life?.record.status
  const counts = () => world.members.map(({ kubo }) => kubo.pinned.size)
  /** Every pin has its two holders, and only these have copies. */
  const isTidy = async () => (await world.pins()).every(({ allocations }) => allocations.length === 2) && (await world.surplus()) === 0
  return { world, call, status, counts, isTidy, empty: world.members[3] as Member, [Symbol.dispose]: () => world[Symbol.dispose]() }
}

test('a balance keeps the pace, removes no copy before the new one is whole, and a second one moves nothing', async () => {
  using run = await begun()
  const { world } = run
  const pins = await world.pins()
  for (let step = 0; step < 240; step++) {
    await world.run(250)
    assert.ok(pins.every(({ cid }) => world.members.filter(({ kubo }) => kubo.pinned.has(cid)).length >= 2))
  }
  assert.deepEqual([run.status()?.state, run.status()?.copies, await run.isTidy()], ['even', world.moves, true])
  assert.ok(run.counts().every(count => Math.abs(count - 40.5) < 2) && world.moves <= 42, `${run.counts()}`)
  assert.equal(world.fetchesMost, settings.pinsAtOnce)
  await assert.rejects(run.call(world.leader?.life?.balance.start({ includesOlder: true })), /nothing to balance/)
})

test('leaders that die at any moment move no more than one would', async () => {
  for (let seed = 1; seed <= 8; seed++) {
    using run = await begun({ seed })
    const { world } = run
    const random = new Random(seed)
    for (let crash = 0; crash < 3; crash++) {
      await world.run(2_000 + random.below(6_000))
      const leader = world.leader as Member
      world.kill(leader)
      await world.run(random.below(8_000))
      await world.start(leader)
    }
    await world.run(2 * minute)
    assert.deepEqual([run.status()?.state, await run.isTidy(), world.violations], ['even', true, []], `seed ${seed}`)
    assert.ok(run.empty.kubo.blocks.size <= 42 && run.status()?.copies === run.counts()[3], `seed ${seed}: ${run.counts()}`)
  }
})

test('a stop takes back the moves that are not complete', async () => {
  using run = await begun({ fetchMs: 10_000 })
  await run.world.run(16_000)
  await assert.rejects(run.call(run.world.leader?.life?.balance.start()), /running already/)
  await run.call(run.world.members[1]?.life?.balance.stop())
  await run.world.run(3_000)
  assert.deepEqual([run.status()?.state, run.status()?.copies], ['stopped', 4])
  await run.world.run(minute)
  assert.deepEqual([run.counts()[3], await run.isTidy()], [4, true])
})

test('a balance waits for a cordoned peer, and gives way to a drain', async () => {
  using run = await begun()
  const { world, empty } = run
  await world.run(5_000)
  await run.call(world.leader?.life?.duties.set(empty.id, 'cordoned'))
  const { moves } = world
  await world.run(minute)
  assert.match(run.status()?.text ?? '', /waits, because peer-3 is cordoned/)
  assert.equal(world.moves, moves)
  await run.call(world.leader?.life?.duties.set(empty.id, 'drained'))
  await world.run(2 * minute)
  assert.match(run.status()?.text ?? '', /ended early, because peer-3 is being drained/)
  assert.deepEqual([run.counts()[3], await run.isTidy(), world.violations], [0, true, []])
})

test('a peer that can fetch nothing ends the balance, and every pin keeps its holders', async () => {
  using run = await begun({ pinsAtOnce: 20 })
  run.empty.kubo.fetchMs = 1e9
  await run.world.run(5 * minute)
  assert.match(run.status()?.text ?? '', /ended early, because \d+ new copies in a row could not be fetched/)
  assert.deepEqual([run.counts(), await run.isTidy()], [[54, 54, 54, 0], true])
})

test('a disk that looks full for a moment does not end a balance', async () => {
  using run = await begun()
  const { world, empty } = run
  for (let steps = 0; steps < 100 && world.moves < 8; steps++) await world.run(100)
  empty.kubo.room = 20
  await world.run(4_000)
  empty.kubo.room = 60
  await world.run(minute)
  assert.equal(run.status()?.state, 'even')
})
