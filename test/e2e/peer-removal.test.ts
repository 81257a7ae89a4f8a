/** Peers that are taken out of a cluster on real Kubos. Each test removes another one. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { reportedWithinMs } from '../../cluster/copies/missing-pins.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { inline, testCid } from '../support/cids.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { place } from '../support/placed.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cli/commands/peers

const [kept, lacking, unpinned] = [inline('kept'), inline('removed in Kubo'), inline('unpinned while it is away')]
let world: KuboWorld
/** Only peer 1 has them. */
let onlyCopies: readonly Cid[]

before(async () => {
  world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_FLOTILLA_PROPOSETIMEOUT: '1m' } })
  for (const cid of [kept, lacking, unpinned]) {
    await world.peer(0).client.pin(cid)
    await until('all have it', async () => (await world.holders(cid)).length === 3)
  }
  onlyCopies = await world.content(3, { bytes: 700_000 })
  await place(world, new Map(onlyCopies.map(cid => [cid, [1]])))
  await world.source.kill()
})
after(() => world[Symbol.asyncDispose]())

/** As `ipfs-cluster-ctl peers rm` does. */
async function remove(id: PeerId): Promise<void> {
  const answer = await fetch(`${urlOf(socketAddressOf(world.peer(0).rest))}/peers/${id}`, { method: 'DELETE' })
  assert.deepEqual([answer.status, await answer.text()], [204, ''])
}

const hasPin = async (number: number, cid: Cid) => (await world.kubo(number).call(`pin/ls?arg=${cid}&type=recursive`)).status === 200

/** No call shows which pins a report names as missing. So this counts the time in which peer 2 answers peer 0, which a stall does not use up. */
async function untilReportedMissing(cid: Cid): Promise<void> {
  const [stepMs, nextReportMs] = [500, 4_000]
  for (let ranMs = 0; ranMs < reportedWithinMs + nextReportMs; ranMs += stepMs) {
    await sleep(stepMs)
    await until('peer 2 answers that it lacks the pin', async () => (await world.copy(0, cid, 'peer-2'))?.status === 'pinning')
  }
}

test('a dead peer is removed although nobody has one of its pins; started again it touches no pin', async () => {
  const [{ client }, id] = [world.peer(0), await world.idOf(2)]
  const nobodyHas = testCid('nobody has it')
  // With all as holders, the pin cannot move before the removal.
  await client.pin(nobodyHas, { replicationMin: 3, replicationMax: 3 })
  await untilReportedMissing(nobodyHas)
  await world.kill(2)
  await until('only its silence is noticed', async () =>
    (await client.overview()).peers.every(peer => (peer.role === 'unreachable') === (peer.id === id))
  )

  await remove(id)

  const { allocations } = await client.allocation(nobodyHas, { consistency: 'linearizable' })
  assert.ok(allocations.length === 2 && !allocations.includes(id))
  assert.equal((await world.kubo(2).call(`pin/rm?arg=${lacking}`)).status, 200)
  for (const cid of [unpinned, nobodyHas]) await client.unpin(cid)
  await world.start(2)
  await until('it stands by', async () => (await world.peer(2).client.overview()).problems.join().includes('was removed from the cluster'))
  await sleep(3_000)
  assert.deepEqual([await hasPin(2, lacking), await hasPin(2, unpinned)], [false, true], 'as it was')
})

// Evidence for: Removing a peer loses no pin
test('a peer with the only copies hands them on before it is removed', async () => {
  await remove(await world.idOf(1))

  for (const cid of onlyCopies) assert.ok((await hasPin(0, cid)) || (await hasPin(2, cid)))
  // While it is still a member, it may drop a copy that the new holder has verified. A pin for all peers never becomes surplus.
  assert.ok(await hasPin(1, kept))
})
