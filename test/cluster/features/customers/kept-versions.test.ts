/** Old versions that Kubos keep for unfinished new ones, as customers meet them on real peers in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { ClusterApi } from '../../../../src/api/cluster-api.ts'
import { ClusterError, ignoreNotPinned, messageOf } from '../../../../src/errors.ts'
import type { Cid, PeerStatus, PinStatus } from '../../../../src/types.ts'
import { Random } from '../../../sim/random.ts'
import { testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo } from '../../../support/ipfs-proxy.ts'
import { inputCount, testSeed } from '../../../support/long-run.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { TestService } from '../../../support/pinning.ts'
import { answering, type TestCluster, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const megabyte = 1_000_000
const ways = ['update', 'proxy', 'service'] as const
type Way = (typeof ways)[number]

/** Two peers. Customers call the second one, which restarts, and which holds some of the pins. */
class World {
  readonly cluster: TestCluster
  /** The true bytes of the content that arrives. */
  readonly sizes = new Map<Cid, number>()
  /** What the roots of the other content state. */
  readonly claims = new Map<Cid, number>()
  #customers = 0

  constructor(cluster: TestCluster) {
    this.cluster = cluster
  }

  static async open(): Promise<World> {
    return new World(await testCluster({ peers: 2, settings: { pins: { replicationMin: 1, replicationMax: 1 } } }))
  }

  async customer(bytesMax = 1_000 * megabyte): Promise<Customer> {
    const name = `customer-${this.#customers++}`
    const { token } = await this.cluster.addToken(name, { prefix: `${name}/`, bytesMax })
    await this.caughtUp()
    return new Customer(this, { name, secret: token.reveal() })
  }

  /** Content that every Kubo can fetch. */
  whole(bytes: number): Cid {
    const cid = testCid(`whole ${this.sizes.size}`)
    this.arrive(cid, bytes)
    return cid
  }

  /** Content of which at most the root arrives. */
  unfinished(claimedBytes?: number): Cid {
    const cid = testCid(`unfinished ${this.claims.size}`)
    this.claims.set(cid, claimedBytes ?? 0)
    this.cluster.fail(cid, 'nobody provides it')
    for (const kubo of this.cluster.kubos) {
      kubo.faults.set(`dag/stat ${cid}`, { type: 'error', message: 'a block is missing' })
      if (claimedBytes !== undefined) kubo.sizes.set(cid, claimedBytes)
    }
    return cid
  }

  arrive(cid: Cid, bytes: number): void {
    this.sizes.set(cid, bytes)
    this.cluster.release(cid)
    const stats = { UniqueBlocks: 1, TotalSize: bytes, DagStats: [{ Cid: cid, Size: bytes, NumBlocks: 1 }] }
    for (const { faults } of this.cluster.kubos) faults.set(`dag/stat ${cid}`, answering(stats))
  }

  isInKubo(cid: Cid): boolean {
    return this.cluster.kubos.some(({ pins }) => pins.has(cid))
  }

  async untilKept(cid: Cid, number: 0 | 1): Promise<void> {
    const copy = async (): Promise<PeerStatus | undefined> =>
      (await this.cluster.member(number).peer.status(cid)).peers.get(peerIds[number])
    await until('the old version waits', async () => (await copy())?.error.startsWith('it is kept'))
  }

  async caughtUp(): Promise<void> {
    for (const number of [0, 1]) await Array.fromAsync(this.cluster.member(number).peer.allocations({ consistency: 'linearizable' }))
  }

  async settled(): Promise<void> {
    await this.caughtUp()
    await this.cluster.settled()
  }

  /** What each peer counts for a customer. */
  bytesOf({ name }: Customer): Promise<readonly number[]> {
    return Promise.all([0, 1].map(async number => (await this.cluster.member(number).peer.token(name))?.bytes ?? assert.fail()))
  }
}

class Customer {
  readonly name: string
  readonly #world: World
  readonly #secret: string

  constructor(world: World, { name, secret }: { readonly name: string; readonly secret: string }) {
    this.name = name
    this.#world = world
    this.#secret = secret
  }

  get api(): ClusterApi {
    const caller = this.#world.cluster.member(1).peer.access.holder(this.#secret, '')
    return 'api' in caller ? caller.api : assert.fail(caller)
  }

  async pin(cid: Cid, holder: 0 | 1 = 1): Promise<Cid> {
    await this.api.pin(cid, { userAllocations: [peerIds[holder]] })
    await this.#world.settled()
    return cid
  }

  /** Only the pinning service removes the old pin. */
  async update(old: Cid, next: Cid, way: Way = 'update'): Promise<Cid> {
    if (way === 'update') await this.api.pin(next, { pinUpdate: old })
    else {
      const answer = await (way === 'proxy'
        ? this.atProxy(`pin/update?arg=${old}&arg=${next}&unpin=false`)
        : this.atService('POST', `/pins/${old}`, { cid: next }))
      if (answer.status >= 300) throw new Error(answer.text)
    }
    await this.#world.settled()
    return next
  }

  async replace(old: Cid, next: Cid, way: Way = 'update'): Promise<Cid> {
    await this.update(old, next, way)
    if (way !== 'service') await this.api.unpin(old, { isAll: true })
    return next
  }

  async atProxy(path: string): Promise<{ readonly status: number; readonly text: string }> {
    await using kubo = await ScriptedKubo.start()
    await using proxy = await openTestIpfsProxy(this.#world.cluster.member(1).peer, kubo, { waitFor: 'committed' })
    const { status, text } = await call(proxy, path, { headers: { authorization: `Bearer ${this.#secret}` } })
    return { status, text }
  }

  async atService(method: string, path: string, body?: unknown): Promise<{ readonly status: number; readonly text: string }> {
    await using service = await TestService.open(this.#world.cluster.member(1).peer)
    const answer = await service.with(this.#secret).call(method, path, body)
    return { status: answer.status, text: JSON.stringify(answer.body) }
  }
}

// The tests share the peers, and each has customers of its own.
const world = await World.open()

test('after any updates, removals and restarts, every peer counts what the Kubos keep for a customer, and no more', async () => {
  const random = new Random(testSeed())
  const [ann, bob] = [await world.customer(), await world.customer()]
  const own = new Set<Cid>()
  const shared = new Set<Cid>()
  const links: (readonly [from: Cid, to: Cid])[] = []
  const steps: string[] = []
  const newContent = (): Cid =>
    random.chance(0.3) ? world.whole(random.between(1, 4) * megabyte) : world.unfinished(random.pick([undefined, 1, 2 * megabyte]))
  const isAwaiting = (cid: Cid): boolean => {
    const versions = new Set([cid])
    const isAgreed = (version: Cid): boolean => own.has(version) || shared.has(version)
    for (const version of versions) for (const [from, to] of links) if (from === version && !isAgreed(from)) versions.add(to)
    return versions.values().some(version => isAgreed(version) && world.claims.has(version))
  }
  let keptSteps = 0

  for (let step = 0; step < inputCount({ gate: 40, long: 300 }); step++) {
    const old = random.any([...own])
    const action = step % 25 === 24 ? 'restart' : random.pick(['pin', 'update', 'update', 'update', 'merge', 'share', 'remove'])
    const unfinished = random.any([...own].filter(cid => world.claims.has(cid) && cid !== old))
    if (action === 'restart') await world.cluster.member(1).restart()
    else if (action === 'pin' || old === undefined) own.add(await ann.pin(world.whole(4 * megabyte), random.pick([0, 1])))
    else if (action === 'share' && unfinished) shared.add(await bob.pin(unfinished))
    else {
      const way = action === 'merge' ? 'update' : random.pick(ways)
      const next = action === 'remove' ? undefined : (action === 'merge' && unfinished) || newContent()
      if (next) {
        own.add(await ann.update(old, next, way))
        links.push([old, next])
      }
      const isReplaced = next !== undefined && way === 'service'
      if (isReplaced || next === undefined || random.chance(0.7)) own.delete(old)
      // A replacement removes only one request, and a merge may have added a second.
      if (!own.has(old)) await ann.api.unpin(old, { isAll: true }).catch(ignoreNotPinned)
    }
    steps.push(action)
    await world.settled()

    const stored = (): readonly Cid[] => [...world.sizes.keys()].filter(cid => world.isInKubo(cid) && (own.has(cid) || isAwaiting(cid)))
    const claimedBytes = sum([...own], world.claims)
    const isCounted = (bytes: number): boolean => bytes >= sum(stored(), world.sizes) && bytes <= sum(stored(), world.sizes) + claimedBytes
    await until(`the count after ${steps.join(', ')}`, async () => (await world.bytesOf(ann)).every(isCounted), 5_000)
    keptSteps += Number(stored().some(cid => !own.has(cid)))
    for (const bytes of await world.bytesOf(bob)) assert.ok(bytes <= sum([...shared], world.claims), 'another customer pays for nothing')
  }
  assert.ok(keptSteps > 0, 'old versions were kept')
})

for (const way of ways)
  test(`${way}: old versions fill the quota, also after a restart, and make room when their new version is complete or removed`, async () => {
    const ann = await world.customer(5 * megabyte)
    const first = await ann.replace(await ann.pin(world.whole(4 * megabyte), 0), world.unfinished(), way)
    const second = await ann.replace(first, world.unfinished(1), way)
    if (way === 'update') await world.cluster.member(1).restart()
    await assert.rejects(ann.pin(world.whole(4 * megabyte)), /allows 5.0 MB.*Old versions count with 4.0 MB/)

    world.arrive(second, megabyte / 2)
    await ann.api.recover(second)
    await until('the new version is complete', () => world.isInKubo(second))
    const third = await ann.replace(await ann.pin(world.whole(4 * megabyte)), world.unfinished(), way)
    await ann.api.unpin(third, { isAll: true })
    await ann.pin(world.whole(4 * megabyte))
  })

test('a site of 4 MB can be replaced again and again within 5 MB, and leaves the same room meanwhile', async () => {
  const ann = await world.customer(5 * megabyte)
  let site = await ann.pin(world.whole(4 * megabyte))
  for (const [at, claimedBytes] of [4 * megabyte, 4 * megabyte, undefined, undefined, 1, 4 * megabyte].entries()) {
    site = await ann.replace(site, world.unfinished(claimedBytes), ways[at % ways.length])
    await ann.api.unpin(await ann.pin(world.whole(megabyte)))
  }
  await ann.replace(site, world.whole(4 * megabyte))
  assert.deepEqual((await world.bytesOf(ann))[1], 4 * megabyte)
})

test('the version of a name counts while it is kept for an update', async () => {
  const ann = await world.customer(5 * megabyte)
  const site = world.whole(4 * megabyte)
  await Array.fromAsync(ann.api.setName('site', site))
  await ann.update(site, world.unfinished())
  await ann.api.removeName('site')
  await assert.rejects(Array.fromAsync(ann.api.setName('other', world.whole(4 * megabyte))), /Old versions count/)
})

test('an old version counts for its owner if only another customer still wants the new one, which keeps no other version', async () => {
  const [ann, bob] = [await world.customer(), await world.customer()]
  const template = await bob.pin(await ann.pin(world.whole(4 * megabyte)))
  const bobs = await bob.update(template, world.whole(megabyte))
  const next = await bob.pin(await ann.update(template, world.unfinished()))
  for (const cid of [next, template]) await ann.api.unpin(cid, { isAll: true })
  for (const cid of [bobs, template]) await bob.api.unpin(cid, { isAll: true })
  await world.untilKept(template, 1)
  await world.caughtUp()
  await until('the copy of the other customer goes', () => !world.isInKubo(bobs), 5_000)
  assert.equal((await bob.api.status(template)).peers.get(peerIds[1])?.status, 'unpinned')
  assert.deepEqual(await world.bytesOf(bob), [0, 0])
  assert.deepEqual(await world.bytesOf(ann), [4 * megabyte, 4 * megabyte])
})

test('no call shows another customer the new version, or that the old one is kept', async () => {
  const random = new Random(testSeed())
  const [ann, bob] = [await world.customer(), await world.customer()]
  for (const [at, way] of ways.entries()) {
    const old = await ann.pin(world.whole(megabyte))
    const versions: Cid[] = []
    for (let length = random.between(1, 3); versions.length < length;)
      versions.push(await ann.replace(versions.at(-1) ?? old, world.unfinished(random.pick([undefined, 1])), way))
    await world.untilKept(old, 1)

    const unknown = testCid(`unknown ${at}`)
    assert.equal((await answersAbout(bob, old)).replaceAll(old, 'CID'), (await answersAbout(bob, unknown)).replaceAll(unknown, 'CID'))
    assert.equal((await ann.api.status(old)).peers.get(peerIds[1])?.status, 'unpin_queued', 'the owner sees why its quota is used')

    // Whoever shares the newest version learns none before it.
    const newest = versions.pop() ?? assert.fail()
    const shared = inspect(await bob.api.pin(newest), { depth: null })
    const seen = shared + (await answersAbout(bob, await bob.pin(newest)))
    for (const cid of [old, ...versions]) assert.ok(!seen.includes(cid), seen)
  }
})

test('the reason of a holder that lags, or runs 0.7.0, does not reach a customer that has pinned the old version', async () => {
  const bob = await world.customer()
  const cid = await bob.pin(world.whole(megabyte))
  const { peer } = world.cluster.member(1)
  const original = { ...peer }
  using _restored = { [Symbol.dispose]: () => void Object.assign(peer, original) }
  const secret = testCid('of another customer')
  const kept = { status: 'unpin_queued', error: `it is kept until its new version ${secret} has its copies` } as const
  const status = await peer.status(cid)
  const lagging: PinStatus = { ...status, peers: new Map([...status.peers].map(([id, copy]) => [id, { ...copy, ...kept }])) }
  const [page, steps] = [await bob.api.findPins(), await Array.fromAsync(peer.follow(cid))]
  peer.status = peer.recover = peer.cancel = async () => lagging
  peer.findPins = async () => ({ ...page, pins: page.pins.map(pin => ({ ...pin, copies: lagging.peers })) })
  peer.statuses = async function* () {
    yield lagging
  }
  peer.follow = async function* () {
    for (const step of steps) yield { ...step, copies: step.copies?.map(copy => ({ ...copy, ...kept })) ?? [] }
    throw new ClusterError({ code: 'timeout' }, `peer-0: ${kept.error}`)
  }
  const seen = await answersAbout(bob, cid)
  assert.match(seen, /peer-0: it has not begun/, 'the answers come from the replaced calls')
  assert.doesNotMatch(seen, new RegExp(`${secret}|is kept|unpin_queued`))
})

/** The answers and errors of a customer's calls about a CID, and of its lists, without times. */
async function answersAbout(customer: Customer, cid: Cid): Promise<string> {
  const { api } = customer
  const answers: unknown[] = []
  const all = async (items: AsyncIterable<unknown>): Promise<void> => {
    for await (const item of items) answers.push(item)
  }
  const calls: readonly (() => Promise<unknown>)[] = [
    () => api.status(cid),
    () => api.status(cid, { local: true }),
    () => all(api.statuses({ cids: [cid] })),
    () => all(api.statuses({ cids: [cid], isRecorded: true })),
    () => all(api.statuses({ filter: ['unpin_queued'] })),
    () => all(api.follow(cid, { signal: AbortSignal.timeout(50) })),
    () => all(api.pinSizes([cid])),
    () => all(api.allocations()),
    () => all(api.requested()),
    () => all(api.trash()),
    () => api.findPins(),
    () => api.allocation(cid),
    () => api.requests(cid),
    () => api.explain(cid),
    () => api.recover(cid),
    () => api.cancel(cid),
    () => customer.atService('GET', `/pins/${cid}`),
    () => customer.atService('GET', `/pins?cid=${cid}&status=queued,pinning,pinned,failed`),
    () => customer.atProxy(`pin/ls?arg=${cid}`),
    () => api.unpin(cid),
    () => customer.atProxy(`pin/rm?arg=${cid}`)
  ]
  for (const ask of calls) answers.push(await ask().catch(messageOf))
  return inspect(answers, { depth: null, breakLength: Number.POSITIVE_INFINITY }).replace(/\b\d{13}\b/g, 'TIME')
}

function sum(cids: readonly Cid[], sizes: ReadonlyMap<Cid, number>): number {
  return cids.reduce((total, cid) => total + (sizes.get(cid) ?? 0), 0)
}
