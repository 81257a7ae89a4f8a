import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { DownloadSlots } from '../../../../proxy/kubo/http/download-slots.ts'
import { clusterOf, openTestIpfsProxy, ScriptedKubo } from '../../../support/ipfs-proxy.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

test('sixteen downloads start at once, clients take turns, and one that leaves takes no slot', async t => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const slots = new DownloadSlots()
  const started: string[] = []
  const permits: Awaited<ReturnType<DownloadSlots['take']>>[] = []
  const take = (client: string, { signal } = new AbortController()) =>
    void slots.take(client, { signal }).then(permit => permit && started.push(client) && permits.push(permit))
  const leaving = new AbortController()
  for (let number = 0; number < 20; number++) take('a')
  take('gone', leaving)
  take('b')
  leaving.abort()
  await nextTurn()
  assert.equal(started.length, 16)
  permits[0]?.onBackpressure?.()
  permits[0]?.[Symbol.dispose]()
  permits[1]?.[Symbol.dispose]()
  await nextTurn()
  assert.deepEqual(started.slice(16), ['a', 'b'])
  t.mock.timers.tick(2_000)
  await nextTurn()
  assert.equal(started.length, 21)
})

test('a download at the proxy waits for a slot, and gives it up when its client stalls', async t => {
  const slot = { onBackpressure: t.mock.fn(), [Symbol.dispose]: t.mock.fn() }
  t.mock.method(DownloadSlots.prototype, 'take', async () => slot)
  await using kubo = await ScriptedKubo.start({ cat: (_, response) => void response.end(Buffer.alloc(64 << 20)) })
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo, {}, undefined, { ...clusterOf(), hasCopies: async () => true })
  const client = connect(proxy.port, '127.0.0.1').pause()
  client.write('POST /api/v0/cat?arg=x HTTP/1.1\r\nHost: localhost\r\n\r\n')
  await until('the download has stalled', () => slot.onBackpressure.mock.callCount() > 0)
  client.destroy()
  await until('it has ended', () => slot[Symbol.dispose].mock.callCount() === 1)
})
