/** Peers beside real Kubos that nobody has set up. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setSetting } from '../../cli/up/local-kubo.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { isUnsynced, specKey, syncChoiceKey } from '../../src/kubo/datastore.ts'
import { missingSettings, settingOf } from '../../src/kubo/recommended-settings.ts'
import { damageBlock } from '../support/block-files.ts'
import { TestDaemon } from '../support/daemon.ts'
import { type KuboConfig, kuboProgram, TestKubo, useDefaultSettings } from '../support/kubo.ts'
import { documentedPaths } from '../support/kubo-paths.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { advised, untilEnded, untilProblem } from '../support/remedies.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/reports, cluster/kubo, src/kubo

const code = 'kubo-needs-restart'
const configOf = ({ folder }: TestKubo): KuboConfig => JSON.parse(readFileSync(join(folder, 'config'), 'utf8'))

// Evidence for: All machines lose power
test('the peer sets up its Kubo, health fails until that has restarted, and reads go to a Kubo that hashes meanwhile', async () => {
  await using world = await KuboWorld.open({
    peers: 2,
    hasGateways: true,
    configure(config, number) {
      if (number === 0) return
      useDefaultSettings(config)
      setSetting(config, syncChoiceKey, undefined)
      // Older Kubos have made their repositories with this wrapper.
      const measured = ({ mountpoint, ...child }: { mountpoint: string }) => ({ mountpoint, type: 'measure', prefix: mountpoint, child })
      setSetting(config, `${specKey}.mounts`, (settingOf(config, `${specKey}.mounts`) as { mountpoint: string }[]).map(measured))
    }
  })
  const [{ client }, kubo] = [world.peer(0), world.kubo(1)]
  assert.match((await untilProblem(client, code)).text, /^peer-1: its Kubo may serve corrupt bytes or lose new content in a power cut/)
  assert.match(await world.peer(1).process.logs('kubo configured'), /HashOnRead, Datastore.BlockKeyCacheSize, Datastore.Spec/)
  assert.deepEqual([missingSettings(configOf(kubo)).map(({ kind }) => kind), isUnsynced(configOf(kubo))], [['tuning'], false])

  await world.kill(1)
  await world.start(1)
  assert.match((await untilProblem(world.peer(1).client, code)).text, /power cut/)

  const body = new FormData()
  body.append('file', new Blob(['precious']))
  const added = await fetch(`${world.peer(0).proxy}/api/v0/add?cid-version=1&flotilla-wait=all`, { method: 'POST', body })
  const { Hash: cid } = JSON.parse(await added.text())
  await settled(world.daemons)
  await world.untilStartChecked()
  await damageBlock(kubo, cid, 'flip')
  assert.equal(await (await fetch(`${world.peer(1).proxy}/api/v0/cat?arg=${cid}`, { method: 'POST' })).text(), 'precious')
  assert.equal(await (await fetch(`http://${world.peer(1).gateway}/ipfs/${cid}`)).text(), 'precious')

  await kubo.stop()
  await untilEnded(client, code)
  await kubo.run()
  await assertSafe(client)
})

test('if the peer may not write the settings, the commands that health gives end the problem', async () => {
  await using kubo = await TestKubo.start({
    authorization: 'Bearer peer',
    configure(config) {
      useDefaultSettings(config)
      const AllowedPaths = documentedPaths().filter(path => path !== '/api/v0/config')
      setSetting(config, 'API.Authorizations', { peer: { AuthSecret: 'bearer:peer', AllowedPaths } })
    }
  })
  await using daemon = await TestDaemon.start(kubo.address, {}, { variables: { CLUSTER_FLOTILLA_KUBOAUTHORIZATION: 'bearer:peer' } })
  await using client = daemon.client()
  const problem = await untilProblem(client, code)
  await kubo.stop()
  await untilEnded(client, code)
  for (const key of ['HashOnRead', 'BlockKeyCacheSize'])
    execFileSync(await kuboProgram(), advised(problem, `ipfs config --json Datastore.${key}`), { env: { IPFS_PATH: kubo.folder } })
  await kubo.run()
  await assertSafe(client)
})

/** A Kubo that is down has no problem with its settings either. The advice on tuning shows that its peer has seen it again. */
async function assertSafe(client: Pick<ClusterApi, 'overview'>): Promise<void> {
  await until('the advice is back', async () => (await client.overview()).notes?.join().includes('MaxOutstandingBytesPerPeer'), 30_000)
  assert.ok(!(await client.overview()).problemDetails?.some(problem => problem.code === code))
}
