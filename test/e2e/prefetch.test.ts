/** Prefetching on real Kubos: it gets the blocks there, and whatever happens to the source, `pin/add` has the last word. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Kubo } from '../../cluster/kubo/kubo.ts'
import type { Block } from '../../src/blocks/types.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import type { Cid } from '../../src/types.ts'
import { Daemons } from '../support/daemons.ts'
import { Dags } from '../support/dags.ts'
import { TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker/prefetch

const owned = new AsyncDisposableStack()
const dags = new Dags()
const everywhere = { replicationMin: -1, replicationMax: -1 }
let source: TestKubo
let receiver: TestKubo
let ofSource: Kubo
let ofReceiver: Kubo
let client: FlotillaClient

before(async () => {
  ;[source, receiver] = await Promise.all([TestKubo.start().then(kubo => owned.use(kubo)), TestKubo.start().then(kubo => owned.use(kubo))])
  const clientOf = ({ address: api }: TestKubo) => owned.use(kuboClient(api, { timeoutMs: 60_000 }))
  ofSource = clientOf(source)
  ofReceiver = clientOf(receiver)
  const daemons = owned.use(await Daemons.open({ peers: 2 }))
  const peers = []
  for (const [number, { address }] of [source, receiver].entries()) {
    const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: address, CLUSTER_IPFSHTTP_PINTIMEOUT: '3s', CLUSTER_MDNSINTERVAL: '0s' }
    const daemon = await daemons.start(number, variables)
    await daemon.process.logs('ready')
    peers.push(daemon)
    client = daemon.client
  }
  await settled(peers)
  await connect()
})
after(() => owned.disposeAsync())

const connect = () => receiver.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${source.swarm}/p2p/${source.id}`)
const upload = (blocks: Iterable<Block>) => ofSource.batches.write([...blocks], { purpose: 'restore' })
const blocksByBitswap = async (): Promise<number> => JSON.parse((await receiver.call('bitswap/stat')).text).BlocksReceived
const copyOf = async (cid: Cid) => [...(await client.status(cid, { local: true })).peers.values()][0]

async function untilWhole(cid: Cid): Promise<void> {
  await until('the receiver has pinned it', async () => (await copyOf(cid))?.status === 'pinned', 120_000)
  assert.equal(await ofReceiver.missing({ cid, mode: 'recursive' }), null)
}

async function untilFailed(cid: Cid): Promise<void> {
  const error = await until('the pin fails', async () => (await copyOf(cid))?.error, 120_000)
  assert.match(error, /^no block arrived for 3 s/)
  assert.equal(await ofReceiver.hasPin({ cid, mode: 'recursive' }), false)
}

test('a round of Bitswap fetches the blocks of its list, and none below them', async () => {
  const leaf = dags.leaf(5_000)
  const nodes = [dags.node([leaf]), dags.node([leaf])]
  await upload(nodes.flatMap(node => [...dags.below(node)]))

  await ofReceiver.batches.fetch(nodes, { purpose: 'fetch' })

  assert.deepEqual(await Promise.all([...nodes, leaf].map(cid => ofReceiver.localBlocks.has(cid))), [true, true, false])
  assert.equal(Math.round((await ofReceiver.batches.sizeOf(nodes, {})) / 1_000), 0)
  assert.equal(Math.round((await ofSource.batches.sizeOf([leaf], {})) / 1_000), 5)
})

test('a chain comes from the other member as a stream, and ends whole although a garbage collection begins meanwhile', async () => {
  const head = dags.chain(2_000)
  await upload(dags.below(head))
  const before = await blocksByBitswap()

  await client.pin(head, everywhere)
  await until('the fetch has begun', () => ofReceiver.localBlocks.has(head))
  await receiver.call('repo/gc')

  await untilWhole(head)
  const blocks = (await blocksByBitswap()) - before
  assert.ok(blocks < 1_500, `${blocks} blocks came by Bitswap`)
  assert.equal((await copyOf(head))?.progress?.nodes, 2_001)
})

test('a pin fails with the true reason while its source lacks a block, hangs or is dead, and ends whole when the source is back', async () => {
  const tail = dags.chain(300)
  const head = dags.chain(300, tail)
  await upload(dags.below(head).filter(({ cid }) => cid !== tail))
  await client.pin(head, everywhere)
  await untilFailed(head)

  source.freeze()
  await client.recover(head, { local: true })
  await untilFailed(head)

  await source.kill()
  await client.recover(head, { local: true })
  await untilFailed(head)

  await source.run()
  await upload(dags.below(tail).take(1))
  await connect()
  await client.recover(head, { local: true })
  await untilWhole(head)
})
