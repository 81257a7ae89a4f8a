import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FormerHolders } from '../../../cluster/copies/former-holders.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'
import { collect } from '../../support/stream.ts'

const [one, two, gone] = ['peer-1', 'peer-2', 'peer-3'] as [PeerId, PeerId, PeerId]
const members = new Map([one, two].map(id => [id, null]))
const pin = (seed: number, allocations: PeerId[]): Pin => ({ ...examplePin, cid: testCid(seed), name: String(seed), allocations })

async function namesOf(formerHolders: FormerHolders, present: typeof members): Promise<string[]> {
  return (await collect(formerHolders.pins(present))).map(({ name }) => name).sort()
}

test('the pinset is scanned once, and changes then update the cache', async () => {
  await using world = await PinsetWorld.open()
  await world.merge(pin(1, [one]), pin(2, [one, gone]), pin(3, []), pin(4, [gone]))
  const formerHolders = new FormerHolders(world.pinset)
  assert.deepEqual(await namesOf(formerHolders, members), ['2', '4'])
  const { scanned } = world
  assert.ok(scanned > 0)
  assert.deepEqual(await namesOf(formerHolders, members), ['2', '4'])
  await world.merge(pin(2, [one, two]), pin(5, [gone]), pin(6, [two]))
  assert.deepEqual(await namesOf(formerHolders, members), ['4', '5'])
  assert.equal(world.scanned, scanned, 'the pins were scanned again')
})

test('new members or a replaced state invalidate the cache', async () => {
  await using world = await PinsetWorld.open()
  await world.merge(pin(1, [one]), pin(2, [two]))
  const formerHolders = new FormerHolders(world.pinset)
  assert.deepEqual(await namesOf(formerHolders, members), [])
  assert.deepEqual(await namesOf(formerHolders, new Map([[one, null]])), ['2'])
  assert.deepEqual(await namesOf(formerHolders, members), [])
})

test('a pin that changes after a scan has passed it is found by the next call', async () => {
  await using world = await PinsetWorld.open()
  await world.merge(...Array.from({ length: 50 }, (_, seed) => pin(seed, seed === 49 ? [gone] : [one])))
  const formerHolders = new FormerHolders(world.pinset)
  const found: string[] = []
  for await (const { name } of formerHolders.pins(members)) {
    if (found.length === 0) await world.merge(...Array.from({ length: 49 }, (_, seed) => pin(seed, seed === 7 ? [gone] : [one])))
    found.push(name)
  }
  assert.deepEqual(await namesOf(formerHolders, members), ['49', '7'])
})
