import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { prepareKubo } from '../../../cli/up/local-kubo.ts'
import { recommendedSettings, settingOf } from '../../../src/kubo/recommended-settings.ts'

test('Kubo may have 8 MiB under way to each node, unless its user has set another limit', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-local-kubo-'))
  t.after(() => rm(folder, { recursive: true }))
  const prepared = async (Internal: object) => {
    await writeFile(join(folder, 'config'), JSON.stringify({ Internal }))
    await prepareKubo('not run for an existing repository', folder, { rpc: 1, gateway: 2, swarm: 3 })
    return JSON.parse(await readFile(join(folder, 'config'), 'utf8')).Internal.Bitswap
  }
  assert.deepEqual(await prepared({}), { MaxOutstandingBytesPerPeer: 8_388_608 })
  // Kubo writes `null` for the settings beside one that is set.
  const other = { TaskWorkerCount: 4, MaxOutstandingBytesPerPeer: null }
  assert.deepEqual(await prepared({ Bitswap: other }), { ...other, MaxOutstandingBytesPerPeer: 8_388_608 })
  assert.deepEqual(await prepared({ Bitswap: { MaxOutstandingBytesPerPeer: 500_000 } }), { MaxOutstandingBytesPerPeer: 500_000 })
})

test('an existing repository gets the recommended settings, and keeps its others', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-local-kubo-'))
  t.after(() => rm(folder, { recursive: true }))
  await writeFile(
    join(folder, 'config'),
    JSON.stringify({ Datastore: { StorageMax: '3TB', HashOnRead: false, WriteThrough: false }, Internal: null })
  )
  await prepareKubo('not run for an existing repository', folder, { rpc: 1, gateway: 2, swarm: 3 })
  const config = JSON.parse(await readFile(join(folder, 'config'), 'utf8'))
  assert.deepEqual([config.Datastore.StorageMax, config.Datastore.HashOnRead], ['3TB', true])
  for (const { key, value } of recommendedSettings) assert.equal(settingOf(config, key), value, key)
})
