import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freeBytesAt, hasReached, roomUntil } from '../../../cluster/reports/member-space.ts'

const gib = 2 ** 30
const thresholds = ['crowded', 'short', 'nearly full', 'moves stop', 'full'] as const

test('a filling Kubo reaches the thresholds in order, whatever its limit and its disk', () => {
  const sizes = [0, 1e6, 40e6, gib, 10 * gib, 1e12, 1e15]
  for (const maxBytes of sizes)
    for (const totalBytes of sizes.filter(size => size <= maxBytes)) {
      const levels = thresholds.map(threshold => freeBytesAt(threshold, { maxBytes, totalBytes }))
      assert.deepEqual(
        levels,
        levels.toSorted((one, other) => other - one),
        `limit ${maxBytes}, total ${totalBytes}`
      )
    }
})

test('uploads stop at 1 % of the limit or 1 GiB, moves before that, and the warning comes at a tenth', () => {
  assert.deepEqual(
    thresholds.slice(2).map(threshold => freeBytesAt(threshold, { maxBytes: 10_000 })),
    [1_000, 595, 100]
  )
  assert.equal(freeBytesAt('full', { maxBytes: 1_000 * gib }), gib)
})

test('the warning comes at a tenth of the disk, however far the limit is above it', () => {
  for (const totalBytes of [2 * gib, 5 * gib, 100 * gib, 1e15])
    for (const maxBytes of [totalBytes, 3 * totalBytes, 2 ** 64]) {
      const isNearlyFullAt = (share: number) => hasReached('nearly full', { freeBytes: share * totalBytes, totalBytes, maxBytes })
      assert.deepEqual([isNearlyFullAt(0.101), isNearlyFullAt(0.099)], [false, true], `limit ${maxBytes}, total ${totalBytes}`)
    }
})

test('unknown free space reaches no threshold, and is no room', () => {
  assert.equal(hasReached('full', { freeBytes: null, maxBytes: gib }), false)
  assert.equal(roomUntil('full', { freeBytes: null, maxBytes: gib }), null)
})
