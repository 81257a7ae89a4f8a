/**
 * One member of three is sick, and calls through a healthy one go on. The merge gate runs a sample. The long run has every sickness, of the
 * leader and of another member, for each replication, and asserts the durations.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { create } from 'kubo-rpc-client'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { checkDuration, isLongRun } from '../support/long-run.ts'
import { settled } from '../support/settled.ts'
import { type Sickness, sicknesses, untilHealthy } from '../support/sicknesses.ts'
import { smallDisk } from '../support/small-disk.ts'
import { until } from '../support/until.ts'

// Covers: cluster/repair, cluster/copies, cluster/reports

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
  const usual = isLongRun ? await new Caller(world, healthy).rounds() : undefined

  // Clients call from before the fault until `health` names it, in the long run without a pause.
  const during = new Caller(world, healthy)
  let isKnown = false
  const clients = Promise.allSettled(
    (isLongRun ? ['a', 'b', 'c'] : ['a', 'b']).map(async site => {
      while (!isKnown) await Promise.all([during.round(site), sleep(isLongRun ? 0 : 2_000)])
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
  if (usual === undefined) return
  for (const call of usual.durations.keys())
    checkDuration(`a later ${call}`, { tookMs: later.medianMs(call), limitMs: Math.ceil(2 * usual.medianMs(call)) })
}

/** The CIDs that do not have exactly `copies` copies if they are pinned in the cluster, and none otherwise. */
async function withWrongCopies(world: KuboWorld, copies: number): Promise<readonly Cid[]> {
  const agreed = new Set((await Array.fromAsync(world.peer(0).client.allocations())).map(({ cid }) => cid))
  const lists = await Promise.all(world.kubos.map(async kubo => JSON.parse((await kubo.call('pin/ls?type=recursive')).text).Keys))
  const all = new Set([...agreed, ...lists.flatMap(Object.keys).map(cid => parseCid(cid))])
  return [...all].filter(cid => lists.filter(list => cid in list).length !== (agreed.has(cid) ? copies : 0))
}

const owned = new AsyncDisposableStack()
let world: KuboWorld
let withoutDisks: string | undefined

before(async () => {
  const owner = { after: (unmount: () => Promise<void>) => owned.defer(unmount), skip: (reason: string) => (withoutDisks = reason) }
  const disks = await Array.fromAsync(members, () => smallDisk(owner, { mebibytes: isLongRun ? 600 : 200 }))
  world = owned.use(
    await KuboWorld.open({
      peers: 3,
      hasGateways: true,
      within: member => disks[member],
      configure: config => Object.assign(config.Datastore ?? {}, { StorageMax: '1GB' }),
      // The removals between the tests must not be a problem.
      variables: { CLUSTER_FLOTILLA_MASSREMOVALTHRESHOLD: '-1', ...(!isLongRun && { CLUSTER_DISK_METRICTTL: '3s' }) }
    })
  )
})
after(() => owned.disposeAsync())

/** Removes all names, pins and blocks, and sets the replication of new pins. */
async function reset(min: number, max: number): Promise<void> {
  const { client } = world.peer(0)
  await untilHealthy(world)
  for (const { label } of await Array.fromAsync(client.names())) await client.removeName(label)
  for (const { cid } of await Array.fromAsync(client.allocations())) await client.unpin(cid, { isAll: true })
  await client.changeConfig({ set: { replication_factor_min: `${min}`, replication_factor_max: `${max}` } })
  await settled(world.daemons)
  for (const kubo of world.kubos) await kubo.call('repo/gc?silent=true')
}

// Evidence for: A member is sick
for (const { name, min, max, sample } of replications)
  test(`with ${name}, no call through a healthy member fails, and afterwards every pin has exactly its copies`, {
    timeout: isLongRun ? 900_000 : 300_000
  }, async t => {
    await reset(min, max)
    // Every new Kubo pins the empty folder.
    const initial = JSON.parse((await world.source.call('pin/ls?type=recursive')).text).Keys ?? {}

    for (const row of isLongRun ? allRows : sample) {
      const skip = row[0] === 'Kubo is out of disk' && withoutDisks
      await t.test(`${row[1]}: its ${row[0]}`, { skip }, () => runRow(world, row))
    }

    let wrong: readonly Cid[] = []
    const isExact = async () => {
      wrong = (await withWrongCopies(world, max === -1 ? 3 : max)).filter(cid => !(cid in initial))
      return wrong.length === 0
    }
    await until('every pin has exactly its copies', isExact, 180_000).catch(error => assert.fail(`${error}: ${wrong.join(' ')}`))
  })
