/** The cluster's own names at the gateway, and the cookie that keeps a page in one version. */
import assert from 'node:assert/strict'
import type { RequestListener } from 'node:http'
import { test } from 'node:test'
import { catchUpMs } from '../../../proxy/gateway/versions.ts'
import type { ContentApi } from '../../../src/api/gateway.ts'
import { type OwnName, resolutionOf } from '../../../src/api/gateway-hosts.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { openPublicGateway, self } from '../../support/public-gateway.ts'

const key = 'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'
const navigation = { 'upgrade-insecure-requests': '1' }
const host = 'books.example'
const redirects = '/old /new 302\n/legacy.js /app.js 200\n/* /index.html 200'

/** Each version has `index.html`, `app.js`, `book.pdf` and its own `chunk-N.js`, and only the first `legacy.js`. */
const kubo: RequestListener = ({ url = '', headers }, response) => {
  const [, , cid, file = ''] = url.split('/')
  const number = [1, 2, 3, 4, 5].find(number => testCid(number) === cid)
  if (file === '_redirects') return void response.end(redirects)
  const files = ['', 'index.html', 'app.js', 'book.pdf', `chunk-${number}.js`, ...(number === 1 ? ['legacy.js'] : [])]
  if (!files.includes(file)) return void response.writeHead(404).end()
  if (headers['if-none-match']) return void response.writeHead(304).end()
  const type = /^$|html$/.test(file) ? 'text/html' : 'application/octet-stream'
  response.writeHead(200, { 'Content-Type': type, 'Cache-Control': 'public, max-age=29030400, immutable' }).end(`${file} ${number}`)
}

async function openSite(section: object = {}) {
  const [denied, unpinned] = [new Set<Cid>(), new Set<Cid>()]
  let name: OwnName
  const switchTo = (current: number, kept: readonly number[]) => {
    const versionOf = (number: number) => ({ number, root: testCid(number), path: [] })
    const record = { bytes: Buffer.from(`record ${current}`), ttlMs: 60_000 }
    name = { current: versionOf(current), versions: kept.map(versionOf), lastNumber: Math.max(...kept), record }
  }
  switchTo(1, [1])
  const ownName = (text: string) => ([key, 'my-books', host].includes(text) ? name : undefined)
  const content: Partial<ContentApi> = {
    ownName,
    resolveName: async text => (ownName(text) ? resolutionOf(name) : { kind: 'absent' }),
    locate: async cid => (unpinned.has(cid) ? { kind: 'absent' } : { kind: 'found', extent: 'dag', holders: [{ peer: self }] }),
    isDenied: cid => denied.has(cid),
    hasDenyRules: () => denied.size > 0
  }
  const gateway = await openPublicGateway({ section, kubo, content })
  /** As a browser, with one jar. */
  let cookie = ''
  const get = async (path: string, headers: Readonly<Record<string, string>> = {}) => {
    const answer = await gateway.ask(path, { host, cookie, ...headers })
    cookie = answer.headers['set-cookie']?.[0]?.split(';')[0] ?? cookie
    return answer
  }
  const see = (...call: Parameters<typeof get>) => get(...call).then(({ status, body }) => (status === 200 ? body.trim() : status))
  return { ...gateway, switchTo, denied, unpinned, get, see }
}

for (const pinned_only of [false, true])
  test(`a name is served by its key, its label and its domain, as a path and as a host; pinned_only: ${pinned_only}`, async () => {
    await using site = await openSite({ pinned_only })
    for (const root of [key, 'my-books', host]) {
      assert.equal(await site.see(`/ipns/${root}/app.js`, { host: '127.0.0.1' }), 'app.js 1')
      const subdomain = root.replace('-', '--')
      const moved = await site.get(`/ipns/${root}/app.js`, { host: 'localhost:80' })
      assert.equal(moved.headers.location, `http://${subdomain}.ipns.localhost:80/app.js`)
      for (const parent of ['localhost:80', 'example.net'])
        assert.equal(await site.see('/app.js', { host: `${subdomain}.ipns.${parent}` }), 'app.js 1')
    }
    site.switchTo(2, [2, 1])
    assert.equal(await site.see('/app.js?format=tar', { host: 'Books.Example.:8080' }), 'app.js 2')
    assert.equal(await site.see('/ipns/other/', { host: '127.0.0.1' }), 404)
    assert.equal(await site.see(`/certificates/v1?domain=${host}`, { host: '127.0.0.1' }), '')
    for (const domain of ['my-books', 'my-books.ipns.example.net', key])
      assert.equal(await site.see(`/certificates/v1?domain=${domain}`, { host: '127.0.0.1' }), 404)
  })

test('a label does not get the subdomain of the domain that its dashes stand for', async () => {
  await using site = await openSite()
  const { status, body } = await site.get('/app.js', { host: 'my-books.ipns.localhost:80' })
  assert.equal(status, 404)
  assert.match(body, /_dnslink\.my\.books/)
})

test('a current version that has lost its pin is not fetched from the network', async () => {
  await using site = await openSite()
  site.unpinned.add(testCid(1))
  assert.equal(await site.see('/app.js'), 403)
})

test('the record of a name comes from the agreed state, unless its content was taken down', async () => {
  await using site = await openSite()
  const ask = (path: string, headers = {}) => site.get(path, { host: '127.0.0.1', ...headers })
  const paths = [`/ipns/${key}?format=ipns-record`, `/routing/v1/ipns/${key}`]
  for (const path of paths) {
    site.switchTo(1, [1])
    const { body, headers } = await ask(path)
    assert.deepEqual(
      [body, headers['content-type'], headers['cache-control']],
      ['record 1', 'application/vnd.ipfs.ipns-record', 'public, max-age=60']
    )
    assert.equal((await ask(path, { 'if-none-match': headers.etag })).status, 304)
    site.switchTo(2, [2, 1])
    assert.equal((await ask(path, { 'if-none-match': headers.etag })).body, 'record 2')
  }
  site.denied.add(testCid(2))
  for (const path of paths) assert.doesNotMatch((await ask(path)).body, /record 2/)
})

test('the files of a page come from its version, and a navigation shows the current one', async () => {
  await using site = await openSite()
  await site.get('/', navigation)
  site.switchTo(2, [2, 1])
  assert.equal(await site.see('/app.js'), 'app.js 1')
  assert.equal(await site.see('/app.js', { cookie: '' }), 'app.js 2')
  assert.equal(await site.see('/app.js', { 'sec-fetch-site': 'same-site' }), 'app.js 2')
  assert.equal(await site.see('/a/route', { 'sec-fetch-mode': 'navigate' }), 'index.html 2')
  site.switchTo(1, [2, 1])
  assert.equal(await site.see('/app.js'), 'app.js 2')
  // The page may be the same in both versions, and its script not.
  await site.get('/', { ...navigation, 'if-none-match': '"page"' })
  assert.equal(await site.see('/app.js'), 'app.js 1')
})

test('a download, a redirect, a frame and a prefetch leave the open page in its version; a service worker sees the new one', async () => {
  await using site = await openSite()
  await site.get('/', navigation)
  site.switchTo(2, [2, 1])
  assert.equal(await site.see('/book.pdf', navigation), 'book.pdf 2')
  assert.equal(await site.see('/old', navigation), 302)
  assert.equal(await site.see('/index.html', { ...navigation, 'sec-fetch-dest': 'iframe' }), 'index.html 1')
  assert.equal(await site.see('/index.html', { ...navigation, 'sec-purpose': 'prefetch' }), 'index.html 1')
  assert.equal(await site.see('/app.js', { 'service-worker': 'script' }), 'app.js 2')
  assert.equal(await site.see('/book.pdf'), 'book.pdf 2')
})

test('caches ask again for every file, and keep neither a page that sets the cookie nor a script whose name does not tell its content', async () => {
  await using site = await openSite()
  const caching = async (...call: Parameters<typeof site.get>) => {
    const { headers } = await site.get(...call)
    return [headers['cache-control'], headers.vary, headers['set-cookie']?.[0]?.replace(/=[^;]*/, '')]
  }
  assert.deepEqual(await caching('/', navigation), [
    'private, no-store',
    'Accept, Cookie',
    'flotilla-version; Path=/; HttpOnly; SameSite=Lax'
  ])
  for (const path of ['/', '/book.pdf', '/old', '/main.3f9a1c2e.js', '/index-DiwrgTda.css', '/jquery-3.7.1.min.js'])
    assert.deepEqual(await caching(path, navigation), ['no-cache', 'Accept, Cookie', undefined], path)
  for (const path of ['/app.js', '/theme-switcher.css', '/bootstrap.bundle.min.mjs'])
    assert.deepEqual(await caching(path), ['no-store', 'Accept, Cookie', undefined], path)
  assert.equal((await site.get('/', { ...navigation, 'if-none-match': '"page"' })).status, 304)
  const secure = { ...navigation, 'x-forwarded-proto': 'https' }
  assert.equal((await caching('/', secure))[2], '__Host-flotilla-version; Path=/; HttpOnly; SameSite=Lax; Secure')
  assert.equal(
    (await caching(`/ipns/${key}/`, { ...secure, host: '127.0.0.1' }))[2],
    `flotilla-version; Path=/ipns/${key}; HttpOnly; SameSite=Lax; Secure`
  )
})

test('a tab that stays open still gets its own chunks, and nobody else does', async () => {
  await using site = await openSite()
  await site.get('/', navigation)
  site.switchTo(2, [2, 1])
  await site.get('/', navigation)
  assert.equal(await site.see('/chunk-1.js'), 'chunk-1.js 1')
  assert.equal(await site.see('/chunk-1.js', { cookie: '' }), 'index.html 2')
  assert.equal(await site.see('/legacy.js'), 'app.js 2')
  site.denied.add(testCid(1))
  assert.equal(await site.see('/chunk-1.js'), 'index.html 2')
})

test('a version that was dropped, unpinned or taken down is refused, not replaced by the current one', async () => {
  await using site = await openSite()
  await site.get('/', navigation)
  site.switchTo(2, [2, 1])
  site.unpinned.add(testCid(1))
  assert.equal(await site.see('/app.js'), 403)
  site.denied.add(testCid(1))
  assert.equal(await site.see('/app.js'), 410)
  site.switchTo(2, [2])
  assert.equal(await site.see('/app.js'), 409)
  await site.get('/', navigation)
  assert.equal(await site.see('/app.js'), 'app.js 2')
})

test('a cookie cannot select a version by its number alone, and a damaged one is ignored', async () => {
  await using site = await openSite()
  site.switchTo(2, [2, 1])
  assert.equal(await site.see('/app.js', { cookie: `flotilla-version=1.${'a'.repeat(16)}` }), 409)
  for (const value of ['', '1', testCid(1), '~~~'])
    assert.equal(await site.see('/app.js', { cookie: `a=b; flotilla-version=${value}` }), 'app.js 2')
})

test('a peer that is behind waits for the version of the page, for a limited time', async ({ mock }) => {
  await using site = await openSite()
  site.switchTo(2, [2, 1])
  await site.get('/', navigation)
  site.switchTo(1, [1])
  const sleep = site.clock.sleep.bind(site.clock)
  let [waitedMs, appliesAtMs] = [0, Number.POSITIVE_INFINITY]
  mock.method(site.clock, 'sleep', async (ms: number, options?: Abortable) => {
    if (ms > 1_000) return sleep(ms, options)
    waitedMs += ms
    if (waitedMs >= appliesAtMs) site.switchTo(2, [2, 1])
  })
  assert.deepEqual([await site.see('/app.js'), waitedMs], [503, catchUpMs])
  appliesAtMs = waitedMs + 3_000
  assert.equal(await site.see('/app.js'), 'app.js 2')
})
