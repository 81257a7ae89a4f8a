/** How soon a change of pins is in a signed list. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type PublicationChange, publicationTable } from '../../../../../cluster/features/followers/publication-table.ts'
import { Publisher, type PublisherParts } from '../../../../../cluster/features/followers/publisher/publisher.ts'
import { readRecord } from '../../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../../../../cluster/features/ipns/keys.ts'
import type { KeptRecord } from '../../../../../cluster/features/ipns/record-keeper.ts'
import { decodeOperation, encodeResult } from '../../../../../cluster/state/operations.ts'
import { Tasks } from '../../../../../src/runtime/lifetime.ts'
import { openLog } from '../../../../../src/runtime/log.ts'
import { testCid } from '../../../../support/cids.ts'
import { ManualClock } from '../../../../support/manual-clock.ts'
import { examplePin } from '../../../../support/pins.ts'
import { MemoryTables } from '../../../../support/tables.ts'

test('a change does not wait because the last list took long', async () => {
  let changed = (_changes: unknown) => {}
  const builtAt: number[] = []
  const list = { root: testCid('list'), signedAt: 0, waiting: 0 }
  const clock = new ManualClock()
  const parts = {
    pinset: {
      table: new MemoryTables().with(publicationTable, 'books', {
        name: 'books',
        prefix: '',
        metadata: {},
        seed: SigningKey.newSeed(),
        list
      }).table,
      onChange: (listener: typeof changed) => void (changed = listener),
      onReplaced: () => {}
    },
    builder: {
      async *build() {
        // All of a million pins are read.
        if (builtAt.length === 0) clock.jump(600_000)
        builtAt.push(clock.monotonicMs())
        yield [list.root, new Uint8Array()]
        changed([{ cid: examplePin.cid, after: examplePin }])
        return { root: list.root, waiting: new Set() }
      }
    },
    blocks: { import: (blocks: AsyncIterable<unknown>) => Array.fromAsync(blocks) },
    records: { keep: () => {}, changed: () => {} },
    catalogue: { tidy: () => {} },
    pinner: { expect: async () => {}, settle: () => {} },
    isLeader: () => true,
    rpc: { handle: () => {} },
    nowMs: clock.monotonicMs,
    clock,
    log: openLog({ level: 'silent', name: 'publisher' })
  } as unknown as PublisherParts
  const publisher = new Publisher(parts, { renewMs: 20_000 })
  using _subscription = publisher.start()
  const tasks = new Tasks((_name, error) => assert.fail(error as Error))
  tasks.spawn(clock, publisher.worker)
  try {
    await clock.advanceUntil('the second list', () => builtAt.length === 2)
  } finally {
    await tasks[Symbol.asyncDispose]()
  }
  const [first = 0, second = Number.POSITIVE_INFINITY] = builtAt
  assert.ok(second - first <= 31_000, `the second list came after ${second - first} ms`)
})

test('the first list after a restore waits for pins without content, and has a number above those of the lost cluster', async () => {
  const clock = new ManualClock()
  const signed: { readonly sequence: number; readonly pins: number }[] = []
  const key = new SigningKey(SigningKey.newSeed())
  const books = { name: 'books', prefix: '', metadata: {}, seed: key.secret, createdAt: -1, list: null }
  let builds = 0
  const restored = { restoredAt: clock.monotonicMs(), sequence: 5e9 }
  const parts = {
    pinset: { table: new MemoryTables().with(publicationTable, 'books', books).table },
    restoredLists: () => restored,
    builder: {
      async *build() {
        const isWhole = ++builds > 2
        yield [testCid('list'), new Uint8Array()]
        return { root: testCid('list'), pins: isWhole ? 2 : 1, bytes: 1, waiting: new Set(isWhole ? [] : [testCid('lost')]) }
      }
    },
    consensus: {
      async propose(data: Uint8Array) {
        const operation = decodeOperation(data, [publicationTable])
        assert.ok(operation.type === 'table')
        const change = operation.change as PublicationChange
        if (change.verb === 'list') signed.push(change.list)
        return { result: encodeResult({ status: 'done' }) }
      }
    },
    blocks: { import: (blocks: AsyncIterable<unknown>) => Array.fromAsync(blocks) },
    records: { keep: () => {}, changed: () => {} },
    catalogue: { tidy: () => {}, of: () => ({ key }) },
    pinner: { expect: async () => {}, settle: () => {} },
    isLeader: () => true,
    nowMs: clock.monotonicMs,
    clock,
    log: openLog({ level: 'silent', name: 'publisher' })
  } as unknown as PublisherParts
  await using tasks = new Tasks((_name, error) => assert.fail(error as Error))
  tasks.spawn(clock, new Publisher(parts, { renewMs: 20_000 }).worker)
  await clock.advanceUntil('the first list', () => signed.length > 0)
  assert.deepEqual([signed[0]?.pins, signed[0]?.sequence], [2, 5e9 + 1])
})

test('the record of a list is renewed with the same root, and a build that runs meanwhile is not lost', async () => {
  const clock = new ManualClock()
  const key = new SigningKey(SigningKey.newSeed())
  const [old, next] = [testCid('old'), testCid('next')]
  const list = { root: old, record: Uint8Array.of(1), sequence: 7, signedAt: 0, pins: 1, bytes: 1, waiting: 0 }
  const books = {
    name: 'books',
    seed: key.secret,
    prefix: '',
    metadata: {},
    hasNames: false,
    addresses: [],
    createdAt: 0,
    createdBy: '',
    list
  }
  const agreed = new MemoryTables().with(publicationTable, 'books', books)
  const pinset = { table: agreed.table, onChange: () => {}, onReplaced: () => {} }
  const signed: unknown[] = []
  let kept = (): Iterable<KeptRecord> => []
  let [builds, changes] = [0, 0]
  const parts = {
    pinset,
    builder: {
      async *build() {
        builds++
        for (const record of kept()) await record.renew({ above: 9e9 })
        yield [next, new Uint8Array()]
        return { root: next, pins: 2, bytes: 2, waiting: new Set() }
      }
    },
    consensus: {
      async propose(data: Uint8Array) {
        const operation = decodeOperation(data, [publicationTable])
        assert.ok(operation.type === 'table')
        const isDone = agreed.apply(operation.table, operation.change)
        const publications = agreed.table(publicationTable)
        signed.push(readRecord(key.ipnsName, publications.get('books')?.list?.record ?? assert.fail()))
        assert.ok(isDone)
        return { result: encodeResult({ status: 'done' }) }
      }
    },
    blocks: { import: (blocks: AsyncIterable<unknown>) => Array.fromAsync(blocks) },
    records: { keep: (source: typeof kept) => (kept = source), changed: () => changes++ },
    catalogue: {
      tidy: () => {},
      of: () => ({ key }),
      all: () =>
        pinset
          .table(publicationTable)
          .values()
          .map(publication => ({ publication, key }))
    },
    pinner: { expect: async () => {}, settle: () => {} },
    isLeader: () => true,
    rpc: { handle: () => {} },
    nowMs: () => 0,
    clock,
    log: openLog({ level: 'silent', name: 'publisher' })
  } as unknown as PublisherParts
  const publisher = new Publisher(parts, { renewMs: 20_000 })
  using _subscription = publisher.start()
  await using tasks = new Tasks((_name, error) => assert.fail(error as Error))
  tasks.spawn(clock, publisher.worker)
  await clock.advance(10_000)
  const validUntil = 7 * 86_400_000
  assert.deepEqual(signed, [
    { root: old, sequence: 9e9 + 1, validUntil },
    { root: next, sequence: 9e9 + 2, validUntil }
  ])
  assert.deepEqual([builds, changes], [1, 1])
})
