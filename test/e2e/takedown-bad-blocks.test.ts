/** Takedowns on one real Kubo that has corrupt, oversized, undecodable and denylisted blocks. */
import assert from 'node:assert/strict'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/takedown

/** On a busy machine a removal may preempt a pin, and then pauses for a minute. */
const removalMs = 150_000
let world: KuboWorld
before(async () => {
  // Online, the repair of a damaged pin would wait for the network, and a removal that preempts it pauses for a minute.
  world = await KuboWorld.open({ peers: 1, flags: ['--offline'], variables: { CLUSTER_FLOTILLA_UNPINDELAY: '1h' } })
  await world.untilStartChecked()
})
after(() => world[Symbol.asyncDispose]())

const client = () => world.peer(0).client
const node = (...links: Cid[]) => put(JSON.stringify(links.map(cid => ({ '/': cid }))), 'dag-json')
const deny = (cid: Cid) => client().deny(cid, { reason: 'complaint' })

async function put(text: string, codec = 'raw'): Promise<Cid> {
  const form = new FormData()
  form.append('file', new Blob([text]))
  return parseCid(JSON.parse((await world.kubo(0).call(`block/put?allow-big-block=true&cid-codec=${codec}`, form)).text).Key)
}

async function pinned(...links: Cid[]): Promise<Cid> {
  const { cid } = await client().pin(await node(...links))
  await Array.fromAsync(client().follow(cid, { until: 'all' }))
  return cid
}

/** The file of the block that begins with `text`. Empty if there is none. */
async function fileOf(text: string): Promise<string> {
  const folder = join(world.kubo(0).folder, 'blocks')
  for (const name of await readdir(folder, { recursive: true }))
    if (name.endsWith('.data') && (await readFile(join(folder, name), 'utf8').catch(() => '')).startsWith(text)) return join(folder, name)
  return ''
}

async function untilReport(cid: Cid, expected: string): Promise<void> {
  let report = ''
  const isReached = async () => {
    for await (const { state, peers } of client().denyRules({ cid })) report = `${state}: ${peers[0]?.detail}`
    return new RegExp(`^${expected}`).test(report)
  }
  await until(expected, isReached, removalMs).catch(() => assert.fail(`"${report}" should be "${expected}"`))
}

test('corrupt and oversized blocks are deleted, and the remainder of a damaged copy says what it lacks', async () => {
  const [leaf, file] = [await put('denied leaf'), await node(await put('chunk'), await put('big'.repeat(3 << 20)))]
  await pinned(leaf)
  const root = await pinned(file, await put('sibling'), await put('precious'))
  for (const text of ['denied leaf', 'chunk', 'sibling']) await writeFile(await fileOf(text), `${text}, corrupt`)
  for (const cid of [leaf, file]) await deny(cid)
  for (const cid of [leaf, file]) await untilReport(cid, 'removed')
  assert.deepEqual(await Promise.all(['denied leaf', 'chunk', 'big'].map(fileOf)), ['', '', ''])

  await world.kubo(0).call('repo/gc')
  assert.notEqual(await fileOf('precious'), '')
  const remainder = (await Array.fromAsync(client().trash())).find(({ metadata }) => metadata['remainder-of'] === root)
  assert.equal(remainder?.metadata['remainder-lacks'], '1')
})

test('a copy stays while a read error keeps its remainder from being saved, until the rest is given up', async () => {
  const cid = await put('first')
  const root = await pinned(cid, await put('second'))
  const file = await fileOf('second')
  await rm(file)
  await mkdir(file)
  await deny(cid)
  await untilReport(cid, `pending: .*could not be saved.*"flotilla trash empty ${root}"`)
  assert.equal((await world.kubo(0).call(`pin/ls?arg=${root}&type=recursive`)).status, 200)
  await Array.fromAsync(client().emptyTrash({ cids: [root] }))
  await untilReport(cid, 'removed')
})

test('a pin that Kubo cannot read is named by an unrelated takedown, which ends when that pin is removed', async () => {
  const root = await pinned(await put('["unrelated"]', 'dag-json'))
  await writeFile(await fileOf('["unrelated"]'), 'no JSON')
  const { cid } = await deny(await put('loose'))
  await untilReport(cid, `pending: .*cannot read the pin ${root}`)
  await client().unpin(root)
  await Array.fromAsync(client().emptyTrash({ cids: [root] }))
  await untilReport(cid, 'removed')
})

test("a block on Kubo's own denylist is reported with the way on, and goes once it is off the list", async () => {
  const kubo = world.kubo(0)
  const cid = await put('listed')
  const folder = join(kubo.folder, 'denylists')
  await kubo.stop()
  await mkdir(folder)
  await writeFile(join(folder, 'own.deny'), `/ipfs/${cid}\n`)
  await kubo.run()
  await deny(cid)
  await untilReport(cid, `pending: Kubo's own denylist has ${cid}.*restart Kubo`)
  await kubo.stop()
  await rm(folder, { recursive: true })
  await kubo.run()
  await untilReport(cid, 'removed')
  assert.equal(await fileOf('listed'), '')
})
