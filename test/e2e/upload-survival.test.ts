/**
 * Uploads through every interface, with the default settings of flotilla and of Kubo, beside slow, full and dead members. After each success
 * one machine is destroyed at once, and the others must have every byte.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { create } from 'kubo-rpc-client'
import type { Browser } from 'playwright-core'
import { messageOf } from '../../src/errors.ts'
import { findChromium, launchChromium } from '../support/chromium.ts'
import { start } from '../support/command.ts'
import { type KuboConfig, type TestKubo, useDefaultSettings } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { inputCount, seededRandom } from '../support/long-run.ts'
import { settled } from '../support/settled.ts'
import { formOf, sicknesses } from '../support/sicknesses.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/copies, proxy/rest, proxy/kubo/commands, cli/commands/add

interface Upload {
  readonly world: KuboWorld
  readonly member: number
  readonly content: Buffer<ArrayBuffer>
  /** Has the content. */
  readonly file: string
  readonly cid: string
  readonly browser: Browser | undefined
}

const members = [0, 1, 2]
const restUrl = ({ world, member }: Upload) => `http://127.0.0.1:${world.peer(member).rest.split('/').at(-1)}`

/** Each resolves when its user is told of a success, and otherwise rejects with what the user is told. */
const interfaces: Record<string, (upload: Upload) => Promise<unknown>> = {
  'port 9095': ({ world, member, content }) => create({ url: world.peer(member).proxy }).add(content),
  async 'POST /add'(upload) {
    const response = await fetch(`${restUrl(upload)}/add`, { method: 'POST', body: formOf(upload.content) })
    const text = await response.text()
    if (!response.ok) throw new Error(text)
  },
  async 'flotilla add'(upload) {
    const { code, err } = await start(['--host', restUrl(upload), 'add', upload.file])
    if (code !== 0) throw new Error(err)
  },
  'the client': ({ world, member, content }) => world.peer(member).client.upload([{ path: 'file', content: new Blob([content]) }]),
  async 'the dashboard'(upload) {
    await using page = await (upload.browser ?? assert.fail()).newPage()
    await page.goto(`${restUrl(upload)}/#/pins`)
    await page.getByRole('button', { name: /^Add/ }).first().click()
    const chooser = page.waitForEvent('filechooser')
    await page.getByRole('button', { name: 'Files', exact: true }).click()
    await (await chooser).setFiles(upload.file)
    const failure = page.locator('.uploads .reason')
    await failure
      .or(page.locator(`.uploads a[href="#/pins/${upload.cid}"]`, { hasText: 'upload.bin' }))
      .first()
      .waitFor({ timeout: 120_000 })
    if (await failure.isVisible()) throw new Error(await failure.innerText())
  }
}

/** The states of the two other members. With `slow` their Kubos stand still, until the machine is lost or some time has passed. */
const withSecondMember = [
  ['slow', 'slow'],
  ['peer is killed', 'slow'],
  ['Kubo is out of disk', 'slow'],
  ['Kubo is stopped', 'healthy']
] as const
const withoutSecondMember = [
  ['Kubo is stopped', 'Kubo is stopped'],
  ['Kubo is frozen', 'Kubo is stopped'],
  ['Kubo is out of disk', 'Kubo is stopped'],
  ['Kubo is out of disk', 'peer is killed']
] as const
type States = (typeof withSecondMember | typeof withoutSecondMember)[number]

// Evidence for: An upload survives the loss of any one machine
test('an upload that succeeds survives the loss of a machine, and one without a second member fails with the cause', {
  timeout: 3_600_000
}, async context => {
  const random = seededRandom()
  const pick = <T>(items: readonly T[]) => items[Math.floor(random() * items.length)] as T
  await using owned = new AsyncDisposableStack()
  const owner = { after: (unmount: () => Promise<void>) => owned.defer(unmount), skip: (reason: string) => context.skip(reason) }
  const disks = await Array.fromAsync(members, () => smallDisk(owner, { mebibytes: 200 }))
  if (disks.includes(undefined)) return
  const world = owned.use(await KuboWorld.open({ peers: 3, configure: asInitWrites, within: member => disks[member] }))
  const chromium = findChromium()
  const browser = chromium === undefined ? undefined : owned.use(await launchChromium(chromium, []))
  const folder = owned.adopt(await mkdtemp(join(tmpdir(), 'flotilla-survival-')), made => rm(made, { recursive: true }))
  const names = Object.keys(interfaces).filter(name => browser !== undefined || name !== 'the dashboard')

  async function prepare(member: number, bytes = pick([1, 2_000, 300_000, 3_000_000])): Promise<Upload> {
    const content = randomBytes(bytes + 16)
    const file = join(folder, 'upload.bin')
    await writeFile(file, content)
    const cid = JSON.parse((await world.source.call('add?only-hash=true', formOf(content))).text).Hash
    return { world, member, content, file, cid, browser }
  }

  async function sicken(member: number, states: States, ends: AsyncDisposableStack): Promise<void> {
    for (const [at, other] of members.filter(other => other !== member).entries()) {
      const state = states[at] ?? assert.fail()
      if (state === 'healthy' || state === 'slow') continue
      const end = await sicknesses[state].begin(world, other)
      ends.defer(async () => void (await end()))
    }
  }

  for (let pass = 0; pass < inputCount({ gate: 1, long: 8 }); pass++) {
    for (const name of names) {
      const [member, states] = [pick(members), pick(withSecondMember)]
      const what = `${name} at peer-${member}, beside ${states.join(' and ')}`
      const upload = await prepare(member)
      const others = members.filter(other => other !== member)
      {
        await using ends = new AsyncDisposableStack()
        await sicken(member, states, ends)
        const slow = others.filter((_, at) => states[at] === 'slow').map(other => world.kubo(other))
        const thaw = () => {
          for (const kubo of slow) kubo.thaw()
        }
        ends.defer(thaw)
        for (const kubo of slow) kubo.freeze()
        // Shorter than the time after which a Kubo counts as down.
        using _timer = setTimeout(thaw, 1_000 + 1_500 * random())
        await interfaces[name]?.(upload).catch(error => assert.fail(`${what} has failed: ${messageOf(error)}`))
        // Losing another machine would leave the Kubo that has got the upload.
        await Promise.all([world.kubo(member).kill(), world.kill(member)])
      }
      await world.kubo(member).empty()
      const copies = await Promise.all(others.map(other => storedIn(world.kubo(other), upload.cid)))
      assert.ok(
        copies.some(copy => copy.equals(upload.content)),
        `${what} has succeeded, and is lost with that machine`
      )
      await world.kubo(member).run()
      await world.start(member)
      await untilAllHave(world, upload.cid)
    }

    await killSecondMember(await prepare(pick(members), pick([1, 2_000])), pick(names.filter(name => name !== 'the dashboard')))

    const [member, states] = [pick(members), pick(withoutSecondMember)]
    await using ends = new AsyncDisposableStack()
    await sicken(member, states, ends)
    // The first one meets members of which the peer does not know yet that they are sick.
    const first = pick(names)
    for (const name of [first, ...names.filter(other => other !== first)]) {
      const upload = await prepare(member)
      const what = `${name} at peer-${member}, beside ${states.join(' and ')}`
      const told = await interfaces[name]?.(upload).then(() => assert.fail(`${what} has succeeded`), messageOf)
      for (const other of members) if (other !== member) assert.match(String(told), new RegExp(`peer-${other} \\w+`), what)
      // Port 9095 keeps a pin that was agreed, and says so.
      if (String(told).includes('it stays pinned')) continue
      await assert.rejects(world.peer(member).client.allocation(upload.cid as never), { code: 'not_pinned' }, what)
      await until(
        `no Kubo keeps a pin of ${what}`,
        async () => !(await world.kubo(member).call('pin/ls?type=recursive')).text.includes(upload.cid)
      )
    }
    await ends.disposeAsync()
    await settled(world.daemons)
  }
})

/** Only the second member is left. It is killed right after the answer, and its Kubo collects garbage before its peer is back. */
async function killSecondMember(upload: Upload, name: string): Promise<void> {
  const { world, member, cid, content } = upload
  const [second, third] = [(member + 1) % members.length, (member + 2) % members.length]
  await world.kubo(third).kill()
  await interfaces[name]?.(upload)
  await Promise.all([member, second].flatMap(killed => [world.kubo(killed).kill(), world.kill(killed)]))
  await world.kubo(member).empty()
  await world.kubo(second).run()
  await world.kubo(second).call('repo/gc')
  assert.ok(content.equals(await storedIn(world.kubo(second), cid)), `${name} has succeeded, and the second member has lost it`)
  await Promise.all([member, third].map(other => world.kubo(other).run()))
  await Promise.all([member, second].map(killed => world.start(killed)))
  await untilAllHave(world, cid)
}

/** What this Kubo alone can give of a file. */
async function storedIn({ url }: TestKubo, cid: string): Promise<Buffer> {
  const response = await fetch(`${url}/api/v0/cat?arg=${cid}&offline=true`, { method: 'POST' })
  return Buffer.from(await response.arrayBuffer().catch(() => new ArrayBuffer(0)))
}

async function untilAllHave(world: KuboWorld, cid: string): Promise<void> {
  await until('every Kubo has the upload', async () => (await world.holders(cid as never)).length === members.length, 120_000)
  await settled(world.daemons)
}

function asInitWrites(config: KuboConfig): void {
  useDefaultSettings(config)
  Object.assign(config.Datastore ?? {}, { StorageMax: '10GB' })
}
