/** Reads at a member that holds nothing, and whose Kubo has a small disk and a denylist. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { mkdir, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { blockCid } from '../../../src/blocks/cids.ts'
import { parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { call } from '../../support/ipfs-proxy.ts'
import { kuboProgram, type TestKubo } from '../../support/kubo.ts'
import { kuboClient } from '../../support/kubo-client.ts'
import { KuboWorld } from '../../support/kubo-world.ts'
import { place } from '../../support/placed.ts'
import { settled } from '../../support/settled.ts'
import { smallDisk } from '../../support/small-disk.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/kubo, cluster/content

const mebibyte = 2 ** 20

/** Adds the files in a folder, without a pin. */
async function addFolder(kubo: TestKubo, files: Readonly<Record<string, string | Buffer<ArrayBuffer>>>): Promise<Cid> {
  const form = new FormData()
  for (const [name, content] of Object.entries(files)) form.append('file', new Blob([content]), name)
  const { text } = await kubo.call('add?pin=false&wrap-with-directory=true&progress=false', form)
  return parseCid(JSON.parse(text.trim().split('\n').at(-1) ?? '').Hash)
}

test('reads at a member with a small disk', { timeout: 300_000 }, async context => {
  const disk = await smallDisk(context, { mebibytes: 40 })
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 3,
    hasGateways: true,
    within: number => (number === 0 ? disk : undefined),
    // The reserve is a hundredth of the limit, and leaves time to stop a read also on a busy machine.
    configure: (config, number) => number === 0 && Object.assign(config.Datastore ?? {}, { StorageMax: '2GB' })
  })
  const kubo = world.kubo(0)
  const port = Number(world.peer(0).rest.split('/').at(-1)) + 1
  const proxy = { url: `http://127.0.0.1:${port}` }
  const post = (path: string) => fetch(`${proxy.url}/api/v0/${path}`, { method: 'POST' })
  const atGateway = (number: number, path: string) => fetch(`http://${world.peer(number).gateway}/ipfs/${path}`)
  const cidOf = async (name: string) => JSON.parse((await world.source.call(`block/stat?arg=${pin}/${name}`)).text).Key
  const freeBytes = () => statfs(disk).then(({ bavail, bsize }) => bavail * bsize)
  const restart = async (stopped: TestKubo) => {
    await stopped.run()
    await stopped.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${world.source.swarm}/p2p/${world.source.id}`)
  }

  const large = randomBytes(48 * mebibyte)
  const pin = await addFolder(world.source, { large, small: 'small', denied: 'denied' })
  await kubo.stop()
  await mkdir(join(kubo.folder, 'denylists'))
  const roots = await Promise.all(['one', 'two', 'listed', 'listed by its hash'].map(text => addFolder(world.source, { text })))
  const doubleHash = createHash('sha256').update(`${blockCid(roots[3] as Cid)}/`)
  await writeFile(join(kubo.folder, 'denylists/own.deny'), `/ipfs/${pin}/denied\n/ipfs/${roots[2]}\n//${doubleHash.digest('hex')}\n`)
  await restart(kubo)
  await place(world, new Map([pin, ...roots].map(cid => [cid, [1, 2]])))
  await settled(world.daemons)

  await context.test("a holder answers as its Kubo does, the file does not stay here, and this Kubo's denylist applies", async () => {
    const paths = [`cat?arg=${pin}/small`, `cat?arg=/ipfs/${pin}/none`, `ls?arg=${pin}`, `dag/get?arg=${pin}`, `resolve?arg=${pin}/small`]
    for (const path of paths) {
      const { status, text } = await call(proxy, path)
      assert.deepEqual({ status, text }, await world.kubo(1).call(path), path)
    }
    const words = [`--api=/ip4/127.0.0.1/tcp/${port}`, 'cat', `${pin}/small`]
    assert.equal((await promisify(execFile)(await kuboProgram(), words, { env: { IPFS_PATH: disk } })).stdout, 'small')
    assert.match((await call(proxy, `cat?arg=${pin}/denied`)).text, /blocked and cannot be provided/)
    assert.match((await call(proxy, `block/stat?arg=${await cidOf('small')}&offline=true`)).text, /not found locally/)
  })

  await context.test('concurrent reads share the question about the denylist, and only the listed ones are refused', async t => {
    const statusesOf = (cids: readonly Cid[]) => Promise.all(cids.map(async cid => (await call(proxy, `dag/get?arg=${cid}`)).status))
    assert.deepEqual(await statusesOf(roots), [200, 200, 500, 500])
    assert.deepEqual(await statusesOf(roots.toReversed()), [500, 500, 200, 200])

    await using client = kuboClient(kubo.address, { timeoutMs: 30_000 })
    const singleCalls = t.mock.method(client.blocks, 'presenceOf').mock
    const areAllowed = (cids: readonly Cid[]) => Promise.all(cids.map(cid => client.denylist.allows(`/ipfs/${cid}`, {})))
    assert.deepEqual([await areAllowed(roots.slice(0, 2)), singleCalls.callCount()], [[true, true], 0])
    assert.deepEqual(await areAllowed(roots), [true, true, false, false])
  })

  await context.test('a download that is larger than the disk survives the death of either holder', async () => {
    for (const number of [1, 2]) {
      const response = await until('this holder sends the file', async () => {
        const response = await post(`cat?arg=${pin}/large`)
        return (await world.kubo(number).running()).includes('cat') ? response : void (await response.body?.cancel())
      })
      await world.kubo(number).kill()
      assert.ok(large.equals(await response.bytes()))
      await restart(world.kubo(number))
      await settled(world.daemons)
    }
  })

  await context.test('no port fills the disk with content that no member holds, and what is there stays readable', async () => {
    const cached = await addFolder(kubo, { file: 'cached' })
    const unpinned = await addFolder(world.source, { large: randomBytes(48 * mebibyte) })
    const absent = await addFolder(world.source, { file: 'absent' })
    // Kubo fetches ahead, so the disk may be full before the first byte of the answer, which then has an error status.
    const stopped = await post(`cat?arg=${unpinned}/large`)
    if (stopped.ok) await assert.rejects(stopped.bytes())
    else assert.match(await stopped.text(), /is full/)
    assert.ok((await freeBytes()) > 0)
    assert.match((await call(proxy, `cat?arg=${absent}/file`)).text, /is full, and would have to fetch this content/)
    assert.equal((await atGateway(0, `${absent}/file`)).status, 507)
    // Its Kubo has the first blocks now, so the other gateways take it for a holder.
    await (await atGateway(1, `${unpinned}/large`)).bytes()
    assert.ok((await freeBytes()) > 0)

    await writeFile(join(disk, 'log'), Buffer.alloc(40 * mebibyte)).catch(() => {})
    assert.equal(await freeBytes(), 0)
    assert.equal((await call(proxy, `cat?arg=${cached}/file`)).text, 'cached')
    assert.equal(await (await atGateway(0, `${cached}/file`)).text(), 'cached')
    assert.equal((await call(proxy, `cat?arg=${pin}/small`)).text, 'small')
  })
})
