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
  const clock = new ManualClock()
  /** Lists of 60 blocks, with the time that each block takes. */
  const slow = new Map<Cid, number>()
  const pinner = new ListPinner({
    store: new MemoryDisk().open({ isOver: false }),
    lists: () => lists,
    unread: () => unread,
    kubo: {
      hasPin: async ({ cid }) => pins.has(cid),
      async pin({ cid }, { signal, onProgress } = {}) {
        const blockMs = slow.get(cid)
        for (let nodes = 1; blockMs !== undefined && nodes <= 60; nodes++) {
          onProgress?.({ nodes, bytes: null })
          await clock.sleep(blockMs, { signal })
        }
        pins.add(cid)
      },
      unpin: async cid => void pins.delete(cid)
    },
    clock,
    log: openLog({ level: 'silent', name: 'test' })
  })
  const tasks = new Tasks((_name, error) => assert.fail(error as Error))
  t.after(() => tasks[Symbol.asyncDispose]())
  tasks.spawn(clock, pinner.worker)
  const publish = (label: string, { blockMs }: { blockMs?: number } = {}) => {
    if (blockMs !== undefined) slow.set(testCid(label), blockMs)
    lists.clear()
    lists.set(testCid(label), 'books')
  }
  return { pinner, lists, unread, pins, clock, publish }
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

test('a stalled fetch ends once its list is replaced, and the last whole list stays until another is pinned', async t => {
  const { pins, clock, publish } = started(t)
  await clock.advanceUntil('the list is pinned', () => pins.size === 1)
  for (const label of ['collected', 'collected too']) {
    publish(label, { blockMs: 3_600_000 })
    await clock.advance(10_000)
    assert.deepEqual([...pins], [testCid('list')])
  }
  publish('newest')
  await clock.advance(4_000)
  assert.deepEqual([...pins], [testCid('newest')])
})

test('a fetch that makes progress completes, even if lists are replaced faster than they arrive', async t => {
  const { pins, clock, publish } = started(t)
  await clock.advanceUntil('the list is pinned', () => pins.size === 1)
  for (const label of ['first', 'second']) {
    publish(label, { blockMs: 500 })
    await clock.advance(20_000)
  }
  assert.deepEqual([...pins], [testCid('first')])
})
