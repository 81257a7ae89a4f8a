import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { ChangeLog } from '../../../../cluster/features/feed/change-log.ts'

test('each key appears once, at the position of its last change', () => {
  const log = new ChangeLog<string, number>({ from: 10, max: 100 })
  for (const [at, key] of ['a', 'b', 'a', 'c'].entries()) log.add(11 + at, key, at)
  const between = (after: number, until: number) => log.between(after, until, { max: 10 }).entries.map(({ key }) => key)
  assert.deepEqual(between(10, 14), ['b', 'a', 'c'])
  assert.deepEqual(between(12, 14), ['a', 'c'])
  assert.deepEqual(between(10, 13), ['b', 'a'])
  assert.deepEqual(between(14, 14), [])
})

test('a page does not end between two changes of the same position', () => {
  const log = new ChangeLog<number, null>({ from: 0, max: 100 })
  for (let key = 0; key < 30; key++) log.add(1 + Math.floor(key / 10), key, null)
  const first = log.between(0, 3, { max: 15 })
  assert.deepEqual([first.entries.length, first.at], [20, 2])
  const second = log.between(first.at, 3, { max: 15 })
  assert.deepEqual([second.entries.length, second.at], [10, 3])
})

test('its memory is bounded, and it knows from where on nothing is missing', () => {
  const log = new ChangeLog<number, null>({ from: 0, max: 100 })
  for (let at = 1; at <= 1_000; at++) log.add(at, at, null)
  assert.ok(log.from >= 800 && log.from <= 900, `${log.from}`)
  assert.equal(log.between(log.from, 1_000, { max: 1_000 }).entries.length, 1_000 - log.from)
  // One key that changes all the time drives nothing out.
  const { from } = log
  for (let at = 1_001; at <= 2_000; at++) log.add(at, 0, null)
  assert.ok(log.from - from <= 100, `${log.from}`)
})

test('once it is full, its heap stays within a tenth of that size', () => {
  // An optimizing compiler works in the background, and can keep a replaced array alive until its job is done.
  for (const flag of ['--expose-gc', '--no-opt', '--no-maglev']) setFlagsFromString(flag)
  const gc: () => void = runInNewContext('gc')
  const heap = () => {
    gc()
    return process.memoryUsage().heapUsed
  }
  const [max, before] = [32_768, heap()]
  const log = new ChangeLog<string, null>({ from: 0, max })
  const sizes = []
  for (let at = 1; at <= 4 * max; at++) {
    // Without repeated keys, every compaction would fall on a power of two.
    log.add(at, `key ${at % 20 === 0 ? at - 1 : at}`, null)
    if (log.from > 0 && at % 5_000 === 0) sizes.push(heap() - before)
  }
  assert.ok(sizes.length > 10 && Math.max(...sizes) < 1.1 * Math.min(...sizes), String(sizes))
})
