import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Gate } from '../../../../proxy/kubo/access/gate.ts'
import { Upstream } from '../../../../proxy/kubo/http/upstream.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import { ScriptedKubo } from '../../../support/ipfs-proxy.ts'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

function gateOf(api: string, authorization: string | null = null, { hasOwnSecrets = false } = {}) {
  let nowMs = 0
  const upstream = new Upstream(api, authorization)
  const gate = new Gate({ upstream, hasOwnSecrets, clock: { ...systemClock, monotonicMs: () => nowMs } })
  const later = (ms: number) => {
    nowMs += ms
  }
  return { gate, later, ports: { proxy: 9095, kubo: upstream.port }, [Symbol.dispose]: () => upstream[Symbol.dispose]() }
}

test('the probe has the headers that Kubo checks, and no others of the client', async () => {
  await using kubo = await ScriptedKubo.start()
  using world = gateOf(kubo.api)
  const headers = ['Origin', 'http://localhost:9095', 'Cookie', 'secret', 'User-Agent', 'curl', 'Authorization', 'Bearer x', 'Host', 'evil']
  const { refusal, isKuboUp } = await world.gate.check('pin/rm', headers, world.ports)
  assert.ok(isKuboUp && refusal === null)
  const [judged] = kubo.judged
  assert.deepEqual(
    [judged?.origin, judged?.['user-agent'], judged?.authorization, judged?.cookie, judged?.host],
    [`http://localhost:${kubo.port}`, 'curl', 'Bearer x', undefined, 'kubo']
  )
})

test('a refusal is passed on with the message of Kubo', async () => {
  await using kubo = await ScriptedKubo.start()
  using world = gateOf(kubo.api)
  kubo.gate = { status: 403, text: '403 - Forbidden\n' }
  const { refusal } = await world.gate.check('pin/rm', ['Origin', 'http://evil.example'], world.ports)
  assert.deepEqual([refusal?.status, refusal?.body.toString()], [403, '403 - Forbidden\n'])
  assert.deepEqual(
    refusal?.headers.map(([name]) => name.toLowerCase()),
    ['content-type', 'vary']
  )
  kubo.gate = { status: 400, text: 'api version mismatch (/kubo/0.42.0/ != /kubo/0.1/)\n' }
  assert.equal((await world.gate.check('pin/rm', ['User-Agent', '/kubo/0.1/'], world.ports)).refusal?.status, 400)
})

test('a probe is cached for five seconds, for each client separately', async () => {
  await using kubo = await ScriptedKubo.start()
  using world = gateOf(kubo.api)
  const ask = (origin: string) => world.gate.check('pin/add', ['Origin', origin], world.ports)
  await Promise.all([ask('http://a'), ask('http://a')])
  await ask('http://b')
  await world.gate.check('pin/rm', ['Origin', 'http://a'], world.ports)
  assert.equal(kubo.judged.length, 3)
  world.later(4_999)
  await ask('http://a')
  assert.equal(kubo.judged.length, 3)
  world.later(2)
  await ask('http://a')
  assert.equal(kubo.judged.length, 4)
})

test('while Kubo cannot be asked, pages of others stay out, and nothing of it is remembered', async () => {
  const kubo = await ScriptedKubo.start()
  using world = gateOf(kubo.api)
  assert.ok(await world.gate.refresh(AbortSignal.timeout(5_000)))
  await kubo[Symbol.asyncDispose]()
  const ask = (...headers: string[]) => world.gate.check('pin/add', headers, world.ports)
  assert.deepEqual(await ask().then(({ refusal, isKuboUp }) => [refusal, isKuboUp]), [null, false])
  assert.equal((await ask('Origin', 'http://localhost:9095')).refusal, null)
  assert.equal((await ask('Referer', 'http://127.0.0.1:9095/webui')).refusal, null)
  for (const headers of [
    ['Origin', 'http://evil.example'],
    ['Origin', 'http://localhost:80'],
    ['Referer', 'http://evil.example/x'],
    ['Origin', 'http://localhost:9095', 'Referer', 'http://evil.example/'],
    ['User-Agent', 'Mozilla/5.0']
  ]) {
    assert.equal((await ask(...headers)).refusal?.status, 403, headers.join(' '))
  }
  assert.equal((await ask('User-Agent', 'Mozilla/5.0 Electron')).refusal, null)
})

test('a Kubo that does not answer lets nobody in if it may be one that asks for secrets', async () => {
  const kubo = await ScriptedKubo.start()
  kubo.secrets = { 'Bearer ann': ['/'] }
  using known = gateOf(kubo.api)
  using unknown = gateOf(kubo.api)
  using judged = gateOf(kubo.api, 'Bearer peer', { hasOwnSecrets: true })
  assert.ok(await known.gate.refresh(AbortSignal.timeout(5_000)))
  await kubo[Symbol.asyncDispose]()
  for (const { gate, ports } of [known, unknown]) {
    for (const headers of [[], ['Authorization', 'Bearer ann']]) {
      await assert.rejects(gate.check('pin/rm', headers, ports), /only Kubo can say what this client may do.*flotilla\.door_access/)
    }
  }
  assert.equal((await judged.gate.check('pin/rm', [], judged.ports)).refusal, null, 'the proxy has judged this client itself')
})

test('Kubo judges a client by its own secret, and by that of the peer only if the proxy has secrets for clients', async () => {
  await using kubo = await ScriptedKubo.start()
  for (const [hasOwnSecrets, shown] of [
    [false, 'Bearer client'],
    [true, 'Bearer peer']
  ] as const) {
    using world = gateOf(kubo.api, 'Bearer peer', { hasOwnSecrets })
    await world.gate.check('pin/add', ['Authorization', 'Bearer client'], world.ports)
    assert.equal(kubo.judged.at(-1)?.authorization, shown)
  }
})

test('what is remembered of clients is small, however long their headers are', async () => {
  await using kubo = await ScriptedKubo.start()
  using world = gateOf(kubo.api)
  const heap = () => {
    collectGarbage()
    return process.memoryUsage().heapUsed
  }
  const before = heap()
  for (let client = 0; client < 300; client++) {
    await world.gate.check('pin/add', ['User-Agent', `${client}${'x'.repeat(1 << 18)}`], world.ports)
  }
  const grownMiB = (heap() - before) / (1 << 20)
  assert.ok(grownMiB < 20, `300 clients with headers of 256 KiB take ${grownMiB.toFixed(0)} MiB`)
})

test('a server in front of Kubo that refuses a long header with 400 has not opened the gate', async () => {
  await using kubo = await ScriptedKubo.start()
  using world = gateOf(kubo.api)
  kubo.gate = { status: 400, text: '<h1>400 Bad Request</h1>\nRequest Header Or Cookie Too Large' }
  assert.equal((await world.gate.check('pin/rm', ['User-Agent', 'x'.repeat(9_000)], world.ports)).refusal?.status, 400)
})
