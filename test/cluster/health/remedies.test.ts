/** Problems of real peers in memory end once their advice is followed. `test/e2e/remedies.test.ts` has those that need real Kubos. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { foreignPins } from '../../../cli/daemon/foreign-pins.ts'
import { commandLine } from '../../../cli/main.ts'
import type { Peer } from '../../../cluster/peer.ts'
import { pinKey } from '../../../cluster/state/pin-rows.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import { testCid } from '../../support/cids.ts'
import { answeredOnTerminal, runner, withoutTerminal } from '../../support/command.ts'
import { Dags } from '../../support/dags.ts'
import { kuboIds, peerIds } from '../../support/peer-ids.ts'
import { advised, untilEnded, untilProblem } from '../../support/remedies.ts'
import { openTestServer } from '../../support/rest.ts'
import { answering, type TestClusterOptions, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

const [first, second, third] = peerIds
assert.ok(first && second && third)
const cid = testCid(1)
const folder = await mkdtemp(join(tmpdir(), 'flotilla-remedies-'))
after(() => rm(folder, { recursive: true }))

async function serve(peer: Peer) {
  const server = await openTestServer(peer)
  after(() => server[Symbol.asyncDispose]())
  /** @returns the output of a command that has succeeded */
  const run = async (words: readonly string[]) => {
    const { code, out, err } = await runner(server.url)(...words)
    assert.equal(code, 0, `${words.join(' ')}: ${out}${err}`)
    return out
  }
  return { run, url: server.url }
}

async function open({ settings, ...options }: TestClusterOptions = {}) {
  const cluster = await testCluster({ ...options, settings: { informerIntervalMs: 300, ...settings } })
  return { cluster, ...(await serve(cluster)) }
}

test('every command in the message of a problem is complete, and the command line accepts it', async () => {
  const root = join(import.meta.dirname, '../../..')
  const textOf = (file: string) => readFileSync(join(root, file), 'utf8')
  const files = [
    ...globSync('cluster/**/*.ts', { cwd: root }).filter(file => /\bdetected(In)?\(/.test(textOf(file))),
    // Their sentences become problems elsewhere.
    ...[
      'cluster/peers/why-not-ready.ts',
      'cluster/consensus/members/reach.ts',
      'cluster/state/store/damage.ts',
      'cli/daemon/foreign-pins.ts'
    ]
  ]
  const values: Record<string, string> = { N: '2', '<duration|never>': '8d' }
  const commands = new Set(files.flatMap(file => [...textOf(file).matchAll(/"(flotilla [^"]+)"/g)].map(([, command = '']) => command)))
  // A note names only the command.
  commands.delete('flotilla config set')
  assert.ok(commands.size > 30)
  for (const command of commands) {
    const parsed = new Error('parsed')
    const parser = commandLine(advised(`"${command}"`, 'flotilla', values), '').middleware(() => Promise.reject(parsed))
    await assert.rejects(async () => parser.parseAsync(), parsed, command)
  }
})

test('state-differs: the pins of the diverged peer are saved, and the problem ends with its removal', async () => {
  const { cluster, run } = await open({ peers: 3 })
  const { peer: diverged, store } = cluster.member(2)
  await cluster.pin(testCid(2))
  // A peer that holds no copy of a pin does not have it in its cache.
  await cluster.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [first] })
  const isStored = async (key: Uint8Array) => (await store.get(key)) && key
  // The state is in one of two spaces of keys.
  const keyIn = (space: string) => Buffer.concat([Buffer.from(space), pinKey(cidBytes(cid))])
  const key = await until('the peer has stored the pin', async () => (await isStored(keyIn('0/'))) ?? isStored(keyIn('1/')))
  const value = (await store.get(key)) ?? assert.fail()
  // Without the row it misses the unpin. With the row back, its store is consistent, as after a bug.
  await store.write([{ type: 'delete', key }], { sync: false })
  await cluster.unpin(cid)
  await diverged.allocation(testCid(2), { consistency: 'linearizable' })
  await store.write([{ type: 'put', key, value }], { sync: false })

  const problem = await untilProblem(cluster, 'state-differs')
  assert.deepEqual(problem.peers, [third])
  const file = join(folder, 'pins.ndjson')
  await (await serve(diverged)).run(advised(problem, 'flotilla state export', { 'pins.ndjson': file }))
  assert.ok((await readFile(file, 'utf8')).includes(cid))
  await run(advised(problem, 'flotilla peers rm'))
  await untilEnded(cluster, 'state-differs')
})

for (const name of ['cleanup', ''])
  test(`mass-removal by "${name}" ends with the command that undoes it`, async () => {
    const { cluster, run } = await open({ settings: { massRemovalThreshold: 3, unpinDelayMs: 3_600_000 } })
    const cids = [1, 2, 3, 4, 5, 6].map(testCid)
    for (const one of cids) await cluster.pin(one)
    await cluster.settled()
    for (const one of cids) await cluster.unpin(one, { author: { name, address: '' } })
    await run(advised(await untilProblem(cluster, 'mass-removal'), 'flotilla trash restore'))
    await untilEnded(cluster, 'mass-removal')
    assert.equal((await cluster.pinset()).size, cids.length)
  })

test('holders-unreachable: the pins are listed, and a collection asks first', { skip: withoutTerminal }, async () => {
  const { cluster, run, url } = await open({ peers: 2, prepare: kubo => kubo.faults.set('repo/gc', answering()) })
  await cluster.pin(cid, { replicationMin: 1, replicationMax: 1, userAllocations: [second] })
  await cluster.settled()
  await cluster.member(1).kubo.stop()
  const problem = await untilProblem(cluster, 'holders-unreachable')
  assert.match(await run(advised(problem, 'flotilla status')), new RegExp(cid))
  assert.match(await answeredOnTerminal(url, 'flotilla ipfs gc', 'n'), /may delete their last blocks.*nothing was changed\nexit 1/s)
  assert.equal(cluster.member(0).kubo.count('repo/gc'), 0)
  await untilProblem(cluster, 'kubo-unreachable')
  await cluster.member(1).kubo.start()
  for (const code of ['holders-unreachable', 'kubo-unreachable'] as const) await untilEnded(cluster, code)
})

test('pins-failed ends with a retry', async () => {
  const { cluster, run } = await open({ peers: 2 })
  const { faults } = cluster.member(1).kubo
  faults.set(`pin/add ${cid}`, { type: 'error', message: 'not now' })
  await cluster.pin(cid)
  const problem = await untilProblem(cluster, 'pins-failed')
  assert.match(await run(advised(problem, 'flotilla status')), /not now/)
  faults.clear()
  await run(advised(problem, 'flotilla pin recover', { '<cid>': cid }))
  await untilEnded(cluster, 'pins-failed')
})

test('too-few-members ends with the lower minimum, and pins work then', async () => {
  const { cluster, run } = await open()
  await cluster.changeConfig({ set: { replication_factor_min: '3', replication_factor_max: '3' } })
  await run(advised(await untilProblem(cluster, 'too-few-members'), 'flotilla config set'))
  await untilEnded(cluster, 'too-few-members')
  await cluster.pin(cid)
})

test('pins-cannot-move, and too-few-peers-for-pins after a removal, end once a Kubo has space', async () => {
  // A new leader moves no pins for this long.
  const file = { flotilla: { repin_delay: '2s' } }
  const { cluster } = await open({ peers: 3, files: [file, file, file] })
  const { kubo } = cluster.member(1)
  await cluster.pin(cid, { replicationMin: 2, replicationMax: 2, userAllocations: [first, third] })
  await cluster.settled()
  const fill = async () => {
    kubo.repoBytes = kubo.maxBytes
    await untilProblem(cluster, 'kubo-full')
  }
  await fill()
  await cluster.setDuty(third, 'drained')
  await untilProblem(cluster, 'pins-cannot-move')
  kubo.repoBytes = 0
  await untilEnded(cluster, 'pins-cannot-move')
  await until('the pin has moved', () => kubo.pins.has(cid))

  await cluster.setDuty(third, 'full')
  await cluster.pin(testCid(2), { replicationMin: 2, replicationMax: 2, userAllocations: [first, third] })
  await cluster.settled()
  await fill()
  await cluster.removePeer(third, { force: true })
  await untilProblem(cluster, 'too-few-peers-for-pins')
  kubo.repoBytes = 0
  await untilEnded(cluster, 'too-few-peers-for-pins')
  await until('the pin has its second copy', () => kubo.pins.has(testCid(2)))
})

test('two-secrets ends with the end of the old one', async () => {
  const { cluster, run } = await open({ peers: 2 })
  await cluster.replaceSecret({ keepOld: true })
  const problem = await untilProblem(cluster, 'two-secrets')
  assert.match(await run(advised(problem, 'flotilla secret status')), /both, and uses the new one/)
  await run(advised(problem, 'flotilla secret end-old'))
  for (const number of [0, 1]) await untilEnded(cluster.member(number).peer, 'two-secrets')
})

test('kubo-shared ends once one Kubo has another identity, and kubo-outdated after an upgrade', async () => {
  const { cluster } = await open({ peers: 2 })
  const { kubo } = cluster.member(1)
  const restart = async (changes: Pick<typeof kubo, 'id' | 'version'>) => {
    await kubo.stop()
    await untilProblem(cluster, 'kubo-unreachable')
    Object.assign(kubo, changes)
    await kubo.start()
  }
  const sound = { id: kubo.id, version: kubo.version }
  await restart({ id: kuboIds[0] ?? '', version: '0.20.0' })
  for (const code of ['kubo-shared', 'kubo-outdated'] as const) await untilProblem(cluster, code)
  await restart(sound)
  for (const code of ['kubo-unreachable', 'kubo-shared', 'kubo-outdated'] as const) await untilEnded(cluster, code)
})

test('clock-wrong ends once the time is set', async () => {
  let offsetMs = 3_600_000
  const { cluster } = await open({ peers: 3, wallMs: number => Date.now() + (number === 1 ? offsetMs : 0) })
  await untilProblem(cluster, 'clock-wrong')
  offsetMs = 0
  await untilEnded(cluster, 'clock-wrong')
})

test('pins-not-imported ends with the import', async () => {
  await mkdir(join(folder, 'raft'))
  await writeFile(join(folder, 'raft', 'raft.db'), '')
  const { cluster, run } = await open({ settings: { wayToPins: await foreignPins(folder) } })
  const file = join(folder, 'pins.json')
  await writeFile(file, `${cid}\n`)
  await run(advised(await untilProblem(cluster, 'pins-not-imported'), 'flotilla state import', { 'pins.json': file }))
  await untilEnded(cluster, 'pins-not-imported')
})

test('takedown-pending: the list of rules says what the peer waits for', async () => {
  let offsetMs = 0
  const { cluster, url } = await open({ wallMs: () => Date.now() + offsetMs })
  const { faults } = cluster.member(0).kubo
  await cluster.pin(new Dags().node([]))
  await cluster.settled()
  faults.set('refs', { type: 'error', status: 403, message: 'Access Denied', isText: true })
  await cluster.deny(cid, { reason: 'complaint' })
  await untilProblem(cluster, 'block-index-stuck')
  const detail = async () => (await Array.fromAsync(cluster.denyRules()))[0]?.peers[0]?.detail
  await until('the takedown waits for the index', async () => (await detail())?.includes('Access Denied'))
  offsetMs = 11 * 60_000
  const problem = await untilProblem(cluster, 'takedown-pending')
  const { err } = await runner(url)(...advised(problem, 'flotilla deny ls'))
  assert.match(err, /peer-0 +pending: it is indexing its pins.*Access Denied/)
})
