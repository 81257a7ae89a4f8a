/** The read-only gateway on real Kubos: what it passes is what Kubo's gateway gives, and a pinned site is there at each peer, also while others are down. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import * as dagPb from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { openGatewayServer } from '../../proxy/gateway/server.ts'
import type { OpenServer } from '../../proxy/http/server.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { findGateway } from '../../src/kubo/gateway.ts'
import { openLog } from '../../src/runtime/log.ts'
import { otherVersionOf, parseCid } from '../../src/text/codec.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { findChromium, TestPage } from '../support/chromium.ts'
import { inline } from '../support/cids.ts'
import { Daemons } from '../support/daemons.ts'
import { DnsOverHttp } from '../support/dns-over-http.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { addFolder, type Files } from '../support/kubo-folders.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { MemoryContent } from '../support/memory-content.ts'
import { unlimitedGateway } from '../support/public-gateway.ts'
import { settled } from '../support/settled.ts'
import { partsOf, startCluster, type TestCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

// Covers: proxy/gateway, cluster/features/gateway

interface Told {
  readonly status: string
  readonly headers: readonly string[]
  readonly trailers: readonly string[]
  readonly bytes: number
  readonly hash: string
}

/** Kubo dates each entry of a tar archive with the second of the request. This blanks that field, and the checksum behind it. */
function withoutTimes(tar: Buffer): Buffer {
  for (let at = 0; at < tar.length; at += 512) if (tar.toString('latin1', at + 257, at + 262) === 'ustar') tar.fill(0, at + 136, at + 156)
  return tar
}

/** Kubo's response as the gateway passes it on: it varies by `Accept`, and is private if that header has replaced a page. */
function forSharedCaches(told: Told, [method, path, headers = {}]: Question): Told {
  if (method === 'OPTIONS') return told
  const isVary = (pair: string) => pair.startsWith('Vary: ')
  const vary = ['Vary: Accept', ...told.headers.filter(isVary).map(pair => pair.slice('Vary: '.length))].join(', ')
  const scope = path.endsWith('.html') && 'accept' in headers ? 'private' : 'public'
  const others = told.headers.filter(pair => !isVary(pair)).map(pair => pair.replace('Cache-Control: public', `Cache-Control: ${scope}`))
  return { ...told, headers: [...others, vary].sort() }
}

async function ask(port: number, [method, path, headers = {}]: Question): Promise<Told> {
  // One name for both sides: Kubo repeats it.
  const question = request({ port, host: '127.0.0.1', path, method, headers: { host: '127.0.0.1:9098', ...headers }, agent: false })
  question.end()
  const [answer] = (await once(question, 'response')) as [IncomingMessage]
  const hash = createHash('sha256')
  const tar: Buffer[] = []
  let bytes = 0
  for await (const chunk of answer) {
    if (path.endsWith('format=tar')) tar.push(chunk as Buffer)
    else hash.update(chunk as Buffer)
    bytes += (chunk as Buffer).length
  }
  hash.update(withoutTimes(Buffer.concat(tar)))
  // Kubo says of names that they were changed just now.
  const ignored = path.startsWith('/ipns') ? /^(date|connection|x-request-id|last-modified):/i : /^(date|connection|x-request-id):/i
  const pairs = answer.rawHeaders.flatMap((name, at, all) => (at % 2 === 0 ? [`${name}: ${all[at + 1]}`] : []))
  return {
    status: `${answer.statusCode} ${answer.statusMessage}`,
    headers: pairs.filter(pair => !ignored.test(pair)).sort(),
    trailers: answer.rawTrailers,
    bytes,
    hash: hash.digest('hex')
  }
}

type Question = readonly [method: string, path: string, headers?: Readonly<Record<string, string>>]

describe('what passes the gateway is what Kubo gives', () => {
  let kubo: TestKubo
  let gateway: OpenServer
  let site: string
  let name: string
  let large: string
  let cluster: TestCluster
  const content = new MemoryContent()
  const owned = new AsyncDisposableStack()
  const portOf = (address = '') => Number(/\/tcp\/(\d+)/.exec(address)?.[1])
  const settings = { ...unlimitedGateway, listen: ['/ip4/127.0.0.1/tcp/0'], certificate: null, basicAuth: null, closeTimeoutMs: 500 }
  const log = openLog({ level: 'silent', name: 'test' })

  before(async () => {
    const configure = (config: KuboConfig) => {
      // Names of hosts are not looked up.
      config.Gateway = { ...config.Gateway, NoDNSLink: true }
      // Without routing, Kubo stores no IPNS record. This DHT has no other node.
      config.Routing = { ...config.Routing, Type: 'dhtserver' }
    }
    cluster = owned.use(await startCluster())
    kubo = owned.use(await TestKubo.start({ configure }))
    const nodes = [`/ip4/127.0.0.1/tcp/${kubo.gateway}`]
    gateway = owned.use(await openGatewayServer({ ...partsOf(cluster), content, log }, { ...settings, nodes, pinnedOnly: false }))
    site = await addFolder(kubo.url, {
      'index.html': '<title>a site</title>',
      'folder/a & b.txt': 'text of some length',
      'rules/ipfs-404.html': 'nothing here',
      _redirects: '/old /folder/ 302\n/lost/* /rules/ipfs-404.html 404\n/* /index.html 200\n'
    })
    name = (JSON.parse((await kubo.call(`name/publish?arg=/ipfs/${site}&allow-offline=true`)).text) as { Name: string }).Name
    content.locations.set(parseCid(site), { kind: 'found', extent: 'dag', holders: [{ peer: content.self }] })
    content.names.set(name, { kind: 'found', root: parseCid(site), path: [] })
    large = await addFolder(kubo.url, { large: Buffer.from(randomBytes(12 << 20)) })
  })
  after(() => owned.disposeAsync())

  test('byte for byte, with every header but those of the connection and those for shared caches', { timeout: 120_000 }, async () => {
    const text = `/ipfs/${site}/folder/a%20%26%20b.txt`
    const [{ headers }] = await Promise.all([ask(kubo.gateway, ['GET', text])])
    const etag = headers.find(pair => pair.startsWith('Etag'))?.slice('Etag: '.length) ?? ''
    assert.notEqual(etag, '')
    const local = { host: 'localhost:9098' }
    const own = { host: `${site}.ipfs.localhost:9098` }
    const questions: readonly Question[] = [
      ['GET', `/ipfs/${site}/`],
      ['GET', `/ipfs/${site}`],
      ['GET', `/ipfs/${site}/folder`],
      ['GET', `/ipfs/${site}/folder/`],
      ['GET', text],
      ['HEAD', text],
      ['OPTIONS', text, { origin: 'https://other.example', 'access-control-request-method': 'GET' }],
      ['GET', text, { range: 'bytes=3-8' }],
      ['GET', text, { range: 'bytes=-4' }],
      ['GET', text, { range: 'bytes=400-' }],
      ['GET', text, { range: 'bytes=0-1,4-5' }],
      ['GET', text, { 'if-none-match': etag }],
      ['GET', text, { 'if-none-match': '"other"' }],
      ['GET', text, { 'cache-control': 'only-if-cached' }],
      ['GET', `${text}?filename=b.txt&download=true`],
      ['GET', `/ipfs/${site}/nope`],
      ['GET', `/ipfs/${site}?format=car`],
      ['GET', `/ipfs/${site}?format=raw`],
      ['GET', `/ipfs/${site}?format=tar`],
      ['GET', `/ipfs/${site}`, { accept: 'application/vnd.ipld.car; version=1; order=dfs; dups=n' }],
      ['GET', `/ipfs/${site}`, { accept: 'application/vnd.ipld.raw' }],
      ['GET', text, { accept: 'application/vnd.ipld.raw' }],
      ['GET', text, { range: 'lines=1' }],
      ['GET', `/ipns/${name}?format=ipns-record`],
      ['GET', '/', own],
      ['GET', '/folder/', own],
      ['GET', '/index.html', { ...own, accept: 'application/vnd.ipld.raw' }],
      ['GET', `/ipfs/${large}/large`],
      ['GET', `/ipfs/${large}/large`, { range: 'bytes=10000000-10100000' }]
    ]
    const statuses = new Set<number>()
    for (const question of questions) {
      const [direct, passed] = await Promise.all([kubo.gateway, portOf(gateway.addresses[0])].map(port => ask(port, question)))
      assert.deepEqual(passed, direct && forSharedCaches(direct, question), JSON.stringify(question))
      // The second request fills the cache, and the third is a hit.
      for (const round of question[1].includes(large) ? [] : [2, 3])
        assert.deepEqual(await ask(portOf(gateway.addresses[0]), question), passed, `request ${round} of ${JSON.stringify(question)}`)
      statuses.add(Number.parseInt(direct?.status ?? '', 10))
    }
    // The gateway words these itself, or makes them of several answers.
    const alike: readonly Question[] = [
      ['GET', '/ipfs/nonsense'],
      ['GET', '/ipfs/?uri=ipfs%3A%2F%2Fbafkqaaa'],
      ['GET', `/ipfs/${site}/folder/`, local],
      ['GET', `/ipfs/${site}`, { ...local, 'x-forwarded-proto': 'https' }],
      ['GET', '/folder', own],
      ['GET', '/old?a=b', own],
      ['GET', '/nope', own],
      ['GET', '/lost/page', own],
      ['GET', `/ipns/${name}/folder`],
      ['GET', `/ipns/${name}/folder/`],
      ['GET', `/ipns/${name}/folder/a%20%26%20b.txt`]
    ]
    const essence = ({ status, headers, hash }: Told) => [
      status,
      headers.filter(pair => /^(location|etag):/i.test(pair)),
      !/^(3|400)/.test(status) && hash
    ]
    for (const question of alike) {
      const [direct, passed] = await Promise.all([ask(kubo.gateway, question), ask(portOf(gateway.addresses[0]), question)])
      assert.deepEqual(essence(passed), essence(direct), JSON.stringify(question))
      statuses.add(Number.parseInt(direct.status, 10))
    }
    for (const status of [200, 206, 301, 302, 304, 400, 404, 416]) assert.ok(statuses.has(status), `no answer has status ${status}`)
  })

  test('limited to what is pinned, a site and its pages are there, on a host of its own too, and others are not', async () => {
    const nodes = [`/ip4/127.0.0.1/tcp/${kubo.gateway}`]
    const pinned = new MemoryContent()
    await using limited = await openGatewayServer({ ...partsOf(cluster), content: pinned, log }, { ...settings, nodes, pinnedOnly: true })
    pinned.locations.set(parseCid(site), { kind: 'found', extent: 'dag', holders: pinned.members() })
    const statusOf = async (path: string, headers = {}) =>
      Number.parseInt((await ask(portOf(limited.addresses[0]), ['GET', path, headers])).status, 10)
    assert.equal(await statusOf(`/ipfs/${site}/folder/a%20%26%20b.txt`), 200)
    assert.equal(await statusOf(`/ipfs/${site}?format=car`), 200)
    assert.equal(await statusOf('/folder/', { host: `${site}.ipfs.localhost:9098` }), 200)
    assert.equal(await statusOf(`/ipfs/${site}`, { host: 'localhost:9098' }), 301)
    assert.equal(await statusOf(`/ipfs/${large}/large`), 403)
    assert.equal(await statusOf('/large', { host: `${large}.ipfs.localhost:9098` }), 403)
  })

  test('denied content is not shown below another root, however it is asked for', async () => {
    using _reset = { [Symbol.dispose]: () => content.denied.clear() }
    const port = portOf(gateway.addresses[0])
    const statusOf = async (question: Question) => Number.parseInt((await ask(port, question)).status, 10)
    const deny = async (path: string) => {
      const { Path } = JSON.parse((await kubo.call(`resolve?arg=${encodeURIComponent(`/ipfs/${site}/${path}`)}`)).text) as { Path: string }
      content.denied.clear()
      content.denied.add(parseCid(Path.slice('/ipfs/'.length)))
    }
    const text = `/ipfs/${site}/folder/a%20%26%20b.txt`
    const own = { host: `${site}.ipfs.localhost` }
    const conditions = [{}, { 'if-none-match': '*' }, { 'cache-control': 'only-if-cached' }, { range: 'bytes=1-2' }]
    const isGone = async (path: string, host = {}) => {
      for (const method of ['GET', 'HEAD'])
        for (const condition of conditions)
          assert.equal(await statusOf([method, path, { ...host, ...condition }]), 410, `${method} ${path} ${JSON.stringify(condition)}`)
    }
    for (const path of ['folder', 'folder/a & b.txt']) {
      await deny(path)
      for (const query of ['', '?format=raw', '?format=car', '?format=tar']) await isGone(`${text}${query}`)
      await isGone(`/ipns/${name}/folder/a%20%26%20b.txt`)
      assert.equal(await statusOf(['GET', `/ipfs/${site}/`]), 200)
      assert.equal(await statusOf(['GET', `/ipfs/${site}/`, { 'if-none-match': '*' }]), 304)
      await assert.rejects(ask(port, ['GET', `/ipfs/${site}?format=car`]), { code: 'ECONNRESET' })
    }
    const car: Question = ['GET', `/ipfs/${large}?format=car`]
    assert.deepEqual(await ask(port, car), forSharedCaches(await ask(kubo.gateway, car), car))
    await deny('index.html')
    await isGone(`/ipfs/${site}/`)
    await isGone('/', own)
    assert.equal(await statusOf(['GET', '/nope', own]), 410)
    await deny('rules/ipfs-404.html')
    assert.equal(await statusOf(['GET', '/lost/page', own]), 410)
  })

  test('a gateway is found by each address of its machine, also if it sends clients on to a host for each CID', async () => {
    for (const host of ['ip4/127.0.0.1', 'dns4/localhost']) await findGateway(`/${host}/tcp/${kubo.gateway}`)
  })

  test('the RPC port is distinguished from a gateway', async () => {
    await assert.rejects(findGateway(`/dns4/localhost/tcp/${kubo.rpc}`), /is no gateway of Kubo: it says status \d+$/)
    await assert.rejects(findGateway(kubo.address), /is no gateway of Kubo: it says status \d+$/)
  })
})

describe('a peer that holds nothing, and shows only what is pinned', () => {
  const owned = new AsyncDisposableStack()
  let dns: DnsOverHttp
  let holder: TestKubo
  let own: TestKubo
  let port: number
  let client: FlotillaClient
  let holderId: PeerId
  /** A folder that only a Kubo outside the cluster has. The others are connected to it, and could fetch it at once. */
  let foreign: Cid
  let site: Cid

  const get = async (path: string, headers = {}, at = port) => {
    const question = request({ port: at, host: '127.0.0.1', path, headers, agent: false }).end()
    const [answer] = (await once(question, 'response')) as [IncomingMessage]
    return { status: answer.statusCode, headers: answer.headers, body: await textOf(answer) }
  }
  const blocksOf = async (kubo: TestKubo) => (await kubo.call('refs/local')).text.split('\n').sort()
  const pin = async (cid: Cid, mode: 'direct' | 'recursive' = 'recursive') => {
    await client.pin(cid, { mode, replicationMin: 1, replicationMax: 1, userAllocations: [holderId] })
    for await (const { done } of client.follow(cid, { until: 'all' })) if (done) break
    return cid
  }
  const pinFolder = async (files: Files) => pin(parseCid(await addFolder(holder.url, files)))
  const putBlock = async (bytes: Uint8Array, codec: string) => {
    const form = new FormData()
    form.append('file', new Blob([Buffer.from(bytes)]))
    return parseCid((JSON.parse((await holder.call(`block/put?cid-codec=${codec}`, form)).text) as { Key: string }).Key)
  }
  const isIndexed = () => until('the holder has indexed its pins', async () => (await get(`/ipfs/${foreign}`)).status !== 503, 30_000)

  before(async () => {
    dns = owned.use(await DnsOverHttp.start())
    const start = async (PublicGateways: object) => {
      const configure = (config: KuboConfig) => {
        dns.configure(config)
        config.Gateway = { ...config.Gateway, PublicGateways }
      }
      return owned.use(await TestKubo.start({ configure }))
    }
    const subdomains = { 'gateway.example': { Paths: ['/ipfs', '/ipns'], UseSubdomains: true } }
    // The holder's Kubo knows no host, not even localhost.
    const [first, second, outside] = await Promise.all([start({ localhost: null }), start(subdomains), start({})])
    holder = first
    own = second
    for (const kubo of [holder, own]) await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${outside.swarm}/p2p/${outside.id}`)
    foreign = parseCid(await addFolder(outside.url, { 'index.html': 'foreign' }))
    const daemons = owned.use(await Daemons.open({ peers: 2 }))
    const startPeer = async (number: number, kubo: TestKubo) => {
      const variables = {
        CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.address,
        CLUSTER_IPFSPROXY_NODEMULTIADDRESS: kubo.address,
        CLUSTER_GATEWAY_PINNEDONLY: 'true'
      }
      const peer = await daemons.start(number, variables, { gateway: `/ip4/127.0.0.1/tcp/${kubo.gateway}` })
      await peer.process.logs('ready')
      return peer
    }
    const founder = await startPeer(0, holder)
    holderId = (await founder.client.id()).id
    const asked = await startPeer(1, own)
    await settled([founder, asked])
    client = asked.client
    port = Number(/\/tcp\/(\d+)/.exec(asked.rest)?.[1]) + 4
    site = await pinFolder({
      'index.html': 'home',
      'docs/index.html': 'the docs',
      'files/a.txt': 'a file',
      '404.html': 'not here',
      _redirects: `/out /../${foreign}/index.html 200\n/lost /../${foreign}/index.html 404\n/old /docs/ 301\n/* /404.html 404\n`
    })
    dns.links.set('site.example', `/ipfs/${site}`).set('docs.example', '/ipns/site.example/docs')
    dns.links.set('foreign.example', `/ipfs/${foreign}/index.html`)
    await isIndexed()
  })
  after(() => owned.disposeAsync())

  test('it shows a site by path, subdomain and domain, with its redirects, its 404 page and each of its blocks', async () => {
    const stored = await blocksOf(own)
    for (const host of [`${site}.ipfs.gateway.example`, `${site}.ipfs.localhost`, 'site.example', 'site-example.ipns.gateway.example']) {
      const answers = await Promise.all(['/', '/docs/', '/old', '/nope'].map(path => get(path, { host })))
      const seen = answers.map(({ status, headers, body }) => `${status} ${headers.location ?? body}`)
      assert.deepEqual(seen, ['200 home', '200 the docs', '301 /docs/', '404 not here'], host)
    }
    assert.equal((await get('/?format=tar', { host: 'docs.example' })).body, 'the docs')
    assert.equal((await get('/ipns/site.example/files/a.txt')).body, 'a file')
    assert.equal((await get(`/ipfs/${site}`, { host: 'gateway.example' })).headers.location, `http://${site}.ipfs.gateway.example/`)
    const listing = await get('/files/', { host: 'site.example' })
    assert.match(listing.body, /<a href="\/files\/a\.txt">/)
    assert.doesNotMatch(listing.body, /href="(\/ipfs\/|\/\/localhost|\/\/127\.0)/)
    const blocks = [...(await holder.call(`refs?arg=${site}&recursive=true`)).text.matchAll(/"Ref":"(\w+)"/g)].map(([, cid]) => cid)
    assert.equal(blocks.length, 7)
    for (const cid of [...blocks, 'bafkqaaa']) assert.equal((await get(`/ipfs/${cid}?format=raw`)).status, 200, cid)
    assert.deepEqual(await blocksOf(own), stored)
  })

  test('a host without a DNSLink is looked up once, and an address never', async () => {
    dns.asked.length = 0
    for (const host of ['plain.example', '127.0.0.1', 'gateway.example'])
      for (let count = 0; count < 5; count++) assert.equal((await get(`/ipfs/${site}?format=raw`, { host })).status, 200)
    assert.deepEqual(dns.asked, ['plain.example'])
    assert.equal((await get('/', { host: 'plain.example' })).status, 404)
  })

  test('a domain with two DNSLinks is refused with that cause, and still serves as a gateway', async () => {
    dns.links.set('twice.example', [`/ipfs/${site}`, `/ipfs/${foreign}`])
    const { status, body } = await get('/', { host: 'twice.example' })
    assert.match(`${status} ${body}`, /^502 _dnslink\.twice\.example has more than one/)
    assert.equal((await get(`/ipfs/${site}/`, { host: 'twice.example' })).body, 'home')
  })

  test('a refused request makes no Kubo fetch anything', async () => {
    const link = (name: string) => dagPb.encode({ Data: Uint8Array.of(8, 1), Links: [{ Name: name, Hash: CID.parse(foreign) }] })
    const inlineFolder = CID.createV1(dagPb.code, identity.digest(link('a')))
    const disguised = CID.createV1(dagPb.code, CID.parse(await pin(await putBlock(link('b'), 'raw'))).multihash)
    const direct = await pin(await putBlock(link('c'), 'dag-pb'), 'direct')
    const unpinned = await addFolder(holder.url, { 'index.html': 'added without a pin' })
    await isIndexed()
    const stored = [await blocksOf(holder), await blocksOf(own)]
    const subdomain = { host: `${site}.ipfs.localhost` }
    const refused: readonly (readonly [status: number, path: string, headers?: object])[] = [
      [403, `/ipfs/${foreign}/`],
      [403, `/ipfs/${unpinned}/`],
      [400, `/ipfs/${site}/..%2f${foreign}/`],
      [400, `/..%2f${foreign}/`, subdomain],
      [404, `/ipfs/${foreign}/`, { host: `${site}.ipfs.unknown.example` }],
      [404, `/ipfs/${foreign}/`, subdomain],
      [404, `/ipfs/${foreign}/`, { host: 'site.example' }],
      [403, `/ipfs/${site}/`, { 'x-forwarded-host': `${foreign}.ipfs.localhost` }],
      [403, `http://${foreign}.ipfs.localhost/ipfs/${site}/`],
      [412, `/ipfs/${foreign}/index.html`, { 'cache-control': 'only-if-cached' }],
      [412, `/ipfs/${foreign}/`, { 'cache-control': 'only-if-cached, max-age=0' }],
      [403, '/ipns/foreign.example'],
      [403, `/ipfs/${site}/`, { host: 'foreign.example' }],
      [500, '/out', subdomain],
      [500, '/lost', { host: 'site.example' }],
      [403, `/ipfs/${inline('<h1>a page</h1>')}`],
      [403, `/ipfs/${inlineFolder}/a/`],
      [403, `/ipfs/${inlineFolder}?format=car`],
      [403, `/ipfs/${disguised}/b/`],
      [403, `/ipfs/${disguised}/b?format=raw`],
      [403, `/ipfs/${disguised}?format=tar`, { accept: 'application/vnd.ipld.raw' }],
      [403, `/ipfs/${direct}?format=car`]
    ]
    for (const [status, path, headers] of refused)
      assert.equal((await get(path, headers)).status, status, `${path} ${JSON.stringify(headers)}`)
    // Kubo would skip the first parameter, and make an archive.
    const ambiguous = `/ipfs/${disguised}?format=%zz&format=tar`
    for (const path of [`/ipfs/${disguised}?format=raw`, `/ipfs/${direct}?format=raw`, ambiguous]) {
      const { headers } = await get(path, { accept: 'application/vnd.ipld.raw', 'if-modified-since': new Date(0).toUTCString() })
      assert.equal(headers['content-type'], 'application/vnd.ipld.raw', path)
    }
    assert.deepEqual([await blocksOf(holder), await blocksOf(own)], stored)
    // Asked directly, both Kubos do fetch it.
    assert.equal((await get('/out', { host: 'site.example' }, own.gateway)).body, 'foreign')
    assert.equal((await get(`/ipfs/${disguised}/b/`, {}, holder.gateway)).body, 'foreign')
  })

  test('after a takedown, a CID is gone in both versions, and under its domain', async () => {
    const denied = await pinFolder({ 'index.html': 'to be taken down' })
    dns.links.set('denied.example', `/ipfs/${denied}`)
    assert.equal((await get('/', { host: 'denied.example' })).status, 200)
    await client.deny(denied, { reason: 'a test' })
    for (const path of [`/ipfs/${denied}/`, `/ipfs/${otherVersionOf(denied)}/`, '/ipns/denied.example'])
      assert.equal((await get(path)).status, 410, path)
    assert.equal((await get('/', { host: 'denied.example' })).status, 410)
    assert.equal((await get('/docs/', { host: 'site.example' })).body, 'the docs')
  })

  test('a cached file is gone with its pin, after an unpin and after the takedown of a block inside it', async () => {
    for (const isTakedown of [false, true]) {
      const form = new FormData()
      form.append('file', new Blob([String(isTakedown).repeat(100)]))
      const file = await pin(parseCid(JSON.parse((await holder.call('add?pin=false&cid-version=1&chunker=size-256', form)).text).Hash))
      const [, inner = ''] = /"Ref":"(\w+)"/.exec((await holder.call(`refs?arg=${file}`)).text) ?? []
      for (let round = 0; round < 3; round++) assert.equal((await get(`/ipfs/${file}`)).status, 200)
      await (isTakedown ? client.deny(parseCid(inner), { reason: 'a test' }) : client.unpin(file))
      // The entry would live twice as long as this waits.
      await until('it is refused', async () => (await get(`/ipfs/${file}`)).status === (isTakedown ? 410 : 403), 30_000)
    }
  })

  test('a domain shows its new version, also while the Kubo of the peer is down', async () => {
    const next = await pinFolder({ 'index.html': 'second version' })
    const { headers } = await get('/', { host: 'site.example' })
    assert.equal(headers['cache-control'], 'public, max-age=0')
    const again = { host: 'site.example', 'if-none-match': headers.etag }
    assert.equal((await get('/', again)).status, 304)
    await own.kill()
    dns.links.set('site.example', `/ipfs/${next}`)
    await until('the new version is shown', async () => (await get('/', again)).body === 'second version')
  })
})

const chromium = findChromium()
if (chromium === undefined) console.warn('SKIPPED: no Chromium is installed')

describe('three peers', { skip: chromium === undefined ? 'no Chromium is installed' : false }, () => {
  let cluster: LocalCluster
  let page: TestPage
  before(async () => {
    cluster = await LocalCluster.start()
    page = await TestPage.open(chromium ?? '')
  })
  after(async () => {
    await page?.[Symbol.asyncDispose]()
    await cluster?.[Symbol.asyncDispose]()
  })

  /** A site that only one Kubo holds. */
  async function pinSite(title: string, holder: number): Promise<string> {
    const { kubo, id } = cluster.peer(holder)
    const dot = '<svg xmlns="http://www.w3.org/2000/svg" width="80" height="80"><circle cx="40" cy="40" r="36" fill="#0a7"/></svg>'
    const root = await addFolder(kubo, {
      'index.html': `<!doctype html><title>${title}</title><link rel="stylesheet" href="style/page.css"><h1>${title}</h1><img src="dot.svg"><p>pinned once</p>`,
      'style/page.css': 'body { font: 20px sans-serif; background: rgb(240, 250, 245); margin: 40px }',
      'dot.svg': dot
    })
    await using client = cluster.client(holder)
    const cid = parseCid(root)
    await client.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [id as PeerId] })
    for await (const { done } of client.follow(cid, { until: 'all' })) if (done) break
    return root
  }

  async function show(number: number, root: string, title: string): Promise<void> {
    const { gateway } = cluster.peer(number)
    await page.goTo(`${gateway}/ipfs/${root}/`)
    const seen = await page.evaluate<readonly unknown[]>(
      `[document.title, getComputedStyle(document.body).backgroundColor, document.images[0].naturalWidth]`
    )
    assert.deepEqual(seen, [title, 'rgb(240, 250, 245)', 80])
    if (process.env.SCREENSHOTS) await page.screenshot(`${process.env.SCREENSHOTS}/${title} at peer ${number}.png`)
  }

  test('a browser shows a pinned site through each of them', { timeout: 120_000 }, async () => {
    const root = await pinSite('A pinned site', 0)
    for (const number of [0, 1, 2]) await show(number, root, 'A pinned site')
  })

  test('also while the peer of its only holder is down', { timeout: 120_000 }, async () => {
    const root = await pinSite('Its peer is down', 0)
    await cluster.kill(0)
    for (const number of [1, 2]) await show(number, root, 'Its peer is down')
    cluster.restart(0)
    await cluster.settled()
  })

  test('and while the Kubo of the own peer is frozen or gone', { timeout: 120_000 }, async () => {
    const root = await pinSite('No Kubo of its own', 0)
    const pid = Number.parseInt(await readFile(join(cluster.peer(1).kuboDir, 'pid'), 'utf8'), 10)
    process.kill(pid, 'SIGSTOP')
    try {
      await show(1, root, 'No Kubo of its own')
    } finally {
      process.kill(pid, 'SIGKILL')
    }
    await show(1, root, 'No Kubo of its own')
  })
})
