/** Lists of statuses, from peers of this release and of earlier ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid, PeerId, Status } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy } from '../../support/copies-world.ts'

const [a, b] = ['peer-a', 'peer-b'] as [PeerId, PeerId]
const [failed, busy, removed, fine] = ['failed', 'busy', 'removed', 'fine'].map(inline) as [Cid, Cid, Cid, Cid]
const errors: readonly Status[] = ['cluster_error', 'pin_error', 'unpin_error']
const troubles = [`${failed} peer-b pin_error`, `${removed} peer-b unpin_error`].sort()

/** Two peers that hold three pins. The second has failed to pin one of them, and to unpin another one. */
function two() {
  const world = new CopiesWorld([a, b])
  for (const cid of [failed, busy, fine]) world.add(cid)
  const peer = world.peer(b)
  peer.operations
    .set(failed, copy('pin_error', 'merkledag: not found'))
    .set(busy, copy('pinning'))
    .set(removed, copy('unpin_error', 'locked'))
  const find = async (filter: readonly Status[]) => {
    const found: string[] = []
    for await (const { cid, peers } of world.peer(a).statuses.many({ filter }))
      for (const [id, { status }] of peers) found.push(`${cid} ${id} ${status}`)
    return found.sort()
  }
  return { world, peer, find }
}

test('failed pins and unpins are found without asking about each pin', async () => {
  const { world, peer, find } = two()
  assert.deepEqual(await find(errors), troubles)
  assert.deepEqual(await find(['pinning', 'pin_queued']), [`${busy} peer-b pinning`])
  assert.deepEqual([peer.asked, world.scans], [[], 0])
})

test('a peer with more operations than it has in memory is asked about all pins', async () => {
  const { peer, find } = two()
  Object.assign(peer, { isPartial: true, status: copy('pin_error') })
  assert.deepEqual(await find(errors), [...troubles, `${fine} peer-b pin_error`].sort())
})

test('every copy on a Kubo that does not answer is found, and so is every copy of a peer that is away', async () => {
  const { world, peer, find } = two()
  peer.kuboError = 'Kubo does not answer'
  assert.deepEqual(await find(errors), [...troubles, `${fine} peer-b cluster_error`].sort())
  world.network.close(b)
  assert.deepEqual(await find(errors), [failed, busy, fine].map(cid => `${cid} peer-b cluster_error`).sort())
})

test('thousands of failed pins are listed with their errors and times, without reading the others', async () => {
  const world = new CopiesWorld([a, b])
  const cids = Array.from({ length: 9_000 }, (_, number) => world.add(inline(`${number}`)).cid)
  const dead = cids.filter((_, at) => at % 3 === 0)
  for (const [at, cid] of dead.entries()) world.peer(b).fail(cid, at + 1)
  world.peer(b).fail(inline('a pin that was removed since'))
  const listed = await Array.fromAsync(world.peer(a).statuses.many({ filter: errors }))
  assert.deepEqual(
    new Map(listed.map(({ cid, peers }) => [cid, `${peers.get(b)?.error} ${peers.get(b)?.timestamp}`])),
    new Map(dead.map((cid, at) => [cid, `no block arrived ${at + 1}`]))
  )
  assert.deepEqual([world.scans, world.calls], [0, ['peer-b copies/exceptions']])
})
