/** Peers with empty folders that find each other by addresses, by one name for all, or on their network: in memory, in any order. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import type { CallHandler } from '../../../cluster/net/rpc.ts'
import { FounderElection, type FounderElectionParts, type FounderElectionSettings } from '../../../cluster/peers/founding.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Multiaddr, PeerId } from '../../../src/types.ts'
import fc from '../../support/fast-check.ts'

const idOf = (number: number) => `p${number}` as PeerId
const bareAddressOf = (number: number) => `/ip4/10.0.0.${number}/tcp/9096` as Multiaddr
const addressOf = (number: number) => `${bareAddressOf(number)}/p2p/p${number}` as Multiaddr
/** The name that all peers share. */
const name = '/dns4/peers/tcp/9096' as Multiaddr
const signal = new AbortController().signal
const pairOf = (one: PeerId, other: PeerId) => [one, other].toSorted().join()

interface Special extends Partial<FounderElectionSettings> {
  /** Peers that this one hears on its network now. A fraction is one more peer on the machine. */
  readonly hears?: () => readonly number[]
}

class World {
  readonly handlers = new Map<PeerId, Map<string, CallHandler>>()
  readonly clusters = new Map<PeerId, string>()
  readonly warnings: { readonly reason: string }[] = []
  readonly waits = new Map<PeerId, string>()
  /** Peers to which the name leads. */
  readonly named = new Set<number>()
  /** Machines that know another secret. */
  readonly strangers = new Set<number>()
  /** Machines that nobody can dial. They dial others. */
  readonly hidden = new Set<number>()
  /** Pairs of peers with a connection. Either of them can call the other one. */
  readonly connections = new Set<string>()
  readonly #carry: (what: string) => Promise<unknown>

  constructor(carry: (what: string) => Promise<unknown> = async () => {}) {
    this.#carry = carry
  }

  peer(number: number, known: readonly (number | Multiaddr)[], { hears, ...settings }: Special = {}): FounderElection {
    const self = idOf(number)
    const network: FounderElectionParts['network'] = {
      self,
      addresses: [addressOf(number), '/ip4/127.0.0.1/tcp/9096/p2p/'.concat(self) as Multiaddr],
      resolve: async address => {
        if (address !== name) return [address]
        if (this.named.size === 0) throw new ClusterError({ code: 'peer_unreachable', peer: null }, 'the name cannot be resolved')
        return [...this.named].map(bareAddressOf)
      },
      clusterOf: peer => this.clusters.get(peer) ?? null,
      dialAny: async address => {
        // Loopback leads to the asking peer itself, and answers sooner than any other address.
        if (!address.includes('127.0.0.1')) await this.#carry(`${self} dials ${address}`)
        const there = address.includes('127.0.0.1') ? number : Number(/10\.0\.0\.(\d+)/.exec(address)?.[1])
        const peer = idOf(there)
        if (this.strangers.has(there)) throw new ClusterError({ code: 'refused' }, `${address}: another secret`)
        if (peer === self) throw new ClusterError({ code: 'peer_unreachable', peer }, `${address}: this peer itself answers there`)
        if (!this.handlers.has(peer) || this.hidden.has(there))
          throw new ClusterError({ code: 'peer_unreachable', peer: null }, `${address}: nobody`)
        if ((address.split('/p2p/')[1] ?? peer) !== peer) throw new ClusterError({ code: 'refused' }, `${address}: another peer`)
        this.connections.add(pairOf(self, peer))
        return peer
      },
      call: async (to, method, payload) => {
        if (!this.connections.has(pairOf(self, to))) throw new ClusterError({ code: 'peer_unreachable', peer: to }, 'no address is known')
        await this.#carry(`${self} asks ${to}`)
        const handler = this.handlers.get(to)?.get(method)
        if (handler === undefined) throw new ClusterError({ code: 'not_a_member' }, 'not served')
        const answer = await handler(self, payload, { signal })
        await this.#carry(`${to} answers ${self}`)
        return answer
      },
      handle: (method, handler) => void this.handlers.set(self, new Map([...(this.handlers.get(self) ?? []), [method, handler]]))
    }
    let nowMs = 0
    const clock = {
      monotonicMs: () => nowMs,
      sleep: async (ms, { signal } = {}) => {
        await this.#carry('a pause')
        nowMs += ms
        signal?.throwIfAborted()
      }
    } as Partial<Clock> as Clock
    const nearby: FounderElectionParts['nearby'] = {
      isActive: hears !== undefined,
      query() {},
      get neighbours() {
        return (hears?.() ?? []).map(other => ({
          peer: idOf(other),
          addresses: [`${bareAddressOf(Math.trunc(other))}/p2p/${idOf(other)}` as Multiaddr],
          clusterId: null
        }))
      }
    }
    const log = { warn: (fields: { reason: string }) => void this.warnings.push(fields) } as unknown as FounderElectionParts['log']
    const onWait = (reason: string) => void this.waits.set(self, reason)
    const addresses = known.map(one => (typeof one === 'number' ? addressOf(one) : one))
    const election = new FounderElection(
      { network, nearby, clock, log, onWait },
      { known: addresses, invitedBy: undefined, isAskedToJoin: false, hasCluster: false, ...settings }
    )
    election.serve()
    return election
  }

  member(number: number, clusterId = 'c'): FounderElection {
    this.clusters.set(idOf(number), clusterId)
    return this.peer(number, [], { hasCluster: true })
  }
}

const someOf = (most: number) =>
  fc.integer({ min: 2, max: most }).chain(count => fc.shuffledSubarray([1, 2, 3, 4, 5].slice(0, count), { minLength: count }))

/** Starts a peer for each number, and has those join that find a cluster. @returns the founders */
async function founders(
  scheduler: fc.Scheduler,
  numbers: readonly number[],
  peerOf: (number: number, at: number) => FounderElection
): Promise<readonly number[]> {
  const outcomes = numbers.map(async (number, at) => {
    await scheduler.schedule(Promise.resolve(), `p${number} starts`)
    const election = peerOf(number, at)
    if ((await election.decide()) === 'found') return [number]
    for await (const _ of election.members()) break
    return []
  })
  return (await scheduler.waitFor(Promise.all(outcomes))).flat()
}

test('one founds and all others join, whichever peers know each other, and in whatever order they start and discover each other', async () => {
  await fc.assert(
    fc.property(fc.scheduler(), someOf(5), fc.array(fc.tuple(fc.nat(4), fc.nat(4))), async (scheduler, ring, more) => {
      const world = new World(what => scheduler.schedule(Promise.resolve(), what))
      const found = await founders(scheduler, ring, (number, at) => {
        // Each knows the next one, so that all know each other over others.
        const known = [
          ring[(at + 1) % ring.length] ?? 0,
          ...more.filter(([from]) => from === at).map(([, to]) => ring[to % ring.length] ?? 0)
        ]
        return world.peer(number, known)
      })
      assert.equal(found.length, 1, `founders: ${found}`)
    }),
    { numRuns: 150 }
  )
})

test('peers that know each other only by mDNS form one cluster, in any order of discovery', async () => {
  await fc.assert(
    fc.property(fc.scheduler(), someOf(5), async (scheduler, numbers) => {
      const world = new World(what => scheduler.schedule(Promise.resolve(), what))
      const started = new Set<number>()
      const found = await founders(scheduler, numbers, number => {
        started.add(number)
        return world.peer(number, [], { hears: () => [...started].filter(other => other !== number) })
      })
      assert.equal(found.length, 1, `founders: ${found}`)
    }),
    { numRuns: 40 }
  )
})

test('peers behind one name form one cluster, also if they are asked to join through it, and it leads to each only later', async () => {
  await fc.assert(
    fc.property(fc.scheduler(), someOf(4), fc.array(fc.boolean(), { minLength: 5, maxLength: 5 }), async (scheduler, numbers, asked) => {
      const world = new World(what => scheduler.schedule(Promise.resolve(), what))
      for (const number of numbers)
        void scheduler.schedule(Promise.resolve(), `the name leads to p${number}`).then(() => world.named.add(number))
      const found = await founders(scheduler, numbers, number => world.peer(number, [name], { isAskedToJoin: asked[number] === true }))
      assert.equal(found.length, 1, `founders: ${found}`)
    }),
    { numRuns: 40 }
  )
})

test('a peer joins the one that has a cluster, also if only others know it', async () => {
  const world = new World()
  world.member(3)
  world.peer(2, [3])
  const peer = world.peer(1, [2])
  assert.equal(await peer.decide(), 'join')
  for await (const member of peer.members()) {
    assert.equal(member, 'p3')
    break
  }
})

test('a founder that cannot be dialled, such as one behind NAT, is joined over the connection that it made', async () => {
  const world = new World(() => new Promise(setImmediate))
  world.hidden.add(1)
  const founded = world.peer(1, [2]).decide()
  const server = world.peer(2, [], { hears: () => [] })
  assert.deepEqual(await Promise.all([founded, server.decide()]), ['found', 'join'])
  for await (const member of server.members()) {
    assert.equal(member, 'p1')
    break
  }
})

test('a peer that was asked to join founds nothing, and lets the other one found', async () => {
  const world = new World(() => new Promise(setImmediate))
  const joined = world.peer(1, [2], { isAskedToJoin: true }).decide()
  assert.equal(await world.peer(2, [1]).decide(), 'found')
  assert.equal(await joined, 'join')
})

test('a peer that was asked to join only itself has been given the wrong address, and founds nothing', async () => {
  const stop = new AbortController()
  const world = new World(() => new Promise(setImmediate))
  const waiting = world.peer(1, [bareAddressOf(1)], { isAskedToJoin: true }).decide({ signal: stop.signal })
  for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate)
  assert.match(world.waits.get(idOf(1)) ?? '', /that of this peer itself/)
  stop.abort(new Error('asked to stop'))
  await assert.rejects(waiting, /asked to stop/)
})

test('while one peer is missing no cluster is founded, and the log says once whom it waits for and what to do', async () => {
  const stop = new AbortController()
  const world = new World(async () => new Promise(setImmediate))
  const waiting = world.peer(1, [2, 3]).decide({ signal: stop.signal })
  world.peer(2, [1, 3])
  while (world.warnings.length < 2) await new Promise(setImmediate)
  assert.match(world.warnings[0]?.reason ?? '', /10\.0\.0\.3.*nobody.*--bootstrap ADDRESS/)
  stop.abort(new Error('asked to stop'))
  await assert.rejects(waiting, /asked to stop/)
})

test('peers with another secret, and hosts that only claim to be peers, do not block founding', async () => {
  const world = new World()
  world.strangers.add(7)
  assert.equal(await world.peer(1, [], { hears: () => [7, 8] }).decide(), 'found')
})

test('a machine that claims to be a new peer again and again blocks founding no longer than one that is silent', async () => {
  let pauses = 0
  const world = new World(async what => {
    if (what === 'a pause') assert.ok(++pauses < 60, 'half a minute is over')
  })
  // Each is heard for three seconds.
  assert.equal(await world.peer(1, [], { hears: () => [8 + Math.ceil((pauses + 1) / 6) / 100] }).decide(), 'found')
})

test('a peer that was made anew with another identity is not waited for under its old one', async () => {
  let pauses = 0
  const world = new World(async what => {
    if (what === 'a pause') assert.ok(++pauses < 400, 'minutes are over')
    await new Promise(setImmediate)
  })
  const peer = world.peer(2, [bareAddressOf(3)])
  // It asked from the address at which peer 3 answers now.
  const ask = world.handlers.get(idOf(2))?.get('joining/meet')
  await ask?.(idOf(1), encode([`${bareAddressOf(3)}/p2p/p1`]), { signal })
  const [first, second] = await Promise.all([peer.decide(), world.peer(3, [bareAddressOf(2)]).decide()])
  assert.deepEqual([first, second], ['found', 'join'])
})

test('a peer that the configuration names by its identity is waited for, however long it has been away', async () => {
  const stop = new AbortController()
  let pauses = 0
  const world = new World(async what => {
    if (what === 'a pause' && ++pauses === 400) stop.abort(new Error('asked to stop'))
  })
  const peer = world.peer(2, [1])
  await world.handlers.get(idOf(2))?.get('joining/meet')?.(idOf(1), encode([addressOf(1)]), { signal })
  await assert.rejects(peer.decide({ signal: stop.signal }), /asked to stop/)
})

test('if the only member is gone before it has let a peer in, that one decides anew', async () => {
  const world = new World()
  world.member(1)
  const peer = world.peer(2, [], { hears: () => (world.handlers.has(idOf(1)) ? [1] : []) })
  assert.equal(await peer.decide(), 'join')
  world.handlers.delete(idOf(1))
  for await (const _ of peer.members()) assert.fail('nobody is there')
  assert.ok(peer.isOver)
  assert.equal(await peer.decide(), 'found')
})

test('a peer that discovers two clusters with its secret joins neither until the operator chooses', async () => {
  const stop = new AbortController()
  const world = new World(() => new Promise(setImmediate))
  world.member(2, 'two')
  world.member(3, 'three')
  const waiting = world.peer(1, [], { hears: () => [2, 3] }).decide({ signal: stop.signal })
  while (!world.waits.has(idOf(1))) await new Promise(setImmediate)
  assert.match(world.waits.get(idOf(1)) ?? '', /two at .*10\.0\.0\.2.* and three at .*10\.0\.0\.3.*--bootstrap ADDRESS/)
  stop.abort(new Error('asked to stop'))
  await assert.rejects(waiting, /asked to stop/)
  assert.equal(await world.peer(4, [3], { hears: () => [2, 3] }).decide(), 'join', 'an operator has named one of them')
})
