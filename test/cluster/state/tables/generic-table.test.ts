import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { decodeOperation, encodeOperation, type PinOperation, tableOperation } from '../../../../cluster/state/operations.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import { defineTable, type GenericTable } from '../../../../cluster/state/tables/generic-table.ts'
import { singleRowTable } from '../../../../cluster/state/tables/single-row-table.ts'
import type { Table } from '../../../../cluster/state/tables/table.ts'
import { AgreedRows } from '../../../support/agreed-rows.ts'
import { counterDeclaration, counterTable, scratchTable } from '../../../support/example-table.ts'
import { engineOf, PinsetWorld } from '../../../support/pinset-world.ts'

const tables = [counterTable, scratchTable]

function write(key: string, basedOn: number, count: number | null, table: GenericTable = counterTable): PinOperation {
  return tableOperation(table, { key, basedOn, value: count === null ? null : { count } })
}

function rowsOf({ pinset }: PinsetWorld): readonly string[] {
  const rows = pinset.table(counterTable)
  return Array.from(rows, ([key, { count }]) => `${key}=${count} at ${rows.revisionOf(key)}`).sort()
}

function withOwnFormat(name: string, prefix: string, operationType: number): Table {
  const format = { prefix, operationType, requirement: '', fieldsOf: () => [], read: () => ({ revision: 1 }) }
  return singleRowTable({ name, isInBackup: false, afterEtcdRestore: 'roll back', ...format })
}

for (const engine of ['raft', 'etcd']) {
  test(`on ${engine}, a row changes only from its present revision, which survives a restart and a snapshot`, async () => {
    await using world = await PinsetWorld.open(tables)
    await using other = await PinsetWorld.open(tables)
    const apply = engineOf(world, engine)
    const heard: string[] = []
    using _ = world.pinset.onTableChange(counterTable, rows => heard.push(...rows.map(({ key, value }) => `${key}=${value?.count}`)))
    const done = [write('a', 0, 1), write('a', 1, null), write('a', 0, 1), write('é/b', 0, 2), write('a', 0, 9, scratchTable)]
    const stale = [write('a', 0, 7), write('a', 1, 7), write('a', 1, null), write('c', 1, 7)]
    for (const operation of [...done, ...stale]) await apply(operation)
    assert.deepEqual(heard, ['a=1', 'a=undefined', 'a=1', 'é/b=2'])
    const live = rowsOf(world)
    await world.start(world.store)
    ;(await other.pinset.adopt(world.state))()
    assert.deepEqual([live, rowsOf(world), rowsOf(other)], Array(3).fill(['a=1 at 3', 'é/b=2 at 4']))
  })
}

test('within one batch of the log, each change sees the earlier ones', async () => {
  await using world = await PinsetWorld.open(tables)
  await world.apply(write('a', 0, 1), write('a', 0, 2), write('a', 1, null), write('a', 0, 4))
  assert.deepEqual(rowsOf(world), ['a=4 at 4'])
})

test('on etcd, of two plans for one row the second fails, and plans for different rows do not conflict', async () => {
  await using world = await PinsetWorld.open(tables)
  const etcd = new AgreedRows()
  const plans = await Promise.all(['a', 'a', 'b'].map(key => world.pinset.plan(encodeOperation(write(key, 0, 1)), 1)))
  assert.deepEqual(
    plans.map(plan => etcd.take(plan)),
    [1, null, 2]
  )
})

test('a restored etcd gets the missing rows of those tables that ask for it', async () => {
  await using world = await PinsetWorld.open(tables)
  await using older = await PinsetWorld.open(tables)
  await older.apply(write('old', 0, 1))
  await world.apply(write('old', 0, 2), write('new', 0, 3), write('new', 0, 4, scratchTable))
  const missing = (await Array.fromAsync(world.pinset.missingIn(older.state))).flat()
  assert.deepEqual(
    missing.map(({ key, value, changedAt }) => [Buffer.from(key).toString(), decode(value), changedAt]),
    [['T/counters/new', { count: 3 }, 0]]
  )
})

for (const [form, table, change] of [
  ['generic table', counterTable, { key: 'a', basedOn: 0, value: { count: 1 } }],
  ['table with its own format', withOwnFormat('own', 'Q/', 19), { revision: 1 }]
] as const) {
  test(`an unknown ${form} is an error in the log, a snapshot, etcd and the folder`, async () => {
    await using newer = await PinsetWorld.open([table])
    await using older = await PinsetWorld.open([scratchTable])
    const etcd = new AgreedRows()
    const operation = tableOperation<unknown>(table, change)
    await engineOf(newer, 'etcd', etcd)(operation)
    const unknown = /this version does not know: upgrade this peer/
    await assert.rejects(older.apply(operation), unknown)
    await assert.rejects(older.pinset.adopt(newer.state), unknown)
    await assert.rejects(older.pinset.applyRows(etcd.changes), unknown)
    await assert.rejects(new Pinset({ state: newer.state, store: newer.store, tables: [scratchTable] }).start(), unknown)
  })
}

test('an invalid change of a known table is refused by its proposer, and skipped in the log', () => {
  assert.deepEqual(decode(encodeOperation(write('a', 3, 1))), [20, 'counters', 'a', 3, { count: 1 }])
  const texts = defineTable({ ...counterDeclaration, value: z.string() })
  const tooLarge = tableOperation(texts, { key: 'a', basedOn: 0, value: 'x'.repeat(17_000) })
  for (const operation of [write('a', 0, 0.5), write('a', -1, 1), write('\ud800', 0, 1), write('a'.repeat(501), 0, 1), tooLarge])
    assert.throws(() => encodeOperation(operation), /a row of the table counters needs/)
  for (const fields of [
    ['counters', 'a', 0, {}],
    ['counters', 'a', 0],
    ['counters', 'a', 0, null, 1],
    [7, 'a', 0, null]
  ])
    assert.equal(decodeOperation(encode([20, ...fields]), tables).type, 'unreadable')
})

test('a list of tables is refused if a name, a prefix or a type of operation is taken', async () => {
  await using world = await PinsetWorld.open([])
  const adding = (table: Table) => () =>
    new Pinset({ state: world.state, store: world.store, tables: [...tables, withOwnFormat('one', 'Q/', 21), table] })
  assert.doesNotThrow(adding(withOwnFormat('two', 'R/', 22)))
  assert.throws(adding(defineTable(counterDeclaration)), /name counters .* is taken/)
  assert.throws(adding(withOwnFormat('two', 'Q/', 22)), /prefix Q\/ .* is taken/)
  assert.throws(adding(withOwnFormat('two', 'T/', 22)), /prefix T\/ .* is taken/)
  assert.throws(adding(withOwnFormat('two', 's/', 22)), /belongs to the core/)
  assert.throws(adding(withOwnFormat('two', 'R/', 21)), /type 21 .* is taken/)
  assert.throws(adding(withOwnFormat('two', 'R/', 7)), /type 7 .* is taken/)
  assert.throws(() => defineTable({ ...counterDeclaration, name: 'a/b' }), /may have only/)
  assert.throws(() => world.pinset.table(counterTable), /missing in the list of tables/)
})
