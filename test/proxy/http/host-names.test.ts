/** A page whose name suddenly points to this machine reads nothing; programs, local names and https work as they did. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { test } from 'node:test'
import { HostNames } from '../../../proxy/http/host-names.ts'
import { Metrics } from '../../../proxy/metrics/metrics.ts'
import { openMetricsServer } from '../../../proxy/metrics/server.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import { openTestIpfsProxy, ScriptedKubo } from '../../support/ipfs-proxy.ts'
import { openTestServer } from '../../support/rest.ts'
import { partsOf, testCluster } from '../../support/test-cluster.ts'

/** What Chromium and Firefox send by plain http for a page of the same site. */
const browser = {
  'user-agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
  accept: '*/*',
  'accept-language': 'en-US,en;q=0.5',
  'accept-encoding': 'gzip, deflate'
}
const names = new HostNames(['Peer.example.com'])

test('addresses, localhost, local names and those that are set are known; others are refused to browsers, with the setting', () => {
  const own = ['127.0.0.1:9094', '10.1.2.3', '[::1]:9094', 'localhost:9094', 'cluster0:9094', 'nas.local', 'a.svc.cluster.local:80']
  for (const host of [...own, 'peer.example.com:9094', 'PEER.EXAMPLE.COM.'])
    assert.equal(names.refusal({ ...browser, host }), undefined, host)
  for (const host of ['evil.example:9094', '127.0.0.1.evil.example', 'localhost.evil.example', 'example.com', 'xpeer.example.com']) {
    assert.match(names.refusal({ ...browser, host }) ?? '', /add it to flotilla\.host_names$/, host)
  }
})

test('a page cannot hide that it is in a browser', () => {
  const host = 'evil.example'
  const disguised = { 'user-agent': 'curl/8.0', 'accept-language': '', 'accept-encoding': 'gzip, deflate' }
  assert.ok(names.refusal({ host, ...disguised }))
})

test('programs, and browsers that came by https, use any name', () => {
  const host = 'peer.other.example'
  const served = [
    {},
    { 'user-agent': 'Go-http-client/1.1', 'accept-encoding': 'gzip' },
    { 'user-agent': 'python-requests/2.32', 'accept-encoding': 'gzip, deflate' },
    // The fetch of Node.js.
    { 'user-agent': 'node', 'accept-language': '*', 'sec-fetch-mode': 'cors', 'accept-encoding': 'gzip, deflate' },
    { ...browser, 'accept-encoding': 'gzip, deflate, br, zstd', 'sec-fetch-site': 'none', 'sec-fetch-mode': 'navigate' }
  ]
  for (const headers of served) assert.equal(names.refusal({ host, ...headers }), undefined, JSON.stringify(headers))
})

test('every HTTP port refuses a page under an unknown host name, and serves the same page under an address', async () => {
  const cluster = await testCluster()
  await using kubo = await ScriptedKubo.start({ 'debug/vars': (_, response) => void response.end('{}') })
  await using rest = await openTestServer(cluster)
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const log = openLog({ level: 'silent', name: 'test' })
  await using metrics = await openMetricsServer(
    { metrics: new Metrics(partsOf(cluster)), log },
    { listen: '/ip4/127.0.0.1/tcp/0', hostNames: [] }
  )
  const pages = [`${rest.url}/id`, `${proxy.url}/api/v0/debug/vars`, `${urlOf(socketAddressOf(metrics.addresses[0] ?? ''))}/metrics`]
  for (const page of pages) {
    assert.equal(await statusOf(page, { ...browser, host: 'evil.example' }), 403, page)
    assert.equal(await statusOf(page, browser), 200, page)
    assert.equal(await statusOf(page, { host: 'peer.example.net' }), 200, page)
  }
  assert.ok([...rest.logged, ...proxy.logged].filter(line => line.includes('flotilla.host_names')).length === 2)
})

function statusOf(url: string, headers: Readonly<Record<string, string>>): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(url, { headers, agent: false }, answer => resolve(answer.resume().statusCode))
      .on('error', reject)
      .end()
  })
}
