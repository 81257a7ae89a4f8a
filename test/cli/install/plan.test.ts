/** Installations into a temporary root, with a model of systemd and of the user database. */
import assert from 'node:assert/strict'
import {
  appendFileSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { nextSteps } from '../../../cli/install/install.ts'
import { inodeNotes } from '../../../cli/install/kubo-service.ts'
import { type InstallOptions, planInstallation } from '../../../cli/install/plan.ts'
import { ownVersion } from '../../../cli/own-version.ts'
import { Secret } from '../../../src/secret.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { TestKubo } from '../../support/kubo.ts'
import { smallDisk } from '../../support/small-disk.ts'

// Covers: cli/install

const secret = new Secret(new Uint8Array(32).fill(7))
const invitation = { clusterId: 'c1', addresses: [parseMultiaddr('/ip4/192.0.2.1/tcp/9096')], secret, token: null }

class TestMachine {
  readonly root: string
  readonly users = new Set<string>()
  readonly enabled = new Set<string>()
  /** In microseconds of the monotonic clock. */
  readonly startedAt = new Map<string, bigint>()
  readonly usedPorts = new Set<number>()
  version = ownVersion()

  constructor(parent = tmpdir()) {
    this.root = realpathSync(mkdtempSync(join(parent, 'flotilla-install-')))
    after(() => rmSync(this.root, { recursive: true, force: true }))
    for (const path of ['/usr/bin/node', '/usr/bin/flotilla', '/usr/bin/ipfs', '/var/lib/other', '/mnt/other']) this.write(path)
  }

  write(path: string, text = '') {
    mkdirSync(dirname(this.root + path), { recursive: true })
    writeFileSync(this.root + path, text)
  }

  read = (path: string) => readFileSync(this.root + path, 'utf8')
  files = () => globSync('**', { cwd: this.root }).sort()
  isPortFree = async (port: number) => !this.usedPorts.has(port)
  plan = (options: Partial<InstallOptions> = {}) => planInstallation(this, { variables: {}, ...options })

  async install(options: Partial<InstallOptions> = {}, stepsMax = 100) {
    const { steps } = await this.plan(options)
    for (const step of steps.slice(0, stepsMax)) await step.apply()
    return steps.map(({ text }) => text.replace(this.root, ''))
  }

  async run(words: readonly string[]) {
    const [program, verb, name = ''] = words
    if (program === 'useradd') this.users.add(words.at(-1) ?? '')
    if (verb === 'enable') this.enabled.add(name)
    if (verb === 'restart') this.startedAt.set(name, process.hrtime.bigint() / 1_000n + 5_000n)
    if (program === 'getent') return this.users.has(name) ? name : Promise.reject(new Error('unknown'))
    if (verb !== 'show') return program === 'flotilla' ? this.version : '0.43.1'
    return `LoadState=${existsSync(`${this.root}/etc/systemd/system/${name}`) ? 'loaded' : 'not-found'}
      UnitFileState=${this.enabled.has(name) ? 'enabled' : 'disabled'}
      ActiveState=${this.startedAt.has(name) ? 'active' : 'inactive'}
      ActiveEnterTimestampMonotonic=${this.startedAt.get(name) ?? 0}`
  }
}

test('a first installation admits by invitation, sizes its content folder, and leaves nothing for a second run', async () => {
  const machine = new TestMachine()
  const content = `${machine.root}/mnt/ipfs`
  const before = machine.files()
  await machine.plan({ content })
  assert.deepEqual(machine.files(), before)
  await machine.install({ content, variables: { CLUSTER_ETCD_ENDPOINTS: 'http://192.0.2.9:2379' } })
  assert.match(machine.read('/var/lib/flotilla/service.json'), /192.0.2.9:2379.*"admission": "invitation"/s)
  assert.match(machine.read('/etc/systemd/system/ipfs.service.d/content.conf'), /RequiresMountsFor=\S+mnt\/ipfs.*STORAGE_MAX=\d{3,}MB/s)
  assert.deepEqual(await machine.install(), [])
  assert.deepEqual((await machine.plan()).services, ['ipfs', 'flotilla'])
  assert.equal(statSync(content).mode & 0o005, 0o005 & ~process.umask(), 'the user of the peer can enter the folder')
  await assert.rejects(machine.plan({ content: `${content}2` }), /the content is in/)
  await assert.rejects(machine.plan({ invitation }), /another cluster/)
})

test('an installed peer balances by itself only in a new cluster, unless a variable says otherwise', async () => {
  const settingOf = async (options: Partial<InstallOptions>) => (await new TestMachine().plan(options)).config.flotilla.autoBalance
  assert.deepEqual([await settingOf({}), await settingOf({ variables: { CLUSTER_FLOTILLA_AUTOBALANCE: 'false' } })], ['if-new', false])
})

test('a disk with the inodes of a default ext4 gets a note, and one with enough or without a limit none', () => {
  const disk = { bsize: 4_096, bavail: 40e6 }
  assert.match(inodeNotes('/mnt', { ...disk, files: 10e6, ffree: 10e6 }).join(), /inodes for 10,000,000 blocks.*less than 14.7 kB.*XFS/)
  assert.deepEqual(
    [inodeNotes('/mnt', { ...disk, files: 40e6, ffree: 40e6 }), inodeNotes('/mnt', { ...disk, files: 0, ffree: 0 })],
    [[], []]
  )
})

test('only a Kubo that the installation creates collects garbage by itself, and a note says so', async () => {
  const outcome = async (machine: TestMachine, options: Partial<InstallOptions> = {}) => {
    const { config, notes } = await machine.plan(options)
    return [config.flotilla.autoGc, notes.join().includes('flotilla.auto_gc')]
  }
  const machine = new TestMachine()
  assert.deepEqual(await outcome(machine), [true, true])
  assert.deepEqual(await outcome(machine, { variables: { CLUSTER_FLOTILLA_AUTOGC: 'false' } }), [false, false])
  await machine.install()
  assert.deepEqual(await outcome(machine), [true, false])
  machine.write('/var/lib/ipfs/config')
  machine.write('/var/lib/flotilla/service.json', '{}')
  assert.deepEqual(await outcome(machine), [false, false], 'an existing peer')
  rmSync(`${machine.root}/var/lib/flotilla`, { recursive: true })
  machine.startedAt.delete('flotilla.service')
  assert.deepEqual(await outcome(machine), [false, false], 'a new peer beside an existing Kubo')
})

test('an installation that is interrupted after any step is completed by the next run', async () => {
  const whole = new TestMachine()
  for (const done of (await whole.install({ invitation })).keys()) {
    const machine = new TestMachine()
    await machine.install({ invitation }, done)
    await machine.install({ invitation })
    assert.deepEqual([machine.files(), machine.users, machine.enabled], [whole.files(), whole.users, whole.enabled])
  }
  rmSync(`${whole.root}/var/lib/flotilla/service.json`)
  await assert.rejects(whole.plan(), /was about to join/)
})

test('an edited unit stays, and a service that is older than its unit is restarted', async () => {
  const machine = new TestMachine()
  await machine.install()
  appendFileSync(`${machine.root}/etc/systemd/system/ipfs.service`, '# mine\n')
  await machine.run(['systemctl', 'restart', 'ipfs.service'])
  machine.startedAt.set('flotilla.service', 1n)
  assert.deepEqual(await machine.install(), ['Restart flotilla.service'])
  assert.match((await machine.plan()).notes.join(), /ipfs.service was written or edited by hand/)
})

test('an upgrade restarts a peer whose unit was copied by hand, and makes no empty folder in place of a missing one', async () => {
  const machine = new TestMachine()
  await machine.install()
  machine.write('/etc/systemd/system/flotilla.service', '[Unit]\n')
  rmSync(`${machine.root}/etc/systemd/system/flotilla.service.d`, { recursive: true })
  await machine.run(['systemctl', 'restart', 'flotilla.service'])
  assert.deepEqual(await machine.install(), [`Record version ${ownVersion()}`, 'Restart flotilla.service'])
  rmSync(`${machine.root}/var/lib/ipfs`, { recursive: true })
  await assert.rejects(machine.plan(), /is missing: mount its disk/)
})

test('a Kubo that runs gets no user, folder or unit, also in later runs', async () => {
  await using running = await TestKubo.start()
  const machine = new TestMachine()
  const kubo = parseMultiaddr(running.address)
  await machine.install({ kubo })
  await machine.install()
  assert.deepEqual([...machine.users, ...machine.enabled], ['flotilla', 'flotilla.service'])
  assert.deepEqual((await machine.plan()).services, ['flotilla'])
  assert.equal((await machine.plan()).config.api.ipfsproxy?.nodeMultiaddress, kubo)
  assert.equal((await machine.plan()).config.flotilla.autoGc, false)
  await running.kill()
  await assert.rejects(new TestMachine().plan({ kubo }), /no Kubo answers/)
})

function moveNodeIntoHome(machine: TestMachine) {
  machine.write('/home/user/.nvm/node')
  rmSync(`${machine.root}/usr/bin/node`)
  symlinkSync(`${machine.root}/home/user/.nvm/node`, `${machine.root}/usr/bin/node`)
}

const obstacles: readonly (readonly [RegExp, (machine: TestMachine) => unknown])[] = [
  [/cannot listen on .*9095/, machine => machine.usedPorts.add(9095)],
  [/port 5001, which is in use.*--kubo/, machine => machine.usedPorts.add(5001)],
  [/already has an ipfs.service/, machine => machine.write('/etc/systemd/system/ipfs.service')],
  [/ipfs is not empty/, machine => machine.write('/var/lib/ipfs/config')],
  [/has data, but no service.json/, machine => machine.write('/var/lib/flotilla/data/CURRENT')],
  [/would run flotilla 0.1.0/, machine => Object.assign(machine, { version: '0.1.0' })],
  [/nvm\/node, which a service may not read/, moveNodeIntoHome]
]

for (const [message, arrange] of obstacles)
  test(`it is refused before the first step: ${message.source}`, async () => {
    const machine = new TestMachine()
    arrange(machine)
    await assert.rejects(machine.plan(), message)
  })

test('the command for the next machine repeats the content folder and the profile', () => {
  const commandFor = (options: Partial<InstallOptions>) =>
    /sudo flotilla install.*/.exec(nextSteps({ variables: {}, ...options }).join('\n'))?.[0]
  assert.equal(commandFor({}), 'sudo flotilla install --join -')
  assert.equal(
    commandFor({ content: '/mnt/disk/ipfs/', profile: 'wan' }),
    "sudo flotilla install --join - --content '/mnt/disk/ipfs' --profile wan"
  )
})

test('a disk that is too small is refused, with the space that is needed', async context => {
  const disk = await smallDisk(context, { mebibytes: 10 })
  if (disk === undefined) return
  await assert.rejects(new TestMachine(disk).plan(), /has only 10\.\d MB free, and Kubo needs 1\.0 GB/)
})
