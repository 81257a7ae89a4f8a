/** What peers of 0.2.0 have stored opens with all its owners after a full-stop upgrade, on both engines. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { describe, test } from 'node:test'
import type { Notice } from '../../src/api/notice.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { type PinRequest, withRequests } from '../../src/pin-requests.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { ownDaemon } from '../support/daemon-process.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { EtcdServers, withoutEtcd } from '../support/etcd.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { examplePin } from '../support/pins.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { settled } from '../support/settled.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/state, cluster/consensus, cluster/stopped-peer.ts

const reason = (await isKnown(releases['0.2.0'])) ? false : 'the commit of 0.2.0 is not in this clone'
const [shared, expiring, crowded] = ['shared', 'expiring', 'crowded'].map(name => inline(name)) as [Cid, Cid, Cid]
const farAway = Date.UTC(2130, 0, 1)
const timeoutMs = 60_000

class World implements AsyncDisposable {
  readonly #opened = new AsyncDisposableStack()
  readonly #peers: Daemon[] = []
  readonly notices: Notice[] = []
  launch: (number: number, version: 'old' | 'new', special: Readonly<Record<string, string>>) => Promise<Daemon> = () => assert.fail()

  static async open(engine: 'raft' | 'etcd'): Promise<World> {
    const world = new World()
    const opened = world.#opened
    const old = [process.execPath, await releasedProgram(releases['0.2.0']), 'daemon'] as const
    const etcd = engine === 'etcd' ? opened.use(await EtcdServers.start()) : undefined
    const kubos = await Promise.all([0, 1, 2].map(async number => opened.use(await FakeKubo.start({ id: `kubo-${number}` }))))
    const receiver = createServer(async (request, reply) => {
      world.notices.push((await json(request)) as Notice)
      reply.end()
    })
    await once(opened.use(receiver).listen(0, '127.0.0.1'), 'listening')
    const daemons = opened.use(await Daemons.open({ peers: 3 }))
    const variables = {
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_STATESYNCINTERVAL: '1s',
      CLUSTER_REPLICATIONFACTORMIN: '1',
      CLUSTER_REPLICATIONFACTORMAX: '2',
      CLUSTER_FLOTILLA_NOTIFYURL: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`,
      ...(etcd && { CLUSTER_ETCD_ENDPOINTS: etcd.endpoints.join(), CLUSTER_ETCD_LEASE: '5s' })
    }
    world.launch = (number, version, special) =>
      daemons.start(
        number,
        { ...variables, CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubos[number]?.api ?? '', ...special },
        { command: version === 'old' ? old : ownDaemon }
      )
    return world
  }

  /** The beginnings that the webhook has received. */
  get massRemovals(): Notice['problems'] {
    return this.notices.flatMap(({ problems }) => problems.filter(({ code, status }) => code === 'mass-removal' && status === 'begins'))
  }

  peer(number: number): Daemon {
    return this.#peers[number] ?? assert.fail()
  }

  /** Stops the peer if it runs, starts it, and waits until it knows all others. */
  async start(number: number, version: 'old' | 'new', special: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.#peers[number]?.process.stop()
    this.#peers[number] = await this.launch(number, version, special)
    await settled(this.#peers, { timeoutMs })
  }

  /** Stops all peers, and then starts them with this version. */
  async upgrade(special: Readonly<Record<string, string>>): Promise<void> {
    await Promise.all(this.#peers.map(({ process }) => process.stop()))
    for (const number of this.#peers.keys()) this.#peers[number] = await this.launch(number, 'new', special)
    await settled(this.#peers, { timeoutMs })
  }

  /** Adds twelve pins, and removes them in one call. */
  async pinAndRemove(number: number, name: string, token?: string): Promise<void> {
    await using client = new FlotillaClient({ address: this.peer(number).rest, ...(token && { token }) })
    const cids = Array.from({ length: 12 }, (_, at) => inline(`${name} ${at}`))
    for (const options of [{}, null]) {
      const outcomes = await collect(client.changePins(streamOf(cids.map(cid => ({ cid, options })))))
      assert.deepEqual(new Set(outcomes.map(({ error }) => error)), new Set(['']))
    }
  }

  /** The paths of all fields in the REST answers about the shared pin. */
  async fields(number: number): Promise<Set<string>> {
    const pathsOf = (value: unknown, path: string): string[] =>
      typeof value === 'object' && value !== null
        ? Object.entries(value).flatMap(([key, inner]) => [
            `${path}.${key}`,
            ...(Array.isArray(inner) ? [] : pathsOf(inner, `${path}.${key}`))
          ])
        : []
    const url = urlOf(socketAddressOf(this.peer(number).rest))
    const routes = [`/allocations/${shared}`, `/pins/${shared}`, '/health/overview', '/tokens']
    const answers = await Promise.all(routes.map(async route => pathsOf(await (await fetch(`${url}${route}`)).json(), route)))
    // The keys of `copies` are the statuses that copies have at the moment.
    return new Set(answers.flat().filter(path => !path.startsWith('/health/overview.copies.')))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#opened.disposeAsync()
  }
}

// Both mostly wait, for an expiry and a notification.
describe('a full-stop upgrade', { concurrency: true }, () => {
  for (const engine of ['raft', 'etcd'] as const) {
    test(`${engine}: the pins of 0.2.0 keep their owners, and its removals can be undone after the upgrade`, {
      skip: reason || (engine === 'etcd' && withoutEtcd),
      timeout: 240_000
    }, async () => {
      await using world = await World.open(engine)
      await world.start(0, 'old')
      await world.start(1, 'old')
      const { client } = world.peer(0)
      const tokens = new Map<string, string>()
      for (const name of ['ann', 'bob']) {
        const { token } = await until('a token', () => client.addToken(name, { prefix: `${name}/` }).catch(() => undefined), timeoutMs)
        tokens.set(name, token.reveal())
      }
      await using ann = new FlotillaClient({ address: world.peer(0).rest, token: tokens.get('ann') ?? '' })
      await using bob = new FlotillaClient({ address: world.peer(0).rest, token: tokens.get('bob') ?? '' })
      for (const cid of [shared, expiring]) await client.pin(cid, { name: 'archive', metadata: { of: 'operator' } })
      await ann.pin(shared, { name: 'ann/site', metadata: { of: 'ann' }, expireAt: farAway })
      const headers = { authorization: `Bearer ${tokens.get('bob')}`, 'content-type': 'application/json' }
      const body = JSON.stringify({ cid: shared, name: 'bob/app', meta: { of: 'bob' } })
      assert.equal((await fetch(`${world.peer(0).pinning}/pins`, { method: 'POST', headers, body })).status, 202)
      // 0.2.0 only hides an expired request of a pin that others want, so it is still there at the upgrade.
      await bob.pin(expiring, { name: 'bob/short', expireAt: Date.now() + 3_000 })
      const oldExport = await collect((await client.exportState()).pins)
      const oldFields = await world.fields(0)
      const requireOwners = async (number: number) =>
        assert.deepEqual(
          (await world.peer(number).client.requests(shared, { consistency: 'linearizable' }))
            .map(({ name, owner, metadata, expireAt }) => [name, owner, metadata, expireAt])
            .sort(),
          [
            ['ann/site', 'ann', { of: 'ann' }, farAway],
            ['archive', '', { of: 'operator' }, null],
            ['bob/app', 'bob', { of: 'bob' }, null]
          ]
        )

      await world.upgrade({ CLUSTER_FLOTILLA_UNPINDELAY: '1h' })
      await requireOwners(0)
      const requests = Array.from({ length: 1_000 }, (_, number): PinRequest => {
        const name = `owner-${number}`
        const copies = { replicationMin: 1, replicationMax: 1 + (number % 2) }
        return {
          key: number.toString(16).padStart(16, '0'),
          user: name,
          name,
          created: 1,
          meta: { a: 'a'.repeat(300) },
          origins: [],
          ...copies
        }
      })
      await collect(client.importPins(streamOf([withRequests({ ...examplePin, cid: crowded, allocations: [] }, requests)])))
      for (const number of [0, 1]) {
        const isPinned = async () =>
          [...(await world.peer(number).client.status(crowded)).peers.values()].every(one => one.status === 'pinned')
        await until(`peer ${number} shows the copies of a pin with a thousand owners`, isPinned, timeoutMs)
        assert.equal((await collect(world.peer(number).client.statuses())).length, 3)
      }

      const expired = await until('the expiry', async () => (await collect(client.trash()))[0], timeoutMs)
      assert.deepEqual([expired.name, expired.owner, expired.reason], ['bob/short', 'bob', 'expired'])
      // A new member has only the log, or the keys in etcd.
      await world.start(2, 'new')
      for (const number of [0, 1, 2]) await requireOwners(number)
      assert.equal((await world.peer(2).client.requests(crowded)).length, 1_000)
      const fields = await world.fields(0)
      assert.deepEqual([...oldFields.difference(fields)], [])
      await client.unpin(shared, { isAll: true })
      await collect(client.importPins(streamOf(oldExport.filter(({ cid }) => cid === shared))))
      await requireOwners(0)

      await world.pinAndRemove(1, 'upgraded', tokens.get('ann'))
      const notified = await until('a notification', () => world.massRemovals[0], timeoutMs)
      const [, since = ''] = /^flotilla trash restore --by ann --since (\S+)$/.exec(notified.help[0]?.command ?? '') ?? []
      const problemsOf = async (number: number) =>
        (await world.peer(number).client.overview()).problemDetails?.filter(({ removedBy }) => removedBy === 'ann').map(({ id }) => id)
      await until('ann sees it', async () =>
        (await collect(ann.events())).some(({ text }) => text.startsWith('12 pin requests were removed'))
      )
      assert.ok(!(await collect(bob.events())).some(({ text }) => text.includes('removed')))
      await world.start(1, 'new')
      for (const number of [0, 1, 2]) assert.deepEqual(await problemsOf(number), [notified.id])
      assert.equal((await collect(client.restoreTrash({ removedBy: 'ann', since: Date.parse(since) }))).length, 12)
      for (const number of [0, 1, 2]) await until('the problem ends', async () => (await problemsOf(number))?.length === 0, timeoutMs)
      assert.equal(world.massRemovals.length, 1, JSON.stringify(world.notices, null, 2))

      // A start checks the store, so a sum that has drifted fails here.
      await world.upgrade({})
    })
  }
})
