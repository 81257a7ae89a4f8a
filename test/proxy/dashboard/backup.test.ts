import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip } from '../../support/dashboard.ts'
import { changeOverview } from '../../support/overrides.ts'
import { testCluster } from '../../support/test-cluster.ts'

// Covers: proxy/dashboard, src/status

test('the first page says that there is no backup, or how old the last complete one is', { skip }, async () => {
  const cluster = await testCluster()
  await cluster.pin(testCid(1))
  await using dashboard = await Dashboard.open(cluster)
  await dashboard.goTo()
  await dashboard.see(/There is no complete backup/)
  const endedAt = Date.parse('2026-05-11T10:00:00Z')
  const last = { endedAt, durationMs: 0, isComplete: true, pins: 1, missingPins: 0, target: 's3://archive' }
  changeOverview(cluster, { backup: { completeAt: endedAt, ageMs: 5 * 3_600_000, last, dueAt: endedAt + 1 } })
  await dashboard.page.reload()
  await dashboard.see(/The last complete backup is 5 hours old/)
  await dashboard.see('1 pin, to s3://archive')
  assert.deepEqual(dashboard.errors, [])
})
