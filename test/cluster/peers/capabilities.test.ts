import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { configTable } from '../../../cluster/features/config/config-table.ts'
import { tables } from '../../../cluster/features/features.ts'
import { Capabilities, releasedTables } from '../../../cluster/peers/capabilities.ts'
import { decodeReport, type Report } from '../../../cluster/reports/report.ts'
import type { Table } from '../../../cluster/state/tables/table.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import { counterTable } from '../../support/example-table.ts'

const [a, b, c] = ['a', 'b', 'c'] as [PeerId, PeerId, PeerId]
const released = { version: '0.8.0', features: ['config'] }
const current = { version: '0.9.0', features: ['counters', 'config', 'of a later version'] }
type Reports = Readonly<Record<string, Pick<Report, 'version' | 'features'>>>

function capabilitiesOf(reports: Reports, { hasRows = false } = {}): Capabilities {
  const members = [a, b, c].map(id => ({ id, name: id === c ? '' : `peer ${id}` }))
  const pinset = { tables: [], table: () => new Map(hasRows ? [['key', {}]] : []) as never }
  return new Capabilities({ self: a, members: () => members, reportOf: peer => reports[peer], pinset })
}

function refusal(reports: Reports, { table = counterTable as Table, hasRows = false } = {}): string {
  try {
    capabilitiesOf(reports, { hasRows }).require(table)
    return ''
  } catch (error) {
    assert.ok(isFault(error, 'older_peers'))
    return messageOf(error).replace(/^the table \S+ can be changed once every member has a version that knows of it: /, '')
  }
}

test('a new table is changed only if every member has said that it knows the table', () => {
  assert.equal(refusal({ b: current, c: current }), '')
  assert.equal(refusal({ b: released, c: released }), 'upgrade c (0.8.0), peer b (0.8.0)')
  assert.equal(refusal({ b: current }), 'start or remove c, which did not answer since this peer started')
  assert.equal(refusal({ b: current }, { hasRows: true }), '', 'every member knew it when it came into use')
  assert.equal(refusal({ b: released }, { hasRows: true }), 'upgrade peer b (0.8.0)')
})

test('a member that does not answer blocks no table of the last release', () => {
  assert.equal(refusal({}, { table: configTable }), '')
  assert.ok(capabilitiesOf({}).allows(configTable))
  assert.deepEqual([...releasedTables.difference(new Set(tables.map(({ name }) => name)))], [])
})

test('a peer reports the capability without which 0.8.0 would ask for its upgrade', () => {
  assert.ok(capabilitiesOf({}).names.includes('tokens'))
})

test('the report of the first release is read, so that its sender can be refused', () => {
  const counts = { queued: 0, pinning: 0, failed: 0, unpinning: 0, pinned: 0 }
  const old = { name: 'b', version: '0.1.0', ipfsId: null, ipfsAddresses: [], freeBytes: null, kuboError: '', counts, applied: 1 }
  assert.equal(decodeReport(encode(old), []).features, undefined)
})
