import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chooseBootstrap } from '../../../cluster/peers/joining.ts'
import { isFault } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'
import { newcomer, peerId } from '../../support/newcomer.ts'

const nobody = () => Promise.reject(new Error('nobody is asked'))
const election = { decide: nobody, members: () => assert.fail('nobody is asked') }
const parts = { network: { dialAny: nobody }, election, clock: systemClock, log: openLog({ level: 'silent', name: 'test' }), onWait() {} }

function begin(self: number, initPeerset: readonly PeerId[]) {
  return chooseBootstrap(parts, { self: newcomer(self), invitedBy: undefined, bootstrap: [], initPeerset, peerAddresses: [] })
}

// Evidence for: RS24
test('founders that were given the same list come to the same cluster, those with another list to another, which refuses them', async () => {
  const clusterOf = async (self: number, ...numbers: number[]) => {
    const start = await begin(self, numbers.map(peerId))
    assert.ok(start.type === 'found')
    return start.clusterId
  }
  assert.equal(await clusterOf(1, 1, 2, 3), await clusterOf(2, 3, 2, 1))
  assert.notEqual(await clusterOf(1, 1, 2, 3), await clusterOf(1, 1, 2))
  await assert.rejects(
    begin(4, [1, 2, 3].map(peerId)),
    error => isFault(error, 'cannot_start') && /does not list this peer/.test(error.message)
  )
})
