import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Recent } from '../../../src/runtime/recent.ts'

test('what was written last is kept, also when it is written again, and what is deleted is gone', () => {
  const recent = new Recent<string, number | null>(4)
  recent.set('a', 1)
  recent.set('b', 2)
  recent.set('a', 3)
  recent.set('c', 4)
  recent.set('d', null)
  assert.deepEqual(
    ['a', 'b', 'c', 'd', 'e'].map(key => recent.get(key)),
    [3, 2, 4, null, undefined]
  )
  recent.set('e', 5)
  recent.set('c', 6)
  recent.delete('c')
  assert.deepEqual(
    ['a', 'b', 'c', 'd', 'e'].map(key => recent.get(key)),
    [undefined, undefined, undefined, null, 5]
  )
})

test('half of the bound is kept, and never more than all of it, whatever is written again and deleted in between', () => {
  const max = 100
  const recent = new Recent<number, number>(max)
  /** By key what was written last, the oldest first. */
  const written = new Map<number, number>()
  for (let step = 0; step < 5_000; step++) {
    const key = (step * step * 7919) % 331
    written.delete(key)
    if (step % 5 === 0) recent.delete(key)
    else {
      recent.set(key, step)
      written.set(key, step)
    }
    if (step % 50 !== 49) continue
    const newestFirst = [...written.keys()].reverse()
    for (const key of newestFirst.slice(0, max / 2)) assert.equal(recent.get(key), written.get(key), `key ${key} after step ${step}`)
    for (const key of newestFirst.slice(max)) assert.equal(recent.get(key), undefined, `key ${key} after step ${step}`)
    for (let key = 0; key < 331; key++) assert.ok([undefined, written.get(key)].includes(recent.get(key)), `key ${key} after step ${step}`)
  }
})

test('a heavy entry counts as several', () => {
  const recent = new Recent<number, number>(100)
  for (let key = 1; key <= 8; key++) recent.set(key, key, 25)
  assert.deepEqual([...recent.values()], [5, 6, 7, 8])
})
