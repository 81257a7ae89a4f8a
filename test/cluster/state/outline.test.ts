import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { outlineOfRecord } from '../../../cluster/state/outline.ts'
import { encodePin } from '../../../cluster/state/record.ts'
import { outlineOf } from '../../../src/api/pin-page.ts'
import type { Multiaddr, PeerId, Pin } from '../../../src/types.ts'
import fc from '../../support/fast-check.ts'
import { listedCids, listedPins } from '../../support/listed-pins.ts'

const numbers = fc.oneof(fc.maxSafeInteger(), fc.double({ noNaN: true }), fc.constantFrom(-1, 0, 23, 24, 255, 256, 65_536, 2 ** 32))
const rest = fc.record({
  replicationMin: fc.integer(),
  replicationMax: fc.integer(),
  allocations: fc.array(
    fc.string({ maxLength: 80 }).map(text => text as PeerId),
    { maxLength: 30, size: 'max' }
  ),
  expireAt: fc.option(numbers),
  metadata: fc.dictionary(
    fc.oneof(fc.string(), fc.constantFrom('pinsvc', 'pinsvc/a', 'pinsvc/b', 'pinsvcs')),
    fc.string({ maxLength: 300, size: 'max' })
  ),
  pinUpdate: fc.option(listedCids),
  origins: fc.array(fc.string().map(text => text as Multiaddr)),
  maxDepth: fc.constantFrom(-1, 0, 1, 2, 30),
  shardSize: numbers,
  timestamp: numbers
})
const pins: fc.Arbitrary<Pin> = fc.tuple(listedPins, rest).map(([pin, rest]) => {
  const all = { ...pin, ...rest }
  return { ...all, mode: all.maxDepth === 0 ? 'direct' : 'recursive' }
})

test('the outline that is read from the bytes of a record matches the pin', async () => {
  await fc.assert(
    fc.property(pins, pin => {
      const { name, ...flags } = outlineOf(pin)
      const read = outlineOfRecord(encodePin(pin))
      assert.deepEqual(read && { ...read, name: Buffer.from(read.name) }, { ...flags, name: Buffer.from(name) })
    })
  )
})

test('a record in an unexpected encoding has no outline', async () => {
  await fc.assert(
    fc.property(listedPins, fc.nat(1_000), (pin, length) => {
      const record = encodePin(pin)
      // The depth and the fields after it are 13 bytes, of which only the first is read.
      const cut = record.subarray(0, length % (record.length - 12))
      assert.equal(outlineOfRecord(cut), undefined)
    })
  )
  for (const odd of [[], [1], [2, ...new Array<number>(14).fill(0)], new Array<number>(15).fill(1), { a: 1 }, 7]) {
    assert.equal(outlineOfRecord(encode(odd)), undefined, JSON.stringify(odd))
  }
  assert.equal(outlineOfRecord(new Uint8Array()), undefined)
})
