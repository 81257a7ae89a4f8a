/** Kubos that nothing else brings together: no DHT, no mDNS, no bootstrap nodes. */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { Daemons } from '../support/daemons.ts'
import { TestKubo } from '../support/kubo.ts'
import { timed } from '../support/long-run.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/kubo

/** Content that no other Kubo has yet. */
async function add(kubo: TestKubo): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([randomUUID()]))
  const { text } = await kubo.call('add?pin=false&cid-version=1', form)
  return parseCid((JSON.parse(text) as { Hash: string }).Hash)
}

test('all copies arrive, and Kubos that lost each other are connected again', async () => {
  await using stack = new AsyncDisposableStack()
  const kubos = [stack.use(await TestKubo.start()), stack.use(await TestKubo.start())] as const
  const [first, second] = kubos
  const daemons = stack.use(await Daemons.open({ peers: 2 }))
  const started = await Promise.all(kubos.map((kubo, number) => daemons.start(number, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address })))
  for (const daemon of started) await daemon.process.logs('ready')
  const [{ client }] = started as [(typeof started)[0]]
  await settled(started)

  const arrive = async () => {
    const cids = await Promise.all(Array.from({ length: 5 }, () => add(first)))
    await Promise.all(cids.map(cid => client.pin(cid)))
    const has = async (cid: Cid) => (await second.call(`pin/ls?arg=${cid}&type=recursive`)).status === 200
    await until('all copies', async () => (await Promise.all(cids.map(has))).every(Boolean))
  }
  const isConnected = async () => (await second.call('swarm/peers')).text.includes(first.id)
  await arrive()
  assert.deepEqual((await client.overview()).problems, [])

  // A peer may connect them again before the next call, so only this answer proves the disconnection.
  assert.match((await second.call(`swarm/disconnect?arg=/p2p/${first.id}`)).text, /disconnect \w+ success/)
  await timed('reconnecting', 15_000, () => until('they are connected again', isConnected))

  await second.kill()
  await second.run()
  await timed('connecting the new process', 15_000, () => until('the new process is connected', isConnected))
  await arrive()
})
