import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FreeSpace } from '../../../cluster/space/free-space.ts'

function open({ limitBytes = 10_000 } = {}) {
  const polled = { diskBytes: 1_000, reserveBytes: 100, limitBytes }
  const fetches = { promisedBytes: 300, async estimateAll() {} }
  const fragments = { bytes: 200, needs: 0, onSpaceNeeded: () => void fragments.needs++ }
  const space = new FreeSpace({
    kubo: { diskSpace: async () => 1_000 },
    polled: () => polled,
    fetches,
    fragments,
    clock: { monotonicMs: () => 0 }
  })
  return { space, fetches, fragments }
}

test('each share ends at its limit, and only a pipeline does not ask for the space of fragments', async () => {
  for (const [share, bytes] of [
    ['reserve', 1_000],
    ['promised', 900],
    ['unpromised', 600],
    ['half', 200]
  ] as const) {
    const { space, fragments } = open()
    await assert.rejects(space.reserve(bytes + 1, share, {}), { code: 'refused' })
    assert.equal((await space.reserve(bytes, share, {})).roomBytes, 0)
    assert.equal(fragments.needs, share === 'half' ? 0 : 1)
  }
})

test('two writes that fit only one at a time are not both admitted', async () => {
  const { space } = open()
  const results = await Promise.allSettled([space.reserve(400, 'unpromised', {}), space.reserve(400, 'unpromised', {})])
  assert.deepEqual(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
})

test('a pipeline keeps within StorageMax, also between two polls', async () => {
  const { space, fragments } = open({ limitBytes: 700 })
  ;(await space.reserve(100, 'half', {}))[Symbol.dispose]()
  fragments.bytes += 100
  await assert.rejects(space.reserve(1, 'half', {}), { code: 'refused' })
})

test('space is not kept for the blocks that a running pin has already', async () => {
  const { space, fetches } = open()
  fetches.estimateAll = async () => void (fetches.promisedBytes = 0)
  assert.equal((await space.reserve(800, 'unpromised', {})).roomBytes, 100)
})
