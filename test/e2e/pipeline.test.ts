/** Pipelines on real Kubos. The tests hold an upload open, and count bytes. `bench/links.ts` measures the time. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid } from '../../src/types.ts'
import { blockFile } from '../support/block-files.ts'
import { blockOf } from '../support/dags.ts'
import type { KuboConfig } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { beginUpload } from '../support/open-upload.ts'
import { freeBase } from '../support/ports.ts'
import { Relay } from '../support/relay.ts'
import { settled } from '../support/settled.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/pipeline, proxy/kubo/pipeline, proxy/kubo/archives

const mib = 1 << 20
const owned = new AsyncDisposableStack()
let world: KuboWorld

before(async () => {
  // Each Kubo is reached only through a slow relay.
  const relay = owned.use(new Relay())
  const swarmPorts: number[] = []
  const open = (number: number) => relay.open(() => swarmPorts[number] ?? 0, { bytesPerSecond: 4 * mib })
  const ports = await Promise.all([0, 1, 2].map(open))
  const configure = (config: KuboConfig, number: number) => {
    swarmPorts[number] = Number(String(config.Addresses?.Swarm).split('/').at(-1))
    config.Addresses = { ...config.Addresses, Announce: [`/ip4/127.0.0.1/tcp/${ports[number]}`] }
  }
  // So is the peer of member 2.
  const port = await freeBase(1)
  const slowLink = {
    CLUSTER_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
    CLUSTER_ANNOUNCEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${await relay.open(port, { bytesPerSecond: 4 * mib })}`
  }
  const ownVariables = (number: number) => (number === 2 ? slowLink : {})
  const variables = { CLUSTER_METRICS_ENABLESTATS: 'true', CLUSTER_FLOTILLA_LOGLEVEL: 'debug' }
  world = owned.use(await KuboWorld.open({ peers: 3, configure, ownVariables, variables }))
})
after(() => owned.disposeAsync())

const proxy = (call: string) => `${world.peer(0).proxy}/api/v0/${call}`
const rest = (query = '') => `http://127.0.0.1:${world.peer(0).rest.split('/').at(-1)}/add?${query}`

const logLines = (pattern: RegExp) => world.daemons.flatMap(({ process }) => process.output.split('\n')).filter(line => pattern.test(line))

/** The MiB that members 1 and 2 receive in one way from now on. */
async function meter(way: 'pipeline' | 'bitswap' = 'pipeline') {
  const read = async (number: number) => {
    const metrics = await (await fetch(`http://${world.peer(number).metrics}/metrics`)).text()
    return Number(new RegExp(`^flotilla_copied_bytes_total{way="${way}"} (.*)`, 'm').exec(metrics)?.[1] ?? assert.fail(metrics)) / mib
  }
  const [one, two] = [await read(1), await read(2)]
  return async () => [(await read(1)) - one, (await read(2)) - two] as const
}

function begin(url: string, content: Buffer, token?: string) {
  return beginUpload(url, content, { peer: world.daemons.findLast(({ proxy }) => url.startsWith(proxy)) ?? world.peer(0), token })
}

const upload = async (...call: Parameters<typeof begin>) => (await begin(...call)).end()

/** Returns once both other members have blocks of an upload that has not ended. */
async function beginCopied(url: string, content: Buffer = randomBytes(12 * mib), token?: string) {
  const piped = await meter()
  const begun = await begin(url, content, token)
  await until('both have blocks', async () => Math.min(...(await piped())) >= 3).catch(error => {
    begun.abort()
    assert.fail([error, ...logLines(/pipeline/i).slice(-5)].join('\n'))
  })
  return begun
}

async function assertWhole(cid: Cid, holders = [0, 1, 2]) {
  await until('the copies exist', async () => String(await world.holders(cid)) === String(holders), 90_000)
  for (const number of holders) {
    await using kubo = kuboClient(world.kubo(number).address, { timeoutMs: 60_000 })
    assert.equal(await kubo.missing({ cid, mode: 'recursive' }), null)
  }
}

const inMebibytes = 'add?cid-version=1&chunker=size-1048576'

/** How many leaves the Kubo of a member has of a file that is added {@link inMebibytes}. */
function storedLeaves(number: number, content: Buffer) {
  const leaves = Array.from({ length: content.length / mib }, (_, at) => blockOf(content.subarray(at * mib, (at + 1) * mib)))
  return leaves.filter(({ cid }) => existsSync(blockFile(world.kubo(number), cid))).length
}

async function restart(number: number, variables = {}) {
  await world.kill(number)
  await world.start(number, variables)
  await settled(world.daemons)
  await until('all is well', async () => (await world.peer(0).client.overview()).problems.length === 0, 60_000)
}

// This comes first, because Kubo reads all its pins for each block that it removes.
test('a denied file that is uploaded again leaves every member before it counts as removed, also one that was down', async () => {
  const content = randomBytes(12 * mib)
  const cid = await upload(proxy(`${inMebibytes}&only-hash=true`), content)
  await world.peer(0).client.deny(cid, { reason: 'complaint' })
  const begun = await beginCopied(proxy(inMebibytes), content)
  await world.kill(1)
  await assert.rejects(begun.end(), /taken down/)
  await until('the others have removed it', () => storedLeaves(0, content) + storedLeaves(2, content) === 0, 90_000)
  await world.kill(0)
  assert.ok(storedLeaves(1, content) > 0)

  await Promise.all([world.start(0), world.start(1)])

  const state = async () => (await collect(world.peer(2).client.denyRules({ cid })))[0]?.state
  await until('it is removed', async () => (await state()) === 'removed', 90_000)
  assert.equal(storedLeaves(1, content), 0)
  await world.peer(0).client.removeDenyRule(cid)
  await settled(world.daemons)
})

const archive = async () => {
  const [cid] = await world.content(1, { bytes: 12 * mib })
  const bytes = await (await fetch(`${world.source.url}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })).bytes()
  await world.source.call('repo/gc')
  return Buffer.from(bytes)
}

for (const [name, beginCase] of Object.entries({
  add: () => beginCopied(proxy('add')),
  'add with CIDv1 and large chunks': () => beginCopied(proxy('add?cid-version=1&chunker=size-1048576')),
  'add with the trickle layout': () => beginCopied(proxy('add?trickle=true')),
  'add with CIDv1 and no raw leaves': () => beginCopied(proxy('add?cid-version=1&raw-leaves=false')),
  'dag/import': async () => beginCopied(proxy('dag/import'), await archive()),
  'the upload of the REST API': () => beginCopied(rest())
}))
  test(`${name} is copied while it arrives, and Bitswap sends only its beginning`, async () => {
    const fetched = await meter('bitswap')
    await assertWhole(await (await beginCase()).end())
    // Bitswap may get each block from both other members.
    assert.ok(Math.max(...(await fetched())) < 8, `${await fetched()} MiB`)
  })

test('blocks that a holder has are not sent again', async () => {
  const content = randomBytes(8 * mib)
  await assertWhole(await upload(proxy('add'), content))
  const piped = await meter()
  await assertWhole(await upload(proxy('add'), content.fill(1, 6 * mib, 6 * mib + 100)))
  for (const received of await piped()) assert.equal(received.toFixed(2), '0.25')
})

test("a customer's two copies go to the member that has received the blocks, and the third gets none", async () => {
  const { token } = await world.peer(0).client.addToken('shop', { may: 'pin', prefix: 'shop/', bytesMax: 100 * mib, copiesMax: 2 })
  for (const url of [proxy('add'), rest(), proxy('add'), rest()]) {
    const piped = await meter()
    const cid = await upload(url, randomBytes(5 * mib), token.reveal())
    await collect(world.peer(0).client.follow(cid))
    await assertWhole(cid, [0, ...(await piped()).flatMap((received, at) => (received > 0 ? [at + 1] : []))])
    assert.equal((await world.holders(cid)).length, 2)
  }
})

test('small uploads, unusual chunkers and uploads that pin nothing get no pipeline', async () => {
  const piped = await meter()
  const pipelines = () => logLines(/"hasPipeline":true/).length
  const earlier = pipelines()
  for (const url of [proxy('add?pin=false'), proxy('add?only-hash=true'), rest('no-pin=true')]) await upload(url, randomBytes(7 * mib))
  await assertWhole(await upload(proxy('add'), randomBytes(mib)))
  await assertWhole(await upload(proxy('add?chunker=buzhash'), randomBytes(5 * mib)))
  assert.deepEqual([pipelines() - earlier, await piped()], [0, [0, 0]])
})

test('a pin of what one member has is passed along if its link is slow', async () => {
  const cid = await upload(`${world.peer(2).proxy}/api/v0/add?pin=false`, randomBytes(48 * mib))
  const piped = await meter()
  await world.peer(1).client.pin(cid)
  await assertWhole(cid)
  assert.ok((await piped())[0] > 8, `${await piped()} MiB`)
})

test('an upload that breaks off leaves no pin', async () => {
  const pins = () => Promise.all(world.kubos.map(async kubo => (await kubo.call('pin/ls?type=recursive')).text))
  const earlier = await pins()
  ;(await beginCopied(proxy('add'))).abort()
  await until('Kubo has ended the call', async () => !(await world.kubo(0).running()).includes('add'))
  assert.deepEqual(await pins(), earlier)
})

test('a garbage collection in mid-upload costs no copy', async () => {
  const begun = await beginCopied(proxy('add'))
  assert.match((await world.kubo(1).call('repo/gc')).text, /Key/)
  await assertWhole(await begun.end(randomBytes(4 * mib)))
})

test("the cluster's own collection skips a member that receives an upload, however slowly it arrives", async () => {
  const content = randomBytes(12 * mib)
  const begun = await beginCopied(proxy(inMebibytes), content)
  const before = storedLeaves(1, content)
  // No batch arrives while the collection waits.
  const errors = (await collect(world.peer(1).client.collectGarbage({ which: 'local' }))).map(({ error }) => error)
  assert.match(errors.join(), /receiving the copy of an upload/)
  assert.ok(storedLeaves(1, content) >= before)
  await assertWhole(await begun.end())
})

test('a file that is pinned already goes to no other member, whether a holder takes the upload or not', async () => {
  const content = randomBytes(12 * mib)
  const cid = await upload(proxy(`${inMebibytes}&replication=1&user-allocations=${await world.idOf(0)}`), content)
  for (const number of [0, 1]) {
    const begun = await begin(`${world.peer(number).proxy}/api/v0/${inMebibytes}`, content)
    // A pipeline would have sent a batch by then.
    await sleep(2_000)
    await begun.end()
    assert.equal(storedLeaves(2, content), 0)
  }
  await assertWhole(cid, [0])
})

// Evidence for: A member is sick
test('a holder that is killed in mid-upload fails neither the call nor the other copies', async () => {
  const begun = await beginCopied(proxy('add'))
  await world.kill(1)
  const cid = await begun.end(randomBytes(8 * mib))
  assert.deepEqual(await world.holders(cid), [0, 2])
  await restart(1)
  await assertWhole(cid)
})

test('a member that has turned pipelines off gets its copy by Bitswap, and starts none', async () => {
  await restart(1, { CLUSTER_FLOTILLA_PIPELINECOPIES: 'false' })
  const piped = await meter()
  await assertWhole(await upload(`${world.peer(1).proxy}/api/v0/add`, randomBytes(6 * mib)))
  assert.deepEqual(await piped(), [0, 0])
  await assertWhole(await upload(proxy('add'), randomBytes(8 * mib)))
  assert.deepEqual((await piped()).map(Boolean), [false, true])
})
