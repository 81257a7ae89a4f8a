import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tables } from '../../../../cluster/features/features.ts'
import { backfillRequestIndex } from '../../../../cluster/state/indexes/request-backfill.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import { countKey } from '../../../../cluster/state/summary.ts'
import { isFault } from '../../../../src/errors.ts'
import { type PinRequest, type Requested, type RequestFilter, withRequests } from '../../../../src/pin-requests.ts'
import { cidBytes } from '../../../../src/text/codec.ts'
import { type Moment, momentOf } from '../../../../src/text/moment.ts'
import type { Pin } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { collect } from '../../../support/stream.ts'

const start = Date.parse('2026-05-11T10:17:41Z')
const request = (name: string, created: number, user = ''): PinRequest => ({
  key: `k${name}`,
  user,
  name,
  created,
  meta: {},
  origins: [],
  replicationMin: -1,
  replicationMax: -1
})
const wanted = (seed: number, ...requests: PinRequest[]): Pin => withRequests({ ...examplePin, cid: testCid(seed) }, requests)
const namesOf = async (world: PinsetWorld, filter: RequestFilter = {}) =>
  (await collect(world.pinset.requested(filter))).map(({ request }) => request.name)
const momentIn = ({ pin, request }: Requested): Moment => momentOf(request.created, cidBytes(pin.cid))

test('requests are found by user, by name and by time, beside pins that were asked for in another way', async () => {
  await using world = await PinsetWorld.open()
  const plain = { ...examplePin, cid: testCid(3), name: 'plain', timestamp: start + 3 }
  await world.merge(wanted(1, request('a', start + 1, 'ann'), request('b', start + 4, 'bob')), wanted(2, request('c', start + 2)), plain)
  assert.deepEqual(await namesOf(world), ['b', 'plain', 'c', 'a'])
  assert.deepEqual(await namesOf(world, { user: 'ann' }), ['a'])
  assert.deepEqual(await namesOf(world, { name: 'plain' }), ['plain'])
  assert.deepEqual(await namesOf(world, { user: 'bob', name: 'b' }), ['b'])
  assert.deepEqual(await namesOf(world, { user: 'bob', name: 'a' }), [])
  assert.deepEqual(await namesOf(world, { user: 'an' }), [])
  // One request goes, one comes, and the pin itself is asked for.
  await world.merge(wanted(1, request('b', start + 4, 'bob'), request('d', start + 5, 'ann'), { ...request('own', start + 6), key: '' }))
  assert.deepEqual(await namesOf(world), ['own', 'd', 'b', 'plain', 'c'])
  assert.deepEqual(await namesOf(world, { user: 'ann' }), ['d'])
  await world.apply({ type: 'unpin', cid: testCid(1), basedOn: world.index })
  assert.deepEqual(await namesOf(world, { user: 'ann' }), [])
})

test('a list resumes after any item, also among thousands with the same time', async () => {
  await using world = await PinsetWorld.open()
  const pins = Array.from({ length: 3_000 }, (_, seed) => ({ ...examplePin, cid: testCid(seed), timestamp: start }))
  await world.merge(...pins)
  const all = await collect(world.pinset.requested({}))
  assert.equal(all.length, 3_000)
  const seen = new Set<string>()
  let before: Moment | undefined
  for (let pages = 0; pages < 40; pages++) {
    world.read = 0
    const page: Requested[] = []
    for await (const item of world.pinset.requested({ before })) if (page.push(item) === 100) break
    if (page.length === 0) break
    assert.ok(world.read <= 120, `${world.read} rows were read for a page of 100`)
    for (const { pin } of page) assert.ok(!seen.has(pin.cid), 'a pin came twice')
    for (const { pin } of page) seen.add(pin.cid)
    before = momentIn(page.at(-1) as Requested)
  }
  assert.equal(seen.size, 3_000)
})

test('the backfill indexes what a version without the request index has changed', async () => {
  await using world = await PinsetWorld.open()
  await world.merge(wanted(1, request('a', start)), { ...examplePin, cid: testCid(2), name: 'plain', timestamp: start - 1 })
  // As such a version leaves it: no rows, and a number of eight bytes.
  const count = await world.state.get(countKey)
  assert.equal(count?.length, 9)
  const rows = await collect(world.state.rows({ gte: Buffer.from('w/'), lt: Buffer.from('w0') }))
  assert.equal(rows.length, 2)
  const old = [
    ...rows.map(([key]) => ({ type: 'delete', key }) as const),
    { type: 'put', key: countKey, value: count.subarray(0, 8) } as const
  ]
  await world.store.write(world.state.current.writes(old), { sync: false })
  world.pinset = new Pinset({ state: world.state, store: world.store, tables })
  await world.pinset.start()
  await assert.rejects(namesOf(world), error => isFault(error, 'not_ready'))
  await backfillRequestIndex(world, AbortSignal.timeout(10_000))
  assert.deepEqual(await namesOf(world), ['a', 'plain'])
  // The next change writes it down.
  await world.merge(wanted(4, request('b', start + 1)))
  assert.equal((await world.state.get(countKey))?.length, 9)
  assert.deepEqual(await namesOf(world), ['b', 'a', 'plain'])
})
