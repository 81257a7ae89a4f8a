/** What a pipeline leaves on a small disk. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { statfsSync } from 'node:fs'
import { test } from 'node:test'
import { kuboClient } from '../support/kubo-client.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { beginUpload } from '../support/open-upload.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/pipeline, cluster/space

const mib = 1 << 20

test('fragments take at most half of the room, and give way to a pin, while shared and unpinned blocks stay', async t => {
  const disk = await smallDisk(t, { mebibytes: 60 })
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 2,
    within: number => (number === 1 ? disk : undefined),
    // The reserve is 40 MiB, so that a fetch on loopback cannot fill the disk before it is stopped.
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '4000MiB' }),
    variables: { CLUSTER_FLOTILLA_LOGLEVEL: 'debug', CLUSTER_DISK_METRICTTL: '2s' }
  })
  const peer = world.peer(0)
  const usedMib = () => 60 - (statfsSync(disk).bfree * statfsSync(disk).bsize) / mib
  const add = async (api: string, bytes: Buffer<ArrayBuffer>, options: string) => {
    const body = new FormData()
    body.append('file', new Blob([bytes]))
    return JSON.parse(await (await fetch(`${api}/api/v0/add?progress=false&${options}`, { method: 'POST', body })).text()).Hash
  }
  const content = randomBytes(16 * mib)
  const broken = await beginUpload(`${peer.proxy}/api/v0/add`, content, { peer })
  await peer.process.says('keeps the rest of its space for pins')
  await until('it has fragments', () => usedMib() >= 3)
  broken.abort()
  assert.ok(usedMib() <= 10, `${usedMib()} MiB`)
  // Kubo's own check before a removal misses a pin that has the block under the other version of its CID.
  const sharing = await add(peer.proxy, content.subarray(3 * mib, 4 * mib), 'cid-version=1&raw-leaves=false&flotilla-wait=all')
  const unpinned = await add(world.kubo(1).url, randomBytes(Math.ceil(20.5 - usedMib()) * mib), 'pin=false')
  await until('it makes room', () => usedMib() < 20, 120_000)

  // An upload needs both members, so it is refused until the first one has the report of that room.
  const later = await until('an upload is accepted', () => add(peer.proxy, randomBytes(mib / 4), ''))

  await until('the later pin has its copy', async () => (await world.holders(later)).length === 2, 120_000)
  await using kubo = kuboClient(world.kubo(1).address, { timeoutMs: 60_000 })
  for (const cid of [sharing, unpinned, later]) assert.equal(await kubo.missing({ cid, mode: 'recursive' }), null)
})
