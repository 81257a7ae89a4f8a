/** The Takedown page, in a real browser. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { testCid } from '../../support/cids.ts'
import { Dags } from '../../support/dags.ts'
import { Dashboard, skip, skipAxe } from '../../support/dashboard.ts'
import { reportDenyStates } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { startCluster, type TestCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/dashboard, src/status

if (skip) test('takedown on the dashboard', { skip }, () => {})

describe('takedown on the dashboard', { skip }, () => {
  const opened = new AsyncDisposableStack()
  const [site, file] = [new Dags().node([]), testCid('file')]
  const reason = '<img src=x onerror=alert(1)> case 7'
  const denied = () => Array.fromAsync(cluster.denyRules(), ({ cid }) => cid)
  const checkAccessibility = async () => assert.deepEqual(skipAxe ? [] : await dashboard.violations(), [])
  let cluster: TestCluster
  let dashboard: Dashboard
  let customerToken = ''

  before(async () => {
    cluster = opened.use(await startCluster({ peers: 3 }))
    for (const { faults } of cluster.kubos) {
      faults.set(`refs ${site}`, { type: 'body', text: `{"Ref":"${file}","Err":""}\n` })
      faults.set(`resolve /ipfs/${site}/login.html`, { type: 'body', text: `{"Path":"/ipfs/${file}"}\n` })
      faults.set(`resolve /ipfs/${site}/gone.html`, { type: 'error', message: `no link named "gone.html" under ${site}` })
    }
    customerToken = (await cluster.addToken('ann', { prefix: 'ann/' })).token.reveal()
    await cluster.pin(site, { name: 'site', scope: { name: 'ann', prefix: 'ann/', pinsMax: null, bytesMax: null } })
    await cluster.settled()
    dashboard = opened.use(await Dashboard.open(cluster))
    dashboard.page.setDefaultTimeout(15_000)
    await dashboard.goTo('takedown')
  })
  after(() => opened.disposeAsync())

  test('the pins and their owners are shown first, and Back changes nothing', async () => {
    await dashboard.see('Nothing is denied.')
    await dashboard.press('Take down…')
    await dashboard.page.getByLabel('CIDs, paths').fill(`hxxps://ipfs[.]io/ipfs/${site}/login.html\n/ipfs/${site}/gone.html`)
    await dashboard.page.getByLabel('Reason').fill(reason)
    await dashboard.press('Find the pins')
    await dashboard.see('In 1 pin of ann:')
    await dashboard.see(/Left out: .*gone.html leads to no content/)
    await checkAccessibility()
    await dashboard.press('Back')
    assert.equal(await dashboard.page.getByLabel('Reason').inputValue(), reason)
    assert.deepEqual(await denied(), [])
  })

  test('a search that waits for the index can be stopped, and then says what is not known', async () => {
    cluster.previewDeny = async function* (_, { waitMs, signal }: { waitMs?: number | undefined } & Abortable = {}) {
      const item = { pins: [], found: 0, unindexed: 9, unsearched: [], done: false }
      while (waitMs === undefined) yield await sleep(50, item, { signal })
      yield { ...item, done: true }
    }
    await dashboard.press('Find the pins')
    await dashboard.press('Stop waiting')
    await dashboard.see('More pins may be affected, because 9 copies are not indexed yet')
    await dashboard.see('No pin found so far.')
  })

  test('the rule is listed with its reason as text, and follows the state of each peer', async () => {
    const states = reportDenyStates(cluster)
    states.set(peerIds[1], { state: 'kept', keptBy: [{ kind: 'mfs', name: '/drafts' }] })
    await dashboard.press('Take down 1 CID')
    await dashboard.see('1 CID denied, 1 still kept by a Kubo.')
    await dashboard.see('kept by MFS at /drafts')
    await dashboard.see(reason)
    assert.deepEqual([await denied(), await dashboard.page.getByRole('dialog').count()], [[file], 0])
    await checkAccessibility()
    states.clear()
    await dashboard.see('removed on all 3 peers')
    await until('the pin is taken down', async () => !(await cluster.pinset()).has(site))
  })

  test('a rule can be removed', async () => {
    await dashboard.press(/^Allow again… /)
    await dashboard.page.getByRole('dialog').getByRole('button', { name: 'Allow again' }).click()
    await dashboard.see('Nothing is denied.')
    assert.deepEqual(await denied(), [])
  })

  test('a customer has no such page, and sees in the trash that the pin was taken down', async () => {
    await dashboard.page.evaluate(`sessionStorage.setItem('flotilla-login ' + location.origin, '${customerToken}')`)
    await dashboard.goTo('trash')
    await dashboard.page.reload()
    await dashboard.see('Your removed')
    await dashboard.see('taken down')
    assert.equal(await dashboard.page.getByRole('link', { name: 'Takedown' }).count(), 0)
  })

  test('its scripts had no error', () => assert.deepEqual(dashboard.errors, []))
})
