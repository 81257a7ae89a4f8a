/** Each release since 0.3.0 makes a folder, fills its tables, and writes a backup. This version must show the same state from both. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { FlotillaClient } from '../../src/client/node-client.ts'
import type { Cid } from '../../src/types.ts'
import { inline, testCid } from '../support/cids.ts'
import { bin } from '../support/command.ts'
import { withoutEtcd } from '../support/etcd.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { isLongRun } from '../support/long-run.ts'
import { isKnown, released, releasedProgram, releases } from '../support/releases.ts'
import { collect } from '../support/stream.ts'

// Covers: cluster/state, cli/backup

const reason = (await isKnown(released)) ? false : `the released commit ${released} is not in this clone`
const content = randomBytes(600_000)

for (const [consensus, version] of [
  ['raft', '0.3.0'],
  ['etcd', '0.3.0'],
  ['raft', '0.4.0'],
  ['etcd', '0.4.0'],
  ['raft', '0.5.0'],
  ['etcd', '0.5.0'],
  ['raft', '0.6.0'],
  ['etcd', '0.6.0'],
  ['raft', '0.7.0'],
  ['etcd', '0.7.0'],
  ['raft', '0.8.0'],
  ['etcd', '0.8.0']
] as const) {
  const skip = reason || (consensus === 'etcd' && withoutEtcd)
  test(`${consensus}: a folder and a backup of ${version} open whole`, { skip, timeout: 240_000 }, async () => {
    const oldProgram = await releasedProgram(releases[version])
    await using cluster = await LocalCluster.start({ peers: 1, program: oldProgram, consensus })
    await using client = cluster.client(0)
    const file = await fill(cluster)
    const target = join(cluster.dir, 'backup')
    await backup(oldProgram, cluster, ['create', target])
    await client.setDuty((await client.id()).id, 'cordoned')
    const saved = await savedState(client)
    const unsaved = await unsavedState(client)
    for (const [table, rows] of Object.entries({ ...saved, ...unsaved })) assert.ok(rows.length > 0, `there are no ${table}`)

    await cluster.terminate(0)
    cluster.restart(0)
    await cluster.settled()
    assert.deepEqual(await savedState(client), saved)
    assert.deepEqual(await unsavedState(client), unsaved)

    // A backup has the same format on both engines, and lost-cluster.test.ts restores one on etcd.
    if (consensus === 'etcd' && !isLongRun) return
    await using fresh = await LocalCluster.start({ peers: 1, consensus })
    await using restored = fresh.client(0)
    await backup(bin, fresh, ['check', target, '--read-data'])
    await backup(bin, fresh, ['restore', target, '--yes'])
    assert.deepEqual(await savedState(restored), saved)
    const answer = await fetch(`${fresh.peer(0).kubo}/api/v0/cat?arg=${file}&offline=true`, { method: 'POST' })
    assert.ok(content.equals(await answer.bytes()))
  })
}

/** @returns a file with two owners */
async function fill(cluster: LocalCluster): Promise<Cid> {
  await using client = cluster.client(0)
  const { token } = await client.addToken('ann', { prefix: 'ann/', pinsMax: 10, copiesMax: 1 })
  await using ann = new FlotillaClient({ address: cluster.peer(0).rest, token: token.reveal() })
  const cid = (await ann.upload([{ path: 'file', content: new Blob([content]) }], { name: 'file' })).at(-1)?.cid ?? assert.fail()
  await client.pin(cid, { name: 'archive', metadata: { of: 'operator' }, expireAt: Date.UTC(2130, 0, 1) })
  await collect(client.follow(cid))
  await ann.pin(inline('removed'), { name: 'removed' })
  await ann.unpin(inline('removed'))
  for (const message of ['first', 'second'])
    await collect(client.setName('books', inline(message), { message, domains: ['books.example'] }))
  await client.deny(testCid('denied'), { reason: 'case 7' })
  await client.publish('library', { prefix: 'ann/' })
  await client.invite()
  return cid
}

/** What a backup holds. Sequence numbers are left out, because a restore raises them. */
async function savedState(client: FlotillaClient) {
  const pages = await collect(client.saveState({ withKeys: true }))
  const pins = await collect(client.allocations())
  return {
    requests: await collect(client.requestsFor(pins.map(({ cid }) => cid))),
    tokens: pages.flatMap(page => page.tokens),
    rules: pages.flatMap(page => page.denyRules),
    names: pages.flatMap(page => page.names).map(name => ({ ...name, sequence: null, key: name.key?.reveal() })),
    lists: pages.flatMap(page => page.lists).map(list => ({ ...list, sequence: null, key: list.key?.reveal() }))
  }
}

/** What only the folder, or etcd, holds. */
async function unsavedState(client: FlotillaClient) {
  return {
    removals: await collect(client.trash()),
    invitations: await client.invitations(),
    members: (await client.overview()).peers.map(({ id, name, duty }) => ({ id, name, duty })),
    origins: (await collect(client.saveState())).flatMap(page => page.origins)
  }
}

async function backup(program: string, cluster: LocalCluster, words: readonly string[]): Promise<void> {
  const env = {
    FLOTILLA_HOST: cluster.peer(0).rest,
    FLOTILLA_BACKUP_PASSPHRASE: 'correct horse battery',
    XDG_CACHE_HOME: join(cluster.dir, 'cache')
  }
  await promisify(execFile)(process.execPath, [program, 'backup', ...words], { env })
}
