import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { Capabilities } from '../../../cluster/peers/capabilities.ts'
import { decodeReport, type Report } from '../../../cluster/reports/report.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'

const [a, b, c] = ['a', 'b', 'c'] as [PeerId, PeerId, PeerId]
const current = { version: '0.3.0', features: ['invitations', 'of a later version'] }

function refusal(reports: Readonly<Record<string, Pick<Report, 'version' | 'features'>>>, isInUse = false): string {
  const members = [a, b, c].map(id => ({ id, name: id === c ? '' : `peer ${id}` }))
  const capabilities = new Capabilities({
    self: a,
    members: () => members,
    reportOf: peer => reports[peer],
    pinset: { tables: [], table: () => assert.fail() },
    isInUse: {
      invitations: () => isInUse,
      machines: () => false,
      tokens: () => false,
      changes: () => false,
      trash: () => false
    }
  })
  try {
    capabilities.require('invitations', 'peers can be invited one by one')
    return ''
  } catch (error) {
    assert.ok(isFault(error, 'older_peers'))
    return messageOf(error)
  }
}

test('an operation of a capability is proposed only if every member has said that it knows the capability', () => {
  assert.equal(refusal({ b: current, c: current }), '')
  assert.equal(
    refusal({ b: { version: '0.1.0' }, c: { version: '0.2.0', features: [] } }),
    'peers can be invited one by one once every member has a version that knows of it: upgrade c (0.2.0), peer b (0.1.0)'
  )
  assert.equal(
    refusal({ b: current }),
    'peers can be invited one by one once every member has a version that knows of it: start or remove c, which did not answer since this peer started'
  )
  assert.equal(refusal({ b: current }, true), '', 'every member knew it when it came into use')
  assert.match(refusal({ b: { version: '0.1.0' } }, true), /upgrade peer b \(0\.1\.0\)$/)
})

test('a report of a version without capabilities is read', () => {
  const counts = { queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 0 }
  const old = { name: 'b', version: '0.1.0', ipfsId: null, ipfsAddresses: [], freeBytes: null, kuboError: '', counts, applied: 1 }
  assert.equal(decodeReport(encode(old), []).features, undefined)
})
