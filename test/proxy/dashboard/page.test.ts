/** The page of a peer as it is served: its size, its policy, and who may use it. */
import assert from 'node:assert/strict'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pageTypes } from '../../../proxy/dashboard/page-files.ts'
import { defaultCors } from '../../../proxy/http/cors.ts'
import { ownPageHeader } from '../../../src/api/json/fault.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { testCid } from '../../support/cids.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer, untilPolicyAllows } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const bytesMax = 100 << 10
const asBrowser = { accept: 'text/html,application/xhtml+xml,*/*;q=0.8' }

test(`the page with its code has at most ${bytesMax >> 10} KiB, compressed`, async () => {
  await using server = await openTestServer(await testCluster())
  const sizes = await Promise.all(
    Object.keys(pageTypes).map(async name => {
      const { ok, headers } = await fetch(`${server.url}/webui/${name}`, { headers: { 'accept-encoding': 'gzip' } })
      assert.ok(ok && headers.get('content-encoding') === 'gzip', name)
      return Number(headers.get('content-length'))
    })
  )
  const size = sizes.reduce((sum, one) => sum + one, 0)
  assert.ok(size > 10_000 && size <= bytesMax, `${size} bytes`)
})

test('the policy allows no code but that of the page, and calls to members alone', async () => {
  const cluster = await testCluster({ peers: 2 })
  cluster.member(1).peer.offer({ rest: [parseMultiaddr('/ip4/127.0.0.1/tcp/9104')] })
  await using server = await openTestServer(cluster)
  await untilPolicyAllows(server, 'http://127.0.0.1:9104')
  const answer = await fetch(server.url, { headers: asBrowser })
  const policy = new Map(
    (answer.headers.get('content-security-policy') ?? '')
      .split('; ')
      .map(rule => [rule.slice(0, rule.indexOf(' ')), rule.slice(rule.indexOf(' ') + 1)])
  )
  const { 'connect-src': called, ...others } = Object.fromEntries(policy)
  assert.deepEqual(others, {
    'default-src': "'none'",
    'script-src': "'self'",
    'style-src': "'self'",
    'img-src': "'self'",
    'base-uri': "'none'",
    'form-action': "'none'",
    'frame-ancestors': "'none'",
    'require-trusted-types-for': "'script'",
    'trusted-types': "'none'"
  })
  assert.deepEqual(called?.split(' '), ["'self'", 'http://127.0.0.1:9104'])
  const page = await answer.text()
  assert.doesNotMatch(page, /<style|\sstyle=|\son\w+=|<script(?![^>]*\ssrc=)|(src|href)="(https?:)?\/\//)
})

test('clients of ipfs-cluster get what they got before the page was there', async () => {
  await using server = await openTestServer(await testCluster())
  const answer = await fetch(server.url, { headers: { accept: '*/*' } })
  assert.equal(answer.status, 404)
  assert.deepEqual(await answer.json(), { code: 404, message: 'not found' })
  await using locked = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' } })
  assert.equal((await fetch(locked.url)).status, 401)
})

test('the page is public, and its data need the password', async () => {
  await using server = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' } })
  for (const path of ['', '/webui', '/webui/app.js'])
    assert.equal((await fetch(`${server.url}${path}`, { headers: asBrowser })).status, 200, path)
  const plain = await fetch(`${server.url}/id`)
  assert.match(plain.headers.get('www-authenticate') ?? '', /Basic/)
  // A `Basic` challenge would make the browser open its own prompt.
  const ours = await fetch(`${server.url}/id`, { headers: { 'x-flotilla-trailer-line': '1' } })
  assert.equal(ours.status, 401)
  assert.doesNotMatch(ours.headers.get('www-authenticate') ?? '', /Basic/)
})

test('the page of this peer and those of members may pin, and others may not', async () => {
  const cluster = await testCluster({ peers: 2 })
  cluster.member(1).peer.offer({ rest: [parseMultiaddr('/ip4/127.0.0.1/tcp/9104')] })
  await using server = await openTestServer(cluster)
  const { host } = new URL(server.url)
  const pin = async (headers: Readonly<Record<string, string>>) =>
    (await fetch(`${server.url}/pins/${testCid(1)}`, { method: 'POST', headers })).status
  assert.equal(await pin({ origin: `http://${host}` }), 200)
  assert.equal(await pin({ origin: 'http://127.0.0.1:1', 'sec-fetch-site': 'same-site' }), 403)
  assert.equal(await pin({ origin: 'http://example.com' }), 403)
  await until('the member is known', async () => (await pin({ origin: 'http://127.0.0.1:9104' })) === 200)
  const preflight = await fetch(`${server.url}/pins/${testCid(1)}`, {
    method: 'OPTIONS',
    headers: {
      origin: 'http://127.0.0.1:9104',
      'access-control-request-method': 'DELETE',
      'access-control-request-headers': 'authorization'
    }
  })
  assert.equal(preflight.headers.get('access-control-allow-headers'), 'authorization')
})

test("a member's page is still allowed after a restart without that member, until it is removed", async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-origins-'))
  const originsFile = join(folder.path, 'origins.json')
  await writeFile(originsFile, 'damaged')
  const origin = 'http://127.0.0.1:9104'
  const cluster = await testCluster({ peers: 3 })
  cluster.member(2).peer.offer({ rest: [parseMultiaddr('/ip4/127.0.0.1/tcp/9104')] })
  const statusAfterStart = async () => {
    await using server = await openTestServer(cluster, { originsFile })
    // An unknown origin waits until the members have been asked.
    await (await fetch(`${server.url}/version`, { headers: { origin: 'http://127.0.0.1:1' } })).text()
    return (await fetch(`${server.url}/version`, { headers: { origin } })).status
  }
  assert.equal(await statusAfterStart(), 200)
  await cluster.member(2).stop()
  assert.equal(await statusAfterStart(), 200)
  await cluster.removePeer(peerIds[2], { force: true })
  assert.equal(await statusAfterStart(), 403)
})

test('a name that was pointed to this machine is not that of its page', async () => {
  await using server = await openTestServer(await testCluster())
  const { port } = new URL(server.url)
  const { request } = await import('node:http')
  const status = await new Promise((resolve, reject) => {
    const headers = { host: `evil.example:${port}`, origin: `http://evil.example:${port}` }
    request({ port, host: '127.0.0.1', method: 'POST', path: `/pins/${testCid(1)}`, headers }, ({ statusCode }) => resolve(statusCode))
      .on('error', reject)
      .end()
  })
  assert.equal(status, 403)
})

test('behind a proxy that replaces Host, the page is known by a header that no other page may send', async () => {
  const cors = { ...defaultCors, allowedOrigins: ['*'], allowedHeaders: ['*'] }
  await using server = await openTestServer(await testCluster(), { cors, hostNames: ['ipfs.example.org', '203.0.113.7'] })
  const url = `${server.url}/pins/${testCid(1)}`
  const pin = (headers: Readonly<Record<string, string>>) => fetch(url, { method: 'POST', headers })
  const marked = { [ownPageHeader]: '1' }
  for (const origin of [
    'http://nas.local',
    'http://192.168.1.5:8080',
    'http://[fd00::1]',
    'http://ipfs.example.org',
    'http://203.0.113.7'
  ]) {
    assert.equal((await pin({ origin, ...marked })).status, 200, origin)
    assert.equal((await pin({ origin })).status, 403, `another site at ${origin}`)
    assert.equal((await pin({ origin, ...marked, 'sec-fetch-site': 'cross-site' })).status, 403)
  }
  for (const origin of ['http://unlisted.example', 'http://203.0.113.8', 'http://nas.local.unlisted.example'])
    assert.match(await (await pin({ origin, ...marked })).text(), /add it to flotilla\.host_names/, origin)
  assert.equal((await pin({ origin: 'null', ...marked })).status, 403)
  // Browsers keep what a preflight for GET has allowed, and then send a POST without one.
  const allowed = async (names: string) => {
    const headers = { origin: 'http://nas.local', 'access-control-request-method': 'GET', 'access-control-request-headers': names }
    return (await fetch(url, { method: 'OPTIONS', headers })).headers.get('access-control-allow-headers')
  }
  assert.equal(await allowed('x-other'), 'x-other')
  assert.equal(await allowed(`x-other,${ownPageHeader}`), null)
})

test('a page under any name gets its files, and no data with them', async () => {
  await using server = await openTestServer(await testCluster(), { basicAuth: { ann: 'hunter2' } })
  const get = (path: string) => fetch(`${server.url}${path}`, { headers: { origin: 'http://unlisted.example' } })
  for (const path of ['/?file=app.js', '/webui?file=app.js', '/webui/index.html?file=app.js', '/webui/app.js'])
    assert.match((await get(path)).headers.get('content-type') ?? '', /javascript/, path)
  for (const path of ['/id?file=app.js', '/?file=constructor']) assert.equal((await get(path)).status, 401, path)
})
