/** `flotilla status` without options. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { briefStatus } from '../../../cli/commands/health/brief-status.ts'
import type { Overview } from '../../../src/types.ts'
import { testCluster } from '../../support/test-cluster.ts'

const counted = { ageMs: 0, pins: 1, short: 0, unreachable: 0, arriving: 0, failed: 0 }
const linesOf = (overview: Overview): readonly string[] =>
  stripVTControlCharacters(briefStatus(overview, counted, 80))
    .trimEnd()
    .split('\n')

async function healthy(): Promise<Overview> {
  const overview = await (await testCluster({ peers: 3 })).overview()
  const peers = overview.peers.map(peer => ({ ...peer, pinned: 1 }))
  return {
    ...overview,
    peers,
    pins: 1,
    copies: { pinned: 3 },
    problems: [],
    problemDetails: [],
    tolerance: { machines: 2, domains: [], weakest: 1 }
  }
}

test('a healthy cluster of any size takes at most a dozen lines, without words of consensus', async () => {
  const overview = await healthy()
  for (const peers of [overview.peers, Array.from({ length: 8 }, () => overview.peers).flat()]) {
    const lines = linesOf({ ...overview, peers })
    assert.ok(lines[0] === 'All is well.' && lines.length <= 12, lines.join('\n'))
    assert.doesNotMatch(lines.join('\n'), /leader|voter|term|agreed|lag|scrub/i)
    assert.match(lines.join('\n'), peers.length === 3 ? /^peer-2 +up +1 /m : /^24 machines are up\.$/m)
  }
})

test('the first line has the worst problem that needs the operator, and its remedy', async () => {
  const overview = await healthy()
  const problem = { id: '', since: 0, peers: [], figures: {} }
  const help = [{ text: 'Free some space.' }, { text: 'As a last resort, remove it.', command: 'flotilla peers rm' }]
  const problemDetails = [
    { ...problem, code: 'pins-failed', urgency: 'mending', text: 'A pin is tried again.', help: [] },
    { ...problem, code: 'kubo-full', urgency: 'act', text: 'A Kubo is full.', help }
  ] as const
  const [first] = linesOf({ ...overview, problemDetails, problems: problemDetails.map(({ text }) => text) })
  assert.equal(first, 'A Kubo is full. Free some space.')
})
