import assert from 'node:assert/strict'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startFollower } from '../../../../../cluster/features/followers/volunteer/follower.ts'
import { openStore } from '../../../../../cluster/state/store/open-store.ts'
import { systemClock } from '../../../../../src/runtime/clock.ts'
import { openLog } from '../../../../../src/runtime/log.ts'

test('a follower with a damaged store is not told to replace a peer', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-follower-'))
  await (await openStore(join(folder.path, 'data'), { engine: 'leveldb' }))[Symbol.asyncDispose]()
  await writeFile(join(folder.path, 'data/leveldb/CURRENT'), 'rubbish')
  const log = openLog({ level: 'silent', name: 'follower' })
  const starting = startFollower(
    { follows: () => [], onEnded: async () => {}, clock: systemClock, log, onFatal: assert.ifError },
    { folder: folder.path, kubo: { api: '/ip4/127.0.0.1/tcp/1', authorization: null } }
  )
  await assert.rejects(starting, /data is damaged \(.*\): check the disk, move that folder aside, and start again/)
})
