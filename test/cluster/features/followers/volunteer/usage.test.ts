import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOfCid } from '../../../../../cluster/features/followers/format/list-format.ts'
import { type ChosenPin, ChosenPins } from '../../../../../cluster/features/followers/volunteer/chosen-pins.ts'
import { excessOf, expiryOf, notHeldOf, usageOf } from '../../../../../cluster/features/followers/volunteer/usage.ts'
import { testCid } from '../../../../support/cids.ts'
import { MemoryLists } from '../../../../support/memory-list.ts'
import { MemoryDisk } from '../../../../support/memory-store.ts'

const dayMs = 86_400_000
const pin = (seed: number, more: Partial<ChosenPin> = {}): ChosenPin => ({
  ...{ cid: testCid(seed), size: 100, isComplete: true, chosenAt: 1, goneAt: null },
  ...more
})
/** A pin that has left the list, and shares 90 bytes with the next one. */
const oldVersion = (seed: number) => pin(seed, { goneAt: 1 + seed, successor: { key: keyOfCid(testCid(seed + 1)), sharedBytes: 90 } })
const chosen = (...pins: ChosenPin[]) => new Map(pins.map(pin => [keyOfCid(pin.cid), pin]))

test('blocks of two versions count once, for as long as both are chosen', () => {
  const bytesOf = (...pins: ChosenPin[]) => [usageOf(chosen(...pins)).complete.bytes, usageOf(chosen(...pins)).missing.bytes]
  assert.deepEqual(bytesOf(oldVersion(0), pin(1, { isComplete: false })), [100, 10])
  assert.deepEqual(bytesOf(oldVersion(0), oldVersion(1), pin(2)), [120, 0])
  assert.deepEqual(bytesOf(oldVersion(0)), [100, 0])
})

test('the link to a new version survives a restart, and goes with the pin', async () => {
  const store = new MemoryDisk().open({ isOver: false })
  const pinsAfterRestart = async () => new Map((await ChosenPins.open(store)).of(0))
  const first = await ChosenPins.open(store)
  await first.put(0, [oldVersion(0), pin(1)])
  assert.deepEqual(await pinsAfterRestart(), chosen(oldVersion(0), pin(1)))
  await first.remove(0, [oldVersion(0)])
  await first.put(0, [pin(0)])
  assert.deepEqual(await pinsAfterRestart(), chosen(pin(0), pin(1)))
})

test('an old version stays for a day, and until the new one is whole', () => {
  const dueAt = (nowMs: number, isComplete: boolean) =>
    expiryOf(chosen(oldVersion(0), pin(1, { isComplete })), { nowMs, confirmedAt: 0 }).due
  assert.deepEqual([dueAt(dayMs, true), dueAt(9 * dayMs, false), dueAt(2 * dayMs, true)], [[], [], [oldVersion(0)]])
})

test('many old versions go without a confirmation, many other pins do not', () => {
  const seeds = Array.from({ length: 50 }, (_, seed) => seed)
  const outcome = (pins: ChosenPin[]) => {
    const { due, unconfirmed } = expiryOf(chosen(...pins, pin(50)), { nowMs: 2 * dayMs, confirmedAt: 0 })
    return [due.length, unconfirmed]
  }
  assert.deepEqual(outcome(seeds.map(oldVersion)), [50, 0])
  assert.deepEqual(outcome(seeds.map(seed => pin(seed, { goneAt: 1 }))), [0, 50])
})

test('with less space an old version goes first, unless the new one is not whole yet', () => {
  const going = (isComplete: boolean) => excessOf(chosen(pin(7), oldVersion(0), pin(1, { isComplete })), 205, () => 3).map(({ cid }) => cid)
  assert.deepEqual([going(true), going(false)], [[testCid(0)], [testCid(1)]])
})

test('every pin of the list that is not held has one reason', async () => {
  const sizes = [100, 10, 20, 150, 250, 301, 5]
  const list = await new MemoryLists().of(sizes.map((size, seed) => ({ cid: testCid(seed), size, name: '' })))
  const knownReason = (at: number) => (list.sizeAt(at) === 5 ? 'excepted' : undefined)
  assert.deepEqual(notHeldOf(list, chosen(pin(0), pin(9, { goneAt: 1 })), { space: 300, delistedBytes: 100, knownReason }), {
    notChosen: { pins: 2, bytes: 30 },
    waitsForDelisted: { pins: 1, bytes: 150 },
    noRoom: { pins: 1, bytes: 250 },
    tooLarge: { pins: 1, bytes: 301 },
    excepted: { pins: 1, bytes: 5 }
  })
})
