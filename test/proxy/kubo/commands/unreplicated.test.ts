import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UnreplicatedCommands, unreplicatedIn } from '../../../../proxy/kubo/commands/unreplicated.ts'
import { Upstream } from '../../../../proxy/kubo/http/upstream.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import { runWorker } from '../../../../src/runtime/worker.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

test('commands that pin and are not in the table are found, whatever they are called', () => {
  const option = (...Names: string[]) => ({ Names })
  const listed = {
    Name: 'ipfs',
    Subcommands: [
      { Name: 'add', Options: [option('pin')] },
      {
        Name: 'pin',
        Subcommands: [{ Name: 'add' }, { Name: 'verify' }, { Name: 'remote', Subcommands: [{ Name: 'add' }] }, { Name: 'future' }]
      },
      { Name: 'urlstore', Subcommands: [{ Name: 'add', Options: [option('trickle', 't'), option('pin')] }] },
      { Name: 'cat', Options: [option('offset', 'o')] }
    ]
  }
  assert.deepEqual(unreplicatedIn(listed), ['pin/future', 'urlstore/add'])
})

const future = { Name: 'ipfs', Subcommands: [{ Name: 'pin', Subcommands: [{ Name: 'add' }, { Name: 'future' }] }] }

test('until Kubo has listed its commands, unknown commands under pin/ count as unreplicated', async () => {
  await using kubo = await ScriptedKubo.start({ commands: says(future) })
  using upstream = new Upstream(kubo.api, null)
  const pinners = new UnreplicatedCommands({ upstream, log: openLog({ level: 'silent', name: 'test' }) })
  assert.equal(pinners.find('/api/v0/pin/anything'), 'a command under pin/')
  for (const known of ['pin/add', 'pin/add/x', 'pin/verify', 'pin/remote/ls', 'cat'])
    assert.equal(pinners.find(`/api/v0/${known}`), undefined)
  const stop = new AbortController()
  const watching = runWorker(pinners.worker, { clock: systemClock, signal: stop.signal }).catch(() => {})
  await until('the list is read', () => pinners.find('/api/v0/pin/anything') === undefined)
  assert.equal(pinners.find('/api/v0/pin/future'), 'pin/future')
  assert.equal(pinners.find('/api/v0/pin/future/argument'), 'pin/future')
  assert.equal(pinners.find('/api/v0/pin/futures'), undefined)
  assert.equal(pinners.find('/webui/pin/future'), undefined)
  stop.abort()
  await watching
})

test('what would pin on one node only is refused and counted', async () => {
  await using kubo = await ScriptedKubo.start({ commands: says(future), 'pin/future': says({ Pins: ['x'] }) })
  const counted: string[] = []
  const metrics = { countRefusedSecret: () => {}, countUnreplicated: (command: string) => counted.push(command) }
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo, {}, metrics)
  await until('the commands are learnt', () => proxy.logged.some(line => line.includes('kubo has commands that pin on one node only')))
  const { status, text } = await call(proxy, 'pin/future?arg=x&api-auth=secret')
  assert.deepEqual([status, counted], [501, ['pin/future']])
  assert.match(text, /^pin\/future would pin on one node only: .* send it to Kubo itself\n$/)
  assert.doesNotMatch(proxy.logged.join(''), /secret/)
})
