import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SearchItem } from '../../../../cluster/features/block-index/index-api.ts'
import { otherVersionOf } from '../../../../src/text/codec.ts'
import { testCid } from '../../../support/cids.ts'
import { IndexWorld, nodeCid } from '../../../support/index-world.ts'

const leaf = testCid('leaf')
const rootsIn = (items: readonly SearchItem[]) => items.filter(item => item.kind === 'root')

function endOf(items: readonly SearchItem[]) {
  const end = items.at(-1)
  assert(end?.kind === 'end')
  return [end.isComplete, ...end.members.map(member => (member.state === 'answered' ? member.index.isCurrent : member.state))]
}

test('a search has the indexes built, and names each pin once with its holders, held ones too', async () => {
  await using world = await IndexWorld.open(3, { isWanted: false })
  const expected: string[] = []
  for (let seed = 0; seed < 60; seed++) {
    const holders = [0, 1, 2].filter(member => ((seed % 7) + 1) & (1 << member))
    await world.pin(nodeCid(seed), [seed % 10 === 9 ? testCid('other') : leaf], holders)
    if (seed % 4 === 0) await world.at(holders[0] ?? 0).hold(nodeCid(seed))
    if (seed % 10 !== 9) expected.push(`${nodeCid(seed)} ${holders.map(member => world.at(member).id)}`)
  }
  const items = await world.settle(Array.fromAsync(world.at(0).search.search(leaf)))
  assert.equal(items[0]?.kind, 'progress')
  const found = rootsIn(items).map(({ cid, peers }) => `${cid} ${peers}`)
  assert.deepEqual(found.sort(), expected.sort())
  assert.deepEqual(endOf(items), [true, true, true, true])
})

test('the end says who is down, starting or still indexing, and a pin that nobody has fetched is found by its root', async () => {
  await using world = await IndexWorld.open(4)
  const root = nodeCid('root')
  world.agree(root, [0])
  await world.pin(nodeCid('huge'), [new Promise(() => {})], [1])
  world.at(2).isAlive = false
  world.at(3).isStarting = true
  const items = await world.settle(Array.fromAsync(world.at(0).search.search(otherVersionOf(root) ?? leaf, { waitMs: 0 })))
  assert.deepEqual(rootsIn(items), [{ kind: 'root', cid: root, peers: [] }])
  assert.deepEqual(endOf(items), [false, true, false, 'unreachable', 'unreachable'])
})
