/** The Sites page, in a real browser. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { refused } from '../../../src/errors.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip, skipAxe } from '../../support/dashboard.ts'
import { ScriptedKubo } from '../../support/ipfs-proxy.ts'
import { startCluster, type TestCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/dashboard, src/status

if (skip) test('names on the dashboard', { skip }, () => {})

describe('names on the dashboard', { skip }, () => {
  const message = '<img src=x onerror=alert(1)> first'
  const checkAccessibility = async () => assert.deepEqual(skipAxe ? [] : await dashboard.violations(), [])
  const submit = (name: string) => dashboard.page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
  const current = async () => (await cluster.name('books'))?.current
  const opened = new AsyncDisposableStack()
  let cluster: TestCluster
  let dashboard: Dashboard

  before(async () => {
    cluster = opened.use(await startCluster())
    cluster.offer({ gateway: [parseMultiaddr('/ip4/127.0.0.1/tcp/9098')] })
    const kubo = await ScriptedKubo.start({
      async add(request, response) {
        const root = testCid((await text(request)).includes('three') ? 'third' : 'first')
        response.writeHead(200, { 'content-type': 'application/json' }).end(`${JSON.stringify({ Name: '', Hash: root, Size: '12' })}\n`)
      },
      version: (_request, response) => void response.end('{"Version":"0.43.1"}')
    })
    dashboard = opened.use(
      await Dashboard.open(cluster, { kubo: { node: opened.use(kubo).api, authorization: null, pinTimeoutMs: 120_000 } })
    )
    await dashboard.goTo('names')
  })
  after(() => opened.disposeAsync())

  test('a drop deploys, and a bad label or a secret file changes nothing', async () => {
    await dashboard.see('No sites yet.')
    await dashboard.drop('.env', 'SECRET=1')
    await dashboard.see('The folder has no files to deploy.')
    await dashboard.drop('index.html', 'one')
    await dashboard.page.getByLabel('Name', { exact: true }).fill('my books')
    await submit('Deploy')
    await dashboard.see(/is no label for a name/)
    await checkAccessibility()
    await dashboard.page.getByLabel('Name', { exact: true }).fill('books')
    await dashboard.page.getByLabel('Message').fill(message)
    await submit('Deploy')
    await dashboard.see('Version 1 is the current one.')
    await dashboard.see(message)
    const href = await dashboard.page.getByRole('link', { name: 'Open books' }).getAttribute('href')
    assert.equal(href, `http://${(await cluster.name('books'))?.id}.ipns.localhost:9098/`)
  })

  test('a rollback can be undone', async () => {
    for await (const _ of cluster.setName('books', testCid('second')));
    await dashboard.page.reload()
    await dashboard.press('Roll back… to version 1')
    await submit('Roll back')
    await dashboard.see('Version 1, current')
    assert.equal(await current(), 1)
    await checkAccessibility()
    await dashboard.press('Undo')
    await until('version 2 is current again', async () => (await current()) === 2)
  })

  test('a deploy shows its progress, and says that a failure has changed nothing', async ({ mock }) => {
    const hasFailed = Promise.withResolvers<void>()
    mock.method(cluster, 'setName', async function* () {
      yield { copies: { nodes: 1, bytes: 3, pinned: 1, wanted: 3, done: false }, name: null, isNewVersion: false, done: false }
      await hasFailed.promise
      throw refused('a holder is full')
    })
    await dashboard.drop('about.html', 'three')
    await dashboard.see(/The folder has no index.html/)
    await submit('Deploy')
    await dashboard.page.getByRole('progressbar', { name: 'Waiting for copies: 1 of 3' }).waitFor()
    await checkAccessibility()
    hasFailed.resolve()
    await dashboard.see('A holder is full. The name is unchanged.')
  })

  test('settings change only what was edited', async () => {
    await dashboard.press('Settings…')
    await cluster.changeName('books', { keep: 9, domains: ['other.example'] })
    await dashboard.page.getByLabel('Domains').fill('Books.example')
    await submit('Save')
    await dashboard.see('https://books.example/')
    const name = await cluster.name('books')
    assert.deepEqual([name?.keep, name?.domains.toSorted()], [9, ['books.example', 'other.example']])
  })

  test('a tracked name takes no deploy, and can be removed', async () => {
    await dashboard.goTo('names')
    await dashboard.press('Track a name…')
    await dashboard.page.getByLabel('IPNS name').fill('docs.example')
    await dashboard.page.getByLabel('Label').fill('mirror')
    await submit('Track')
    await dashboard.see('It has no version yet')
    assert.equal((await cluster.name('mirror'))?.tracking?.source, '/ipns/docs.example')
    assert.equal(await dashboard.page.getByRole('button', { name: 'Deploy a folder…' }).count(), 0)
    await dashboard.press('Remove…')
    await submit('Remove')
    await dashboard.see('1 site.')
    await checkAccessibility()
  })

  test('a customer sees and deploys only their own names, and is offered no domains', async () => {
    const token = (await cluster.addToken('ann', { prefix: 'ann/' })).token.reveal()
    await dashboard.page.evaluate(`sessionStorage.setItem('flotilla-login ' + location.origin, '${token}')`)
    await dashboard.page.reload()
    await dashboard.see('No sites yet.')
    assert.equal(await dashboard.page.getByRole('button', { name: 'Track a name…' }).count(), 0)
    await dashboard.drop('index.html', 'of ann')
    await dashboard.page.getByLabel('Name', { exact: true }).fill('books')
    await submit('Deploy')
    await dashboard.page.getByRole('heading', { name: 'ann/books' }).waitFor()
    await dashboard.press('Settings…')
    await dashboard.see('An administrator can bind a domain')
    assert.equal(await current(), 2)
  })

  test('a customer gets the public addresses, the DNS records and examples with a login', async () => {
    cluster.offer({ public: [parseMultiaddr('/dns/gateway.example/tcp/443/https')], proxy: [parseMultiaddr('/ip4/127.0.0.1/tcp/9095')] })
    const { id } = await cluster.changeName('ann/books', { domains: ['ann.example'] })
    const hrefOf = (name: string) => dashboard.page.getByRole('link', { name, exact: true }).getAttribute('href')
    await dashboard.page.reload()
    await dashboard.see(`https://gateway.example/ipns/${id}/`)
    await dashboard.page.getByRole('row', { name: 'ann.example. CNAME gateway.example.' }).waitFor()
    assert.equal(await hrefOf('Open ann/books'), 'https://ann.example/')
    await checkAccessibility()
    await dashboard.goTo('pins')
    await dashboard.see(/^v1$/)
    await dashboard.goTo(`pins/${testCid('first')}`)
    await dashboard.see('It is version 1 of ann/books, the current one.')
    assert.equal(await hrefOf('Open'), `https://gateway.example/ipfs/${testCid('first')}`)
    assert.equal(await dashboard.page.getByRole('button', { name: /^(Unpin|Change…)$/ }).count(), 0)
    await dashboard.goTo('connect')
    for (const text of ['https://gateway.example/ipfs/CID', '--api-auth bearer:TOKEN', 'flotilla deploy']) await dashboard.see(text)
  })

  test('a removed site is restored from the list, with its domain', async () => {
    await dashboard.goTo('names?name=ann/books')
    await dashboard.press('Remove…')
    await submit('Remove')
    await dashboard.press('Restore ann/books')
    await dashboard.see('https://ann.example/')
  })

  test("a customer's overview counts their own site that was taken down, and no other", async () => {
    await cluster.rollBackName('books', { to: 1 })
    await cluster.deny(testCid('first'), { reason: 'a complaint' })
    await until('the pin is taken down', async () => !(await cluster.pinset()).has(testCid('first')))
    await dashboard.goTo('')
    await dashboard.page.reload()
    await dashboard.see('1 of your sites is offline.')
    await dashboard.see('Version 1, taken down')
  })

  test('its scripts had no error', () => assert.deepEqual(dashboard.errors, []))
})
