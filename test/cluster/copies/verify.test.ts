import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CopyVerifier } from '../../../cluster/copies/verify.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { noOldVersions } from '../../support/old-versions.ts'

const [a, b, c] = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [held, busy, lacking] = ['held', 'busy', 'lacking'].map(inline) as [Cid, Cid, Cid]
const pins = [held, busy, lacking].map(cid => ({ cid, mode: 'recursive' as const }))

test('a peer queries its Kubo, and falls back on its records if Kubo does not answer', async () => {
  const network = new MemoryNetwork()
  const [first, second] = [a, b, c].map(id => {
    const rpc = network.open(id)
    rpc.setMembers([a, b, c].map(member => ({ id: member })))
    return rpc
  }) as [ReturnType<typeof network.open>, ReturnType<typeof network.open>, ReturnType<typeof network.open>]
  let isThere = true
  const kuboWith =
    (has: readonly Cid[]) =>
    async ({ cid }: { cid: Cid }) => {
      if (!isThere) throw new ClusterError({ code: 'kubo_unreachable' }, 'gone')
      return has.includes(cid)
    }
  const parts = {
    tracker: { hasPin: kuboWith([held]), verify: kuboWith([held]), isUnchecked: (): boolean => false },
    kubo: { hasPin: kuboWith([held, busy]) },
    pinset: { get: async () => undefined },
    kuboId: () => null,
    isRecorded: async (cid: Cid) => cid === lacking
  }
  new CopyVerifier({ ...noOldVersions, ...parts, rpc: second }).start()
  const verifier = new CopyVerifier({ ...noOldVersions, ...parts, rpc: first })
  verifier.start()
  for (const peer of [a, b]) {
    isThere = true
    assert.deepEqual(await verifier.find(peer, pins), ['yes', 'unsure', 'no'])
    isThere = false
    assert.deepEqual(await verifier.find(peer, pins), ['no', 'no', 'unsure'])
  }
  isThere = true
  const having = await verifier.among(new Map(pins.map(pin => [pin, pin.cid === held ? [b] : [a, b, c]])))
  assert.deepEqual(Object.fromEntries(having), { [held]: [b], [busy]: [a, b] })
  parts.tracker.isUnchecked = () => true
  assert.deepEqual(await verifier.find(b, pins), ['unsure', 'unsure', 'no'], 'copies that cannot be checked')
  network.close(c)
  assert.equal(await verifier.find(c, pins), undefined)
})
