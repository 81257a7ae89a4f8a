import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lookupsMax } from '../../../../cluster/features/block-index/locator.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import { otherVersionOf } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { inline, testCid } from '../../../support/cids.ts'
import { IndexWorld, nodeCid } from '../../../support/index-world.ts'
import { until } from '../../../support/until.ts'

const [root, node, leaf, foreign] = [nodeCid('root'), nodeCid('node'), testCid('leaf'), testCid('foreign')]
const v0 = (cid: Cid) => otherVersionOf(cid) ?? assert.fail('no other version')
const idle = { applied: 100, counts: { queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 1 }, recordsAgeMs: 0 }

test('a root and its blocks are found through a member that holds nothing, in both versions, and under another codec as a block', async () => {
  await using world = await IndexWorld.open(3)
  await world.pin(root, [node, leaf], [2])
  await world.current()
  const found = await Promise.all(
    [root, v0(root), node, v0(node), leaf, testCid('node'), testCid('root'), foreign].map(cid => world.at(0).find(cid))
  )
  assert.deepEqual(found, [...Array(5).fill('dag at 2'), 'block at 2', 'block at 2', 'absent'])
})

test('unpinned content is no longer found, although the answer is remembered and the holder has not noticed', async () => {
  await using world = await IndexWorld.open(2)
  const other = nodeCid('other')
  await world.pin(root, [node, leaf], [1])
  await world.current()
  const all = (member: number) => Promise.all([root, node, leaf].map(cid => world.at(member).find(cid)))
  for (const member of [0, 1]) assert.deepEqual(await all(member), ['dag at 1', 'dag at 1', 'dag at 1'])
  await world.pin(other, [leaf], [0])
  await world.current()
  world.unpin(root)
  for (const member of [0, 1]) assert.deepEqual(await all(member), ['absent', 'absent', 'dag at 0'])
})

test('a direct pin is a block, unless a recursive pin contains it; a recursive copy of it serves nothing below', async () => {
  await using world = await IndexWorld.open(3)
  await world.pin(node, [leaf], [1], { mode: 'direct' })
  await world.at(1).record(node, { mode: 'recursive' })
  await world.current()
  assert.deepEqual([await world.at(0).find(node), await world.at(0).find(leaf)], ['block at 1', 'absent'])
  await world.pin(root, [node, leaf], [2])
  await world.current()
  assert.equal(await world.at(1).find(node), 'dag at 2')
})

test('the root of a sharded upload is found in the shard that has it', async () => {
  await using world = await IndexWorld.open(2)
  world.agree(root, [], { type: 'meta-pin' })
  await world.pin(nodeCid('shard'), [root, leaf], [1], { type: 'shard-pin' })
  await world.current()
  assert.equal(await world.at(0).find(root), 'dag at 1')
})

test('complete copies come first, this peer first among them, and a former holder counts while the new ones fetch', async () => {
  await using world = await IndexWorld.open(5)
  await world.pin(root, [leaf], [1, 2, 3])
  world.agree(root, [0, 1, 2, 3, 4])
  world.at(1).isKuboUp = false
  world.at(4).isAlive = false
  await world.at(2).record(root, { isDamaged: true, error: 'a block is missing' })
  await world.current()
  for (const cid of [root, leaf]) assert.equal(await world.at(0).find(cid), 'dag at 3, 0, 2, 1')
  await world.at(0).record(root)
  assert.match(await world.at(0).find(root), /^dag at 0, 3/)
  // A Kubo that may send corrupt bytes comes after the other complete copies.
  world.at(0).hashesOnRead = false
  assert.match(await world.at(0).find(root), /^dag at 3, 0/)
  await world.pin(node, [], [3])
  world.agree(node, [2])
  assert.equal(await world.at(0).find(node), 'dag at 3, 2')
})

test('a root costs no call if reports prove its copies, else one for each holder; and the holders take turns', async () => {
  await using world = await IndexWorld.open(4)
  await world.pin(root, [], [1, 2])
  await world.pin(node, [], [1, 2])
  const firsts = async (cid: Cid) => {
    const found = new Set<string>()
    for (let times = 0; times < 20; times++) found.add(await world.at(0).find(cid))
    return [...found].sort()
  }
  await until('both have answered', async () => (await firsts(node)).length === 2)
  assert.equal(world.calls.splice(0).length, 2)
  for (const member of world.members) member.report = idle
  assert.deepEqual([await firsts(root), world.calls], [['dag at 1, 2', 'dag at 2, 1'], []])
  // A report from before the pin proves nothing.
  await world.pin(leaf, [], [2], { version: 101 })
  world.agree(leaf, [1, 2], { version: 101 })
  assert.deepEqual(await firsts(leaf), ['dag at 2, 1'])
})

test('a foreign CID is unknown while a member is down, outdated or behind, or has a pin that it cannot read', async () => {
  await using world = await IndexWorld.open(3)
  let seed = 0
  const find = () => world.settle(world.at(0).find(testCid(seed++)))
  for (const fields of [{ isAlive: false }, { isStarting: true }, { lagEntries: 1 }]) {
    Object.assign(world.at(2), fields)
    assert.equal(await find(), 'unknown', JSON.stringify(fields))
    Object.assign(world.at(2), { isAlive: true, isStarting: false, lagEntries: 0 })
    assert.equal(await find(), 'absent')
  }
  world.at(2).isAlive = false
  world.isDispensable = true
  assert.equal(await find(), 'absent')
  await world.pin(root, [new KuboError(200, 'unknown codec')], [1])
  await world.current()
  assert.equal(await find(), 'unknown')
})

test('a lookup waits for a pin that is being indexed, but not for later ones, and not for long', async () => {
  await using world = await IndexWorld.open(2)
  const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  await world.pin(root, [first.promise, leaf], [1])
  const found = Promise.all([world.at(0).find(leaf), world.at(0).find(foreign)])
  await until('both wait', () => world.clock.pendingMs.filter(ms => ms === 20).length === 2)
  await world.pin(node, [second.promise], [1])
  first.resolve()
  await until('the first is indexed', () => world.at(1).index.status?.indexed === 1)
  assert.deepEqual(await world.settle(found, 20), ['dag at 1', 'absent'])
  assert.equal(await world.settle(world.at(0).find(foreign)), 'unknown')
})

test('lookups of one CID share a call, those of many are batched, and their number is bounded', async () => {
  await using world = await IndexWorld.open(2)
  const member = world.at(0)
  await Promise.all(Array.from({ length: 50 }, () => member.find(foreign)))
  await member.find(foreign)
  assert.equal(world.calls.splice(0).length, 1)
  const flood = Array.from({ length: lookupsMax + 100 }, (_, seed) => member.find(testCid(seed)))
  await until('the misses are paced', () => world.clock.pendingMs.some(ms => ms < 100))
  const found = await world.settle(Promise.all(flood))
  assert.equal(found.filter(kind => kind === 'absent').length, lookupsMax)
  assert.equal(found.filter(kind => kind === 'unknown').length, 100)
  assert.ok(world.calls.length < 30, `${world.calls.length} calls`)
})

test('a very long inline CID costs no call, and does not keep its pin from being indexed', async () => {
  await using world = await IndexWorld.open(2)
  const long = inline('x'.repeat(70_000))
  await world.pin(root, [long, leaf], [1])
  await world.pin(inline('y'.repeat(70_000)), [], [1])
  await world.current()
  assert.deepEqual([await world.at(0).find(long), world.calls], ['absent', []])
  assert.equal(await world.at(0).find(leaf), 'dag at 1')
})

test('a block that many removed pins share is found in the one that is left, and is absent after that', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  const removed = Array.from({ length: 1_500 }, (_, seed) => nodeCid(seed))
  for (const cid of removed) {
    world.below.set(cid, [leaf])
    await member.hold(cid)
  }
  await world.pin(root, [leaf])
  await world.run('all are indexed', () => member.index.status?.isCurrent)
  assert.equal(await member.find(leaf), 'dag at 0')
  world.unpin(root)
  assert.equal(await member.find(leaf), 'absent')
})

test('if all content is served, Kubos are asked for a block, and no index is built', async () => {
  await using world = await IndexWorld.open(3, { isWanted: false })
  const find = (cid: Cid) => world.at(0).find(cid, { isPinnedOnly: false })
  world.at(2).stored.add(leaf)
  assert.deepEqual([await find(leaf), await find(foreign)], ['block at 2', 'absent'])
  world.at(1).isKuboUp = false
  assert.equal(await find(node), 'unknown')
  assert.deepEqual(
    world.members.map(({ index }) => index.status),
    [null, null, null]
  )
})
