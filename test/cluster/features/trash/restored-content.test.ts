import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RestoredContent } from '../../../../cluster/features/trash/restored-content.ts'
import { ClusterError } from '../../../../src/errors.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { MemoryNetwork } from '../../../support/memory-rpc.ts'
import { peerId } from '../../../support/newcomer.ts'
import { examplePin } from '../../../support/pins.ts'
import { noLeases } from '../../../support/rest.ts'

const ids = [1, 2].map(peerId)
const [gone, kept] = [testCid('gone'), testCid('kept')]
const pins = [gone, kept].map(cid => ({ cid, mode: 'recursive' }) as const)

/** Two holders. Only the Kubo of the first has any content. */
function twoPeers() {
  const network = new MemoryNetwork()
  const members = ids.map(id => ({ id, isAlive: true }))
  const [first, second] = ids.map((id, number) => {
    const rpc = network.open(id)
    rpc.members = members
    const state = { isBehind: false, hasApplied: number === 0, kuboError: '', lost: [] as Cid[] }
    const content = new RestoredContent({
      rpc,
      pinset: { get: async cid => (state.hasApplied ? { ...examplePin, cid, allocations: ids } : undefined) },
      kubo: {
        missing: async ({ cid }) => (number === 0 && cid === kept ? null : { code: 'bad_block', text: `block ${cid} is missing` }),
        hasPin: async () => false
      },
      tracker: {
        get kuboError() {
          return state.kuboError
        },
        markGone: async cid => void (state.hasApplied && state.lost.push(cid)),
        keep: () => assert.fail(),
        recover: () => assert.fail()
      },
      leases: { isHeld: () => false, begin: noLeases.lease },
      grace: { onShown() {} },
      isRecorded: async () => false,
      members: () => members,
      async readBarrier() {
        if (state.isBehind) throw new ClusterError({ code: 'timeout' }, 'this peer could not confirm in time that it is up to date')
        state.hasApplied = true
      }
    })
    content.start()
    return Object.assign(state, { content })
  })
  assert.ok(first && second)
  return { first, second }
}

test('each holder counts content that no Kubo has as lost, once it has applied the restore', async () => {
  const { first, second } = twoPeers()
  assert.deepEqual(await first.content.of(pins), ['gone', 'present'])
  assert.deepEqual([first.lost, second.lost], [[gone], [gone]])
})

test('a peer that is behind with the log does not make the content of a whole batch unknown', async () => {
  const { first, second } = twoPeers()
  second.isBehind = true
  assert.deepEqual(await first.content.of(pins), ['gone', 'present'])
})

test('nothing is gone while a Kubo does not answer', async () => {
  const { first, second } = twoPeers()
  second.kuboError = 'connection refused'
  assert.deepEqual([await first.content.of(pins), first.lost], [['unknown', 'present'], []])
})
