/** The space of a member whose blocks are on another disk than `$IPFS_PATH`, or whose Kubo counts them wrongly. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import type { TestKubo } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { untilEnded, untilProblem } from '../support/remedies.ts'
import { smallDisk, usedShareOf } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/reports, cluster/space/free-space.ts, cluster/health/problems/space-problems.ts

const timeout = 300_000

function open(): Promise<KuboWorld> {
  return KuboWorld.open({
    peers: 1,
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '200MB' }),
    variables: { CLUSTER_DISK_METRICTTL: '1s' }
  })
}

function add(url: string, mebibytes: number, query = 'pin=false'): Promise<string> {
  const body = new FormData()
  body.append('file', new Blob([randomBytes(mebibytes << 20)]))
  return fetch(`${url}/api/v0/add?progress=false&${query}`, { method: 'POST', body }).then(answer => answer.text(), String)
}

/** Moves the blocks of a stopped Kubo. @returns their new folder */
async function moveBlocks({ folder }: TestKubo, disk: string): Promise<string> {
  await cp(join(folder, 'blocks'), join(disk, 'blocks'), { recursive: true })
  await rm(join(folder, 'blocks'), { recursive: true })
  return join(disk, 'blocks')
}

const ways = {
  'a link': ({ folder }: TestKubo, blocks: string) => symlink(blocks, join(folder, 'blocks')),
  async 'an absolute path'({ folder }: TestKubo, blocks: string) {
    for (const file of [join(folder, 'config'), join(folder, 'datastore_spec')])
      await writeFile(file, (await readFile(file, 'utf8')).replace(/("path": ?)"blocks"/, `$1"${blocks}"`))
  }
}

for (const [way, point] of Object.entries(ways))
  test(`blocks that ${way} puts on another disk are limited by that disk`, { timeout }, async context => {
    const disk = await smallDisk(context, { mebibytes: 64 })
    if (disk === undefined) return
    await using world = await open()
    const [{ client, proxy }, kubo] = [world.peer(0), world.kubo(0)]
    await kubo.stop()
    await point(kubo, await moveBlocks(kubo, disk))
    await kubo.run()

    while (usedShareOf(disk) < 0.8) await add(kubo.url, 1)
    const { problems } = await until('status shows 80 %', async () => {
      const overview = await client.overview()
      const [{ usedBytes = 0, totalBytes = 1 } = {}] = overview.peers
      return usedBytes / totalBytes > 0.78 ? overview : undefined
    })
    assert.deepEqual(problems, [])
    while (usedShareOf(disk) < 0.92) await add(kubo.url, 1)
    assert.match((await untilProblem(client, 'kubo-nearly-full')).text, /[5-8] % of its space on the disk are free/)
    while (usedShareOf(disk) < 0.975) await add(kubo.url, 1)
    await untilProblem(client, 'kubo-full')
    assert.match(await add(proxy, 1, 'pin=true'), /the disk of this peer's Kubo has only/)

    for (const { error } of await Array.fromAsync(client.collectGarbage())) assert.equal(error, '')
    await untilEnded(client, 'kubo-full')
    await until('uploads work again', async () => /"Hash"/.test(await add(proxy, 1, 'pin=true')))
  })

test('a failed upload shows that blocks which the peer cannot see have filled their disk', { timeout }, async context => {
  const disk = await smallDisk(context, { mebibytes: 16 })
  if (disk === undefined) return
  await using world = await open()
  const [{ client, proxy }, kubo] = [world.peer(0), world.kubo(0)]
  await kubo.stop()
  await ways['a link'](kubo, await moveBlocks(kubo, disk))
  await kubo.run()
  await hideFolders(kubo)

  while (usedShareOf(disk) < 0.9) await add(kubo.url, 1)
  await until('the peer has not found the disk', async () => ((await client.overview()).peers[0]?.totalBytes ?? 0) === 200e6)
  assert.match(await add(proxy, 3, 'pin=true'), /no space left on device/)
  assert.match((await untilProblem(client, 'kubo-nearly-full')).text, /a write failed for lack of space/)
  await Array.fromAsync(client.collectGarbage())
  await untilEnded(client, 'kubo-nearly-full')
})

test('a wrong count of Kubo is corrected by its files, or else by the advice of health', { timeout }, async () => {
  await using world = await open()
  const [{ client }, kubo] = [world.peer(0), world.kubo(0)]
  const cache = join(kubo.folder, 'blocks', 'diskUsage.cache')
  const untilTrueSize = () =>
    until(
      'status shows the size of the files',
      async () => Math.abs(((await client.overview()).peers[0]?.usedBytes ?? 0) - 10.5e6) < 1e6,
      90_000
    )
  await add(kubo.url, 10)
  await untilTrueSize()
  await world.kill(0)
  await kubo.stop()
  await writeFile(cache, JSON.stringify({ diskUsage: 250e6, accuracy: 'initial-exact' }))
  await kubo.run()
  await hideFolders(kubo)
  await world.start(0)

  const { help } = await untilProblem(client, 'kubo-full')
  assert.match(help.at(-1)?.text ?? '', /stop it, delete blocks\/diskUsage.cache, and start it again/)
  await writeFile(join(kubo.folder, 'api'), kubo.address)
  await untilTrueSize()
  const [size] = await Array.fromAsync(client.repositories({ sizeOnly: true }))
  assert.ok(size !== undefined && size.repoBytes < 12e6, 'a balance plans with this figure')

  await kubo.stop()
  await rm(cache)
  await kubo.run()
  assert.ok(JSON.parse((await kubo.call('repo/stat?size-only=true')).text).RepoSize < 12e6)
  await add(kubo.url, 10)
  await until('the correction has ended', async () => ((await client.overview()).peers[0]?.usedBytes ?? 0) > 20e6, 90_000)
})

/** The tests run as root, which may enter any folder. Without this file the peer does not take the folders for those of its Kubo. */
function hideFolders({ folder }: TestKubo): Promise<void> {
  return rm(join(folder, 'api'))
}
