import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { encode } from 'cborg'
import { newName } from '../../../../cluster/features/names/name-edits.ts'
import { type AgreedName, nameTable } from '../../../../cluster/features/names/name-table.ts'
import {
  decodeOperation,
  encodeOperation,
  type PinOperation,
  type SingleChange,
  tableOperation
} from '../../../../cluster/state/operations.ts'
import { decodeRow } from '../../../../cluster/state/tables/table-rows.ts'
import { Secret } from '../../../../src/secret.ts'
import { AgreedRows } from '../../../support/agreed-rows.ts'
import { testCid } from '../../../support/cids.ts'
import { examplePin } from '../../../support/pins.ts'
import { engineOf, PinsetWorld } from '../../../support/pinset-world.ts'

const cid = testCid(1)
const secret = new Uint8Array(32).fill(177)
const pinned = (basedOn: number): SingleChange => ({ type: 'pin', pin: { ...examplePin, cid, version: 0 }, basedOn })

function named(label: string, fields: Partial<AgreedName> = {}): AgreedName {
  return { ...newName(label, { createdAt: 5, createdBy: 'ann' }), id: `k-${label}`, key: new Secret(secret), ...fields }
}

/** Based on what `world` has now. */
function write({ pinset }: PinsetWorld, label: string, fields: Partial<AgreedName> | null, ...operations: SingleChange[]): PinOperation {
  const change = { label, basedOn: pinset.table(nameTable).anyByLabel(label)?.revision ?? 0, name: fields && named(label, fields) }
  return tableOperation(nameTable, change, operations)
}

for (const engine of ['raft', 'etcd']) {
  test(`on ${engine}, a name and its pins change together or not at all`, async () => {
    await using world = await PinsetWorld.open()
    const apply = engineOf(world, engine)
    const state = async () => [world.pinset.table(nameTable).byLabel('books')?.keep, (await world.pinset.get(cid))?.version]
    const stale = write(world, 'books', { keep: 2 }, pinned(0))
    await apply(write(world, 'books', { keep: 3 }, pinned(7)))
    assert.deepEqual(await state(), [undefined, undefined])
    await apply(write(world, 'books', { keep: 4 }))
    await apply(stale)
    assert.deepEqual(await state(), [4, undefined])
    await apply(write(world, 'books', { keep: 5 }, pinned(0)))
    assert.deepEqual(await state(), [5, 4])
  })

  test(`on ${engine}, a name is found by label, id and domain after a restart and a snapshot, and a change reads no other name`, async () => {
    await using world = await PinsetWorld.open()
    await using other = await PinsetWorld.open()
    const apply = engineOf(world, engine)
    const versions = [{ number: 1, cid, path: '/docs', message: 'first', createdAt: 6, createdBy: 'ann' }]
    const fields = {
      domains: ['a.example'],
      versions,
      current: 1,
      record: { bytes: secret.subarray(9), sequence: 1, signedAt: 2, validUntil: 3 }
    }
    const scans = world.scanned
    const labels: string[] = []
    using _listener = world.pinset.onTableChange(nameTable, changes => labels.push(...changes.flatMap(({ value }) => value?.label ?? [])))
    await apply(write(world, 'books', fields))
    await apply(write(world, 'gone', { removedAt: 9 }))
    assert.deepEqual([world.scanned, labels], [scans, ['books', 'gone']])
    await world.start(world.store)
    ;(await other.pinset.adopt(world.state))()
    for (const names of [world.pinset.table(nameTable), other.pinset.table(nameTable)]) {
      const books = named('books', { ...fields, revision: 1 })
      assert.deepEqual([names.byLabel('books'), names.byId('k-books'), names.byDomain('a.example'), ...names.all()], Array(4).fill(books))
      assert.deepEqual(
        [names.byId('k-gone'), names.byDomain('k-books'), names.anyById('k-gone')?.key?.reveal()],
        [undefined, undefined, secret]
      )
      assert.doesNotMatch(inspect(names.anyByLabel('gone'), { depth: null }) + JSON.stringify(names.anyByLabel('gone')), /177/)
    }
  })
}

test('within one batch of the log, a domain goes to the first name that claims it, and is free once that lets it go', async () => {
  await using world = await PinsetWorld.open()
  const domains = ['a.example']
  await world.apply(write(world, 'one', { domains }), write(world, 'two', { domains }), write(world, 'copy', { id: 'k-one' }))
  assert.deepEqual([...world.pinset.table(nameTable).rows.keys()], ['one'])
  await world.apply(write(world, 'one', {}), write(world, 'two', { domains }))
  assert.equal(world.pinset.table(nameTable).byDomain('a.example')?.label, 'two')
})

test('on etcd, of two plans that claim one domain the second fails, and renewals of different names do not conflict', async () => {
  await using world = await PinsetWorld.open()
  const rows = new AgreedRows()
  for (const label of ['one', 'two']) await engineOf(world, 'etcd', rows)(write(world, label, {}))
  const plans = (fields: Partial<AgreedName>) =>
    Promise.all(['one', 'two'].map(label => world.pinset.plan(encodeOperation(write(world, label, fields)), 3)))
  const [claims, renewals] = [await plans({ domains: ['a.example'] }), await plans({ sequence: 1 })]
  assert.deepEqual(
    [...claims, ...renewals.slice(1)].map(plan => rows.take(plan)),
    [3, null, 4]
  )
})

test('an older backup of etcd gets the later names, and no id or domain belongs to two', async () => {
  await using world = await PinsetWorld.open()
  await using older = await PinsetWorld.open()
  const apply = engineOf(world, 'etcd')
  const saved = { same: {}, renewed: { sequence: 1 }, edited: {}, deleted: { domains: ['a.example', 'b.example'] }, renamed: {}, ahead: {} }
  const applyOlder = engineOf(older, 'etcd')
  for (const [label, fields] of Object.entries(saved)) {
    await apply(write(world, label, fields))
    await applyOlder(write(older, label, fields))
  }
  await applyOlder(write(older, 'ahead', { sequence: 9 }))
  for (const label of ['deleted', 'renamed']) await apply(write(world, label, null))
  const later = { renewed: { sequence: 2 }, edited: { keep: 9 }, ahead: { sequence: 8 }, heir: { id: 'k-renamed', domains: ['a.example'] } }
  for (const [label, fields] of Object.entries(later)) await apply(write(world, label, fields))

  const missing = (await Array.fromAsync(world.pinset.missingIn(older.state))).flat()
  const lines = missing.map(({ key, value, changedAt }) => {
    const { label, id, sequence, keep, domains } = decodeRow(nameTable, { key, value, index: 0 }).value as AgreedName
    return `${label} over ${changedAt}: ${id} ${sequence} ${keep} ${domains}`
  })
  assert.deepEqual(lines.sort(), [
    'deleted over 4: k-deleted null 5 b.example',
    'edited over 3: k-edited null 9 ',
    'heir over 0: k-renamed null 5 a.example',
    'renamed over 5: null null 5 ',
    'renewed over 2: k-renewed 2 5 '
  ])
})

test('a damaged name is skipped by every peer', () => {
  const [label, basedOn, row] = nameTable.operation.fieldsOf({ label: 'books', basedOn: 0, name: named('books') }).flat()
  assert.equal(decodeOperation(encode([17, [], [label, basedOn, row]]), [nameTable]).type, 'table')
  for (const fields of [[[], ['', basedOn, row]], [[], [label, basedOn, []]], [[Uint8Array.of(1)], [label, basedOn, row]], [[]]])
    assert.equal(decodeOperation(encode([17, ...fields]), [nameTable]).type, 'unreadable')
})
