import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode } from 'cborg'
import { tables } from '../../../../cluster/features/features.ts'
import { decodeOperation, encodeOperation } from '../../../../cluster/state/operations.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import {
  type AgreedToken,
  digestOf,
  fieldsOfToken,
  swapOfFields,
  type TokenChange,
  tokenOfFields,
  tokenRow
} from '../../../../cluster/state/tables/tokens.ts'
import { type PinRequest, withRequests } from '../../../../src/pin-requests.ts'
import { inline } from '../../../support/cids.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { collect } from '../../../support/stream.ts'

const token: AgreedToken = {
  ...{ name: 'site', hash: 'ab'.repeat(32), may: 'pin', prefix: 'site/', expireAt: null, pinsMax: 2, bytesMax: null },
  ...{ createdAt: 1_000, createdBy: 'ann' }
}
const capped: AgreedToken = { ...token, copiesMax: 2, previous: { hash: 'cd'.repeat(32), until: 9_000 } }
const changes: readonly TokenChange[] = [
  { verb: 'add', token },
  { verb: 'add', token: { ...token, name: 'all', may: 'read', prefix: '', expireAt: 5_000, pinsMax: null, bytesMax: 10 } },
  { verb: 'remove', name: 'site' },
  { verb: 'swap', name: 'site', basedOn: null, token: capped },
  { verb: 'swap', name: 'site', basedOn: digestOf(capped), token: null }
]
const pin = (name: string) => ({ ...examplePin, cid: inline(name), name, metadata: {}, expireAt: null })

test('a change of a token, and a pin under a limit, come back from the log as they went in', () => {
  for (const change of changes) assert.deepEqual(decodeOperation(encodeOperation({ type: 'token', change })), { type: 'token', change })
  const quota = { prefix: 'site/', lastPin: 7 }
  const read = decodeOperation(encodeOperation({ type: 'pin', pin: pin('a'), basedOn: 3, quota }))
  assert.ok(read.type === 'pin')
  assert.deepEqual([read.basedOn, read.quota, read.pin.name], [3, quota, 'a'])
})

test('invalid fields are refused by every peer alike', () => {
  const fields = fieldsOfToken(changes[0]!)
  for (const wrong of [
    [],
    [''],
    ['x', 1],
    fields.slice(1),
    [...fields, 0],
    fields.with(1, new Uint8Array(3)),
    fields.with(2, 3),
    fields.with(4, -1)
  ])
    assert.equal(tokenOfFields(wrong), undefined, JSON.stringify(wrong))
})

test('tokens are there again after a start; a name is given once, and is free after its removal', async () => {
  await using world = await PinsetWorld.open()
  const add = { type: 'token', change: changes[0]! } as const
  assert.deepEqual(await world.pinset.dryRun(encodeOperation(add)), { status: 'done' })
  await world.apply(add)
  assert.equal((await world.pinset.dryRun(encodeOperation(add))).status, 'conflict')
  const again = new Pinset({ state: world.state, store: world.store, tables })
  await again.start()
  assert.deepEqual([...again.tokens.byName.values()], [token])
  await world.apply({ type: 'token', change: { verb: 'remove', name: 'site' } })
  assert.equal(world.pinset.tokens.byName.size, 0)
  assert.deepEqual(await world.pinset.dryRun(encodeOperation(add)), { status: 'done' })
})

test('only a swap carries the later fields, and a row has them only while they are set', async () => {
  assert.throws(() => encodeOperation({ type: 'token', change: { verb: 'add', token: capped } }), /a token needs/)
  assert.equal(swapOfFields(fieldsOfToken(changes[3]!).with(0, 'other')), undefined)
  await using world = await PinsetWorld.open()
  const swap = (before: AgreedToken | null, after: AgreedToken) =>
    ({ type: 'token', change: { verb: 'swap', name: 'site', basedOn: before && digestOf(before), token: after } }) as const
  // The second and the third are based on a token that is no longer there.
  await world.apply(swap(null, capped), swap(null, token), swap(token, token))
  const again = new Pinset({ state: world.state, store: world.store, tables })
  await again.start()
  assert.deepEqual([...again.tokens.byName.values()], [capped])
  await world.apply(swap(capped, token))
  assert.deepEqual(tokenOfFields(decode(tokenRow('site', world.pinset.tokens).value!)), changes[0])
})

test('of two pins that were decided on the same count, the second does nothing', async () => {
  await using world = await PinsetWorld.open()
  const under = (name: string, lastPin: number) =>
    ({ type: 'pin', pin: pin(name), basedOn: 0, quota: { prefix: 'site/', lastPin } }) as const
  await world.apply(under('site/a', 0), under('site/b', 0))
  assert.deepEqual(await world.names({}), ['site/a'])
  await world.apply(under('site/b', 1))
  assert.equal(world.pinset.count, 2)
  const again = new Pinset({ state: world.state, store: world.store, tables })
  await again.start()
  assert.deepEqual(
    again.tokens.lastPins.flatMap(some => [...some]),
    [['site/', 3]]
  )
})

test('pins are found by a prefix of any name that a request gave them', async () => {
  await using world = await PinsetWorld.open()
  const request = (key: string, name: string, created: number): PinRequest => ({
    key,
    user: 'x',
    name,
    created,
    meta: {},
    origins: [],
    replicationMin: -1,
    replicationMax: -1
  })
  const shared = withRequests(pin('shared'), [request('1', 'site/x', 2_000), request('2', 'blog/y', 3_000)])
  await world.merge({ ...pin('site/own'), timestamp: 1_000 }, pin('sit'), shared)
  const under = async (prefix: string) => (await collect(world.pinset.under(prefix))).map(({ cid, created }) => [cid, created])
  assert.deepEqual(await under('site/'), [
    [inline('site/own'), 1_000],
    [shared.cid, 2_000]
  ])
  assert.deepEqual(await under('blog/'), [[shared.cid, 3_000]])
})
