/** The time of the cluster, from the clocks that the members report. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Roster, type RosterParts } from '../../../cluster/peers/roster.ts'
import type { PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

test('the last report of an absent peer does not make a majority with one wrong clock', () => {
  const [nowMs, wrongMs] = [1_000, 9_000_000]
  const connected = new Set(['right', 'wrong'])
  // Only what the time depends on.
  const parts = {
    self: 'self',
    clock: new ManualClock({ wallMs: wrongMs }),
    timeSources: () => ['self', 'right', 'wrong'],
    isConnected: (peer: PeerId) => connected.has(peer),
    monitor: { of: (peer: PeerId) => ({ ageMs: 0, report: { wallMs: peer === 'right' ? nowMs : wrongMs } }) }
  } as unknown as RosterParts
  const roster = new Roster(parts, { tags: {}, spreadOver: [], lostAfterMs: 0 })
  assert.equal(roster.agreedTimeMs(), wrongMs)

  connected.delete('wrong')

  assert.equal(roster.agreedTimeMs(), nowMs)
})
