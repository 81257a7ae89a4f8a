/** Reference pages that are printed from the code are as the code prints them. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { Metrics } from '../../proxy/metrics/metrics.ts'
import { partsOf, testCluster } from '../support/test-cluster.ts'
import { alertRules } from './alert-rules.ts'
import { commandsPage } from './commands-page.ts'
import { grafanaBoard } from './grafana-board.ts'
import { withSettingCommands, withSettingsTable } from './kubo-settings.ts'
import { metricsPage } from './metrics-page.ts'
import { restApiPage } from './rest-api-page.ts'

const folder = resolve(import.meta.dirname, '../../docs/reference')

for (const [name, print] of [
  ['commands.md', commandsPage],
  ['metrics.md', metricsPage],
  ['../production/flotilla.rules.yml', () => alertRules()],
  ['../production/grafana.json', grafanaBoard]
] as const) {
  test(`${name} is as the code prints it (WRITE_PAGES=1 writes it)`, async () => {
    const page = await print()
    if (process.env.WRITE_PAGES === '1') writeFileSync(resolve(folder, name), page)
    assert.equal(readFileSync(resolve(folder, name), 'utf8'), page)
  })
}

for (const [name, update] of [
  ['rest-api.md', restApiPage],
  ['../production.md', withSettingsTable],
  ['../production/ipfs.service', withSettingCommands],
  ['../production/kubernetes.yaml', withSettingCommands],
  ['../production/kubo-settings.sh', withSettingCommands]
] as const) {
  test(`the printed parts of ${name} are as the code prints them (WRITE_PAGES=1 writes them)`, () => {
    const path = resolve(folder, name)
    const page = update(readFileSync(path, 'utf8'))
    if (process.env.WRITE_PAGES === '1') writeFileSync(path, page)
    assert.equal(readFileSync(path, 'utf8'), page)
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
