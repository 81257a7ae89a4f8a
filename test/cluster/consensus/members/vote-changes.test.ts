import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextVoteChange } from '../../../../cluster/consensus/members/vote-changes.ts'
import type { PeerId } from '../../../../src/types.ts'

/** One letter for each member: `V` is a running voter, `v` a silent one, `m` one in maintenance, and `l` a silent learner. */
function votersAtRest(letters: string): number {
  const members = [...letters].map((letter, at) => ({ id: `${letter}${at}` as PeerId, isVoter: letter !== 'l' }))
  const having = (pattern: RegExp) => members.map(({ id }) => id).filter(id => pattern.test(id))
  for (const _ of letters) {
    const change = nextVoteChange(members, { demotable: having(/[vl]/), promotable: having(/[vlm]/) })
    if (change === undefined) return members.filter(({ isVoter }) => isVoter).length
    for (const member of members) if (member.id === change.id) member.isVoter = change.role === 'voter'
  }
  return assert.fail(`the votes of ${letters} keep changing`)
}

test('silent members lack their votes only as far as that lowers the majority', () => {
  const expected = { VVv: 3, VVl: 2, VVVv: 3, VVVm: 4, VVVVv: 5, VVVvv: 3, VVVvm: 5, VVVVl: 5, VVVvl: 3, VVVVvv: 5, VVVVvvv: 5, VVVVlll: 5 }
  assert.deepEqual(Object.fromEntries(Object.keys(expected).map(letters => [letters, votersAtRest(letters)])), expected)
})
