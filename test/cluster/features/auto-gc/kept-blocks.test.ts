import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeptBlocks } from '../../../../cluster/features/auto-gc/kept-blocks.ts'
import type { Cid } from '../../../../src/types.ts'
import { blockOf } from '../../../support/dags.ts'

test('blocks whose list Kubo has not pinned are in the next list, and a denied block is in none', async () => {
  const [first, second, denied] = ['first', 'second', 'denied'].map(text => blockOf(Buffer.from(text)).cid) as [Cid, Cid, Cid]
  const lists: (readonly Cid[])[] = []
  const kept = new KeptBlocks({
    blocks: { node: () => assert.fail(), walk: () => assert.fail(), walkTogether: () => assert.fail(), stat: () => assert.fail() },
    lists: {
      async pin(list, { signal }) {
        signal?.throwIfAborted()
        lists.push(list)
      }
    },
    isPinned: async () => false,
    isDenied: cid => cid === denied
  })
  await kept.add(first, {})
  await assert.rejects(kept.flush({ signal: AbortSignal.abort() }))
  for (const cid of [second, denied]) await kept.add(cid, {})
  await kept.flush({})
  assert.deepEqual(lists, [[first, second]])
})
