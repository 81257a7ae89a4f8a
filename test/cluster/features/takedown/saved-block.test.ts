import assert from 'node:assert/strict'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { SavedBlock } from '../../../../cluster/features/takedown/saved-block.ts'
import { testCid } from '../../../support/cids.ts'
import { smallDisk } from '../../../support/small-disk.ts'

test('a full disk is a reason that the takedown can show, and what was written of the block is dropped', async context => {
  const folder = await smallDisk(context)
  if (folder === undefined) return
  await assert.rejects(writeFile(join(folder, 'filler'), Buffer.alloc(151 << 20)), { code: 'ENOSPC' })
  const saved = new SavedBlock({ get: async () => Buffer.alloc(100), import: () => assert.fail('imported') }, join(folder, 'block'))

  await assert.rejects(saved.save(testCid(1), {}), { code: 'refused', message: /the disk is full/ })

  await saved.putBack({})
  assert.deepEqual(await readdir(folder), ['filler'])
})
