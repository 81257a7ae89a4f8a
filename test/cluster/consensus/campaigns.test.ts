import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Campaigns } from '../../../cluster/consensus/campaigns.ts'
import type { RaftTiming } from '../../../cluster/consensus/settings.ts'
import type { Message, RaftStatus } from '../../../cluster/raft/types.ts'
import type { PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

/** Peer `b` has lost its leader, and the first answer to its pre-vote takes 300 ms. */
async function vacancy() {
  const clock = new ManualClock()
  const state = { campaigns: 0, isBarred: false }
  const core = () => ({ leader: null, status: () => ({ lastIndex: 5, term: 1 }) as RaftStatus })
  const parts = { clock, core, random: () => 0, campaign: () => state.campaigns++, isBarred: () => state.isBarred }
  const campaigns = new Campaigns({ ...parts, signal: new AbortController().signal }, { electionMs: 5_000 } as RaftTiming)
  campaigns.onDisconnected('leader' as PeerId, { wasLeader: true })
  const campaignsIn = async (ms: number) => {
    state.campaigns = 0
    for (let passedMs = 0; passedMs < ms; passedMs += 10) await clock.advance(10)
    return state.campaigns
  }
  assert.ok(await campaignsIn(310))
  const admits = (fields: object) => campaigns.admits({ to: 'b', term: 2, isPreVote: true, ...fields } as Message)
  return { state, campaignsIn, admits, grant: () => admits({ type: 'vote_reply', from: 'c', rejected: false }) }
}

test('an election gets three round trips before the next campaign, and a barred peer starts none', async () => {
  const { state, campaignsIn, grant } = await vacancy()
  assert.equal(grant(), true)
  assert.deepEqual([await campaignsIn(850), await campaignsIn(500)], [0, 1])
  state.isBarred = true
  assert.equal(await campaignsIn(3_000), 0)
})

test('a peer yields for one round to a candidate with a longer log, or else a lower id', async () => {
  for (const [from, lastIndex, yields] of [
    ['a', 5, true],
    ['c', 6, true],
    ['c', 5, false],
    ['a', 4, false]
  ] as const) {
    const { admits, grant, campaignsIn } = await vacancy()
    assert.equal(admits({ type: 'vote', from, lastIndex }), true)
    assert.equal(grant(), !yields)
    await campaignsIn(1_000)
    assert.equal(grant(), true)
  }
})
