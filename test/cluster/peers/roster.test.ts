import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Roster } from '../../../cluster/peers/roster.ts'
import type { PeerId } from '../../../src/types.ts'

/** Whether the Kubo counts as up, as its own peer and as another member see it. */
function verdicts({ heartbeatError = '', pollError = '', isConnected = true }) {
  const parts = {
    isConnected: () => isConnected,
    isInOtherSwarm: () => false,
    pinLock: {},
    gcGuard: () => ({}),
    informer: { identity: { id: null, addresses: [], error: pollError }, reportSection: { freeBytes: null } },
    tracker: { kuboError: heartbeatError, kuboGoneMs: heartbeatError === '' ? null : 0 }
  }
  const own = new Roster({ ...parts, self: 'a' } as never, {} as never)
  const other = new Roster({ ...parts, self: 'b', monitor: { of: () => ({ report: own.ownSummary }) } } as never, {} as never)
  return [own.isKuboUp('a' as PeerId), other.isKuboUp('a' as PeerId)]
}

test('all members judge a Kubo by its heartbeat, and not by the poll for its free space', () => {
  assert.deepEqual(verdicts({}), [true, true])
  assert.deepEqual(verdicts({ pollError: 'repo/stat has timed out' }), [true, true])
  assert.deepEqual(verdicts({ heartbeatError: 'connection refused' }), [false, false])
})

test('the Kubo of an unreachable member is not up, whatever its last report says', () => {
  assert.deepEqual(verdicts({ isConnected: false }), [true, false])
})
