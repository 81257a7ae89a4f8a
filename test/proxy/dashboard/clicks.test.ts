/** What people do on the dashboard, in a real browser. */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, afterEach, before, describe, test } from 'node:test'
import { hasAllCopies } from '../../../src/api/json/shortage.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import type { Cid, PeerId, Problem } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { Dashboard, skip, skipAxe } from '../../support/dashboard.ts'
import { ScriptedKubo } from '../../support/ipfs-proxy.ts'
import { changeOverview } from '../../support/overrides.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { openTestServer, untilPolicyAllows } from '../../support/rest.ts'
import { startCluster, type TestCluster, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/dashboard, src/status

const pins = 250
const uploaded = testCid('uploaded')

if (skip) test('the dashboard', { skip }, () => {})

describe('the dashboard', { skip }, () => {
  const opened = new AsyncDisposableStack()
  let cluster: TestCluster
  let dashboard: Dashboard
  /** The body of the last upload that reached Kubo. */
  let sent = ''
  let overview: TestCluster['overview']

  const pinOf = async (cid: Cid) => (await cluster.pinset()).get(cid)
  const dutyOf = async (peer: PeerId) => (await cluster.overview()).peers.find(({ id }) => id === peer)?.duty
  /** Adds a pin that every Kubo fails with `message`, until the result is disposed of. */
  const addFailedPin = async (name: string, message: string): Promise<AsyncDisposable> => {
    const cid = testCid(name)
    cluster.fail(cid, message)
    await cluster.pin(cid, { name })
    await cluster.settled()
    return { [Symbol.asyncDispose]: async () => void (await cluster.unpin(cid)) }
  }

  before(async () => {
    cluster = opened.use(await startCluster({ peers: 3 }))
    overview = cluster.overview
    for (let at = 0; at < pins; at++)
      await cluster.pin(testCid(at), {
        name: `letters/page-${at}.jpg`,
        replicationMin: 1,
        replicationMax: 2,
        timestamp: Date.now() - (pins - at) * 60_000
      })
    await cluster.settled()
    const kubo = opened.use(
      await ScriptedKubo.start({
        async add(request, response) {
          sent = ''
          for await (const part of request) sent += part
          response.writeHead(200, { 'content-type': 'application/json', trailer: 'X-Stream-Error' })
          response.end(`${JSON.stringify({ Name: 'photo.jpg', Hash: uploaded, Size: '12' })}\n`)
        },
        version: (_request, response) => void response.end('{"Version":"0.43.1"}')
      })
    )
    dashboard = opened.use(await Dashboard.open(cluster, { kubo: { node: kubo.api, authorization: null, pinTimeoutMs: 120_000 } }))
  })
  afterEach(() => {
    cluster.overview = overview
  })
  after(() => opened.disposeAsync())

  test('a pin is found by a part of its name, unpinned, and back after "Undo"', async () => {
    const { page } = dashboard
    await dashboard.goTo('pins')
    await page.getByRole('row').first().waitFor()
    await page.getByLabel('Find by name or CID').fill('PAGE-17.')
    await dashboard.see('1 pin found')
    await page.getByRole('link', { name: 'letters/page-17.jpg' }).click()
    await dashboard.see('Safe, 2 copies.')
    await dashboard.press('Unpin')
    await until('it is unpinned', async () => !(await pinOf(testCid(17))))
    await dashboard.press('Undo')
    const pin = await until('it is back', () => pinOf(testCid(17)))
    assert.deepEqual([pin.name, pin.replicationMin, pin.replicationMax], ['letters/page-17.jpg', 1, 2])
  })

  test('a pin is found by its CID as the list shows it', async () => {
    const cid = testCid(42)
    await dashboard.goTo(`pins?q=${cid.slice(0, 7)}…${cid.slice(-5)}`)
    await dashboard.see('1 pin found')
    await dashboard.see('letters/page-42.jpg')
  })

  test('the list scrolls to its end', async () => {
    const { page } = dashboard
    await dashboard.goTo('pins')
    await page.getByRole('row').first().waitFor()
    await page.getByRole('grid').press('End')
    await page.getByRole('link', { name: 'letters/page-0.jpg' }).waitFor()
    assert.ok((await page.getByRole('row').count()) < 60, 'only visible rows are there')
  })

  test('a CID and a link are pinned', async () => {
    const { page } = dashboard
    const [cid, linked] = [testCid('typed'), testCid('linked')]
    await dashboard.goTo('')
    await dashboard.press('Add files or a CID')
    await page.getByLabel('Or what is on IPFS already').fill('no CID')
    await dashboard.press(/^Add$/)
    await page.getByRole('alert').waitFor()
    await page.getByLabel('Or what is on IPFS already').fill(`${cid}\nhttps://gateway.example/ipfs/${linked}`)
    await page.getByLabel('Name').fill('from the page')
    await dashboard.press(/^Add$/)
    await until('both are pinned', async () => (await pinOf(cid))?.name === 'from the page' && pinOf(linked))
  })

  test('a dropped file is uploaded once it has its copies, and its row follows them', async () => {
    cluster.hold(uploaded)
    cluster.member(0).kubo.faults.delete(`pin/add ${uploaded}`)
    await dashboard.goTo('pins')
    // The reload drops the rows of pins that earlier tests have added.
    await dashboard.page.reload()
    await dashboard.see(/^\d+ pins/)
    await dashboard.drop('photo.jpg', 'some pixels')
    const row = dashboard.page.getByRole('region', { name: 'Uploads' })
    await row.getByText('Making copies').waitFor()
    assert.equal((await until('it is pinned', () => pinOf(uploaded))).name, 'photo.jpg')
    assert.equal(await row.getByRole('link').count(), 0, 'one copy is no success')
    cluster.release(uploaded)
    await row.getByText('Safe, 3 copies').first().waitFor()
    cluster.hold(uploaded)
    for (const kubo of cluster.kubos) kubo.pins.delete(uploaded)
    await cluster.recover(uploaded)
    await row
      .getByText(/fetching/i)
      .first()
      .waitFor()
    cluster.release(uploaded)
    await row.getByText('Safe, 3 copies').first().waitFor()
  })

  test('a dropped or chosen folder is uploaded without its hidden files, unless they are asked for', async () => {
    const { page } = dashboard
    const root = await mkdtemp(join(tmpdir(), 'dropped-'))
    opened.defer(() => rm(root, { recursive: true }))
    const site = join(root, '.site')
    for (const path of ['index.html', '.env', 'a.b/.git/config', 'a.b/page.html']) {
      await mkdir(dirname(join(site, path)), { recursive: true })
      await writeFile(join(site, path), `content of ${path}\n`)
    }
    const uploadedBy = async (act: () => Promise<void>) => {
      await dashboard.goTo('pins')
      await page.reload()
      await dashboard.see(/^\d+ pins/)
      const answered = page.waitForResponse(/\/add/)
      await act()
      await (await answered).finished()
      return [...sent.matchAll(/content of (\S+)/g)].map(([, path]) => path).sort()
    }
    const drop = async () => {
      const session = await page.context().newCDPSession(page)
      const data = { items: [], files: [site], dragOperationsMask: 1 }
      const send = (type: 'dragEnter' | 'dragOver' | 'drop', x = 600) => session.send('Input.dispatchDragEvent', { type, x, y: 400, data })
      // The page takes files only once it is drawn, and knows that the caller may add them.
      await until('the page offers to take the folder', async () => {
        await send('dragEnter')
        await send('dragOver')
        return page.locator('#drop').isVisible()
      })
      // On another element, as if a row had just been redrawn under the pointer. The last event before the drop is then `dragenter`.
      await send('drop', 20)
    }
    const choose = (withHidden: boolean) => async () => {
      await dashboard.press('Add files or a CID')
      await page.getByLabel('Include the hidden files').setChecked(withHidden)
      const [chooser] = await Promise.all([page.waitForEvent('filechooser'), dashboard.press('A folder')])
      await chooser.setFiles(site)
    }
    for (const act of [drop, choose(false)]) {
      assert.deepEqual(await uploadedBy(act), ['a.b/page.html', 'index.html'])
      await page.getByRole('region', { name: 'Uploads' }).getByText('2 hidden files skipped').waitFor()
    }
    assert.deepEqual(await uploadedBy(choose(true)), ['.env', 'a.b/.git/config', 'a.b/page.html', 'index.html'])
  })

  test('a pin without a copy is counted once, and its count links to it alone', async () => {
    const { page } = dashboard
    await using _failed = await addFailedPin('letters/lost.jpg', 'nobody has it')
    await until('it alone is counted', async () => {
      const { pins } = await cluster.findPins({ shortage: 'arriving' })
      return pins.length === 1 && pins[0]?.name === 'letters/lost.jpg'
    })
    await dashboard.goTo('')
    await page.reload()
    await dashboard.see('1 pin could not be fetched: letters/lost.jpg')
    await page.getByRole('link', { name: 'Show the pin without a copy' }).click()
    await dashboard.see('1 pin found')
    assert.match(await page.getByRole('grid').getByRole('row').innerText(), /letters\/lost.jpg.*Failed, no copy/s)
  })

  test('an invitation is shown once, with what to do with it, and can be revoked', async () => {
    const { page } = dashboard
    await dashboard.goTo('peers')
    await dashboard.press('Invite a peer')
    await dashboard.see(/^flotilla-invitation-2:[\w-]+$/)
    await dashboard.see('flotilla init --join -')
    await dashboard.press('Done')
    // The dialog leaves the page with its `close` event, which comes after the click.
    await page.getByText('flotilla-invitation-2').waitFor({ state: 'detached' })
    await dashboard.press(/^Revoke invitation/)
    await until('it is revoked', async () => (await cluster.invitations()).length === 0)
  })

  test('a peer is drained after its dialog has said what moves, and what cannot', async () => {
    const { page } = dashboard
    await dashboard.goTo('peers')
    await dashboard.press('Change… peer-1')
    await page.getByText('Drain it').click()
    await dashboard.see('Each stays until another peer has it')
    await page.keyboard.press('Escape')
    const staying = { stuck: 3, named: [testCid(5)], everywhere: 2 }
    cluster.plan = async () => [{ peer: peerIds[1], peerName: 'peer-1', gains: 0, losses: 15, staying }]
    await dashboard.press('Change… peer-1')
    const dialog = page.getByRole('dialog')
    await page.getByText('Remove it', { exact: true }).click()
    await dialog.getByText(/3 pins cannot move.*They will have one copy fewer/).waitFor()
    await page.getByText('Drain it').click()
    await dialog.getByText('15 copies move').waitFor()
    assert.match(await dialog.innerText(), /3 pins cannot move.*letters\/page-5.jpg.*2 pins are on every peer.*keeps 5/s)
    await dashboard.press('Drain peer-1')
    await until('it is drained', async () => (await dutyOf(peerIds[1])) === 'drained')
    await cluster.setDuty(peerIds[1], 'full')
  })

  test('a problem is a question, and its button is the answer', async () => {
    const since = Date.now() - 23 * 60_000
    const text = 'peer-2 does not answer peer-0 for 1380 s.'
    const problem: Problem = {
      id: 'peer-unreachable-1',
      code: 'peer-unreachable',
      urgency: 'mending',
      since,
      peers: [peerIds[2]],
      figures: {},
      text,
      help: []
    }
    changeOverview(cluster, { problemDetails: [problem] })
    await dashboard.goTo('')
    await dashboard.page.reload()
    await dashboard.see('peer-2 has not answered for 23 minutes. Will it come back?')
    await dashboard.press('Yes, wait for it')
    await until('it is in maintenance', async () => (await dutyOf(peerIds[2])) === 'maintenance')
    await cluster.setDuty(peerIds[2], 'full')
  })

  test('a problem with a count of pins leads to those pins, or says what its list has', async () => {
    const { page } = dashboard
    const problems = [
      ['pins-cannot-move', 'Show them', 'shortage=stuck'],
      ['too-few-peers-for-pins', 'Show them', 'shortage=unplaced'],
      ['pins-lost-everywhere', /for any reason/, 'shortage=unreachable'],
      ['pins-unreadable', 'Show all failed pins on peer-1', `peer=${peerIds[1]}`],
      ['kubo-outdated'],
      ['kubo-serves-no-blocks']
    ] as const
    const basis = { urgency: 'act', since: Date.now(), peers: [peerIds[1]], figures: { pins: 4 } } as const
    const problemDetails = problems.map(([code]) => ({ ...basis, id: code, code, text: `${code}.`, help: [{ text: `Fix ${code}.` }] }))
    changeOverview(cluster, { problemDetails: problemDetails.filter(({ code }) => code !== 'pins-lost-everywhere') })
    await using _failed = await addFailedPin('letters/moved.jpg', 'open /data/moved.jpg: no such file or directory')
    await dashboard.goTo('')
    await page.reload()
    await dashboard.see('The peers have not been able to replace some bad blocks.')
    // If all unreadable pins were lost, both problems would be one entry.
    const withOneLost = problemDetails.map(each => (each.code === 'pins-lost-everywhere' ? { ...each, figures: { pins: 1 } } : each))
    changeOverview(cluster, { problemDetails: withOneLost })
    await page.reload()
    for (const [code, name, option] of problems) {
      await dashboard.goTo('')
      await dashboard.see(`Fix ${code}.`)
      if (name === undefined) continue
      const answered = page.waitForResponse(answer => answer.url().includes('/pins/page') && answer.url().includes(option))
      await page.locator(`[data-key="${code}"]`).getByRole('link', { name }).click()
      assert.equal((await answered).status(), 200)
    }
  })

  test('keyboard shortcuts open the command palette and the search', async () => {
    const { page } = dashboard
    await dashboard.goTo('')
    await dashboard.see(/peers/)
    await page.keyboard.press('Control+k')
    await page.keyboard.type('connect')
    await page.keyboard.press('Enter')
    await dashboard.see('Use the cluster from anywhere.')
    await page.keyboard.press('/')
    await page.locator('#search:focus').waitFor()
  })

  test('without a majority, reading goes on and buttons say why they do nothing', async () => {
    changeOverview(cluster, { leader: null })
    await dashboard.goTo('peers')
    await dashboard.page.reload()
    await dashboard.see('peer-0 has no majority. It may not know the latest changes.')
    // Playwright would wait until it does something.
    await dashboard.page.getByRole('button', { name: 'Invite a peer' }).click({ force: true })
    await dashboard.see('The cluster has no majority, so nothing can be changed now.')
  })

  test('axe finds no accessibility violation on any page', { skip: skipAxe }, async () => {
    const { page } = dashboard
    const found: string[] = []
    const audit = async (where: string) => {
      await page.waitForTimeout(300)
      for (const violation of await dashboard.violations()) found.push(`${where}: ${violation}`)
    }
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme })
      for (const route of ['', 'pins', `pins/${testCid(1)}`, 'peers', 'events', 'connect', 'access']) {
        await dashboard.goTo(route)
        await page.reload()
        await page.locator('main h1').first().waitFor()
        await audit(`${colorScheme} #/${route}`)
      }
      await dashboard.press('Add files or a CID')
      await audit(`${colorScheme} adding`)
      await dashboard.goTo('peers')
      await dashboard.press('Change… peer-1')
      await audit(`${colorScheme} a peer`)
      await page.keyboard.press('Escape')
      await page.keyboard.press('Control+k')
      await audit(`${colorScheme} command palette`)
      await page.keyboard.press('Escape')
    }
    assert.deepEqual(found, [])
  })

  test('what followers hold is seen if something is published, and leads to the pins that no follower has', async () => {
    const { page } = dashboard
    await page.setViewportSize({ width: 1_280, height: 800 })
    await dashboard.goTo('')
    await page.reload()
    await page.getByRole('heading', { name: 'Latest' }).waitFor()
    assert.equal(await page.getByRole('heading', { name: 'Published' }).count(), 0)
    const publication = await cluster.publish('books', { addresses: ['http://127.0.0.1:9098'] })
    const { copies } = publication
    const aloneNamed = [testCid(1), testCid(2)]
    cluster.publications = async () => [
      { ...publication, pins, copies: { ...copies, followers: 4, proven: 3, failed: 1, alone: 2, aloneNamed, reportedAt: Date.now() } }
    ]
    cluster.outsideCopies = async () => ({ copies: 0, reportedAt: Date.now() })
    await page.reload()
    const row = page.getByRole('row', { name: 'books' })
    assert.match((await row.textContent()) ?? '', /3 of 4.*1 failed a block check.*2 pins that no follower has/)
    await row.getByRole('link').first().click()
    await dashboard.see('no follower has a copy')
  })

  test('a list that takes long shows how far it is, without a reload', async () => {
    const [publication] = await cluster.publications()
    assert.ok(publication)
    const progress = { done: 1_000, pins: 500_000 }
    cluster.publications = async () => [{ ...publication, publishedAt: null, progress }]
    await dashboard.goTo('')
    await dashboard.page.reload()
    await dashboard.see('1,000 of 500,000 pins are done')
    progress.done = 2_000
    await dashboard.see('2,000 of 500,000 pins are done')
  })

  test('its scripts had no error, and the policy had nothing to refuse', () => assert.deepEqual(dashboard.errors, []))
})

test('an open page asks little, and a hidden one nothing', { skip }, async () => {
  // The cluster is at rest, because the page reads the overview whenever its problems change.
  const cluster = await testCluster()
  await cluster.pin(testCid(1))
  await until('the copy is counted', async () => hasAllCopies(await cluster.shortage(), await cluster.overview()))
  await using dashboard = await Dashboard.open(cluster)
  const { page } = dashboard
  await dashboard.goTo('')
  await dashboard.see('Latest')
  await page.waitForTimeout(1_500)
  const asked: string[] = []
  const note = (request: { url(): string }) => asked.push(request.url())
  page.on('request', note)
  await page.waitForTimeout(3_000)
  assert.ok(asked.length <= 1, `asked ${asked.join(', ')}`)
  await page.evaluate(
    `Object.defineProperty(document, 'hidden', { get: () => true }); document.dispatchEvent(new Event('visibilitychange'))`
  )
  asked.length = 0
  await page.waitForTimeout(3_000)
  page.off('request', note)
  assert.deepEqual(asked, [])
  assert.deepEqual(dashboard.errors, [])
})

test('a balance starts after its dialog has shown the plan, and is shown until it is stopped', { skip }, async () => {
  const cluster = await testCluster({ peers: 2 })
  const cids = [testCid(1), testCid(2)]
  // A balance moves only pins that are newer than `movesSince`, which is the present until a peer has fixed it.
  await until('new pins may move', async () => {
    const nowMs = Date.now()
    return ((await cluster.planBalance()).movesSince ?? nowMs) < nowMs
  })
  await cluster.setDuty(peerIds[1], 'cordoned')
  for (const cid of cids) await cluster.pin(cid, { replicationMin: 1, replicationMax: 1 })
  await cluster.settled()
  await cluster.setDuty(peerIds[1], 'full')
  cluster.member(0).kubo.repoBytes = 60e9
  // The new copies never arrive, so the balance cannot end by itself.
  for (const cid of cids) cluster.hold(cid)
  await using dashboard = await Dashboard.open(cluster)
  await dashboard.goTo('peers')
  await dashboard.press('Balance disks')
  await dashboard.see(/copies with .* will move/)
  await dashboard.press('Start')
  await dashboard.see('A balance is running')
  await dashboard.press('Stop the balance')
  await until('it is stopped', async () => (await cluster.balance())?.state === 'stopped')
  assert.deepEqual(dashboard.errors, [])
})

test('a user signs in, for this tab only', { skip }, async () => {
  await using dashboard = await Dashboard.open(await testCluster({ peers: 2 }), { basicAuth: { ann: 'hunter2' } })
  const { page } = dashboard
  await dashboard.goTo('peers')
  await dashboard.see('This cluster requires a login.')
  await page.getByLabel('Token, or user:password').fill('ann:wrong')
  await dashboard.press('Sign in')
  await dashboard.see('Wrong or expired password or token')
  await page.getByLabel('Token, or user:password').fill('ann:hunter2')
  await dashboard.press('Sign in')
  await dashboard.see('peer-1')
  await page.reload()
  await dashboard.see('peer-1')
  assert.equal(await page.evaluate('localStorage.length'), 0)
  await dashboard.press('Sign out')
  await dashboard.see('This cluster requires a login.')
})

test('the owner of a token sees only the buttons that they may press', { skip }, async () => {
  const cluster = await testCluster({ peers: 3 })
  await cluster.pin(testCid(1), { name: 'a pin' })
  await cluster.settled()
  const { token } = await cluster.addToken('reader', { may: 'read' })
  await using dashboard = await Dashboard.open(cluster, { basicAuth: { ann: 'hunter2' } })
  const { page } = dashboard
  await dashboard.goTo('peers')
  await page.getByLabel('Token, or user:password').fill(token.reveal())
  await dashboard.press('Sign in')
  await dashboard.see('peer-1')
  assert.deepEqual(await page.getByRole('button').allTextContents(), ['Sign out'])
  await dashboard.goTo(`pins/${testCid(1)}`)
  await dashboard.see('a pin')
  await dashboard.see('Safe, 3 copies.')
  assert.deepEqual(await page.getByRole('button', { name: /unpin|change|add/i }).allTextContents(), [])
})

test('a token is created, shown once, and revoked', { skip }, async () => {
  const cluster = await testCluster()
  await using dashboard = await Dashboard.open(cluster)
  const { page } = dashboard
  await dashboard.goTo('access')
  await dashboard.press('New token')
  await page.getByLabel('Name').first().fill('website')
  await dashboard.press('Create')
  await dashboard.see(/^flotilla_/)
  await dashboard.press('Done')
  assert.deepEqual(
    (await cluster.tokens()).map(({ name, may }) => [name, may]),
    [['website', 'pin']]
  )
  await dashboard.press('Revoke… the token website')
  await dashboard.see('that cannot be undone')
  assert.equal((await cluster.tokens()).length, 1)
  await dashboard.press(/^Revoke$/)
  await until('it has ended', async () => (await cluster.tokens()).length === 0)
})

test('the page fails over to another peer when its own is lost, and says so', { skip }, async () => {
  const cluster = await testCluster({ peers: 2 })
  const second = cluster.member(1).peer
  await using other = await openTestServer(second)
  await using dashboard = await Dashboard.open(cluster)
  cluster.offer({ rest: dashboard.server.addresses.map(parseMultiaddr) })
  second.offer({ rest: other.addresses.map(parseMultiaddr) })
  await untilPolicyAllows(dashboard.server, other.url)
  // The page sends this request once it knows the other peer.
  await Promise.all([dashboard.page.waitForRequest(`${other.url}/health`), dashboard.goTo('')])
  await dashboard.see('Live from peer-0')
  // The other peer has learned whose page this is.
  await until('it may call the other peer', async () => {
    const headers = { origin: dashboard.server.url }
    return (await fetch(`${other.url}/pins/${testCid(1)}`, { method: 'POST', headers })).ok
  })
  await dashboard.server[Symbol.asyncDispose]()
  await dashboard.page.getByText('peer-0 did not answer. Switched to peer-1').waitFor({ timeout: 20_000 })
  await dashboard.see('Live from peer-1')
})
