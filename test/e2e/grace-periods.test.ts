/** What an automatic collection keeps in a real Kubo. `test/gc-stress` draws the same calls at random, on several members. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, test } from 'node:test'
import { storingOf } from '../../proxy/kubo/leases/storing-commands.ts'
import { carHeader } from '../../src/blocks/car.ts'
import { blockCidOf, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import { sectionHead } from '../../src/blocks/sections.ts'
import type { Cid } from '../../src/types.ts'
import { blockOf } from '../support/dags.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/space, cluster/features/auto-gc, proxy/kubo/leases

const mib = 1 << 20

const world = await KuboWorld.open({
  peers: 2,
  variables: { CLUSTER_DISK_METRICTTL: '1s', CLUSTER_IPFSHTTP_PINTIMEOUT: '5s' },
  ownVariables: number => (number === 0 ? { CLUSTER_FLOTILLA_AUTOGC: 'true' } : {}),
  configure: (config, number) => {
    if (number === 0) config.Datastore = { ...config.Datastore, StorageMax: '30MiB' }
  }
})
after(() => world[Symbol.asyncDispose]())

function formOf(content: string | Uint8Array): FormData {
  const form = new FormData()
  form.append('file', new Blob([content as string]), 'file')
  return form
}

/** @returns the last CID in the answer of the first member's proxy */
async function call(path: string, content?: string | Uint8Array): Promise<Cid> {
  const body = content === undefined ? null : formOf(content)
  const response = await fetch(`${world.peer(0).proxy}/api/v0/${path}`, { method: 'POST', body })
  const text = await response.text()
  assert.equal(response.status, 200, `${path}: ${text}`)
  return text.match(/\b(Qm|baf)\w{40,}/g)?.at(-1) as Cid
}

const isWhole = async (cid: Cid) => (await world.kubo(0).call(`dag/stat?arg=${cid}&offline=true&progress=false`)).status === 200
const has = async (cid: Cid) => (await world.kubo(0).call(`block/stat?arg=${cid}&offline=true`)).status === 200
const pinsInKubo = async () => Object.keys(JSON.parse((await world.kubo(0).call('pin/ls?type=recursive')).text).Keys ?? {})

async function imported(query: string): Promise<Cid> {
  const block = blockOf(randomBytes(100))
  await call(`dag/import?${query}`, Buffer.concat([carHeader(), sectionHead(block), block.bytes]))
  return block.cid
}

/** Makes the first member short of space with a pin that is purged at once, and waits until it has freed that. */
async function collectByItself(): Promise<void> {
  const garbage = await call('add?replication=-1', randomBytes(23 * mib))
  await call(`pin/rm?arg=${garbage}`)
  await Array.fromAsync(world.peer(0).client.emptyTrash({ cids: [garbage] }))
  await until('the garbage is gone', async () => !(await has(garbage)), 120_000)
  const ready = `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/health/ready`
  await until('the collection is over', async () => (await fetch(ready)).ok)
}

test('each command of Kubo is known to store nothing, or to name what it stores', async () => {
  type Command = { Name: string; Subcommands: Command[] }
  const leaves = ({ Name, Subcommands }: Command): string[] =>
    Subcommands.length === 0 ? [Name] : Subcommands.flatMap(leaves).map(name => `${Name}/${name}`)
  const paths = leaves(JSON.parse((await world.kubo(0).call('commands')).text)).map(name => name.replace('ipfs', '/api/v0'))
  const notOfDaemon = /^\/api\/v0\/(daemon|init|update|files\/chroot|repo\/migrate)/
  const unknown = paths.filter(path => !notOfDaemon.test(path) && storingOf(path, path) === 'unknown')
  // The proxy reads the archives of an import itself.
  assert.deepEqual([unknown, paths.length > 100], [['/api/v0/dag/import'], true])
  for (const name of ['car/put', 'dag/merge', 'files/import', 'pin/import']) assert.equal(storingOf('', `/api/v0/${name}`), 'unknown')
})

test('an automatic collection frees a purged pin, and keeps what was just stored in any way', async () => {
  const folder = await call('add?pin=false&wrap-with-directory=true', randomBytes(600_000))
  const leaf = await call('add?pin=false&cid-version=1&encoding=text', randomBytes(100))
  await call('files/write?arg=/draft&create=true', randomBytes(300_000))
  const earlierMfs = await call('files/stat?arg=/')
  await call('files/rm?arg=/draft')
  const rest = `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/add?no-pin=true`
  const stored = {
    folder,
    leaf,
    earlierMfs,
    block: await call('block/put', randomBytes(100)),
    patched: await call(`object/patch/add-link?arg=${folder}&arg=leaf&arg=${leaf}`),
    withoutPins: await imported('pin-roots=false'),
    // Its header has the empty block in place of a root, which Kubo pins.
    withoutRoot: await imported(''),
    atRest: ((await (await fetch(rest, { method: 'POST', body: formOf(randomBytes(300_000)) })).json()) as { cid: Cid }).cid
  }
  // In a list that Kubo pins, the first link would fail the collection, and a link to the missing node would too unless it is raw.
  const tooShort = blockCidOf(withCodec(rawCodec, Uint8Array.of(0x12, 4, 1, 2, 3, 4)))
  const missing = blockCidOf(withCodec(0x71, Uint8Array.of(0x12, 32, ...randomBytes(32))))
  const withBadLinks = await call('dag/put', JSON.stringify([tooShort, missing].map(cid => ({ '/': cid }))))
  const pinnedBefore = await pinsInKubo()

  await collectByItself()

  for (const [way, cid] of Object.entries(stored)) assert.ok(await isWhole(cid), way)
  assert.ok(await has(withBadLinks))
  await until('the lists are unpinned', async () => (await pinsInKubo()).length === pinnedBefore.length)
  await Array.fromAsync(world.peer(0).client.collectGarbage({ which: 'local' }))
  for (const [way, cid] of Object.entries(stored)) assert.equal(await has(cid), false, way)
})

test('an upload that is linked into MFS is fetched whole from its holder, and another pin is not', async () => {
  const atSecond = `replication=1&user-allocations=${await world.idOf(1)}`
  const uploaded = await call(`add?${atSecond}`, randomBytes(mib))
  const { text } = await world.kubo(1).call('add?progress=false', formOf(randomBytes(mib)))
  const other = JSON.parse(text).Hash as Cid
  await world.peer(1).client.pin(other, { replicationMin: 1, replicationMax: 1, userAllocations: [await world.idOf(1)] })
  await until('only the holder has the upload pinned', async () => (await world.holders(uploaded)).join() === '1')
  await Array.fromAsync(world.peer(0).client.collectGarbage({ which: 'local' }))
  assert.equal(await has(uploaded), false)

  for (const cid of [uploaded, other]) await call(`files/cp?arg=/ipfs/${cid}&arg=/${cid}`)

  assert.deepEqual([await isWhole(uploaded), await isWhole(other)], [true, false])
})

test('so is a file inside an archive, also if another member has taken the archive', async () => {
  const archiveWithFile = async ({ hasRoot }: { hasRoot: boolean }) => {
    const added = await world.kubo(1).call('add?progress=false&pin=false&wrap-with-directory=true', formOf(randomBytes(mib)))
    const [file, folder] = added.text.match(/Qm\w+/g) as [Cid, Cid]
    const exported = await (await fetch(`${world.kubo(1).url}/api/v0/dag/export?arg=${folder}`, { method: 'POST' })).bytes()
    // The header is shorter than 128 bytes, so its length takes one byte.
    const sections = exported.subarray(1 + (exported[0] ?? 0))
    return { file, folder, bytes: hasRoot ? exported : Buffer.concat([carHeader(), sections]) }
  }
  const [moved, relayed] = [await archiveWithFile({ hasRoot: true }), await archiveWithFile({ hasRoot: false })]
  const atSecond = `replication=1&user-allocations=${await world.idOf(1)}`
  const rest = `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}`
  assert.match(await (await fetch(`${rest}/add?format=car&${atSecond}`, { method: 'POST', body: formOf(moved.bytes) })).text(), /"cid"/)
  await until('only the holder has the archive pinned', async () => (await world.holders(moved.folder)).join() === '1')
  await Array.fromAsync(world.peer(0).client.collectGarbage({ which: 'local' }))
  await world.kubo(0).stop()
  await call('dag/import?flotilla-wait=committed', relayed.bytes)
  await world.kubo(0).run()
  await until('the first member is ready', async () => (await fetch(`${rest}/health/ready`)).ok)

  for (const { file } of [moved, relayed]) {
    assert.equal(await has(file), false)
    await call(`files/cp?arg=/ipfs/${file}&arg=/${file}`)
    assert.ok(await isWhole(file))
  }
})

test("a node that is put with a pin gets the blocks that it links to, and a customer's is refused if no node has them", async () => {
  const nodeOf = (cid: Cid) => JSON.stringify({ link: { '/': cid } })
  const unsent = () => blockCidOf(withCodec(0x71, Uint8Array.of(0x12, 32, ...randomBytes(32))))
  const put = 'dag/put?pin=true&flotilla-wait=committed'
  for (const version of [0, 1]) {
    const { text } = await world.kubo(1).call(`add?progress=false&cid-version=${version}`, formOf(randomBytes(100)))
    const elsewhere = JSON.parse(text).Hash as Cid
    await call(put, nodeOf(elsewhere))
    assert.ok(await has(elsewhere), `version ${version}`)
  }

  const { token } = await world.peer(0).client.addToken('ann', { prefix: 'ann/' })
  const headers = { authorization: `Bearer ${token.reveal()}` }
  const refused = await fetch(`${world.peer(0).proxy}/api/v0/${put}`, { method: 'POST', headers, body: formOf(nodeOf(unsent())) })
  const [, root] =
    /(baf\w+) was not pinned, because it links to blocks that no reachable node has/.exec(await refused.text()) ?? assert.fail()
  await until('Kubo has dropped its pin', async () => !(await pinsInKubo()).includes(root as Cid))

  // Like Kubo, the cluster takes a parent before its child from the operator.
  await call(put, nodeOf(unsent()))
})
