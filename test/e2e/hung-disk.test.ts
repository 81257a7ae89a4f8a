/** A real Kubo on a file system that is frozen. It answers its heartbeats, and reports no error. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { KuboWorld } from '../support/kubo-world.ts'
import { untilHealthy } from '../support/sicknesses.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/kubo, cluster/health

// Evidence for: A disk hangs
test('a Kubo whose disk hangs is named, its peer is not ready, and waiting pins go to other members', async t => {
  const disk = await smallDisk(t, { mebibytes: 2_000, canFreeze: true })
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 3,
    within: number => (number === 2 ? disk : undefined),
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' })
  })
  const { client } = world.peer(0)
  // Two of three such pins go to that member.
  const cids = await world.content(20)
  const readiness = async () => (await fetch(`http://127.0.0.1:${world.peer(2).rest.split('/').at(-1)}/health/ready`)).status
  await untilHealthy(world)

  execFileSync('fsfreeze', ['--freeze', disk])
  try {
    for (const cid of cids) await client.pin(cid, { replicationMin: 2, replicationMax: 2 })
    await Promise.all(cids.map(cid => Array.fromAsync(client.follow(cid, { signal: AbortSignal.timeout(90_000) }))))
    for (const cid of cids) assert.deepEqual(await world.holders(cid), [0, 1])
    assert.match((await client.overview()).problems.join('\n'), /peer-2: pins wait, because Kubo has not finished .* Its disk hangs/)
    assert.equal(await readiness(), 503)
  } finally {
    execFileSync('fsfreeze', ['--unfreeze', disk])
  }
  await untilHealthy(world)
  await until('it is ready again', async () => (await readiness()) < 300)
})

// Evidence for: A disk hangs
test('uploads alone reveal a hung disk: the IPFS proxy hands them to another member, and the REST API refuses them', async t => {
  const disk = await smallDisk(t, { mebibytes: 2_000, canFreeze: true })
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 2,
    within: number => (number === 0 ? disk : undefined),
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' })
  })
  const { proxy, rest } = world.peer(0)
  const upload = async (api: string) => {
    const body = new FormData()
    body.append('file', new Blob([crypto.randomUUID()]))
    // Only one of the two Kubos can take the upload.
    const url = `${api}/add?progress=false&replication-min=1&replication-max=-1`
    return (await fetch(url, { method: 'POST', body, signal: AbortSignal.timeout(90_000) })).text()
  }
  await untilHealthy(world)

  execFileSync('fsfreeze', ['--freeze', disk])
  try {
    for (const when of ['before the fault is known', 'afterwards']) {
      const [relayed, refused] = await Promise.all([upload(`${proxy}/api/v0`), upload(`http://127.0.0.1:${rest.split('/').at(-1)}`)])
      assert.deepEqual(await world.holders(JSON.parse(relayed).Hash), [1], when)
      assert.match(refused, /disk .* hangs/, when)
    }
  } finally {
    execFileSync('fsfreeze', ['--unfreeze', disk])
  }
})
