import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readyPeer } from '../../../cli/up/up.ts'
import { MemoryCluster, memoryPeers } from '../../support/memory-cluster.ts'

test('a peer is not ready before the first report of every member has arrived, because tokens would be refused', async () => {
  const overview = await new MemoryCluster().overview()
  const [id, , late] = memoryPeers
  const ready = (appliedIndex: number | null) => {
    const peers = overview.peers.map(peer => (peer.id === late ? { ...peer, role: 'follower' as const, appliedIndex } : peer))
    return readyPeer({ ...overview, peers }, { id, peers: peers.length })?.id
  }
  assert.deepEqual([ready(1), ready(null)], [id, undefined])
})
