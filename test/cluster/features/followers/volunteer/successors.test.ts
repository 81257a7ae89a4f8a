import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOfCid, linkOf } from '../../../../../cluster/features/followers/format/list-format.ts'
import type { ChosenPin } from '../../../../../cluster/features/followers/volunteer/chosen-pins.ts'
import { Successors } from '../../../../../cluster/features/followers/volunteer/successors.ts'
import { openLog } from '../../../../../src/runtime/log.ts'
import type { Cid } from '../../../../../src/types.ts'
import { testCid } from '../../../../support/cids.ts'
import { MemoryLists } from '../../../../support/memory-list.ts'

const files = (from: number, count: number) => Array.from({ length: count }, (_, number) => testCid(from + number))

/** A follower that holds a delisted folder of 100 files. A file has 1,000 bytes, a folder 10. */
function world() {
  const lists = new MemoryLists()
  const folders = new Map<Cid, readonly Cid[]>()
  const folder = (links: readonly Cid[]) => {
    const cid = linkOf(Buffer.from(links.join()))
    folders.set(cid, links)
    return { cid, size: 10 + 1_000 * links.length, name: '' }
  }
  const old: ChosenPin = { ...folder(files(0, 100)), isComplete: true, chosenAt: 1, goneAt: 5 }
  const pins = new Map([[keyOfCid(old.cid), old]])
  const state = { fetched: 0, nowMs: 0, isOffline: false }
  const size = async (cid: Cid, { isOffline }: { isOffline?: boolean }) => {
    if (!isOffline && state.isOffline) throw new Error('no block arrives')
    if (!isOffline) state.fetched++
    return folders.has(cid) ? 10 : 1_000
  }
  const successors = new Successors({
    ...{ block: lists.block, pins: () => pins, log: openLog({ level: 'silent', name: 'follower' }) },
    kubo: { links: async cid => folders.get(cid) ?? [], blocks: { size } },
    clock: { monotonicMs: () => state.nowMs, wallMs: () => 10 }
  })
  const find = async (listed: ReturnType<typeof folder>, freeBytes: number, isRefused = () => false) => {
    const search = { list: await lists.of([listed]), freeBytes, isRefused }
    await successors.begin(search)
    const [fresh, replaced] = await successors.advance(search)
    return fresh && { cid: fresh.cid, sharedBytes: replaced?.successor?.sharedBytes }
  }
  return { folder, find, pins, state }
}

test('a new version is taken where only its new blocks fit, and only those are fetched', async () => {
  const { folder, find, state } = world()
  const next = folder(files(2, 101))
  assert.deepEqual(await find(next, 5_000), { cid: next.cid, sharedBytes: 98_000 })
  assert.equal(state.fetched, 4)
})

test('a pin with less than half of the old one is no new version, whatever size it claims, and is compared once', async () => {
  const { folder, find, state } = world()
  for (const other of [folder(files(500, 100)), folder(files(70, 100)), { ...folder(files(700, 1)), size: 100_010 }]) {
    state.fetched = 0
    assert.deepEqual([await find(other, 90_000), await find(other, 90_000), state.fetched], [undefined, undefined, 1])
  }
})

test('a version whose new blocks do not fit is taken when there is more space', async () => {
  const { folder, find, state } = world()
  const next = folder(files(40, 100))
  assert.equal(await find(next, 5_000), undefined)
  assert.ok(state.fetched < 40)
  assert.equal((await find(next, 41_000))?.sharedBytes, 60_000)
})

test('nothing is fetched of a version that is excepted', async () => {
  const { folder, find, state } = world()
  assert.deepEqual([await find(folder(files(1, 100)), 5_000, () => true), state.fetched], [undefined, 0])
})

test('a comparison whose blocks do not arrive is repeated later', async () => {
  const { folder, find, state } = world()
  const next = folder(files(1, 100))
  state.isOffline = true
  assert.equal(await find(next, 5_000), undefined)
  state.isOffline = false
  assert.equal(await find(next, 5_000), undefined)
  state.nowMs += 3_600_000
  assert.equal((await find(next, 5_000))?.cid, next.cid)
})

test('a version that fits anyway is linked to the old one once it is chosen', async () => {
  const { folder, find, pins } = world()
  const next = folder(files(1, 100))
  assert.equal(await find(next, 1e9), undefined)
  pins.set(keyOfCid(next.cid), { ...next, isComplete: false, chosenAt: 6, goneAt: null })
  assert.equal((await find(next, 1e9))?.sharedBytes, 99_000)
})
