/** What a member says of a disk with the blocks and inodes of a large ext4, while real files fill it. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Informer } from '../../cluster/reports/informer.ts'
import { KuboDisk } from '../../cluster/reports/kubo-disk.ts'
import { systemClock as clock } from '../../src/runtime/clock.ts'
import { Tasks } from '../../src/runtime/lifetime.ts'
import { openLog } from '../../src/runtime/log.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { smallDisk, usedShareOf } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/reports, cluster/space, cluster/health/problems/space-problems.ts

async function open(context: TestContext, variables = {}) {
  const disk = await smallDisk(context, { mebibytes: 64, isLikeLarge: true })
  if (disk === undefined) return undefined
  const world = await KuboWorld.open({
    peers: 1,
    within: () => disk,
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '100MB' }),
    variables: { CLUSTER_DISK_METRICTTL: '1s', ...variables }
  })
  return { disk, world, [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() }
}

function add(url: string, { count, bytes, query = 'pin=false' }: { count: number; bytes: number; query?: string }): Promise<string> {
  const body = new FormData()
  for (let number = 0; number < count; number++) body.append('file', new Blob([randomBytes(bytes)]), `${number}`)
  return fetch(`${url}/api/v0/add?progress=false&${query}`, { method: 'POST', body }).then(answer => answer.text())
}

test('files of 400 bytes, 8 KiB and 1 MiB fill a disk as status says, and health warns', { timeout: 600_000 }, async context => {
  await using opened = await open(context)
  if (opened === undefined) return
  const { disk, world } = opened
  const [{ client }, node] = [world.peer(0), world.kubo(0)]
  // This one is like a peer on another machine, which has only what Kubo reports.
  await using kubo = kuboClient(node.address, { timeoutMs: 60_000 })
  await using tasks = new Tasks((_, error) => assert.ifError(error))
  const blind = {
    kubo,
    finder: { find: async () => undefined },
    sizeOf: () => assert.fail(),
    hasFiles: () => true,
    failure: () => undefined
  }
  const hidden = new KuboDisk({ ...blind, onChange() {}, tasks, clock: { monotonicMs: () => 0 } })
  const log = openLog({ level: 'silent', name: 'test' })
  const remote = new Informer({ kubo, disk: hidden, reservedBytes: () => 0, clock, log }, { intervalMs: 1_000 })
  const remoteShare = async () => {
    await remote.refresh(tasks)
    return (remote.reportSection.repoBytes ?? 0) / (remote.reportSection.totalBytes ?? 1)
  }
  const shown = async () => {
    const [{ usedBytes = 0, totalBytes = 1 } = {}] = (await client.overview()).peers
    return usedBytes / totalBytes
  }

  for (const [bytes, count] of [
    [400, 100],
    [8 << 10, 100],
    [1 << 20, 1]
  ] as const) {
    for (const goal of [0.6, 0.92]) {
      while (usedShareOf(disk) < goal) await add(node.url, { count, bytes })
      await until(`status shows ${usedShareOf(disk)} with ${bytes} bytes`, async () => Math.abs((await shown()) - usedShareOf(disk)) < 0.05)
      context.diagnostic(`${bytes} bytes: df ${usedShareOf(disk).toFixed(2)}, status ${(await shown()).toFixed(2)}`)
    }
    await until('health warns', async () => /full soon|will fill|is full/.test((await client.overview()).problems.join()))
    // A small ext4 has four times the inodes by default, so only the failed write tells the estimate that this one has not.
    if (bytes === 400) {
      while (!/no space left/.test(await add(node.url, { count: 1, bytes }).catch(String)))
        await add(node.url, { count: 5, bytes }).catch(String)
      await until('the estimate has a count', async () => (await remoteShare()) > 0.2)
      hidden.onWriteError('no space left on device')
      assert.ok((await remoteShare()) > 0.9)
    }
    for (const { error } of await Array.fromAsync(client.collectGarbage())) assert.equal(error, '')
  }
})

test('without a free inode uploads are refused, and a collection keeps an upload without a pin', { timeout: 600_000 }, async context => {
  await using opened = await open(context, { CLUSTER_FLOTILLA_AUTOGC: 'true' })
  if (opened === undefined) return
  const { disk, world } = opened
  const [{ client, proxy }, node] = [world.peer(0), world.kubo(0)]
  await client.pauseAutoGc()
  const kept = JSON.parse(await add(proxy, { count: 1, bytes: 400 })).Hash
  await add(node.url, { count: 1_500, bytes: 400 })
  await until('the peer keeps inodes for a collection', async () => (await node.call('refs/local')).text.split('\n').length > 1_510)
  await assert.rejects(async () => {
    for (let number = 0; ; number++) await writeFile(join(disk, `other ${number}`), '')
  }, /ENOSPC/)
  await until('health names the inodes', async () => /used up the inodes.*df -i/.test((await client.overview()).problems.join()))
  const upload = () => add(proxy, { count: 1, bytes: 400, query: 'pin=true' })
  await until('uploads are refused', async () => /hardly any inodes left/.test(await upload()))

  await client.resumeAutoGc()

  await until('the collection has freed the inodes', () => usedShareOf(disk) < 0.7, 60_000)
  assert.equal((await node.call(`block/stat?arg=${kept}&offline=true`)).status, 200)
  await until('uploads work again', async () => /"Hash"/.test(await upload()))
})
