/** What may be agreed: whatever is accepted reads back as the same pin on every peer, and from an export; whatever would not is refused, with its field. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeOperation, encodeOperation } from '../../../cluster/state/operations.ts'
import { recordOf } from '../../../cluster/state/record.ts'
import { operationBytesMax } from '../../../cluster/state/state-machine.ts'
import { pinFromJson, pinToJson, pinTypes } from '../../../src/api/json/pins.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { lastMs } from '../../../src/text/time.ts'
import type { Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { examplePin } from '../../support/pins.ts'
import { readPinOptions } from '../../support/read-pin-options.ts'

const nowMs = Date.parse('2026-05-11T10:17:41Z')

/** Numbers that people, programs and bit flips come up with. */
const numbers = fc.oneof(
  fc.constantFrom(0, -0, 1, -1, 2, 1.5, 2 ** 53, -(2 ** 53), 1e300, Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY),
  fc.integer(),
  fc.double()
)
const texts = fc.oneof(
  fc.constantFrom('', '\ud800', 'a\udc00b', '__proto__', 'constructor', '\0', '\ufeff', 'x'.repeat(300)),
  fc.string({ unit: 'binary', maxLength: 30 })
)
const maps = fc.dictionary(texts, texts, { noNullPrototype: true, maxKeys: 3 })
const times = fc.oneof(
  numbers,
  fc.constantFrom(
    nowMs,
    Date.parse('0001-01-01T00:00:00Z') - 1,
    Date.parse('0000-01-01T00:00:00Z') - 1,
    Date.parse('9999-12-31T23:59:59.999Z') + 1
  )
)
const cids = fc.oneof(
  fc.string({ maxLength: 80 }).map(inline),
  fc.constantFrom(examplePin.cid, 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG' as Pin['cid'])
)
const peers = fc.subarray([...peerIds])

/** Also pins that no server would produce: the check is the last one before the log. */
const anyFields = fc.record({
  cid: cids,
  type: fc.constantFrom(...pinTypes),
  name: texts,
  mode: fc.constantFrom('recursive', 'direct'),
  replicationMin: numbers,
  replicationMax: numbers,
  allocations: peers,
  expireAt: fc.option(times),
  metadata: maps,
  pinUpdate: fc.option(cids),
  maxDepth: numbers,
  reference: fc.option(cids),
  shardSize: numbers,
  timestamp: times
})
const anyPins = fc.tuple(anyFields, fc.subarray(Object.keys(examplePin), { maxLength: 3 })).map(([fields, changed]): Pin => {
  const changes = Object.entries(fields).filter(([name]) => changed.includes(name))
  return { ...examplePin, ...Object.fromEntries(changes) }
})

/** The same but for its version, which is the log's; -0 is 0. */
function requireSame(back: Pin, pin: Pin, message: string): void {
  const plain = (value: Pin) => JSON.parse(JSON.stringify({ ...value, metadata: Object.entries(value.metadata).sort(), version: 0 }))
  assert.deepEqual(plain(back), plain(pin), message)
}

function nearest(ms: number): number {
  return Math.max(Date.parse('0000-01-01T00:00:00Z'), Math.min(lastMs, ms))
}

function readBack(pin: Pin): readonly Pin[] {
  const one = decodeOperation(encodeOperation({ type: 'pin', pin, basedOn: 0 }))
  const many = decodeOperation(encodeOperation({ type: 'merge', records: [recordOf(pin)], existing: 'replace' }))
  assert.ok(one.type === 'pin' && many.type === 'merge' && many.records[0])
  return [one.pin, many.records[0].pin]
}

// Evidence for: RS36
test('a pin that is accepted comes back from its bytes and from an export as the same, and any other is refused with its field', async () => {
  let accepted = 0
  const holds = fc.property(anyPins, pin => {
    let back: readonly Pin[]
    try {
      back = readBack(pin)
    } catch (error) {
      assert.ok(isFault(error, 'invalid'), String(error))
      assert.match(error.message, /^pin \S+: (replication_factor|name|mode|max_depth|expire_at|timestamp|metadata|shard_size)/)
      return
    }
    accepted++
    for (const one of back) {
      requireSame(one, pin, 'from its bytes')
      // Of a time that cannot be written, which only earlier versions have agreed on, an export has the nearest one that can.
      const times = { timestamp: nearest(pin.timestamp), expireAt: pin.expireAt === null ? null : nearest(pin.expireAt) }
      requireSame(pinFromJson(JSON.parse(JSON.stringify(pinToJson(one)))), { ...pin, ...times }, 'from an export')
    }
  })
  await fc.assert(holds, { seed: 7, numRuns: 1_500 })
  assert.ok(accepted > 300, `${accepted} pins were accepted`)
})

test('whatever the servers accept, by a query or a line of an import, is agreed and comes back unchanged', async () => {
  const bytes = (text: string) => encodeURIComponent(text.toWellFormed())
  const values = fc.oneof(
    numbers.map(String),
    texts,
    fc.constantFrom('9999-12-31T23:59:59-12:00', '0001-01-01T00:00:00+14:00', '2026-02-30T00:00:00Z', 'direct', '1h')
  )
  const keys = fc.constantFrom(
    ...[
      'name',
      'mode',
      'replication-min',
      'replication-max',
      'replication',
      'expire-at',
      'expire-in',
      'meta-__proto__',
      'meta-a',
      'shard-size'
    ]
  )
  let accepted = 0
  const queries = fc.property(fc.array(fc.tuple(keys, values), { maxLength: 4 }), pairs => {
    const text = pairs.map(([key, value]) => `${key}=${bytes(value)}`).join('&')
    const options = accepts(() => readPinOptions(Object.fromEntries(new URLSearchParams(text))))
    if (options === undefined) return
    const { userAllocations: _preferred, expireInMs, ...asked } = options
    const end = expireInMs !== undefined && { expireAt: nowMs + Math.round(expireInMs) }
    const pin: Pin = { ...examplePin, ...asked, ...end, maxDepth: asked.mode === 'direct' ? 0 : -1 }
    for (const back of readBack(pin)) requireSame(back, pin, text)
    accepted++
  })
  await fc.assert(queries, { seed: 7, numRuns: 1_000 })

  const fields = fc.constantFrom(...Object.keys(pinToJson(examplePin)))
  const json = fc.oneof(numbers, values, maps, fc.constant(null), fc.array(values, { maxLength: 2 }))
  const lines = fc.property(fc.array(fc.tuple(fields, json), { maxLength: 3 }), changes => {
    const line = JSON.stringify({ ...pinToJson(examplePin), ...Object.fromEntries(changes) })
    const pin = accepts(() => pinFromJson(JSON.parse(line)))
    if (pin === undefined) return
    for (const back of readBack(pin)) requireSame(back, pin, line)
    accepted++
  })
  await fc.assert(lines, { seed: 7, numRuns: 1_500 })
  assert.ok(accepted > 500, `${accepted} were accepted`)
})

function accepts<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    assert.ok(error instanceof ClusterError && error.code === 'invalid', String(error))
    return undefined
  }
}

test('a pin that an earlier version has agreed with a time after the year 9999 can be agreed again', () => {
  const pin = { ...examplePin, expireAt: Date.parse('+010000-01-01T11:59:59Z') }
  for (const back of readBack(pin)) assert.equal(back.expireAt, pin.expireAt)
})

test('what does not fit into a message between peers is refused, however it comes in', () => {
  const pin = { ...examplePin, metadata: { long: 'ü'.repeat(operationBytesMax / 2) } }
  assert.throws(
    () => encodeOperation({ type: 'merge', records: [recordOf(pin)], existing: 'replace' }),
    error => isFault(error, 'invalid') && /a pin of \d+ bytes/.test(error.message)
  )
})
