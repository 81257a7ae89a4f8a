/** The alert rules and the board, on a real Prometheus that reads the metrics of a peer whose problems the test makes up. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metrics } from '../../../proxy/metrics/metrics.ts'
import { openMetricsServer } from '../../../proxy/metrics/server.ts'
import { alertNameOf, problemCodes } from '../../../src/problem-codes.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import type { Problem, ProblemCode } from '../../../src/types.ts'
import { alertRules } from '../../docs/alert-rules.ts'
import { boardQueries } from '../../docs/grafana-board.ts'
import { findProgram, Prometheus } from '../../support/prometheus.ts'
import { partsOf, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const prometheusProgram = findProgram('prometheus')
const promtool = findProgram('promtool')
const log = openLog({ level: 'silent', name: 'test' })

test('each alert begins and ends with its cause, and each query of the board finds data', {
  skip: prometheusProgram === undefined && 'Prometheus is not installed'
}, async () => {
  assert.ok(prometheusProgram)
  const cluster = await testCluster()
  const overview = await cluster.overview()
  let problemDetails: readonly Problem[] = []
  let unreachable = 0
  cluster.overview = async () => ({ ...overview, problemDetails })
  cluster.shortage = async () => ({ ageMs: 0, pins: 9, short: unreachable, unreachable, arriving: 0 })
  const metrics = new Metrics({ ...partsOf(cluster), pinRequests: () => ({ asked: 3, failed: 1 }) })
  const gateway = metrics.ofGateway()
  const server = await openMetricsServer({ metrics, log }, { listen: '/ip4/127.0.0.1/tcp/0', hostNames: [] })
  await using _server = server
  const { host } = new URL(urlOf(socketAddressOf(server.addresses[0] ?? '')))
  await using prometheus = await Prometheus.start(prometheusProgram, {
    rules: alertRules({ afterSeconds: 1, forSeconds: 0 }),
    targets: [host]
  })
  const names = async () => [...new Set((await prometheus.firing()).map(({ labels }) => labels.alertname))].toSorted()
  const fire = (what: string, ...wanted: readonly string[]) =>
    until(what, async () => JSON.stringify(await names()) === JSON.stringify(wanted.toSorted()), 30_000)

  await until('a peer is read', async () => (await prometheus.query('flotilla_problems')).length > 0, 30_000)
  await fire('nothing fires')

  const [peer] = overview.peers
  // One that this version does not know, as from a newer peer.
  const codes = [...problemCodes, 'from-the-future' as ProblemCode]
  const since = Date.now() - 10_000
  problemDetails = codes.map(code => ({
    id: code,
    code,
    urgency: 'act',
    since,
    peers: peer ? [peer.id] : [],
    figures: {},
    text: '',
    help: []
  }))
  unreachable = 2
  for (let call = 0; call < 500; call++) metrics.countRefusedSecret('rest')
  for (let call = 0; call < 500; call++) gateway.countRefusal('busy')
  const refusals = ['FlotillaSecretsRefused', 'FlotillaGatewayBusy']
  await fire('all fire', ...problemCodes.map(alertNameOf), 'FlotillaProblem', 'FlotillaPinsUnreachable', ...refusals)
  const firing = await prometheus.firing()
  const full = firing.find(({ labels }) => labels.alertname === 'FlotillaKuboFull')
  assert.deepEqual([full?.labels.severity, full?.labels.peer], ['critical', peer?.name])
  assert.equal(full?.annotations.summary, `A Kubo is full (${peer?.name})`)
  for (const { annotations } of firing) assert.doesNotMatch(JSON.stringify(annotations), /<no value>|<error|\{\{/i)

  for (const query of boardQueries('flotilla'))
    await until(`data for ${query}`, async () => (await prometheus.query(query)).length > 0, 10_000)

  problemDetails = []
  unreachable = 0
  // Their ten minutes are not over.
  await fire('all end', ...refusals)
  await server[Symbol.asyncDispose]()
  await until('nobody is read', async () => (await names()).includes('FlotillaNotMonitored'), 30_000)
})

test('an alert waits for two minutes', { skip: promtool === undefined && 'promtool is not installed' }, async () => {
  assert.ok(promtool)
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-rules-'))
  const labels = { code: 'kubo-full', severity: 'critical', peer: 'peer-1' }
  const alerts = [
    {
      exp_labels: { alertname: 'FlotillaKuboFull', severity: 'critical', peer: 'peer-1', code: 'kubo-full', job: 'flotilla' },
      exp_annotations: { summary: 'A Kubo is full (peer-1)', description: '"flotilla health" says why, and what to do.' }
    }
  ]
  const series = ['peer-0:8888', 'peer-2:8888'].map(instance => {
    const named = Object.entries({ ...labels, job: 'flotilla', instance }).map(([name, value]) => `${name}="${value}"`)
    return { series: `flotilla_problem_age_seconds{${named}}`, values: '0+60x4 stale' }
  })
  const asked = { alertname: 'FlotillaKuboFull' }
  const tests = [
    {
      interval: '1m',
      input_series: series,
      alert_rule_test: [
        { ...asked, eval_time: '2m', exp_alerts: [] },
        // One, although two peers report it.
        { ...asked, eval_time: '3m', exp_alerts: alerts },
        { ...asked, eval_time: '5m', exp_alerts: [] }
      ]
    }
  ]
  try {
    await writeFile(join(folder, 'flotilla.rules.yml'), alertRules())
    await writeFile(join(folder, 'test.yml'), JSON.stringify({ rule_files: ['flotilla.rules.yml'], evaluation_interval: '1m', tests }))
    const { status, stdout, stderr } = spawnSync(promtool, ['test', 'rules', 'test.yml'], { cwd: folder, encoding: 'utf8' })
    assert.equal(status, 0, `${stdout}${stderr}`)
  } finally {
    await rm(folder, { recursive: true })
  }
})
