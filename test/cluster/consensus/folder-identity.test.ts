/** A folder is read only by the engine that has written it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  clusterIdOf,
  folderIdentity,
  formatVersion,
  identityWrite,
  mirrorIdentityWrite
} from '../../../cluster/consensus/folder-identity.ts'
import type { WriteOp } from '../../../cluster/state/store/store.ts'
import { isFault } from '../../../src/errors.ts'
import { MemoryDisk } from '../../support/memory-store.ts'
import { peerId } from '../../support/newcomer.ts'

const identity = { clusterId: 'c', nodeId: peerId(1) }

async function folder(...writes: WriteOp[]) {
  const store = new MemoryDisk().open({ isOver: false })
  await store.write(writes, { sync: true })
  return store
}

test('the folder of one engine is refused by the other, with the way on', async () => {
  const [raft, copy] = [await folder(identityWrite(identity, formatVersion)), await folder(mirrorIdentityWrite(identity))]
  assert.deepEqual([await clusterIdOf(raft, peerId(1), 'raft'), await clusterIdOf(copy, peerId(1), 'etcd')], ['c', 'c'])
  const refused = (words: RegExp) => (error: unknown) => isFault(error, 'cannot_start') && words.test(error.message)
  await assert.rejects(clusterIdOf(copy, peerId(1), 'raft'), refused(/copy of a cluster in etcd.*set it, or start with an empty/))
  await assert.rejects(clusterIdOf(raft, peerId(1), 'etcd'), refused(/without etcd: remove that setting, or export the pins/))
  await assert.rejects(clusterIdOf(copy, peerId(2), 'etcd'), refused(/belongs to peer/))
  assert.equal(await clusterIdOf(await folder(), peerId(1), 'etcd'), undefined)
})

test('versions that know only Raft take a copy of etcd for a later format, and not for an empty folder', async () => {
  assert.ok(Number((await folderIdentity(await folder(mirrorIdentityWrite(identity))))?.format) > formatVersion)
})
