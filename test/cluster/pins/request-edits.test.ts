import assert from 'node:assert/strict'
import { test } from 'node:test'
import { expired, merged, pinned, rolledBack, shareOf, unpinned } from '../../../cluster/pins/request-edits.ts'
import type { PinCall, UnpinCall } from '../../../src/api/core.ts'
import { isFault } from '../../../src/errors.ts'
import { optionsOf, type PinRequest, requestId, requestsOf, withRequests } from '../../../src/pin-requests.ts'
import type { Pin } from '../../../src/types.ts'
import { timeOf } from '../../support/pin-parts.ts'
import { examplePin } from '../../support/pins.ts'

const { cid } = examplePin
const scopeOf = (name: string, copiesMax: number | null = null) => ({ name, prefix: `${name}/`, pinsMax: null, bytesMax: null, copiesMax })
const [a, b] = [scopeOf('a'), scopeOf('b')]
const copies = (count: number) => ({ replicationMin: count, replicationMax: count })
const prefixOf = (name: string) => /^(a\/[xy]\/|[ab]\/)/.exec(name)?.[0]
const isUnder = (user: string, prefix: string) => `${user}/` === prefix
let wallMs = 100

function after(before: Pin | undefined, call: PinCall, source?: Pin): Pin {
  const context = { cid, before, source, time: timeOf(() => 1_000), wallMs: ++wallMs, defaults: { min: 2, max: 2 }, size: null, prefixOf }
  const { requests, mode } = call.rollBackTo
    ? rolledBack(call.rollBackTo, call, context)
    : pinned(call, { ...context, isListed: () => true })
  return withRequests({ ...examplePin, mode, version: (before?.version ?? 0) + 1 }, requests)
}
const afterAll = (...calls: PinCall[]) => calls.reduce<Pin | undefined>((pin, call) => after(pin, call), undefined) as Pin
const without = (before: Pin, call: UnpinCall) => unpinned(cid, call, { before, prefixOf })
const namesOf = (requests: readonly PinRequest[]) => requests.map(({ name }) => name).sort()

const old = after(undefined, { name: 'old', metadata: { a: 'b' }, replicationMin: 2, replicationMax: 3, expireAt: 5_000 })
const kept = { name: 'old', mode: 'recursive', metadata: { a: 'b' }, replicationMin: 2, replicationMax: 3, origins: [], expireAt: null }

test('a pin becomes what the options say', () => {
  assert.deepEqual(optionsOf(after(old, { name: 'new' })), { ...kept, name: 'new', metadata: {}, ...copies(2) })
})

test('a renewed pin keeps what the options leave out, but not its expiry', () => {
  assert.deepEqual(optionsOf(after(old, { existing: 'renew' })), kept)
  assert.deepEqual(optionsOf(after(old, { existing: 'renew', name: '', metadata: undefined } as never)), { ...kept, name: '' })
  const given = { expireAt: 9_000, replicationMax: 5 }
  assert.deepEqual(optionsOf(after(old, { existing: 'renew', ...given })), { ...kept, ...given })
})

test('with "keep", the options of a call are only for a new request, or one that has expired', () => {
  const call = { existing: 'keep', name: 'new', expireAt: 9_000, ...copies(1) } as const
  const asNew = { ...kept, name: 'new', metadata: {}, expireAt: 9_000, ...copies(1) }
  assert.deepEqual(optionsOf(after(old, call)), optionsOf(old))
  assert.deepEqual(optionsOf(after(old, { existing: 'keep' })), optionsOf(old))
  assert.deepEqual(optionsOf(after(undefined, call)), asNew)
  assert.deepEqual(optionsOf(after({ ...old, expireAt: 500 }, call)), asNew)
  assert.deepEqual(namesOf(requestsOf(after(old, { ...call, scope: a }))), ['a/new', 'old'])
})

test('a renewal in the same millisecond gets another time, by which a rollback tells it from its own request', () => {
  const first = after(undefined, {})
  wallMs--
  assert.equal(after(first, { existing: 'renew' }).timestamp, first.timestamp + 1)
})

test('a duration counts from now, and an explicit expiry overrides it', () => {
  assert.equal(after(undefined, { expireInMs: 500 }).expireAt, 1_500)
  assert.equal(after(undefined, { expireInMs: 500, expireAt: null }).expireAt, null)
  assert.equal(after(old, { existing: 'renew', expireInMs: 500 }).expireAt, 1_500)
})

test('an update takes everything over, the end too; only a name and an end can be given with it', () => {
  assert.deepEqual(optionsOf(after(undefined, { metadata: { c: 'd' }, ...copies(1) }, old)), { ...kept, expireAt: 5_000 })
  assert.deepEqual(optionsOf(after(undefined, { name: 'v2', expireAt: 9_000 }, old)), { ...kept, name: 'v2', expireAt: 9_000 })
})

test('requests of others survive any pin call, and no metadata passes for one', () => {
  const remote = after(undefined, { name: 'remote', service: { key: 'k', user: 'ann' } })
  assert.deepEqual(namesOf(requestsOf(after(remote, { name: 'own' }))), ['own', 'remote'])
  assert.deepEqual(after(undefined, { metadata: { ...remote.metadata, a: 'b', 'flotilla/by': 'x' } }).metadata, { a: 'b' })
  assert.deepEqual(after(undefined, {}, remote).metadata, {})
})

test('an operator who renews the CID of a customer does not take over its name', () => {
  const pin = afterAll({ scope: a, name: 'x', metadata: { secret: 'yes' } }, { existing: 'renew' })
  assert.deepEqual(namesOf(requestsOf(pin)), ['', 'a/x'])
  assert.deepEqual(requestsOf(pin)[0]?.meta, {})
})

test('what an operator has pinned for a customer is that customer’s request, whatever the operator pins later', () => {
  const given = afterAll({ name: 'a/imported', metadata: { k: 'v' } })
  for (const call of [{}, { existing: 'renew' }, { name: 'b/same content' }] as const) {
    const pin = after(given, call)
    assert.equal(requestsOf(pin).length, 2)
    assert.deepEqual([shareOf(pin, 'a/', 0)?.name, shareOf(pin, 'a/', 0)?.metadata.k], ['a/imported', 'v'])
    assert.deepEqual(requestsOf(after(pin, { rollBackTo: given, version: pin.version })), requestsOf(given))
  }
  assert.deepEqual(namesOf(requestsOf(afterAll({ scope: a, name: 'x' }, { name: 'mine' }, { name: 'a/y' }))), ['a/y', 'mine'])
})

test('a reseller who pins for one of its customers leaves the request of another alone', () => {
  const pin = afterAll(
    { scope: scopeOf('a/x'), name: 'first' },
    { scope: a, name: 'y/second' },
    { scope: a, name: 'own' },
    { scope: a, name: 'y/third' }
  )
  assert.deepEqual(namesOf(requestsOf(pin)), ['a/own', 'a/x/first', 'a/y/third'])
})

test('taking back the call of an operator does not double the request of a customer', () => {
  const given = afterAll({ name: 'a/imported' })
  const failed = after(given, {})
  const call = { rollBackTo: given, version: failed.version, seenCreated: failed.timestamp }
  assert.deepEqual(namesOf(requestsOf(after(after(failed, { scope: b }), call))), ['a/imported', 'b/'])
})

test('a pin has the most copies that a request asks for, and each request keeps its own', () => {
  const pin = afterAll({ scope: b, ...copies(1) }, { scope: a }, { ...copies(1), name: 'operator' })
  assert.equal(pin.replicationMin, 2, 'a request without options gets the configured ones')
  assert.deepEqual([shareOf(pin, 'a/', 0)?.replicationMin, shareOf(pin, 'b/', 0)?.replicationMin], [2, 1])
  const everywhere = after(pin, { scope: a, ...copies(-1) })
  assert.deepEqual([everywhere.replicationMin, everywhere.replicationMax], [-1, -1])
  assert.equal(withRequests(everywhere, without(everywhere, { scope: a }).requests).replicationMax, 1)
})

test('a request that an earlier release has written has the copies of its pin', () => {
  const shared = afterAll({ ...copies(1), name: 'operator' }, { scope: a, ...copies(3) })
  // An earlier release replaces the base request, and keeps the entry that was about the old one.
  const replaced = { ...shared, timestamp: shared.timestamp + 1, ...copies(4) }
  assert.deepEqual(
    requestsOf(replaced).map(({ replicationMin }) => replicationMin),
    [4, 4]
  )
})

test('a cap on copies lowers the default, and refuses a call that asks for more', () => {
  const scope = scopeOf('a', 1)
  assert.equal(after(undefined, { scope }).replicationMax, 1)
  for (const count of [2, -1]) assert.throws(() => after(undefined, { scope, ...copies(count) }), /the token a allows 1 cop/)
})

test('an owner sees neither the origins nor the author of other requests', () => {
  const origins = ['/ip4/10.0.0.1/tcp/4001'] as never
  const pin = afterAll({ name: 'a/by the operator', author: { name: 'root', address: '' } }, { scope: b, origins })
  assert.deepEqual(pin.origins, origins)
  const share = shareOf(pin, 'a/', 0)
  assert.deepEqual([share?.name, share?.origins, share?.metadata], ['a/by the operator', [], {}])
  for (const name of ['mine', 'b/given'])
    for (const prefix of ['a/', 'b/'])
      assert.doesNotMatch(JSON.stringify(shareOf(after(pin, { name, author: { name: 'root', address: '' } }), prefix, 0)), /root/)
})

test('a request keeps the login of the operator who made it for a customer, and the customer sees only its own tokens', () => {
  const author = { name: 'root', address: '' }
  const pin = afterAll(
    { name: 'a/moved aside', author },
    { name: 'mine', author },
    { name: 'b/given', author },
    { name: 'a/at the pinning service', service: { key: 'k', user: 'root' } },
    { scope: a, name: 'own', service: { key: 'l', user: 'a' } }
  )
  const users = (one: Pin | undefined) => requestsOf(one as Pin).map(({ user }) => user)
  assert.deepEqual(users(pin), ['root', 'root', 'root', 'root', 'a'])
  assert.deepEqual(users(shareOf(pin, 'a/', 0, isUnder)), ['', '', 'a'])
  assert.deepEqual(users(shareOf(pin, 'b/', 0, isUnder)), [''])
})

test('a removal takes the request that a pin of the caller makes, or those that it names', () => {
  const pin = afterAll(
    { name: 'operator' },
    { scope: a, name: 'x' },
    { scope: a, name: 'y', service: { key: 'k', user: 'a' } },
    { scope: b }
  )
  assert.deepEqual(namesOf(without(pin, {}).removed), ['operator'])
  assert.deepEqual(namesOf(without(pin, { scope: a }).removed), ['a/x'])
  assert.deepEqual(namesOf(without(pin, { isAll: true }).requests), [])
  assert.throws(() => without(pin, { isAll: true, may: 'pin' }), /needs the right to administer/)
  assert.deepEqual(namesOf(without(pin, { scope: a, isAll: true, may: 'pin' }).removed), ['a/x', 'a/y'])
  assert.deepEqual(namesOf(without(pin, { scope: a, owner: 'a' }).removed), ['a/x', 'a/y'])
  assert.throws(() => without(pin, { request: 'k', sparesCustomers: true }), /belongs to the customer/)
  assert.deepEqual(namesOf(without(pin, { scope: a, request: 'base' }).removed), ['a/x'])
  assert.deepEqual(namesOf(without(pin, { request: 'base' }).removed), ['operator'])
  assert.deepEqual(namesOf(without(pin, { request: 'k' }).removed), ['a/y'])
  for (const call of [{ scope: b, request: 'k' }, { scope: a, owner: 'a', request: 'base' }, { scope: scopeOf('c') }, { request: '' }])
    assert.throws(
      () => without(pin, call),
      error => isFault(error, 'not_pinned')
    )
})

test('an unpin leaves a base request under a prefix, and the request of a longer prefix, and says so', () => {
  assert.throws(() => without(afterAll({ name: 'a/gift' }), {}), /nothing was removed: the pin has only 1 request of customers/)
  assert.throws(() => without(afterAll({ scope: a, name: 'x/inner' }), { scope: a }), /nothing was removed/)
  assert.throws(() => without(afterAll({ scope: a }), { scope: b }), /pin is not part of the pinset$/)
})

test('a request that is changed by its id stays with its owner', () => {
  const pin = afterAll({ scope: a, name: 'x', expireAt: 5_000 })
  const [request] = requestsOf(pin) as [PinRequest]
  assert.deepEqual(requestsOf(after(pin, { request: requestId(request), ...copies(3) })), [{ ...request, ...copies(3) }])
  assert.equal(after(pin, { request: requestId(request), expireAt: null }).expireAt, null)
  assert.throws(() => after(pin, { request: requestId(request), name: 'b/x' }), /its name must begin with a\//)
})

test('a failed call is taken back although another owner has pinned the CID since, but not after a later call of its own owner', () => {
  const first = afterAll({ scope: a, name: 'first', ...copies(1) })
  const failed = after(first, { scope: a, name: 'failed' })
  const call = { scope: a, rollBackTo: shareOf(first, 'a/', 0, isUnder), version: failed.version, seenCreated: failed.timestamp }
  const shared = after(failed, { scope: b, name: 'later' })
  assert.deepEqual(requestsOf(after(shared, call)).at(-1), requestsOf(first)[0])
  assert.deepEqual(namesOf(requestsOf(after(shared, call))), ['a/first', 'b/later'])
  assert.throws(() => after(after(shared, { scope: a, name: 'again' }), call), /changed meanwhile/)
})

test('a pin stays recursive while another owner may need that, and a call that is taken back leaves nothing in the trash', () => {
  assert.equal(afterAll({ scope: a }, { scope: b, mode: 'direct' }).mode, 'recursive')
  const direct = afterAll({ scope: a, mode: 'direct' })
  const failed = after(direct, { scope: a })
  const call = { scope: a, rollBackTo: shareOf(direct, 'a/', 0), version: failed.version, seenCreated: failed.timestamp }
  assert.deepEqual([after(failed, call).mode, after(after(failed, { scope: b }), call).mode], ['direct', 'recursive'])
  assert.deepEqual(without(failed, { scope: a, isRollback: true }), { requests: [], removed: [] })
})

test('a customer may choose the holders only of a pin that no other owner wants', () => {
  const before = afterAll({ scope: a })
  const context = { cid, before, source: undefined, time: timeOf(() => 0), wallMs, defaults: { min: 2, max: 2 }, size: null }
  assert.deepEqual(
    [a, b, undefined].map(scope => pinned({ scope }, { ...context, prefixOf: () => undefined, isListed: () => true }).mayPlace),
    [true, false, true]
  )
})

test('each request expires by itself', () => {
  const pin = afterAll({ name: 'operator', expireAt: 3_000 }, { scope: a, expireAt: 2_000 }, { scope: b })
  assert.deepEqual(namesOf(expired(pin, 2_000).removed), ['a/'])
  assert.deepEqual(namesOf(expired(pin, 3_000).requests), ['b/'])
  assert.equal(shareOf(pin, 'a/', 2_000), undefined)
})

test('at the limit, the oldest of the requests that a job has repeated make way, and no other', () => {
  const metadata = { m: 'x'.repeat(20_000) }
  const add = (pin: Pin | undefined, key: string, call: PinCall = {}) =>
    after(pin, { scope: a, name: 'hourly', metadata, service: { key, user: 'a' }, ...call })
  const keysOf = (pin: Pin) => requestsOf(pin).map(({ key }) => key)
  let pin = add(add(undefined, 'of-b', { scope: b }), 'of-b-again', { scope: b })
  pin = add(add(add(pin, 'named', { name: 'once' }), 'copies', copies(3)), 'meta', { metadata: { ...metadata, run: '1' } })
  const others = keysOf(pin)
  const runs = Array.from({ length: 40 }, (_, run) => `run-${run + 10}`)
  for (const [at, key] of runs.entries()) {
    pin = add(pin, key)
    assert.deepEqual(keysOf(pin), [...others, ...runs.slice(0, at + 1).slice(-10)])
  }
  assert.deepEqual(keysOf(add(pin, 'another', { name: 'other' })), [...others, ...runs.slice(-9), 'another'])
})

test('a thousand owners share a CID that two others have filled as far as they can', () => {
  let pin = old
  for (const scope of [a, b]) {
    const add = (at: number) =>
      after(pin, { scope, metadata: { [at]: 'x'.repeat(20_000) }, service: { key: `${scope.name}${at}`, user: '' } })
    for (let at = 0; at < 13; at++) pin = add(at)
    assert.throws(() => add(13), /14 requests of yours want this CID/)
  }
  const [{ meta: _, ...request }] = requestsOf(afterAll({ scope: a, name: 'n'.repeat(300) })) as [PinRequest]
  const many = Array.from({ length: 999 }, (_, at) => ({ ...request, meta: {}, key: `key ${at}`, name: `${at}/${request.name}` }))
  pin = after(withRequests(pin, [...requestsOf(pin), ...many]), { scope: scopeOf('last'), name: 'mine' })
  assert.equal(shareOf(pin, 'last/', 0)?.name, 'last/mine')
  assert.throws(() => after(pin, { scope: scopeOf('large'), name: 'n'.repeat(600) }), /can have only 512 bytes/)
  const full = withRequests(pin, [...requestsOf(pin), ...many.map(one => ({ ...one, key: `second ${one.key}` }))])
  assert.throws(() => after(full, { scope: scopeOf('small') }), /no further request can be kept/)
})

test('merged requests take the place of those of the same owner, and of no other', () => {
  const requests = (...calls: PinCall[]) => requestsOf(afterAll(...calls))
  const merge = (present: readonly PinRequest[], added: readonly PinRequest[]) =>
    requestsOf(withRequests(examplePin, merged(present, added, { prefixOf, resolve: (_, one) => one })))
  assert.deepEqual(namesOf(merge(requests({ scope: a, name: 'new' }, { scope: b }), requests({ scope: a, name: 'old' }))), ['a/old', 'b/'])
  assert.deepEqual(namesOf(merge(requests({ scope: a, name: 'new' }), requests({ name: 'a/exported' }))), ['a/exported'])
  const byOperator = requests({ name: 'a/exported', author: { name: 'root', address: '' } })
  assert.deepEqual(
    merge(requests({ scope: a }), byOperator).map(({ user }) => user),
    ['root']
  )
  const [one] = requests({ scope: scopeOf('c') }) as [PinRequest]
  for (const user of ['', 'root'])
    assert.equal(merge([{ ...one, user }], [{ ...one, user, key: 'other', name: 'd/' }]).length, 2, 'owners without a token')
  assert.equal(merge([one], [{ ...one, key: 'other' }]).length, 1)
  const [operators, customers] = [requests({ name: 'operator' }), requests({ name: 'a/by the operator' })]
  for (const both of [merge(operators, customers), merge(customers, operators)])
    assert.deepEqual(
      both.map(({ key, name, isPlain }) => [key === '', name, isPlain]),
      [
        [true, 'operator', undefined],
        [false, 'a/by the operator', true]
      ]
    )
})
