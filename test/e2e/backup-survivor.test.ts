/** The first backup of a cluster is made from its last member, which has restarted with a change in its log that was never agreed. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { isFault } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { start } from '../support/command.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { settled } from '../support/settled.ts'

// Covers: cli/backup, cli/commands/backup, cluster/features/backup, src/client

test('a survivor that cannot become ready is backed up with a token, and its files are restored in a new cluster', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-survivor-'))
  t.after(() => rm(folder, { recursive: true, force: true }))
  const backup = (verb: string, world: KuboWorld, number: number, variables = {}) =>
    start(['backup', verb, join(folder, 'target'), '--host', world.peer(number).rest], { XDG_CACHE_HOME: folder, ...variables })
  // The leader must still lead when the last change arrives.
  await using lost = await KuboWorld.open({ peers: 2, variables: { CLUSTER_RAFT_HEARTBEATTIMEOUT: '5s' } })
  const { peers } = await lost.peer(0).client.overview()
  const isFirstLeader = peers.find(({ role }) => role === 'leader')?.id === (await lost.idOf(0))
  const [survivor, other] = isFirstLeader ? [0, 1] : [1, 0]
  const { client } = lost.peer(survivor)
  const [kept, gone] = (await lost.content(2)) as [Cid, Cid]
  await client.pin(kept, { replicationMin: 2, replicationMax: 2 })
  await client.pin(gone, { replicationMin: 1, replicationMax: 1, userAllocations: [await lost.idOf(other)] })
  const token = (await client.addToken('operator', { may: 'administer' })).token.reveal()
  await settled(lost.daemons)
  lost.peer(other).process.signal('SIGSTOP')
  await assert.rejects(client.pin(kept, { name: 'never agreed', replicationMin: 2, replicationMax: 2 }))
  for (const number of [survivor, other]) await lost.kill(number)
  await lost.start(survivor)
  await assert.rejects(lost.peer(survivor).client.exportState(), error => isFault(error, 'not_ready'))

  const created = await backup('create', lost, survivor, { FLOTILLA_TOKEN: token })
  await using fresh = await KuboWorld.open({ peers: 1 })
  const restored = await backup('restore', fresh, 0)

  assert.equal(created.code, 3, created.err)
  assert.match(created.err, new RegExp(`not saved: ${gone}`))
  for (const { out } of [created, restored, await backup('ls', fresh, 0), await backup('check', fresh, 0)])
    assert.match(out, /may lack the latest changes/)
  assert.match(restored.out, /Restored: 1 token/)
  const read = `cat?arg=${kept}&offline=true`
  assert.equal((await fresh.kubo(0).call(read)).text, (await lost.source.call(read)).text)
})
