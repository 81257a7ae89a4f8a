/** Pins that take long, on real Kubos. The source is reached through a slow relay, and the tests count bytes. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { StatsFs } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid } from '../../src/types.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { Relay } from '../support/relay.ts'
import { settled } from '../support/settled.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker

const mib = 1 << 20
/** Gives a Kubo a reserve of 40 MiB. */
const configure = (config: KuboConfig) => (config.Datastore = { ...config.Datastore, StorageMax: '4000MiB' })

function formOf(...files: Buffer[]): FormData {
  const form = new FormData()
  for (const [at, bytes] of files.entries()) form.append('file', new Blob([Buffer.from(bytes)]), `file-${at}`)
  return form
}

/** Adds a folder. */
async function add(kubo: TestKubo, files: Buffer[], options = ''): Promise<Cid> {
  const { text } = await kubo.call(`add?pin=false&wrap-with-directory=true&progress=false&${options}`, formOf(...files))
  return JSON.parse(text.trim().split('\n').at(-1) ?? '').Hash
}

async function slowSource(owned: AsyncDisposableStack, world: KuboWorld, bytesPerSecond: number): Promise<TestKubo> {
  const address = `/ip4/127.0.0.1/tcp/${await owned.use(new Relay()).open(() => source.swarm, { bytesPerSecond })}`
  const source = owned.use(await TestKubo.start({ configure: config => (config.Addresses = { ...config.Addresses, Announce: [address] }) }))
  for (const kubo of world.kubos) await kubo.call(`swarm/connect?arg=${address}/p2p/${source.id}`)
  return source
}

const storedMib = async (kubo: TestKubo) => JSON.parse((await kubo.call('repo/stat?size-only=true')).text).RepoSize / mib
const collect = async (world: KuboWorld) =>
  (await Array.fromAsync(world.peer(0).client.collectGarbage())).flatMap(({ error }) => error || [])
const leavesOf = async (kubo: TestKubo, cid: Cid) => (await kubo.call(`refs?arg=${cid}&recursive=true`)).text.match(/(Qm|baf)\w+/g) ?? []

async function assertWhole(world: KuboWorld, number: number, cid: Cid) {
  await until('the copy exists', async () => (await world.holders(cid)).includes(number), 120_000)
  await using kubo = kuboClient(world.kubo(number).address, { timeoutMs: 60_000 })
  assert.equal(await kubo.missing({ cid, mode: 'recursive' }), null)
}

// Evidence for: Garbage collection keeps pinned content
test('a collection skips a member that has a part of a pin, also after a restart, or that is taking an upload', async () => {
  await using world = await KuboWorld.open({ peers: 1 })
  const kubo = world.kubo(0)
  const cid = await add(world.source, [randomBytes(6 * mib)])
  await world.source.call(`block/rm?arg=${(await leavesOf(world.source, cid)).at(-1)}`)
  await world.peer(0).client.pin(cid)
  await until('most has come', async () => ((await world.copy(0, cid, 'peer-0'))?.progress?.bytes ?? 0) > 5 * mib)
  await world.source.kill()
  assert.match(String(await collect(world)), new RegExp(`^nothing was collected: .*${cid}`))
  await world.kill(0)
  await world.start(0)
  assert.match(String(await collect(world)), new RegExp(cid))
  assert.ok((await storedMib(kubo)) > 5)

  await world.peer(0).client.cancel(cid)
  const upload = request(`${kubo.url}/api/v0/add`, { method: 'POST', headers: { 'content-type': 'multipart/form-data; boundary=edge' } })
  const answer = once(upload, 'response').then(([response]) => text(response))
  upload.write('--edge\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\nslow')
  await until('Kubo has the call', async () => (await kubo.running()).includes('add'))
  assert.match(String(await collect(world)), /its Kubo is running "add"/)
  upload.end('\r\n--edge--\r\n')
  await answer
  assert.deepEqual(await collect(world), [])
  assert.ok((await storedMib(kubo)) < 1)
})

test('a stalled fetch gives way to a collection that Kubo has started', async () => {
  await using world = await KuboWorld.open({ peers: 1, variables: { CLUSTER_IPFSHTTP_PINTIMEOUT: '2h' } })
  const cid = await add(world.source, [randomBytes(mib)])
  await world.source.call(`block/rm?arg=${(await leavesOf(world.source, cid)).at(-1)}`)
  await world.peer(0).client.pin(cid)
  await until('the fetch has the lock', async () => (await world.copy(0, cid, 'peer-0'))?.progress?.nodes)
  const collection = await fetch(`${world.kubo(0).url}/api/v0/repo/gc`, { method: 'POST', signal: AbortSignal.timeout(90_000) })
  assert.match(await collection.text(), /Key/)
})

test('a new version is made from the old copy unless Kubo has lost that, and is removed like any pin', async () => {
  await using world = await KuboWorld.open({ peers: 1 })
  const { client } = world.peer(0)
  const content = randomBytes(12 * mib)
  const version = (number: number) => add(world.source, [content.fill(number, 0, 100), Buffer.from(`version ${number}`)])
  const [first, second, third] = [await version(1), await version(2), await version(3)]
  const nodesOf = async (cid: Cid) => (await Array.fromAsync(client.follow(cid))).at(-1)?.nodes
  await client.pin(first, { name: 'one' })
  assert.equal(await nodesOf(first), 51)
  await client.pin(second, { pinUpdate: first, name: 'two' })
  assert.equal(await nodesOf(second), 4)
  await assertWhole(world, 0, second)
  await client.unpin(second)
  await until('Kubo has removed it', async () => (await world.holders(second)).length === 0)

  const lost = (await leavesOf(world.source, first))[20]
  await world.source.call(`block/rm?arg=${lost}`)
  await world.kubo(0).call(`pin/rm?arg=${first}`)
  await world.kubo(0).call(`block/rm?arg=${lost}`)
  await client.pin(third, { pinUpdate: first })
  await until('it waits for that block', async () => (await world.copy(0, third, 'peer-0'))?.progress?.nodes === 50)
  assert.deepEqual(await world.holders(third), [])
})

test('a small disk ends with whole pins, takes what shares their blocks, and stops uploads at its reserve', async t => {
  const disk = await smallDisk(t, { mebibytes: 100 })
  if (disk === undefined) return
  await using owned = new AsyncDisposableStack()
  const world = owned.use(await KuboWorld.open({ peers: 1, configure, within: number => (number === 0 ? disk : undefined) }))
  const { client, proxy, rest } = world.peer(0)
  const source = await slowSource(owned, world, 3 * mib)
  const files = Array.from({ length: 5 }, () => randomBytes(21 * mib))
  const cids = await Promise.all(files.map(file => add(source, [file])))
  await Promise.all(cids.map(cid => client.pin(cid)))
  const statuses = () => Promise.all(cids.map(async cid => (await world.copy(0, cid, 'peer-0'))?.status))
  await until('two are whole', async () => (await statuses()).filter(status => status === 'pinned').length === 2, 90_000)
  const whole = (await statuses()).indexOf('pinned')
  for (const cid of cids.toSpliced(whole, 1)) await client.unpin(cid)
  await until('the others are gone', async () => (await collect(world)).length === 0 && (await storedMib(world.kubo(0))) < 25)
  await until('the peer has seen the free space', async () => ((await client.overview()).peers[0]?.freeBytes ?? 0) > 70 * mib)

  const snapshots = await add(source, [...Array(4).fill(files[whole]), randomBytes(8 * mib)])
  await client.pin(snapshots)
  await Array.fromAsync(client.follow(snapshots))
  await assertWhole(world, 0, snapshots)

  await world.startKubo(1)
  await world.start(1)
  await settled(world.daemons)
  for (const url of [`${proxy}/api/v0/add?progress=false`, `http://127.0.0.1:${rest.split('/').at(-1)}/add`]) {
    assert.match(await endlessUpload(url), /has only .* left: send the upload to peer-1/)
    const { bavail, bsize }: StatsFs = await statfs(disk)
    assert.ok(bavail * bsize > 10 * mib)
    await until('its blocks are gone', async () => (await collect(world)).length === 0)
  }
})

test('a pin that would fit only into the reserves does not go from member to member', async t => {
  const disks = [await smallDisk(t, { mebibytes: 50 }), await smallDisk(t, { mebibytes: 50 })]
  if (disks.includes(undefined)) return
  await using owned = new AsyncDisposableStack()
  const world = owned.use(await KuboWorld.open({ peers: 2, configure, within: number => disks[number] }))
  const { client } = world.peer(0)
  const cid = await add(await slowSource(owned, world, mib / 4), [randomBytes(25 * mib)])
  const { allocations } = await client.pin(cid, { replicationMin: 1, replicationMax: 1 })
  await until(
    'it is refused',
    async () => {
      assert.deepEqual((await client.allocation(cid)).allocations, allocations)
      return (await client.status(cid)).peers.values().some(({ error }) => /this pin needs/.test(error))
    },
    90_000
  )
  assert.doesNotMatch(world.daemons.map(({ process }) => process.output).join(), /goes to another peer/)
})

async function endlessUpload(url: string): Promise<string> {
  const call = request(url, { method: 'POST', headers: { 'content-type': 'multipart/form-data; boundary=edge' }, agent: false })
  let answer: Promise<string> | undefined
  call.on('response', response => (answer = text(response))).on('error', error => (answer ??= Promise.reject(error)))
  call.write('--edge\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\n')
  for (; answer === undefined; await sleep(50)) if (!call.writableNeedDrain) call.write(randomBytes(mib))
  return answer.finally(() => call.destroy())
}

test('an upload that waits long for its copies gets heartbeats, and its failure says that it need not be sent again', async () => {
  await using owned = new AsyncDisposableStack()
  // The interval of the heartbeats follows from this timeout. The second peer needs the usual one for its fetch.
  const ownVariables = (number: number) => (number === 0 ? { CLUSTER_IPFSHTTP_PINTIMEOUT: '1s' } : {})
  const world = owned.use(await KuboWorld.open({ peers: 2, ownVariables }))
  // A collection behind an open upload keeps the second Kubo from pinning.
  const open = request(`${world.kubo(1).url}/api/v0/add`, {
    method: 'POST',
    headers: { 'content-type': 'multipart/form-data; boundary=edge' }
  })
  open.on('error', () => {}).write('--edge\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\nslow')
  await until('Kubo has the upload', async () => (await world.kubo(1).running()).includes('add'))
  const collection = world.kubo(1).call('repo/gc')
  await using kubo = kuboClient(world.kubo(1).address, { timeoutMs: 60_000 })
  await until('its pins are blocked', () => kubo.pinLock.isBlocked())
  const upload = (query: string) =>
    fetch(`${world.peer(0).proxy}/api/v0/add?flotilla-wait=all&${query}`, { method: 'POST', body: formOf(randomBytes(9)) })

  const [waiting, failing] = await Promise.all([upload('progress=false'), upload('timeout=5s&encoding=text&progress=false')])
  assert.match(await failing.text(), /^context deadline exceeded. Qm\w+ is stored, and need not be sent again/)
  open.end('\r\n--edge--\r\n')
  await collection
  assert.match(await waiting.text(), /^ +{"Name":"file-0","Hash":"Qm\w+".*}\n *$/)
})
