/** What the gateway answers under one of the cluster's names, from a real Kubo behind a relay that counts requests and can fail them. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { after, before, test } from 'node:test'
import { brotliCompressSync, gzipSync } from 'node:zlib'
import { uncertainFactMs } from '../../proxy/gateway/site-files.ts'
import { defaultGatewayConfig, type OwnName, resolutionOf, type SiteVersion } from '../../src/api/gateway-hosts.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { TestKubo } from '../support/kubo.ts'
import { addFolder, type Files } from '../support/kubo-folders.ts'
import { openPublicGateway } from '../support/public-gateway.ts'

// Covers: proxy/gateway, src/sites

type Headers = Readonly<Record<string, string>>
const browser = { accept: 'text/html,*/*', 'sec-fetch-mode': 'navigate' }
const onPath = { host: '127.0.0.1' }
const chunk = 'assets/framework.DnVm69Rg.js'
const immutable = 'public, max-age=31536000, immutable'
let kubo: TestKubo

before(async () => {
  kubo = await TestKubo.start()
})
after(() => kubo[Symbol.asyncDispose]())

/** Each contains its own name. */
function named(...names: readonly string[]): Files {
  return Object.fromEntries(names.toSorted().map(name => [name, name]))
}

async function openSite(files: Files, { section = {}, base = [] as readonly string[] } = {}) {
  const [versions, asked, denied, failing] = [[] as SiteVersion[], [] as string[], new Set<Cid>(), new Map<string, number>()]
  let name: OwnName
  const deploy = async (files: Files) => {
    const current = { number: (versions[0]?.number ?? 0) + 1, root: parseCid(await addFolder(kubo.url, files)), path: base }
    versions.unshift(current)
    name = { current, versions, lastNumber: current.number }
    return current.root
  }
  const root = await deploy(files)
  const hosts = defaultGatewayConfig.hosts.map(host => ({ ...host, pattern: 'shared.example', hasSubdomains: false }))
  const gateway = await openPublicGateway({
    section,
    kubo({ url: path = '', method, headers }, response) {
      const file = path.split('/').slice(3).join('/')
      if (!path.includes('bafkqaaa')) asked.push(file)
      const status = failing.get(file)
      if (status !== undefined) return void response.writeHead(status).end()
      request({ host: '127.0.0.1', port: kubo.gateway, path, method, headers, agent: false }, answer => {
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))
      })
        .on('error', () => response.destroy())
        .end()
    },
    content: {
      ownName: text => (text.endsWith('.example') ? name : undefined),
      resolveName: async () => resolutionOf(name),
      gatewayConfig: async () => ({ ...defaultGatewayConfig, hosts }),
      isDenied: cid => denied.has(cid),
      hasDenyRules: () => denied.size > 0
    }
  })
  const get = (path: string, headers: Headers = {}) => gateway.ask(path, { host: 'site.example', ...headers })
  const shows = async (expected: Readonly<Record<string, string>>, sent?: Headers) => {
    for (const [path, text] of Object.entries(expected)) {
      const { status, headers, body } = await get(path, sent)
      assert.equal(`${status} ${headers.location ?? (headers.etag?.includes('DirIndex') ? 'listing' : body.trim())}`, text, path)
    }
  }
  const caching = async (path: string, headers?: Headers) => (await get(path, headers)).headers['cache-control']
  const deny = async (path: string) =>
    denied.add(parseCid(JSON.parse((await kubo.call(`resolve?arg=/ipfs/${root}/${path}`)).text).Path.slice('/ipfs/'.length)))
  const openTab = async () => ({ cookie: (await get('/', browser)).headers['set-cookie']?.[0]?.split(';')[0] ?? assert.fail('no cookie') })
  return { ...gateway, root, versions, asked, failing, deploy, get, shows, caching, deny, openTab }
}

const missing = '404 this site has no such file'
const gone = '410 this content has been taken down'
const docs = named('index.html', '404.html', 'guide.html', 'guide/v1.2.html', 'de/404.html', 'de/index.html', 'files/a.txt')

test('clean URLs and the nearest 404.html are served under the name, and not under the CID', async () => {
  await using site = await openSite(docs)
  await site.shows({
    '/guide': '200 guide.html',
    '/guide.html': '200 guide.html',
    '/guide/?a': '301 /guide?a',
    '/guide/v1.2': '200 guide/v1.2.html',
    '/de': '301 /de/',
    '/de/': '200 de/index.html',
    '/de/a/b': '404 de/404.html',
    '/files': '301 /files/',
    '/files/': '200 listing',
    '/files/a.txt/below': '404 404.html',
    '/men%FC': '404 404.html'
  })
  await site.shows({ '/nope': '404 404.html' }, { range: 'bytes=0-1', 'if-none-match': '*' })
  const top = '/ipns/site.example'
  await site.shows({ [top]: `301 ${top}/`, [`${top}/guide/`]: `301 ${top}/guide`, [`${top}/nope`]: '404 404.html' }, onPath)
  assert.match((await site.get('/guide/v1.2', { host: `${site.root}.ipfs.localhost` })).body, /no link named/)
  for (const file of ['guide.html', '404.html', 'de/index.html']) await site.deny(file)
  await site.shows({ '/guide': gone, '/nope': gone, '/de/': gone, '/': '200 index.html' })
})

test('without 404.html, a browser gets index.html for a route, and nobody gets it for a file', async () => {
  await using site = await openSite(named('index.html'))
  await site.shows({ '/users/7': '200 index.html', '/report.pdf': missing }, browser)
  await site.shows({ '/users/7': missing })
})

test('forced rules, host rules and the others work beside a line that cannot be served', async () => {
  const _redirects = `/shop id=:id /item/:id
    https://www.site.example/* https://site.example/:splat 301!
    /old/kept.txt /elsewhere
    /old/* /en/:splat 302!
    /hidden.txt /absent.html 410!
    /en /en/ 308!
    / /en/ 302
    /api/* /data/:splat.json 200
    /app/* /en/ 200
    /* /sorry 404`
  await using site = await openSite({
    ...named('old/a', 'old/kept.txt', 'hidden.txt', 'en/index.html', 'data/a.json', 'sorry.html'),
    _redirects
  })
  await site.shows({ '/en/?a': '301 https://site.example/en/?a' }, { host: 'www.site.example:8080' })
  await site.shows({
    '/old/a': '302 /en/a',
    '/old/kept.txt': '200 old/kept.txt',
    '/hidden.txt': '410 this site has no such file',
    '/en': '308 /en/',
    '/en/': '200 en/index.html',
    '/': '302 /en/',
    '/app/a': '200 en/index.html',
    '/app': '200 en/index.html',
    '/old': '302 /en/',
    '/data/': '200 listing',
    '/api/b': '404 sorry.html'
  })
  await site.shows({ '/api/a': '200 data/a.json' }, { accept: 'application/json, text/plain, */*' })
})

test('_headers applies only where the site has the origin to itself, and is not served', async () => {
  const _headers = '/*\n X-Frame-Options: DENY\n Content-Length: 1\n ! Access-Control-Allow-Origin\n/*.txt\n Content-Type: text/csv'
  await using site = await openSite({ ...docs, _headers, _redirects: '/raw/* /:splat 200' })
  const seen = async (path: string, sent?: Headers) => {
    const { headers } = await site.get(path, sent)
    return [headers['x-frame-options'], headers['access-control-allow-origin'], headers['content-type']?.split(';')[0]].join()
  }
  assert.equal(await seen('/files/a.txt'), 'DENY,,text/csv')
  assert.equal(await seen('/nope.txt'), 'DENY,,text/html')
  assert.equal(await seen('/de'), 'DENY,,')
  assert.match(await seen('/?format=json', { host: 'site-example.ipns.localhost' }), /^DENY/)
  assert.equal(await seen('/ipns/site.example/', onPath), ',*,text/html')
  assert.equal(await seen('/', { host: 'shared.example' }), ',*,text/html')
  for (const path of ['/_headers', '/%5Fheaders/', '/raw/_headers']) await site.shows({ [path]: '404 404.html' })
  await site.shows({ '/_headers': missing }, { accept: 'application/vnd.ipld.raw' })
})

test('a hashed file is immutable, and comes from any kept version, whatever the cookie says', async () => {
  const unchanged = named('index.html', 'app.js', 'lib-1.2.3.js')
  await using site = await openSite({ ...unchanged, ...named(chunk) })
  const tab = await site.openTab()
  await site.deploy({ ...unchanged, ...named(chunk, 'report-20240101.pdf') })
  await site.deploy(unchanged)
  site.versions.pop()
  for (const sent of [tab, {}]) {
    const { body, headers } = await site.get(`/${chunk}`, sent)
    assert.deepEqual([body, headers['cache-control'], headers.vary?.includes('Cookie')], [chunk, immutable, false])
    assert.equal(await site.caching(`/${chunk}`, { 'if-none-match': headers.etag ?? '' }), immutable)
  }
  await site.shows({ '/report-20240101.pdf': missing })
  await site.shows({ '/lib-1.2.3.js': '200 lib-1.2.3.js' }, tab)
  assert.equal((await site.get('/app.js', tab)).status, 409)
  await site.deny(chunk)
  await site.shows({ [`/${chunk}`]: gone })
})

const cached = {
  ...named('index.html', 'app.js', chunk),
  _headers: '/*\n Cache-Control: public, max-age=60, s-maxage=99\n CDN-Cache-Control: max-age=99',
  _redirects: '/* /index.html 200'
}

test("a site's Cache-Control wins, except for the stand-in of a missing file, an old version, and the cookie", async () => {
  await using site = await openSite(cached)
  for (const path of ['/', '/route', '/app.js', `/${chunk}`])
    assert.equal(await site.caching(path), 'public, max-age=60, s-maxage=99', path)
  assert.equal(await site.caching('/assets/other.DnVm69Rg.js'), 'no-cache')
  assert.equal(await site.caching('/', browser), 'private, max-age=60')
  const tab = await site.openTab()
  await site.deploy({ ...cached, 'app.js': 'newer' })
  assert.equal(await site.caching('/app.js', tab), 'no-store')
})

test('behind a password, no shared cache may keep anything', async () => {
  await using site = await openSite(cached, { section: { basic_auth_credentials: { ann: 'a long password' } } })
  const login = { authorization: `Basic ${btoa('ann:a long password')}` }
  const { headers } = await site.get(`/${chunk}`, login)
  assert.deepEqual([headers['cache-control'], headers['cdn-cache-control']], ['private, max-age=60', undefined])
  for (const path of ['', '/', '/assets/', '/nope'])
    assert.match((await site.caching(`/ipfs/${site.root}${path}`, { ...login, ...onPath })) ?? '', /^private(?!.*public)/, path)
  assert.equal((await site.get('/men%FC')).status, 401)
})

test('a name that leads into a folder does not reveal what is above it', async () => {
  const files = named('drafts/plan.txt', 'www/public/files/a.txt', 'www/public/index.html')
  await using site = await openSite(files, { base: ['www', 'public'] })
  await using single = await openSite(files, { base: ['www', 'public', 'index.html'] })
  for (const one of [site, single]) {
    await one.shows({ '/': '200 www/public/index.html' })
    for (const path of ['/', '/files/', '/nope'])
      for (const accept of ['text/html', 'application/vnd.ipld.raw', 'application/vnd.ipld.car'])
        assert.doesNotMatch(
          JSON.stringify(await one.get(path, { accept })),
          new RegExp(`${site.root}|\\\\u0006drafts`),
          `${path} ${accept}`
        )
    await one.deny('www')
    await one.shows({ '/': gone })
  }
})

test('the rules are read once, and then a file costs one request to Kubo', async () => {
  await using site = await openSite(docs)
  await Promise.all(['/', '/guide', '/de/'].map(path => site.get(path)))
  assert.deepEqual(site.asked.filter(file => file.startsWith('_')).sort(), ['_headers', '_redirects'])
  await site.clock.advance(uncertainFactMs)
  site.asked.length = 0
  await site.get('/files/a.txt')
  assert.deepEqual(site.asked, ['files/a.txt'])
  for (const path of ['/guide/v1.2', '/guide/v1.2']) await site.get(path)
  assert.equal(site.asked.filter(file => file === 'guide/v1.2').length, 1)
})

test('a failure of Kubo is not taken for a missing file, and its 404 does not last', async () => {
  await using site = await openSite({ ...docs, _headers: '/*\n X-Frame-Options: DENY' })
  site.failing.set('_headers', 500)
  assert.equal((await site.get('/')).status, 502)
  site.failing.set('_headers', 404).set('guide.html', 504).set('files/a.txt', 404)
  await site.shows({ '/guide': '504 ', '/files/a.txt': '404 404.html' })
  site.failing.clear()
  await site.clock.advance(uncertainFactMs)
  const { status, headers } = await site.get('/files/a.txt')
  assert.deepEqual([status, headers['x-frame-options']], [200, 'DENY'])
})

test('Content-Encoding is sent with the files that are stored compressed, whatever their names are', async () => {
  const script = 'console.log("hello")\n'.repeat(100)
  await using site = await openSite({
    _headers: '/*\n  Content-Encoding: gzip\n/br/*\n  Content-Encoding: br',
    _redirects: '/rewritten.wasm /app.wasm 200',
    'app.wasm': gzipSync(script),
    'br/packed.js': brotliCompressSync(script),
    'br/plain.js': script,
    'empty.js': '',
    'index.html': gzipSync('<p>'),
    'plain.js': script
  })
  const expected = {
    '/': 'gzip',
    '/app.wasm': 'gzip',
    '/rewritten.wasm': 'gzip',
    '/br/packed.js': 'br',
    '/br/plain.js': '',
    '/plain.js': '',
    '/empty.js': ''
  }
  for (const [path, encoding] of Object.entries(expected)) {
    const { status, headers } = await site.get(path)
    assert.deepEqual([status, headers['content-encoding'] ?? ''], [200, encoding], path)
  }
  assert.equal((await site.get('/app.wasm', { range: 'bytes=5-9' })).headers['content-encoding'], 'gzip')
})
