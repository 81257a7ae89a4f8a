import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fragments } from '../../../cluster/space/fragments.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { blockOf } from '../../support/dags.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { MemoryDisk } from '../../support/memory-store.ts'

const block = blockOf(Buffer.from('leaf'))
const [root, otherRoot] = [inline('root'), inline('other')]

/** A pipeline has brought one block of an upload with two roots. */
async function open() {
  const [store, clock] = [new MemoryDisk().open({ isOver: false }), new ManualClock()]
  const kubo = { pinned: new Set<Cid>(), awaited: new Set<Cid>(), has: async () => true }
  const start = async () => {
    const [isRecorded, isAwaited] = [async (cid: Cid) => kubo.pinned.has(cid), async (cid: Cid) => kubo.awaited.has(cid)]
    const fragments = new Fragments({ store, clock, blocks: kubo, isRecorded, isAwaited, isFull: () => false })
    await fragments.load()
    await fragments.worker.work(new AbortController().signal)
    return fragments
  }
  const fragments = await start()
  await fragments.onWritten('pipeline', [block], undefined)
  await fragments.onUpload('pipeline', { roots: [root, otherRoot], isOpen: true })
  return { fragments, start, clock, kubo }
}

async function givenUp(fragments: Fragments) {
  const all: Cid[] = []
  await fragments.giveUp(100, async cids => void all.push(...cids))
  return all
}

test('fragments are given up only when neither their upload nor their pin goes on, and only once', async () => {
  const { fragments, start, clock, kubo } = await open()
  await clock.advance(9_000)
  assert.deepEqual([fragments.areArriving, await givenUp(fragments)], [true, []])
  kubo.awaited.add(root)
  await clock.advance(1_000)
  assert.deepEqual([fragments.areArriving, await givenUp(fragments)], [false, []])
  kubo.awaited.clear()
  assert.deepEqual([await givenUp(await start()), await givenUp(await start())], [[block.cid], []])
})

test('fragments count until all their roots are pinned, also after a restart', async () => {
  const { start, kubo } = await open()
  kubo.pinned.add(root)
  assert.equal((await start()).bytes, 4)
  kubo.pinned.add(otherRoot)
  assert.equal((await start()).bytes, 0)
  kubo.pinned.clear()
  assert.deepEqual(await givenUp(await start()), [])
})

test('fragments are forgotten after a garbage collection, but not while Kubo is down', async () => {
  const { start, kubo } = await open()
  kubo.has = () => Promise.reject(new Error('down'))
  assert.equal((await start()).bytes, 4)
  kubo.has = async () => false
  assert.equal((await start()).bytes, 0)
})
