import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTask } from 'node:timers/promises'
import { GatewayConfigCache } from '../../../../cluster/features/gateway/gateway-config.ts'
import { NameResolver } from '../../../../cluster/features/gateway/name-resolver.ts'
import { defaultGatewayConfig, type GatewayConfig, type Resolution } from '../../../../src/api/gateway-hosts.ts'
import { aborted } from '../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import { testCid } from '../../../support/cids.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { MemoryNetwork } from '../../../support/memory-rpc.ts'
import { peerId } from '../../../support/newcomer.ts'

const log = openLog({ level: 'silent', name: 'test' })
const version = (number: number): Resolution => ({ kind: 'found', root: testCid(number), path: ['docs'] })

class ScriptedKubo {
  readonly names = new Map<string, Resolution | 'hangs'>()
  readonly asked: string[] = []
  state: 'up' | 'down' | 'frozen' = 'up'

  async resolve(name: string, { signal }: { readonly signal?: AbortSignal | undefined } = {}): Promise<Resolution> {
    this.asked.push(name)
    const result = this.state === 'frozen' ? 'hangs' : (this.names.get(name) ?? { kind: 'absent' })
    if (result === 'hangs' && signal) await aborted(signal)
    if (result === 'hangs' || this.state === 'down') throw new Error('Kubo does not answer')
    return result
  }
}

function openPeers(count: number) {
  const [network, clock, stopping] = [new MemoryNetwork(), new ManualClock(), new AbortController()]
  const ids = Array.from({ length: count }, (_, number) => peerId(number + 1))
  const [first, ...rest] = ids.map(id => {
    const [rpc, kubo] = [network.open(id), new ScriptedKubo()]
    rpc.members = ids.map(id => ({ id }))
    const others = () => ids.filter(other => other !== id)
    return { kubo, resolver: new NameResolver({ rpc, kubo, ownName: () => undefined, others, clock, log, signal: stopping.signal }) }
  })
  return { ...(first ?? assert.fail()), others: rest.map(({ kubo }) => kubo), clock, [Symbol.dispose]: () => stopping.abort() }
}

test('requests share one lookup, and see a new version of a name a second later', async () => {
  using peers = openPeers(1)
  const { resolver, kubo, clock } = peers
  kubo.names.set('site.example', version(1))
  assert.deepEqual(await Promise.all([resolver.resolve('site.example'), resolver.resolve('site.example')]), [version(1), version(1)])
  kubo.names.set('site.example', version(2))
  assert.deepEqual([await resolver.resolve('site.example'), kubo.asked.length], [version(1), 1])
  await clock.advance(1_000)
  assert.deepEqual(await resolver.resolve('site.example', { allowsOldMiss: true }), version(2))
})

test("the gateway's own name is looked up twice a minute, and only its first request waits", async () => {
  using peers = openPeers(1)
  const { resolver, kubo, clock } = peers
  for (let second = 0; second < 60; second++) {
    assert.deepEqual(await resolver.resolve('gateway.example', { allowsOldMiss: true }), { kind: 'absent' })
    kubo.names.set('gateway.example', 'hangs')
    await clock.advance(1_000)
  }
  assert.equal(kubo.asked.length, 2)
})

test('made-up names are bounded, and crowd out no site', async () => {
  using peers = openPeers(1)
  const { resolver, kubo, clock } = peers
  kubo.names.set('site.example', version(1))
  await resolver.resolve('site.example')
  for (let number = 0; number < 5_000; number++) await resolver.resolve(`${number}.absent.example`)
  kubo.asked.length = 0
  const waiting = Array.from({ length: 100 }, (_, number) => {
    kubo.names.set(`${number}.example`, 'hangs')
    return resolver.resolve(`${number}.example`)
  })
  assert.equal(kubo.asked.length, 32)
  assert.deepEqual(await waiting.at(-1), { kind: 'unknown' })
  await clock.advance(1_000)
  assert.deepEqual(await resolver.resolve('site.example'), version(1))
})

test("another member's Kubo resolves while the own one is down or frozen, and only then", async () => {
  using peers = openPeers(3)
  const { resolver, kubo, others, clock } = peers
  const [down = assert.fail(), up = assert.fail()] = others
  down.state = 'down'
  for (const name of ['a.example', 'b.example', 'c.example']) up.names.set(name, version(1))
  assert.deepEqual(await resolver.resolve('a.example'), { kind: 'absent' })
  await clock.advance(5_000)
  assert.deepEqual([...down.asked, ...up.asked], [])
  kubo.state = 'down'
  assert.deepEqual(await resolver.resolve('b.example'), version(1))
  kubo.state = 'frozen'
  const resolving = resolver.resolve('c.example')
  await clock.advance(3_000)
  assert.deepEqual(await resolving, version(1))
  kubo.state = up.state = 'down'
  assert.deepEqual(await resolver.resolve('d.example'), { kind: 'unknown' })
})

test("Kubo's hosts are read again in the background, and stay in force while it is down", async () => {
  const clock = new ManualClock()
  const trustless = { ...defaultGatewayConfig, isTrustlessOnly: true }
  let config: GatewayConfig | undefined
  const kubo = { gatewayConfig: async () => config ?? assert.fail('Kubo is down') }
  const cache = new GatewayConfigCache({ kubo, clock, log, signal: new AbortController().signal })
  const later = async () => {
    await clock.advance(10_000)
    await cache.get()
    await nextTask()
    return cache.get()
  }
  assert.equal(await cache.get(), defaultGatewayConfig)
  config = trustless
  assert.equal(await later(), trustless)
  config = undefined
  assert.equal(await later(), trustless)
})
