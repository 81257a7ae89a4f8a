/** Many changes in one call, over three peers that agree: each has an outcome, and a repeated call with a key changes nothing twice. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BulkChanges } from '../../../cluster/pins/bulk-changes.ts'
import { Pins } from '../../../cluster/pins/pins.ts'
import { isFault } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { ChangeOutcome, WishedChange } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { TestPeers } from '../../support/consensus.ts'
import { three } from '../../support/consensus-pins.ts'
import { idleTracker, pinHooks, withoutFeatures } from '../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../support/pin-parts.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

const pin = (seed: number | string, name = `pin ${seed}`): WishedChange => ({ cid: testCid(seed), options: { name } })
const unpin = (seed: number | string): WishedChange => ({ cid: testCid(seed), options: null })
const wordOf = ({ isDone, isRepeated, fault }: ChangeOutcome) => fault ?? (isRepeated ? 'repeated' : isDone ? 'done' : 'nothing')

function changesOn(peers: TestPeers, number: number): BulkChanges {
  const peer = peers.peers.get(number)
  assert.ok(peer)
  const { consensus, pinset } = peer
  const requireState = () => {}
  const agreedTimeMs = () => systemClock.wallMs()
  const pins = new Pins(
    {
      ...withoutFeatures,
      self: peer.id,
      consensus,
      pinset,
      clock: systemClock,
      resolve: async () => testCid('path'),
      candidates: () => [],
      tracker: idleTracker,
      agreedTimeMs,
      time: timeOf(),
      uploads,
      requireState
    },
    { replicationMin: -1, replicationMax: -1 }
  )
  return new BulkChanges({
    hooks: pinHooks(),
    rowsMax: Number.POSITIVE_INFINITY,
    consensus,
    pinset,
    pins,
    agreedTimeMs,
    time: timeOf(),
    isLeader: () => false,
    clock: systemClock,
    requireState
  })
}

test('a peer that lags catches up before it says that a CID is not pinned, once for a batch', async t => {
  await using peers = await TestPeers.open()
  await three(peers)
  const changes = changesOn(peers, 1)
  await collect(changes.change(streamOf([pin(1), pin(2)])))
  const { pinset, consensus } = peers.peers.get(1) ?? assert.fail()
  const lagging = t.mock.method(pinset, 'get', async () => undefined)
  const barrier = t.mock.method(consensus, 'readBarrier', async () => lagging.mock.restore())
  const outcomes = await collect(changes.change(streamOf([unpin(1), unpin(2), unpin(3)])))
  assert.deepEqual(outcomes.map(wordOf), ['done', 'done', 'not_pinned'])
  assert.equal(barrier.mock.callCount(), 1)
})

test('each change has an outcome, in order', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const many = Array.from({ length: 400 }, (_, number) => pin(number))
  const bad: WishedChange = { cid: null, options: null, error: 'the line is not JSON' }
  const wished = [pin('a', 'first'), bad, unpin('nobody'), pin('a', 'second'), ...many, unpin(3), unpin('a'), pin('a', 'third')]
  const outcomes = await collect(changesOn(peers, 1).change(streamOf(wished)))
  assert.deepEqual(
    outcomes.map(({ cid }) => cid),
    wished.map(({ cid }) => cid)
  )
  const words = outcomes.map(wordOf)
  assert.deepEqual(words.slice(0, 4), ['done', 'invalid', 'not_pinned', 'done'])
  assert.ok(words.slice(4).every(word => word === 'done'))
  const pinset = peers.peers.get(1)?.pinset
  assert.equal((await pinset?.get(testCid('a')))?.name, 'third')
  assert.equal(pinset?.count, 400)
})

test('a call that broke off is repeated through another peer: what was done is not done again, the rest is', async () => {
  await using peers = await TestPeers.open()
  await three(peers)
  const wished = [pin('old'), ...Array.from({ length: 4_000 }, (_, number) => pin(number)), unpin('old')]
  const [first, second] = [changesOn(peers, 1), changesOn(peers, 2)]
  // The client gets some outcomes, and then the connection breaks.
  for await (const { isDone } of first.change(streamOf(wished), { key: 'import 1' })) {
    assert.ok(isDone)
    break
  }
  const [one, two] = [peers.peers.get(1)?.pinset, peers.peers.get(2)?.pinset]
  assert.ok(one && two && one.count < 4_000)
  // Another client removes a pin that the call has made.
  await collect(first.change(streamOf([unpin(0)])))
  const outcomes = await collect(second.change(streamOf(wished), { key: 'import 1' }))
  const words = outcomes.map(wordOf)
  assert.ok(words.every(word => word === 'done' || word === 'repeated'))
  assert.ok(words.includes('done') && words.includes('repeated'))
  assert.equal(await two.get(testCid(0)), undefined)
  assert.equal(two.count, 3_999)

  const index = two.hash
  const again = await collect(first.change(streamOf(wished), { key: 'import 1' }))
  assert.ok(again.every(({ isRepeated }) => isRepeated))
  await until('both have the same', () => one.hash === two.hash)
  assert.equal(two.hash, index)
  await assert.rejects(collect(second.change(streamOf([pin('other')]), { key: 'import 1' })), error => isFault(error, 'refused'))
  assert.equal(await two.get(testCid('other')), undefined)
})
