/** The index of groups says the same as a scan of all pins: after changes, builds, crashes, earlier releases and damage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allRows, groupIdOfPinRow } from '../../../../cluster/state/indexes/group-rows.ts'
import type { Where } from '../../../../cluster/state/indexes/pin-groups.ts'
import type { PinOperation } from '../../../../cluster/state/operations.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import { StoreCheck } from '../../../../cluster/state/store-check.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import type { PeerId, Pin } from '../../../../src/types.ts'
import { AgreedRows } from '../../../support/agreed-rows.ts'
import { testCid } from '../../../support/cids.ts'
import { seededRandom } from '../../../support/long-run.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { examplePin } from '../../../support/pins.ts'
import { engineOf, PinsetWorld } from '../../../support/pinset-world.ts'

const random = seededRandom()
const below = (count: number) => Math.floor(random() * count)
const members = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'] as unknown as PeerId[]
const [first, second, third] = members as [PeerId, PeerId, PeerId]
const heldBy =
  (peer: PeerId): Where =>
  ({ allocations }) =>
    allocations.includes(peer)

function pinOf(number: number, allocations = members.filter(() => random() < 0.2)): Pin {
  const mode = number % 7 === 0 ? ({ mode: 'direct', maxDepth: 0 } as const) : {}
  return { ...examplePin, cid: testCid(number), allocations, replicationMin: 1 + below(2), replicationMax: 8, ...mode }
}

async function filled(count: number): Promise<PinsetWorld> {
  const world = await PinsetWorld.open()
  await world.merge(...Array.from({ length: count }, (_, number) => pinOf(number)))
  return world
}

async function randomChange({ pinset }: PinsetWorld, among: number): Promise<PinOperation> {
  const pin = pinOf(below(among))
  const basedOn = (await pinset.get(pin.cid))?.version ?? 0
  return basedOn > 0 && random() < 0.3 ? { type: 'unpin', cid: pin.cid, basedOn } : { type: 'pin', pin, basedOn }
}

/** One step of a build. */
const step = ({ pinset }: PinsetWorld) => pinset.groups.worker(systemClock).work(new AbortController().signal)

/** A new process on the same folder. */
async function restart(world: PinsetWorld): Promise<void> {
  world.pinset = new Pinset(world)
  await world.pinset.start()
  await world.pinset.groups.load()
}

async function assertAgreesWithScan({ pinset }: PinsetWorld): Promise<void> {
  const { groups } = pinset
  const all = await Array.fromAsync(pinset.list())
  const brief = ({ cid, mode, version }: Pick<Pin, 'cid' | 'mode' | 'version'>) => ({ cid, mode, version })
  for (const where of members.map(heldBy)) {
    const expected = all.filter(where)
    const after = expected[below(expected.length)]?.cid
    assert.deepEqual(await Array.fromAsync(groups.select({ where }), brief), expected.map(brief))
    assert.deepEqual(
      await Array.fromAsync(pinset.list({ where, after })),
      expected.slice(expected.findIndex(({ cid }) => cid === after) + 1)
    )
    if (groups.isReady) assert.equal(groups.count(where), expected.length)
  }
  const wasReady = groups.isReady
  await groups.verify()
  assert.equal(groups.isReady, wasReady, 'its rows match their totals')
}

for (const engine of ['raft', 'etcd'])
  test(`pins that change during the build and after it are indexed once, and a restart keeps the index (${engine})`, async () => {
    await using world = await PinsetWorld.open()
    const apply = engineOf(world, engine, new AgreedRows())
    const change = async () => apply(await randomChange(world, 4_000))
    for (let number = 0; number < 3_500; number++) await apply({ type: 'pin', pin: pinOf(number), basedOn: 0 })
    let changes = 0
    const building = world.pinset.groups.build()
    for (; !world.pinset.groups.isReady; changes++) await change()
    await building
    assert.ok(changes >= 4, `${changes} changes beside the build`)
    for (let more = 0; more < 200; more++) await change()
    await assertAgreesWithScan(world)
    await restart(world)
    assert.ok(world.pinset.groups.isReady)
    await change()
    await assertAgreesWithScan(world)
  })

test('a list of few pins reads no others', async () => {
  await using world = await filled(3_000)
  const rare = 'rare' as PeerId
  await world.merge(pinOf(1, [rare]), pinOf(2, [first, rare]))
  await world.pinset.groups.build()
  await restart(world)
  world.state.pages = () => assert.fail('the pins were scanned')
  world.read = 0
  assert.equal((await Array.fromAsync(world.pinset.list({ where: heldBy(rare) }))).length, 2)
  assert.equal(world.read, 2)
})

test('an interrupted build leaves no index, and lists are right meanwhile', async () => {
  await using world = await filled(2_500)
  for (let steps = 1; steps <= 3; steps++) {
    for (let done = 0; done < steps; done++) await step(world)
    await world.apply(await randomChange(world, 2_500))
    await restart(world)
    assert.equal(world.pinset.groups.isReady, false)
    await assertAgreesWithScan(world)
  }
  await world.pinset.groups.build()
  await assertAgreesWithScan(world)
})

test('an index is not used after a release without it has changed a pin', async () => {
  await using world = await filled(300)
  await world.pinset.groups.build()
  // A pinset that has not loaded the index writes none of its rows, as 0.5.0.
  world.pinset = new Pinset(world)
  await world.pinset.start()
  await world.merge(pinOf(1, [first, second, third]))
  await restart(world)
  assert.equal(world.pinset.groups.isReady, false)
  await world.pinset.groups.build()
  await assertAgreesWithScan(world)
})

test('the store check finds a row of the index that is lost or changed, and the peer builds it again', async () => {
  await using world = await filled(300)
  const { store, state, folder } = world
  for (const damage of ['lost', 'changed', 'lost group']) {
    const clock = new ManualClock()
    const check = new StoreCheck({ store, state, folder, clock, onDamage: assert.ifError })
    world.pinset = new Pinset(world)
    await check.load(world.pinset)
    const rows = await Array.fromAsync(store.rows(allRows))
    const [key, value] = rows.find(row => (groupIdOfPinRow(row) === undefined) === (damage === 'lost group')) ?? assert.fail()
    await store.write([damage === 'changed' ? { type: 'put', key, value: value.with(3, 9) } : { type: 'delete', key }], { sync: false })
    await clock.advance(1_000)
    await check.passedRecently()
    assert.equal(world.pinset.groups.isReady, false, damage)
    await world.pinset.groups.build()
    await assertAgreesWithScan(world)
  }
})

test('a list has each pin that its member holds all the time, although the other holders change, or the index is dropped', async () => {
  for (const isDropped of [false, true]) {
    await using world = await PinsetWorld.open()
    const numbers = Array.from({ length: 400 }, (_, number) => number)
    await world.merge(...numbers.map(number => pinOf(number, [first, second])))
    const { groups } = world.pinset
    await groups.build()
    const listed = []
    for await (const { cid } of groups.select({ where: heldBy(first) })) {
      if (listed.push(cid) > 1) continue
      await world.merge(...numbers.map(number => pinOf(number, [first, third])))
      if (!isDropped) continue
      groups.invalidate()
      await step(world)
    }
    assert.deepEqual(listed, await Array.fromAsync(world.pinset.list(), ({ cid }) => cid))
  }
})
