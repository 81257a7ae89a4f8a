import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  attemptAfter,
  bytesToRelease,
  drainMsAfter,
  fullnessOf,
  type GcAttempt,
  type GcSituation,
  hasTurn,
  isCollectionDue,
  overridesAfter
} from '../../../../cluster/features/auto-gc/gc-decision.ts'
import type { PeerId } from '../../../../src/types.ts'

const used = (percent: number) => ({ freeBytes: (100 - percent) * 1e6, maxBytes: 100e6 })

function attempt(from: number, to: number, { last, hasFailed = false }: { last?: GcAttempt; hasFailed?: boolean } = {}): GcAttempt {
  return attemptAfter(last, { before: used(from), space: used(to), endMs: 0, tookMs: 1_000, hasFailed })
}

/** An attempt that has kept the content of removed pins. */
function keeping(from: number, to: number, { last, hasReleased = false }: { last?: GcAttempt; hasReleased?: boolean } = {}): GcAttempt {
  const outcome = { before: used(from), space: used(to), endMs: 0, tookMs: 1_000, hasFailed: false }
  return attemptAfter(last, { ...outcome, hasKeptRemoved: true, hasReleased })
}

function isDue(percent: number, situation: Partial<GcSituation> = {}): boolean {
  return isCollectionDue({ nowMs: 0, space: used(percent), last: undefined, copies: 1_000, unpins: 0, ...situation })
}

test('a member collects once it is short of space, and not while its space is unknown', () => {
  assert.deepEqual([isDue(70), isDue(76), isDue(0, { space: { freeBytes: null } })], [false, true, false])
})

test('after a collection that has freed much, a disk that fills within seconds is collected again at once', () => {
  const last = attempt(76, 50)
  assert.deepEqual([isDue(70, { last }), isDue(76, { last })], [false, true])
})

test('a member that frees little waits twice as long each time, up to a day', () => {
  let last = attempt(81, 80)
  assert.deepEqual([isDue(80, { last, nowMs: 59_000 }), isDue(80, { last, nowMs: 60_000 })], [false, true])
  assert.equal(attempt(80, 80, { last }).backoffMs, 120_000)
  for (let count = 0; count < 20; count++) last = attempt(80, 80, { last })
  assert.equal(last.backoffMs, 86_400_000)
  assert.equal(attempt(90, 80, { last }).backoffMs, 0)
})

test('removed pins end the backoff, but not the rest, and a few among many only if space is running out', () => {
  const last = attempt(80, 80)
  assert.equal(isDue(80, { last, nowMs: 8_000, unpins: 10 }), false)
  assert.equal(isDue(80, { last, nowMs: 9_000, unpins: 10 }), true)
  assert.equal(isDue(80, { last, nowMs: 9_000, unpins: 1 }), false)
  assert.equal(isDue(95, { last: attempt(95, 95), nowMs: 9_000, unpins: 1 }), true)
})

test('a member that fills up with pins tries a few more times before moves stop, and not all the time', () => {
  let last = attempt(76, 76)
  const attempts: number[] = []
  for (let percent = 76; percent < 94; percent += 0.5) {
    if (!isDue(percent, { last })) continue
    attempts.push(percent)
    last = attempt(percent, percent, { last })
  }
  assert.deepEqual(attempts, [83, 85, 87.5, 89, 90, 92.5, 93.5])
})

test('removed pins make no collection due while the member has room, or does not fill up', () => {
  for (const percent of [80, 89]) {
    const last = keeping(percent, percent)
    assert.equal(isDue(percent, { last, hasRemovals: true, nowMs: 59_000 }), false)
    assert.equal(bytesToRelease({ space: used(percent), last, hasRemovals: true }), 0)
    assert.equal(last.backoff, 'little')
  }
})

test('a member that is about to refuse uploads gives up removed content, and more each time that this frees too little', () => {
  const releasedAt = (percent: number, last?: GcAttempt, hasRemovals = false) => bytesToRelease({ space: used(percent), last, hasRemovals })
  assert.deepEqual([releasedAt(84, keeping(76, 76)), releasedAt(85, keeping(84, 84)), releasedAt(96)], [0, 5e6, 0])
  const inVain = keeping(96, 96, { hasReleased: true })
  assert.deepEqual([releasedAt(96, keeping(96, 96)), releasedAt(96, inVain), isDue(96, { last: inVain })], [16e6, 64e6, true])
  assert.equal(releasedAt(88, keeping(96, 80, { last: inVain, hasReleased: true })), 8e6)
  const last = attempt(96, 96)
  assert.deepEqual([releasedAt(96, last), isDue(96, { last, nowMs: 9_000 })], [0, false])
  assert.deepEqual([releasedAt(96, last, true), isDue(96, { last, nowMs: 9_000, hasRemovals: true })], [16e6, true])
})

test('a nearly full member gives up removed content although it does not fill up', () => {
  const last = keeping(92, 92)
  assert.deepEqual([bytesToRelease({ space: used(92), last }), isDue(92, { last })], [12e6, true])
})

test('a member is out of room only after an attempt has left it so, and not through what its running pins will take', () => {
  const isOut = (last: GcAttempt | undefined, promisedBytes = 0) => fullnessOf({ space: used(96), last, promisedBytes }).isOutOfRoom
  assert.deepEqual(
    [isOut(undefined), isOut(attempt(92, 92)), isOut(attempt(96, 96)), isOut(attempt(96, 96), 10e6)],
    [false, false, true, false]
  )
})

test('a member that was too busy tries again soon, and waits longer for its uploads', () => {
  const first = attempt(80, 80, { hasFailed: true })
  const second = attempt(80, 80, { last: first, hasFailed: true })
  assert.equal(isDue(80, { last: first, nowMs: 9_000 }), true)
  assert.deepEqual([undefined, first, second, attempt(80, 50, { last: second })].map(drainMsAfter), [5_000, 10_000, 20_000, 5_000])
})

test('a quarter of the members collect at a time, the earliest claims first, and one more if its space is tight', () => {
  const claim = (peer: string, claimedAt: number) => ({ peer: peer as PeerId, claimedAt })
  const turn = (members: number, percent: number, ...others: ReturnType<typeof claim>[]) =>
    hasTurn(claim('m', 5), others, { members, space: used(percent) })
  assert.deepEqual(
    [turn(4, 80), turn(4, 80, claim('a', 6)), turn(4, 80, claim('z', 5)), turn(8, 80, claim('a', 4))],
    [true, true, true, true]
  )
  assert.deepEqual([turn(4, 80, claim('z', 4)), turn(4, 80, claim('a', 5))], [false, false])
  assert.deepEqual(
    [turn(4, 85, claim('a', 4)), turn(4, 92, claim('a', 4), claim('b', 4)), turn(2, 92, claim('a', 4))],
    [true, false, false]
  )
})

test('only a nearly full member overrides work: fetches after one failure, and the uploads of customers after the longest wait', () => {
  const levels: unknown[] = []
  for (let last: GcAttempt | undefined; levels.length < 8; last = attempt(95, 95, { ...(last && { last }), hasFailed: true })) {
    levels.push(overridesAfter(last, used(95)))
    assert.equal(overridesAfter(last, used(80)), undefined)
  }
  assert.deepEqual(levels, [undefined, ...new Array(6).fill('fetches'), 'uploads of customers'])
})

test('a member that has kept blocks looks again within ten minutes, because they become garbage by themselves', () => {
  let last: GcAttempt | undefined
  for (let count = 0; count < 20; count++)
    last = attemptAfter(last, { before: used(80), space: used(80), endMs: 0, tookMs: 1, hasFailed: false, hasKept: true })
  assert.equal(last?.backoffMs, 600_000)
  assert.equal(
    attemptAfter(last, { before: used(95), space: used(95), endMs: 0, tookMs: 1, hasFailed: false, hasKept: true }).backoffMs,
    60_000
  )
})

test('the long wait after collections that freed little does not delay the retry of a failed one', () => {
  let last = attempt(80, 80)
  for (let count = 0; count < 20; count++) last = attempt(80, 80, { last })
  assert.equal(attempt(80, 80, { last, hasFailed: true }).backoffMs, 2_000)
})
