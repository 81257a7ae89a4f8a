/** A page of another origin, open in the browser of a peer's operator: it changes nothing through the REST API unless the configuration names it. */
import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:http'
import { after, before, describe, test } from 'node:test'
import { exportLine } from '../../src/pin-files/lines.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { findChromium, TestPage } from '../support/chromium.ts'
import { testCid } from '../support/cids.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { examplePin } from '../support/pins.ts'
import { freePorts } from '../support/ports.ts'
import { until } from '../support/until.ts'

// Covers: proxy/http, proxy/rest

const chromium = findChromium()
const skip = chromium === undefined ? 'no Chromium is installed' : false
if (skip) {
  console.warn(`SKIPPED: ${skip}`)
  // A suite that is skipped counts as none.
  test('a page of another origin changes nothing', { skip }, () => {})
}

describe('a page of another origin', { skip }, () => {
  let kubo: FakeKubo
  let page: TestPage
  /** Two origins: nobody knows the first, the configuration names the second. */
  let pages: readonly [Server, Server]
  let daemon: TestDaemon
  let rest: string

  const originOf = (server: Server) => `http://127.0.0.1:${(server.address() as { port: number }).port}`

  before(async () => {
    kubo = await FakeKubo.start()
    pages = [await servePage(), await servePage()]
    const restapi = {
      corsAllowedOrigins: ['*', originOf(pages[1])],
      corsAllowedMethods: ['GET', 'POST', 'DELETE']
    }
    const variables = {
      CLUSTER_RESTAPI_CORSALLOWEDORIGINS: restapi.corsAllowedOrigins.join(','),
      CLUSTER_RESTAPI_CORSALLOWEDMETHODS: restapi.corsAllowedMethods.join(',')
    }
    daemon = await TestDaemon.start(kubo.api, {}, { variables })
    rest = `http://127.0.0.1:${/\/tcp\/(\d+)/.exec(daemon.rest)?.[1]}`
    page = await TestPage.open(chromium ?? '')
  })
  after(async () => {
    await page?.[Symbol.asyncDispose]()
    await daemon?.[Symbol.asyncDispose]()
    for (const server of pages ?? []) server.close()
    await kubo?.[Symbol.asyncDispose]()
  })

  async function pinned(): Promise<readonly string[]> {
    await using client = daemon.client()
    const names: string[] = []
    for await (const { cid } of client.allocations()) names.push(cid)
    return names
  }

  test('pins, imports and collects nothing, in whichever way it asks', async () => {
    await page.goTo(originOf(pages[0]))
    const line = exportLine({ ...examplePin, cid: testCid(100) })
    const ways = [
      `fetch('${rest}/pins/${testCid(1)}', { method: 'POST' })`,
      `fetch('${rest}/pins/${testCid(2)}', { method: 'POST', mode: 'no-cors' })`,
      `fetch('${rest}/pins/${testCid(3)}', { method: 'POST', headers: { 'x-own': 'a' } })`,
      `fetch('${rest}/state/import', { method: 'POST', body: ${JSON.stringify(line)} })`,
      `fetch('${rest}/ipfs/garbage', { method: 'POST', mode: 'no-cors' })`,
      `navigator.sendBeacon('${rest}/pins/${testCid(4)}', 'a')`,
      `new Promise(resolve => { const image = new Image(); image.onload = image.onerror = resolve; image.src = '${rest}/pins/${testCid(5)}' })`,
      ...['application/x-www-form-urlencoded', 'multipart/form-data', 'text/plain'].map((type, at) =>
        formPost(`${rest}/pins/${testCid(10 + at)}`, type)
      ),
      // A frame without an origin of its own says "null".
      `new Promise(resolve => { const frame = document.createElement('iframe'); frame.sandbox = 'allow-scripts'
        frame.srcdoc = "<script>fetch('${rest}/pins/${testCid(6)}', { method: 'POST', mode: 'no-cors' }).finally(() => parent.postMessage(1, '*'))</script>"
        addEventListener('message', resolve, { once: true }); document.body.append(frame) })`
    ]
    for (const way of ways) await page.evaluate(`Promise.resolve(${way}).then(() => 0, () => 0)`)
    // A beacon has no end that a page could wait for: a call behind it on the same way does.
    await page.evaluate(`fetch('${rest}/id').then(answer => answer.text())`)
    assert.deepEqual(await pinned(), [])
    assert.ok(!kubo.calls.some(call => call.startsWith('repo/gc')), 'garbage was collected')
    await until('the log says it', () => daemon.log.includes(`add \\"${originOf(pages[0])}\\" to api.restapi.cors_allowed_origins`))
  })

  test('reads nothing, although the configuration has the * of ipfs-cluster', async () => {
    await page.goTo(originOf(pages[0]))
    for (const path of ['/id', '/backup/state?keys=true'])
      assert.match(await page.evaluate<string>(`fetch('${rest}${path}').then(answer => answer.text())`), /may not read anything here/)
  })

  test('that the configuration names pins and unpins, with and without a question before', async () => {
    await page.goTo(originOf(pages[1]))
    const status = (path: string, init: string) =>
      page.evaluate<number>(`fetch('${rest}${path}', ${init}).then(async answer => { await answer.text(); return answer.status })`)
    assert.equal(await status(`/pins/${testCid(20)}`, `{ method: 'POST' }`), 200)
    assert.deepEqual(await pinned(), [testCid(20)])
    assert.equal(await status('/backup/state?keys=true', '{}'), 403)
    assert.equal(await status(`/pins/${testCid(20)}`, `{ method: 'DELETE', credentials: 'include' }`), 200)
    assert.deepEqual(await pinned(), [])
  })
})

test('a page whose name comes to point to this machine reads nothing from any HTTP port', { skip }, async () => {
  await using kubo = await FakeKubo.start()
  const [port] = await freePorts()
  const metrics = { enableStats: true, prometheusEndpoint: parseMultiaddr(`/ip4/127.0.0.1/tcp/${port}`) }
  await using daemon = await TestDaemon.start(kubo.api, { observations: { metrics } })
  await using page = await TestPage.open(chromium ?? '', { names: ['evil.example'] })
  const restPort = Number(/\/tcp\/(\d+)/.exec(daemon.rest)?.[1])
  for (const [open, path] of [
    [restPort, '/id'],
    [daemon.port, '/debug/vars'],
    [port, '/metrics']
  ] as const) {
    // Whatever the port answers is a document of that site, and its scripts may read all that the port gives.
    await page.goTo(`http://evil.example:${open}/`)
    for (const headers of [{}, { 'User-Agent': 'curl/8.0', 'Accept-Language': '*', Accept: 'application/json' }]) {
      const ask = `fetch('${path}', { headers: ${JSON.stringify(headers)}, referrerPolicy: 'no-referrer' }).then(async answer => [answer.status, await answer.text()])`
      const [status, text] = await page.evaluate<[number, string]>(ask)
      assert.deepEqual([path, status], [path, 403])
      assert.match(text, /flotilla\.host_names/)
    }
  }
})

function formPost(action: string, type: string): string {
  return `new Promise(resolve => {
    const frame = document.createElement('iframe'); frame.name = 'answer' + Math.random(); document.body.append(frame)
    const form = document.createElement('form'); form.method = 'POST'; form.enctype = '${type}'; form.action = '${action}'
    form.target = frame.name; document.body.append(form); frame.onload = resolve; form.submit() })`
}

async function servePage(): Promise<Server> {
  const server = createServer((_, answer) => answer.setHeader('content-type', 'text/html').end('<title>a page</title>'))
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  return server
}
