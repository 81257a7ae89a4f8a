import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip } from '../../support/dashboard.ts'
import { testCluster } from '../../support/test-cluster.ts'

// Covers: proxy/dashboard, src/status

test('the overview shows the used space and what fits with its copies, and no sum of free bytes', { skip }, async () => {
  const cluster = await testCluster({ peers: 3, prepare: kubo => (kubo.repoBytes = 23e9) })
  await using dashboard = await Dashboard.open(cluster)
  await dashboard.goTo()
  await dashboard.see(/and no pins\. About 76 GB more fit with 3 copies\./)
  await cluster.pin(testCid(1))
  await dashboard.see(/^About 76 GB more fit with 3 copies\.$/)
  await dashboard.see('used of 100 GB')
  assert.doesNotMatch(await dashboard.page.locator('main').innerText(), /free/)
  await dashboard.goTo('peers')
  await dashboard.see('23 GB used of 100 GB')
  assert.deepEqual(dashboard.errors, [])
})
