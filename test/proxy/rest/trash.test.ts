/** The routes for requests and the trash: who may call them, and that no mistake in a call selects more than was meant. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { isFault } from '../../../src/errors.ts'
import type { IpfsPath } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { openTestServer } from '../../support/rest.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { testCluster } from '../../support/test-cluster.ts'

const [shared, removed] = [testCid(1), testCid(2)]

/** Two customers want `shared`, and each has removed its request for `removed`. */
async function open() {
  await using opened = new AsyncDisposableStack()
  const cluster = await testCluster()
  const { url } = opened.use(await openTestServer(cluster))
  const operator = opened.use(new FlotillaClient({ address: url }))
  const clientOf = async (name: string, options: Parameters<ClusterApi['addToken']>[1]) =>
    opened.use(new FlotillaClient({ address: url, token: (await cluster.addToken(name, options)).token.reveal() }))
  const [a, b] = [await clientOf('a', { prefix: 'a/' }), await clientOf('b', { prefix: 'b/' })]
  const [reader, pinner] = [await clientOf('reader', { may: 'read' }), await clientOf('pinner', { may: 'pin' })]
  for (const client of [a, b]) for (const cid of [shared, removed]) await client.pin(cid, { name: 'logo' })
  for (const client of [a, b]) await client.unpin(removed)
  const state = async () => [await cluster.pinset(), await collect(cluster.trash())]
  const owned = opened.move()
  return { url, operator, a, b, reader, pinner, state, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

const namesOf = (requests: readonly { readonly name: string }[]) => requests.map(({ name }) => name).sort()
const isUnauthorized = (error: unknown) => isFault(error, 'unauthorized')

test("a customer sees, changes and restores its own requests, and cannot reach another's by id, entry or owner", async () => {
  await using subject = await open()
  const { operator, a } = subject
  const { id: request = '' } = (await operator.requests(shared)).find(({ owner }) => owner === 'b') ?? {}
  const entries = (await collect(operator.trash({ owner: 'b' }))).map(({ entry }) => entry)
  const before = await subject.state()
  assert.equal(entries.length, 1)
  assert.deepEqual(namesOf(await a.requests(shared)), ['a/logo'])
  assert.deepEqual(namesOf(await collect(a.requestsFor([removed, shared]))), ['a/logo'])
  assert.deepEqual(namesOf(await collect(a.trash())), ['a/logo'])
  await assert.rejects(a.unpin(shared, { request }), error => isFault(error, 'not_pinned'))
  await assert.rejects(a.pin(shared, { request, name: 'mine' }), error => isFault(error, 'not_pinned'))
  await assert.rejects(a.unpin(shared, { owner: 'b' }), isUnauthorized)
  await assert.rejects(collect(a.changePins(streamOf([{ cid: shared, options: null }]), { owner: 'b' })), isUnauthorized)
  await assert.rejects(collect(a.trash({ owner: 'b' })), isUnauthorized)
  await assert.rejects(collect(a.restoreTrash({ owner: 'b' })), isUnauthorized)
  assert.deepEqual(await collect(a.restoreTrash({ entries })), [])
  assert.deepEqual(await subject.state(), before)

  await collect(a.restoreTrash())
  assert.deepEqual(namesOf(await operator.requests(removed)), ['a/logo'])
})

test('reading needs the right to read, restoring the right to pin, and purging the right to administer', async () => {
  await using subject = await open()
  const { operator, a, reader, pinner } = subject
  const before = await subject.state()
  assert.deepEqual(namesOf(await collect(reader.trash())), ['a/logo', 'b/logo'])
  assert.deepEqual(namesOf(await reader.requests(shared)), ['a/logo', 'b/logo'])
  await assert.rejects(collect(reader.restoreTrash()), isUnauthorized)
  await assert.rejects(reader.unpin(shared, { owner: 'a' }), isUnauthorized)
  await assert.rejects(reader.pin(shared, { request: 'base' }), isUnauthorized)
  for (const client of [a, reader, pinner]) await assert.rejects(collect(client.emptyTrash({ isAll: true })), isUnauthorized)
  assert.deepEqual(await subject.state(), before)

  assert.equal((await collect(pinner.restoreTrash({ removedBy: 'a' }))).length, 1)
  assert.deepEqual(await collect(operator.emptyTrash({ isAll: true })), [1])
})

test('a filter that is missing, unknown, empty or repeated is refused, and nothing changes', async () => {
  await using subject = await open()
  const before = await subject.state()
  const bodies: readonly (readonly [string, RegExp])[] = [
    ['', /needs a filter/],
    ['{"all":false}', /needs a filter/],
    ['{"all":"false"}', /"all" is not true or false/],
    ['{"all":true,"owner":"a"}', /not both/],
    ['{"removed_by":"a","cid":"x"}', /"cid" is not one of cids, /],
    ['{"removed_by":"a","limit":1}', /"limit" is not one of/],
    ['{"name_prefix":""}', /"name_prefix" is empty/],
    ['{"removed_by":"a","cids":null}', /"cids" is empty/],
    ['{"cids":["x"]}', /"cids"/],
    ['{"since":"yesterday"}', /"since".*not a time/],
    ['[]', /not an object/],
    ['owner=a', /not JSON/],
    [`{"all":true}${' '.repeat(16 << 20)}`, /longer than 16 MiB/]
  ]
  const calls: readonly (readonly [string, string, string | null, RegExp])[] = [
    ...['restore', 'empty'].flatMap(route => [
      ...bodies.map(([body, message]) => ['POST', `/trash/${route}`, body, message] as const),
      ['POST', `/trash/${route}?owner=a`, '{"all":true}', /owner is unknown: .* in the body/] as const
    ]),
    ['GET', '/trash?by=a', null, /by is unknown: expected .*removed-by/],
    ['GET', '/trash?cids=,', null, /cids is empty/],
    ['GET', '/trash?owner=a&owner=b', null, /owner is given twice/],
    ['GET', '/requests', null, /cids is missing/],
    ['DELETE', `/pins/${shared}/requests`, null, /owner is missing/],
    ['DELETE', `/pins/${shared}/requests?owner=`, null, /owner is empty/],
    ['DELETE', `/pins/${shared}/requests/`, null, /owner is missing/],
    ['DELETE', `/pins/${shared}?owner=a`, null, /use DELETE \/pins\/\{cid\}\/requests/],
    ['DELETE', `/pins/${shared}?request=`, null, /use DELETE/],
    ['POST', `/pins/${shared}?request=base`, null, /use POST/],
    ['POST', '/pins/changes?owner=a', `{"unpin":"${shared}"}`, /use POST \/owners/]
  ]
  for (const [method, path, body, message] of calls) {
    const answer = await fetch(`${subject.url}${path}`, { method, body })
    assert.equal(answer.status, 400, `${path} ${body?.slice(0, 50)}`)
    assert.match(((await answer.json()) as { message: string }).message, message)
  }
  for (const request of ['""', 'null']) {
    const answer = await fetch(`${subject.url}/pins/changes`, { method: 'POST', body: `{"unpin":"${shared}","request":${request}}` })
    assert.match(await answer.text(), /"done":false.*request.* is missing/)
  }
  assert.deepEqual(await subject.state(), before)
})

test('the client refuses what HTTP cannot carry, and what would select more on the way', async () => {
  await using subject = await open()
  const api: ClusterApi = subject.operator
  const before = await subject.state()
  const scope = { name: 'a', prefix: 'a/', pinsMax: null, bytesMax: null }
  const calls = [
    ...['', '.', '..'].flatMap(name => [() => api.unpin(shared, { request: name }), () => api.unpin(shared, { owner: name })]),
    ...[{ scope }, { isRollback: true }, { seenCreated: 0 }].map(options => () => api.unpin(shared, options)),
    () => api.unpin(`/ipfs/${shared}` as IpfsPath, { owner: 'a' }),
    () => api.pin(shared, { service: { key: 'k', user: 'u' } }),
    () => api.requests(shared, { scope }),
    () => collect(api.changePins(streamOf([{ cid: shared, options: null }]), { scope })),
    () => collect(api.changePins(streamOf([{ cid: shared, options: null }]), { owner: '' })),
    () => collect(api.trash({ scope })),
    () => collect(api.restoreTrash({ scope })),
    () => collect(api.restoreTrash({ namePrefix: '' })),
    () => collect(api.emptyTrash({ cid: removed } as object)),
    () => collect(api.emptyTrash({ cids: null } as object))
  ]
  for (const call of calls) await assert.rejects(call, error => isFault(error, 'invalid'), `${call}`)
  assert.deepEqual(await subject.state(), before)
})

test('callers without a login are a filter of their own, and long lists fit', async () => {
  await using subject = await open()
  const { operator } = subject
  const cids = [...Array.from({ length: 500 }, (_, seed) => testCid(100 + seed)), shared]
  assert.deepEqual(namesOf(await collect(operator.requestsFor(cids))), ['a/logo', 'b/logo'])
  await operator.unpin(shared, { owner: 'a' })
  const cidsOf = async (...filter: Parameters<ClusterApi['trash']>) => (await collect(operator.trash(...filter))).map(({ cid }) => cid)
  assert.deepEqual(await cidsOf({ removedBy: '' }), [shared])
  assert.deepEqual(await cidsOf({ cids }), [shared])
  assert.equal((await collect(operator.restoreTrash({ cids }))).length, 1)
  assert.deepEqual(await cidsOf(), [removed, removed])
})

test('a server without these routes is not taken to say that the CID is not pinned', async () => {
  await using server = createServer((request, response) => {
    request.resume().on('end', () => response.writeHead(404).end('{"code":404,"message":"not found"}'))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  await using client = new FlotillaClient({ address: `http://127.0.0.1:${(server.address() as AddressInfo).port}` })
  const calls = [
    () => client.requests(shared),
    () => client.unpin(shared, { owner: 'a' }),
    () => client.unpin(shared, { request: 'base' }),
    () => client.pin(shared, { request: 'base' }),
    () => collect(client.trash()),
    () => collect(client.restoreTrash()),
    () => collect(client.emptyTrash({ isAll: true }))
  ]
  for (const call of calls) await assert.rejects(call, error => isFault(error, 'older_peers'), `${call}`)
})
