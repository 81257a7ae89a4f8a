/** A followed list after a restart, with its publisher away. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Chosen } from '../../../cluster/following/chosen.ts'
import { FollowedList, type FollowedListParts } from '../../../cluster/following/followed-list.ts'
import { signedRecord } from '../../../cluster/published/ipns-record.ts'
import { SigningKey } from '../../../cluster/published/keys.ts'
import { PinList } from '../../../cluster/published/pin-list.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import { testCid } from '../../support/cids.ts'
import { MemoryLists } from '../../support/memory-list.ts'
import { MemoryDisk } from '../../support/memory-store.ts'

async function restarted() {
  const [lists, key] = [new MemoryLists(), new SigningKey(SigningKey.newSeed())]
  const { root } = await lists.of([10, 20, 500].map((size, seed) => ({ cid: testCid(seed), size, name: '' })))
  const chosen = await Chosen.open(new MemoryDisk().open({ isOver: false }))
  const record = signedRecord(key, { root, sequence: 1, validUntil: Date.now() + 86_400_000 }, { ttlMs: 1_000 })
  const taken = await chosen.take({ ipns: key.ipnsName, place: 0, record })
  const wish = { space: 100, except: [] as string[] }
  const parts = {
    follow: () => ({ name: 'books', ipns: taken.ipns, addresses: [], isPaused: false, hours: null, confirmedAt: 0, ...wish }),
    kubo: { blocks: { get: lists.block, getName: () => Promise.reject(new Error('not found')) } },
    sources: { release: async () => {} },
    tracker: { status: async () => ({ status: 'pinned' }) },
    freeBytes: () => null,
    random: () => 0.5,
    ...{ chosen, taken, slicer: new TimeSlicer(), clock: systemClock, log: openLog({ level: 'silent', name: 'follower' }) }
  }
  // The other parts serve calls to the publisher, which has no address here.
  return { list: new FollowedList(parts as unknown as FollowedListParts), root, chosen, wish }
}

test('the root of the last list is known before the list is read again', async () => {
  const { list, root } = await restarted()
  assert.deepEqual([list.root, list.unreadRoot], [undefined, root])
  await list.look({})
  assert.deepEqual([list.root, list.unreadRoot], [root, undefined])
})

test('what is not held is counted again only after a change', async t => {
  const { list, chosen, wish } = await restarted()
  const passes = t.mock.method(PinList.prototype, 'sizes').mock
  const looked = async () => {
    for (let look = 0; look < 3; look++) await list.look({})
    return [passes.callCount(), Object.fromEntries(Object.entries(list.status.notHeld ?? {}).map(([reason, { pins }]) => [reason, pins]))]
  }
  assert.deepEqual(await looked(), [1, { notChosen: 2, tooLarge: 1 }])
  wish.space = 1_000
  assert.deepEqual(await looked(), [2, { notChosen: 3 }])
  wish.except = [testCid(0)]
  assert.deepEqual(await looked(), [3, { notChosen: 2, excepted: 1 }])
  await chosen.put(0, [{ cid: testCid(1), size: 20, isWhole: true, chosenAt: 1, goneAt: null }])
  assert.deepEqual(await looked(), [4, { notChosen: 1, excepted: 1 }])
})
