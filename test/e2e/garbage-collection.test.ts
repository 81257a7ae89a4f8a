/** Collections on real Kubos that are busy, or whose disk is full. `test/cluster/features/auto-gc` has the pauses. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { beginUpload } from '../support/open-upload.ts'
import { smallDisk } from '../support/small-disk.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/space, cluster/features/auto-gc, cli/commands/ipfs.ts

const mib = 1 << 20

function formOf(bytes: number): FormData {
  const form = new FormData()
  form.append('file', new Blob([randomBytes(bytes)]), 'file')
  return form
}

async function upload(world: KuboWorld, query: string, bytes = 100): Promise<Cid> {
  const response = await fetch(`${world.peer(0).proxy}/api/v0/add?progress=false&${query}`, { method: 'POST', body: formOf(bytes) })
  const text = await response.text()
  return JSON.parse(text).Hash ?? assert.fail(text)
}

const has = async (world: KuboWorld, cid: Cid) => (await world.kubo(0).call(`block/stat?arg=${cid}&offline=true`)).status === 200
const collectAtFirst = (world: KuboWorld) => collect(world.peer(0).client.collectGarbage({ which: 'local' }))
const errorsOf = (items: readonly { readonly error: string }[]) => items.flatMap(({ error }) => error || [])

test('a busy member finishes its uploads and then collects, while another member takes the new ones', async () => {
  await using world = await KuboWorld.open({ peers: 2 })
  const garbage = await upload(world, 'pin=false')
  const running = await beginUpload(`${world.peer(0).proxy}/api/v0/add?progress=false`, randomBytes(100), { peer: world.peer(0) })
  await until('Kubo has the upload', async () => (await world.kubo(0).running()).includes('add'))
  const collection = collectAtFirst(world)
  const ready = `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/health/ready`
  await until('the member turns new work away', async () => (await fetch(ready)).status === 503)

  const later = await upload(world, 'replication=1')
  assert.deepEqual([await has(world, later), await world.holders(later), await has(world, garbage)], [false, [1], true])
  const rest = `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/add?stream-channels=false`
  const headers = { authorization: `Bearer ${(await world.peer(0).client.addToken('app')).token.reveal()}` }
  const added = await fetch(`${rest}&name=report&replication=1`, { method: 'POST', headers, body: formOf(3 * mib) })
  const [{ cid }] = (await added.json()) as [{ cid: Cid }]
  const { name, createdBy } = await world.peer(0).client.allocation(cid)
  assert.deepEqual([await has(world, cid), await world.holders(cid), name, createdBy], [false, [1], 'report', 'app'])
  const refused = await fetch(`${rest}&replication=3`, { method: 'POST', body: formOf(100) })
  assert.deepEqual([refused.status, /not enough peers/.test(await refused.text())], [409, true])
  assert.equal(await has(world, garbage), true)
  const earlier = await running.end()
  assert.deepEqual(errorsOf(await collection), [])
  assert.deepEqual([await has(world, earlier), await has(world, garbage)], [true, false])
})

test('an upload whose blocks are arriving outlasts a collection of the cluster, and fails without a pin after one that Kubo starts', async () => {
  await using world = await KuboWorld.open({ peers: 2 })
  const { client, proxy } = world.peer(0)
  const countBlocks = async () => JSON.parse((await world.kubo(0).call('repo/stat')).text).NumObjects
  const begin = async (content: Buffer) => {
    const before = await countBlocks()
    const running = await beginUpload(`${proxy}/api/v0/add?progress=false&chunker=size-1024`, content, { peer: world.peer(0) })
    await until('Kubo has stored blocks of the upload', async () => (await countBlocks()) > before + 100)
    return running
  }

  const content = randomBytes(mib)
  const guarded = await begin(content)
  const collection = collectAtFirst(world)
  const ready = `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/health/ready`
  await until('the collection has begun', async () => (await fetch(ready)).status === 503)
  await sleep(1_000)
  const cid = await guarded.end()
  assert.deepEqual(errorsOf(await collection), [])
  const stored = await fetch(`${proxy}/api/v0/cat?offline=true&arg=${cid}`, { method: 'POST' })
  assert.ok(content.equals(await stored.bytes()))

  const unguarded = await begin(randomBytes(mib))
  await world.kubo(0).call('repo/gc')
  await assert.rejects(unguarded.end(), /a garbage collection that was started in Kubo itself: send it again/)
  const pinned = (await collect(client.allocations())).map(pin => pin.cid)
  assert.deepEqual(pinned, [cid])
})

test('a member with flotilla.auto_gc keeps removed pins through a restart, until they are purged or the oldest must make room', async () => {
  await using world = await KuboWorld.open({
    peers: 1,
    variables: { CLUSTER_FLOTILLA_AUTOGC: 'true' },
    configure: config => {
      config.Datastore = { ...config.Datastore, StorageMax: '20MiB' }
    }
  })
  const isWhole = async (cid: Cid) => (await world.kubo(0).call(`dag/stat?arg=${cid}&offline=true&progress=false`)).status === 200
  const [oldest, newest] = [await upload(world, '', 4 * mib), await upload(world, '', 4 * mib)]
  for (const cid of [oldest, newest]) await world.peer(0).client.unpin(cid)
  await until('Kubo has unpinned them', async () => (await world.holders(newest)).length + (await world.holders(oldest)).length === 0)
  await world.kill(0)
  await world.start(0)

  const kept = await upload(world, '', 8 * mib)
  await world.peer(0).process.logs('garbage collected')
  assert.deepEqual([await isWhole(oldest), await isWhole(newest)], [true, true])

  await upload(world, '', 2.5 * mib)
  await world.peer(0).process.logs('the content of the oldest removed pins was deleted early, to make room')
  assert.deepEqual([await has(world, oldest), await isWhole(newest)], [false, true])

  await upload(world, '', 1.5 * mib)
  await collect(world.peer(0).client.emptyTrash({ cids: [newest] }))
  await until('the purged pin is gone', async () => !(await has(world, newest)), 60_000)
  assert.equal((await world.kubo(0).call(`dag/stat?arg=${kept}&offline=true&progress=false`)).status, 200)
})

test('a Kubo collects on a disk without a free byte, and says what to do if it cannot', async t => {
  const disk = await smallDisk(t, { mebibytes: 20 })
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 1,
    within: () => disk,
    configure: config => {
      config.Datastore = { ...config.Datastore, StorageMax: '18MiB', BlockKeyCacheSize: 0, WriteThrough: true }
    }
  })
  const blocks = async () => (await world.kubo(0).call('refs/local')).text.match(/bafk\w+/g) ?? []
  const sizeOf = async (cid: string) => JSON.parse((await world.kubo(0).call(`block/stat?arg=${cid}`)).text).Size
  const spareBlock = async () => {
    for (const cid of await blocks()) if ((await sizeOf(cid)) === 256 << 10) return cid
    return undefined
  }
  const fill = async () => {
    await writeFile(join(disk, 'log'), Buffer.alloc(20 * mib), { flag: 'a' }).catch(() => {})
    assert.equal((await statfs(disk)).bavail, 0)
  }
  await until('space is set aside', spareBlock)
  const garbage = await upload(world, 'pin=false', 2 * mib)
  await fill()
  assert.deepEqual(errorsOf(await collectAtFirst(world)), [])
  assert.equal(await has(world, garbage), false)

  await world.kubo(0).call(`block/rm?arg=${await until('space is set aside again', spareBlock)}`)
  await fill()
  assert.match(errorsOf(await collectAtFirst(world)).join(), /no space left on device.* free 1 MB on that disk/)
  await rm(join(disk, 'log'))
  assert.deepEqual(errorsOf(await collectAtFirst(world)), [])
})

// Evidence for: Garbage collection keeps pinned content
test('a partial pin that has not failed keeps only its own blocks on a full member, also below the nodes of another', async () => {
  await using world = await KuboWorld.open({
    peers: 2,
    variables: { CLUSTER_DISK_METRICTTL: '1s' },
    ownVariables: number => (number === 0 ? { CLUSTER_FLOTILLA_AUTOGC: 'true' } : {}),
    configure: (config, number) => {
      if (number === 0) config.Datastore = { ...config.Datastore, StorageMax: '20MiB' }
    }
  })
  const store = async (number: number, path: string, content: string | Buffer<ArrayBuffer>): Promise<Cid> => {
    const form = new FormData()
    form.append('file', new Blob([content]))
    return /\b(Qm|baf)\w{40,}/.exec((await world.kubo(number).call(path, form)).text)?.[0] as Cid
  }
  const nodeOf = (...links: Cid[]): Promise<Cid> => store(1, 'dag/put', JSON.stringify(links.map(cid => ({ '/': cid }))))
  const needed = await store(0, 'add?pin=false&progress=false&chunker=size-10000', randomBytes(50_000))
  const absent = await store(0, 'add?only-hash=true&progress=false', randomBytes(100))
  const root = await nodeOf(await nodeOf(needed), absent)
  const { client } = world.peer(0)
  await client.pin(root, { replicationMin: 1, replicationMax: 1, userAllocations: [await world.idOf(1)] })

  const garbage = await upload(world, `replication=1&user-allocations=${await world.idOf(0)}`, 19 * mib + 100_000)
  await client.unpin(garbage)

  await until('the garbage is gone', async () => !(await has(world, garbage)), 120_000)
  await until(
    'the collection is over',
    async () => (await fetch(`http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/health/ready`)).ok
  )
  assert.equal((await world.kubo(0).call(`dag/stat?arg=${needed}&offline=true&progress=false`)).status, 200)
  assert.equal((await client.status(root)).peers.get(await world.idOf(1))?.attemptCount, 0)
})
