/** A disk that loses a block, under a pin that Kubo goes on listing: two real Kubos, and the block's file of one of them is deleted. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { access, readFile, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { cidBytes, parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { runner } from '../support/command.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker/scrub, cluster/copies/pin-checks.ts, cli/commands/pin/recover.ts

let cluster: LocalCluster
before(async () => {
  cluster = await LocalCluster.start({ peers: 2 })
})
after(async () => {
  await cluster[Symbol.asyncDispose]()
})

/** Pinned by both peers. */
async function added(name: string): Promise<{ readonly cid: Cid; readonly leaves: readonly Cid[] }> {
  const file = join(cluster.dir, name)
  await writeFile(file, randomBytes(1_000_000))
  const cid = parseCid((await cluster.ipfs(0, 'add', '-Q', '--cid-version=1', '--chunker=size-100000', file)).trim())
  await cluster.settled()
  const leaves = (await cluster.ipfs(0, 'refs', cid)).trim().split('\n').map(parseCid)
  assert.equal(leaves.length, 10)
  return { cid, leaves }
}

/** Kubo's file of a raw block of a peer. */
function fileOf(block: Cid, peer = 1): string {
  const bits = [...cidBytes(block).subarray(2)].map(byte => byte.toString(2).padStart(8, '0')).join('')
  const name = (bits.match(/.{1,5}/g) ?? [])
    .map(five => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'[Number.parseInt(five.padEnd(5, '0'), 2)])
    .join('')
  return join(cluster.peer(peer).kuboDir, 'blocks', name.slice(-3, -1), `${name}.data`)
}

const exists = (path: string) =>
  access(path).then(
    () => true,
    () => false
  )

// Evidence for: A successful check has read every block
test('asked to recover a pin, the peer that lacks a block gets it from the other, under a pin that stays', async () => {
  const { cid, leaves } = await added('one')
  const lost = [leaves[3], leaves[8]].map(leaf => fileOf(leaf as Cid))
  for (const file of lost) await unlink(file)
  assert.ok(await cluster.hasPin(1, cid))
  await using client = cluster.client(0)
  await client.recover(cid)
  await until('the blocks to be back', async () => (await Promise.all(lost.map(exists))).every(Boolean))
  await until('two copies', async () => [...(await client.status(cid)).peers.values()].every(({ status }) => status === 'pinned'))
})

// Evidence for: A successful check has read every block
test('asked to recover everything, each peer finds what it lacks by itself', async () => {
  const { leaves } = await added('two')
  const lost = fileOf(leaves[5] as Cid)
  await unlink(lost)
  await using client = cluster.client(0)
  await collect(client.recoverAll({ scrub: 'full' }))
  await until('the block to be back', () => exists(lost))
})

// Evidence for: A successful check has read every block
test('the command ends with 0 once a corrupt block is repaired, and with 1 while no holder has it intact', async () => {
  const { cid, leaves } = await added('three')
  const [own, other] = [fileOf(leaves[2] as Cid), fileOf(leaves[2] as Cid, 0)]
  const intact = await readFile(own)
  const run = runner(cluster.peer(0).rest)
  for (const cids of [[cid], []]) {
    await writeFile(own, randomBytes(intact.length))
    const { code, err } = await run('pin', 'recover', ...cids)
    assert.deepEqual([code, err], [0, ''])
    assert.ok(intact.equals(await readFile(own)))
  }
  for (const file of [own, other]) await writeFile(file, randomBytes(intact.length))
  const { code, out, err } = await run('pin', 'recover', '--json')
  assert.deepEqual([code, JSON.parse(out.split('\n')[0] ?? '').cid], [1, cid])
  assert.match(err, new RegExp(`^${cid} on .*no member has it intact`))
})
