/** The read-only gateway on real Kubos: what it passes is what Kubo's gateway gives, and a pinned site is there at each peer, also while others are down. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { openGatewayServer } from '../../proxy/gateway/server.ts'
import type { OpenServer } from '../../proxy/http/server.ts'
import { findGateway } from '../../src/kubo/gateway.ts'
import { openLog } from '../../src/runtime/log.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import { findChromium, TestPage } from '../support/chromium.ts'
import { type KuboConfig, TestKubo } from '../support/kubo.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { until } from '../support/until.ts'

type Files = Readonly<Record<string, string | Buffer<ArrayBuffer>>>

/** Adds a folder without a pin. @returns its CID, version 1 */
async function addFolder(rpc: string, files: Files): Promise<string> {
  const form = new FormData()
  for (const [name, content] of Object.entries(files)) form.append('file', new Blob([content]), encodeURIComponent(name))
  const answer = await fetch(`${rpc}/api/v0/add?pin=false&cid-version=1&wrap-with-directory=true`, { method: 'POST', body: form })
  const lines = (await answer.text()).trim().split('\n')
  return (JSON.parse(lines.at(-1) ?? '') as { Hash: string }).Hash
}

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
  const cluster = new MemoryCluster()
  const owned = new AsyncDisposableStack()
  const portOf = (address = '') => Number(/\/tcp\/(\d+)/.exec(address)?.[1])
  const settings = { listen: ['/ip4/127.0.0.1/tcp/0'], certificate: null, basicAuth: null, closeTimeoutMs: 500 }
  const log = openLog({ level: 'silent', name: 'test' })

  before(async () => {
    // Names of hosts are not looked up.
    const configure = (config: KuboConfig) => (config.Gateway = { ...config.Gateway, NoDNSLink: true })
    kubo = owned.use(await TestKubo.start({ configure }))
    const nodes = [`/ip4/127.0.0.1/tcp/${kubo.gateway}`]
    gateway = owned.use(await openGatewayServer({ api: cluster, log }, { ...settings, nodes, pinnedOnly: false }))
    site = await addFolder(kubo.url, {
      'index.html': '<title>a site</title>',
      'folder/a & b.txt': 'text of some length',
      'rules/ipfs-404.html': 'nothing here',
      _redirects: '/old /folder/ 302\n/* /index.html 200\n'
    })
    name = (JSON.parse((await kubo.call(`name/publish?arg=/ipfs/${site}&allow-offline=true`)).text) as { Name: string }).Name
    large = await addFolder(kubo.url, { large: Buffer.from(randomBytes(64 << 20)) })
  })
  after(() => owned.disposeAsync())

  test('byte for byte, with every header but those of the connection', { timeout: 120_000 }, async () => {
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
      ['GET', '/ipfs/nonsense'],
      ['GET', '/ipfs/?uri=ipfs%3A%2F%2Fbafkqaaa'],
      ['GET', `/ipns/${name}/folder/`],
      ['GET', `/ipns/${name}?format=ipns-record`],
      ['GET', `/ipfs/${site}/folder/`, local],
      ['GET', `/ipfs/${site}`, { ...local, 'x-forwarded-proto': 'https' }],
      ['GET', '/', own],
      ['GET', '/old', own],
      ['GET', '/nope', own],
      ['GET', `/ipfs/${large}/large`],
      ['GET', `/ipfs/${large}/large`, { range: 'bytes=50000000-50100000' }]
    ]
    const statuses = new Set<number>()
    for (const question of questions) {
      const [direct, passed] = await Promise.all([kubo.gateway, portOf(gateway.addresses[0])].map(port => ask(port, question)))
      assert.deepEqual(passed, direct, JSON.stringify(question))
      statuses.add(Number.parseInt(direct?.status ?? '', 10))
    }
    for (const status of [200, 206, 301, 302, 304, 400, 404, 416]) assert.ok(statuses.has(status), `no answer has status ${status}`)
  })

  test('limited to what is pinned, a site and its pages are there, on a host of its own too, and others are not', async () => {
    const nodes = [`/ip4/127.0.0.1/tcp/${kubo.gateway}`]
    await using limited = await openGatewayServer({ api: cluster, log }, { ...settings, nodes, pinnedOnly: true })
    await cluster.pin(parseCid(site))
    const statusOf = async (path: string, headers = {}) =>
      Number.parseInt((await ask(portOf(limited.addresses[0]), ['GET', path, headers])).status, 10)
    assert.equal(await statusOf(`/ipfs/${site}/folder/a%20%26%20b.txt`), 200)
    assert.equal(await statusOf(`/ipfs/${site}?format=car`), 200)
    assert.equal(await statusOf('/folder/', { host: `${site}.ipfs.localhost:9098` }), 200)
    assert.equal(await statusOf(`/ipfs/${site}`, { host: 'localhost:9098' }), 301)
    assert.equal(await statusOf(`/ipfs/${large}/large`), 403)
    assert.equal(await statusOf('/large', { host: `${large}.ipfs.localhost:9098` }), 403)
  })

  test('a gateway is found by each address of its machine, also if it sends clients on to a host for each CID', async () => {
    for (const host of ['ip4/127.0.0.1', 'dns4/localhost']) await findGateway(`/${host}/tcp/${kubo.gateway}`)
  })

  test('the RPC port is distinguished from a gateway', async () => {
    await assert.rejects(findGateway(`/dns4/localhost/tcp/${kubo.rpc}`), /is no gateway of Kubo: it says status \d+$/)
    await assert.rejects(findGateway(kubo.address), /is no gateway of Kubo: it says status \d+$/)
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
    await until('it is back', async () => (await fetch(`${cluster.peer(0).rest}/health`).catch(() => undefined))?.ok, 60_000)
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
