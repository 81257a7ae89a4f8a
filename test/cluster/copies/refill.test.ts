import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { describeTransfers } from '../../../cli/commands/health/transfers.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { StoredPeers } from '../../support/stored-peers.ts'
import { until } from '../../support/until.ts'

const [slow, dead] = [testCid('slow'), testCid('dead')]
const notFound = { type: 'error', message: 'not found' } as const

/** `slow` is on the peers 1 and 2. Then one peer is stopped, and the Kubo of peer 2 emptied. */
async function openWorld({ stopped }: { stopped: number }) {
  const world = await StoredPeers.open({ peers: 3 })
  const kubo = world.kubos[2] ?? assert.fail()
  await until('all vote and have reported', async () => {
    const { voters, peers } = await world.peer(0).overview()
    return voters === 3 && peers.every(({ freeBytes }) => freeBytes !== null)
  })
  for (const { faults } of world.kubos) faults.set(`pin/add ${dead}`, notFound)
  await world.peer(0).pin(dead)
  await world.peer(0).pin(slow, { replicationMin: 2, replicationMax: 2, userAllocations: peerIds.slice(1, 3) })
  const copiesOf = async (cid: Cid) => [...(await world.peer(0).status(cid)).peers.values()].filter(({ status }) => status === 'pinned')
  await until('it has its copies', async () => (await copiesOf(slow)).length === 2)
  await world.stop(stopped)
  kubo.pins.clear()
  const fetch = Promise.withResolvers<void>()
  kubo.faults.set(`pin/add ${slow}`, { type: 'slow', until: fetch.promise })
  return Object.assign(world, { finishFetch: fetch.resolve })
}

async function requireHeldBack(world: StoredPeers) {
  await until('only the refill holds it back', () => world.peer(2).canTakePins({ ignoresRefill: true }))
  for (let probes = 0; probes < 10; probes++) {
    assert.equal(await world.peer(2).canTakePins(), false)
    await sleep(250)
  }
}

// Evidence for: A disk is lost
test('a peer with an emptied Kubo serves calls, but is ready only with its copies; a dead pin does not count', async () => {
  await using world = await openWorld({ stopped: 2 })
  await world.start(2)
  await requireHeldBack(world)
  await world.peer(2).pin(testCid('meanwhile'))
  assert.match(describeTransfers(await world.peer(0).overview()).join(), /peer-2 is not ready until it has its copies back/)

  world.finishFetch()

  await until('it is ready', () => world.peer(2).canTakePins())
})

test('a copy that only an absent member has counts once that member is back', async () => {
  await using world = await openWorld({ stopped: 1 })
  // This makes the peer notice the loss.
  await world.peer(2).status(slow)
  await until('it is ready', () => world.peer(2).canTakePins())

  await world.start(1)

  await requireHeldBack(world)
})
