import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterTime, type ClusterTimeParts, timeOfMajority } from '../../../cluster/reports/cluster-time.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { startCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const dayMs = 86_400_000
const trueMs = 1_000 * dayMs

/** The time at the first of these members. Each of the others is live, absent, or has never reported. */
function timeAt(clocks: readonly number[], states: readonly string[], timeSources = [...clocks.keys()]) {
  const clock = new ManualClock({ wallMs: clocks[0] ?? 0 })
  const parts = {
    self: 0,
    clock,
    consensus: { members: clocks.map((_, id) => ({ id })), timeSources, readBarrier: async () => {} },
    isConnected: (peer: number) => states[peer - 1] === 'live',
    monitor: { of: (peer: number) => (states[peer - 1] === 'unknown' ? undefined : { ageMs: 0, report: { wallMs: clocks[peer] } }) }
  }
  return { clock, time: new ClusterTime(parts as unknown as ClusterTimeParts) } // numbers stand for ids
}

// Evidence for: One clock is wrong
test('a time is reached when a majority of the voters has reached it', () => {
  assert.equal(timeOfMajority([100]), 100)
  assert.equal(timeOfMajority([100, 9_000]), 100, 'of two both are needed')
  assert.equal(timeOfMajority([100, 9_000, 110]), 110, 'one ahead by far changes nothing')
  assert.equal(timeOfMajority([100, 0, 110]), 100, 'nor does one behind')
  assert.equal(timeOfMajority([100, null, 110]), 100)
  assert.equal(timeOfMajority([100, null, null]), null)
  assert.equal(timeOfMajority([1, 2, 3, 4, 5]), 3)
})

test('the last report of an absent peer does not make a majority with one wrong clock', () => {
  const clocks = [2 * trueMs, trueMs, 2 * trueMs]
  assert.equal(timeAt(clocks, ['live', 'live']).time.agreedMs(), 2 * trueMs)
  assert.equal(timeAt(clocks, ['live', 'absent']).time.agreedMs(), trueMs)
})

test('with one wrong clock no deadline starts or passes early, whoever is absent, and also at a peer that is a majority alone', () => {
  const kinds = ['live', 'absent', 'unknown']
  const allClocks = [0, 1, 2].flatMap(wrong => [-dayMs, dayMs].map(offset => [trueMs, trueMs, trueMs].with(wrong, trueMs + offset)))
  for (const clocks of allClocks)
    for (const states of kinds.flatMap(one => kinds.map(other => [one, other])))
      for (const sources of [[0], [0, 1, 2]]) {
        const { time } = timeAt(clocks, states, sources)
        const which = JSON.stringify({ clocks, states, sources })
        assert.ok(time.passedMs() <= trueMs && (time.agreedMs() ?? 0) <= trueMs, which)
        if (states.some(state => state !== 'unknown')) assert.ok(time.latestMs() >= trueMs, which)
        if (!states.includes('unknown')) assert.deepEqual([time.passedMs(), time.latestMs()], [trueMs, trueMs], which)
      }
})

test('after a start a deadline waits for a second clock, and takes the only one if no member reports', async () => {
  for (const state of ['live', 'unknown']) {
    const states = ['unknown']
    const { time, clock } = timeAt([trueMs - dayMs, trueMs], states)
    const start = time.awaitClocks({}).then(time.latestMs)
    await clock.advance(1_000)
    states[0] = state
    await clock.advance(4_000)
    assert.equal((await start) >= trueMs, state === 'live')
  }
})

// Evidence for: One clock is wrong
test('a leader with a wrong clock and one other member end no pin, hold, token or invitation early, and health names both', async () => {
  for (const offsetMs of [-40 * dayMs, 40 * dayMs]) {
    const wallMs = (number: number) => Date.now() + (number === 0 ? offsetMs : 0)
    await using cluster = await startCluster({ peers: 2, wallMs, settings: { unpinDelayMs: 2 * dayMs } })
    const [cid, forMs] = [inline('letter'), 2 * dayMs]
    const pin = await cluster.pin(cid, { expireInMs: forMs })
    await cluster.unpin(cid)
    const ends = {
      pin: pin.expireAt,
      hold: (await cluster.status(cid)).heldUntil,
      token: (await cluster.addToken('ann', { forMs })).expireAt,
      renewal: (await cluster.changeToken('ann', { forMs })).expireAt,
      grace: (await cluster.rotateToken('ann', { graceMs: forMs })).graceUntil,
      invitation: (await cluster.invite({ forMs })).expireAt
    }
    for (const [what, end] of Object.entries(ends)) assert.ok((end ?? 0) > Date.now() + dayMs, what)
    const imported = await Array.fromAsync(cluster.importPins(ReadableStream.from([{ ...pin, expireAt: Date.now() + dayMs }])))
    assert.equal(imported.at(-1)?.added, 1)
    assert.match((await cluster.overview()).problems.join(), /The clocks of peer-\d.* peer-\d differ by 40 days/)
  }
})

test('health names the one wrong clock of three, also while another peer is down', async () => {
  await using cluster = await startCluster({ peers: 3, wallMs: number => Date.now() - (number === 1 ? 40 * dayMs : 0) })
  const named = async () => (await cluster.overview()).problemDetails?.flatMap(({ code, text }) => (code === 'clock-wrong' ? text : []))
  const expected = ['peer-1: its clock is 40 days behind those of the other peers.']
  assert.deepEqual(await named(), expected)
  await cluster.member(2).stop()
  await until('it is missed', async () => (await cluster.overview()).votersReached === 2)
  assert.deepEqual(await named(), expected)
})
