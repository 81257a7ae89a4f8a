/** A garbage collection that the cluster starts, while pins still wait for content that lies somewhere without a pin. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/space, cluster/features/auto-gc

/** Adds a file without a pin to the Kubo of the first member: nobody else has it. */
async function addLoose(world: KuboWorld, bytes: Buffer<ArrayBuffer>, { onlyHash = false } = {}): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([bytes]))
  const { text } = await world.kubo(0).call(`add?pin=false&cid-version=1&chunker=size-10000&progress=false&only-hash=${onlyHash}`, form)
  return parseCid((JSON.parse(text) as { Hash: string }).Hash)
}

const isWhole = async (world: KuboWorld, number: number, cid: Cid) =>
  (await world.kubo(number).call(`dag/stat?arg=${cid}&offline=true&progress=false`)).status === 200

// Evidence for: Garbage collection keeps pinned content
test('content that only a pin elsewhere waits for stays until that peer has it, and goes then', { timeout: 240_000 }, async () => {
  await using world = await KuboWorld.open({ peers: 3 })
  const { client } = world.peer(0)
  const bytes = randomBytes(100_000)
  const [waited, garbage] = [await addLoose(world, bytes, { onlyHash: true }), await addLoose(world, randomBytes(100_000))]
  const holder = await world.idOf(1)
  // A member without its Kubo gets no new pins, and loses those that another member can take.
  for (const number of [0, 2]) await client.setDuty(await world.idOf(number), 'cordoned')
  assert.deepEqual((await client.pin(waited, { replicationMin: 1, replicationMax: 1 })).allocations, [holder])
  await world.kubo(1).stop()
  await addLoose(world, bytes)
  // Another peer starts the collection.
  const collected = await collect(world.peer(2).client.collectGarbage())
  assert.deepEqual(
    collected.filter(({ peer, error }) => error !== '' && peer !== holder),
    []
  )
  assert.deepEqual([await isWhole(world, 0, waited), await isWhole(world, 0, garbage)], [true, false])
  await world.kubo(1).run()
  await until('its holder has it', async () => (await world.holders(waited)).includes(1), 60_000)
  await until('nobody else has a pin', async () => (await world.holders(waited)).join() === '1', 60_000)
  await collect(client.collectGarbage())
  assert.deepEqual([await isWhole(world, 0, waited), await isWhole(world, 1, waited)], [false, true])
})
