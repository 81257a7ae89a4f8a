import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Majority } from '../../../../cluster/health/problems/majority.ts'
import type { PeerId } from '../../../../src/types.ts'

const idsOf = (letters: string) => [...letters] as PeerId[]

/** Each letter is a member. The members of each word in `linked` have direct links, and all other pairs are relayed. */
function majorityOf(linked: string, { learners = '', stalled = '' } = {}): Majority {
  const ids = [...new Set(idsOf(linked.replaceAll(' ', '')))]
  const isDirect = (one: PeerId, other: PeerId) => linked.split(' ').some(word => word.includes(one) && word.includes(other))
  return new Majority(
    {
      consensus: { voters: ids.filter(id => !learners.includes(id)), leader: null, agreed: 0 },
      answering: ids.map(id => ({ id })),
      reportOf: one => ({ relayed: ids.filter(other => !isDirect(one, other)).map(other => [other, 'a']) })
    },
    id => stalled.includes(id)
  )
}

test('the only relay may not be stopped, and a member behind it may', () => {
  const star = majorityOf('ab ac')
  assert.deepEqual(star.without(idsOf('a')), { takesChanges: false, voters: 3, votersLeft: 1 })
  assert.deepEqual(star.without(idsOf('c')), { takesChanges: true, voters: 3, votersLeft: 2 })
  assert.equal(star.spare, 0)
})

test('a relay may fail if another member or a chain can stand in', () => {
  assert.equal(majorityOf('abc abd abe').spare, 1)
  assert.equal(majorityOf('ab bc cd de ea').spare, 1)
})

test('a learner and a stalled member relay, but give no vote', () => {
  const star = majorityOf('ab ac ad', { learners: 'a' })
  assert.deepEqual([star.without([]).votersLeft, star.spare], [3, 0])
  assert.equal(majorityOf('ab ac', { stalled: 'a' }).without([]).votersLeft, 2)
})

test('with etcd, one member that is not stalled is enough', () => {
  const pair = majorityOf('ab', { learners: 'ab', stalled: 'b' })
  assert.deepEqual([pair.without(idsOf('a')).takesChanges, pair.without(idsOf('b')).takesChanges], [false, true])
})

test('one relayed pair costs a large cluster nothing', () => {
  assert.equal(majorityOf('acdefghijklmnopqrstuvwxy bcdefghijklmnopqrstuvwxy').spare, 12)
})

test('in every network of five members, as many may fail as every plan allows', () => {
  const subsetsOf = <T>(all: readonly T[]) => Array.from({ length: 2 ** all.length }, (_, bits) => all.filter((_, at) => (bits >> at) & 1))
  for (const links of subsetsOf('ab ac ad ae bc bd be cd ce de'.split(' '))) {
    const majority = majorityOf(`a b c d e ${links.join(' ')}`)
    const refused = subsetsOf(idsOf('abcde')).filter(stopped => !majority.without(stopped).takesChanges)
    assert.equal(majority.spare, Math.max(0, Math.min(...refused.map(({ length }) => length)) - 1), links.join())
  }
})
