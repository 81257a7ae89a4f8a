import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PeerRecord } from '../../../proxy/gateway/provider-records.ts'
import type { ContentApi, Location } from '../../../src/api/gateway.ts'
import type { Resolution } from '../../../src/api/gateway-hosts.ts'
import { testCid } from '../../support/cids.ts'
import { openPublicGateway, self } from '../../support/public-gateway.ts'

const [pinned, foreign, denied, unknown] = [testCid(1), testCid(2), testCid(3), testCid(4)]
const kuboId = '12D3KooWGC6TvWhfapngvX6wvJHMYvKpDMXPb3ZnCZ6dMoaMtimQ'
const addresses = [
  '/ip4/127.0.0.1/tcp/4001',
  '/ip4/10.0.0.1/tcp/4001',
  '/ip4/192.0.2.1/udp/4001/quic-v1',
  '/dns4/tcp/udp/4001/webrtc-direct'
]
const holders = [{ peer: self, kubo: { id: kuboId, addresses: addresses.map(address => `${address}/p2p/${kuboId}`) } }, { peer: self }]
const content: Partial<ContentApi> = {
  isDenied: cid => cid === denied,
  members: () => holders,
  locate: async (cid): Promise<Location> =>
    cid === foreign
      ? { kind: 'absent' }
      : cid === unknown
        ? { kind: 'unknown', reason: 'not yet' }
        : { kind: 'found', extent: 'dag', holders }
}
const providers = `/routing/v1/providers/${pinned}`
const publicUrl = { public_url: 'https://ipfs.example.net' }
const stranger = { 'x-forwarded-for': '198.51.100.1' }

const recordsIn = ({ body }: { body: string }) => Object.values(JSON.parse(body))[0] as readonly PeerRecord[]
const addressesIn = (answer: { body: string }) => recordsIn(answer).flatMap(({ Addrs }) => Addrs)

test('the gateway is the only provider of pinned content, as JSON or NDJSON', async () => {
  await using gateway = await openPublicGateway({ content, section: publicUrl })
  const json = await gateway.ask(providers, { host: 'forged.example', 'x-forwarded-host': 'forged.example' })
  const ID = recordsIn(json)[0]?.ID
  const record = { Schema: 'peer', ID, Addrs: ['/dns/ipfs.example.net/tcp/443/tls/http'], Protocols: ['transport-ipfs-gateway-http'] }
  assert.deepEqual(JSON.parse(json.body), { Providers: [record] })
  const { 'content-type': type, 'cache-control': cache, vary, 'access-control-allow-origin': origin } = json.headers
  assert.deepEqual([type, cache, vary, origin], ['application/json', 'public, max-age=300, stale-if-error=86400', 'Accept', '*'])
  const stream = await gateway.ask(providers, { accept: 'application/x-ndjson,application/json' })
  assert.deepEqual([stream.headers['content-type'], stream.body], ['application/x-ndjson', `${JSON.stringify(record)}\n`])
  assert.deepEqual(JSON.parse((await gateway.ask(`/routing/v1/peers/${ID}`)).body), { Peers: [record] })
  assert.deepEqual(recordsIn(await gateway.ask(`/routing/v1/peers/${kuboId}`)), [])
})

test('foreign and denied CIDs have no provider, and an unknown location is no miss', async () => {
  await using gateway = await openPublicGateway({ content, section: { ...publicUrl, router_lists_kubos: true } })
  for (const cid of [foreign, denied]) {
    const { status, body, headers } = await gateway.ask(`/routing/v1/providers/${cid}`, stranger)
    assert.deepEqual([status, body, headers['cache-control']], [200, '{"Providers":[]}\n', 'public, max-age=15'])
  }
  const { status, headers } = await gateway.ask(`/routing/v1/providers/${unknown}`)
  assert.deepEqual([status, headers['cache-control'], headers['retry-after']], [503, 'no-store', '5'])
})

test('without public_url a client gets the address that it has used, and no shared cache may keep that', async () => {
  await using gateway = await openPublicGateway({ content })
  const cases = [
    [{}, `/ip4/127.0.0.1/tcp/${gateway.port}/http`],
    [{ host: 'localhost:9098' }, '/ip4/127.0.0.1/tcp/9098/http'],
    [{ host: '[2001:db8::1]' }, '/ip6/2001:db8::1/tcp/80/http'],
    [{ host: 'Gateway.Example', 'x-forwarded-proto': 'https' }, '/dns/gateway.example/tcp/443/tls/http'],
    [{ 'x-forwarded-host': 'a.example:8443, b', 'x-forwarded-proto': 'https, http' }, '/dns/a.example/tcp/8443/tls/http'],
    [{ 'x-forwarded-host': 'a.example/p2p-circuit' }, undefined],
    [{ 'x-forwarded-host': 'a.example:99999' }, undefined]
  ] as const
  const ids = new Set<string | undefined>()
  for (const [headers, address] of cases) {
    const answer = await gateway.ask(providers, headers)
    assert.deepEqual(addressesIn(answer), address === undefined ? [] : [address])
    assert.match(answer.headers['cache-control'] ?? '', /^private,/)
    ids.add(recordsIn(answer)[0]?.ID)
  }
  assert.equal(ids.size, cases.length - 1, 'each address has an id of its own')
})

test('Kubos are named if the operator chooses; strangers get only their public addresses', async () => {
  await using gateway = await openPublicGateway({ content, section: { ...publicUrl, router_lists_kubos: true } })
  const record = { Schema: 'peer', ID: kuboId, Addrs: addresses, Protocols: ['transport-bitswap'] }
  const local = await gateway.ask(providers)
  assert.deepEqual(recordsIn(local).slice(1), [record])
  assert.match(local.headers['cache-control'] ?? '', /^private,/)
  assert.deepEqual(recordsIn(await gateway.ask(`/routing/v1/peers/${kuboId}`, stranger)), [{ ...record, Addrs: addresses.slice(2) }])

  const web = '/dns/ipfs.example.net/tcp/443/tls/http'
  const filters = {
    'filter-protocols=unknown%2CTransport-Bitswap': addresses.slice(2),
    'filter-protocols=transport-ipfs-gateway-http&filter-addrs=': [web],
    'filter-protocols=unknown': [],
    'filter-addrs=tcp': [web],
    'filter-addrs=https,webrtc-direct': [web, addresses[3]],
    'filter-addrs=!tls,!quic-v1': [addresses[3]],
    'filter-addrs=UDP,!dns4': [addresses[2]]
  }
  for (const [query, expected] of Object.entries(filters))
    assert.deepEqual(addressesIn(await gateway.ask(`${providers}?${query}`, stranger)), expected, query)
})

test('with a login, the router needs it too, and its answers are private', async () => {
  await using gateway = await openPublicGateway({ content, section: { ...publicUrl, basic_auth_credentials: { ann: 'secret' } } })
  assert.equal((await gateway.ask(providers)).status, 401)
  const { headers } = await gateway.ask(providers, { authorization: `Basic ${btoa('ann:secret')}` })
  assert.match(headers['cache-control'] ?? '', /^private,/)
})

test('preflights pass, and what the router cannot do has the status of the specification', async () => {
  await using gateway = await openPublicGateway({ content })
  const cases = [
    ['OPTIONS', providers, 204],
    ['HEAD', providers, 200],
    ['GET', '/routing/v1/providers/nonsense', 422],
    ['GET', `/routing/v1/peers/${pinned}`, 422],
    ['GET', '/routing/v1/ipns/example.org', 400],
    ['GET', '/routing/v1/other', 400],
    ['GET', `/routing/v1/dht/closest/peers/${pinned}`, 501],
    ['PUT', `/routing/v1/ipns/${kuboId}`, 501]
  ] as const
  for (const [method, path, expected] of cases) {
    const { status, headers } = await gateway.ask(path, { origin: 'https://page.example' }, method)
    assert.deepEqual([status, headers['access-control-allow-origin']], [expected, '*'], `${method} ${path}`)
  }
})

test('on the host of a site, the paths of the router belong to the site', async () => {
  await using gateway = await openPublicGateway({ content })
  assert.equal((await gateway.ask(providers, { host: `${pinned}.ipfs.localhost` })).body, 'content')
})

test('an IPNS record is given out if it leads to served content; a name without one is a miss, and a fault is none', async () => {
  const recordType = 'application/vnd.ipfs.ipns-record'
  let resolution: Resolution = { kind: 'found', root: pinned, path: [] }
  let fault: string | undefined
  await using gateway = await openPublicGateway({
    section: { pinned_only: true },
    content: { ...content, resolveName: async () => resolution },
    kubo: ({ url }, response) =>
      fault === undefined
        ? response.writeHead(200, { 'content-type': recordType, etag: 'abc', 'cache-control': 'public, max-age=7' }).end(url)
        : response.writeHead(500).end(fault)
  })
  const ask = async (headers = {}) => {
    const answer = await gateway.ask(`/routing/v1/ipns/${kuboId}`, { accept: recordType, ...headers })
    return [answer.status, answer.headers['content-type'], answer.headers['cache-control']]
  }
  const [miss, notKnown] = [
    [200, 'text/plain', 'public, max-age=15'],
    [503, 'text/plain', 'no-store']
  ]
  assert.deepEqual(await ask(), [200, recordType, 'public, max-age=7'])
  assert.match((await gateway.ask(`/routing/v1/ipns/${kuboId}`)).body, /^\/ipns\/k51\w+$/)
  assert.equal((await ask({ 'if-none-match': '"abc"' }))[0], 304)
  assert.equal((await ask({ accept: 'text/html' }))[0], 406)
  fault = 'routing: not found'
  assert.deepEqual(await ask(), miss)
  fault = 'context deadline exceeded'
  assert.deepEqual(await ask(), [502, 'text/plain', 'no-store'])
  fault = undefined
  for (const root of [foreign, denied, unknown]) {
    resolution = { kind: 'found', root, path: [] }
    assert.deepEqual(await ask(), root === unknown ? notKnown : miss)
  }
})
