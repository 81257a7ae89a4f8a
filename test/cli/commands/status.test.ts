/** The last lines of `flotilla status`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shortageOf } from '../../../cli/commands/health/shortage.ts'
import { describeHealth, describeScrubs } from '../../../cli/commands/pin/status.ts'
import { dutyLabel } from '../../../src/text/duty-label.ts'
import type { PeerId, Shortage } from '../../../src/types.ts'

const overview = { pins: 9, copies: { pinned: 18 }, problems: [] }
const counted = { ageMs: 0, pins: 9, short: 0, unreachable: 0, arriving: 0 }

// Evidence for: `status` counts before it reassures
test('"Nothing is wrong" needs a count that covers all pins and finds no copy missing', () => {
  assert.deepEqual(describeHealth(overview, counted), ['Nothing is wrong.'])
  assert.match(describeHealth(overview, null).join(), /is not known/)
  assert.match(describeHealth({ ...overview, pins: 10 }, counted).join(), /not counted yet/)
  assert.match(describeHealth({ ...overview, copies: { pinned: 16, pin_queued: 2 } }, counted).join(), /not counted yet/)
})

test('each figure comes with the command that lists its pins', () => {
  assert.deepEqual(describeHealth(overview, { ...counted, short: 1, arriving: 1 }), [
    '1 pin has no copy yet: flotilla status --filter arriving'
  ])
  assert.deepEqual(describeHealth({ ...overview, problems: ['b is away'] }, { ...counted, short: 5, unreachable: 2 }), [
    '2 pins have no copy that can be reached: flotilla status --filter unreachable',
    '5 pins have fewer copies than asked for: flotilla status --filter short',
    '',
    'Problems:',
    '- b is away'
  ])
})

/** A peer that answers with these counts in turn, and then repeats the last one. */
function counting(...counts: (Shortage | null)[]) {
  const peer = { calls: 0, shortage: async () => counts[Math.min(peer.calls++, counts.length - 1)] ?? null }
  return peer
}
const oldShortage = { ...counted, short: 1, ageMs: 60_000 }

test('a shortage from before the last copy was pinned is replaced by the next count', async () => {
  assert.deepEqual(await shortageOf(counting(oldShortage, oldShortage, counted), overview), counted)
})

test('a shortage is shown if the next count confirms it, and if no count follows', async () => {
  const confirmed = { ...counted, short: 2 }
  assert.deepEqual(await shortageOf(counting(oldShortage, confirmed, counted), overview), confirmed)
  assert.deepEqual(await shortageOf(counting(oldShortage, null), overview), oldShortage)
})

test('a shortage that has a cause is shown without a wait', async () => {
  for (const cause of [{ problems: ['b is away'] }, { copies: { pinned: 17, pinning: 1 } }])
    assert.deepEqual(await shortageOf(counting(oldShortage, counted), { ...overview, ...cause }), oldShortage)
})

test('running scrubs and the ends of the last ones are shown for the peers that have copies and report them', () => {
  const peer = (name: string) => ({ id: name as PeerId, name, pinned: 3 })
  const lines = describeScrubs([
    { ...peer('a'), scrubbing: { pins: 1, pinsLeft: 2, bytes: 500 } },
    { ...peer('b'), scrubEndAgeMs: 7_200_000 },
    { ...peer('empty'), pinned: 0, scrubEndAgeMs: 0 },
    peer('older')
  ])
  assert.deepEqual(lines, ['a is scrubbing: 1 pin checked, 2 pins left, 500 B read', 'The last scrub ended 2h ago on b'])
})

test('a peer is "draining" until it has counted its pins and found none', () => {
  const empty = { duty: 'drained', role: 'follower', kuboError: '', recordsAgeMs: 0, queued: 0, pinning: 0, pinned: 0, failed: 0 } as const
  assert.equal(dutyLabel(empty), 'drained')
  for (const doubt of [{ pinned: 1 }, { failed: 1 }, { kuboError: 'down' }, { recordsAgeMs: null }, { role: 'unreachable' }] as const)
    assert.equal(dutyLabel({ ...empty, ...doubt }), 'draining', JSON.stringify(doubt))
})
