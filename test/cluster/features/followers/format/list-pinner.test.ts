import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ListPinner } from '../../../../../cluster/features/followers/format/list-pinner.ts'
import { Tasks } from '../../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../../src/runtime/log.ts'
import type { Cid } from '../../../../../src/types.ts'
import { testCid } from '../../../../support/cids.ts'
import { ManualClock } from '../../../../support/manual-clock.ts'
import { MemoryDisk } from '../../../../support/memory-store.ts'

function started(t: TestContext) {
  const [lists, unread, pins] = [new Map([[testCid('list'), 'books']]), new Set<Cid>(), new Set<Cid>()]
  const pinner = new ListPinner({
    store: new MemoryDisk().open({ isOver: false }),
    lists: () => lists,
    unread: () => unread,
    kubo: {
      hasPin: async ({ cid }) => pins.has(cid),
      pin: async ({ cid }) => void pins.add(cid),
      unpin: async cid => void pins.delete(cid)
    },
    log: openLog({ level: 'silent', name: 'test' })
  })
  const clock = new ManualClock()
  const tasks = new Tasks((_name, error) => assert.fail(error as Error))
  t.after(() => tasks[Symbol.asyncDispose]())
  tasks.spawn(clock, pinner.worker)
  return { pinner, lists, unread, pins, clock }
}

test('the pinner is tidy only once the pin of an ended list has left Kubo', async t => {
  const { pinner, lists, pins, clock } = started(t)
  await clock.advanceUntil('the list is pinned', () => pinner.isTidy && pins.size === 1)
  lists.clear()
  assert.equal(pinner.isTidy, false)
  await clock.advanceUntil('it is tidy', () => pinner.isTidy)
  assert.equal(pins.size, 0)
})

test('a list that is not read yet keeps its pin until it is ended, and gets no new one', async t => {
  const { pinner, lists, unread, pins, clock } = started(t)
  await clock.advanceUntil('the list is pinned', () => pinner.isTidy && pins.size === 1)
  lists.clear()
  unread.add(testCid('list')).add(testCid('lost'))
  lists.set(testCid('other'), 'films')
  await clock.advanceUntil('a pass has ended', () => pinner.isTidy && pins.has(testCid('other')))
  assert.deepEqual([...pins], [testCid('list'), testCid('other')])
  unread.clear()
  assert.equal(pinner.isTidy, false)
  await clock.advanceUntil('it is tidy', () => pinner.isTidy)
  assert.deepEqual([...pins], [testCid('other')])
})
