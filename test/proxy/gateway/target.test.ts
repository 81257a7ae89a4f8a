import assert from 'node:assert/strict'
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import { test } from 'node:test'
import { Refusal } from '../../../proxy/gateway/refusal.ts'
import { targetOf } from '../../../proxy/gateway/target.ts'
import { defaultGatewayConfig, type GatewayHost } from '../../../src/api/gateway-hosts.ts'
import { isFault } from '../../../src/errors.ts'
import { encodePath } from '../../../src/sites/paths.ts'
import { inline, testCid } from '../../support/cids.ts'
import { MemoryContent } from '../../support/memory-content.ts'

const [v0, v1] = ['QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', 'bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354']
const [peerId, key] = [
  '12D3KooWRBy97UB99e3J6hiPesre1MZeuNQvfan4gBziswrRJsNK',
  'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'
]
const other = testCid(1)

function contentWith(...hosts: readonly (Partial<GatewayHost> & { pattern: string })[]): MemoryContent {
  const content = new MemoryContent()
  const plain = { paths: ['/ipfs', '/ipns'], hasSubdomains: false, hasDnsLink: true, inlinesDnsLink: false, isTrustlessOnly: false }
  content.config = { ...defaultGatewayConfig, hosts: [...defaultGatewayConfig.hosts, ...hosts.map(host => ({ ...plain, ...host }))] }
  for (const name of ['site.example', 'docs.ipfs.example']) content.names.set(name, { kind: 'found', root: other, path: [] })
  content.names.set('broken.example', { kind: 'broken' }).set('silent.example', { kind: 'unknown' })
  return content
}

async function meaning(content: MemoryContent, host: string, url: string, headers: IncomingHttpHeaders = {}): Promise<string> {
  try {
    const target = await targetOf({ url, headers: { host, ...headers }, socket: {} as Socket }, content, {})
    if (target.kind === 'other') return 'other'
    if (target.kind === 'redirect') return `${target.status} ${target.location}`
    const { hostKind, root, path, kuboQuery, format, redirect } = target
    if (redirect) return `${redirect.status} ${redirect.location}`
    return `${hostKind} ${root.kind === 'cid' ? root.cid : root.name}${encodePath(path)}${kuboQuery} ${format}`
  } catch (error) {
    return error instanceof Refusal ? String(error.status) : isFault(error, 'invalid') ? '400' : Promise.reject(error)
  }
}

type Case = readonly [host: string, url: string, expected: string, headers?: IncomingHttpHeaders]

async function check(content: MemoryContent, cases: readonly Case[]): Promise<void> {
  for (const [host, url, expected, headers] of cases) assert.equal(await meaning(content, host, url, headers), expected, `${host} ${url}`)
}

test('a path is decoded once, and never leaves its root', () =>
  check(contentWith(), [
    ['10.0.0.1', `//ipfs//${v0}/a%2fb/./c/../d%252e%3F`, `path ${v0}/a/b/d%252e%3F web`],
    ['10.0.0.1', `/%69pfs/${v1}/a/..`, `path ${v1}/ web`],
    ['10.0.0.1', `/ipfs/${v1}/\xc4\x85#b`, `path ${v1}/%C4%85%23b web`],
    ...['..%2f', '%2e%2e/', '../', 'a/../../', '.%2E%2F'].map((up): Case => ['10.0.0.1', `/ipfs/${v1}/${up}${other}`, '400']),
    [`${v1}.ipfs.localhost`, `/..%2f${other}`, '400'],
    ['site.example', `/../../ipfs/${other}`, '400'],
    ['10.0.0.1', '/ipfs/../p2p/x/http/', '400'],
    ['10.0.0.1', '/ipns/a%3Fb', '400'],
    ['10.0.0.1', `/ipfs/${v1}/%f`, '400'],
    ['10.0.0.1', '/p2p/x/http/', 'other'],
    ['10.0.0.1', `/ipfs/${v1}`, '400', { 'service-worker': 'script' }],
    ['10.0.0.1', '/ipns/site.example', '400', { 'service-worker': 'script' }]
  ]))

test('the format is the one that Kubo will read', () =>
  check(contentWith(), [
    ['', `/ipfs/${v1}?format=tar`, `path ${v1}?format=tar other`, { accept: 'application/vnd.ipld.raw' }],
    ['', `/ipfs/${v1}?format=%zz&format=tar`, `path ${v1}?format=%25zz&format=tar raw`, { accept: 'text/html, application/vnd.ipld.raw' }],
    ['', `/ipfs/${v1}?a;b&format=raw`, `path ${v1}?a%3Bb&format=raw raw`],
    ['', `/ipfs/${v1}`, `path ${v1} other`, { accept: 'application/x-tar,application/vnd.ipld.raw' }],
    ['', `/ipfs/${v1}`, `path ${v1} web`, { accept: '\xc2\xa0application/x-tar,application/vnd.ipld.raw' }],
    ['', `/ipfs/${v1}`, `path ${v1} car`, { accept: 'application/vnd.ipld.car; version=1' }],
    ['', `/ipns/${key}/a?format=ipns-record`, '400']
  ]))

test('on a subdomain every path belongs to its root, below any host', () =>
  check(contentWith({ pattern: 'paths.example' }), [
    [`${v1}.ipfs.unknown.example:8080`, `/ipfs/${other}`, `subdomain ${v1}/ipfs/${other} web`],
    [`${v1.toUpperCase()}.IPFS.localhost`, '/p2p/x', `subdomain ${v1}/p2p/x web`],
    ['10.0.0.1', '/', `subdomain ${v1}/ web`, { 'x-forwarded-host': `${v1}.ipfs.localhost, proxy.internal` }],
    ['10.0.0.1', `http://${v1}.ipfs.localhost/a`, `subdomain ${v1}/a web`],
    [`${key}.ipns.localhost`, '/', `subdomain ${key}/ web`],
    ['my-v--long-example.ipns.localhost', '/', 'subdomain my.v-long.example/ web'],
    ['docs.ipfs.example.ipns.localhost', '/', 'subdomain docs.ipfs.example/ web'],
    ['nonsense.ipfs.localhost', '/', '400'],
    [`${v1}.ipfs.paths.example`, '/', '404']
  ]))

test('a subdomain gateway sends browsers to the origin of a root, but not verifying clients', () =>
  check(contentWith({ pattern: '*.gateway.example', hasSubdomains: true, inlinesDnsLink: true }), [
    ['localhost:9098', `/ipfs/${v0}/a%20b?c`, `301 http://${v1}.ipfs.localhost:9098/a%20b?c`],
    ['localhost', `/ipns/${peerId}`, `301 http://${key}.ipns.localhost/`],
    ['localhost', '/ipns/a-b.example', '301 http://a-b.example.ipns.localhost/'],
    ['localhost', '/ipns/a-b.example', '301 https://a--b-example.ipns.localhost/', { 'x-forwarded-proto': 'https' }],
    ['eu.gateway.example', '/ipns/a-b.example', '301 http://a--b-example.ipns.eu.gateway.example/'],
    ['localhost', `/ipfs/${inline('x'.repeat(60))}`, '400'],
    ['localhost', `/ipfs/${v0}?format=raw`, `path ${v0}?format=raw raw`],
    ['10.0.0.1', `/ipns/${peerId}/a/`, `302 /ipns/${key}/a/`],
    ['10.0.0.1', `/ipfs/ipfs/${v1}?a`, `301 /ipfs/${v1}?a`],
    ['10.0.0.1', `/ipfs/?uri=ipfs%3A%2F%2F${v0}/a`, `301 /ipfs/${v0}/a`],
    ['10.0.0.1', '/ipfs/?uri=https://other.example', '400']
  ]))

test('a domain with a DNSLink is a site, which owns its paths and its query', async () => {
  await check(contentWith(), [
    ['Site.Example.:80', `/ipfs/${v1}?format=tar&uri=a`, `domain site.example/ipfs/${v1} web`],
    ['docs.ipfs.example', '/', 'domain docs.ipfs.example/ web'],
    ['broken.example', `/ipfs/${v1}`, `domain broken.example/ipfs/${v1} web`],
    ['silent.example', '/', 'domain silent.example/ web'],
    ['silent.example', `/ipfs/${v1}`, `path ${v1} web`],
    ['gateway.example', '/', 'other']
  ])
  await check(contentWith({ pattern: 'site.example', paths: ['/ipfs/'] }, { pattern: 'docs.ipfs.example', hasDnsLink: false }), [
    ['site.example', `/ipfs/${v1}`, `path ${v1} web`],
    ['site.example', `/ipns/${key}`, `domain site.example/ipns/${key} web`],
    ['docs.ipfs.example', '/', 'other']
  ])
})

test('addresses, local names and the hosts that Kubo has configured cost no lookup', async () => {
  const content = contentWith({ pattern: 'gateway.example' })
  for (const host of ['10.0.0.1:9098', '[::1]:9098', 'localhost', 'peer0', 'a.localhost', 'gateway.example:443', '', 'a"b.example'])
    await meaning(content, host, `/ipfs/${v1}`)
  content.config = { ...content.config, hasDnsLink: false }
  assert.equal(await meaning(content, 'site.example', '/'), 'other')
  assert.deepEqual(content.resolved, [])
})

test('a host for verifying clients serves nothing else', () =>
  check(contentWith({ pattern: 'trustless.example', isTrustlessOnly: true }), [
    ['trustless.example', `/ipfs/${v1}`, '406'],
    ['trustless.example', `/ipfs/${v1}/a?format=raw`, '406'],
    ['trustless.example', `/ipns/${key}?format=car`, '406'],
    ['trustless.example', `/ipfs/${v1}/a?format=car`, `path ${v1}/a?format=car car`],
    ['trustless.example', `/ipns/${key}?format=ipns-record`, `path ${key}?format=ipns-record ipns-record`]
  ]))
