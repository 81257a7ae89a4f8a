/** The probes of Kubo's pin lock, on a real Kubo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blockOf } from '../support/dags.ts'
import { TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { until } from '../support/until.ts'

// Covers: cluster/kubo, cluster/space

test('a copy into MFS that waits for its source has the lock, and a collection behind it is found without the mutex of the pins', async () => {
  await using kubo = await TestKubo.start()
  await using client = kuboClient(kubo.address, { timeoutMs: 60_000 })
  const { pinLock } = client
  const copying = new AbortController()
  const { cid } = blockOf(Buffer.from('no node has this'))
  fetch(`${kubo.url}/api/v0/files/cp?arg=/ipfs/${cid}&arg=/copy`, { method: 'POST', signal: copying.signal }).catch(() => {})
  await until('Kubo wants the block', async () => (await client.bitswap.wantlist({})).length > 0)
  assert.deepEqual(
    (await pinLock.users({})).map(({ command }) => command),
    ['files/cp']
  )

  const collection = kubo.call('repo/gc')
  await until('the collection is found', () => pinLock.isCollecting())
  assert.deepEqual((await kubo.running()).toSorted(), ['dag/import', 'files/cp', 'repo/gc'])
  copying.abort()
  await collection
  await until('the lock is free', async () => !(await pinLock.isCollecting()))
})
