/** The copy of an old version that waits for a new one on another member, on real Kubos. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../src/types.ts'
import { testCid } from '../support/cids.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker/versions

// Evidence for: Garbage collection keeps pinned content
test('an old version outlasts a crash, a collection and pin/rm, and keeps its peer in the cluster, until a takedown', async () => {
  await using world = await KuboWorld.open({ peers: 2 })
  const { client } = world.peer(0)
  const on = async (number: number) => ({ replicationMin: 1, replicationMax: 1, userAllocations: [await world.idOf(number)] })
  const [old] = (await world.content(1, { bytes: 600_000 })) as [Cid]
  const successor = testCid('provided by nobody')
  await client.pin(old, await on(1))
  await settled(world.daemons)
  await client.pin(successor, { pinUpdate: old })
  await client.pin(successor, await on(0))
  await client.unpin(old)
  await world.kill(1)
  await world.start(1)

  const copy = async () => (await world.peer(1).client.status(old, { local: true })).peers.values().next().value
  await until('the status explains the copy', async () => (await copy())?.error.includes(`new version ${successor}`) === true)
  await until('health explains the space', async () => /keeps the content of 1 removed pin/.test(`${(await client.overview()).notes}`))
  const answer = await fetch(`${world.peer(1).proxy}/api/v0/pin/rm?arg=${old}`, { method: 'POST' })
  assert.match(await answer.text(), /not pinned/)
  assert.deepEqual(
    (await Array.fromAsync(client.collectGarbage())).flatMap(({ error }) => error || []),
    []
  )
  await assert.rejects(client.removePeer(await world.idOf(1)), new RegExp(`only copy of 1 pin \\(${successor}`))
  assert.deepEqual(await world.holders(old), [1])

  const [leaf] = (await world.kubo(1).call(`refs?arg=${old}`)).text.match(/baf\w+/) ?? []
  await client.deny(leaf as Cid, { reason: 'test' })
  await until('the block is deleted', async () => (await world.kubo(1).call(`block/stat?arg=${leaf}&offline=true`)).status !== 200)
})
