import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setSetting } from '../../../../cli/up/local-kubo.ts'
import { recommendedSettings } from '../../../../src/kubo/recommended-settings.ts'
import { start } from '../../../support/command.ts'
import { openTestServer } from '../../../support/rest.ts'
import { answering, type TestCluster, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

/** Three Kubos with the recommended settings, except for these changes. With `null`, a Kubo refuses to show its configuration. */
function clusterWith(changes: readonly (Record<string, unknown> | null)[], version = '0.43.1'): Promise<TestCluster> {
  return testCluster({
    peers: 3,
    prepare(kubo, number) {
      kubo.version = version
      if (changes[number] === null) return
      const config = {}
      for (const { key, value } of recommendedSettings) setSetting(config, key, value)
      for (const [key, value] of Object.entries(changes[number] ?? {})) setSetting(config, key, value)
      kubo.faults.set('config/show', answering(config))
    }
  })
}

async function notesOf(cluster: TestCluster): Promise<string> {
  return (await cluster.overview()).notes?.join('\n') ?? ''
}

test('health advises on settings and an older version in one line each, and exits with 0', async () => {
  const untuned = { 'Internal.Bitswap.MaxOutstandingBytesPerPeer': null }
  const cluster = await clusterWith([untuned, null, untuned], '0.43.0')
  await until('all versions', async () => (await notesOf(cluster)).includes('peer-0, peer-1, peer-2'))
  await using server = await openTestServer(cluster)
  const { code, out, err } = await start(['health', '--host', server.url])
  assert.deepEqual([code, out], [0, ''])
  assert.deepEqual(err.trim().split('\n'), [
    'Advice for the Kubo of peer-0, peer-1, peer-2: upgrade Kubo to 0.43.1 or later, because older versions can crash on unusual content.',
    'Advice for the Kubo of peer-0, peer-2: run "ipfs config --json Internal.Bitswap.MaxOutstandingBytesPerPeer 8388608" and restart Kubo, so that large files reach distant Kubos sooner.'
  ])
})

test('an exposed RPC port and low limits get advice, but what the operator may have chosen gets none', async () => {
  const chosen = {
    'Internal.Bitswap.MaxOutstandingBytesPerPeer': 500_000,
    'Datastore.WriteThrough': null,
    'Swarm.DisableNatPortMap': false,
    'Swarm.ConnMgr': { Type: 'none', HighWater: 1 },
    'Addresses.API': ['/ip6/::1/tcp/5001', '/unix/run/kubo.sock']
  }
  const risky = { 'Addresses.API': '/ip4/0.0.0.0/tcp/5001', 'Datastore.StorageMax': '10GB', 'Swarm.ConnMgr.HighWater': 3 }
  const cluster = await clusterWith([chosen, risky])
  await until('advice', async () => (await notesOf(cluster)).includes('peer-1'))
  assert.match(await notesOf(cluster), /^.* of peer-1: .*Addresses.API.*\n.* of peer-1: .*StorageMax.*\n.* of peer-1: .*HighWater.*$/)
})

test('health advises on blocks that are in Pebble', async () => {
  const flatfs = { mountpoint: '/blocks', type: 'measure', child: { type: 'flatfs', sync: true } }
  const mixed = { type: 'mount', mounts: [{ mountpoint: '/', type: 'pebbleds' }, flatfs] }
  const specs = [mixed, mixed, { type: 'pebbleds' }]
  const cluster = await clusterWith(
    specs.map(spec => ({ 'Datastore.Spec': spec })),
    '0.43.0'
  )
  await until('all reports', async () => (await notesOf(cluster)).includes('peer-0, peer-1, peer-2'))
  assert.match(await notesOf(cluster), /^.*upgrade.*\n.* of peer-2: its blocks are in Pebble.*$/)
})

test('a supported Kubo that unpins slowly gets advice, and is no problem', async () => {
  const cluster = await clusterWith([{}, {}, {}], '0.37.0')
  await until('the advice', async () => /peer-0, peer-1, peer-2: .*list of all pins/.test(await notesOf(cluster)))
  assert.deepEqual((await cluster.overview()).problems, [])
})
