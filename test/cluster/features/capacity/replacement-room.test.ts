import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { roomForReplacement } from '../../../../cluster/features/capacity/replacement-room.ts'
import type { CountedGroup } from '../../../../cluster/placement/move-estimates.ts'
import { hasReached } from '../../../../cluster/reports/member-space.ts'
import { gb, memberId, sizedMember } from '../../../support/sized-members.ts'

function on(count: number, ...numbers: number[]): CountedGroup {
  return { type: 'pin', allocations: numbers.map(memberId), count }
}

const pairs = [on(1_000, 0, 1), on(1_000, 0, 2), on(1_000, 1, 2)]
const three = (usedGb: number, last: Parameters<typeof sizedMember>[2] = {}) =>
  [0, 1, 2].map(number => sizedMember(number, 100, { usedGb, ...(number === 2 && last) }))
const lacking = (missingGb: number, number: number) => ({ missingBytes: missingGb * gb, hardestToReplace: memberId(number) })

test('three members with two copies can replace one up to 63 %, because moves stop before a disk is full', () => {
  assert.deepEqual(roomForReplacement(three(63), pairs), { missingBytes: 0 })
  assert.deepEqual(roomForReplacement(three(64), pairs), lacking(2, 0))
  assert.deepEqual(roomForReplacement([...three(90), sizedMember(3, 100)], pairs), { missingBytes: 0 }, 'an added peer is the remedy')
})

test('room on a member that has the pins already is of no use', () => {
  const members = [sizedMember(0, 100, { usedGb: 50 }), sizedMember(1, 1_000, { usedGb: 50 }), sizedMember(2, 20)]
  assert.deepEqual(roomForReplacement(members, [on(100, 0, 1)]), lacking(31, 0))
})

test('a pin is not split over several members', () => {
  const members = [sizedMember(0, 100, { usedGb: 30 }), sizedMember(1, 20), sizedMember(2, 20)]
  assert.deepEqual(roomForReplacement(members, [on(1, 0)]), lacking(30, 0))
  assert.deepEqual(roomForReplacement(members, [on(30, 0)]), { missingBytes: 0 })
})

test('a cordoned member offers no room, and neither does one that shares a Kubo with a holder', () => {
  assert.deepEqual(roomForReplacement(three(10, { isCordoned: true }), pairs), lacking(5, 0))
  const shared = [0, 1].map(number => sizedMember(number, 100, { usedGb: 30, kuboId: 'k' }))
  assert.deepEqual(roomForReplacement([...shared, sizedMember(2, 20)], [on(100, 0)]), lacking(11, 0))
})

test('nothing is said of unknown sizes, during an outage or a drain, or if no pin could move', () => {
  for (const state of [{ usedBytes: undefined }, { freeBytes: null }, { isAlive: false }, { kuboOutage: 'down' }, { isDraining: true }])
    assert.deepEqual(roomForReplacement(three(10, state), pairs), {}, JSON.stringify(state))
  for (const groups of [[], [on(5)], [on(5, 0, 1, 2)]]) assert.deepEqual(roomForReplacement(three(90), groups), {})
  const drained = sizedMember(3, 100, { isDraining: true, isAlive: false })
  assert.deepEqual(roomForReplacement([...three(10), drained], pairs), { missingBytes: 0 }, 'a finished drain is no obstacle')
})

test('many pins on every peer do not make the few that move look small', () => {
  const groups = [...pairs, on(1_000_000)]
  assert.deepEqual(roomForReplacement(three(70), groups), {})
  assert.deepEqual(roomForReplacement(three(60), groups), { missingBytes: 0 })
})

test('disks of the size that the tutorial asks for can replace a machine, and are not nearly full afterwards', async () => {
  const tutorial = await readFile(new URL('../../../../docs/production.md', import.meta.url), 'utf8')
  assert.match(tutorial, /total content × copies ÷ \(machines − 1\), but at most the total content; plus a half/)
  assert.match(tutorial, /Kubo may fill nine tenths/)
  const contentGb = 1_000
  const setsOf = (size: number, below: number): number[][] =>
    size === 0 ? [[]] : Array.from({ length: below }, (_, last) => setsOf(size - 1, last).map(set => [...set, last])).flat()
  for (const copies of [2, 3])
    for (const machines of [copies, copies + 1, 5, 12]) {
      const survivorShareGb = Math.min(contentGb, (contentGb * copies) / (machines - 1))
      const limitGb = 0.9 * 1.5 * survivorShareGb
      const usedGb = (contentGb * copies) / machines
      const members = Array.from({ length: machines }, (_, number) => sizedMember(number, limitGb, { usedGb, maxBytes: limitGb * gb }))
      const groups = setsOf(copies, machines).map(set => on(1_000, ...set))
      assert.deepEqual(roomForReplacement(members, groups), machines === copies ? {} : { missingBytes: 0 }, `${copies} of ${machines}`)
      assert.ok(!members.some(member => hasReached('nearly full', member)))
      // A survivor may get a tenth more than its share of the copies.
      const afterLossGb = 1.1 * survivorShareGb
      assert.ok(!hasReached('nearly full', sizedMember(0, limitGb, { usedGb: afterLossGb, maxBytes: limitGb * gb })))
    }
})

test('among many members, the largest and the one with the largest pins are tried', () => {
  const many = Array.from({ length: 20 }, (_, number) => sizedMember(number, 100, { usedGb: 90 }))
  const groups = many.map((_, number) => on(1_000, number))
  const large = sizedMember(20, 200, { usedGb: 110 })
  assert.deepEqual(roomForReplacement([...many, large], [...groups, on(100_000, 20)]), lacking(10, 20))
  const small = sizedMember(20, 20, { usedGb: 10 })
  assert.deepEqual(roomForReplacement([...many, small], [...groups, on(1, 20)]), lacking(10, 20))
})
