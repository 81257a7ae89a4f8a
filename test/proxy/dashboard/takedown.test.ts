/** The Takedown page, in a real browser. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip, skipAxe } from '../../support/dashboard.ts'
import { MemoryCluster, memoryPeers } from '../../support/memory-cluster.ts'

if (skip) test('takedown on the dashboard', { skip }, () => {})

describe('takedown on the dashboard', { skip }, () => {
  const cluster = new MemoryCluster()
  const [site, file] = [testCid('site'), testCid('file')]
  const reason = '<img src=x onerror=alert(1)> case 7'
  const denied = () => cluster.denied.list().map(({ cid }) => cid)
  const checkAccessibility = async () => assert.deepEqual(skipAxe ? [] : await dashboard.violations(), [])
  let dashboard: Dashboard
  let customerToken = ''

  before(async () => {
    customerToken = (await cluster.addToken('ann', { prefix: 'ann/' })).token.reveal()
    await cluster.pin(site, { name: 'site', scope: { name: 'ann', prefix: 'ann/', pinsMax: null, bytesMax: null } })
    cluster.denied.contents.set(file, [site])
    cluster.paths.set(`/ipfs/${site}/login.html`, file)
    dashboard = await Dashboard.open(cluster)
    dashboard.page.setDefaultTimeout(15_000)
    await dashboard.goTo('takedown')
  })
  after(() => dashboard?.[Symbol.asyncDispose]())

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
    assert.deepEqual(denied(), [])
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
    cluster.denied.states.set(memoryPeers[1], { state: 'kept', keptBy: [{ kind: 'mfs', name: '/drafts' }] })
    await dashboard.press('Take down 1 CID')
    await dashboard.see('1 CID denied, 1 still kept by a Kubo.')
    await dashboard.see('kept by MFS at /drafts')
    await dashboard.see(reason)
    assert.deepEqual([denied(), await dashboard.page.getByRole('dialog').count()], [[file], 0])
    await checkAccessibility()
    cluster.denied.states.clear()
    await dashboard.see('removed on all 3 peers')
  })

  test('a rule can be removed', async () => {
    await dashboard.press(/^Allow again… /)
    await dashboard.page.getByRole('dialog').getByRole('button', { name: 'Allow again' }).click()
    await dashboard.see('Nothing is denied.')
    assert.deepEqual(denied(), [])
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
