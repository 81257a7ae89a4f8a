/** Peers that are taken out of a cluster on real Kubos. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { inline, testCid } from '../support/cids.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { until } from '../support/until.ts'

/** As `ipfs-cluster-ctl peers rm` does. */
async function remove(cluster: LocalCluster, id: string): Promise<{ status: number; message: string }> {
  const answer = await fetch(`${cluster.peer(0).rest}/peers/${id}`, { method: 'DELETE' })
  const text = await answer.text()
  return { status: answer.status, message: text === '' ? '' : JSON.parse(text).message }
}

/** Past the daemon. */
async function ask(cluster: LocalCluster, number: number, command: string): Promise<void> {
  const { status } = await fetch(`${cluster.peer(number).kubo}/api/v0/${command}`, { method: 'POST' })
  assert.equal(status, 200, command)
}

test('a dead peer is removed although nobody has one of its pins; started again it touches no pin', async () => {
  await using cluster = await LocalCluster.start()
  await using client = cluster.client(0)
  const id = cluster.peer(2).id as PeerId
  const cid = await addedTo(cluster, 2, 'only here')
  const other = inline('unpinned while it is away')
  for (const one of [cid, other]) {
    await client.pin(one)
    await until('all have it', async () => (await Promise.all([0, 1, 2].map(number => cluster.hasPin(number, one)))).every(Boolean), 30_000)
  }

  const nobody = testCid('nobody has it')
  const { allocations } = await client.pin(nobody, { replicationMin: 1, replicationMax: 1, userAllocations: [id] })
  assert.deepEqual(allocations, [id])
  await until('the others know that it lacks the pin', async () => (await client.status(nobody)).peers.get(id)?.status === 'pinning')
  // It tells what it has lacked for 3 s, and reports every 2 s.
  await new Promise(resolve => setTimeout(resolve, 10_000))
  await cluster.kill(2)
  await until('its silence is noticed', async () => (await client.overview()).votersReached === 2)
  assert.deepEqual(await remove(cluster, id), { status: 204, message: '' })
  const [holder] = (await client.allocation(nobody, { consistency: 'linearizable' })).allocations
  assert.ok(holder !== undefined && holder !== id)

  await ask(cluster, 2, `pin/rm?arg=${cid}`)
  await client.unpin(other)
  cluster.restart(2)
  await using left = cluster.client(2)
  await until(
    'it stands by',
    async () => {
      const { problems } = await left.overview().catch(() => ({ problems: [] as readonly string[] }))
      return problems.some(problem => problem.includes('was removed from the cluster'))
    },
    30_000
  )
  await new Promise(resolve => setTimeout(resolve, 3_000))
  assert.deepEqual([await cluster.hasPin(2, cid), await cluster.hasPin(2, other)], [false, true], 'as it was')
})

test('a peer with the only copies hands them on before it is removed', async () => {
  await using cluster = await LocalCluster.start()
  await using client = cluster.client(0)
  const id = cluster.peer(2).id as PeerId
  const cids = await Promise.all([1, 2, 3].map(number => addedTo(cluster, 2, `copy ${number} `.repeat(100_000))))
  for (const cid of cids) {
    await client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [id] })
    await until('it has it', () => cluster.hasPin(2, cid))
  }
  assert.deepEqual(await remove(cluster, id), { status: 204, message: '' })
  for (const cid of cids) {
    assert.ok((await cluster.hasPin(0, cid)) || (await cluster.hasPin(1, cid)))
    assert.equal(await cluster.hasPin(2, cid), true)
  }
})

/** Without a pin. */
async function addedTo(cluster: LocalCluster, number: number, text: string): Promise<Cid> {
  const body = new FormData()
  body.set('file', new Blob([text]))
  const answer = await fetch(`${cluster.peer(number).kubo}/api/v0/add?pin=false&cid-version=1`, { method: 'POST', body })
  return parseCid(((await answer.json()) as { Hash: string }).Hash)
}
