/** The block index on real Kubos: a gateway with `pinned_only` finds the blocks of a pin at a holder that has no gateway of its own. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { cidFromBytes, otherVersionOf, parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { testCid } from '../support/cids.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/block-index

const owned = new AsyncDisposableStack()
let daemons: Daemons
let kubos: readonly [holder: TestKubo, front: TestKubo]
let holder: Daemon
let front: Daemon

async function start(number: 0 | 1): Promise<Daemon> {
  const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubos[number].address, CLUSTER_MDNSINTERVAL: '0s' }
  const daemon = await (number === 0
    ? daemons.start(0, variables)
    : daemons.start(1, { ...variables, CLUSTER_GATEWAY_PINNEDONLY: 'true' }, { gateway: `/ip4/127.0.0.1/tcp/${kubos[1].gateway}` }))
  await daemon.process.logs('ready')
  return daemon
}

/** Adds a file of 1 KiB chunks to the holder's Kubo, without a pin. */
async function add(chunks: number): Promise<{ root: Cid; below: Cid[] }> {
  const form = new FormData()
  form.append('file', new Blob([randomBytes(chunks << 10)]))
  const root = parseCid(JSON.parse((await kubos[0].call('add?pin=false&chunker=size-1024', form)).text).Hash)
  const lines = (await kubos[0].call(`refs?arg=${root}&recursive=true`)).text.trim().split('\n')
  return { root, below: lines.map(line => parseCid(JSON.parse(line).Ref)) }
}

async function pin(root: Cid): Promise<void> {
  const { id } = await holder.client.id()
  await holder.client.pin(root, { replicationMin: 1, replicationMax: 1, userAllocations: [id] })
  await until('it is pinned', async () => (await holder.client.status(root)).peers.values().some(({ status }) => status === 'pinned'))
}

/** The first status that is a decision. The gateway answers 502 to 504 while a member is slow, or its index is behind. */
function statusOf(cid: Cid | undefined): Promise<number> {
  return until(
    `the gateway decides on ${cid}`,
    async () => {
      const response = await fetch(`http://${front.gateway}/ipfs/${cid}?format=raw`)
      await response.arrayBuffer()
      return [502, 503, 504].includes(response.status) ? undefined : response.status
    },
    60_000
  )
}

const indexFolder = () => join(daemons.folderOf(0), 'data', 'block-index')
const progress = async () => (await holder.client.overview()).peers.find(({ name }) => name === 'peer-0')?.blockIndex
let old: Awaited<ReturnType<typeof add>>

before(async () => {
  const [first, second] = await Promise.all([TestKubo.start(), TestKubo.start()])
  kubos = [owned.use(first), owned.use(second)]
  daemons = owned.use(await Daemons.open({ peers: 2 }))
  holder = await start(0)
})

after(() => owned.disposeAsync())

test('a peer has no index until a member with pinned_only joins, and then indexes the pins that it has', async () => {
  old = await add(300)
  await pin(old.root)
  assert.deepEqual([existsSync(indexFolder()), await progress()], [false, undefined])
  front = await start(1)
  await settled([holder, front])
  const current = await until('the index is current', () => progress().then(found => (found?.isCurrent ? found : undefined)))
  assert.deepEqual(current, { isCurrent: true, indexed: 1, waiting: 0, blocks: old.below.length + 1 })
})

test('the blocks of a new pin are served in both versions, without a copy, and are refused only before it and after its unpin', async () => {
  const { root, below } = await add(200)
  const last = below.at(-1) ?? root
  assert.equal(await statusOf(last), 403)
  await pin(root)
  await until('the gateway has the pin', async () => (await statusOf(root)) === 200)
  assert.deepEqual(await Promise.all([last, otherVersionOf(last), below[0], testCid('foreign')].map(statusOf)), [200, 200, 200, 403])
  assert.equal((await kubos[1].call(`block/stat?arg=${last}&offline=true`)).status, 500)
  await front.client.unpin(root)
  assert.deepEqual(await Promise.all([root, last, old.below[0]].map(statusOf)), [403, 403, 200])
  await until('its rows are removed', async () => (await progress())?.blocks === old.below.length + 1)
})

test('a deleted index is built again', async () => {
  await holder.process.stop()
  await rm(indexFolder(), { recursive: true })
  holder = await start(0)
  await until('a block is served', async () => (await statusOf(old.below[7])) === 200)
})

test('a list of blocks that ends at a missing one fails, and fetches nothing', async () => {
  const { root, below } = await add(5)
  await kubos[0].call(`block/rm?arg=${below[3]}`)
  await using kubo = kuboClient(kubos[0].address, { timeoutMs: 30_000 })
  const listed: Cid[] = []
  const list = async (cid: Cid) => {
    for await (const bytes of kubo.blocks.below(cid)) listed.push(cidFromBytes(bytes))
  }
  await assert.rejects(list(root), { hasCommandFailed: true })
  assert.deepEqual(listed, below.slice(0, Math.min(3, listed.length)).map(otherVersionOf))
  await assert.rejects(list(below[3] ?? root), { hasCommandFailed: true })
})
