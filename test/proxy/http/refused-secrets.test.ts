/** Wrong passwords and tokens, at both servers that have some: counted, slowed down, logged once a minute. Who has the right one does not notice. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics } from '../../../proxy/metrics/metrics.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../support/ipfs-proxy.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { openTestServer } from '../../support/rest.ts'

const basic = (text: string) => ({ Authorization: `Basic ${Buffer.from(text).toString('base64')}` })

async function timed(ask: () => Promise<{ readonly status: number }>): Promise<readonly [status: number, ms: number]> {
  const startMs = performance.now()
  const { status } = await ask()
  return [status, performance.now() - startMs]
}

test('a wrong password is answered a second later, counted, and logged once; others are served meanwhile', async () => {
  const cluster = new MemoryCluster()
  const metrics = new Metrics({ api: cluster })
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
    const guesses = Array.from({ length: 20 }, () => timed(() => ask(false)))
    assert.equal((await timed(() => ask(true)))[0], 200)
    for (const [answered, ms] of await Promise.all(guesses)) {
      assert.equal(answered, status)
      assert.ok(ms > 900, `a guess was answered after ${ms} ms`)
    }
  }
  const text = await metrics.text()
  for (const name of ['rest', 'kubo']) assert.match(text, new RegExp(`^flotilla_refused_secrets_total\\{door="${name}"\\} 20$`, 'm'))
  for (const { logged } of [rest, proxy]) {
    assert.equal(logged.filter(line => line.includes('a wrong password or token was shown')).length, 1)
    assert.ok(!/guess-1|hunter2/.test(logged.join('')))
  }
})

test('no more than a hundred refusals wait at a time: the others leave at once, and hold nothing', async () => {
  await using rest = await openTestServer(new MemoryCluster(), { basicAuth: { ann: 'hunter2' } })
  const guesses = await Promise.all(Array.from({ length: 130 }, () => timed(() => fetch(`${rest.url}/id`, { headers: basic('ann:x') }))))
  assert.ok(guesses.every(([status]) => status === 401))
  assert.equal(guesses.filter(([, ms]) => ms > 950).length >= 100, true)
  assert.ok(rest.logged.length > 0)
})

test('who shows no password is asked for one at once, and not counted', async () => {
  const metrics = new Metrics({ api: new MemoryCluster() })
  await using rest = await openTestServer(new MemoryCluster(), { basicAuth: { ann: 'hunter2' }, metrics })
  for (let count = 0; count < 5; count++) assert.equal((await fetch(`${rest.url}/id`)).status, 401)
  assert.match(await metrics.text(), /^flotilla_refused_secrets_total\{door="rest"\} 0$/m)
})
