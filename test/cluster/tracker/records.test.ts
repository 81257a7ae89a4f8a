import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openStore } from '../../../cluster/state/store/open-store.ts'
import type { Store } from '../../../cluster/state/store/store.ts'
import { type CopyRecord, Records } from '../../../cluster/tracker/records.ts'
import { inline } from '../../support/cids.ts'
import { collect } from '../../support/stream.ts'

const [a, b, c] = [inline('a'), inline('b'), inline('c')]
const record: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: 7,
  generation: 2,
  timestamp: 1_700_000_000_000,
  error: ''
}

async function openRecords(): Promise<AsyncDisposable & { readonly store: Store; readonly records: Records }> {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-records-'))
  const store = await openStore(folder, { engine: 'leveldb' })
  return {
    store,
    records: new Records(store),
    async [Symbol.asyncDispose]() {
      await store[Symbol.asyncDispose]()
      await rm(folder, { recursive: true, force: true })
    }
  }
}

test('a record comes back as it was written, errors cut to what a record may cost', async () => {
  await using opened = await openRecords()
  const { records } = opened
  const odd: CopyRecord = {
    ...record,
    isOurs: false,
    isPinned: false,
    isDamaged: true,
    mode: 'direct',
    version: 2 ** 50,
    error: 'x'.repeat(1_000),
    errorCode: 'unreadable',
    attempts: 7
  }
  await records.write([
    { cid: a, before: undefined, after: record },
    { cid: b, before: undefined, after: odd }
  ])
  assert.deepEqual(await records.get(a), record)
  assert.deepEqual(await records.get(b), { ...odd, error: 'x'.repeat(300) })
  assert.equal(await records.get(c), undefined)
})

test('a record keeps the name that Kubo was given, also an empty one, and beside an error', async () => {
  await using opened = await openRecords()
  const { records } = opened
  for (const name of ['', 'x', 'é'.repeat(127)]) {
    await records.write([{ cid: a, before: await records.get(a), after: { ...record, name } }])
    assert.deepEqual(await records.get(a), { ...record, name })
    for (const attempts of [1, 7]) {
      await records.write([{ cid: a, before: await records.get(a), after: { ...record, name, error: 'gone', attempts } }])
      assert.deepEqual(await records.get(a), { ...record, name, error: 'gone', errorCode: 'other', ...(attempts > 1 && { attempts }) })
    }
  }
})

test('pins that Kubo had and does not have whole are counted, and cancelled or new ones are not among them', async () => {
  await using opened = await openRecords()
  const { records, store } = opened
  const gone = { ...record, isPinned: false }
  await records.write([
    { cid: a, before: undefined, after: gone },
    { cid: b, before: undefined, after: { ...record, isDamaged: true, error: 'block x is missing' } },
    { cid: c, before: undefined, after: { ...gone, error: 'any sentence', errorCode: 'cancelled' } },
    { cid: inline('new'), before: undefined, after: { ...gone, version: 0 } },
    { cid: inline('there'), before: undefined, after: record }
  ])
  assert.deepEqual([records.lost, records.pinned], [2, 1])
  // Another start counts them by reading the records.
  const next = new Records(store)
  await collect(next.all())
  assert.deepEqual([next.lost, next.pinned], [2, 1])
  await next.write([{ cid: a, before: gone, after: record }])
  assert.deepEqual([next.lost, next.pinned], [1, 2])
})

test('a record of version 0.1.0 is read as it was meant', async () => {
  await using opened = await openRecords()
  const [key, value] = ['6b2f0155000161', '03401c00000000000040000000000000004278bcfe56800000'].map(text => Buffer.from(text, 'hex'))
  assert.ok(key && value)
  await opened.store.write([{ type: 'put', key, value }], { sync: false })
  assert.deepEqual(await opened.records.get(a), record)
})

test('each code keeps its number on disk, and the sentences that 0.4.0 stored get theirs', async () => {
  await using opened = await openRecords()
  const codeOf = async (flags: string, generation: number, text: string) => {
    const value = Buffer.concat([Buffer.from(flags.padEnd(50, '0'), 'hex'), Buffer.from(text)])
    value.writeDoubleBE(generation, 9)
    await opened.store.write([{ type: 'put', key: Buffer.from('6b2f0155000161', 'hex'), value }], { sync: false })
    return (await opened.records.get(a))?.errorCode
  }
  const stored = [
    ['other', '0b', 'Kubo RPC Access Denied'],
    ['cancelled', '01', 'it was cancelled: "flotilla pin recover" with its CID, or another "pin add", begins anew'],
    ['not_provided', '01', 'no block arrived for 120 s: no reachable node seems to have the content'],
    ['oversized_block', '01', 'block x has 9000000 bytes: add the content again in smaller blocks'],
    ['bad_block', '0b', 'block x is corrupt'],
    ['unreadable', '0b', 'Kubo cannot read its blocks: block x is corrupt'],
    ['disk_full', '01', 'the disk of its Kubo has 1 MB left: make room there, or add a peer'],
    ['write_failed', '01', 'pin: write blocks/temp: input/output error'],
    ['database_failed', '01', 'write datastore/000003.log: no space left on device'],
    ['login_refused', '01', 'Kubo RPC Access Denied']
  ] as const
  for (const [at, [code, flags, text]] of stored.entries())
    assert.deepEqual([await codeOf(flags, 2, text), await codeOf(flags, 2 + (at + 1) / 256, 'reworded')], [code, code])
  assert.equal(await codeOf('01', 2 + 200 / 256, 'it was cancelled: by a later version'), 'other')
})

test('a read sees what is still being written', async () => {
  await using opened = await openRecords()
  const { records } = opened
  const write = records.write([{ cid: a, before: undefined, after: record }])
  assert.deepEqual(await records.get(a), record)
  const change = records.write([{ cid: a, before: record, after: null }])
  assert.equal(await records.get(a), undefined)
  await Promise.all([write, change])
  assert.equal(await records.get(a), undefined)
})

test('an update leaves records that another writer changed while it read', async () => {
  await using opened = await openRecords()
  const { records } = opened
  await records.write([a, b].map(cid => ({ cid, before: undefined, after: record })))
  const update = records.update([a, b, c], (_cid, now) => ({ ...record, version: (now?.version ?? 0) + 1 }))
  const newer = { ...record, version: 100 }
  await Promise.all([update, records.write([{ cid: a, before: record, after: newer }])])
  assert.deepEqual(await Promise.all([a, b, c].map(async cid => (await records.get(cid))?.version)), [100, 8, 1])
})

test('the sum of what is held is exact, whatever is written while it is counted', async () => {
  await using opened = await openRecords()
  const { store, records } = opened
  const cids = Array.from({ length: 3_000 }, (_, index) => inline(`record ${index}`))
  await records.write(
    cids.slice(0, 2_000).map((cid, index) => ({ cid, before: undefined, after: { ...record, version: index % 2 === 0 ? 7 : 0 } }))
  )
  assert.equal(records.pinned, 1_000)
  const again = new Records(store)
  assert.equal(again.pinned, 0, 'not known yet')
  let step = 2_000
  const writes: Promise<void>[] = [again.write([{ cid: cids[2_999] ?? a, before: undefined, after: record }])]
  for await (const _row of again.all()) {
    const cid = cids[step++]
    if (cid && step < 2_900) writes.push(again.write([{ cid, before: undefined, after: record }]))
  }
  await Promise.all(writes)
  const held = (await collect(again.all())).filter(([, { version, isPinned }]) => version > 0 && isPinned).length
  assert.equal(again.pinned, held)
  assert.ok(held > 1_800)
})

test('a record that is stored and not yet acknowledged is counted once', async () => {
  await using opened = await openRecords()
  const { store } = opened
  const stored = Promise.withResolvers<void>()
  const acknowledge = Promise.withResolvers<void>()
  const late: Pick<Store, 'get' | 'rows' | 'write'> = {
    get: key => store.get(key),
    rows: (range, options) => store.rows(range, options),
    async write(ops, options) {
      await store.write(ops, options)
      stored.resolve()
      await acknowledge.promise
    }
  }
  const records = new Records(late as Store)
  const write = records.write([{ cid: a, before: undefined, after: record }])
  await stored.promise
  assert.equal((await collect(records.all())).length, 1)
  assert.equal(records.pinned, 1)
  acknowledge.resolve()
  await write
  await collect(records.all())
  assert.equal(records.pinned, 1)
})

// Evidence for: RS8
test('a sweep has a number that no record carries yet, also after a restart with the clock set back', async () => {
  await using opened = await openRecords()
  const { store, records } = opened
  await records.start()
  const first = await records.nextSweep()
  assert.equal(records.generation, first + 1)
  assert.equal(await records.nextSweep(), first + 2)
  const again = new Records(store)
  await again.start()
  assert.equal(await again.nextSweep(), first + 4)
})

test('a change that must not be lost is made on top of a record that is written at the same moment', async () => {
  await using opened = await openRecords()
  const { records } = opened
  await records.write([a, b].map(cid => ({ cid, before: undefined, after: record })))
  const renamed = records.updateAll([a, b], (_, now) => now && { ...now, name: 'new' })
  await records.write([{ cid: a, before: record, after: { ...record, generation: 3 } }])
  await renamed
  assert.deepEqual(await records.get(a), { ...record, generation: 3, name: 'new' })
  assert.deepEqual(await records.get(b), { ...record, name: 'new' })
})

test('a record is read back before its write has ended, also if the write is hurried', async () => {
  await using opened = await openRecords()
  const { records } = opened
  for (const [version, isHurried] of [false, true].entries()) {
    const after = { ...record, version }
    const written = records.write([{ cid: a, before: await records.get(a), after }], { isHurried })
    assert.deepEqual(await records.get(a), after)
    await written
  }
})
