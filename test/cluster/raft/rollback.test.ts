/** The core beside a disk that was restored from an older image. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Raft } from '../../../cluster/raft/raft.ts'
import { configuration, createRaft, electionTicks, entries, flush, lead, only, single } from '../../support/raft.ts'

const founding = configuration(['a', 'b', 'c'])

function grants(raft: Raft, request: { term: number; lastIndex: number; lastTerm: number }): boolean {
  raft.step({ type: 'vote', from: 'b', to: 'c', isPreVote: false, isTransfer: false, ...request })
  return !single(flush(raft), 'vote_reply').rejected
}

test('a leader sends entries again that a follower has acknowledged and then lacks', () => {
  const leader = createRaft('a', { founding })
  lead(leader, ['b'])
  leader.step({ type: 'append_reply', from: 'c', to: 'a', term: 1, index: 1, rejected: false })
  const restored = createRaft('c', { founding })

  leader.propose(new Uint8Array(1))
  for (let round = 0; round < 5; round++) {
    leader.tick()
    for (const message of flush(leader)) restored.step(message)
    for (const message of flush(restored)) leader.step(message)
  }

  assert.equal(restored.commit, 2)
})

test('a former leader does not commit its replaced entries because a heartbeat names their index', () => {
  const restored = createRaft('c', { founding, log: entries([1, 1, 1]), hardState: { commit: 1 } })

  restored.step({ type: 'heartbeat', from: 'a', to: 'c', term: 2, commit: 3, token: 0 })
  restored.step({ type: 'commit', from: 'a', to: 'c', term: 2, commit: 3 })

  assert.equal(restored.commit, 1)
})

test('a node votes only after the term of its floor, and only for a log that can have the committed entry', () => {
  const restored = createRaft('c', { founding, log: entries([1]) })
  restored.raiseVoteFloor({ term: 3, committed: { index: 5, term: 2 } })

  assert.equal(grants(restored, { term: 3, lastIndex: 5, lastTerm: 2 }), false)
  assert.equal(grants(restored, { term: 4, lastIndex: 4, lastTerm: 2 }), false)
  assert.equal(grants(restored, { term: 4, lastIndex: 9, lastTerm: 1 }), false)
  assert.equal(grants(restored, { term: 4, lastIndex: 5, lastTerm: 2 }), true)
})

test('a node below its floor campaigns neither by its timer nor for a leader that hands over', () => {
  const restored = createRaft('c', { founding, log: entries([1]) })
  restored.raiseVoteFloor({ term: 1, committed: { index: 5, term: 1 } })

  restored.step({ type: 'timeout_now', from: 'a', to: 'c', term: 1, index: 1 })
  for (let tick = 0; tick < 3 * electionTicks; tick++) restored.tick()

  assert.deepEqual(only(flush(restored), 'vote'), [])
})

test('a member with a history that the group has lost blocks no election', () => {
  const raft = createRaft('c', { founding, log: entries([1, 2]), hardState: { commit: 2 } })
  raft.raiseVoteFloor({ term: 2, committed: { index: 9, term: 1 } })

  assert.equal(grants(raft, { term: 3, lastIndex: 2, lastTerm: 2 }), true)
})
