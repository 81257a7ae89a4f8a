/** What the last member says of its copies if it starts without a majority. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/copies, cli/commands/recover.ts

test('a survivor counts the copies that its Kubo has, names those that it has lost, and pins nothing until it has contact', async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const cids = await world.content(3)
  const [lost = assert.fail()] = cids
  for (const cid of cids) await world.peer(0).client.pin(cid, { replicationMin: -1, replicationMax: -1 })
  await settled(world.daemons)
  for (const number of [0, 1, 2]) await world.kill(number)
  const overview = () => world.peer(0).client.overview()

  await world.start(0)
  await until('the copies are counted', async () => {
    const { problems, copies, tolerance } = await overview()
    assert.doesNotMatch(problems.join(), /cannot be read|no peer that answers/)
    return copies.pinned === 3 && tolerance != null
  })

  await world.kill(0)
  await world.kubo(0).call(`pin/rm?arg=${lost}`)
  await world.start(0)
  await until('the loss is named', async () => /1 pin is complete on no peer that answers/.test((await overview()).problems.join()))
  const [copy] = (await world.peer(0).client.status(lost, { local: true })).peers.values()
  assert.deepEqual([copy?.status, copy?.error], ['pin_queued', 'its peer changes no pin until it has contact with the cluster'])
  assert.deepEqual([(await overview()).copies.pinned, await world.holders(lost)], [2, [1, 2]])

  await world.start(1)
  await until('the copy is back', async () => (await world.holders(lost)).includes(0))
})
