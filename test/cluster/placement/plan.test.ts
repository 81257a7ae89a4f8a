/** What a drain would move and leave, as the plan counts it and as the explanation of a pin says it. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sortedAfter } from '../../../cluster/copies/cid-pages.ts'
import type { Candidate } from '../../../cluster/placement/allocator.ts'
import { explained } from '../../../cluster/placement/explanation.ts'
import { planned } from '../../../cluster/placement/plan.ts'
import { planJson } from '../../../src/api/json/placement.ts'
import type { Pin } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { examplePin } from '../../support/pins.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'

const [a, b, c] = peerIds
const pinOn = (number: number, allocations: Pin['allocations']): Pin => {
  const copies = allocations.length || -1
  return { ...examplePin, type: 'pin', cid: testCid(number), allocations, replicationMin: copies, replicationMax: copies }
}
const [onTwo, onThree, elsewhere, everywhere] = [pinOn(0, [a, b]), pinOn(1, [a, b, c]), pinOn(2, [b, c]), pinOn(3, [])]

/** The first peer is drained. */
function candidatesWith(third: Partial<Candidate> = {}): readonly Candidate[] {
  const sound = { isAlive: true, freeBytes: 1_000 }
  return [
    { id: a, ...sound, isDraining: true },
    { id: b, ...sound },
    { id: c, ...sound, ...third }
  ]
}

async function plan(candidates: readonly Candidate[]) {
  await using world = await PinsetWorld.open()
  await world.merge(onTwo, onThree, elsewhere, everywhere)
  const { pinset } = world
  await pinset.groups.build()
  const parts = { pinset, candidates, measure: async () => [], nameOf: String, isOn: true, marksSince: 0 }
  const peers = planJson.read(planJson.write(await planned(parts)), 'answer')
  return peers.map(({ gains, losses, staying }) => [gains, losses, staying])
}

test('each pin of a drained peer moves, cannot move, or is on every peer', async () => {
  assert.deepEqual(await plan(candidatesWith()), [
    [0, 1, { stuck: 1, named: [onThree.cid], everywhere: 1 }],
    [0, 0, undefined],
    [1, 0, undefined]
  ])
  const [drained] = await plan(candidatesWith({ freeBytes: null }))
  assert.deepEqual(
    drained,
    [0, 0, { stuck: 2, named: sortedAfter([onTwo.cid, onThree.cid], null), everywhere: 1 }],
    'a dead Kubo takes nothing'
  )
  assert.deepEqual((await plan(candidatesWith({ totalBytes: 100_000 })))[0], drained, 'nor does one at which moves have stopped')
})

test('the explanation promises a replacement only if there is one, and says nothing of copies', () => {
  const parts = { candidates: candidatesWith(), nameOf: String, awayMs: () => 0, delayMs: 1, spreadOver: [], factors: { min: 1, max: 1 } }
  const reasons = (pin: Pin) => explained(pin.cid, pin, { ...parts, seen: pin }).peers.map(({ reason }) => reason)
  assert.match(reasons(onTwo)[0] ?? '', /another peer will replace it/)
  assert.match(reasons(onThree)[0] ?? '', /no other peer can take the pin/)
  assert.equal(reasons(everywhere)[0], 'should hold it, as every peer')
  assert.match(reasons(onTwo)[2] ?? '', /^not chosen, because the pin has as many holders as asked for/)
})
