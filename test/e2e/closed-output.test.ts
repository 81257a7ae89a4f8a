/** Exit code 0 means that the work was done, also if nobody reads the output, or the terminal goes away. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, mkdtempDisposable, open, readdir, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { lockFolder } from '../../cli/folder/lock.ts'
import { readFollowConfig } from '../../cli/follow/follow-file.ts'
import { allCommands, longLists } from '../../cli/main.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { isFault, refused } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { inline, testCid } from '../support/cids.ts'
import { bin } from '../support/command.ts'
import { commandsBelow } from '../support/command-names.ts'
import { CommandProcess, runInSharedProcess } from '../support/command-process.ts'
import { TestDaemon } from '../support/daemon.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { kuboProgram, TestKubo } from '../support/kubo.ts'
import { rejecting } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { freeBase } from '../support/ports.ts'
import { openTestServer } from '../support/rest.ts'
import { collect } from '../support/stream.ts'
import { testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cli/main.ts, cli/output.ts, cli/stop-signals.ts, cli/commands

/** A new command must be added here, or get a step below. */
const changingNothing = [
  ...longLists,
  ...['health', 'health metrics', 'health alerts', 'health graph', 'id', 'version', 'completion', 'config ls', 'config get'],
  ...['get', 'name ls', 'name show', 'name history', 'deny ls', 'publish ls', 'follow ls', 'backup check', 'state info'],
  ...['peers ls', 'peers invitations', 'peers plan', 'token ls', 'token show', 'secret status']
]
/** They would change the services of the machine that runs the test. */
const untried = ['install', 'migrate']

test('every command that changes something does its work with a closed output, or fails', { timeout: 300_000 }, async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-closed-'))
  const commands = await commandsBelow(allCommands)
  const world = new World(folder.path, commands)

  await onOnePeer(world)
  await onThreePeers(world)
  await withoutPeer(world)

  const expected = commands.filter(name => !changingNothing.includes(name) && !untried.includes(name))
  assert.deepEqual([...world.tried].sort(), expected.sort())
})

test('on real pipes that are closed, a list of pins is pinned to its end', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const child = spawn(process.execPath, [bin, 'pin', 'add', '-', '--host', server.url])
  child.stdout.destroy()
  child.stderr.destroy()
  child.stdin.end(Array.from({ length: 100 }, (_, seed) => `${testCid(seed)}\n`).join(''))
  const [code] = await once(child, 'exit')
  assert.deepEqual([code, (await cluster.pinset()).size], [0, 100])
})

test('output that cannot be stored is a failure, also of a list', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  await cluster.pin(testCid(1))
  await using readOnly = await open(bin, 'r')
  const child = spawn(process.execPath, [bin, 'pin', 'ls', '--host', server.url], { stdio: ['ignore', readOnly.fd, 'pipe'] })
  const [err, [code]] = await Promise.all([text(child.stderr ?? assert.fail()), once(child, 'exit')])
  assert.equal(code, 1)
  assert.match(err, /^flotilla: the output cannot be written, and is incomplete: .*\n$/)
})

class World {
  readonly folder: string
  readonly tried = new Set<string>()
  env: Readonly<Record<string, string>> = {}
  readonly #commands: readonly string[]

  constructor(folder: string, commands: readonly string[]) {
    this.folder = folder
    this.#commands = commands
  }

  /** Requires exit code 0, and that `isDone` holds afterwards. */
  async does(line: string, isDone: () => unknown, stdin = ''): Promise<void> {
    const { code, err } = await runInSharedProcess({ ...this.#callOf(line), stdin })
    assert.equal(code, 0, `${line}: ${err}`)
    assert.ok(await isDone(), `${line} has exited with 0, and its work is not done`)
  }

  /** For a command whose work is its output. */
  async fails(line: string, message: RegExp): Promise<void> {
    const { code, err } = await runInSharedProcess(this.#callOf(line))
    assert.notEqual(code, 0, line)
    assert.match(err, message)
  }

  /** For a command that runs until it is stopped. It also gets the signal of a terminal that closes. @returns what it has printed */
  async serves(line: string, port: number): Promise<string> {
    const call = this.#callOf(line)
    const running = CommandProcess.for(call)
    let out = ''
    const ended = running.run(call, { out: text => (out += text), err: () => {} })
    const isReady = async () => (await fetch(`http://127.0.0.1:${port}/health/ready`).catch(() => undefined))?.ok
    try {
      await until(`${line} serves`, isReady, 60_000)
      running.signal('SIGHUP')
      assert.ok((await fetch(`http://127.0.0.1:${port}/pins/${inline('late')}`, { method: 'POST' })).ok)
    } finally {
      running.signal('SIGTERM')
    }
    assert.equal((await ended).code, 0)
    return out
  }

  has(path: string): boolean {
    return existsSync(join(this.folder, path))
  }

  #callOf(line: string) {
    this.tried.add(this.#commands.findLast(name => `${line} `.startsWith(`${name} `)) ?? assert.fail(line))
    const env = { PATH: process.env.PATH, HOME: this.folder, ...this.env }
    return { words: line.split(' '), env, cwd: this.folder, output: 'closed' } as const
  }
}

function pinOf(api: Pick<ClusterApi, 'allocation'>, cid: Cid) {
  return api
    .allocation(cid, { consistency: 'linearizable' })
    .catch(error => (isFault(error, 'not_pinned') ? undefined : Promise.reject(error)))
}

async function onOnePeer(world: World): Promise<void> {
  await using kubo = await TestKubo.start()
  await using daemon = await TestDaemon.start(kubo.address)
  await using client = daemon.client()
  world.env = { FLOTILLA_HOST: daemon.rest, FLOTILLA_PATH: daemon.folder }
  const [a, b, c, d] = ['a', 'b', 'c', 'd'].map(name => inline(name)) as [Cid, Cid, Cid, Cid]
  const count = async () => (await collect(client.allocations())).length
  await mkdir(join(world.folder, 'site'))
  for (const name of ['index.html', 'b.html', 'c.html']) await writeFile(join(world.folder, 'site', name), name)

  await world.does('add -r site --wait', async () => (await count()) === 1)
  const [{ cid: site } = assert.fail()] = await collect(client.allocations())
  await world.does('pin add - --wait', async () => (await count()) === 4, `${a}\n${b}\n${c}\n`)
  await world.does(`pin edit ${a} --name edited`, async () => (await pinOf(client, a))?.name === 'edited')
  await world.does(`pin update ${a} ${d}`, () => pinOf(client, d))
  await world.does('state import', async () => (await pinOf(client, d))?.name === 'imported', `{"cid":"${d}","name":"imported"}`)
  await world.does(`pin rm ${b} ${c} ${d}`, async () => !(await pinOf(client, d)))
  await world.does(`trash restore ${b} ${c}`, async () => (await pinOf(client, b)) && pinOf(client, c))
  await world.does('trash empty --all --yes', async () => (await collect(client.trash())).length === 0)
  for await (const { cid } of client.allocations()) if (cid !== site) await client.unpin(cid)

  const snapshots = async () => (await readdir(join(world.folder, 'backup/snapshots'))).length
  await world.does('backup create backup', async () => (await snapshots()) > 0)
  const ofOne = await snapshots()
  await world.does('backup create backup', async () => (await snapshots()) > ofOne)
  await world.does('backup prune backup --keep 1 --yes', async () => (await snapshots()) === ofOne)
  await world.does(`backup get backup ${site} -o fetched`, () => world.has('fetched/c.html'))
  await world.fails(`backup get backup ${site} --car -`, /the CAR is incomplete/)
  await client.unpin(site)
  await world.does('backup restore backup', () => pinOf(client, site))
  const isErased = async () =>
    (await runInSharedProcess({ words: ['backup', 'ls', 'backup', site], env: {}, cwd: world.folder })).code !== 0
  await world.does(`backup erase backup ${site} --yes`, isErased)
  await world.does('backup expect 3h', async () => ((await client.overview()).backup?.dueAt ?? Number.NaN) < Date.now() + 4 * 3_600_000)

  const current = async (label = 'books') => (await client.name(label).catch(() => undefined))?.current
  await world.does('deploy site --name books', async () => (await current()) === 1)
  await world.does(`name set books ${a}`, async () => (await current()) === 2)
  await world.does('name rollback books', async () => (await current()) === 1)
  await world.does('name edit books --keep 7', async () => (await client.name('books'))?.keep === 7)
  await world.does('name export books books.key', () => world.has('books.key'))
  await world.fails('name export books -', /the key was not exported/)
  const labels = async () => (await collect(client.names())).map(({ label }) => label)
  await world.does('name rm books --yes', async () => (await labels()).length === 0)
  await world.does('name restore books', async () => (await labels()).includes('books'))
  await world.does('name rm books --delete-key --yes', async () => (await labels()).length === 0)
  await world.does('name import again books.key --sequence 9', async () => (await labels()).includes('again'))
  await world.does(`name track /ipns/${kubo.id} --name tracked`, async () => (await labels()).includes('tracked'))

  const rules = async () => (await collect(client.denyRules())).length
  await world.does(`deny add ${testCid(1)} ${testCid(2)} --reason test --yes`, async () => (await rules()) === 2)
  await world.does(`deny rm ${testCid(1)} ${testCid(2)}`, async () => (await rules()) === 0)
  await world.does('publish archive --address http://127.0.0.1:1', async () => (await client.publications()).length === 1)
  await world.does('publish rm archive', async () => (await client.publications()).length === 0)

  const form = new FormData()
  form.append('file', new Blob(['garbage']))
  const { Key: garbage } = JSON.parse((await kubo.call('block/put', form)).text)
  await world.does('ipfs gc --yes --json', async () => !(await kubo.call('refs/local')).text.includes(garbage))
  await world.fails('peers add', /the invitation is lost/)
  const [{ id } = assert.fail()] = await client.invitations()
  await world.does(`peers revoke ${id}`, async () => (await client.invitations()).every(({ state }) => state !== 'open'))
}

async function onThreePeers(world: World): Promise<void> {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  world.env = { FLOTILLA_HOST: server.url }
  const cids = [testCid(1), testCid(2)]
  const haveAll = async (status: string) =>
    (await collect(cluster.statuses({ cids }))).every(({ peers }) => peers.values().every(copy => copy.status === status))
  for (const command of ['pin recover', 'recover']) {
    for (const cid of cids) await cluster.unpin(cid).catch(() => {})
    await until('the copies are gone', () => cluster.kubos.every(({ pins }) => pins.size === 0))
    for (const cid of cids) cluster.hold(cid)
    for (const cid of cids) await cluster.pin(cid)
    await cluster.settled()
    await world.does(`pin cancel ${cids.join(' ')}`, () => until('both are cancelled', () => haveAll('pin_error')))
    for (const cid of cids) cluster.release(cid)
    // Nothing else retries a cancelled pin.
    await world.does(`${command} ${cids.join(' ')}`, () => until('both are pinned', () => haveAll('pinned')))
  }

  const setCount = async () => (await cluster.config()).settings.filter(({ source }) => source === 'cluster').length
  await world.does('config set replication_factor_min=1 replication_factor_max=2', async () => (await setCount()) === 2)
  await world.does('config unset replication_factor_min replication_factor_max', async () => (await setCount()) === 0)
  const pauses = async () => (await cluster.overview()).gcPauses?.length ?? 0
  await world.does('ipfs gc pause', async () => (await pauses()) > 0)
  await world.does('ipfs gc resume', async () => (await pauses()) === 0)

  await world.does('secret replace --keep-old', async () => (await cluster.secretStatus()).isReplacing)
  await world.does('secret end-old', async () => !(await cluster.secretStatus()).isReplacing)
  await world.fails('token add job', /the new secret of the token is lost: "flotilla token rotate job"/)
  await world.fails('token rotate job --json', /the new secret of the token is lost/)
  await world.does('token edit job --may read', async () => (await cluster.tokens())[0]?.may === 'read')
  await world.does('token rm job', async () => (await cluster.tokens()).length === 0)

  const members = async () => (await cluster.overview()).peers
  const duties = {
    'cordon peer-2': 'cordoned',
    'maintenance peer-2 --for 1h': 'maintenance',
    'drain peer-2': 'drained',
    'uncordon peer-2': 'full'
  }
  for (const [words, duty] of Object.entries(duties))
    await world.does(`peers ${words}`, async () => ((await members()).find(({ id }) => id === peerIds[2])?.duty ?? 'full') === duty)
  // The disks are even, so the plan is made up. The command prints it before it starts the balance.
  const plan = await cluster.planBalance()
  cluster.planBalance = async () => ({ ...plan, isEven: false, copies: 1 })
  cluster.startBalance = rejecting(refused('the start was asked for'))
  await world.fails('peers balance --yes', /the start was asked for/)
  await world.does('peers rm peer-2', async () => (await members()).length === 2)
  await using second = await openTestServer(cluster.member(1).peer)
  await world.does(`leave --host ${second.url}`, () => until('one member is left', async () => (await members()).length === 1))
}

async function withoutPeer(world: World): Promise<void> {
  const base = await freeBase(2)
  const at = (port: number) => `/ip4/127.0.0.1/tcp/${port}`
  const followFolder = join(world.folder, 'follower')
  world.env = {
    FLOTILLA_PATH: join(world.folder, 'peer'),
    FLOTILLA_FOLLOW_PATH: followFolder,
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_LISTENMULTIADDRESS: at(0),
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: at(base),
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(0),
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(0)
  }
  await using kubo = await FakeKubo.start()
  world.env = { ...world.env, CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api }
  await world.does('init', async () => JSON.parse(await readFile(join(world.folder, 'peer/identity.json'), 'utf8')).id)
  const log = await world.serves('daemon', base)
  assert.deepEqual(log.match(/"signal":"\w+"/g), ['"signal":"SIGTERM"'])

  const followed = async () => (await readFollowConfig(followFolder)).follows[0]
  await mkdir(followFolder, { mode: 0o700 })
  // As if a follower were running, which takes the list on.
  await using _lock = await lockFolder(followFolder)
  await world.does(`follow k51${'q'.repeat(59)}@127.0.0.1:1 --space 1GB --name archive`, followed)
  await world.does('follow pause archive', async () => (await followed())?.isPaused)
  await world.does('follow resume archive', async () => (await followed())?.isPaused === false)
  await world.does('follow tidy archive', async () => (await followed())?.confirmedAt)
  await world.does('follow rm archive', async () => (await followed())?.end === 'keep')

  world.env = {}
  await world.serves(`up --peers 1 --dir local --base-port ${base + 10} --ipfs ${await kuboProgram()}`, base + 10)
}
