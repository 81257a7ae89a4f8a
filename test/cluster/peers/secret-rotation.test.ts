/** The secret of a network is replaced: peers in memory, whose calls are late, get lost, or lose their responses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Consensus } from '../../../cluster/consensus/consensus.ts'
import type { CallHandler } from '../../../cluster/net/rpc.ts'
import { type SecretKeeper, Secrets } from '../../../cluster/peers/secret-rotation.ts'
import { allOf, isSame, type NetworkSecrets } from '../../../cluster/peers/secret-steps.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import fc from '../../support/fast-check.ts'
import { silent } from '../../support/network.ts'

interface Post {
  /** Returns when the call, or its answer, arrives. @throws where it gets lost */
  carry(what: string): Promise<void>
}

const prompt: Post = { carry: async () => {} }

class World {
  readonly peers: Peer[] = []
  readonly clock: Clock
  readonly #post: Post

  constructor(count: number, post: Post = prompt) {
    this.#post = post
    let nowMs = 0
    this.clock = {
      wallMs: () => nowMs,
      monotonicMs: () => nowMs,
      async sleep(ms, { signal } = {}) {
        nowMs += ms
        await post.carry('a pause')
        signal?.throwIfAborted()
      },
      every: () => new DisposableStack()
    }
    for (let number = 0; number < count; number++) this.join(Buffer.alloc(32))
  }

  join(secret: Uint8Array): Peer {
    const peer = new Peer(this, `p${this.peers.length}` as PeerId, secret)
    this.peers.push(peer)
    return peer
  }

  async call(to: PeerId, method: string, payload: Uint8Array, { signal }: Abortable = {}): Promise<Uint8Array> {
    const peer = this.peers.find(({ id }) => id === to)
    await this.#post.carry(`${method} to ${to}`)
    signal?.throwIfAborted()
    if (peer === undefined || !peer.isThere) throw new ClusterError({ code: 'peer_unreachable', peer: to }, 'is gone')
    const handler = peer.handlers.get(method)
    if (handler === undefined) throw new ClusterError({ code: 'not_ready' }, 'the peer does not serve it')
    const answer = await handler('caller' as PeerId, payload, { signal: new AbortController().signal })
    await this.#post.carry(`answer of ${to}`)
    signal?.throwIfAborted()
    return answer
  }

  /** Any two can connect, whichever of them dials. */
  check(): void {
    for (const { keeper: one } of this.peers)
      for (const { keeper: other } of this.peers)
        assert.ok(
          allOf(one.present).some(secret => allOf(other.present).some(same => isSame(secret, same))),
          'two peers share no secret'
        )
  }
}

class Peer {
  readonly id: PeerId
  readonly handlers = new Map<string, CallHandler>()
  readonly secrets: Secrets
  readonly keeper: SecretKeeper & { present: NetworkSecrets }
  isThere = true
  hindrance = ''

  constructor(world: World, id: PeerId, secret: Uint8Array) {
    this.id = id
    this.keeper = {
      present: { current: secret, next: null, previous: null },
      hindrance: async () => this.hindrance,
      async keep(secrets) {
        this.present = secrets
        world.check()
      }
    }
    const members = () => world.peers.map(({ id }) => ({ id, name: id, isVoter: true, addresses: [] }))
    this.secrets = new Secrets({
      network: {
        self: id,
        call: (to, method, payload, options) => world.call(to, method, payload, options),
        handle: (method, handler) => void this.handlers.set(method, handler),
        useSecrets: () => {}
      },
      consensus: { readBarrier: async () => {}, status: () => ({ members: members() }) as unknown as ReturnType<Consensus['status']> },
      keeper: this.keeper,
      clock: world.clock,
      log: silent
    })
    this.secrets.start()
  }
}

function knownTo({ peers }: World): readonly string[] {
  return peers.map(({ keeper: { present } }) =>
    allOf(present)
      .map(secret => Buffer.from(secret).toString('hex').slice(0, 8))
      .join()
  )
}

test('all get a new secret, and the old one is none any more', async () => {
  const world = new World(3)
  const { isReplacing, peers } = await world.peers[1]!.secrets.replace()
  assert.deepEqual([isReplacing, ...peers.map(({ knows }) => knows)], [false, 'new', 'new', 'new'])
  const [first = '', ...others] = knownTo(world)
  assert.match(first, /^(?!00000000)\w{8}$/)
  assert.deepEqual(others, [first, first])
})

test('a peer that is away, or would forget it, is named before anything changes', async () => {
  const world = new World(3)
  const [a, b, c] = world.peers as [Peer, Peer, Peer]
  const before = knownTo(world)
  b.isThere = false
  c.hindrance = 'takes its secret from a variable'
  await assert.rejects(a.secrets.replace(), error => {
    const way = 'is not reached: start it, or take it out by "flotilla peers rm p1", and ask again'
    return isFault(error, 'refused') && error.message === `the old secret stays valid: p1 ${way}; p2 takes its secret from a variable`
  })
  b.isThere = true
  c.hindrance = ''
  b.handlers.clear()
  await assert.rejects(a.secrets.replace(), /p1 is still starting: ask again/)
  assert.deepEqual(knownTo(world), before)
})

test('one that is lost in the middle keeps both valid, and the next call ends the old one', async () => {
  const world = new World(3)
  const [a, b, c] = world.peers as [Peer, Peer, Peer]
  const { keep } = c.keeper
  c.keeper.keep = async secrets => {
    if (secrets.next !== null) c.isThere = false
    await keep.call(c.keeper, secrets)
  }
  await a.secrets.replace().then(
    () => assert.fail('it had to fail'),
    error => assert.match(error.message, /^the old secret stays valid: p2 is not reached/)
  )
  assert.deepEqual(
    (await b.secrets.status()).peers.map(({ knows }) => knows),
    ['new_and_old', 'new_and_old', 'unknown']
  )
  c.isThere = true
  c.keeper.keep = keep
  const half = knownTo(world)[0]?.split(',')[0] ?? ''
  await b.secrets.replace()
  const [one = '', ...others] = knownTo(world)
  assert.deepEqual(others, [one, one])
  assert.notEqual(one, half, 'a peer that has left meanwhile may know the secret that was half-way')
})

test('the old one may stay valid for a while, and a peer that joins with it meanwhile gets the new one', async () => {
  const world = new World(2)
  const [a, b] = world.peers as [Peer, Peer]
  await a.secrets.replace({ keepOld: true })
  assert.match(knownTo(world)[1] ?? '', /^\w{8},00000000$/)
  assert.ok(a.secrets.isReplacing)
  const news = knownTo(world)[0]?.split(',')[0]
  world.join(Buffer.alloc(32))
  const { isReplacing } = await b.secrets.endOld()
  assert.equal(isReplacing, false)
  assert.deepEqual(knownTo(world), [news, news, news])
})

test('with concurrent rotations and late, lost or abandoned calls, any two peers share a secret, and the next rotation succeeds', async () => {
  await fc.assert(
    fc.property(
      fc.scheduler(),
      fc.iterator(fc.integer({ min: 0, max: 9 }), { minLength: Number.POSITIVE_INFINITY }),
      fc.array(fc.record({ peer: fc.integer({ min: 0, max: 2 }), keepOld: fc.boolean(), abortAt: fc.integer({ min: 0, max: 60 }) }), {
        minLength: 1,
        maxLength: 4
      }),
      async (scheduler, luck, calls) => {
        let isCalm = false
        let carried = 0
        const givenUp: { at: number; abort: AbortController }[] = []
        const world = new World(3, {
          async carry(what) {
            if (isCalm) return
            carried++
            for (const { at, abort } of givenUp) if (carried > at) abort.abort(new Error('given up'))
            await scheduler.schedule(Promise.resolve(), what)
            if (luck.next().value === 0) throw new ClusterError({ code: 'peer_unreachable', peer: null }, 'lost')
          }
        })
        const outcomes = calls.map(({ peer, keepOld, abortAt }) => {
          const abort = new AbortController()
          // Some are never given up.
          if (abortAt < 50) givenUp.push({ at: abortAt, abort })
          return world.peers[peer]!.secrets.replace({ keepOld, signal: abort.signal }).catch(error => error)
        })
        await scheduler.waitFor(Promise.all(outcomes))
        // Calls that were given up may still be under way, and are no more than late.
        await scheduler.waitIdle()
        world.check()
        isCalm = true
        await world.peers[0]!.secrets.replace()
        const [one, ...others] = knownTo(world)
        assert.deepEqual(others, [one, one])
        assert.doesNotMatch(one ?? ',', /,/)
      }
    ),
    { numRuns: 300 }
  )
})
