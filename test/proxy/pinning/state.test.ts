import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stateOf } from '../../../proxy/pinning/state.ts'
import { requestsOf, withRequests } from '../../../src/pin-requests.ts'
import type { PeerId, PeerStatus } from '../../../src/types.ts'
import { examplePin } from '../../support/pins.ts'

test('a sick holder neither fails a request nor lowers the minimum of a new one', () => {
  const full = { status: 'pin_error', isUnavailable: true, fault: 'b is full' }
  const silent = { status: 'cluster_error', error: 'no answer' }
  for (const [replicationMin, ageMs, second, state, details] of [
    [-1, 0, full, 'queued', 'b is full'],
    [-1, 3_600_000, silent, 'pinned', ''],
    [2, 0, full, 'queued', 'b is full'],
    [2, 0, silent, 'queued', 'b: no answer'],
    [2, 3_600_000, silent, 'pinned', ''],
    [2, 0, { status: 'pin_error', isUnavailable: true, error: 'not found' }, 'failed', 'b: not found']
  ] as const) {
    const peers = new Map(Object.entries({ a: { status: 'pinned' }, b: second }) as [PeerId, PeerStatus][])
    assert.deepEqual(stateOf({ ...examplePin, replicationMin, replicationMax: replicationMin, timestamp: Date.now() - ageMs }, { peers }), {
      state,
      details
    })
  }
})

test('a request for every peer and at least two is not pinned with one copy', () => {
  const requests = requestsOf(examplePin).map(request => ({ ...request, replicationMin: 2, replicationMax: -1 }))
  const full = { status: 'pin_error', isUnavailable: true, fault: 'b is full' }
  const peers = new Map(Object.entries({ a: { status: 'pinned' }, b: full }) as [PeerId, PeerStatus][])
  assert.deepEqual(stateOf(withRequests(examplePin, requests), { peers }), { state: 'queued', details: 'b is full' })
})
