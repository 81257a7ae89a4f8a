/** What `status`, `health` and `peers plan` say of three peers at 70 % with two copies, which is too much to replace one. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { onTerminal, start } from '../../support/command.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

test('status shows the space and the estimates, health gives advice and passes, and a plan warns', async () => {
  const file = { cluster: { replication_factor_min: 2, replication_factor_max: 2 } }
  const cluster = await testCluster({ peers: 3, files: [file, file, file], prepare: kubo => (kubo.repoBytes = 70e9) })
  const server = await openTestServer(cluster)
  after(() => server[Symbol.asyncDispose]())
  const run = (...words: string[]) => start([...words, '--host', server.url])
  const ids = peerIds.slice(0, 3)
  for (let number = 0; number < 12; number++) {
    for (const kubo of cluster.kubos) kubo.sizes.set(testCid(number), 8.75e9)
    await cluster.pin(testCid(number), { userAllocations: ids.toSpliced(number % 3, 1) })
  }
  await cluster.settled()
  await until('the estimate has all pins and sizes', async () => (await cluster.overview()).capacity?.missingBytes === 21.9e9)
  await until('no space is kept for running pins', async () =>
    (await cluster.overview()).peers.every(({ freeBytes }) => freeBytes === 30e9)
  )

  const { out } = await run('status', '--long')
  assert.match(out, /^Used on peer-1: 70 % of 100 GB$/m)
  assert.match(await onTerminal(server.url, 'status', '--long'), /^peer-1 .* 70 % of 100 GB +30\.0 GB /m)
  assert.match(out, /^About 4\d GB more fit with 2 copies\. If peer-\d fails, the others lack an estimated 22 GB to replace its copies\.$/m)
  const { peers, capacity } = JSON.parse((await run('status', '--json')).out)
  assert.deepEqual([peers[1].used_bytes, peers[1].total_bytes, capacity.copies, capacity.missing_bytes], [70e9, 100e9, 2, 21.9e9])

  const health = await run('health')
  assert.deepEqual([health.code, health.out], [0, ''])
  assert.match(health.err, /Advice for the cluster: if peer-\d fails, .* "flotilla ipfs gc" .* add a peer as large as peer-\d/)

  const plan = await run('peers', 'plan', '--drain', 'peer-0')
  assert.match(plan.out, /^peer-1 +4 +0 +35\.0 GB +24\.1 GB$/m)
  assert.match(plan.out, /An estimated 70 GB would be copied, but 2\d GB of that do not fit/)
})
