import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ArrivingPins } from '../../../../cluster/features/auto-gc/arriving-pins.ts'
import { type Claim, claimOnUnknown, doubtMsOf, hourMs, isKept } from '../../../../cluster/features/auto-gc/grace-rule.ts'
import type { Cause } from '../../../../cluster/space/grace-periods.ts'
import type { PinChange } from '../../../../cluster/state/draft.ts'
import type { PeerStatus, Pin, PinStatus } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import fc from '../../../support/fast-check.ts'
import { examplePin } from '../../../support/pins.ts'

const minuteMs = 60_000

/** Of an entry from the time 0. */
function kept(cause: Cause, atMs: number, { claims = [] as Claim[], isNearlyFull = false, owner = undefined as string | undefined } = {}) {
  return isKept({ root: testCid(1), cause, since: 0, owner }, { searchedAt: atMs, claims, isNearlyFull })
}

test('stored blocks have an hour, and those of a customer only a minute on a nearly full member', () => {
  const times = [minuteMs, minuteMs + 1, hourMs, hourMs + 1]
  const row = (cause: Cause, isNearlyFull: boolean) => times.map(atMs => kept(cause, atMs, { isNearlyFull }))
  assert.deepEqual(row('stored', false), [true, true, true, false])
  assert.deepEqual(row('stored', true), [true, true, true, false])
  assert.deepEqual(row('provisional', false), [true, true, true, false])
  assert.deepEqual(row('provisional', true), [true, false, false, false])
})

test('a removed copy is garbage at once, unless it was removed after the search for incomplete pins began', () => {
  assert.deepEqual([kept('removed', 1), kept('removed', -1)], [false, true])
})

test('a pin that is being copied keeps what it could count on when it was agreed, for however long it takes', () => {
  const weekMs = 7 * 24 * hourMs
  const since = (cause: Cause, ms: number, isNearlyFull: boolean) => kept(cause, weekMs, { claims: [{ since: ms }], isNearlyFull })
  assert.deepEqual([since('removed', -1, true), since('removed', 1, true)], [true, false])
  assert.deepEqual([since('stored', hourMs, true), since('stored', hourMs + 1, true)], [true, false])
  assert.deepEqual([since('removed', hourMs, false), since('removed', hourMs + 1, false)], [true, false])
})

test("on a nearly full member, a customer's pin keeps only that customer's blocks", () => {
  const claims = [{ since: -1, owner: 'ann/' }]
  const owners = ['ann/', 'ann/site/', 'bob/', undefined]
  const row = (isNearlyFull: boolean) => owners.map(owner => kept('removed by a customer', hourMs, { claims, isNearlyFull, owner }))
  assert.deepEqual(row(true), [true, true, false, false])
  assert.deepEqual(row(false), [true, true, true, true])
})

test('unknown blocks stop a collection for a pin that may need them, but those of customers never stop a nearly full member', () => {
  const stops = (cause: Cause, since: number, isNearlyFull: boolean) =>
    claimOnUnknown({ cause, since: 0 }, { claims: [{ since }], isNearlyFull }) !== undefined
  assert.deepEqual([stops('removed', -1, true), stops('removed', 1, false), stops('stored', hourMs, true)], [true, false, true])
  assert.deepEqual(
    [stops('provisional', -1, false), stops('provisional', -1, true), stops('removed by a customer', -1, true)],
    [true, false, false]
  )
})

function arrivingPin(timestamp = 0) {
  const [time, fetched] = [{ ms: 0 }, { ms: 0 }]
  const arriving = new ArrivingPins({
    nowMs: () => time.ms,
    longFetches: () => [[examplePin.cid, fetched.ms]],
    hasArrived: ({ name }) => name === 'arrived',
    ownerOf: () => undefined
  })
  const pin: Pin = { ...examplePin, timestamp }
  arriving.onPins([{ cid: pin.cid, before: undefined, after: pin } as PinChange])
  const idleMs = (copies: readonly Partial<PeerStatus>[]) => {
    const peers = new Map(copies.map((copy, number) => [String(number), { attemptCount: 0, progress: null, ...copy }]))
    arriving.onSearch()
    return arriving.idleMs(pin, { peers } as unknown as PinStatus)
  }
  return { time, fetched, arriving, pin, idleMs }
}

test('a pin keeps what it only may need for an hour, a minute on a nearly full member, and not on one that is out of room', () => {
  const levels = [
    [false, false],
    [true, false],
    [true, true]
  ] as const
  assert.deepEqual(
    levels.map(([isNearlyFull, isOutOfRoom]) => doubtMsOf({ isNearlyFull, isOutOfRoom })),
    [hourMs, minuteMs, 0]
  )
})

test('only a block that no holder has had ends the idle time of a pin, whatever the statuses and attempts of its holders are', async () => {
  const copy = fc.record({
    status: fc.constantFrom('pin_queued', 'pinning', 'pin_error', 'cluster_error', 'remote'),
    attemptCount: fc.nat(2),
    progress: fc.option(fc.record({ nodes: fc.nat(5), bytes: fc.constant(null) }))
  })
  await fc.assert(
    fc.property(fc.array(fc.array(copy, { maxLength: 3 })), looks => {
      const { time, idleMs } = arrivingPin()
      time.ms = 5 * hourMs
      assert.equal(idleMs([{ progress: { nodes: 5, bytes: null } }]), 0)
      for (const [at, copies] of looks.entries()) {
        time.ms += minuteMs
        assert.equal(idleMs(copies), (at + 1) * minuteMs)
      }
      assert.equal(idleMs([{ progress: { nodes: 6, bytes: null } }]), 0)
    })
  )
})

test('the progress of a long fetch counts although this peer sees its holder only between attempts', () => {
  const { time, fetched, idleMs } = arrivingPin()
  const idle = [10_000, 20_000, 20_000].map(ms => {
    time.ms += hourMs
    fetched.ms = ms
    return idleMs([{ status: 'pin_error', attemptCount: 1 }])
  })
  assert.deepEqual(idle, [0, 0, hourMs])
})

test('neither the old date of an import nor a repeated request moves the time at which a pin was agreed', () => {
  const { time, arriving, pin } = arrivingPin(-1e12)
  const agreedAt = arriving.agreedAt(pin)
  assert.ok(agreedAt <= 0 && agreedAt > -hourMs)
  time.ms = hourMs
  const renewed = { ...pin, timestamp: hourMs }
  arriving.onPins([{ cid: pin.cid, before: pin, after: renewed } as PinChange])
  assert.equal(arriving.agreedAt(renewed), agreedAt)
})

test('a pin inherits the claims of versions that were replaced before they had arrived, but not through an endless stream of them', () => {
  const { time, arriving, pin } = arrivingPin()
  let previous = pin
  const replace = (name = '') => {
    time.ms += minuteMs
    const next = { ...pin, cid: testCid(time.ms), name, timestamp: time.ms }
    arriving.onPins([{ cid: next.cid, after: next } as PinChange, { cid: previous.cid, before: previous } as PinChange])
    previous = next
    return (time.ms - arriving.inheritedSince({ since: time.ms })) / minuteMs
  }
  assert.deepEqual([replace(), replace('arrived'), replace()], [1, 2, 0])
  assert.equal(arriving.inheritedSince({ since: 2 * minuteMs, owner: 'ann/' }), 2 * minuteMs)
  assert.equal(Array.from({ length: 50 }, () => replace()).at(-1), 16)
})

test('pins that come and go pass a claim on for one hour, however long each has stayed', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 200 }), { maxLength: 12 }), lifetimes => {
      const { time, arriving, pin } = arrivingPin()
      let previous = pin
      for (const minutes of lifetimes) {
        time.ms += minutes * minuteMs
        const next = { ...pin, cid: testCid(time.ms), timestamp: time.ms }
        arriving.onPins([{ cid: next.cid, after: next } as PinChange, { cid: previous.cid, before: previous } as PinChange])
        previous = next
      }
      assert.equal(arriving.inheritedSince({ since: time.ms }), Math.max(0, time.ms - hourMs))
    })
  )
})
