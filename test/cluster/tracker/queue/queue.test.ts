import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LaneName, Queue } from '../../../../cluster/tracker/queue/queue.ts'
import type { Cid } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'
import { until } from '../../../support/until.ts'

/** Jobs that run until the test ends them. */
class Bench {
  readonly queue: Queue
  readonly started: string[] = []
  readonly #ends = new Map<string, () => void>()

  constructor({ pins = 2 } = {}) {
    this.queue = new Queue({ main: pins, stalled: 2, long: 1, lookup: 1, unpin: 1, awaited: 4 })
  }

  add(
    name: string,
    {
      lane = 'main',
      owner = '',
      isPriority = false,
      isAwaited = false,
      sinceMs = 0,
      cid = inline(name)
    }: { lane?: LaneName; owner?: string; isPriority?: boolean; isAwaited?: boolean; sinceMs?: number; cid?: Cid } = {}
  ): void {
    const run = () => {
      this.started.push(name)
      return new Promise<void>(resolve => this.#ends.set(name, resolve))
    }
    this.queue.add({ cid, lane, owner, isPriority, isAwaited, sinceMs, run })
  }

  async end(name: string): Promise<void> {
    const before = this.started.length
    this.#ends.get(name)?.()
    this.#ends.delete(name)
    await new Promise(resolve => setImmediate(resolve))
    assert.ok(this.started.length >= before)
  }

  endAll(): void {
    for (const end of this.#ends.values()) end()
    this.#ends.clear()
  }
}

test('a few pins run at a time, the others wait in order', async () => {
  const bench = new Bench()
  for (const name of ['a', 'b', 'c', 'd']) bench.add(name)
  assert.deepEqual(bench.started, ['a', 'b'])
  await bench.end('b')
  assert.deepEqual(bench.started, ['a', 'b', 'c'])
  await bench.end('a')
  assert.deepEqual(bench.started, ['a', 'b', 'c', 'd'])
})

test('unpins run beside pins, and neither waits behind the other', async () => {
  const bench = new Bench({ pins: 1 })
  for (const name of ['a', 'b']) bench.add(name)
  for (const name of ['x', 'y']) bench.add(name, { lane: 'unpin' })
  assert.deepEqual(bench.started, ['a', 'x'])
  await bench.end('x')
  assert.deepEqual(bench.started, ['a', 'x', 'y'])
})

test('a CID has one job at a time, and the newest waiting job replaces older ones', async () => {
  const bench = new Bench()
  const cid = inline('same')
  bench.add('pin', { cid })
  bench.add('again', { cid })
  bench.add('unpin', { cid, lane: 'unpin' })
  bench.add('other')
  assert.deepEqual(bench.started, ['pin', 'other'])
  await bench.end('pin')
  assert.deepEqual(bench.started, ['pin', 'other', 'unpin'])
})

test('pins with priority go first, but one start in four is for the others', async () => {
  const bench = new Bench({ pins: 1 })
  for (const name of ['old 1', 'old 2']) bench.add(name)
  for (let number = 1; number <= 8; number++) bench.add(`young ${number}`, { isPriority: true })
  for (let round = 0; round < 9; round++) await bench.end(bench.started.at(-1) ?? '')
  assert.deepEqual(bench.started.slice(0, 5), ['old 1', 'young 1', 'young 2', 'old 2', 'young 3'])
})

test('a paused queue starts nothing, a stopped one waits for what runs', async () => {
  const bench = new Bench()
  bench.queue.pause()
  bench.add('a')
  bench.queue.remove(inline('a'))
  bench.add('b')
  assert.deepEqual(bench.started, [])
  bench.queue.resume()
  assert.deepEqual(bench.started, ['b'])
  bench.add('c')
  bench.add('d')
  let isStopped = false
  const stopped = bench.queue.stop().then(() => {
    isStopped = true
  })
  await bench.end('b')
  assert.equal(isStopped, false)
  bench.endAll()
  await stopped
  await until('the queue to stop', () => isStopped)
  assert.deepEqual(bench.started, ['b', 'c'])
})

test('pins that a client waits for start beside a full lane, and a question about the status starts no large pin', () => {
  const bench = new Bench({ pins: 1 })
  for (const name of ['a', 'b', 'c']) bench.add(name)
  for (const name of ['large 1', 'large 2', 'large 3']) bench.add(name, { lane: 'long' })
  bench.queue.prioritize(inline('c'), { isBrief: true })
  bench.queue.prioritize(inline('large 2'), { isBrief: true })
  bench.queue.prioritize(inline('large 3'))
  assert.deepEqual(bench.started, ['a', 'large 1', 'c', 'large 3'])
})

test('an owner that is alone has all slots, another gets its share at once, and then both get the same number', async () => {
  const bench = new Bench({ pins: 6 })
  const startedOf = (owner: string) => bench.started.filter(name => name.startsWith(owner)).length
  for (const owner of ['a', 'b']) for (let number = 0; number < 20; number++) bench.add(`${owner}${number}`, { owner })
  assert.deepEqual([startedOf('a'), startedOf('b')], [6, 2])
  for (const name of ['a0', 'a1', 'a2', 'a3']) await bench.end(name)
  assert.deepEqual([startedOf('a') - 4, startedOf('b')], [3, 3])
})

test('the shares of many owners at most double the limit, and each owner gets a turn', async () => {
  const bench = new Bench({ pins: 2 })
  for (let owner = 0; owner < 10; owner++) for (const job of [1, 2, 3]) bench.add(`${owner} ${job}`, { owner: `${owner}` })
  assert.equal(bench.started.length, 4)
  for (let at = 0; at < 10; at++) await bench.end(bench.started[at] ?? '')
  assert.equal(new Set(bench.started.map(name => name[0])).size, 10)
})

test('a pin that moves to another lane frees its slot', async () => {
  const bench = new Bench({ pins: 1 })
  for (const name of ['a', 'b', 'c', 'd']) bench.add(name)
  bench.queue.move(inline('a'), 'stalled')
  bench.queue.move(inline('b'), 'long')
  assert.deepEqual(bench.started, ['a', 'b', 'c'])
  assert.ok(bench.queue.isFull('long') && !bench.queue.isFull('stalled'))
  await bench.end('a')
  // A pin that has moved frees the slot of the lane in which it ended.
  assert.deepEqual([bench.queue.count('stalled'), bench.queue.count('main'), bench.started.length], [0, 1, 3])
  await bench.end('c')
  assert.deepEqual(bench.started, ['a', 'b', 'c', 'd'])
})

test('retries start only if their lane has a slot, and take none from new pins', async () => {
  const bench = new Bench({ pins: 1 })
  for (const name of ['x', 'y', 'z']) bench.add(name, { lane: 'stalled' })
  bench.add('a')
  assert.deepEqual(bench.started, ['x', 'y', 'a'])
  assert.ok(bench.queue.hasWaiting('stalled') && !bench.queue.hasWaiting('main'))
  // A client waits for it now.
  bench.queue.prioritize(inline('z'))
  await bench.end('a')
  assert.deepEqual(bench.started, ['x', 'y', 'a', 'z'])
})

test('fewer pins start while Kubo answers slowly, and no more than configured once it is fast again', async () => {
  const bench = new Bench({ pins: 2 })
  for (const name of ['a', 'b', 'c', 'd']) bench.add(name)
  bench.queue.adaptTo(3_000, 0)
  await bench.end('a')
  for (let lookups = 0; lookups < 20; lookups++) bench.queue.adaptTo(5, 999)
  assert.deepEqual(bench.started, ['a', 'b'], 'the limit changes once a second')
  for (const nowMs of [1_000, 2_000, 3_000]) bench.queue.adaptTo(5, nowMs)
  assert.deepEqual(bench.started, ['a', 'b', 'c'])
})

test('postponed jobs start last and leave a slot free, but do not starve, and go first for a client', async () => {
  const queue = new Queue({ main: 4, long: 1, stalled: 10, lookup: 1, unpin: 1, awaited: 4 })
  const started: string[] = []
  const add = (name: string, end: Promise<void>) => {
    const run = () => {
      started.push(name)
      return end
    }
    queue.add({ cid: inline(name), lane: 'main', isPriority: true, isAwaited: false, owner: '', sinceMs: 0, run })
  }
  queue.pause()
  for (let number = 0; number < 10; number++) {
    add(`dead ${number}`, new Promise(() => {}))
    queue.postpone(inline(`dead ${number}`))
  }
  for (let number = 0; number < 200; number++) add(`good ${number}`, Promise.resolve())
  queue.resume()
  await new Promise(resolve => setImmediate(resolve))

  assert.deepEqual(
    started.flatMap((name, at) => (name.startsWith('dead') ? at : [])),
    [0, 128, 202]
  )
  assert.ok(queue.wasPostponed(inline('dead 2')))
  queue.prioritize(inline('dead 9'))
  assert.equal(started.at(-1), 'dead 9')
})

test('the next lookup goes to the pin that was scheduled last, not to the one that came to wait last', async () => {
  const bench = new Bench()
  for (const [name, sinceMs] of Object.entries({ running: 0, early: 1, newest: 3, late: 2 })) bench.add(name, { lane: 'lookup', sinceMs })
  await bench.end('running')
  assert.deepEqual(bench.started, ['running', 'newest'])
  bench.endAll()
})
