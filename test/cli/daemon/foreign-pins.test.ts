import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { foreignPins } from '../../../cli/daemon/foreign-pins.ts'

test('a folder in which ipfs-cluster has left pins is distinguished from one that it has only set up', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-foreign-'))
  try {
    for (const file of ['service.json', 'identity.json', 'peerstore']) await writeFile(join(folder, file), '')
    await mkdir(join(folder, 'data'))
    assert.equal(await foreignPins(folder), null)
    for (const store of ['raft', 'pebble', 'badger']) {
      await mkdir(join(folder, store))
      assert.equal(await foreignPins(folder), null)
      await writeFile(join(folder, store, 'file'), '')
      assert.match(
        (await foreignPins(folder)) ?? '',
        new RegExp(`${store} has those of ipfs-cluster, .*"ipfs-cluster-service --config ${folder} state export`)
      )
      await rm(join(folder, store), { recursive: true })
    }
  } finally {
    await rm(folder, { recursive: true })
  }
})
