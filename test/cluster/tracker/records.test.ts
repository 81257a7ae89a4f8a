import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openStore } from '../../../cluster/state/open-store.ts'
import type { Store } from '../../../cluster/state/store.ts'
import { type CopyRecord, cancelledError, Records } from '../../../cluster/tracker/records.ts'
import { inline } from '../../support/cids.ts'
import { collect } from '../../support/stream.ts'

const [a, b, c] = [inline('a'), inline('b'), inline('c')]
const row: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: 7,
  generation: 2,
  timestamp: 1_700_000_000_000,
  error: ''
}

async function openRows(): Promise<AsyncDisposable & { readonly store: Store; readonly rows: Records }> {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-holdings-'))
  const store = await openStore(folder, { engine: 'leveldb' })
  return {
    store,
    rows: new Records(store),
    async [Symbol.asyncDispose]() {
      await store[Symbol.asyncDispose]()
      await rm(folder, { recursive: true, force: true })
    }
  }
}

test('a row comes back as it was written, errors cut to what a row may cost', async () => {
  await using opened = await openRows()
  const { rows } = opened
  const odd: CopyRecord = {
    ...row,
    isOurs: false,
    isPinned: false,
    isDamaged: true,
    mode: 'direct',
    version: 2 ** 50,
    error: 'x'.repeat(1_000),
    attempts: 7
  }
  await rows.write([
    { cid: a, before: undefined, after: row },
    { cid: b, before: undefined, after: odd }
  ])
  assert.deepEqual(await rows.get(a), row)
  assert.deepEqual(await rows.get(b), { ...odd, error: 'x'.repeat(300) })
  assert.equal(await rows.get(c), undefined)
})

test('a row keeps the name that Kubo was given, also an empty one, and beside an error', async () => {
  await using opened = await openRows()
  const { rows } = opened
  for (const name of ['', 'x', 'é'.repeat(127)]) {
    await rows.write([{ cid: a, before: await rows.get(a), after: { ...row, name } }])
    assert.deepEqual(await rows.get(a), { ...row, name })
    for (const attempts of [1, 7]) {
      await rows.write([{ cid: a, before: await rows.get(a), after: { ...row, name, error: 'gone', attempts } }])
      assert.deepEqual(await rows.get(a), { ...row, name, error: 'gone', ...(attempts > 1 && { attempts }) })
    }
  }
})

test('pins that Kubo had and does not have whole are counted, and cancelled or new ones are not among them', async () => {
  await using opened = await openRows()
  const { rows, store } = opened
  const gone = { ...row, isPinned: false }
  await rows.write([
    { cid: a, before: undefined, after: gone },
    { cid: b, before: undefined, after: { ...row, isDamaged: true, error: 'block x is missing' } },
    { cid: c, before: undefined, after: { ...gone, error: cancelledError } },
    { cid: inline('new'), before: undefined, after: { ...gone, version: 0 } },
    { cid: inline('there'), before: undefined, after: row }
  ])
  assert.deepEqual([rows.lost, rows.held], [2, 1])
  // Another start counts them by reading the rows.
  const next = new Records(store)
  await collect(next.all())
  assert.deepEqual([next.lost, next.held], [2, 1])
  await next.write([{ cid: a, before: gone, after: row }])
  assert.deepEqual([next.lost, next.held], [1, 2])
})

test('a row of version 0.1.0 is read as it was meant', async () => {
  await using opened = await openRows()
  const [key, value] = ['6b2f0155000161', '03401c00000000000040000000000000004278bcfe56800000'].map(text => Buffer.from(text, 'hex'))
  assert.ok(key && value)
  await opened.store.write([{ type: 'put', key, value }], { sync: false })
  assert.deepEqual(await opened.rows.get(a), row)
})

test('a read sees what is still being written', async () => {
  await using opened = await openRows()
  const { rows } = opened
  const write = rows.write([{ cid: a, before: undefined, after: row }])
  assert.deepEqual(await rows.get(a), row)
  const change = rows.write([{ cid: a, before: row, after: null }])
  assert.equal(await rows.get(a), undefined)
  await Promise.all([write, change])
  assert.equal(await rows.get(a), undefined)
})

test('an update leaves rows that somebody wrote while it read', async () => {
  await using opened = await openRows()
  const { rows } = opened
  await rows.write([a, b].map(cid => ({ cid, before: undefined, after: row })))
  const update = rows.update([a, b, c], (_cid, now) => ({ ...row, version: (now?.version ?? 0) + 1 }))
  const newer = { ...row, version: 100 }
  await Promise.all([update, rows.write([{ cid: a, before: row, after: newer }])])
  assert.deepEqual(await Promise.all([a, b, c].map(async cid => (await rows.get(cid))?.version)), [100, 8, 1])
})

test('the sum of what is held is exact, whatever is written while it is counted', async () => {
  await using opened = await openRows()
  const { store, rows } = opened
  const cids = Array.from({ length: 3_000 }, (_, index) => inline(`row ${index}`))
  await rows.write(
    cids.slice(0, 2_000).map((cid, index) => ({ cid, before: undefined, after: { ...row, version: index % 2 === 0 ? 7 : 0 } }))
  )
  assert.equal(rows.held, 1_000)
  const again = new Records(store)
  assert.equal(again.held, 0, 'not known yet')
  let step = 2_000
  const writes: Promise<void>[] = [again.write([{ cid: cids[2_999] ?? a, before: undefined, after: row }])]
  for await (const _row of again.all()) {
    const cid = cids[step++]
    if (cid && step < 2_900) writes.push(again.write([{ cid, before: undefined, after: row }]))
  }
  await Promise.all(writes)
  const held = (await collect(again.all())).filter(([, { version, isPinned }]) => version > 0 && isPinned).length
  assert.equal(again.held, held)
  assert.ok(held > 1_800)
})

test('a row that is stored and not yet acknowledged is counted once', async () => {
  await using opened = await openRows()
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
  const rows = new Records(late as Store)
  const write = rows.write([{ cid: a, before: undefined, after: row }])
  await stored.promise
  assert.equal((await collect(rows.all())).length, 1)
  assert.equal(rows.held, 1)
  acknowledge.resolve()
  await write
  await collect(rows.all())
  assert.equal(rows.held, 1)
})

test('a sweep has a number that no row carries yet, also after a restart with the clock set back', async () => {
  await using opened = await openRows()
  const { store, rows } = opened
  await rows.start()
  const first = await rows.nextSweep()
  assert.equal(rows.generation, first + 1)
  assert.equal(await rows.nextSweep(), first + 2)
  const again = new Records(store)
  await again.start()
  assert.equal(await again.nextSweep(), first + 4)
})

test('a change that must not be lost is made on top of a row that is written at the same moment', async () => {
  await using opened = await openRows()
  const { rows } = opened
  await rows.write([a, b].map(cid => ({ cid, before: undefined, after: row })))
  const renamed = rows.updateAll([a, b], (_, now) => now && { ...now, name: 'new' })
  await rows.write([{ cid: a, before: row, after: { ...row, generation: 3 } }])
  await renamed
  assert.deepEqual(await rows.get(a), { ...row, generation: 3, name: 'new' })
  assert.deepEqual(await rows.get(b), { ...row, name: 'new' })
})
