/** Peers that know each other by `cluster.peer_addresses` alone: real daemons, without Kubo. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import type { TestHost } from '../support/host.ts'
import { TestHosts } from '../support/hosts.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/discovery, cli/daemon

async function addressOf(host: TestHost): Promise<string> {
  return `${host.address}/p2p/${JSON.parse(await readFile(join(host.folder, 'identity.json'), 'utf8')).id}`
}

test('they form one cluster, and one that comes later by "init --peers" joins it', { timeout: 120_000 }, async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  const [a, b, c] = world.hosts as [TestHost, TestHost, TestHost]
  const variables = { CLUSTER_SECRET: 'ab'.repeat(32) }
  for (const host of [a, b]) await host.run('flotilla init', { variables })
  const first = a.start({ CLUSTER_PEERADDRESSES: await addressOf(b) })
  await until('it says whom it waits for', () => /waiting to join/.test(a.log), 30_000)
  await Promise.all([first, b.start({ CLUSTER_PEERADDRESSES: await addressOf(a) })])
  assert.equal((await c.run(`flotilla init --peers ${await addressOf(a)}`, { variables })).code, 0)
  await c.start()
  await settled([a, b, c], { ignoresKubos: true })
  // Members need none of the others to come back.
  await a.kill()
  await b.kill()
  await b.start({ CLUSTER_PEERADDRESSES: await addressOf(a) })
  await using other = b.client()
  await until('two of three go on', async () => (await other.overview()).votersReached === 2, 30_000)
})
