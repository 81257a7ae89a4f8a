import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Inventory } from '../../../cluster/copies/inventory.ts'
import { encodePage, methods } from '../../../cluster/copies/messages.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'

const [a, b, c] = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [held, busy, lacking] = ['held', 'busy', 'lacking'].map(inline) as [Cid, Cid, Cid]
const pins = [held, busy, lacking].map(cid => ({ cid, mode: 'recursive' as const }))

test('a peer looks into its Kubo; if that does not answer it says what it remembers, and so does one of the released version', async () => {
  const network = new MemoryNetwork()
  const [first, second, old] = [a, b, c].map(id => {
    const rpc = network.open(id)
    rpc.setMembers([a, b, c].map(member => ({ id: member })))
    return rpc
  }) as [ReturnType<typeof network.open>, ReturnType<typeof network.open>, ReturnType<typeof network.open>]
  let isThere = true
  const look =
    (has: readonly Cid[]) =>
    async ({ cid }: { cid: Cid }) => {
      if (!isThere) throw new ClusterError({ code: 'kubo_unreachable' }, 'gone')
      return has.includes(cid)
    }
  const parts = {
    tracker: { hasPin: look([held]), verify: look([held]), inspectionError: '' },
    kubo: { hasPin: look([held, busy]) },
    isRecorded: async (cid: Cid) => cid === lacking
  }
  new Inventory({ ...parts, rpc: second }).start()
  const inventory = new Inventory({ ...parts, rpc: first })
  for (const peer of [a, b]) {
    isThere = true
    assert.deepEqual(await inventory.of(peer, pins), ['yes', 'unsure', 'no'])
    isThere = false
    assert.deepEqual(await inventory.of(peer, pins), ['no', 'no', 'unsure'])
  }
  isThere = true
  assert.deepEqual(await inventory.among([a, b, c], { cid: busy, mode: 'recursive' }), [a, b])
  old.handle(methods.found, () => Promise.reject(new ClusterError({ code: 'not_ready' }, 'it runs another release')))
  old.handle(methods.page, async () => encodePage((['pinned', 'pinning', 'pin_error'] as const).map(status => ({ ...nothing, status }))))
  assert.deepEqual(await inventory.of(c, pins), ['yes', 'no', 'no'])
  parts.tracker.inspectionError = 'Access Denied'
  assert.deepEqual(await inventory.of(b, pins), ['unsure', 'unsure', 'no'], 'copies that cannot be checked')
  network.close(c)
  assert.equal(await inventory.of(c, pins), undefined)
})

const nothing: Omit<LocalStatus, 'status'> = { error: '', attemptCount: 0, priorityPin: false, timestamp: 1, progress: null }
