/**
 * One member of three is sick, and calls through a healthy one go on. The merge gate runs a sample. The long run has every sickness, of the
 * leader and of another member, for each replication, and asserts the durations.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { create } from 'kubo-rpc-client'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { checkDuration, isLongRun } from '../support/long-run.ts'
import { type Sickness, sicknesses } from '../support/sicknesses.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

type Row = readonly [keyof typeof sicknesses, 'the leader' | 'another member']

const allRows = (Object.keys(sicknesses) as Row[0][]).flatMap((name): Row[] => [
  [name, 'another member'],
  [name, 'the leader']
])
const replications: readonly { name: string; min: number; max: number; sample: readonly Row[] }[] = [
  {
    name: 'copies everywhere',
    min: -1,
    max: -1,
    sample: [
      ['Kubo is frozen', 'the leader'],
      ['Kubo is out of disk', 'another member']
    ]
  },
  {
    name: '2 copies',
    min: 2,
    max: 2,
    sample: [
      ['Kubo is in a long collection', 'another member'],
      ['peer is frozen', 'the leader']
    ]
  },
  { name: '2 to 3 copies', min: 2, max: 3, sample: [['Kubo is stopped', 'another member']] }
]
const members = [0, 1, 2]
/** Far less than `repin_delay` and the timeout of a pin. */
const hangMs = 60_000

/** Makes each kind of call through one member, and records the durations. */
class Caller {
  readonly durations = new Map<string, number[]>()
  readonly #world: KuboWorld
  readonly #member: number

  constructor(world: KuboWorld, member: number) {
    this.#world = world
    this.#member = member
  }

  async round(site = 'site'): Promise<void> {
    const { client, proxy, gateway } = this.#world.peer(this.#member)
    const ipfs = create({ url: proxy })
    const { source } = this.#world
    const outside = randomBytes(300_000)
    const { cid } = await create({ url: source.url }).add(outside, { pin: false })
    const added = await this.#timed('add', signal => ipfs.add(randomBytes(300_000), { signal }))
    await this.#timed('pin add', signal => ipfs.pin.add(cid, { signal }))
    const served = await this.#timed('gateway read', async signal => (await fetch(`http://${gateway}/ipfs/${cid}`, { signal })).bytes())
    assert.ok(outside.equals(served))
    assert.ok(outside.equals(Buffer.concat(await this.#timed('cat', signal => Array.fromAsync(ipfs.cat(cid, { signal }))))))
    await this.#timed('pin rm', signal => ipfs.pin.rm(added.cid, { signal }))
    await this.#timed('deploy', signal => client.deploy(site, [{ path: 'index.html', content: new Blob([randomBytes(100)]) }], { signal }))
  }

  async rounds(): Promise<this> {
    for (let round = 0; round < (isLongRun ? 15 : 1); round++) await this.round()
    return this
  }

  medianMs(call: string): number {
    const sorted = this.durations.get(call)?.toSorted((a, b) => a - b) ?? []
    return sorted[sorted.length >> 1] ?? assert.fail(`no ${call} was made`)
  }

  get longestMs(): number {
    return Math.max(...[...this.durations.values()].flat())
  }

  async #timed<T>(call: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const beganMs = performance.now()
    const result = await work(AbortSignal.timeout(hangMs)).catch(error => assert.fail(`${call} failed: ${error.message}`))
    this.durations.set(call, [...(this.durations.get(call) ?? []), performance.now() - beganMs])
    return result
  }
}

async function untilHealthy(world: KuboWorld): Promise<void> {
  let problems: readonly string[] = []
  const isHealthy = async (member: number) => {
    const overview = await world.peer(member).client.overview()
    problems = overview.problems
    return problems.length === 0 && overview.peers.every(({ freeBytes, queued, pinning }) => freeBytes && queued + pinning === 0)
  }
  for (const member of world.daemons.keys())
    await until('all is well', () => isHealthy(member), 120_000).catch(error => assert.fail(`${error} ${problems}`))
}

/** As `ipfs pin remote add`, which polls the pinning service. */
async function pinRemotely(world: KuboWorld, member: number): Promise<void> {
  const [url, [cid]] = [`${world.peer(member).pinning}/pins`, await world.content(1)]
  const posted = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ cid }) })
  const { requestid } = JSON.parse(await posted.text())
  await until('the pinning service says pinned', async () => {
    const { status } = JSON.parse(await (await fetch(`${url}/${requestid}`)).text())
    assert.notEqual(status, 'failed')
    return status === 'pinned'
  })
}

async function runRow(world: KuboWorld, [name, role]: Row): Promise<void> {
  const sickness: Sickness = sicknesses[name]
  await untilHealthy(world)
  const ids = await Promise.all(members.map(member => world.idOf(member)))
  const { leader } = await world.peer(0).client.overview()
  const sick = ids.findIndex(id => (id === leader) === (role === 'the leader'))
  const healthy = (sick + 1) % members.length
  const before = await new Caller(world, healthy).rounds()

  // Clients call without a pause, from before the fault until `health` names it.
  const during = new Caller(world, healthy)
  let isKnown = false
  const clients = Promise.allSettled(
    ['a', 'b', 'c'].map(async site => {
      while (!isKnown) await during.round(site)
    })
  )
  await using cleanUp = new AsyncDisposableStack()
  try {
    await until('calls are under way', () => during.durations.size > 0, hangMs)
    const end = await sickness.begin(world, sick)
    cleanUp.defer(async () => void (await end()))
    await until(
      `health reports ${sickness.problem}`,
      async () => {
        const { problemDetails = [] } = await world.peer(healthy).client.overview()
        return problemDetails.some(({ code, peers }) => code === sickness.problem && peers.some(id => id === ids[sick]))
      },
      hangMs
    )
  } finally {
    isKnown = true
  }
  for (const client of await clients) if (client.status === 'rejected') throw client.reason
  checkDuration('the longest call at the start of the fault', { tookMs: during.longestMs, limitMs: 10_000 })

  await pinRemotely(world, healthy)
  const later = await new Caller(world, healthy).rounds()
  for (const call of before.durations.keys())
    checkDuration(`a later ${call}`, { tookMs: later.medianMs(call), limitMs: Math.ceil(2 * before.medianMs(call)) })
}

/** The CIDs that do not have exactly `copies` copies if they are pinned in the cluster, and none otherwise. */
async function withWrongCopies(world: KuboWorld, copies: number): Promise<readonly Cid[]> {
  const agreed = new Set((await Array.fromAsync(world.peer(0).client.allocations())).map(({ cid }) => cid))
  const lists = await Promise.all(world.kubos.map(async kubo => JSON.parse((await kubo.call('pin/ls?type=recursive')).text).Keys))
  const all = new Set([...agreed, ...lists.flatMap(Object.keys).map(cid => parseCid(cid))])
  return [...all].filter(cid => lists.filter(list => cid in list).length !== (agreed.has(cid) ? copies : 0))
}

for (const { name, min, max, sample } of replications)
  test(`with ${name}, no call through a healthy member fails, and afterwards every pin has exactly its copies`, {
    timeout: isLongRun ? 900_000 : 300_000
  }, async t => {
    const rows = isLongRun ? allRows : sample
    const disks: string[] = []
    for (const _ of rows.some(([sickness]) => sickness === 'Kubo is out of disk') ? members : []) {
      const disk = await smallDisk(t, { mebibytes: 600 })
      if (disk === undefined) return
      disks.push(disk)
    }
    await using world = await KuboWorld.open({
      peers: 3,
      hasGateways: true,
      within: member => disks[member],
      configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' }),
      variables: { CLUSTER_REPLICATIONFACTORMIN: String(min), CLUSTER_REPLICATIONFACTORMAX: String(max) }
    })
    // Every new Kubo pins the empty folder.
    const initial = JSON.parse((await world.source.call('pin/ls?type=recursive')).text).Keys ?? {}

    for (const row of rows) await t.test(`${row[1]}: its ${row[0]}`, () => runRow(world, row))

    let wrong: readonly Cid[] = []
    const isExact = async () => {
      wrong = (await withWrongCopies(world, max === -1 ? 3 : max)).filter(cid => !(cid in initial))
      return wrong.length === 0
    }
    await until('every pin has exactly its copies', isExact, 180_000).catch(error => assert.fail(`${error}: ${wrong.join(' ')}`))
  })

test("on etcd, a customer's minimum is not lowered for a sick member, and a pin that no call waits for moves", {
  skip: withoutEtcd
}, async () => {
  await using etcd = await EtcdServers.start()
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join() } })
  const { client, rest } = world.peer(0)
  await using customer = new FlotillaClient({
    address: rest,
    token: (await client.addToken('a', { prefix: 'a/', copiesMax: 3 })).token.reveal()
  })
  const [three, two, later] = (await world.content(3)) as [Cid, Cid, Cid]
  const userAllocations = [await world.idOf(2)]
  const threeCopies = { replicationMin: 3, replicationMax: 3 }

  world.kubo(2).freeze()
  await Promise.all([customer.pin(three, threeCopies), client.pin(two, { replicationMin: 2, replicationMax: 2, userAllocations })])

  const waiting = Array.fromAsync(customer.follow(three, { signal: AbortSignal.timeout(hangMs) }))
  await assert.rejects(waiting, /needs 3 copies, but peer-2 gets no answer from its Kubo/)
  await assert.rejects(customer.pin(later, threeCopies), /peer-2 gets no answer from its Kubo/)
  for (const name of ['peer-0', 'peer-1'])
    await until(`${name} has a copy`, async () => (await world.copy(0, two, name))?.status === 'pinned')
})

test('a pin at a single peer whose Kubo refuses its login fails with that cause', async () => {
  await using world = await KuboWorld.open({ peers: 1 })
  const [kubo, { client, proxy }] = [world.kubo(0), world.peer(0)]
  const [cid] = await world.content(1)
  await kubo.kill()
  const config = JSON.parse(await readFile(join(kubo.folder, 'config'), 'utf8'))
  config.API.Authorizations = { client: { AuthSecret: 'bearer:client', AllowedPaths: ['/api/v0'] } }
  await writeFile(join(kubo.folder, 'config'), JSON.stringify(config))
  const headers = { authorization: 'Bearer client' }
  await kubo.run(headers)

  const answer = await fetch(`${proxy}/api/v0/pin/add?arg=${cid}`, { method: 'POST', headers, signal: AbortSignal.timeout(hangMs) })

  assert.equal(answer.status, 500)
  assert.match(await answer.text(), /peer-0 cannot (log in to its Kubo|store it .*API\.Authorizations)/)
  await until('health names the setting', async () => /flotilla\.kubo_authorization/.test((await client.overview()).problems.join()))
})

test('health advises to restart a Kubo whose database refuses writes after its disk was full', async t => {
  const disk = await smallDisk(t)
  if (disk === undefined) return
  await using world = await KuboWorld.open({
    peers: 2,
    within: member => [undefined, disk][member],
    configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' }),
    variables: { CLUSTER_DISK_METRICTTL: '2s' }
  })
  const [kubo, { client, proxy }] = [world.kubo(1), world.peer(0)]
  const restart = await sicknesses['Kubo is out of disk'].begin(world, 1)
  await until('a write to the database fails', async () =>
    /no space left/.test((await kubo.call(`pin/add?arg=${inline(randomUUID())}`)).text)
  )
  await writeFile(join(disk, 'filler'), '')

  const { cid } = await create({ url: proxy }).add('after the disk was full')

  await until('health says so', async () =>
    /peer-1 has a Kubo that fails to store pins.*restart/.test((await client.overview()).problems.join())
  )
  await restart()
  await untilHealthy(world)
  assert.deepEqual(await world.holders(parseCid(String(cid))), [0, 1])
})
