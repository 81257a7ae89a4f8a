/** Content stays in its private swarm, on real Kubos. The tests of the cluster build on each other. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setSetting } from '../../cli/up/local-kubo.ts'
import { swarmKindOf } from '../../cluster/kubo/swarm-kind.ts'
import type { Cid } from '../../src/types.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { type KuboOptions, TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { beginUpload } from '../support/open-upload.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/admission, cluster/content

const owned = new AsyncDisposableStack()
const timeoutMs = 60_000
const bytes = Buffer.from('confidential')
let daemons: Daemons
let source: TestKubo
let other: TestKubo
let first: Daemon
let second: Daemon
let cid: Cid

/** The Bitswap of the source sends nothing, so every copy comes through the peers. */
before(async () => {
  source = owned.use(await TestKubo.prepare({ configure: config => (config.Bitswap = { ServerEnabled: false }) }))
  other = owned.use(await TestKubo.prepare())
  await Promise.all([restart(source, 'a'), restart(other, 'a')])
  daemons = owned.use(await Daemons.open({ peers: 2 }))
  first = await startPeer(0, source)
  second = await startPeer(1, other)
  await settled([first, second])
})
after(() => owned.disposeAsync())

async function startPeer(number: number, { address }: TestKubo): Promise<Daemon> {
  const variables = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: address, CLUSTER_IPFSPROXY_NODEMULTIADDRESS: address, CLUSTER_MDNSINTERVAL: '0s' }
  const daemon = await daemons.start(number, { ...variables, CLUSTER_FLOTILLA_LOGLEVEL: 'debug' })
  await daemon.process.logs('ready')
  return daemon
}

/** @param digit of which the key consists */
async function restart(kubo: TestKubo, digit: string | null): Promise<void> {
  const file = join(kubo.folder, 'swarm.key')
  await kubo.kill()
  await (digit === null ? rm(file, { force: true }) : writeFile(file, `/key/swarm/psk/1.0.0/\n/base16/\n${digit.repeat(64)}\n`))
  await kubo.run()
}

/** Only one of the two Kubos can take these uploads. */
const oneIsEnough = 'replication-min=1&replication-max=-1'

function upload(text: string): Promise<Response> {
  const body = new FormData()
  body.append('file', new Blob([text]))
  return fetch(`${first.proxy}/api/v0/add?cid-version=1&${oneIsEnough}`, { method: 'POST', body, signal: AbortSignal.timeout(timeoutMs) })
}

/**
 * The proxy takes up to half a second to use a Kubo again that was frozen. It relays no `id`. A connection that has reached Kubo ends when
 * Kubo does, so the probe leaves none for a later upload to reuse.
 */
async function runSource(): Promise<void> {
  await source.run()
  const probe = () => fetch(`${first.proxy}/api/v0/id`, { method: 'POST', headers: { connection: 'close' } })
  await until('the proxy uses its Kubo', async () => (await probe()).ok, timeoutMs)
}

const hasCopy = async () => (await other.call(`block/stat?offline=true&arg=${cid}`)).status === 200
const baseVersionStatus = async () =>
  (await fetch(`http://127.0.0.1:${second.rest.split('/').at(-1)}/names/files?name=site&version=1`)).status
const keyProblem = async () => (await first.client.overview()).problemDetails?.find(({ code }) => code === 'kubo-lacks-swarm-key')

/** Skips the backoffs of the tracker and of the supplier. */
async function fetchAgain(): Promise<void> {
  await second.process.kill()
  second = await startPeer(1, other)
  await second.client.recover(cid)
}

/** @param from an offset in the log. Blocks may also have been refused earlier, before the Kubos were first connected */
async function assertGetsNothing(from = 0): Promise<void> {
  const hasRefused = () => /swarm\.key.*overdue blocks were not supplied/.test(second.process.output.slice(from))
  await until('the blocks are refused or copied', async () => hasRefused() || (await hasCopy()), timeoutMs)
  assert.equal(await hasCopy(), false)
  assert.equal(await baseVersionStatus(), 409)
}

test('within a private swarm, blocks and relayed uploads pass', async () => {
  cid = ((await (await upload(String(bytes))).json()) as { Hash: Cid }).Hash
  await first.client.deploy('site', [{ path: 'index.html', content: new Blob(['internal']) }])
  await until('the copy is there', hasCopy, timeoutMs)
  assert.ok(await second.client.name('site', { consistency: 'linearizable' }))
  assert.equal(await baseVersionStatus(), 200)
  // An upload is relayed only to a Kubo that this peer has seen connected to its own. If the other one has dialled, that takes seconds.
  await first.process.says('"partners":1,"msg":"swarm of kubo changed"')
  source.freeze()
  assert.equal((await upload('relayed from a frozen Kubo')).status, 200)
  await source.kill()
  assert.equal((await upload('relayed')).status, 200)
  await runSource()
})

test('a Kubo that comes back under its id without its key gets no copy, restore or upload, health names it, and a backup still reads', async () => {
  await other.kill()
  await other.empty()
  const logLength = second.process.output.length
  await other.run()
  await second.client.recover(cid)

  await assertGetsNothing(logLength)
  await assert.rejects(
    second.client.writeBlocks([{ cid, bytes }]),
    /peer-1: this peer's Kubo lacks the swarm.key that the Kubo of peer-0 has/
  )
  const [read] = await Array.fromAsync(second.client.readBlocks([{ cid, root: cid }]))
  assert.ok(read && 'bytes' in read && bytes.equals(read.bytes))
  assert.deepEqual((await until('health', keyProblem, timeoutMs)).peers, [(await second.client.id()).id])
  assert.equal((await upload('does not wait for that member')).status, 200)
  await source.kill()
  assert.equal((await upload('not relayed')).status, 502)
  await runSource()
})

test('a Kubo with another key gets nothing either', async () => {
  await restart(other, 'b')
  await fetchAgain()
  await until('the key is noticed', async () => (await keyProblem()) === undefined, timeoutMs)
  await assertGetsNothing()
  const large = await beginUpload(`http://127.0.0.1:${first.rest.split('/').at(-1)}/add?wait=committed`, randomBytes(16 << 20), {
    peer: first
  })
  await large.end()
  await until('the pipeline has ended', () => /cannot read from this member.*dropped from a pipeline/.test(first.process.output), timeoutMs)
  assert.ok(JSON.parse((await other.call('repo/stat')).text).RepoSize < 1 << 20)
})

test('the content of a Kubo without a key is copied without a connection', async () => {
  await restart(source, null)
  await fetchAgain()
  await until('the copy is there', hasCopy, timeoutMs)
})

test('a key is found behind address filters, and a Kubo that shows no evidence is not taken for public', async () => {
  const kindOf = async (digit: string | null, options: KuboOptions) => {
    await using kubo = await TestKubo.prepare(options)
    await restart(kubo, digit)
    await using client = kuboClient(kubo.address, { timeoutMs })
    return await until('Kubo is not too busy', () => swarmKindOf(client, {}).catch(() => undefined), timeoutMs)
  }
  const setting = (key: string, value: unknown): KuboOptions => ({ configure: config => setSetting(config, key, value) })
  const filtered = setting('Swarm.AddrFilters', ['/ip4/0.0.0.0/ipcidr/0'])
  assert.equal(await kindOf(null, filtered), 'public')
  assert.equal(await kindOf('a', filtered), 'private')
  assert.equal(await kindOf('a', setting('Addresses.Swarm', ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/udp/0/quic-v1'])), 'private')
  // What follows from `unknown` is in `admission.test.ts`.
  assert.equal(await kindOf('a', { flags: ['--offline'] }), 'unknown')
  assert.equal(await kindOf(null, setting('Swarm.Transports.Network', { QUIC: false, WebTransport: false })), 'unknown')
})
