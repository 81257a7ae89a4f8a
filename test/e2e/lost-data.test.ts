/** The peer that founded a cluster starts without its data folder, on a network without multicast. */
import assert from 'node:assert/strict'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { DaemonWorld } from '../support/daemon-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cli/folder

// Evidence for: A disk is lost
test('a former member founds no cluster, whether or not the others answer, until its record is deleted', async () => {
  await using world = await DaemonWorld.open({ variables: { CLUSTER_MDNSINTERVAL: '0s' } })
  const [first, last] = [await world.idOf(0), await world.idOf(2)]
  const record = join(world.folderOf(0), 'membership.json')
  await until('it has recorded the members', async () => (await readFile(record, 'utf8')).includes(last))
  await world.peer(0).process.stop()
  await rm(join(world.folderOf(0), 'data'), { recursive: true })

  const refused = await world.launch(0, { variables: { CLUSTER_RAFT_INITPEERSET: first } })
  await refused.process.says('is a member already, but comes with an empty data folder')
  assert.equal(await refused.process.ended(), 1)

  for (const number of [1, 2]) await world.kill(number)
  const waiting = await world.launch(0)
  await waiting.process.says('so it founds no new one')
  await waiting.process.stop()

  await rm(record)
  await world.start(0)
})
