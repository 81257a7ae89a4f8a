/** Names, metadata and errors are untrusted: on the dashboard they stay text, and leave the rest where it is. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip } from '../../support/dashboard.ts'
import { changePeers } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { startCluster, type TestCluster } from '../../support/test-cluster.ts'

// Covers: proxy/dashboard, src/status

const markup = '<img src=x onerror="window.taken=1"><b class=foreign>bold</b> & "quotes"'
const texts = {
  markup,
  'control characters': 'one\u0000two\u001b[31mthree\u0007\nfour',
  'right to left': '\u202egpj.exe\u202c خريطة الميناء.pdf',
  'ten thousand letters': 'w'.repeat(10_000)
}

if (skip) test('untrusted text on the dashboard', { skip }, () => {})

describe('untrusted text on the dashboard', { skip }, () => {
  const opened = new AsyncDisposableStack()
  let cluster: TestCluster
  let dashboard: Dashboard

  before(async () => {
    cluster = opened.use(await startCluster({ peers: 3 }))
    const names = [markup, texts['right to left'], texts['ten thousand letters']]
    changePeers(
      cluster,
      names.map(name => ({ name }))
    )
    cluster.events = async function* () {
      for (const text of Object.values(texts)) yield { peer: peerIds[0], peerName: text, timestamp: Date.now(), kind: 'decision', text }
    }
    for (const [at, name] of Object.values(texts).entries()) {
      const cid = testCid(at)
      cluster.fail(cid, name)
      await cluster.pin(cid, { name, metadata: { [name.slice(0, 500)]: name } })
      await cluster.pin(testCid(`removed ${at}`), { name, author: { name, address: '' } })
      await cluster.unpin(testCid(`removed ${at}`), { author: { name, address: name } })
    }
    await cluster.settled()
    dashboard = opened.use(await Dashboard.open(cluster))
  })
  after(() => opened.disposeAsync())

  /** Each route, with a selector that matches once its data have arrived. */
  const routes = {
    '': 'main:has([data-key="pins-failed"]) ul.events li',
    pins: `[role="grid"] a[href="#/pins/${testCid(0)}"]`,
    ...Object.fromEntries(Object.keys(texts).map((_, at) => [`pins/${testCid(at)}`, `dl.details :text("${testCid(at)}")`])),
    trash: `a[title="${testCid('removed 0')}"]`,
    peers: 'button:text("Invite a peer")',
    events: 'ul.events li',
    connect: ':text("Use the cluster from anywhere.")'
  }
  for (const [route, loaded] of Object.entries(routes)) {
    test(`at #/${route.slice(0, 20)}`, async () => {
      const { page, errors } = dashboard
      await dashboard.goTo(route)
      await page.locator('main h1').first().waitFor()
      await page.locator(loaded).first().waitFor()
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
