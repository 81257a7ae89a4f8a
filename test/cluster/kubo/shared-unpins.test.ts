/** Concurrent unpins, through the real client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { until } from '../../support/until.ts'

const [first, second, third] = [testCid(1), testCid(2), testCid(3)]
const cids = [first, second, third]

async function kuboWithPins() {
  const fake = await FakeKubo.start()
  for (const cid of cids) fake.pins.set(cid, { mode: 'recursive', name: '' })
  return fake
}

test('they share one call', async () => {
  await using fake = await kuboWithPins()
  await using kubo = fake.client()
  await Promise.all(cids.map(cid => kubo.unpin(cid)))
  assert.deepEqual([fake.pins.size, fake.count('pin/rm'), kubo.unpins], [0, 1, 3])
})

test('a call that fails half-way leaves no pin behind, and no removal uncounted', async () => {
  await using fake = await kuboWithPins()
  await using kubo = fake.client()
  fake.pins.delete(second)
  await Promise.all(cids.map(cid => kubo.unpin(cid)))
  assert.equal(fake.pins.size, 0)
  assert.ok(kubo.unpins >= 2)
})

test('only the unpin that Kubo refuses gets the error', async () => {
  await using fake = await kuboWithPins()
  await using kubo = fake.client()
  fake.faults.set(`pin/rm ${second}`, { type: 'error', message: 'blocked' })
  const outcomes = await Promise.allSettled(cids.map(cid => kubo.unpin(cid)))
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled']
  )
  assert.deepEqual([...fake.pins.keys()], [second])
})

test('the pin of an aborted unpin stays, and the others go', async () => {
  await using fake = await kuboWithPins()
  await using kubo = fake.client()
  const wantedAgain = new AbortController()
  fake.faults.set(`pin/rm ${second}`, { type: 'hang' })
  const outcomes = Promise.allSettled(cids.map(cid => kubo.unpin(cid, cid === second ? wantedAgain : {})))
  await until('Kubo has the call', () => fake.count('pin/rm') === 1)
  fake.faults.clear()
  wantedAgain.abort(new Error('it is wanted again'))
  await outcomes
  assert.deepEqual([...fake.pins.keys()], [second])
})
