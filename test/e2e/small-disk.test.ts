/** A real Kubo on a small disk that is given more than it can hold. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KuboWorld } from '../support/kubo-world.ts'
import { place } from '../support/placed.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/space, cluster/admission, cluster/tracker

const mebibyte = 2 ** 20

test('what does not fit on a small disk is held by others, and the Kubo on it goes on', async context => {
  const disk = await smallDisk(context, { mebibytes: 60 })
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 2,
    within: number => (number === 1 ? disk : undefined),
    // Its limit would allow more than the disk.
    configure: (config, number) => number === 1 && Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' }),
    variables: { CLUSTER_REPLICATIONFACTORMIN: '1', CLUSTER_REPLICATIONFACTORMAX: '1', CLUSTER_DISK_METRICTTL: '2s' }
  })
  const { client } = world.peer(0)
  const small = await world.idOf(1)
  const cids = await world.content(3, { bytes: 30 * mebibyte })
  await place(world, new Map(cids.slice(0, 1).map(cid => [cid, [1]])))
  for (const cid of cids.slice(1)) await client.pin(cid, { userAllocations: [small] })
  await until(
    'one copy of each',
    async () => (await Promise.all(cids.map(cid => world.holders(cid)))).every(({ length }) => length === 1),
    120_000
  )
  const held = (await Promise.all(cids.map(cid => world.holders(cid)))).filter(holders => holders.includes(1)).length
  assert.equal(held, 1, `${held} of 30 MiB each are on a disk of 60`)
  // It still takes what is small, or says that it is full.
  const [last] = await world.content(1)
  assert.ok(last)
  await client.pin(last)
  await until('health names the disk, or it has free space', async () => {
    const { peers, problems } = await client.overview()
    const free = peers.find(({ id }) => id === small)?.freeBytes ?? 0
    return free > 0 || problems.some(problem => /^peer-1: the disk of its Kubo is full, [\d.]+ [kM]?B are left/.test(problem))
  })
  assert.equal((await world.kubo(1).call('pin/ls')).status, 200)
})
