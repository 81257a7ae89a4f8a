import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PrefixOverlaps } from '../../../../cluster/features/customers/prefix-overlaps.ts'

test('both tokens of an overlap get the same warning, equal prefixes a note, and all others nothing', () => {
  const prefixes = { all: '', ann: 'ann', anna: 'anna', annex: 'annex/', bob: 'bob/', ci: 'bob/', bobby: 'bobby/' }
  const overlaps = new PrefixOverlaps(Object.entries(prefixes).map(([name, prefix]) => ({ name, prefix })))
  const of = (name: keyof typeof prefixes) => overlaps.remarksOn({ name, prefix: prefixes[name] })
  assert.deepEqual(of('ann').warnings, [...(of('anna').warnings ?? []), ...(of('annex').warnings ?? [])])
  assert.match(
    of('anna').warnings?.join() ?? '',
    /^The prefix "anna" of anna begins with the prefix "ann" of ann\. So ann sees the pins of anna/
  )
  assert.deepEqual(Object.keys(of('ci')), ['notes'])
  assert.match(of('bob').notes?.join() ?? '', /bob and ci have the prefix "bob\/", so they are one customer/)
  assert.deepEqual([of('all'), of('bobby')], [{}, {}])
})

test('a prefix with a thousand others under it has few warnings', () => {
  const reseller = { name: 'reseller', prefix: 'r/' }
  const others = Array.from({ length: 1_000 }, (_, number) => ({ name: `${number}`, prefix: `r/${number}/` }))
  const { warnings = [] } = new PrefixOverlaps([...others, reseller]).remarksOn(reseller)
  assert.deepEqual([warnings.length, warnings.at(-1)], [6, 'The token reseller also sees the pins under 995 more prefixes.'])
})
