/** The headline of the dashboard, for every combination of what a peer may report. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { headlineOf, problemLink } from '../../../proxy/dashboard/page/headline.ts'
import { type ClusterState, needingAction } from '../../../src/status/summary.ts'
import type { Overview, Problem, Shortage } from '../../../src/types.ts'
import { changeOverview } from '../../support/overrides.ts'
import { testCluster } from '../../support/test-cluster.ts'

const cluster = await testCluster({ peers: 3 })
changeOverview(cluster, { problems: [], problemDetails: [] }, [{}, {}, { role: 'unreachable' }])
const example = await cluster.overview()
const well: Overview = { ...example, pins: 9, copies: { pinned: 18 }, peers: example.peers.slice(0, 2) }
const counted: Shortage = { ageMs: 0, pins: 9, short: 0, unreachable: 0, arriving: 0 }

function withProblem(code: Problem['code'], urgency: Problem['urgency']): Overview {
  const problem = { id: code, code, urgency, since: 0, peers: [], figures: {}, text: `${code}.`, help: [] }
  return { ...well, problems: [problem.text], problemDetails: [problem] }
}

const overviews: Readonly<Record<string, Overview>> = {
  well,
  'no leader': { ...withProblem('no-leader', 'act'), leader: null },
  'a peer is unreachable': { ...withProblem('peer-unreachable', 'mending'), peers: example.peers },
  maintenance: { ...withProblem('peer-unreachable', 'later'), peers: example.peers.map(peer => ({ ...peer, duty: 'maintenance' })) },
  'a Kubo is dead': withProblem('kubo-unreachable', 'act'),
  'a Kubo fetches what it has lost': withProblem('pins-lost', 'mending'),
  'a Kubo cannot read a copy': withProblem('pins-unreadable', 'act'),
  'a Kubo is old': withProblem('kubo-outdated', 'later'),
  'a Kubo serves no blocks': withProblem('kubo-serves-no-blocks', 'act'),
  'an older peer has no details': { ...well, problems: ['A Kubo is full.'] }
}
const reassuring = /all is well|all well|nothing is lost|planned maintenance|every (pin|one) has/i

function textOf(state: Pick<ClusterState, 'overview' | 'shortage'> & Partial<ClusterState>): string {
  const { title, text, tab } = headlineOf({ isRestricted: false, hour: 12, ...state })
  return `${title} ${text} ${tab}`
}

// Evidence for: `status` counts before it reassures
test('nothing reassures while a pin has no copy, or while that is not known', () => {
  const unproven = [null, { ...counted, pins: 8 }, { ...counted, short: 1, arriving: 1 }, { ...counted, short: 1, unreachable: 1 }]
  for (const [name, overview] of Object.entries(overviews)) {
    assert.match(textOf({ overview, shortage: counted }), reassuring, name)
    for (const shortage of unproven) assert.doesNotMatch(textOf({ overview, shortage }), reassuring, name)
    assert.doesNotMatch(textOf({ overview: { ...overview, copies: { pin_error: 1 } }, shortage: counted }), reassuring, name)
    for (const shortage of [...unproven, { ...counted, failed: 1 }])
      assert.doesNotMatch(textOf({ overview, shortage, isRestricted: true }), reassuring, name)
  }
  assert.doesNotMatch(textOf({ overview: withProblem('pins-lost-everywhere', 'act'), shortage: counted }), reassuring)
})

test('all is well only with all copies, and without any problem', () => {
  for (const [name, overview] of Object.entries(overviews))
    assert.equal(textOf({ overview, shortage: counted }).includes('All is well'), overview === well, name)
  assert.match(textOf({ overview: well, shortage: { ...counted, short: 2 } }), /^2 pins have too few copies/)
  assert.match(textOf({ overview: well, shortage: { ...counted, ageMs: 600_000 } }), /counted 10 minutes ago/)
})

test('a customer is told that all is well only with all their copies, and with every peer in service', () => {
  const own = (overview: Overview, shortage: Shortage) => textOf({ overview, shortage, isRestricted: true })
  for (const [name, overview] of Object.entries(overviews)) assert.equal(reassuring.test(own(overview, counted)), overview === well, name)
  // The count may be older than the outage, which then is in no problem of theirs.
  const withoutKubo = { ...well, peers: well.peers.map(peer => ({ ...peer, kuboError: 'refused' })) }
  assert.match(own(withoutKubo, counted), /^You have 9 pins. peer-0 and peer-1 are out of service/)
  assert.match(own(withoutKubo, { ...counted, short: 3, unreachable: 2 }), /^2 of your pins cannot be read now/)
})

test('after a mass removal nothing reassures, and the problem links to its requests in the trash', () => {
  const overview = withProblem('mass-removal', 'act')
  const problem = { ...overview.problemDetails?.[0], figures: { requests: 2_478, since_ms: 5 }, removedBy: '' } as Problem
  const text = textOf({ overview: { ...overview, problemDetails: [problem] }, shortage: counted })
  assert.match(text, /^2,478 pin requests were removed/)
  assert.doesNotMatch(text, reassuring)
  assert.equal(problemLink(problem, undefined)?.href, '#/trash?by=&since=5')
})

test('each number links to its own list', () => {
  const shortage = { ...counted, short: 6, unreachable: 3, arriving: 1 }
  assert.deepEqual(headlineOf({ overview: well, shortage, isRestricted: false, hour: 12 }).links, [
    { text: 'Show the 3 pins that cannot be read', href: '#/pins?state=unreachable' },
    { text: 'Show the pin without a copy', href: '#/pins?state=arriving' },
    { text: 'Show the 6 pins with too few copies', href: '#/pins?state=short' }
  ])
})

test('a CID that nobody offers raises no alarm', () => {
  assert.deepEqual(needingAction(withProblem('pins-failed', 'mending')), [])
})

test('a pin that never arrived does not take the title from a problem', () => {
  const shortage = { ...counted, short: 1, arriving: 1, neverArrived: 1 }
  assert.match(textOf({ overview: well, shortage }), /^1 pin has no copy/)
  const text = textOf({ overview: withProblem('kubo-full', 'act'), shortage })
  assert.doesNotMatch(text, /^1 pin has no copy/)
  assert.doesNotMatch(text, reassuring)
})
