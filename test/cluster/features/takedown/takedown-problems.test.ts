import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TakedownProgress, unfinishedTakedown } from '../../../../cluster/features/takedown/takedown-problems.ts'
import type { PeerHealth } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'

const wallMs = 1_700_000_000_000

function problemsOf(section: Partial<TakedownProgress> | undefined, kuboError = '') {
  const takedown = section && { pending: 0, pendingSince: null, kept: 0, examples: [], ...section }
  const problems = unfinishedTakedown({ id: 'a', name: 'tern', kuboError } as PeerHealth, { takedown, wallMs } as never)
  return [problems].flat().map(({ code, urgency, sentences }) => `${code} ${urgency} ${sentences}`)
}

test('kept blocks are a problem at once, which does not show the paths in MFS', () => {
  const kept = { kept: 1, examples: [{ cid: testCid(1), keptBy: [{ kind: 'mfs' as const, name: '/private' }] }] }
  assert.match(problemsOf(kept).join(), new RegExp(`^denied-content-kept act tern: .*1 denied CID .*${testCid(1)}`))
  assert.doesNotMatch(problemsOf(kept).join(), /private/)
  assert.deepEqual([...problemsOf(kept, 'Kubo does not answer'), ...problemsOf({}), ...problemsOf(undefined)], [])
})

test('a pending removal is a problem after ten minutes', () => {
  assert.deepEqual(problemsOf({ pending: 2, pendingSince: wallMs - 590_000 }), [])
  assert.match(problemsOf({ pending: 2, pendingSince: wallMs - 610_000 }).join(), /^takedown-pending mending tern: .*2 denied CIDs/)
})
