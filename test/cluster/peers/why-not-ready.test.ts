import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsensusStatus } from '../../../cluster/consensus/consensus.ts'
import { Reach } from '../../../cluster/consensus/members/reach.ts'
import { whyNotReady } from '../../../cluster/peers/why-not-ready.ts'
import type { PeerId } from '../../../src/types.ts'

const [a, b, c] = ['a', 'b', 'c'] as [PeerId, PeerId, PeerId]

function why(
  status: Partial<ConsensusStatus>,
  { connected = [b, c], removedMs = null }: { connected?: PeerId[]; removedMs?: number | null } = {}
) {
  const members = [a, b, c].map(id => ({ id, isVoter: true, name: `peer-${id}`, addresses: [] }))
  const whole: ConsensusStatus = {
    clusterId: 'x',
    role: 'follower',
    leaderTerm: 3,
    leader: b,
    isAvailable: status.leader !== null,
    agreed: 12,
    applied: 5,
    members,
    voters: [a, b, c],
    isReady: false,
    removedAt: null,
    ...status
  }
  const reach = new Reach({ self: a, isConnected: id => connected.includes(id) }, () => members)
  return whyNotReady(whole, { self: a, outage: () => reach.outage(), isSuperseded: false, appliedBy: () => 4_000, removedMs })
}

test('a peer that cannot serve says why, how far it is, and what helps', () => {
  assert.match(why({}), /catching up.*: 5 of 4000 changes applied so far$/)
  assert.match(why({ receivedBytes: 3e6 }), /3\.0 MB received so far$/)
  assert.match(why({ members: [] }), /is starting$/)
  assert.match(why({ leader: null }), /An election is under way$/)
  assert.match(
    why({ leader: null }, { connected: [] }),
    /1 of 3 voters are reached, 2 are needed, not reached: peer-b, peer-c\. Start them/
  )
})

test('a removed peer says since when, if it knows, and how it can come back', () => {
  assert.match(why({ removedAt: 7, leader: null }), /was removed from the cluster by entry 7\. .*flotilla peers add --peer a/)
  assert.match(
    why({ removedAt: 7 }, { removedMs: Date.UTC(2026, 1, 3, 4, 5, 6, 7) }),
    /removed from the cluster on 2026-02-03T04:05:06Z \(entry 7\)/
  )
})
