import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dialable, type MemberKubo, Neighbours } from '../../../cluster/kubo/neighbours.ts'
import { Swarm } from '../../../cluster/kubo/swarm.ts'
import { type Log, openLog } from '../../../src/runtime/log.ts'
import type { KuboIdentity, PeerId } from '../../../src/types.ts'
import { until as untilWithin } from '../../support/tracker-world.ts'
import { VirtualKubo } from '../../support/virtual-kubo.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const until = (what: string, condition: () => unknown) => untilWithin(what, condition, 600_000)
const silent: Log = openLog({ level: 'silent', name: 'test' })
const own: KuboIdentity = { id: 'own', addresses: ['/ip4/10.0.0.1/tcp/4001/p2p/own'], error: '' }

function member(id: string, changes: Partial<MemberKubo> = {}): MemberKubo {
  return { peer: `peer-of-${id}` as PeerId, ipfsId: id, ipfsAddresses: [`/ip4/10.0.0.2/tcp/4001/p2p/${id}`], isKuboUp: true, ...changes }
}

class World implements AsyncDisposable {
  others: MemberKubo[] = []
  hasWayThroughPeers = false
  readonly fake = new VirtualKubo()
  readonly neighbours: Neighbours
  readonly #stack = new AsyncDisposableStack()

  constructor(log: Log = silent) {
    const [fake, stack] = [this.fake, this.#stack]
    const { clock } = stack.use(new VirtualTime(({ path }, handler) => fake.dispatch(path, handler)))
    const kubo = stack.use(fake.client())
    const addressThroughPeers = async (peer: PeerId) => {
      if (!this.hasWayThroughPeers) throw new Error('no link')
      return `/ip4/127.0.0.1/tcp/7/to/${peer}`
    }
    this.neighbours = stack.use(
      new Neighbours({
        onChange() {},
        swarm: kubo.swarm,
        self: 'us',
        clock,
        log,
        own: () => own,
        others: () => this.others,
        addressThroughPeers
      })
    )
    this.neighbours.start()
  }

  dials(id = ''): number {
    return this.fake.calls.filter(call => call.startsWith('swarm/connect') && call.endsWith(id)).length
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}

test('Kubos of members are connected: new ones, those that moved, and those that were lost', async () => {
  await using world = new World()
  const { fake } = world
  const connected = (...ids: string[]) => until(`connected to ${ids}`, () => ids.every(id => fake.connections.has(id)))
  world.others = [member('b')]
  await connected('b')
  world.others = [member('b'), member('c')]
  await connected('b', 'c')
  fake.connections.clear()
  await connected('b', 'c')
  world.others = [member('d'), member('c')]
  await connected('d')
  assert.deepEqual(world.neighbours.missed, [])
  await until('they are named', () => world.neighbours.connected.toSorted().join() === 'c,d')
  fake.connections.delete('c')
  world.others = [member('d')]
  await until('one that left is named no more', () => world.neighbours.connected.join() === 'd')
})

test('a connection that the other side has dialled is marked as one to keep, once', async () => {
  await using world = new World()
  world.fake.connections.add('b')
  world.others = [member('b')]
  await until('it is marked', () => world.dials('b') === 1)
  const polls = world.fake.count('swarm/peers')
  await until('more polls', () => world.fake.count('swarm/peers') > polls + 10)
  assert.equal(world.dials('b'), 1)
})

test('the own Kubo is not dialled, nor is one that two members share dialled twice, and without others Kubo is not asked', async () => {
  await using world = new World()
  let polls = 0
  world.others = [member('own')]
  world.neighbours.missed
  await until('some rounds', () => ++polls > 20)
  assert.deepEqual(world.fake.calls, [])
  world.others = [member('own'), member('b'), member('b', { peer: 'another' as PeerId })]
  await until('a connection', () => world.fake.connections.has('b'))
  const before = world.fake.count('swarm/peers')
  await until('more polls', () => world.fake.count('swarm/peers') > before + 5)
  assert.equal(world.dials(), 1)
})

test('one that cannot be reached is dialled less and less, named after a minute, and dialled at once when it is back', async () => {
  await using world = new World()
  const address = '/ip4/10.0.0.2/tcp/4001/p2p/b'
  world.fake.faults.set(`swarm/connect ${address}`, { type: 'error', message: 'dial backoff' })
  world.others = [member('b'), member('c')]
  await until('it is missed', () => world.neighbours.missed.length > 0)
  assert.deepEqual(world.neighbours.missed, ['peer-of-b'])
  assert.ok(world.dials('b') <= 6, `${world.dials('b')} dials in a minute`)
  assert.equal(world.dials('c'), 1)
  world.others = [member('b', { isKuboUp: false }), member('c')]
  await until('nothing is missed', () => world.neighbours.missed.length === 0)
  world.fake.faults.clear()
  world.others = [member('b'), member('c')]
  await until('it is connected', () => world.fake.connections.has('b'))
})

test('of hundreds eight are dialled at a time, and 128 are peerings', async () => {
  await using world = new World()
  world.fake.faults.set('swarm/connect', { type: 'hang' })
  world.others = Array.from({ length: 300 }, (_, number) => member(`k${number}`))
  await until('dials', () => world.dials() > 0)
  // Shorter than the time limit of a dial.
  await new Promise(resolve => setTimeout(resolve, 8_000))
  assert.equal(world.dials(), 8)
  assert.equal(world.fake.peerings.size, 128)
  await until('the missed are named, up to the limit of a report', () => world.neighbours.missed.length === 16)
})

test('a Kubo that comes back is connected to all again', async () => {
  await using world = new World()
  world.others = [member('b'), member('c')]
  await until('connections', () => world.fake.connections.size === 2)
  await world.fake.stop()
  world.fake.connections.clear()
  await world.fake.start()
  await until('connections', () => world.fake.connections.size === 2)
})

test('loopback is dialled between Kubos that have nothing else, and no address that our own Kubo has too', () => {
  const of = (ours: string[], theirs: string[]) =>
    dialable(member('b', { ipfsAddresses: theirs.map(address => `${address}/p2p/b`) }), {
      addresses: ours.map(address => `${address}/p2p/own`)
    })
  const [local, lan, bridge] = ['/ip4/127.0.0.1/tcp/4001', '/ip4/10.0.0.2/tcp/4001', '/ip4/172.17.0.1/tcp/4001'] as const
  assert.deepEqual(of(['/ip4/127.0.0.1/tcp/4002'], [local]), [`${local}/p2p/b`])
  assert.deepEqual(of(['/ip4/127.0.0.1/tcp/4002', '/ip4/10.0.0.1/tcp/4002'], [local, '/ip6/::1/tcp/4001']), [])
  assert.deepEqual(of([local], [local]), [])
  assert.deepEqual(of(['/ip4/127.0.0.1/tcp/4002'], [local, lan]), [`${lan}/p2p/b`])
  assert.deepEqual(of([local, '/ip4/10.0.0.1/tcp/4001', bridge], [local, lan, bridge]), [`${lan}/p2p/b`])
  const foreign = member('b', { ipfsAddresses: ['/ip4/10.0.0.2/tcp/4001/p2p/c', '/ip4/10.0.0.2/tcp/4001'] })
  assert.deepEqual(dialable(foreign, own), [])
})

test('a Kubo that cannot be dialled is connected through the peers, and named as such until it is lost', async () => {
  await using world = new World()
  world.hasWayThroughPeers = true
  world.fake.faults.set('swarm/connect /ip4/10.0.0.2/tcp/4001/p2p/b', { type: 'error', message: 'dial backoff' })
  world.others = [member('b'), member('c', { ipfsAddresses: [] }), member('d')]
  await until('all are connected', () => ['b', 'c', 'd'].every(id => world.fake.connections.has(id)))
  await until('two are named', () => world.neighbours.throughPeers.join() === 'peer-of-b,peer-of-c')
  assert.ok(world.fake.calls.includes('swarm/connect /ip4/127.0.0.1/tcp/7/to/peer-of-b/p2p/b'))
  world.fake.faults.clear()
  world.fake.connections.clear()
  await until(
    'the direct way is taken again',
    () => world.fake.connections.has('b') && world.neighbours.throughPeers.join() === 'peer-of-c'
  )
})

test('a Kubo that restarts soon after it was connected gets no tunnel for one failed dial', async () => {
  await using world = new World()
  const dial = 'swarm/connect /ip4/10.0.0.2/tcp/4001/p2p/b'
  world.hasWayThroughPeers = true
  world.others = [member('b')]
  await until('a connection', () => world.neighbours.connected.length === 1)
  world.fake.faults.set(dial, { type: 'error', message: 'connection refused' })
  world.fake.connections.clear()
  await until('a second dial', () => world.dials('b') >= 2)
  world.fake.faults.delete(dial)
  await until('a new connection', () => world.fake.connections.has('b'))
  assert.deepEqual(
    world.fake.calls.filter(call => call.includes('peer-of-b')),
    []
  )
})

test('a tunnel is given up when its Kubo has moved, but not when it has gained an address', async () => {
  await using world = new World()
  const { fake } = world
  const [old, moved] = ['/ip4/10.0.0.2/tcp/4001/p2p/b', '/ip4/10.0.0.3/tcp/4001/p2p/b']
  fake.remoteAddresses.set('b', '/ip4/127.0.0.1/tcp/7/to/peer-of-b')
  world.hasWayThroughPeers = true
  fake.faults.set(`swarm/connect ${old}`, { type: 'error', message: 'dial backoff' })
  world.others = [member('b')]
  await until('a tunnel', () => world.neighbours.throughPeers.length === 1)
  world.others = [member('b', { ipfsAddresses: [old, '/ip4/10.9.9.9/tcp/4001/p2p/b'] })]
  const polls = fake.count('swarm/peers')
  await until('more polls', () => fake.count('swarm/peers') > polls + 10)
  assert.equal(fake.count('swarm/disconnect'), 0)
  world.others = [member('b', { ipfsAddresses: [moved] })]
  await until('a direct connection', () => world.neighbours.throughPeers.length === 0 && fake.connections.has('b'))
  assert.deepEqual(fake.calls.filter(call => /^swarm\/(dis)?connect/.test(call)).slice(-2), [
    'swarm/disconnect /ip4/127.0.0.1/tcp/7/to/peer-of-b/p2p/b',
    `swarm/connect ${moved}`
  ])
})

test('a tunnel is closed, and not reported, once there is a direct connection beside it', async t => {
  await using world = new World()
  const { fake } = world
  const tunnel = '/ip4/127.0.0.1/tcp/7/to/peer-of-b'
  fake.remoteAddresses.set('b', tunnel)
  world.hasWayThroughPeers = true
  fake.faults.set('swarm/connect /ip4/10.0.0.2/tcp/4001/p2p/b', { type: 'error', message: 'dial backoff' })
  world.others = [member('b')]
  await until('a tunnel', () => world.neighbours.throughPeers.length === 1)
  const connections = [tunnel, '/ip4/127.0.0.1/tcp/50000']
  const listing = t.mock.method(Swarm.prototype, 'remoteAddresses', async () => new Map([['b', connections]]))
  await until('more polls', () => listing.mock.callCount() > 3)
  assert.equal(world.neighbours.throughPeers.length, 1, 'the far end of the other tunnel is no direct connection')

  connections.push('/ip4/10.0.0.2/tcp/50001')

  await until('it is closed', () => fake.calls.includes(`swarm/disconnect ${tunnel}/p2p/b`))
  assert.deepEqual(world.neighbours.throughPeers, [])
})

test('the Kubos of members are peerings before they are dialled, and no longer once their members or this peer have left', async () => {
  await using world = new World()
  const { fake } = world
  const peered = (...ids: string[]) => until(`peerings: ${ids}`, () => [...fake.peerings.keys()].toSorted().join() === ids.join())
  // An earlier process was killed.
  fake.peerings.set('z', ['/sni/flotilla-us'])
  world.others = [member('b'), member('c', { ipfsAddresses: [] })]
  await peered('b', 'c')
  await until('a connection', () => fake.connections.has('b'))
  const at = (command: string) => fake.calls.findIndex(call => call.startsWith(command))
  assert.ok(at('swarm/peering/add') < at('swarm/connect'))
  world.others = [member('c')]
  await peered('c')
  world.others = []
  await peered()
  world.others = [member('d')]
  await peered('d')
  await world.neighbours[Symbol.asyncDispose]()
  assert.equal(fake.peerings.size, 0)
})

test('manual peerings and those of other programs are neither changed nor removed', async () => {
  await using world = new World()
  const { fake } = world
  const theirs: [string, string[]][] = [
    ['b', ['/ip4/10.0.0.9/tcp/4001']],
    ['x', []],
    ['y', ['/sni/flotilla-another']]
  ]
  for (const [id, addresses] of theirs) fake.peerings.set(id, addresses)
  world.others = [member('b'), member('c')]
  await until('ours', () => fake.peerings.has('c'))
  world.others = [member('c')]
  await until('more polls', () => fake.count('swarm/peers') > 10)
  await world.neighbours[Symbol.asyncDispose]()
  assert.deepEqual([...fake.peerings], theirs)
})

test('a Kubo that has restarted between two polls gets its peerings again, and at rest no call is added for that', async () => {
  await using world = new World()
  const { fake } = world
  world.others = [member('b')]
  await until('a peering', () => fake.peerings.has('b') && fake.connections.has('b'))
  fake.peerings.clear()
  await until('the peering is back', () => fake.peerings.has('b'))
  const before = fake.calls.length
  await until('calls at rest', () => fake.calls.length >= before + 24)
  const rest = fake.calls.slice(before, before + 24)
  assert.equal(rest.filter(call => call === 'swarm/peers').length, 20)
  assert.equal(rest.filter(call => call === 'swarm/peering/ls').length, 4)
})

test('a Kubo that refuses peerings is connected as others are, and that is logged once', async () => {
  const logged: string[] = []
  await using world = new World({ ...silent, info: (_fields: unknown, text: string) => void logged.push(text) } as Log)
  const { fake } = world
  fake.faults.set('swarm/peering/ls', { type: 'error', message: 'refused' })
  world.others = [member('b')]
  await until('a connection', () => fake.connections.has('b'))
  fake.connections.clear()
  await until('a connection', () => fake.connections.has('b'))
  await until('more attempts', () => fake.count('swarm/peering/ls') > 3)
  assert.deepEqual(
    logged.filter(text => text.includes('peering')),
    ['kubo takes no peerings']
  )
})

test('a connection over a circuit relay does not count: it is left to hole punching at first, and then replaced', async () => {
  await using world = new World()
  const { fake } = world
  fake.connections.add('b')
  fake.relayed.add('b')
  world.others = [member('b')]
  await until('it is connected', () => world.neighbours.connected.includes('b'))
  assert.deepEqual([...fake.relayed], [])
  const before = fake.calls.slice(
    0,
    fake.calls.findIndex(call => call.startsWith('swarm/disconnect'))
  )
  assert.equal(before.filter(call => call.startsWith('swarm/connect')).length, 3)
})

test('Kubos that keep only a relayed connection are missed, and the log has the reason of both ways', async () => {
  const reasons: string[] = []
  await using world = new World({ ...silent, warn: ({ reason }: { reason: string }) => void reasons.push(reason) } as Log)
  world.fake.relayed.add('b')
  world.fake.faults.set('swarm/disconnect', { type: 'body', text: '{}' })
  world.others = [member('b')]
  await until('it is missed', () => world.neighbours.missed.length > 0 && reasons.length > 1)
  assert.match(reasons.at(-1) ?? '', /only through a circuit relay.*; through the peers: no link$/)
})
