import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import { testCid } from '../../support/cids.ts'

const root = (name: string) => ({ name, cid: testCid(name) })

/** Records the batches, of which each takes a turn of the event loop and at most three changes. */
function recorder() {
  const batches: string[] = []
  const agree = async (names: readonly string[]) => {
    batches.push(names.slice(0, 3).join(''))
    await nextTurn()
    return names.slice(0, 3)
  }
  return { batches, run: ({ name }: { readonly name: string }, turn: RootTurn) => turn.join(name, agree) }
}

test('a root waits for no later one, and its result comes while the items are still open', async () => {
  const { run } = recorder()
  async function* items() {
    yield root('a')
    await new Promise(() => {})
  }
  for await (const result of sideBySide({ items, run })) return assert.equal(result, 'a')
})

test('roots that come together share a batch, and a repeated root waits for its first occurrence', async () => {
  const { batches, run } = recorder()
  assert.deepEqual(await Array.fromAsync(sideBySide({ items: () => [...'abcdefeg'].map(root), run })), [...'abcdefeg'])
  assert.deepEqual(batches, ['abc', 'def', 'eg'])
})

test('an error of the items comes after the results before it', async () => {
  const { run } = recorder()
  function* items() {
    yield* [...'ab'].map(root)
    throw new Error('no such path')
  }
  const results: string[] = []
  await assert.rejects(async () => {
    for await (const result of sideBySide({ items, run })) results.push(result)
  }, /no such path/)
  assert.deepEqual(results, ['a', 'b'])
})
