/** Kubo goes on listing a pin whose file was added with `--nocopy` and then moved. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { ensureKubo } from '../../cli/up/kubo-binary.ts'
import { parseCid } from '../../src/text/codec.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { untilEnded } from '../support/remedies.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker, cluster/repair

// Evidence for: A moved copy is verified first
test('a copy that Kubo cannot read does not replace a good one, health names it, and its advice repairs it', async () => {
  await using world = await KuboWorld.open({ peers: 2 })
  const { client } = world.peer(0)
  const kubo = world.kubo(0)
  await kubo.call('config?arg=Experimental.FilestoreEnabled&arg=true&json=true')
  await kubo.stop()
  await kubo.run()
  const binary = await ensureKubo({ say: line => console.log(line) })
  const ipfs = async (...words: string[]) => (await promisify(execFile)(binary, ['--api', kubo.address, ...words])).stdout.trim()
  const folder = join(kubo.folder, 'films')
  const film = randomBytes(450_000).toString('hex')
  await mkdir(folder)
  await writeFile(join(folder, 'film'), film)
  const cid = parseCid(await ipfs('add', '-rQ', '--nocopy', '--pin=false', folder))
  await client.pin(cid)
  await until('two copies', async () => (await world.holders(cid)).length === 2, 60_000)
  const { id } = await client.id()
  const copy = async () => (await client.status(cid)).peers.get(id)
  const isReadable = async (number: number) => (await world.kubo(number).call(`cat?arg=${cid}/film&offline=true`)).text === film

  // Nothing has checked the copy since the file was moved.
  await rename(join(folder, 'film'), join(folder, 'moved'))
  await assert.rejects(client.removePeer(await world.idOf(1)), /it has the only copy of 1 pin/)
  await rename(join(folder, 'moved'), join(folder, 'film'))
  await client.recover(cid)
  await until('the file is back', async () => (await copy())?.status === 'pinned', 30_000)
  await rename(join(folder, 'film'), join(folder, 'moved'))
  await client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [id] })
  await until('the copy has failed', async () => (await copy())?.status === 'pin_error', 30_000)
  assert.match((await copy())?.error ?? '', /^Kubo cannot read its blocks: .*no such file/)
  await until('health names it', async () => /peer-0: its Kubo cannot read 1 pin/.test((await client.overview()).problems.join()))
  assert.doesNotMatch((await client.overview()).problems.join(), /is fetching it again/)
  await collect(client.collectGarbage())
  assert.deepEqual([await isReadable(0), await isReadable(1)], [false, true])

  assert.match((await copy())?.error ?? '', /"ipfs filestore verify --remove-bad-blocks"/)
  await ipfs('filestore', 'verify', '--remove-bad-blocks')
  await client.recover(cid)
  await until('the pin has moved', async () => (await world.holders(cid)).join() === '0', 90_000)
  assert.deepEqual([await isReadable(0), (await copy())?.status], [true, 'pinned'])
  await untilEnded(client, 'pins-unreadable')
})
