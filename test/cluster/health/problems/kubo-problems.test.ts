import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unconnectedKubos, unfitKubo, unsafeKubo } from '../../../../cluster/health/problems/kubo-problems.ts'
import type { Report } from '../../../../cluster/reports/report.ts'
import type { PeerHealth, PeerId } from '../../../../src/types.ts'

const [a, b] = ['a', 'b'] as [PeerId, PeerId]
const peers = [a, b].map(id => ({ id, name: `peer-${id}`, kuboError: '' }))
const reports = (of: Record<string, Partial<Report>>) => (peer: PeerId) =>
  ({ ipfsAddresses: ['/ip4/10.0.0.1/tcp/4001'], ...of[peer] }) as Report

test('an old Kubo is no problem, and one that is not supported is urgent; a peer of 0.2.0 reports no version', () => {
  const problemsOf = (version?: string | null) => {
    const report = reports({ a: version === undefined ? {} : { kuboSetup: { version } } })(a)
    return [unfitKubo({ isAlone: false })(peers[0] as PeerHealth, report)].flat().map(({ urgency, text }) => `${urgency} ${text}`)
  }
  assert.deepEqual(problemsOf(), [])
  assert.deepEqual(problemsOf('0.38.0'), [])
  assert.deepEqual(problemsOf('0.37.0'), [])
  assert.match(problemsOf('0.25.0').join(), /^act peer-a: Kubo 0.25.0 is not supported/)
  assert.deepEqual(problemsOf(null), [])
})

test('Kubos without a connection are told apart by cause: filters, no address, or a closed port', () => {
  const helpFor = (other: Partial<Report>) =>
    unconnectedKubos(peers, reports({ a: { kubosMissed: [b] }, b: other })).flatMap(({ help }) => help.map(({ text }) => text))
  const version = '0.43.1'
  const addressFilters = { count: 19, named: ['/ip4/10.0.0.0/ipcidr/8'] }
  const [filtered] = helpFor({ kuboSetup: { version, addressFilters }, ipfsAddresses: [] })
  assert.match(filtered ?? '', /^Swarm.AddrFilters in the Kubo of peer-b blocks networks \(\/ip4\/10.0.0.0\/ipcidr\/8, \.\.\.\)/)
  const [hidden] = helpFor({ kuboSetup: { version }, ipfsAddresses: ['/ip4/127.0.0.1/tcp/4001'] })
  assert.match(hidden ?? '', /^The Kubo of peer-b announces no address .*Addresses.NoAnnounce/)
  assert.match(helpFor({ kuboSetup: { version } }).join(), /^One must reach the swarm port/)
})

test('unsafe settings name their risk, and the steps that the peer cannot take', () => {
  const said = (safety: NonNullable<Report['kuboSetup']>['safety']) =>
    [unsafeKubo(peers[0] as PeerHealth, reports({ a: { kuboSetup: { version: null, safety } } })(a))].flat()[0]?.sentences ?? ''
  const lacking = ['Datastore.Spec']
  assert.deepEqual([said(undefined), said({ lacking: [] })], ['', ''])
  assert.match(said({ lacking }), /may lose new content in a power cut\. Restart that Kubo.*one member at a time/)
  assert.match(said({ lacking, unwritten: { keys: lacking, reason: 'it is so' } }), /because it is so\. Stop that Kubo, set "sync" to true/)
  assert.match(said({ lacking, isHidden: true }), /Allow \/api\/v0\/config /)
  assert.match(said({ lacking, isStartHidden: true }), /Allow \/api\/v0\/diag\/cmds /)
})
