/** Wrong passwords and tokens are counted, delayed, and logged once a minute. Clients with the right one are not affected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RefusedSecrets } from '../../../proxy/http/refused-secrets.ts'
import { Metrics } from '../../../proxy/metrics/metrics.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../support/ipfs-proxy.ts'
import { silent } from '../../support/network.ts'
import { openTestServer } from '../../support/rest.ts'
import { partsOf, testCluster } from '../../support/test-cluster.ts'

const basic = (text: string) => ({ Authorization: `Basic ${Buffer.from(text).toString('base64')}` })

test('a wrong password is counted, and logged once, by the REST API and the IPFS proxy; others are served meanwhile', async () => {
  const cluster = await testCluster()
  const metrics = new Metrics(partsOf(cluster))
  await using kubo = await ScriptedKubo.start({ version: says({}) })
  await using rest = await openTestServer(cluster, { basicAuth: { ann: 'hunter2' }, metrics })
  await using proxy = await openTestIpfsProxy(cluster, kubo, { access: [{ secret: 'bearer:hunter2', paths: ['/'] }] }, metrics)
  const servers = [
    { status: 401, ask: (right: boolean) => fetch(`${rest.url}/id`, { headers: basic(right ? 'ann:hunter2' : 'ann:guess-1') }) },
    {
      status: 403,
      ask: (right: boolean) => call(proxy, 'version', { headers: { Authorization: right ? 'Bearer hunter2' : 'Bearer guess-1' } })
    }
  ]
  for (const { status, ask } of servers) {
    const guesses = Array.from({ length: 20 }, () => ask(false))
    assert.equal((await ask(true)).status, 200)
    for (const guess of await Promise.all(guesses)) assert.equal(guess.status, status)
  }
  const text = await metrics.text()
  for (const name of ['rest', 'kubo']) assert.match(text, new RegExp(`^flotilla_refused_secrets_total\\{door="${name}"\\} 20$`, 'm'))
  for (const { logged } of [rest, proxy]) {
    assert.equal(logged.filter(line => line.includes('a wrong password or token was shown')).length, 1)
    assert.ok(!/guess-1|hunter2/.test(logged.join('')))
  }
})

test('an expired token is logged as that, with its name, by the REST API and the IPFS proxy', async () => {
  let offsetMs = 0
  const cluster = await testCluster({ wallMs: () => Date.now() + offsetMs })
  const secret = (await cluster.addToken('uploader', { forMs: 60_000 })).token.reveal()
  await using kubo = await ScriptedKubo.start({ version: says({}) })
  await using rest = await openTestServer(cluster)
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  offsetMs = 61_000
  const headers = { Authorization: `Bearer ${secret}` }
  const answers = await Promise.all([fetch(`${rest.url}/id`, { headers }), call(proxy, 'version', { headers })])
  assert.deepEqual(
    answers.map(({ status }) => status),
    [401, 403]
  )
  for (const { logged } of [rest, proxy]) {
    assert.match(logged.join(''), /"uploader".*an expired token was shown/)
    assert.doesNotMatch(logged.join(''), new RegExp(`wrong password|${secret}`))
  }
})

test('a refusal is delayed by a second; beyond a hundred waiting ones, the others are sent at once', t => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const refusals = new RefusedSecrets({ log: silent, metrics: undefined }, 'rest')
  let sent = 0
  for (let count = 0; count < 130; count++) refusals.refuse(undefined, () => sent++)
  t.mock.timers.tick(999)
  assert.equal(sent, 30)
  t.mock.timers.tick(1)
  assert.equal(sent, 130)
  refusals.refuse(undefined, () => sent++)
  assert.equal(sent, 130, 'the next one is delayed again')
})

test('a client without a password is asked for one at once, and not counted', async () => {
  const metrics = new Metrics(partsOf(await testCluster()))
  await using rest = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' }, metrics })
  for (let count = 0; count < 5; count++) assert.equal((await fetch(`${rest.url}/id`)).status, 401)
  assert.match(await metrics.text(), /^flotilla_refused_secrets_total\{door="rest"\} 0$/m)
})
