/** Balances in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Records } from '../../../../cluster/tracker/records.ts'
import type { Cid, PeerId } from '../../../../src/types.ts'
import { Random } from '../../../sim/random.ts'
import { type Member, PlacementWorld, type WorldSettings } from '../../../support/placement-world.ts'

const minute = 60_000
const settings: WorldSettings = { peers: 4, fetchMs: 2_000, delayMs: 10 * minute, pinsAtOnce: 4, bytesPerSecond: 0 }

/** Three peers at 90 % and an empty one, with a balance begun. 40 or 41 of the 162 copies have to move. */
async function begun(more: Partial<WorldSettings> = {}, prepare?: (first: Member) => Promise<void>) {
  const world = await PlacementWorld.open({ ...settings, ...more })
  for (const { kubo } of world.members) kubo.room = 60
  await world.fill(81, { min: 1, max: 2, among: 3 })
  await world.run(5_000)
  await prepare?.(world.members[0] as Member)
  const call = async <T>(work: Promise<T> | undefined) => {
    const ended = Promise.allSettled([work]).then(() => true)
    do await world.run(100)
    while (!(await Promise.race([ended, false])))
    return work
  }
  await call(world.leader?.life?.balance.start({ includesOlder: true }))
  const status = () => world.leader?.life?.record.status
  const counts = () => world.members.map(({ kubo }) => kubo.pins.size)
  /** Every pin has its two holders, and only these have copies. */
  const isTidy = async () => (await world.pins()).every(({ allocations }) => allocations.length === 2) && (await world.surplus()) === 0
  /** Waits for a pin that has both its old and its new holder. */
  const moving = async () => {
    for (let steps = 0; steps < 100; steps++) {
      const pin = (await world.pins()).find(({ allocations }) => allocations.length === 3)
      const move = world.leader?.life?.record.row?.moves.find(({ cid }) => cid === pin?.cid)
      if (pin && move) return { ...move, other: pin.allocations.find(id => id !== move.from && id !== move.to) as PeerId }
      await world.run(100)
    }
    return assert.fail('nothing moves')
  }
  const holdersOf = async (cid: Cid) => (await world.pins()).find(pin => pin.cid === cid)?.allocations
  return {
    world,
    call,
    moving,
    holdersOf,
    status,
    counts,
    isTidy,
    empty: world.members[3] as Member,
    [Symbol.dispose]: () => world[Symbol.dispose]()
  }
}

test('a balance keeps the pace, removes no copy before the new one is whole, and a second one moves nothing', async () => {
  using run = await begun()
  const { world } = run
  const pins = await world.pins()
  for (let step = 0; step < 240; step++) {
    await world.run(250)
    assert.ok(pins.every(({ cid }) => world.members.filter(({ kubo }) => kubo.pins.has(cid)).length >= 2))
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
    assert.ok(run.empty.kubo.used <= 42 && run.status()?.copies === run.counts()[3], `seed ${seed}: ${run.counts()}`)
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

test('a large pin holds up no others', async () => {
  using run = await begun()
  const { kubo } = run.empty
  const pin = kubo.pin.bind(kubo)
  const large = Promise.withResolvers<void>()
  let calls = 0
  kubo.pin = async (...call) => {
    if (calls++ === 0) await large.promise
    return pin(...call)
  }
  await run.world.run(40_000)
  assert.ok((run.status()?.copies ?? 0) > 30, run.status()?.text)
  large.resolve()
  await run.world.run(minute)
  assert.deepEqual([run.status()?.state, await run.isTidy()], ['even', true])
})

test('a fetch that pauses for 20 s is not taken back', async () => {
  using run = await begun()
  await run.moving()
  run.empty.kubo.fetchMs = 80_000
  await run.world.run(25_000)
  run.empty.kubo.fetchMs = 2_000
  await run.world.run(3 * minute)
  assert.deepEqual([run.status()?.state, run.status()?.failed], ['even', 0])
})

test('a pin that loses another holder during its move keeps both that are left', async () => {
  using run = await begun({ delayMs: null })
  const { cid, from, to } = await run.moving()
  await run.call(run.world.leader?.life?.pins.setHolders(cid, () => [from, to], {}))
  await run.world.run(minute)
  assert.deepEqual([run.status()?.state, await run.isTidy()], ['even', true])
})

test('a pin that is placed by hand during its move stays where it was put', async () => {
  using run = await begun()
  const { cid, to, other } = await run.moving()
  await run.call(run.world.leader?.life?.pins.pin(cid, { replicationMin: 1, replicationMax: 2, userAllocations: [to, other] }))
  await run.world.run(minute)
  assert.deepEqual([await run.holdersOf(cid), await run.isTidy()], [[other, to], true])
})

test('no holder gives way to a whole copy on a peer that is to be emptied', async () => {
  using run = await begun()
  const { world, empty } = run
  const { cid, from, other } = await run.moving()
  const leader = world.leader as Member
  world.kill(leader)
  const drained = run.call(world.leader?.life?.duties.set(empty.id, 'drained'))
  // The copy is whole at once, before the next leader looks.
  empty.kubo.pins.set(cid, { mode: 'recursive', name: '' })
  await drained
  await world.run(10_000)
  assert.deepEqual(await run.holdersOf(cid), [from, other].toSorted())
})

test('a balance says that it waits while its fetches do', async () => {
  using run = await begun()
  await run.moving()
  run.empty.kubo.kill()
  await run.world.run(10_000)
  assert.match(run.status()?.text ?? '', /waits, because peer-3 or its Kubo does not answer/)
  run.empty.kubo.start()
  await run.world.run(2 * minute)
  assert.deepEqual([run.status()?.state, await run.isTidy()], ['even', true])
})

test('copies that are manual pins are not moved, and the disks are not called even', async () => {
  using run = await begun({}, async ({ disk, kubo }) => {
    const records = new Records(disk.open({ isOver: false }))
    await records.updateAll([...kubo.pins.keys()], (_, now) => now && { ...now, isOurs: false })
  })
  await run.world.run(2 * minute)
  assert.match(run.status()?.text ?? '', /not even, because peer-0 has copies that are manual pins/)
  assert.ok(await run.isTidy())
})

test('a repair does not wait for the moves of a balance to a peer whose Kubo is off', async () => {
  using run = await begun()
  const { world } = run
  await run.moving()
  await world.run(1_000)
  run.empty.kubo.kill()
  await world.run(10_000)
  const { repinner } = world.leader?.life ?? assert.fail()
  assert.equal(repinner.reportSection?.running, settings.pinsAtOnce)
  let mayBegin = false
  void repinner.moves.admit([{ bytes: null, hasSource: true }], { untilMs: world.agenda.now + 500 }).then(count => (mayBegin = count === 1))
  await world.run(1_000)
  assert.ok(mayBegin)
})

test('disks are not called even if pins share blocks, and less has arrived than was counted', async () => {
  using run = await begun()
  run.world.measuredBytes *= 4
  await run.world.run(minute)
  assert.match(run.status()?.text ?? '', /not even, because .* share blocks/)
  assert.equal(run.status()?.bytes, run.empty.kubo.used * 1_000_000)
})

test('a plan and a balance go by what the Kubos have, also if garbage was collected after the last reports', async () => {
  using run = await begun()
  const { world, empty } = run
  for (const { life } of world.members) {
    const { monitor } = life ?? assert.fail()
    const receive = monitor.receive.bind(monitor)
    monitor.receive = (peer, report) => receive(peer, peer === empty.id ? { ...report, freeBytes: 1_000_000 } : report)
  }
  await world.run(minute)
  assert.deepEqual([run.status()?.state, run.counts()[3]], ['even', run.status()?.copies])
  assert.ok((await run.call(world.leader?.life?.balance.plan()))?.isEven)
})
