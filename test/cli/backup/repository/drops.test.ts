import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Compared, nextTrend, snapshotsBeforeDrops, type Turnover } from '../../../../cli/backup/repository/drops.ts'

interface Run {
  readonly pins: number
  readonly wentPins?: number
  readonly neverHadPins?: number
  readonly dropShareMax?: number
  readonly turnover?: Turnover
}

function snapshotOf(sequence: number, { pins, neverHadPins = 0 }: Run): Compared {
  return { id: `${sequence}`, sequence, pins, neverHadPins, state: 'complete', cluster: 'c', origins: [], prefix: '' }
}

/** The pins of the snapshots that are held at the end, if each run is followed by a prune that keeps `last`. */
function heldAfter(runs: readonly Run[], last = 1): readonly number[] {
  let snapshots: Compared[] = []
  for (const [at, run] of runs.entries()) {
    const next = snapshotOf(at + 1, run)
    snapshots.push({ ...next, trend: nextTrend(snapshots, next, run) })
    const held = snapshotsBeforeDrops(snapshots)
    snapshots = snapshots.filter(({ id, sequence }) => held.has(id) || sequence > next.sequence - last)
  }
  return snapshots.filter(({ id }) => snapshotsBeforeDrops(snapshots).has(id)).map(({ pins }) => pins)
}

test('a drop is large above a fifth and from ten pins on, or if it halves a few pins', () => {
  const isLarge = (before: number, after: number) => heldAfter([{ pins: before }, { pins: after }]).length > 0
  assert.deepEqual([isLarge(100, 79), isLarge(30, 20), isLarge(4, 2), isLarge(1, 0)], [true, true, true, true])
  assert.deepEqual([isLarge(100, 80), isLarge(30, 21), isLarge(0, 0)], [false, false, false])
  assert.deepEqual(heldAfter([{ pins: 100 }, { pins: 0, dropShareMax: 1 }, { pins: 0 }]), [])
})

test('a slow drain holds the fullest snapshot that is left, and steady turnover holds none', () => {
  const drain = Array.from({ length: 30 }, (_, night) => ({ pins: 1_000 - 10 * night }))
  assert.deepEqual([heldAfter(drain, 25), heldAfter(drain, 7)], [[1_000], [860]])
  assert.deepEqual(heldAfter(drain.map(() => ({ pins: 1_000, wentPins: 100 }))), [])
})

function turnoverOf(counts: Partial<Turnover>): Turnover {
  return { expired: 0, replaced: 0, cameExpiring: 0, permanent: 0, wentPermanent: 0, ...counts }
}

test('expiry lowers the total for good without a drop, and a later removal is measured against the rest', () => {
  const expiring = [1_000, 700, 400, 100, 100].map((pins, night, all) => {
    const wentPins = (all[night - 1] ?? pins) - pins
    return { pins, wentPins, turnover: turnoverOf({ expired: wentPins }) }
  })
  assert.deepEqual(heldAfter(expiring), [])
  assert.deepEqual(heldAfter([...expiring, ...[90, 80, 70].map(pins => ({ pins, wentPins: 10 }))]), [80])
})

test('planned turnover hides neither a sudden nor a slow removal of other pins', () => {
  const previews = { expired: 300, cameExpiring: 300 }
  const after = (went: number, counts: Partial<Turnover>) =>
    heldAfter([{ pins: 1_000 }, { pins: 1_000 - went, wentPins: 300 + went, turnover: turnoverOf({ ...previews, ...counts }) }])
  assert.deepEqual([after(140, {}), after(141, {})], [[], [1_000]])
  assert.deepEqual([after(2, { permanent: 5, wentPermanent: 2 }), after(3, { permanent: 5, wentPermanent: 3 })], [[], [1_000]])
  // The number of previews goes up and down by more than the ten pins that are removed each night.
  const drain = Array.from({ length: 30 }, (_, night) => {
    const [expired, cameExpiring] = night % 2 === 1 ? [320, 300] : [300, 320]
    return { pins: 1_000 - 10 * night - 20 * (night % 2), wentPins: expired + 10, turnover: turnoverOf({ expired, cameExpiring }) }
  })
  assert.equal(heldAfter(drain).length, 1)
})

test('dead CIDs neither cause a drop nor hide one', () => {
  assert.deepEqual(heldAfter([{ pins: 900, neverHadPins: 800 }, { pins: 100 }]), [])
  assert.deepEqual(heldAfter([{ pins: 100 }, { pins: 100, neverHadPins: 90 }]), [100])
})

test('snapshots of 0.3.0 are compared by their totals, and the next run passes the result on', () => {
  const old = [12, 0, 1].map((pins, at) => snapshotOf(at + 1, { pins }))
  assert.deepEqual([...snapshotsBeforeDrops(old)], [['1', 12]])
  assert.deepEqual(nextTrend(old, snapshotOf(4, { pins: 1 }), {}).drops, { 1: 12 })
})
