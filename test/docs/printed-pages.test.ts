/** Reference pages that are printed from the code are as the code prints them. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { Metrics } from '../../proxy/metrics/metrics.ts'
import { partsOf, testCluster } from '../support/test-cluster.ts'
import { commandsPage } from './commands-page.ts'
import { docsFolder, generatedPages } from './generated-pages.ts'
import { metricsPage } from './metrics-page.ts'

for (const [name, generate] of Object.entries(generatedPages)) {
  test(`${name} is as "npm run docs" writes it`, async () => {
    const present = readFileSync(resolve(docsFolder, name), 'utf8')
    assert.equal(present, await generate(present))
  })
}

test('every metric that a peer serves is on the page', async () => {
  const metrics = new Metrics({ ...partsOf(await testCluster()), pinRequests: () => ({ asked: 0, failed: 0 }) })
  metrics.ofGateway()
  const served = [...(await metrics.text()).matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name)
  assert.deepEqual(served.toSorted(), [...metricsPage().matchAll(/^\| `(\w+_\w+)`/gm)].map(([, name]) => name).toSorted())
})

test('every command and option says what it does', async () => {
  const page = await commandsPage()
  assert.doesNotMatch(page, /undefined|`: ( |$)/m)
  assert.match(page, /^### pin add$/m)
  assert.match(page, /^- `--wait`: .*`all`/m)
})
