/** A followed list after a restart, with its publisher away. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinList } from '../../../../../cluster/features/followers/format/pin-list.ts'
import { ChosenPins } from '../../../../../cluster/features/followers/volunteer/chosen-pins.ts'
import { FollowedList, type FollowedListParts } from '../../../../../cluster/features/followers/volunteer/followed-list.ts'
import { signedRecord } from '../../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../../../../cluster/features/ipns/keys.ts'
import { systemClock } from '../../../../../src/runtime/clock.ts'
import { openLog } from '../../../../../src/runtime/log.ts'
import { TimeSlicer } from '../../../../../src/runtime/time-slicer.ts'
import { testCid } from '../../../../support/cids.ts'
import { MemoryLists } from '../../../../support/memory-list.ts'
import { MemoryDisk } from '../../../../support/memory-store.ts'

async function restarted() {
  const [lists, key] = [new MemoryLists(), new SigningKey(SigningKey.newSeed())]
  const { root } = await lists.of([10, 20, 500].map((size, seed) => ({ cid: testCid(seed), size, name: '' })))
  const chosen = await ChosenPins.open(new MemoryDisk().open({ isOver: false }))
  const record = signedRecord(key, { root, sequence: 1, validUntil: Date.now() + 86_400_000 }, { ttlMs: 1_000 })
  const accepted = await chosen.accept({ ipns: key.ipnsName, slot: 0, record })
  const desired = { space: 100, except: [] as string[] }
  const parts = {
    follow: () => ({ name: 'books', ipns: accepted.ipns, addresses: [], isPaused: false, hours: null, confirmedAt: 0, ...desired }),
    kubo: { blocks: { get: lists.block, getName: () => Promise.reject(new Error('not found')) } },
    sources: { release: async () => {} },
    tracker: { status: async () => ({ status: 'pinned' }) },
    freeBytes: () => null,
    random: () => 0.5,
    ...{ chosen, accepted, slicer: new TimeSlicer(), clock: systemClock, log: openLog({ level: 'silent', name: 'follower' }) }
  }
  // The other parts serve calls to the publisher, which has no address here.
  return { list: new FollowedList(parts as unknown as FollowedListParts), root, chosen, desired }
}

test('the root of the last list is known before the list is read again', async () => {
  const { list, root } = await restarted()
  assert.deepEqual([list.root, list.unreadRoot], [undefined, root])
  await list.poll({})
  assert.deepEqual([list.root, list.unreadRoot], [root, undefined])
})

test('what is not held is counted again only after a change', async t => {
  const { list, chosen, desired } = await restarted()
  const passes = t.mock.method(PinList.prototype, 'sizes').mock
  const looked = async () => {
    for (let poll = 0; poll < 3; poll++) await list.poll({})
    return [passes.callCount(), Object.fromEntries(Object.entries(list.status.notHeld ?? {}).map(([reason, { pins }]) => [reason, pins]))]
  }
  assert.deepEqual(await looked(), [1, { notChosen: 2, tooLarge: 1 }])
  desired.space = 1_000
  assert.deepEqual(await looked(), [2, { notChosen: 3 }])
  desired.except = [testCid(0)]
  assert.deepEqual(await looked(), [3, { notChosen: 2, excepted: 1 }])
  await chosen.put(0, [{ cid: testCid(1), size: 20, isComplete: true, chosenAt: 1, goneAt: null }])
  assert.deepEqual(await looked(), [4, { notChosen: 1, excepted: 1 }])
})
