import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sortedAfter } from '../../../cluster/copies/cid-pages.ts'
import { PendingPins, PendingPinsBuilder } from '../../../cluster/copies/pending-pins.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import { inline, testCid } from '../../support/cids.ts'

const cids = sortedAfter(
  Array.from({ length: 200 }, (_, at) => (at % 2 === 0 ? testCid(at) : inline('x'.repeat(at)))),
  null
)

function packed(count: number, options?: { sizeMax: number }): PendingPins | undefined {
  const builder = new PendingPinsBuilder(options)
  for (const cid of cids.slice(0, count)) builder.add(cid, 'never')
  return builder.finish()
}

test('pins with CIDs of any length are found in the bytes that were sent, and no others', () => {
  const arrivals = cids.map((_, at) => (['never', 'unknown', undefined] as const)[at % 3])
  const builder = new PendingPinsBuilder()
  for (const [at, cid] of cids.entries()) if (arrivals[at]) builder.add(cid, arrivals[at])
  const received = new PendingPins(builder.finish()?.bytes)
  assert.deepEqual(
    cids.map(cid => received.get(cid)),
    arrivals
  )
})

test('a pin takes four bytes beside its CID', () => {
  assert.equal(
    packed(cids.length)?.bytes.length,
    cids.reduce((sum, cid) => sum + cidBytes(cid).length + 4, 0)
  )
})

test('a list that would leave out pins is refused: too long, cut off, or out of order', () => {
  assert.deepEqual([packed(3, { sizeMax: 3 })?.size, packed(4, { sizeMax: 3 })], [3, undefined])
  assert.throws(() => new PendingPins(packed(3)?.bytes.subarray(0, -1)), RangeError)
  const builder = new PendingPinsBuilder()
  builder.add(inline('b'), 'never')
  assert.throws(() => builder.add(inline('a'), 'never'), /in the order/)
})
