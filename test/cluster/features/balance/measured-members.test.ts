import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Leveller } from '../../../../cluster/features/balance/balance-plan.ts'
import { measuredMembers } from '../../../../cluster/features/balance/balance-planner.ts'
import { gb, memberId, sizedMember } from '../../../support/sized-members.ts'

test('a member takes copies right after its limit was lowered, although its report still has the reserve of the old one', async () => {
  const used = [4_600_000, 20_000]
  const reported = used.map((_, number) => sizedMember(number, 10, { maxBytes: 10 * gb }))
  const candidates = await measuredMembers(
    {
      candidates: () => reported,
      reportOf: () => undefined,
      async *sizes() {
        for (const [number, bytes] of used.entries())
          yield { peer: memberId(number), repoBytes: BigInt(bytes), maxBytes: 4_700_000n, objects: 0n, error: '' }
      }
    },
    {}
  )
  const unmoved = { garbageBytes: 0, movedBytes: 0, movedCopies: 0, isCollected: false }
  const disks = candidates.map(({ id, repoBytes = 0, capacityBytes = 0 }) => ({
    peer: id,
    capacityBytes,
    usedBytes: repoBytes,
    ...unmoved
  }))
  assert.equal(new Leveller(disks, { candidates, movesSince: 0, isFilling: false }).hasWork, true)
})
