/** A Kubo loses the disk of its blocks, and goes on answering. */
import assert from 'node:assert/strict'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/repair, cluster/kubo, cluster/health

test('copies leave a Kubo whose folder of blocks is gone, and it stays in health and gets no new pins until it can write', async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const { client } = world.peer(0)
  const broken = await world.idOf(2)
  const pinNew = async () => {
    const [cid = assert.fail()] = await world.content(1, { bytes: 600_000 })
    const { allocations } = await client.pin(cid, { replicationMin: 2, replicationMax: 2 })
    await collect(client.follow(cid))
    return { cid, wasChosen: allocations.includes(broken) }
  }
  const pinThere = () => until('a pin goes there', () => pinNew().then(({ cid, wasChosen }) => (wasChosen ? cid : undefined)), 60_000)
  const isNamed = async () => /peer-2 has a Kubo that fails to store pins/.test((await client.overview()).problems.join())
  const old = [await pinThere(), await pinThere(), await pinThere()]
  const blocks = join(world.kubo(2).folder, 'blocks')

  await rename(blocks, `${blocks}.unmounted`)
  const awaited = await pinThere()
  assert.deepEqual(await world.holders(awaited), [0, 1])
  await collect(client.recoverAll({ scrub: 'full' }))
  for (const cid of old) await until('the copy has moved', async () => (await world.holders(cid)).join() === '0,1', 90_000)
  await world.kill(2)
  await world.start(2)
  await until('it reports again', async () => /fails to store pins/.test((await world.peer(2).client.overview()).problems.join()))
  await until('health names it', isNamed)
  for (let count = 0; count < 5; count++) assert.equal((await pinNew()).wasChosen, false)

  await rename(`${blocks}.unmounted`, blocks)
  await until('health no longer names it', async () => !(await isNamed()), 60_000)
  assert.ok((await world.holders(await pinThere())).includes(2))
})

test('a chosen peer whose Kubo cannot write gets a stand-in for an old and a new pin, and both return once it can', async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const { client } = world.peer(0)
  const chosen = [await world.idOf(0), await world.idOf(2)].sort()
  const pinNew = async () => {
    const [cid = assert.fail()] = await world.content(1, { bytes: 600_000 })
    await client.pin(cid, { replicationMin: 2, replicationMax: 2, userAllocations: chosen })
    await collect(client.follow(cid))
    return cid
  }
  const old = await pinNew()
  await settled(world.daemons)
  const blocks = join(world.kubo(2).folder, 'blocks')

  await rename(blocks, `${blocks}.unmounted`)
  const awaited = await pinNew()
  assert.deepEqual(await world.holders(awaited), [0, 1])
  await collect(client.recoverAll({ scrub: 'full' }))
  await until('the old pin has a stand-in', async () => (await world.holders(old)).includes(1), 90_000)
  assert.deepEqual((await client.allocation(old)).allocations, [...chosen, await world.idOf(1)])

  await rename(`${blocks}.unmounted`, blocks)
  for (const cid of [old, awaited]) {
    await until('the copy has returned', async () => (await world.holders(cid)).join() === '0,2', 180_000)
    assert.deepEqual((await client.allocation(cid)).allocations, chosen)
  }
})
