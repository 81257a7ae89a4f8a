import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readyPeer } from '../../../cli/up/up.ts'
import type { ProblemCode } from '../../../src/types.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { testCluster } from '../../support/test-cluster.ts'

// Covers: cli/up

test('a peer is not ready before the first report of every member has arrived, because tokens would be refused', async () => {
  const overview = await (await testCluster({ peers: 3 })).overview()
  const [id, , late] = peerIds
  const ready = (appliedIndex: number | null) => {
    const peers = overview.peers.map(peer => (peer.id === late ? { ...peer, role: 'follower' as const, appliedIndex } : peer))
    return readyPeer({ ...overview, peers }, { id, peers: peers.length })?.id
  }
  assert.deepEqual([ready(1), ready(null)], [id, undefined])
})

test('a peer is not ready while it catches up, because it would answer 503', async () => {
  const overview = await (await testCluster({ peers: 3 })).overview()
  const [id] = peerIds
  const peers = overview.peers.map(peer => ({ ...peer, role: 'follower' as const, appliedIndex: 1 }))
  const ready = (code: ProblemCode) => {
    const problem = { id: code, code, urgency: 'mending', since: 0, peers: [id], figures: {}, text: '', help: [] } as const
    return readyPeer({ ...overview, peers, problemDetails: [problem] }, { id, peers: peers.length })?.id
  }
  assert.deepEqual([ready('pins-lost-everywhere'), ready('not-ready')], [id, undefined])
})
