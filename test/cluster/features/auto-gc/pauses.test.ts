import assert from 'node:assert/strict'
import { test } from 'node:test'
import { automaticPausesOf, isInForce, operatorPause, type PauseFacts } from '../../../../cluster/features/auto-gc/pauses.ts'
import type { PeerId, ProblemCode } from '../../../../src/types.ts'

const dayMs = 86_400_000
const [self, other] = ['self', 'other'] as [PeerId, PeerId]
const withRoom = { isNearlyFull: false, isOutOfRoom: false }

function pausesOf(facts: Partial<PauseFacts>) {
  const none = { problems: [], unlistedRemoval: undefined, unknownUploadAt: undefined, recoveredAt: undefined }
  return automaticPausesOf({ self, fullness: withRoom, ...none, ...facts })
}

test('lost pins pause all members, and lost or unreadable copies the member that has them', () => {
  const isPaused = (code: ProblemCode) => [self, other].map(peer => pausesOf({ problems: [{ code, since: 0, peers: [peer] }] }).length > 0)
  for (const code of ['pins-lost-everywhere', 'holders-unreachable'] as const) assert.deepEqual(isPaused(code), [true, true])
  for (const code of ['pins-lost', 'pins-unreadable'] as const) assert.deepEqual(isPaused(code), [true, false])
  for (const code of ['peer-unreachable', 'pins-failed', 'kubo-full'] as const) assert.deepEqual(isPaused(code), [false, false])
})

test('a problem about single pins pauses for a bounded time, and not a member that is out of room', () => {
  const levels = [withRoom, { isNearlyFull: true, isOutOfRoom: false }, { isNearlyFull: true, isOutOfRoom: true }]
  const ends = (code: ProblemCode) =>
    levels.map(fullness => pausesOf({ fullness, problems: [{ code, since: 0, peers: [self] }] })[0]?.until)
  assert.deepEqual(ends('holders-unreachable'), [3_600_000, 60_000, undefined])
  for (const code of ['pins-lost-everywhere', 'pins-lost', 'pins-unreadable'] as const)
    assert.deepEqual(ends(code), [dayMs, dayMs, undefined])
  assert.deepEqual(ends('state-differs'), [null, null, null])
})

test('mass removals that skip the trash hold up a collection for a day at most', () => {
  const counts = [dayMs - 1, dayMs].map(waitedMs => pausesOf({ unlistedRemoval: { last: 0, waitedMs } }).length)
  assert.deepEqual(counts, [1, 0])
})

test('lifting ends the pauses that have begun, but neither later ones, nor any if its clock was wrong', () => {
  const holds = (since: number, resumedAt: number) => isInForce({ reason: '', since, until: null }, { pause: null, resumedAt }, 10)
  assert.deepEqual([holds(4, 5), holds(6, 5), holds(4, dayMs)], [false, true, true])
})

test("an operator's pause ends at its time", () => {
  const decision = { pause: { since: 0, until: 5, reason: '' }, resumedAt: 0 }
  assert.deepEqual([operatorPause(decision, 4).length, operatorPause(decision, 5).length], [1, 0])
})
