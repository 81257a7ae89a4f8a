/** The view of one pin, and what it says of peers that do not answer or have too many exceptions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { notStarted } from '../../../cluster/copies/copy.ts'
import type { PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy, intact } from '../../support/copies-world.ts'
import { until } from '../../support/until.ts'

const cid = inline('copies')
const [self, other] = ['peer-1', 'peer-2'] as [PeerId, PeerId]

function two() {
  const world = new CopiesWorld([self, other])
  return { world, view: world.peer(self).view }
}

test('a peer that has not applied this version yet counts as queued', async () => {
  const { world, view } = two()
  for (const peer of [self, other]) assert.equal((await view.copy(peer, { cid, version: 5 })).status, 'pin_queued')
  world.add(cid, { version: 4 })
  assert.equal((await view.copy(other, { cid, version: 5 })).status, 'pin_queued')
  assert.deepEqual(world.peer(other).asked, [])
  assert.equal((await view.copy(other, world.add(cid, { version: 5 }))).status, 'pinned')
  const pins = [world.add(cid, { version: 6 })]
  for (const query of [{}, { pins }])
    assert.equal((await view.read(other, query)).statusOf(world.add(cid, { version: 6 })).status, 'pin_queued')
})

test('a long poll waits for a change, and leaves no listener behind', async () => {
  const { world, view } = two()
  const pin = world.add(cid)
  for (const id of [self, other]) {
    const peer = world.peer(id)
    peer.status = copy('pinning')
    const answer = view.copy(id, pin, { known: notStarted, waitMs: 5_000 })
    await until('the tracker was asked', () => peer.asked.length > 0)
    peer.status = copy('pinned')
    world.notify()
    assert.equal((await answer).status, 'pinned')
    assert.equal(world.listeners.size, 0)
  }
  world.peer(self).status = copy('pinning')
  const abort = new AbortController()
  const waiting = view.copy(self, pin, { known: notStarted, waitMs: 5_000, signal: abort.signal })
  abort.abort(new Error('enough'))
  await assert.rejects(waiting, /enough/)
})

test('the tracker is asked by version for what its peer should hold, and without one otherwise', async () => {
  const { world, view } = two()
  const pin = world.add(cid, { version: 5, allocations: [self] })
  await view.copy(self, pin)
  await view.copy(other, pin)
  await view.copy(self, { cid, version: 0 })
  assert.deepEqual([world.peer(self).asked, world.peer(other).asked], [[5, null], [null]])
})

test('Kubo is asked for the status of one pin, but not for a list or a long poll', async () => {
  const { world, view } = two()
  const pin = world.add(cid)
  for (const peer of [self, other]) {
    await view.copy(peer, pin, { known: notStarted, waitMs: 1 })
    await view.read(peer, { pins: [pin] })
    assert.deepEqual(world.peer(peer).confirmed, [])
    await view.copy(peer, pin)
    assert.deepEqual(world.peer(peer).confirmed, [cid])
  }
})

test('the copies of a peer that does not answer are unknown, with the reason', async () => {
  const { world, view } = two()
  const pin = world.add(cid)
  world.network.cut(self, other)
  const copies = await view.read(other, { detail: 'lack' })
  for (const { status, error } of [await view.copy(other, pin), copies.statusOf(pin)])
    assert.deepEqual([status, error], ['cluster_error', 'peer-2 does not answer'])
  assert.deepEqual([copies.isKnown, copies.lackOf(pin)], [false, 'unknown'])
})

test('a peer with too many exceptions lists a bounded number, and no other pin counts as pinned until it is asked about it', async () => {
  const { world, view } = two()
  for (let number = 0; number < 2_500; number++) world.peer(other).lack(world.add(inline(`${number}`)).cid)
  const [last, pinned] = [world.add(inline('2499')), world.add(cid)]
  const forEarlierRelease = await view.read(other, {})
  assert.deepEqual([forEarlierRelease.isComplete, forEarlierRelease.exceptions.size], [false, 2_000])
  const snapshot = await view.snapshot([other], { limit: 2_499 })
  const [listed] = snapshot.peers
  assert.deepEqual([listed?.isComplete, listed?.exceptions.size], [false, 0])
  assert.deepEqual([listed?.statusOf(last).status, listed?.statusOf(pinned).status], ['cluster_error', 'cluster_error'])
  const [asked] = await snapshot.about([last, pinned])
  assert.deepEqual([asked?.statusOf(last).status, asked?.statusOf(pinned).status], ['pinning', 'pinned'])
})

test('a pin that was removed while a list is read is unpinned, not unexpectedly so', async () => {
  const { world, view } = two()
  const pin = world.add(cid)
  world.peer(other).status = copy('unexpectedly_unpinned')
  const status = async () => (await view.read(other, { pins: [pin] })).statusOf(pin).status
  assert.equal(await status(), 'unexpectedly_unpinned')
  world.pins.delete(cid)
  assert.equal(await status(), 'unpinned')
})

test('a peer distinguishes missing and lost copies from those that are only renamed', async () => {
  const { world, view } = two()
  const peer = world.peer(other)
  const pins = ['lost', 'missing', 'renamed', 'direct only', 'pinned'].map(name => world.add(inline(name)))
  peer.lack(inline('lost'), { ...intact, isDamaged: true })
  peer.lack(inline('missing'))
  peer.lack(inline('renamed'), intact)
  peer.lack(inline('direct only'), { ...intact, mode: 'direct' })
  for (const isPartial of [false, true]) {
    peer.isPartial = isPartial
    for (const query of [{}, { pins }]) {
      const [copies] =
        'pins' in query
          ? [await view.read(other, { ...query, detail: 'lack' })]
          : await (await view.snapshot([other], { detail: 'lack' })).about(pins)
      assert.deepEqual(
        pins.map(pin => copies?.lackOf(pin)),
        ['lost', 'missing', null, 'missing', null]
      )
    }
  }
})
