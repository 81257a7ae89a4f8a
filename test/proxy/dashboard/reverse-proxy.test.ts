/** The dashboard in a real browser, behind a reverse proxy that replaces `Host`, has it under a path, and may lead to several peers. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip } from '../../support/dashboard.ts'
import { peerId } from '../../support/newcomer.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/dashboard, src/status

/** Serves `upstream()` under `/cluster`, and does not add a slash to that path, as Traefik's `StripPrefix`. */
async function openProxy(upstream: () => string) {
  const outside: string[] = []
  const server = createServer((asked, answer) => {
    const { url = '', method, headers } = asked
    if (!url.startsWith('/cluster')) {
      outside.push(url)
      return void answer.writeHead(404).end()
    }
    const target = new URL(url.slice('/cluster'.length) || '/', upstream())
    const passed = request(target, { method, headers: { ...headers, host: target.host } }, got =>
      got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers))
    )
    asked.pipe(passed).on('error', () => answer.destroy())
    answer.on('close', () => passed.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    outside,
    async [Symbol.asyncDispose]() {
      server.closeAllConnections()
      await server[Symbol.asyncDispose]()
    }
  }
}

test('behind a reverse proxy', { skip }, async t => {
  const cluster = await testCluster({ peers: 2 })
  await using dashboard = await Dashboard.open(cluster)
  const { page } = dashboard
  let upstream = dashboard.server.url
  await using proxy = await openProxy(() => upstream)
  const pin = async (cid: string) => {
    await dashboard.press('Add files or a CID')
    await page.getByLabel('Or what is on IPFS already').fill(cid)
    await dashboard.press(/^Add$/)
  }

  await t.test('the page reads and pins under a path, with and without a slash at its end', async () => {
    for (const path of ['/cluster/', '/cluster', '/cluster/webui', '/cluster/webui/']) {
      await page.goto(`http://nas.local:${proxy.port}${path}`)
      await pin(testCid(path))
      await until(`it is pinned from ${path}`, async () => (await cluster.pinset()).has(testCid(path)))
    }
    assert.deepEqual(proxy.outside, [])
  })

  await t.test('under a name that an attacker could have, it changes nothing and names the setting', async () => {
    await page.goto(`http://unlisted.example:${proxy.port}/cluster/`)
    await pin(testCid('refused'))
    await dashboard.see(/"unlisted.example".*flotilla.host_names/)
    assert.ok(!(await cluster.pinset()).has(testCid('refused')))
  })

  await t.test('another peer behind the same address is no failure of the first', async () => {
    await using other = await openTestServer(cluster.member(1).peer)
    await page.goto(`http://nas.local:${proxy.port}/cluster/`)
    await dashboard.see('Live from peer-0')
    upstream = other.url
    // A change makes the page read the overview.
    await pin(testCid('second'))
    await page.getByText('Live from peer-1').waitFor({ timeout: 20_000 })
    assert.doesNotMatch(await page.locator('#toasts').innerText(), /did not answer|is back/)
    await page.close()
  })
})

test('a browser on another machine sends nothing to the loopback addresses of the peers', { skip }, async () => {
  const cluster = await testCluster()
  // Stands for a program on the machine of the browser, which allows every page to call it.
  const heard: string[] = []
  await using program = createServer((asked, answer) => {
    heard.push(`${asked.headers.host} ${asked.headers.authorization === undefined ? 'without' : 'with'} login`)
    const allowed = { 'access-control-allow-origin': '*', 'access-control-allow-headers': '*, authorization' }
    answer.writeHead(asked.method === 'OPTIONS' ? 204 : 503, { ...allowed, connection: 'close' }).end()
  }).listen(0, '127.0.0.1')
  await once(program, 'listening')
  const { port } = program.address() as AddressInfo
  const peers = await Array.fromAsync(cluster.peers())
  const at = (host: string) => parseMultiaddr(`${host}/tcp/${port}`)
  // The second listens everywhere, but is known only by its loopback address. The third is called, which shows that the page fails over.
  const others = ['/ip4/127.0.0.1', '/ip4/0.0.0.0', '/dns4/nas.local'].map((host, index) => ({
    id: peerId(index + 1),
    addresses: [at('/ip4/127.0.0.1')],
    services: { rest: [at(host)] }
  }))
  cluster.peers = async function* () {
    for (const first of peers.slice(0, 1)) yield* [first, ...others.map(other => ({ ...first, ...other }))]
  }
  await using dashboard = await Dashboard.open(cluster, { basicAuth: { ann: 'hunter2' } })
  const { page, server } = dashboard
  await page.goto(`http://nas.local:${new URL(server.url).port}/`)
  await page.getByLabel('Token, or user:password').fill('ann:hunter2')
  await dashboard.press('Sign in')
  await until('the page knows the other peers', () => heard.length > 0)
  await server[Symbol.asyncDispose]()
  await until('it fails over', () => heard.includes(`nas.local:${port} with login`), 20_000)
  assert.deepEqual(
    heard.filter(line => !line.startsWith('nas.local')),
    []
  )
})
