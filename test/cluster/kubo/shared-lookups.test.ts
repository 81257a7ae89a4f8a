/** Concurrent lookups of pins that Kubo probably has, through the real client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'

const cids = Array.from({ length: 100 }, (_, number) => testCid(number))

async function lookUp(pinned: readonly Cid[]): Promise<{ names: (string | null)[]; calls: number }> {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client()
  for (const cid of pinned) fake.pins.set(cid, { mode: 'recursive', name: `name of ${cid}` })
  const names = await Promise.all(cids.map(cid => kubo.nameOf({ cid, mode: 'recursive' }, { isLikely: true })))
  return { names, calls: fake.count('pin/ls') }
}

test('lookups share calls of up to 64', async () => {
  assert.deepEqual(await lookUp(cids), { names: cids.map(cid => `name of ${cid}`), calls: 2 })
})

test('a missing pin changes the answer of no other lookup', async () => {
  const missing = cids[10]
  const { names } = await lookUp(cids.filter(cid => cid !== missing))
  assert.deepEqual(
    names,
    cids.map(cid => (cid === missing ? null : `name of ${cid}`))
  )
})
