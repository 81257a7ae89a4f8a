/** A page with the client of the package, in front of three peers with real Kubos. */
import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { bundled } from '../support/bundle.ts'
import { findChromium, TestPage } from '../support/chromium.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: src/client, src/browser.ts, cli/bundle-client.js

const chromium = findChromium()
const skip = chromium === undefined ? 'no Chromium is installed' : false
// A suite that is skipped counts as none.
if (skip) test('the client in a page', { skip }, () => {})

describe('the client in a page', { skip }, () => {
  let world: KuboWorld
  let page: TestPage
  let site: Server

  before(async () => {
    const variables = { CLUSTER_RESTAPI_CORSALLOWEDORIGINS: 'http://127.0.0.1:*', CLUSTER_RESTAPI_CORSALLOWEDMETHODS: 'GET,POST,DELETE' }
    world = await KuboWorld.open({ peers: 3, variables })
    const { text } = await bundled()
    site = createServer(({ url }, response) => {
      response.setHeader('content-type', url === '/client.js' ? 'text/javascript' : 'text/html')
      response.end(url === '/client.js' ? text : '<title>a page</title>')
    })
    await new Promise<void>(resolve => site.listen(0, '127.0.0.1', resolve))
    page = await TestPage.open(chromium ?? '')
    await page.goTo(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`)
    const addresses = [0, 1, 2].map(number => world.peer(number).rest)
    await page.evaluate(`import('/client.js').then(({ FlotillaClient }) => {
      window.client = new FlotillaClient({ address: ${JSON.stringify(addresses)} })
      window.fileOf = (name, megabytes) => new File(Array.from({ length: megabytes }, (_, at) => new Uint8Array(1e6).fill(at + name.length)), name)
    })`)
  })
  after(async () => {
    await page?.[Symbol.asyncDispose]()
    site?.close()
    await world?.[Symbol.asyncDispose]()
  })

  test('it uploads 200 MB and reports progress', { timeout: 120_000 }, async () => {
    const { added, steps } = await page.evaluate<{
      added: readonly { readonly name: string; readonly cid: string }[]
      steps: readonly { readonly sentBytes: number; readonly totalBytes: number }[]
    }>(`(async () => {
      const steps = []
      const added = await client.upload([fileOf('large', 200)], { name: 'from a page', replicationMin: 1, replicationMax: 1, onProgress: step => steps.push(step) })
      return { added: added.map(({ name, cid }) => ({ name, cid })), steps }
    })()`)
    assert.equal(added.at(-1)?.name, 'large')
    assert.ok(steps.length > 5, `${steps.length} steps`)
    assert.ok(steps.every(({ sentBytes }, at) => at === 0 || sentBytes >= (steps[at - 1]?.sentBytes ?? 0)))
    const last = steps.at(-1)
    assert.ok(last && last.sentBytes === last.totalBytes && last.totalBytes > 200e6)
    assert.equal(await page.evaluate(`client.allocation('${added.at(-1)?.cid}').then(({ name }) => name)`), 'from a page')
  })

  test('files of a folder keep their paths', async () => {
    const names = await page.evaluate(`client.upload([
      { path: 'site/index.html', content: new Blob(['first']) },
      { path: 'site/pictures/a b%.png', content: new Blob(['second']) }
    ]).then(added => added.map(({ name }) => name))`)
    assert.deepEqual(names, ['site/index.html', 'site/pictures/a b%.png', 'site/pictures', 'site'])
  })

  test('an upload that is cancelled pins nothing', { timeout: 60_000 }, async () => {
    const reason = await page.evaluate(`(async () => {
      const stop = new AbortController()
      const onProgress = () => stop.abort(new Error('no longer wanted'))
      return client.upload([fileOf('cancelled', 100)], { name: 'cancelled', onProgress, signal: stop.signal }).then(() => 'done', ({ message }) => message)
    })()`)
    assert.equal(reason, 'no longer wanted')
    const pinned = await page.evaluate(`(async () => {
      const names = []
      for await (const { name } of client.allocations()) names.push(name)
      return names
    })()`)
    assert.ok(Array.isArray(pinned) && pinned.includes('from a page') && !pinned.includes('cancelled'))
  })

  test('it goes on when its peer is killed', { timeout: 60_000 }, async () => {
    await world.kill(0)
    await until('another peer pins', () =>
      page.evaluate<boolean>(
        `client.pin('bafkqablimvwgy3y', { name: 'afterwards' }).then(({ name }) => name === 'afterwards', () => false)`
      )
    )
  })
})
