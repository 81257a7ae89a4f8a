import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AwaitedPins } from '../../../cluster/copies/awaited-pins.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'

const cid = testCid('awaited')

/** One state for each member, beginning with the one that refills: `pinned`, `pinning`, `remote`, `former` (with a copy), `silent`, or the code of an error. */
async function judge(line: string) {
  const states = line.split(' ')
  const ids = states.map((_, at) => String(at) as PeerId)
  const stateOf = (id: PeerId) => states[Number(id)]
  const statusOf = (id: PeerId) =>
    stateOf(id)?.startsWith('pinn') ? { status: stateOf(id) } : { status: 'pin_error', errorCode: stateOf(id) }
  const verified: PeerId[] = []
  const pins = new AwaitedPins({
    self: '0' as PeerId,
    view: {
      read: async id => ({ statusOf: () => statusOf(id) }) as never,
      recorded: async id =>
        stateOf(id) === 'silent' ? undefined : new Set(stateOf(id) === 'pinned' || stateOf(id) === 'former' ? [cid] : [])
    },
    verifier: { find: async id => void verified.push(id) }
  })
  const pin = { cid, type: 'pin', allocations: ids.filter(id => stateOf(id) !== 'remote' && stateOf(id) !== 'former') } as unknown as Pin
  const sources = ids.map(id => ({ id, name: id, isAlive: true, freeBytes: 1 }))
  await pins.among([pin], sources, {})
  const { awaited } = await pins.among([pin], sources, {})
  return { isAwaited: awaited.length > 0, verified }
}

test('a refill waits for what it can get, and for a last copy that is being copied', async () => {
  for (const line of [
    'pinning pinned pinned',
    'pinning silent',
    'other pinned',
    'disk_full pinned',
    'remote pinned pinning',
    'former pinned pinning'
  ])
    assert.equal((await judge(line)).isAwaited, true, line)
  const unobtainable = ['pinning pinning', 'cancelled pinned', 'oversized_block pinned', 'disk_full pinned pinned']
  for (const line of [...unobtainable, 'pinned pinned pinning', 'remote pinned other'])
    assert.equal((await judge(line)).isAwaited, false, line)
})

test('the source of a failed fetch is asked once to read its copy', async () => {
  assert.deepEqual((await judge('not_provided pinned remote')).verified, ['1'])
  assert.deepEqual((await judge('pinning pinned')).verified, [])
})
