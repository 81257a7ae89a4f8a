import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommandHost } from '../../support/command-host.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

test('peers ls shows tags and sorts by name, also for a member that is down', async () => {
  const files = ['eu', 'us', 'asia'].map(region => ({ informer: { tags: { tags: { zone: 'a', region } } } }))
  const cluster = await testCluster({ peers: 3, files })
  await using server = await openTestServer(cluster)
  await using host = new CommandHost({ FLOTILLA_HOST: server.url })
  await cluster.member(1).stop()
  const { out } = await host.run(['peers', 'ls'])
  assert.deepEqual(out.match(/^peer-\d/gm), ['peer-0', 'peer-1', 'peer-2'])
  assert.deepEqual(out.match(/(?<=tags: ).*/g), ['region=eu, zone=a', 'region=us, zone=a', 'region=asia, zone=a'])
})
