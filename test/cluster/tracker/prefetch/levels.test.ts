import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Levels } from '../../../../cluster/tracker/prefetch/levels.ts'
import type { Cid } from '../../../../src/types.ts'
import { Dags } from '../../../support/dags.ts'

test('levels that a garbage collection has cut short begin again when they are resumed, and complete ones do not', async () => {
  const dags = new Dags()
  const head = dags.chain(20)
  const blocks = [...dags.below(head)]
  const stored = new Set<Cid>()
  async function* read(cids: readonly Cid[]) {
    yield* blocks.filter(({ cid }) => cids.includes(cid) && stored.has(cid))
  }
  async function fetch(cids: readonly Cid[]) {
    for (const cid of cids) stored.add(cid)
    return true
  }
  const levels = new Levels({ kubo: { read }, fetch, isDenied: () => false }, head)
  const run = (mayGoOn = () => true) => levels.run({ mayGoOn, known: () => 0, signal: new AbortController().signal })
  await run(() => stored.size < 5)
  stored.clear()
  await run()
  assert.equal(stored.size, 0)

  levels.resume()
  await run()

  assert.equal(stored.size, blocks.length)
  levels.resume()
  assert.equal(levels.isDone, true)
})
