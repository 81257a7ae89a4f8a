import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip } from '../../support/dashboard.ts'
import { changeOverview, changePeers } from '../../support/overrides.ts'
import { testCluster } from '../../support/test-cluster.ts'

// Covers: proxy/dashboard, src/status

test('the overview and the peers show how far a refill and the moves are', { skip }, async () => {
  const cluster = await testCluster()
  await cluster.pin(testCid(1))
  const fetching = { pins: 120, pinsLeft: 380, bytes: 1.2e9, bytesPerSecond: 48e6, leftMs: 180_000 }
  changeOverview(cluster, { moves: { pins: 7, bytes: 5_000 } })
  changePeers(cluster, [{ queued: 380, fetching }])
  await using dashboard = await Dashboard.open(cluster)
  for (const route of ['', 'peers']) {
    await dashboard.goTo(route)
    await dashboard.see(/120 of 500 pins, 1.2 GB,?\s*48 MB\/s, about 3 minutes left/)
    await dashboard.see('Pins move to new holders: 7 pins so far, 5 kB.')
  }
  assert.deepEqual(dashboard.errors, [])
})
