/** Entries that cannot be read: damaged ones are skipped by every peer in the same way, those of a later version stop it. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { decode, encode } from 'cborg'
import { tables } from '../../../cluster/features/features.ts'
import { decodeOperation, decodeResult, encodeOperation } from '../../../cluster/state/operations.ts'
import { Pinset } from '../../../cluster/state/pinset.ts'
import { encodePin, recordOf } from '../../../cluster/state/record.ts'
import { isFault } from '../../../src/errors.ts'
import { exportLine } from '../../../src/pin-files/lines.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'
import { givenSeed } from '../../support/long-run.ts'
import { peerId } from '../../support/newcomer.ts'
import { examplePin } from '../../support/pins.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'
import { collect } from '../../support/stream.ts'

const [a, b, c] = ['a', 'b', 'c'].map((name): Pin => ({ ...examplePin, cid: inline(name), name })) as [Pin, Pin, Pin]
const broken = (pin: Pin): Pin => ({ ...pin, replicationMin: 1.5 })
/** As a version without validation encoded it. */
const merged = (...pins: Pin[]) => encode([3, pins.map(recordOf).flatMap(({ cid, bytes }) => [cid, bytes]), 0])
const pinned = (pin: Pin, basedOn = 0) => encode([1, cidBytes(pin.cid), encodePin(pin), basedOn])

/** Applies what is in the log, in batches of so many. */
async function apply(world: PinsetWorld, log: readonly Uint8Array[], batch = log.length): Promise<readonly Uint8Array[]> {
  const results: Uint8Array[] = []
  for (let from = 0; from < log.length; from += batch) {
    const operations = log.slice(from, from + batch).map(data => ({ index: ++world.index, data }))
    const applied = await world.pinset.apply(operations)
    await world.store.write(world.state.current.writes(applied.writes), { sync: false })
    applied.committed()
    results.push(...applied.results)
  }
  return results
}

const reported = ({ pinset }: PinsetWorld) => pinset.skipped.map(({ index, cause, cids }) => [index, cause, [...cids]])

test('a damaged entry is skipped and reported until its pins are changed again, however the log is cut into batches', async () => {
  const log = [pinned(a), merged(b, broken(c)), new Uint8Array([7]), pinned(broken(a)), pinned(b), pinned(c)]
  for (const batch of [1, 2, 6]) {
    await using world = await PinsetWorld.open()
    const results = await apply(world, log.slice(0, 5), batch)
    assert.deepEqual(reported(world), [
      [2, `of pin ${c.cid}, replication_factor_min is 1.5`, [c.cid]],
      [3, 'its bytes are damaged', []],
      [4, `of pin ${a.cid}, replication_factor_min is 1.5`, [a.cid]]
    ])
    assert.throws(
      () => decodeResult(results[1] ?? new Uint8Array()),
      error => isFault(error, 'refused')
    )
    assert.match(
      world.pinset.problems[0] ?? '',
      /^Entry 2 of the log cannot be read, so every peer has skipped it .* It did not change \S+: pin or import it again/
    )
    assert.equal(world.pinset.problems.length, 3)
    // After a start, or in a state that came from another peer.
    const again = new Pinset({ state: world.state, store: world.store, tables })
    await again.start()
    assert.deepEqual(again.skipped, world.pinset.skipped)
    assert.equal(again.problems.length, 2, 'of an entry that names no pin nothing can be done')
    await apply(world, log.slice(5), batch)
    assert.deepEqual(
      reported(world).map(([index]) => index),
      [3, 4]
    )
    assert.equal(world.pinset.count, 3)
  }
})

// Evidence for: RS36
test('an operation that only a later version knows stops the peer, as the others go on with it', async () => {
  await using world = await PinsetWorld.open()
  const record = decode(encodePin(a)) as unknown[]
  const later = [
    encode([22, 'anything']),
    encode([23]),
    // Also where a later version uses what this one cannot decode.
    new Uint8Array([0x82, 22, 0xc1, 0]),
    encode([1, cidBytes(a.cid), encode(record.with(0, 2)), 0]),
    encode([3, [cidBytes(b.cid), encodePin(b), cidBytes(a.cid), encode([2, 'other'])], 0]),
    encode([9, [pinned(b), encode([1, cidBytes(a.cid), encode(record.with(0, 2)), 0])], null]),
    encode([12, [1, cidBytes(a.cid), encode(record.with(0, 2)), 0], null, null])
  ]
  using _expecting = world.pinset.onExpected(() => assert.fail('nothing that can be prepared'))
  for (const data of later) {
    // It may never be agreed.
    world.pinset.expect(data)
    await assert.rejects(apply(world, [data]), /this version does not know: upgrade this peer/)
  }
})

test('randomly corrupted entries are applied, skipped, or taken for a later version; then all pins can be listed and exported', async () => {
  await using world = await PinsetWorld.open()
  const operations = [
    pinned(a),
    merged(a, b, c),
    encodeOperation({ type: 'unpin', cid: a.cid, basedOn: 1 }),
    encodeOperation({ type: 'note', note: { at: 1, text: 'x' } }),
    encodeOperation({ type: 'admission', change: { verb: 'admit', hash: 'ab'.repeat(32), peer: peerId(1), at: 1 } })
  ]
  const bytes = fc.constantFrom(0, 0x18, 0x60, 0x80, 0x8f, 0x9f, 0xf9, 0xff).map(byte => [byte])
  const change = fc.record({
    at: fc.nat({ max: 400 }),
    gone: fc.nat({ max: 2 }),
    come: fc.oneof(bytes, fc.uint8Array({ maxLength: 2 }).map(Array.from))
  })
  const outcomes = { applied: 0, skipped: 0, later: 0 }
  const damaged = fc.property(fc.nat({ max: 4 }), fc.array(change, { minLength: 1, maxLength: 3 }), async (which, changes) => {
    const data = [...(operations[which] ?? [])]
    for (const { at, gone, come } of changes) data.splice(at % data.length, gone, ...(come as number[]))
    try {
      const [result] = await apply(world, [Uint8Array.from(data)])
      outcomes[result?.[1] === 3 && result.length === 2 ? 'skipped' : 'applied']++
    } catch (error) {
      assert.match(String(error), /upgrade this peer/)
      world.index--
      outcomes.later++
    }
  })
  await fc.assert(damaged, { seed: 11, numRuns: 1_500 })
  for (const pin of await collect(world.pinset.list())) exportLine(pin)
  const again = new Pinset({ state: world.state, store: world.store, tables })
  await again.start()
  assert.deepEqual([again.count, again.hash, again.skipped], [world.pinset.count, world.pinset.hash, world.pinset.skipped])
  // An entry of a later version is rare, and another seed may draw none.
  if (givenSeed === undefined) assert.ok(Math.min(...Object.values(outcomes)) >= 3, JSON.stringify(outcomes))
})

test('a list nested without end is damaged, and does not exhaust the stack', () => {
  for (const first of [0x81, 0x9f, 0x82]) assert.equal(decodeOperation(new Uint8Array(1 << 20).fill(first)).type, 'unreadable')
})

interface Released {
  readonly what: string
  readonly data: string
  readonly result: string
  readonly hash: string
}

/** Peers of several versions run side by side while a cluster is upgraded: these were applied by one that was released, and nothing may change of them. */
// Evidence for: RS36
test('operations of released versions lead to the state that those versions made of them', async () => {
  await using world = await PinsetWorld.open()
  const file = resolve(import.meta.dirname, '../../support/released-operations.json')
  for (const { what, data, result, hash } of JSON.parse(readFileSync(file, 'utf8')) as Released[]) {
    const [answer] = await apply(world, [Buffer.from(data, 'hex')])
    assert.deepEqual([Buffer.from(answer ?? []).toString('hex'), world.pinset.hash], [result, hash], what)
  }
})
