import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Candidate } from '../../../cluster/placement/allocator.ts'
import { PlannedSizes } from '../../../cluster/placement/planned-sizes.ts'
import { testCid } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { gb, memberId, sizedMember } from '../../support/sized-members.ts'

/** All pins of the first member go to the second. @returns for each member, in GB: its gains, losses, room and excess */
async function drain(candidates: readonly Candidate[], { pins, statedGb }: { pins: number; statedGb: number | null }) {
  const allocations = [memberId(0)]
  const measure = async (asked: readonly unknown[]) => {
    assert.ok(asked.length <= 200)
    return asked.map(() => (statedGb === null ? null : statedGb * gb))
  }
  const sizes = new PlannedSizes({ candidates, measure }, [{ type: 'pin', allocations, count: pins }])
  for (let number = 0; number < pins; number++)
    sizes.add({ ...examplePin, cid: testCid(number), allocations }, { added: [memberId(1)], removed: allocations })
  const bytes = await sizes.total({})
  return bytes && [...bytes.values()].map(({ gains, losses, room, excess }) => [gains, losses, room, excess].map(n => Math.round(n / gb)))
}

const drained = sizedMember(0, 200, { usedGb: 120, isDraining: true })

test('measured pins count without the garbage beside them, and must fit before moves stop', async () => {
  assert.deepEqual(await drain([drained, sizedMember(1, 100)], { pins: 98, statedGb: 1 }), [
    [0, 98, 70, 0],
    [98, 0, 95, 3]
  ])
})

test('what overflows one member fits if another can take it, but a pin is not split', async () => {
  const members = [drained, sizedMember(1, 100), sizedMember(2, 100)]
  assert.deepEqual((await drain(members, { pins: 120, statedGb: 1 }))?.[1], [120, 0, 95, 0])
  assert.deepEqual((await drain(members, { pins: 1, statedGb: 120 }))?.[1], [120, 0, 95, 25])
})

test('pins that are not measured count with the larger average: of the sample, or of their holder', async () => {
  const gainsOf = async (pins: number, statedGb: number | null) =>
    (await drain([drained, sizedMember(1, 100)], { pins, statedGb }))?.[1]?.[0]
  assert.equal(await gainsOf(10, null), 120)
  assert.equal(await gainsOf(1_200, 0), 100)
  assert.equal(await gainsOf(1_200, 1), 1_200)
})

test('a plan has no bytes if neither the pins nor their holder tell a size', async () => {
  assert.equal(await drain([{ ...drained, usedBytes: undefined }, sizedMember(1, 100)], { pins: 1, statedGb: null }), undefined)
})
