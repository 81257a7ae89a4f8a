/** The dashboard on three real daemons and Kubos, at the width of a desktop and of a phone. The tests share the cluster and the browser. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, afterEach, before, describe, test } from 'node:test'
import type { Browser } from 'playwright-core'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { messageOf } from '../../../src/errors.ts'
import { dayMs } from '../../../src/status/format.ts'
import { socketAddressOf, urlOf } from '../../../src/text/address.ts'
import type { Pin, PinOptions } from '../../../src/types.ts'
import { findChromium, launchChromium } from '../../support/chromium.ts'
import { DashboardTab, skip, skipAxe, widths } from '../../support/dashboard.ts'
import { KuboWorld } from '../../support/kubo-world.ts'
import { inputCount } from '../../support/long-run.ts'
import { settled } from '../../support/settled.ts'
import { until } from '../../support/until.ts'
import { RandomActions } from './random-actions.ts'

// Covers: proxy/dashboard

type Width = keyof typeof widths

interface OpenOptions {
  readonly login?: string
  readonly peer?: number
  /** Waits until the page knows the other peers, and they have allowed it to call them. */
  readonly failsOver?: boolean
}

const bothWidths = Object.keys(widths) as readonly Width[] // the literal has no other keys
const peers = [0, 1, 2]
const reassurance = /all is well|all well|all reachable|safe|up to date|live from|may fail|nothing is lost|no problems|has its copies/i

if (skip) test('the dashboard on a real cluster', { skip }, () => {})

describe('the dashboard on a real cluster', { skip }, () => {
  const opened = new AsyncDisposableStack()
  /** What the running test has opened or broken. */
  let ofTest = new AsyncDisposableStack()
  let world: KuboWorld
  let browser: Browser

  const client = () => world.peer(0).client
  const urlOfPeer = (number: number) => urlOf(socketAddressOf(world.peer(number).rest))
  const allPins = () => Array.fromAsync(client().allocations({ consistency: 'linearizable' }))
  const pinNamed = async (name: string) => (await allPins()).find(pin => pin.name === name)
  const uniqueText = () => randomBytes(12).toString('hex')

  async function upload(name: string, content: string | Uint8Array<ArrayBuffer> = uniqueText(), options: PinOptions = {}): Promise<Pin> {
    await client().upload([{ path: 'file', content: new Blob([content]) }], { name, ...options, wait: 'all' })
    return (await pinNamed(name)) ?? assert.fail()
  }

  async function open(width: Width, route: string, { login, peer = 0, failsOver = false }: OpenOptions = {}): Promise<DashboardTab> {
    const tab = ofTest.use(await DashboardTab.inNewContext(browser, urlOfPeer(peer), { width, login }))
    ofTest.defer(() => assert.deepEqual(tab.errors, []))
    const allowed = failsOver ? [1, 2].map(number => tab.page.waitForResponse(`${urlOfPeer(number)}/health`)) : []
    await Promise.all([...allowed, tab.goTo(route)])
    await tab.page.getByRole('heading', { level: 1 }).waitFor()
    return tab
  }

  const openForFailover = (route: string) => Promise.all(bothWidths.map(width => open(width, route, { failsOver: true })))

  /** Keeps the uploads of a tab from reaching the peer, until the result is called. */
  async function holdUploads({ page }: DashboardTab): Promise<() => void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    await page.route(/\/add\?/, route => promise.then(() => route.continue()))
    return resolve
  }

  async function startAll(): Promise<void> {
    await Promise.all(peers.filter(number => !world.peer(number).process.isRunning).map(number => world.start(number)))
    await settled(world.daemons)
  }

  function atBothWidths(title: string, run: (width: Width) => Promise<void>): void {
    for (const width of bothWidths) test(`${title} (${width})`, () => run(width))
  }

  /** For tests that mostly wait for the page to poll. */
  function atBothWidthsAtOnce(title: string, run: (width: Width) => Promise<void>): void {
    test(`${title} (both widths)`, async () => void (await Promise.all(bothWidths.map(run))))
  }

  before(async () => {
    // On small disks, a few megabytes are worth a balance.
    const configure = (config: Record<string, unknown>) => void Object.assign(config.Datastore ?? {}, { StorageMax: '100MB' })
    world = opened.use(await KuboWorld.open({ peers: peers.length, hasGateways: true, configure }))
    browser = opened.use(await launchChromium(findChromium() ?? '', []))
  })
  afterEach(async () => {
    await using _ended = ofTest
    ofTest = new AsyncDisposableStack()
  })
  after(() => opened.disposeAsync())

  test('after random actions, with peers that die and return, the list agrees with the REST API', async () => {
    ofTest.defer(startAll)
    await new RandomActions(world, await openForFailover('pins')).run(inputCount({ gate: 19, long: 60 }))
  })

  atBothWidthsAtOnce('a healthy cluster raises no alarm, also if the browser loses a request of each kind', async width => {
    await upload(`healthy ${width}`)
    await until('nothing is wrong', async () => (await client().overview()).problems.length === 0)
    const tab = await open(width, '', { failsOver: true })
    await tab.see('All is well.')
    const { page } = tab
    await page.evaluate(`alarms = new Set(); new MutationObserver(() => {
      const found = /no peer answers|not answer|out of date|is missing|unreachable/i.exec(document.querySelector('.sidebar').textContent +
        document.querySelector('h1')?.textContent + document.querySelector('#toasts').textContent + document.querySelector('#notices')?.textContent)
      if (found) alarms.add(found[0])
    }).observe(document.body, { subtree: true, childList: true, characterData: true })`)
    const asked: string[] = []
    const countOf = (path: string) => asked.filter(one => one === path).length
    await page.route(`${tab.url}/**`, route => {
      const { pathname } = new URL(route.request().url())
      asked.push(pathname)
      return countOf(pathname) === 1 ? route.abort('connectionreset') : route.continue()
    })
    // An event makes the page read at once.
    await client().addToken(`event-${width}`, {})
    await until('the overview is read again', async () => countOf('/health/overview') > 1 || page.evaluate('alarms.size'))
    assert.deepEqual(await page.evaluate('[...alarms]'), [])
    for (const route of ['pins', 'peers', 'events']) await tab.goTo(route)
    await tab.see('What the peers decided')
    await tab.goTo('peers')
    await tab.see('3 peers, all reachable.')
    assert.deepEqual(await page.evaluate('[...alarms]'), [])
    assert.equal(await page.locator('.alarm, .badge').count(), 0)
  })

  atBothWidthsAtOnce('a page whose own data cannot be read is marked as old', async width => {
    const tab = await open(width, 'pins')
    await tab.page.getByRole('row').first().waitFor()
    await tab.page.route(/\/pins\/page/, route => route.fulfill({ status: 502, body: '' }))
    const mark = tab.page.getByText(/This page is out of date: it is from \d\d:\d\d/)
    await mark.waitFor()
    await tab.page.unrouteAll()
    await mark.waitFor({ state: 'detached' })
  })

  atBothWidths('a failure among many uploads comes first, with its whole reason, on every page', async width => {
    const prefix = `${width}/`
    const login = (await client().addToken(width, { prefix, bytesMax: 100_000 })).token.reveal()
    await using customer = new FlotillaClient({ address: world.peer(0).rest, token: login })
    const refusal = await customer.upload([{ path: 'large', content: new Blob(['x'.repeat(300_000)]) }]).then(() => '', messageOf)
    const tab = await open(width, 'pins', { login })
    const small = Array.from({ length: 8 }, (_, at) => [`small-${at}.txt`, uniqueText()] as const)
    await tab.dropAll([['large.bin', 'x', 20_000_000], ...small])
    await until('the others are pinned', async () => (await allPins()).filter(({ name }) => name.startsWith(prefix)).length === 8)
    const reason = tab.page.getByText(refusal.slice(-30))
    await reason.waitFor()
    const panel = tab.page.getByRole('region', { name: 'Uploads' })
    await panel.getByText('1 failed, 8 added').waitFor()
    await panel.getByText('Safe, 3 copies').first().waitFor()
    if (!skipAxe) assert.deepEqual(await tab.violations(), [])
    for (const route of ['pins', 'trash']) {
      await tab.goTo(route)
      assert.match(await panel.getByRole('listitem').first().innerText(), /^large\.bin\s+Failed/)
      const [box, list] = [await reason.boundingBox(), await panel.getByRole('list').boundingBox()]
      assert.ok(box && list && box.x + box.width <= widths[width].width && box.y + box.height <= list.y + list.height, 'nothing is cut off')
    }
  })

  atBothWidths('an upload goes on beside an opened pin, and nothing ends it without asking', async width => {
    const { cid } = await upload(`opened ${width}`)
    const login = (await client().addToken(`uploader-${width}`, {})).token.reveal()
    const tab = await open(width, 'pins', { login })
    const { page } = tab
    const release = await holdUploads(tab)
    await Promise.all([page.waitForRequest(/\/add\?/), tab.drop(`slow ${width}`, uniqueText())])
    await tab.goTo(`pins/${cid}`)
    await Promise.all([page.context().waitForEvent('page'), page.getByRole('link', { name: 'Open', exact: true }).click()])
    for (const button of ['Sign out', 'Stop…']) {
      await tab.press(button)
      await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click()
    }
    const [question] = await Promise.all([page.waitForEvent('dialog'), page.close({ runBeforeUnload: true })])
    assert.equal(question.type(), 'beforeunload')
    await question.dismiss()
    release()
    await tab.see('Added: Safe, 3 copies')
    assert.ok(await pinNamed(`slow ${width}`))
  })

  atBothWidths('a stopped upload ends as failed, and can be tried again', async width => {
    const tab = await open(width, 'pins')
    await holdUploads(tab)
    await Promise.all([tab.page.waitForRequest(/\/add\?/), tab.drop(`stopped ${width}`, uniqueText())])
    await tab.press('Stop…')
    await tab.press('Stop it')
    await tab.see('You stopped it.')
    await tab.page.unrouteAll({ behavior: 'ignoreErrors' })
    await tab.press('Try again')
    await tab.see('Added: Safe, 3 copies')
  })

  atBothWidths('files that are dropped on the dialog get its name, copies and expiry', async width => {
    // This page takes dropped files for a deploy.
    const tab = await open(width, width === 'phone' ? 'names' : '')
    const dropOnDialog = async (name: string, files: readonly string[]) => {
      await tab.press('Add files or a CID')
      const dialog = tab.page.getByRole('dialog')
      await dialog.getByLabel('Name', { exact: true }).fill(name)
      await dialog.getByLabel('Copies').selectOption('2')
      await dialog.getByLabel('Expires').selectOption({ label: 'in 1 week' })
      await tab.dropAll(files.map(file => [file, uniqueText()]))
    }
    await dropOnDialog(`typed ${width}`, ['dropped.txt'])
    const { replicationMax, expireAt, timestamp } = await until('it has the typed name', () => pinNamed(`typed ${width}`))
    assert.deepEqual([replicationMax, Math.round(((expireAt ?? 0) - timestamp) / dayMs)], [2, 7])
    await tab.see('Added: Safe, 2 copies')
    await dropOnDialog(width, ['1.txt', '2.txt'])
    await tab.see('3 added')
    assert.ok((await pinNamed(`${width}: 1.txt`)) && (await pinNamed(`${width}: 2.txt`)), 'several files can be told apart')
    assert.doesNotMatch(await tab.text(), /Pinned already/)
  })

  atBothWidths('a file that is unpinned and dropped again is listed', async width => {
    const [name, content] = [`again ${width}`, uniqueText()]
    await upload(name, content)
    const tab = await open(width, `pins?q=${name}`)
    const row = tab.page.getByRole('row', { name })
    await tab.page.getByLabel('Find by name or CID').fill('')
    await tab.page.getByRole('row').nth(1).waitFor()
    await row.getByRole('checkbox').check()
    await tab.press(/^Unpin$/)
    await row.waitFor({ state: 'detached' })
    await tab.see('is unpinned.')
    await tab.drop(name, content)
    await row.getByText('Safe, 3 copies').waitFor()
  })

  atBothWidths('the same bytes under a second name change nothing until the user says so', async width => {
    const content = uniqueText()
    const first = await upload(`first ${width}`, content, { replicationMin: 2, replicationMax: 2, expireInMs: dayMs })
    const optionsNow = async () => {
      const { name, replicationMax, expireAt } = (await allPins()).find(({ cid }) => cid === first.cid) ?? assert.fail()
      return [name, replicationMax, expireAt]
    }
    const tab = await open(width, 'pins')
    await tab.press('Add files or a CID')
    await tab.page.getByLabel('Or what is on IPFS already').fill(first.cid)
    const pinned = tab.page.waitForResponse(answer => answer.request().method() === 'POST')
    await tab.press(/^Add$/)
    await (await pinned).finished()
    const added = tab.page.waitForResponse(/\/add\?/)
    await tab.drop(`second ${width}`, content)
    await (await added).finished()
    assert.deepEqual(await optionsNow(), [first.name, 2, first.expireAt])
    const row = tab.page.getByRole('listitem').filter({ hasText: `second ${width}` })
    await row.getByText(`the same content as “first ${width}”`).waitFor()
    await row.getByRole('button', { name: 'Use the new name' }).click()
    await tab.page.getByRole('row', { name: `second ${width}` }).waitFor()
    assert.deepEqual(await optionsNow(), [`second ${width}`, 2, null])
  })

  atBothWidths('a new search ends the selection, and a broken address breaks nothing', async width => {
    const tab = await open(width, 'pins')
    await tab.page.getByRole('row').first().getByRole('checkbox').check()
    await tab.see('1 pin selected')
    await tab.page.getByLabel('Find by name or CID').fill('no such name')
    await tab.see('No pin has this in its name')
    assert.doesNotMatch(await tab.text(), /selected/)
    await tab.goTo('pins/%')
    await tab.see('This is not a CID.')
  })

  test('a balance and a drain say what will happen, what is happening and how they ended (both widths)', async () => {
    const ids = await Promise.all(peers.map(number => world.idOf(number)))
    const setDuties = (duty: 'cordoned' | 'full') => Promise.all(ids.slice(1).map(id => client().setDuty(id, duty)))
    await until('new pins may move', async () => ((await client().planBalance()).movesSince ?? Number.POSITIVE_INFINITY) < Date.now())
    await setDuties('cordoned')
    for (let at = 0; at < 6; at++) await upload(`heavy ${at}`, randomBytes(2_000_000), { replicationMin: 1, replicationMax: 1 })
    await setDuties('full')
    await until('a balance has work', async () => (await client().planBalance()).copies > 0)
    const tabs = await Promise.all(bothWidths.map(width => open(width, 'peers')))
    const inBoth = (act: (tab: DashboardTab) => Promise<void>) => Promise.all(tabs.map(act))
    const [desktop = assert.fail(), phone = assert.fail()] = tabs
    await inBoth(tab => tab.press('Balance disks'))
    await inBoth(tab => tab.see(/copies with .* will move/))
    await desktop.page.keyboard.press('Escape')
    await phone.press('Start')
    await until('the balance ends', async () => (await client().balance())?.endedAt, 120_000)
    const { copies } = (await client().balance()) ?? assert.fail()
    await inBoth(tab => tab.see(new RegExp(`The balance has ended.*: ${copies} copies have moved`)))

    const everywhere = (await allPins()).filter(({ replicationMax }) => replicationMax === -1).length
    ofTest.defer(() => client().setDuty(ids[0] ?? assert.fail(), 'full'))
    await inBoth(async tab => {
      await tab.press('Change… peer-0')
      await tab.page.getByText('Drain it').click()
      await tab.see(/\d+ cop(y moves|ies move)\./)
      await tab.see(`${everywhere} pins are on every peer`)
    })
    await phone.page.keyboard.press('Escape')
    // The drain cannot end while the other Kubos stand still.
    for (const number of [1, 2]) world.kubo(number).freeze()
    const thaw = () => [1, 2].forEach(number => void world.kubo(number).thaw())
    ofTest.defer(thaw)
    await desktop.press('Drain peer-0')
    await inBoth(tab => tab.see(/peer-0 is being drained, and still has \d+ copies/))
    thaw()
    const ended = `The drain has ended, but peer-0 keeps ${everywhere} copies.`
    await inBoth(tab => tab.page.getByText(ended).waitFor({ timeout: 120_000 }))
    await inBoth(async tab => assert.doesNotMatch(await tab.text(), /draining/))
  })

  test('with frozen peers, no page reassures, and a running upload ends as failed (both widths)', async () => {
    const tabs = await openForFailover('peers')
    const signalAll = (signal: NodeJS.Signals) => world.daemons.forEach(({ process }) => void process.signal(signal))
    ofTest.defer(async () => {
      signalAll('SIGCONT')
      await settled(world.daemons)
    })
    const releases = await Promise.all(tabs.map(holdUploads))
    await Promise.all(tabs.flatMap(tab => [tab.page.waitForRequest(/\/add\?/), tab.drop('frozen.txt', uniqueText())]))
    signalAll('SIGSTOP')
    for (const release of releases) release()
    for (const tab of tabs) {
      await tab.page.getByRole('heading', { name: 'No peer answers.' }).waitFor({ timeout: 60_000 })
      await tab.see('has stopped answering, so it is not known whether the upload has arrived')
      assert.doesNotMatch(await tab.text(), reassurance)
    }
  })

  test('with all peers dead, no page reassures, and a dropped file fails visibly (both widths)', async () => {
    ofTest.defer(startAll)
    const { cid } = await upload('before the outage')
    const tabs = await openForFailover('pins')
    for (const tab of tabs) {
      await tab.drop('last.txt', uniqueText())
      await tab.see('Safe, 3 copies')
      await tab.goTo('peers')
      await tab.see('3 peers, all reachable.')
    }
    await Promise.all(peers.map(number => world.kill(number)))
    for (const tab of tabs.toReversed()) {
      await tab.page.getByText('No peer answers').filter({ visible: true }).first().waitFor()
      for (const route of ['peers', '', 'pins', `pins/${cid}`, 'events', 'names', 'trash']) {
        await tab.goTo(route)
        assert.doesNotMatch(`${await tab.page.title()} ${await tab.text()}`, reassurance, route)
      }
      await tab.drop('during.txt', uniqueText())
      await tab.page.getByRole('region', { name: 'Uploads' }).getByText('No peer answers, so nothing can be changed now.').waitFor()
      if (!skipAxe) assert.deepEqual(await tab.violations(), [])
    }
  })

  test('the page goes on through peers that were restarted while its own was dead (both widths)', async () => {
    ofTest.defer(startAll)
    const tabs = await openForFailover('peers')
    await Promise.all(peers.map(number => world.kill(number)))
    await Promise.all([1, 2].map(number => world.start(number)))
    for (const tab of tabs) {
      await tab.see('2 of 3 peers reachable.')
      await tab.see(/Live from peer-[12]/)
    }
  })

  describe('with a login', () => {
    before(async () => {
      await world.peer(2).process.stop()
      await world.start(2, { CLUSTER_FLOTILLA_REQUIRETOKEN: 'true' })
    })

    /** Makes a token, and waits until the peer that requires one knows it. */
    async function addToken(name: string, options: Parameters<FlotillaClient['addToken']>[1]): Promise<string> {
      const token = (await client().addToken(name, options)).token.reveal()
      await until(
        'peer-2 knows it',
        async () => (await fetch(`${urlOfPeer(2)}/caller`, { headers: { authorization: `Bearer ${token}` } })).ok
      )
      return token
    }

    atBothWidths('when it ends, everything of its user leaves the page', async width => {
      const [admin, next] = [
        await addToken(`admin-${width}`, { may: 'administer' }),
        await addToken(`next-${width}`, { prefix: `next-${width}/` })
      ]
      const tab = await open(width, 'pins', { login: admin, peer: 2 })
      const { page } = tab
      await tab.drop('confidential.txt', uniqueText())
      await page.getByRole('link', { name: 'confidential.txt' }).first().waitFor()
      await tab.goTo('access?of=confidential')
      await tab.press('New token')
      await page.getByLabel('Name').first().fill(`made-${width}`)
      await tab.press('Create')
      const secret = await page.getByText(/^flotilla_/).innerText()
      await client().removeToken(`admin-${width}`)
      await page.getByLabel('Token, or user:password').waitFor()
      const remains = async () => {
        const all = `${page.url()} ${await page.content()} ${await page.evaluate('JSON.stringify(sessionStorage)')}`
        return [secret, admin, 'confidential', `admin-${width}`].filter(text => all.includes(text))
      }
      assert.deepEqual(await remains(), [])
      await page.getByLabel('Token, or user:password').fill(next)
      await tab.press('Sign in')
      await tab.page.getByRole('link', { name: 'Connect' }).waitFor()
      await tab.goTo('connect')
      await tab.see('Use the cluster from anywhere.')
      assert.deepEqual(await remains(), [])
    })

    test('it outlasts the rotation of its own token, whose new secret is shown', async () => {
      const tab = await open('desktop', 'access', { login: await addToken('rotated', { may: 'administer' }), peer: 2 })
      // The answer is held back until the page has been refused with the old secret.
      const refused = tab.page.waitForResponse(answer => answer.status() === 401 && answer.url().includes('/health/overview'))
      await tab.page.route(/rotat/, async route => {
        const response = await route.fetch()
        await refused
        await route.fulfill({ response })
      })
      await tab.press('Rotate… rotated')
      await tab.press(/^Rotate$/)
      await tab.see(/^flotilla_/)
      await tab.press('Done')
      await tab.page.getByRole('button', { name: 'Rotate… rotated' }).waitFor()
    })
  })
})
