/** Blocks that Bitswap does not send, on real Kubos. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, test } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { blockBytesMax } from '../../cluster/tracker/overdue/oversized-blocks.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import type { Cid } from '../../src/types.ts'
import { Daemons } from '../support/daemons.ts'
import { Dags } from '../support/dags.ts'
import { TestFollower } from '../support/follower.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker/overdue, cluster/content

const owned = new AsyncDisposableStack()
const dags = new Dags()
const everywhere = { replicationMin: -1, replicationMax: -1 }
let source: TestKubo
let receiver: TestKubo
/** It sends nothing by Bitswap. */
let mute: TestKubo
/** Of the receiver's peer. */
let client: FlotillaClient
let daemons: Daemons
const proxyUrls: string[] = []

before(async () => {
  const start = async (configure?: (config: KuboConfig) => void) => owned.use(await TestKubo.start({ configure }))
  ;[source, receiver, mute] = await Promise.all([start(), start(), start(config => (config.Bitswap = { ServerEnabled: false }))])
  daemons = owned.use(await Daemons.open({ peers: 3 }))
  await join(0, source)
  client = await join(1, receiver)
})
after(() => owned.disposeAsync())

async function join(number: number, { address, gateway }: TestKubo): Promise<FlotillaClient> {
  // With this time limit no `pin/add` is repeated during a test, so a block has to wake the call that waits for it.
  const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: address, CLUSTER_IPFSHTTP_PINTIMEOUT: '2h', CLUSTER_MDNSINTERVAL: '0s' }
  const daemon = await daemons.start(
    number,
    { ...variables, CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '2s' },
    { gateway: `/ip4/127.0.0.1/tcp/${gateway}` }
  )
  await daemon.process.logs('ready')
  proxyUrls[number] = daemon.proxy
  return daemon.client
}

const clientOf = ({ address: api }: TestKubo) => owned.use(kuboClient(api, { timeoutMs: 60_000 }))
const copyOf = async (cid: Cid) => [...(await client.status(cid, { local: true })).peers.values()][0]

async function put(bytes: Uint8Array, options = ''): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([Buffer.from(bytes)]))
  const { status, text } = await source.call(`block/put?allow-big-block=true&${options}`, form)
  assert.equal(status, 200, text)
  return JSON.parse(text).Key
}

/** Stores a node with these links in the source. */
function putNode(links: readonly Cid[]): Promise<Cid> {
  return put(dags.blocks.get(dags.node(links)) as Uint8Array, 'cid-codec=dag-cbor')
}

async function untilWhole(cid: Cid, holder = receiver): Promise<void> {
  const kubo = clientOf(holder)
  await until(`${cid} is pinned`, () => kubo.hasPin({ cid, mode: 'recursive' }), 60_000)
  assert.equal(await kubo.missing({ cid, mode: 'recursive' }), null)
}

test('a Kubo that lacks an empty block is not asked for its size, its links or its bytes', async () => {
  const cid = await put(new Uint8Array(), 'cid-codec=dag-pb&mhtype=blake2b-384')
  const kubo = clientOf(receiver)
  const answers = await Promise.all([kubo.sizeOf(cid), kubo.blocks.size(cid, {}), kubo.links(cid), kubo.blocks.get(cid, { bytesMax: 1 })])
  assert.deepEqual(answers, [0, 0, [], new Uint8Array()])
  await assert.rejects(kubo.blocks.size(cid, { isOffline: true }), /could not find/)
})

test('empty blocks of each codec and hash function reach a member and a follower', async () => {
  const hashes = [
    ...['sha1', 'sha2-512', 'sha2-256&mhlen=20', 'dbl-sha2-256', 'shake-256', 'blake3', 'blake3&mhlen=64', 'blake2b-256', 'blake2s-256'],
    ...['sha3-224', 'sha3-256', 'sha3-384', 'sha3-512', 'keccak-256', 'keccak-512']
  ]
  const kinds = ['', 'format=v0', 'cid-codec=dag-pb', ...hashes.map(name => `mhtype=${name}`)]
  const root = await putNode(await Promise.all(kinds.map(kind => put(new Uint8Array(), kind))))
  const alone = await put(new Uint8Array(), 'mhtype=blake2b-512')

  for (const cid of [root, alone]) await client.pin(cid, everywhere)
  for (const cid of [root, alone]) await untilWhole(cid)

  await using follower = await TestFollower.open()
  follower.follow((await client.publish('empty')).link, '--space', '10MB')
  for (const cid of [root, alone]) await untilWhole(cid, follower.kubo)
})

test('a pin with a block above the limit fails with that reason, and the other stalled pins do not', async () => {
  const [below, alone] = [await put(randomBytes(blockBytesMax + 1)), await put(randomBytes(12 << 20))]
  const root = await putNode([await put(randomBytes(10)), await putNode([below])])
  const incomplete = await putNode([dags.leaf()])
  const largest = await put(randomBytes(blockBytesMax))

  for (const cid of [incomplete, root, alone, largest]) await client.pin(cid, everywhere)

  const errorOf = async (cid: Cid) => {
    await until('the pin fails', async () => (await copyOf(cid))?.status === 'pin_error', 60_000)
    return (await copyOf(cid))?.error ?? ''
  }
  assert.match(await errorOf(root), new RegExp(`^block ${below} has 8000001 bytes, and only blocks of up to 8 MB can be copied`))
  assert.match(await errorOf(alone), new RegExp(`^block ${alone} has 12582912 bytes`))
  await untilWhole(largest)
  assert.equal((await copyOf(incomplete))?.status, 'pinning')
  for (const cid of [incomplete, root, alone]) await client.unpin(cid)
})

test('a tree comes from a member whose Bitswap sends nothing', async () => {
  // It joins only now, because a follower gets a published list from the Kubo of the leader.
  await join(2, mute)
  const root = dags.tree(7, 2)
  await clientOf(mute).batches.write([...dags.below(root)], { purpose: 'restore' })
  await client.pin(root, everywhere)
  await untilWhole(root)
})

test('a read gets its blocks from a member whose Bitswap sends nothing, also while pins come and go', async () => {
  // While Bitswap brings those pins, each of these 13 blocks may wait up to three seconds for it.
  const root = dags.tree(3, 2)
  await clientOf(mute).batches.write([...dags.below(root)], { purpose: 'restore' })
  const expected = await fetch(`${mute.url}/api/v0/dag/export?arg=${root}`, { method: 'POST' }).then(answer => answer.bytes())
  let hasEnded = false

  const reading = fetch(`${proxyUrls[1]}/api/v0/dag/export?arg=${root}&timeout=60s`, { method: 'POST' })
    .then(answer => answer.bytes())
    .finally(() => (hasEnded = true))
  while (!hasEnded) {
    const cid = await put(randomBytes(10))
    await client.pin(cid, everywhere)
    await untilWhole(cid)
  }

  assert.deepEqual(await reading, expected)
})

test('big blocks in both versions arrive while the Kubo of a third member is frozen', async () => {
  const root = await putNode([await put(randomBytes(5e6)), await put(encode({ Data: randomBytes(5e6), Links: [] }), 'format=v0')])
  mute.freeze()
  await client.pin(root, everywhere)
  await untilWhole(root)
  mute.thaw()
  await untilWhole(root, mute)
})
