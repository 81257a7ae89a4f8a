import assert from 'node:assert/strict'
import { test } from 'node:test'
import { etcdNotes, etcdProblems } from '../../../../cluster/health/problems/etcd-problems.ts'
import type { Report } from '../../../../cluster/reports/report.ts'
import type { PeerId } from '../../../../src/types.ts'

const endpoint = 'https://10.0.0.1:2379'

/** @param findings of one peer each; `undefined` for one of an older version */
function health(...findings: readonly Report['etcdMembers'][]) {
  const peers = findings.map((_, at) => ({ id: String(at) as PeerId, name: `peer-${at}` }))
  const reportOf = (id: PeerId) => ({ etcdMembers: findings[Number(id)] })
  return { problems: etcdProblems(peers, reportOf), notes: etcdNotes(peers, reportOf) }
}

test('a bad member is one problem, which names it and the peers that cannot use it', () => {
  const bad = [{ endpoint, fault: 'unusable', reason: 'no answer within 3000 ms' }]
  const [problem, ...more] = health(bad, [{ endpoint }], bad, undefined).problems
  assert.deepEqual([problem?.code, problem?.urgency, problem?.peers, more], ['etcd-member-unusable', 'act', ['0', '2'], []])
  assert.equal(problem?.text, `The member of etcd at ${endpoint} cannot be used by peer-0, peer-2 (no answer within 3000 ms).`)
  assert.match(health([{ endpoint, fault: 'no-leader' }]).problems[0]?.text ?? '', /10\.0\.0\.1:2379 is cut off from the other members/)
})

test('a learner can wait, because it is a step in replacing a member', () => {
  const [problem] = health([{ endpoint, fault: 'learner' }]).problems
  assert.equal(problem?.urgency, 'later')
  assert.match(problem?.sentences ?? '', /is a learner.*etcdctl member promote/)
})

test('an unsupported version is a problem, a defect that the peers make up for is a note, and a current version is neither', () => {
  const verdicts = {
    problem: ['3.3.25', '3.4.20', '3.5.0', '3.5.6'],
    note: ['3.4.21', '3.4.23', '3.4.35', '3.5.7', '3.5.17'],
    '': ['3.4.36', '3.5.18', '3.6.0', '3.7.0-rc.0', '3.10.1', '4.0.0', 'unknown']
  }
  for (const [verdict, versions] of Object.entries(verdicts))
    for (const version of versions) {
      const { problems, notes } = health([{ endpoint, version }], [{ endpoint, version }])
      assert.equal([...problems.map(() => 'problem'), ...notes.map(() => 'note')].join(), verdict, version)
    }
  assert.match(health([{ endpoint, version: '3.5.6' }]).problems[0]?.sentences ?? '', /^etcd 3\.5\.6 .*while it is full.*upgrade to/)
})
