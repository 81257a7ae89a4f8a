/** Names, metadata and errors are untrusted: on the dashboard they stay text, and leave the rest where it is. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip } from '../../support/dashboard.ts'
import { MemoryCluster, memoryPeers } from '../../support/memory-cluster.ts'

const markup = '<img src=x onerror="window.taken=1"><b class=foreign>bold</b> & "quotes"'
const texts = {
  markup,
  'control characters': 'one\u0000two\u001b[31mthree\u0007\nfour',
  'right to left': '\u202egpj.exe\u202c خريطة الميناء.pdf',
  'ten thousand letters': 'w'.repeat(10_000)
}

if (skip) test('untrusted text on the dashboard', { skip }, () => {})

describe('untrusted text on the dashboard', { skip }, () => {
  const cluster = new MemoryCluster()
  let dashboard: Dashboard

  before(async () => {
    const known = cluster.overview.bind(cluster)
    const names = [markup, texts['right to left'], texts['ten thousand letters']]
    cluster.overview = async options => {
      const overview = await known(options)
      return { ...overview, peers: overview.peers.map((peer, at) => ({ ...peer, name: names[at] ?? '' })), problems: cluster.problems }
    }
    cluster.events = async function* () {
      for (const text of Object.values(texts)) yield { peer: memoryPeers[0], peerName: text, timestamp: Date.now(), kind: 'decision', text }
    }
    for (const [at, name] of Object.values(texts).entries()) {
      const cid = testCid(at)
      await cluster.pin(cid, { name, metadata: { [name.slice(0, 500)]: name } })
      cluster.failures.set(cid, name)
      await cluster.pin(testCid(`removed ${at}`), { name, author: { name, address: '' } })
      await cluster.unpin(testCid(`removed ${at}`), { author: { name, address: name } })
    }
    dashboard = await Dashboard.open(cluster)
  })
  after(() => dashboard?.[Symbol.asyncDispose]())

  const routes = ['', 'pins', ...Object.keys(texts).map((_, at) => `pins/${testCid(at)}`), 'trash', 'peers', 'events', 'connect']
  for (const route of routes) {
    test(`at #/${route.slice(0, 20)}`, async () => {
      const { page, errors } = dashboard
      await dashboard.goTo(route)
      await page.locator('main h1').first().waitFor()
      await page.waitForTimeout(300)
      const seen = await page.evaluate<{ foreign: number; taken: unknown; wide: number }>(`({
        foreign: document.querySelectorAll('img, .foreign, main script, main style').length,
        taken: window.taken,
        wide: document.documentElement.scrollWidth - innerWidth
      })`)
      assert.deepEqual(seen, { foreign: 0, taken: undefined, wide: 0 })
      assert.deepEqual(errors, [])
      if (route.startsWith('pins/')) return
      const text = (await page.locator('main').textContent()) ?? ''
      assert.ok(text.includes('<b class=foreign>bold</b> & "quotes"'.slice(0, 8)) || route === 'connect', 'the markup is shown as it is')
      assert.doesNotMatch(text, /[\p{Cc}\u202e]/u)
    })
  }

  test('a name with a hidden order can still be copied and changed as it is', async () => {
    await dashboard.goTo(`pins/${testCid(2)}`)
    await dashboard.press('Change…')
    assert.equal(await dashboard.page.getByLabel('Name').inputValue(), texts['right to left'])
  })
})
