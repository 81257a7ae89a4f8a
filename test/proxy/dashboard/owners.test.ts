/** Owners, the trash and customers on the dashboard, in a real browser. */
import assert from 'node:assert/strict'
import { after, before, beforeEach, describe, test } from 'node:test'
import { type PinRequest, requestsOf, withRequests } from '../../../src/pin-requests.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip, skipAxe } from '../../support/dashboard.ts'
import { notFound } from '../../support/kubo-model/model-kubo.ts'
import { streamOf } from '../../support/stream.ts'
import { startCluster, type TestCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/dashboard, src/status

if (skip) test('owners on the dashboard', { skip }, () => {})

describe('owners on the dashboard', { skip }, () => {
  const opened = new AsyncDisposableStack()
  const shared = testCid('shared')
  const secrets = new Map<string, string>()
  let cluster: TestCluster
  let dashboard: Dashboard

  const scopeOf = (name: string) => ({ name, prefix: `${name}/`, pinsMax: null, bytesMax: null })
  const pinAs = (owner: string, cid: Cid, name: string) =>
    cluster.pin(cid, { name, scope: scopeOf(owner), replicationMin: 1, replicationMax: 1, metadata: { kind: `${name} file` } })
  const namesOf = async (cid: Cid) => {
    const pin = (await cluster.pinset()).get(cid)
    return pin === undefined ? [] : requestsOf(pin).map(({ name }) => name)
  }
  const hasNames = (cid: Cid, ...names: readonly string[]) =>
    until(`it has ${names}`, async () => (await namesOf(cid)).toSorted().join() === names.join())
  const trashed = () => Array.fromAsync(cluster.trash(), ({ name }) => name)
  const mainText = () => dashboard.page.locator('main').innerText()
  const inDialog = (name: string) => dashboard.page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
  const fieldOf = (label: string) => dashboard.page.getByRole('dialog').getByLabel(label)
  /** Loads the page anew, so that nothing of the last test is left. */
  const open = async (route: string, login?: string) => {
    await dashboard.page.evaluate(
      `sessionStorage.clear(); ${login ? `sessionStorage.setItem('flotilla-login ' + location.origin, '${login}');` : ''} history.replaceState(null, '', '#/${route}')`
    )
    await dashboard.page.reload()
  }
  /** Makes every Kubo fail with `message` when it is asked whether it has `cid`. */
  const failReads = (cid: Cid, message: string) => {
    for (const { faults } of cluster.kubos)
      for (const command of ['block/stat', 'dag/stat']) faults.set(`${command} ${cid}`, { type: 'error', message })
  }
  /** Removes `count` pins of ann, as `author`. */
  const fillTrash = async (author: string, count: number) => {
    for (let at = 0; at < count; at++) {
      await pinAs('ann', testCid(`${author} ${at}`), `${author}-${at}`)
      await cluster.unpin(testCid(`${author} ${at}`), { isAll: true, author: { name: author, address: '192.0.2.7', port: 'proxy' } })
    }
  }

  before(async () => {
    // These tests remove many requests, which would otherwise raise a problem that outlasts them.
    cluster = opened.use(await startCluster({ peers: 3, settings: { massRemovalThreshold: -1 } }))
    for (const name of ['ann', 'bob']) {
      const { token } = await cluster.addToken(name, { prefix: `${name}/`, pinsMax: 500, bytesMax: 1_234_567_890, copiesMax: 2 })
      secrets.set(name, token.reveal())
    }
    dashboard = opened.use(await Dashboard.open(cluster))
    dashboard.page.setDefaultTimeout(15_000)
    await dashboard.goTo('')
  })
  beforeEach(async () => {
    for (const { faults } of cluster.kubos) faults.clear()
    for (const cid of (await cluster.pinset()).keys()) await cluster.unpin(cid, { isAll: true })
    await Array.fromAsync(cluster.emptyTrash({ isAll: true }))
    await pinAs('ann', shared, 'contract')
    await pinAs('bob', shared, 'logo')
    await cluster.settled()
  })
  after(() => opened.disposeAsync())

  test('a pin lists its requests, and Undo restores exactly what Unpin has removed', async () => {
    await pinAs('eve', shared, 'left earlier')
    await cluster.unpin(shared, { scope: scopeOf('eve') })
    const before = await cluster.requests(shared)
    await open(`pins/${shared}`)
    await dashboard.see(/Unpin for all removes the requests of (ann and bob|bob and ann)/)
    assert.match(await mainText(), /ann\/contract\s+kind: contract file\s+ann\s+1\s+never/)
    assert.doesNotMatch(await mainText(), /pinsvc/)
    failReads(shared, notFound(shared))
    await dashboard.page.getByRole('button', { name: 'Unpin for all' }).click()
    await dashboard.press('Undo')
    await dashboard.see('All 2 requests restored. The content is gone')
    assert.deepEqual(new Set(await cluster.requests(shared)), new Set(before))
    assert.deepEqual(await trashed(), ['eve/left earlier'])
  })

  test('an owner that the page has not shown is not removed', async () => {
    await open(`pins/${shared}`)
    await dashboard.see('Unpin for all removes the requests of')
    await pinAs('eve', shared, 'late')
    await dashboard.press('Unpin for all')
    await dashboard.see('Unpinning it would also affect eve')
    assert.equal((await namesOf(shared)).length, 3)
  })

  test('one request is changed or removed, and stays with its owner', async () => {
    const { page } = dashboard
    await cluster.pin(shared, { name: 'ours', expireInMs: 86_400_000 })
    await open(`pins/${shared}`)
    await dashboard.press('Change… the request ours')
    await fieldOf('Name').fill('bob/ours')
    await inDialog('Save')
    await dashboard.see('belong to bob')
    await fieldOf('Name').fill('')
    await fieldOf('Expires').selectOption('never')
    await inDialog('Save')
    await hasNames(shared, '', 'ann/contract', 'bob/logo')
    assert.equal((await cluster.allocation(shared)).expireAt, null)
    await dashboard.press('Change… the request ann/contract')
    await fieldOf('Name').fill('deal')
    await inDialog('Save')
    await dashboard.see('would take the request from ann')
    await fieldOf('Copies').selectOption('2')
    await fieldOf('Name').fill('ann/deal')
    await page.keyboard.press('Enter')
    await hasNames(shared, '', 'ann/deal', 'bob/logo')
    const edited = (await cluster.requests(shared)).find(({ owner }) => owner === 'ann')
    assert.deepEqual([edited?.replicationMax, edited?.metadata], [2, { kind: 'contract file' }])
    await dashboard.press('Remove the request bob/logo')
    await hasNames(shared, '', 'ann/deal')
    await dashboard.press('Undo')
    await hasNames(shared, '', 'ann/deal', 'bob/logo')
  })

  test('a pin of a thousand owners shows a few, and finds any', async () => {
    const pin = await cluster.allocation(shared)
    const [first] = requestsOf(pin) as [PinRequest]
    const requests = Array.from({ length: 1_000 }, (_, at) => ({
      ...first,
      key: `k${at}`,
      user: `c${at}`,
      name: `c${at}/x`,
      created: at + 1
    }))
    await cluster.unpin(shared, { isAll: true })
    await Array.fromAsync(cluster.emptyTrash({ isAll: true }))
    await Array.fromAsync(cluster.importPins(streamOf([withRequests(pin, requests)])))
    await open(`pins/${shared}`)
    await dashboard.see('Unpin for all removes the requests of c0, c1, c2 and 997 others')
    assert.equal(await dashboard.page.locator('tbody tr').count(), 20)
    await dashboard.page.getByLabel('Find a request').pressSequentially('c987')
    await dashboard.press('Remove the request c987/x')
    await dashboard.see('999 requests of 999 owners')
    assert.deepEqual(await trashed(), ['c987/x'])
  })

  test('no Undo is offered if the trash has not taken the requests', async t => {
    t.mock.method(cluster, 'trash', () => streamOf([]))
    await open(`pins/${shared}`)
    await dashboard.press('Unpin for all')
    await dashboard.see('so there is no Undo')
    assert.deepEqual(await dashboard.page.locator('#toasts button').allTextContents(), ['Close'])
  })

  test('in the table Delete leaves the requests of customers, and with an owner it changes only that owner', async () => {
    const { page } = dashboard
    await open('pins')
    await page.getByRole('row', { name: /ann, bob|bob, ann/ }).waitFor()
    await page.getByRole('grid').press('Delete')
    await dashboard.see(/nothing was removed/i)
    await page.getByLabel(/^Select (ann|bob)\//).check()
    await dashboard.see(/Unpin for all removes the requests of (ann and bob|bob and ann)/)
    await dashboard.press('Copies…')
    await inDialog('2 copies')
    await dashboard.see('1 pin has several requests, and stayed as before')
    await page.getByLabel('Owner', { exact: true }).fill('ann')
    await page.keyboard.press('Enter')
    await dashboard.see('1 pin of ann found')
    await page.getByLabel('Select ann/contract').check()
    await dashboard.press('Copies…')
    await inDialog('2 copies')
    await page.getByRole('toolbar').waitFor({ state: 'hidden' })
    const copies = (await cluster.requests(shared)).map(({ owner, replicationMax }) => `${owner} ${replicationMax}`)
    assert.deepEqual(copies.toSorted(), ['ann 2', 'bob 1'])
    await page.getByLabel('Select ann/contract').check()
    await dashboard.see('Unpin removes only the requests of ann')
    await dashboard.press('Unpin')
    await hasNames(shared, 'bob/logo')
    await dashboard.press('Undo')
    await hasNames(shared, 'ann/contract', 'bob/logo')
    await page.getByRole('link', { name: 'ann/contract' }).waitFor()
  })

  test('the trash is paged and filtered, and a restore says whose content is gone or unknown', async () => {
    const { page } = dashboard
    await fillTrash('cron', 2)
    await fillTrash('ci', 55)
    failReads(testCid('ci 1'), notFound(testCid('ci 1')))
    failReads(testCid('ci 2'), 'input/output error')
    await open('trash')
    assert.match(await page.getByRole('row', { name: 'ann/ci-54' }).innerText(), /ann\s.*\sci\s+IPFS proxy, 192.0.2.7\s+not held/s)
    await dashboard.press('Older')
    await page.getByLabel('Select ann/cron-0').check()
    await dashboard.press('Restore 1 selected')
    await dashboard.see('1 request restored.')
    await page.getByLabel('Removed by').fill('ci')
    await page.keyboard.press('Enter')
    await dashboard.press('Restore all that match…')
    await dashboard.see('55 requests of ann.')
    await inDialog('Restore')
    await dashboard.see('55 requests restored.')
    const report = await page.getByRole('region', { name: 'Result' }).innerText()
    assert.match(report, /content of 1 is gone.*content of 1 is still there is not known.*content of 53 is still there.*ann\/ci-1 of ann/s)
    assert.deepEqual(await trashed(), ['ann/cron-1'])
  })

  test('a filter of the trash keeps the focus while the page is drawn again', async () => {
    const { page } = dashboard
    await fillTrash('ci', 1)
    await open('trash')
    await dashboard.see('ann/ci-0')
    await page.getByLabel('Removed by').fill('c')
    // Unlike a real click, this event leaves the focus where it is.
    await page.getByLabel('Select ann/ci-0').dispatchEvent('click')
    await dashboard.see('Restore 1 selected')
    await page.keyboard.type('i')
    assert.equal(await page.getByLabel('Removed by').inputValue(), 'ci')
  })

  test('Empty asks first, and spares what was removed after the page was read', async () => {
    await fillTrash('ci', 2)
    await open('trash?by=ci&since=yesterday')
    await dashboard.see('The address has a wrong time')
    assert.equal(await dashboard.page.getByRole('button', { name: /Empty|Restore/ }).count(), 0)
    await dashboard.goTo('trash')
    await dashboard.press('Empty…')
    await dashboard.see('2 requests of ann.')
    await cluster.unpin(shared, { scope: scopeOf('bob') })
    await inDialog('Delete for good')
    await dashboard.see('2 requests deleted for good.')
    assert.deepEqual(await trashed(), ['bob/logo'])
  })

  test('an emptied cluster says who emptied it, and leads to the trash', async () => {
    await cluster.unpin(shared, { isAll: true, author: { name: 'ci', address: '' } })
    await open('')
    await dashboard.see('The last one was removed by ci')
    assert.doesNotMatch(await mainText(), /ready|yet/)
    await dashboard.page.getByRole('link', { name: 'Open the trash' }).click()
    await dashboard.see('bob/logo')
  })

  test('a customer sees their limits, their request and their trash, and nothing of the others', async () => {
    const { page } = dashboard
    await fillTrash('operator-name', 1)
    const texts: string[] = []
    await open('', secrets.get('bob'))
    for (const [route, text] of [
      ['', '1 of 500 pins'],
      ['pins', 'bob/logo'],
      ['trash', 'The trash is empty'],
      ['peers', 'peer-1'],
      [`pins/${shared}`, '1 request']
    ] as const) {
      await dashboard.goTo(route)
      await dashboard.see(text)
      texts.push(await mainText())
    }
    assert.match(texts[0] ?? '', /B of 1.2 GB.*at most 2 of each pin/s)
    assert.doesNotMatch(texts.join(), /\bann\b|operator-name|free|Owner/)
    await dashboard.press('Change…')
    assert.deepEqual(await fieldOf('Copies').locator('option').allTextContents(), ['1', '2'])
    await fieldOf('Name').fill('mark')
    await inDialog('Save')
    await page.getByRole('heading', { name: 'bob/mark' }).waitFor()
    await dashboard.press('Unpin')
    await hasNames(shared, 'ann/contract')
    await dashboard.press('Undo')
    await hasNames(shared, 'ann/contract', 'bob/mark')
    await page.getByRole('button', { name: 'Sign out' }).waitFor()
  })

  test('a customer is created with limits, changed, given a new secret, and removed with their pins', async () => {
    const { page } = dashboard
    const limits = async () => {
      const { pinsMax, bytesMax, copiesMax, expireAt } = await cluster.token('annex')
      return [pinsMax, bytesMax, copiesMax, expireAt !== null]
    }
    await open('access')
    await dashboard.see('also accepts requests without a token')
    await dashboard.press('New token')
    await page.getByLabel('Name', { exact: true }).fill('annex')
    await page.getByLabel('Only pins whose names').fill('ann/x/')
    await page.getByLabel('Pins, at most').fill('1')
    await page.getByLabel('Size, at most').fill('2.5')
    await fieldOf('Copies, at most').fill('2')
    await inDialog('Create')
    const first = await page
      .getByRole('dialog')
      .getByText(/^flotilla_/)
      .innerText()
    assert.match(await page.getByRole('dialog').locator('.alarm').innerText(), /\bann\b/)
    await inDialog('Done')
    assert.deepEqual(await limits(), [1, 2.5e9, 2, true])
    await cluster.pin(shared, { name: 'one', scope: { ...scopeOf('annex'), prefix: 'ann/x/' } })
    await dashboard.press('Change… annex')
    await fieldOf('Copies, at most').fill('')
    await fieldOf('Expires').selectOption('never')
    await inDialog('Save')
    await dashboard.see('1 at a limit')
    assert.deepEqual(await limits(), [1, 2.5e9, null, false])
    assert.equal(await page.getByRole('link', { name: '1 of 1 pin' }).getAttribute('href'), '#/pins?owner=annex')
    await dashboard.press('Rotate… annex')
    await inDialog('Rotate')
    const second = await page
      .getByRole('dialog')
      .getByText(/^flotilla_/)
      .innerText()
    const statusOf = async (token: string) =>
      (await fetch(`${dashboard.server.url}/caller`, { headers: { authorization: `Bearer ${token}` } })).status
    assert.deepEqual([await statusOf(first), await statusOf(second)], [401, 200])
    await inDialog('Done')
    await dashboard.press('Remove… annex')
    await page.getByLabel('The token and its pins').check()
    await inDialog('Remove')
    await page.getByRole('link', { name: 'Show them in the trash' }).click()
    await page.getByRole('row', { name: 'ann/x/one' }).waitFor()
    await hasNames(shared, 'ann/contract', 'bob/logo')
  })

  test('axe finds no accessibility violation in these pages and dialogs', { skip: skipAxe }, async () => {
    await fillTrash('ci', 1)
    const found: string[] = []
    await open('trash')
    for (const [route, text, dialog] of [
      ['trash', 'ann/ci-0', 'Empty…'],
      [`pins/${shared}`, '2 requests', 'Change… the request'],
      ['access', '1 of 500 pins', 'Change… ann']
    ] as const) {
      await dashboard.goTo(route)
      await dashboard.see(text)
      found.push(...(await dashboard.violations()))
      await dashboard.press(dialog)
      found.push(...(await dashboard.violations()))
    }
    assert.deepEqual(found, [])
  })

  test('its scripts had no error', () => assert.deepEqual(dashboard.errors, []))
})
