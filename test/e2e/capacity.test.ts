/** The estimate of `status`, against a cluster of unequal Kubos that is filled until an upload fails. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/capacity, cluster/space, cluster/placement

const limits = ['14MB', '18MB', '30MB']
/** One block each. With about a hundred files, their random holders change the result by about 3 %. */
const fileBytes = 250_000

test('unequal members take what was estimated, within 15 %', { timeout: 300_000 }, async t => {
  await using world = await KuboWorld.open({
    peers: limits.length,
    variables: { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '2', CLUSTER_DISK_METRICTTL: '1s' },
    configure: (config, number) => Object.assign(config.Datastore ?? {}, { StorageMax: limits[number] })
  })
  /** These disks fill within seconds, so each round of uploads waits until all peers know the sizes. */
  const measured = async () => {
    const sizes = await Promise.all(world.kubos.map(async kubo => JSON.parse((await kubo.call('repo/stat?size-only')).text).RepoSize))
    for (const { client } of world.daemons)
      await until('a peer knows the size of each Kubo', async () =>
        (await client.overview()).peers.every(({ name, usedBytes = 0 }) => usedBytes > sizes[Number(name.at(-1))] - fileBytes / 2)
      )
  }
  const upload = async (number: number): Promise<string> => {
    const body = new FormData()
    body.append('file', new Blob([randomBytes(fileBytes)]))
    return (await fetch(`${world.peer(number).proxy}/api/v0/add?progress=false`, { method: 'POST', body })).text()
  }

  const estimate = async () => (await world.peer(0).client.overview()).capacity
  const { fitBytes } = await until('the estimate counts all members', async () => {
    const capacity = await estimate()
    return capacity?.copies === 2 && capacity.uncounted.length === 0 ? capacity : undefined
  })
  let storedBytes = 0
  let refusal: string | undefined
  while (refusal === undefined && storedBytes < 2 * fitBytes) {
    const answers = await Promise.all(limits.map((_, number) => upload(number)))
    const refusals = answers.filter(answer => !answer.includes('"Hash"') || answer.includes('"Message"'))
    storedBytes += (answers.length - refusals.length) * fileBytes
    refusal = refusals[0]
    await measured()
  }

  t.diagnostic(`estimated ${fitBytes}, stored ${storedBytes}`)
  assert.match(refusal ?? '', /is full/)
  assert.ok(Math.abs(storedBytes / fitBytes - 1) <= 0.15, `estimated ${fitBytes}, stored ${storedBytes}`)
  await until('nothing more fits', async () => (await estimate())?.fitBytes === 0)
})
