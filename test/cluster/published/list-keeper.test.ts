import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ListKeeper } from '../../../cluster/published/list-keeper.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { MemoryDisk } from '../../support/memory-store.ts'
import { until } from '../../support/until.ts'

function started(t: TestContext) {
  const [lists, unread, pins] = [new Map([[testCid('list'), 'books']]), new Set<Cid>(), new Set<Cid>()]
  const keeper = new ListKeeper({
    store: new MemoryDisk().open({ isOver: false }),
    lists: () => lists,
    unread: () => unread,
    kubo: {
      hasPin: async ({ cid }) => pins.has(cid),
      pin: async ({ cid }) => void pins.add(cid),
      unpin: async cid => void pins.delete(cid)
    },
    clock: { ...systemClock, sleep: (_ms, options) => systemClock.sleep(5, options) },
    log: openLog({ level: 'silent', name: 'keeper' })
  })
  const stop = new AbortController()
  t.after(() => stop.abort())
  keeper.run(stop.signal).catch(() => {}) // rejects when it is stopped
  return { keeper, lists, unread, pins }
}

test('the keeper is tidy only once the pin of an ended list has left Kubo', async t => {
  const { keeper, lists, pins } = started(t)
  await until('the list is pinned', () => keeper.isTidy && pins.size === 1)
  lists.clear()
  assert.equal(keeper.isTidy, false)
  await until('it is tidy', () => keeper.isTidy)
  assert.equal(pins.size, 0)
})

test('a list that is not read yet keeps its pin until it is ended, and gets no new one', async t => {
  const { keeper, lists, unread, pins } = started(t)
  await until('the list is pinned', () => keeper.isTidy && pins.size === 1)
  lists.clear()
  unread.add(testCid('list')).add(testCid('lost'))
  lists.set(testCid('other'), 'films')
  await until('a pass has ended', () => keeper.isTidy && pins.has(testCid('other')))
  assert.deepEqual([...pins], [testCid('list'), testCid('other')])
  unread.clear()
  assert.equal(keeper.isTidy, false)
  await until('it is tidy', () => keeper.isTidy)
  assert.deepEqual([...pins], [testCid('other')])
})
