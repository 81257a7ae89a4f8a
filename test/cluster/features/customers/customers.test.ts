/** Changes of tokens, the removal of customers, and their batches, on real consensus with both engines. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Consensus } from '../../../../cluster/consensus/consensus.ts'
import { Callers } from '../../../../cluster/features/customers/callers.ts'
import { removeCustomer } from '../../../../cluster/features/customers/customer-removal.ts'
import { Tokens } from '../../../../cluster/features/customers/tokens.ts'
import { Removals } from '../../../../cluster/features/trash/removals.ts'
import { Trash } from '../../../../cluster/features/trash/trash.ts'
import { BulkChanges } from '../../../../cluster/pins/bulk-changes.ts'
import { Owners } from '../../../../cluster/pins/owners.ts'
import { Pins } from '../../../../cluster/pins/pins.ts'
import { decodeOperation } from '../../../../cluster/state/operations.ts'
import type { ClusterApi } from '../../../../src/api/cluster-api.ts'
import type { MadeToken } from '../../../../src/api/customers.ts'
import { ClusterError, isFault } from '../../../../src/errors.ts'
import { requestsOf } from '../../../../src/pin-requests.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import type { Author, ChangeOutcome, Cid, WishedChange } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { type TestPeer, TestPeers } from '../../../support/consensus.ts'
import { three } from '../../../support/consensus-pins.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { EtcdPeers } from '../../../support/etcd-peers.ts'
import { idleTracker, pinHooks, trashHook } from '../../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../../support/pin-parts.ts'
import { quotasOver } from '../../../support/quotas.ts'
import { collect, streamOf } from '../../../support/stream.ts'

const hour = 3_600_000
const author: Author = { name: 'root', address: '10.0.0.1' }
const cidsOf = (label: string, length: number) => Array.from({ length }, (_, number) => testCid(`${label} ${number}`))
const pinsOf = (cids: readonly Cid[]) => cids.map((cid): WishedChange => ({ cid, options: { name: 'x' } }))
const summaryOf = (outcomes: readonly ChangeOutcome[]) =>
  Object.fromEntries(
    Map.groupBy(outcomes, ({ isRepeated, fault }) => fault ?? (isRepeated ? 'repeated' : 'done'))
      .entries()
      .map(([kind, { length }]) => [kind, length])
  )

class World {
  nowMs = Date.now()
  rowsMax = Number.POSITIVE_INFINITY
  readonly events: string[] = []
  /** The types of the proposed operations. */
  readonly proposed: string[] = []
  /** Called once, before the next proposal. */
  meanwhile: (() => Promise<unknown>) | undefined

  partsOf(peer: Pick<TestPeer, 'id' | 'pinset'> & { consensus: Pick<Consensus, 'propose' | 'readBarrier' | 'status'> }) {
    const { id: self, pinset, consensus: real } = peer
    const nowMs = () => this.nowMs
    const propose: typeof real.propose = async (data, options) => {
      const { meanwhile } = this
      this.meanwhile = undefined
      await meanwhile?.()
      this.proposed.push(decodeOperation(data).type)
      return real.propose(data, options)
    }
    const consensus = { propose, readBarrier: () => real.readBarrier(), status: () => real.status(), members: [] }
    const owners = new Owners(() => pinset.tokens)
    const quotas = quotasOver(pinset)
    const parts = {
      ...{
        self,
        consensus,
        pinset,
        owners,
        quotas,
        nowMs,
        agreedTimeMs: nowMs,
        time: timeOf(nowMs),
        uploads,
        clock: systemClock
      },
      completeHolders: async () => [],
      ...{ requireState: () => {}, isLeader: () => true, prefixOf: (name: string) => owners.prefixOf(name) },
      candidates: () => ['p1', 'p2', 'p3'].map(id => ({ id: id as never, isAlive: true, freeBytes: 1e9 })),
      emit: (_topic: string, text: string, options?: { author?: Author | undefined }) =>
        this.events.push(`${options?.author?.name}: ${text}`)
    }
    const tokens = new Tokens({ ...parts, rpc: { self, call: () => assert.fail(), handle: () => {} } })
    const removals = new Removals({ ...parts, delayMs: () => 0 })
    const hooks = pinHooks({ quotas, trash: trashHook(removals) })
    const tracker = idleTracker
    const defaults = { replicationMin: 3, replicationMax: 3 }
    const pins = new Pins({ ...parts, hooks, isUnder: owners.isUnder, rowsMax: 124, tracker, resolve: () => assert.fail() }, defaults)
    const changes = new BulkChanges({ ...parts, hooks, pins, rowsMax: this.rowsMax })
    const contentOf = async (some: readonly unknown[]) => some.map(() => 'present' as const)
    const trash = new Trash({ ...parts, pins, changes, contentOf }, { intervalMs: hour })
    const changePins = changes.change.bind(changes)
    const api = { pin: pins.pin.bind(pins), unpin: pins.unpin.bind(pins), changePins } as Partial<ClusterApi> as ClusterApi
    // Only changes are made through it, so the parts for reading are missing.
    const callers = new Callers({ ...parts, api, tokens: () => pinset.tokens, onUse: () => {}, onSecret: () => {} } as never)
    return {
      ...{ tokens, pins, trash, pinset, changePins },
      remove: (name: string, options = {}) =>
        removeCustomer({ ...parts, tokens, changePins, removeNames: async () => [] }, name, { author, ...options }),
      /** The cluster for a secret, once this peer has caught up. */
      async as({ token }: MadeToken): Promise<ClusterApi> {
        await real.readBarrier()
        const caller = callers.holder(token.reveal(), '')
        if (caller instanceof ClusterError) throw caller
        return caller.api
      },
      async names(cid: Cid): Promise<string[]> {
        await real.readBarrier()
        const pin = await pinset.get(cid)
        return (pin ? requestsOf(pin).map(({ name }) => name) : []).sort()
      }
    }
  }
}

for (const engine of ['raft', 'etcd'] as const) {
  describe(engine, { skip: engine === 'etcd' && withoutEtcd }, () => {
    const world = new World()
    if (engine === 'etcd') world.rowsMax = 124
    let peers: TestPeers | EtcdPeers
    let one: ReturnType<World['partsOf']>
    let other: typeof one
    before(async () => {
      peers = engine === 'raft' ? await TestPeers.open() : await EtcdPeers.open()
      if (peers instanceof TestPeers) await three(peers)
      else await peers.startReady(1, 2)
      one = world.partsOf(peers.get(1))
      other = world.partsOf(peers.get(2))
    })
    after(() => peers[Symbol.asyncDispose]())
    const add = (name: string, options = {}) => one.tokens.add(name, { prefix: `${name}/`, ...options })
    const isUnauthorized = (error: unknown) => isFault(error, 'unauthorized')

    test("a customer's failed call is rolled back to the operator's request, whose author the customer never sees", async () => {
      const api = await other.as(await add('renewer'))
      const cid = testCid('renewed')
      const first = await other.pins.pin(cid, { name: 'renewer/first', author })
      const { replaced, version, timestamp } = await api.pin(cid, { name: 'failed' })
      const answer = await api.pin(cid, { rollBackTo: replaced ?? assert.fail(), version, seenCreated: timestamp })

      assert.deepEqual(requestsOf((await other.pinset.get(cid)) ?? assert.fail()), requestsOf(first))
      assert.equal(requestsOf(first)[0]?.user, 'root')
      assert.doesNotMatch(JSON.stringify([replaced, answer]), /root/)
    })

    test('limits are set and lifted for a caller that is already connected, and existing pins keep their copies', async () => {
      const api = await other.as(await add('plan', { pinsMax: 1 }))
      const [first, second, third] = cidsOf('plan', 3) as [Cid, Cid, Cid]
      await api.pin(first)
      await assert.rejects(api.pin(second), /allows 1 pin/)
      await other.tokens.change('plan', { pinsMax: null, copiesMax: 2, author })
      assert.equal(world.events.at(-1), 'root: the token plan was changed: pins from 1 to unlimited, copies from unlimited to 2')
      assert.equal((await api.pin(second)).allocations.length, 2)
      await assert.rejects(api.pin(third, { replicationMin: 3, replicationMax: 3 }), /allows 2 copies/)
      assert.equal((await other.pinset.get(first))?.allocations.length, 3)
      await other.tokens.change('plan', { may: 'read' })
      await assert.rejects(async () => api.unpin(first), /may read/)
      const { pins, bytesMax, copiesMax } = await one.tokens.get('plan')
      assert.deepEqual([pins, bytesMax, copiesMax], [2, null, 2])
      for (const edit of [{}, { may: 'administer' }, { copiesMax: 0 }, { pinsMax: 1.5 }, { forMs: 0 }] as const)
        await assert.rejects(one.tokens.change('plan', edit), error => isFault(error, 'invalid'), JSON.stringify(edit))
    })

    test('a change that races with another keeps both, and does not bring back a removed token', async () => {
      const old = await add('race')
      let rotated: MadeToken | undefined
      world.meanwhile = async () => (rotated = await other.tokens.rotate('race'))
      assert.equal((await one.tokens.change('race', { pinsMax: 7 })).pinsMax, 7)
      await assert.rejects(one.as(old), isUnauthorized)
      await one.as(rotated as MadeToken)
      world.meanwhile = () => other.tokens.remove('race')
      await assert.rejects(one.tokens.change('race', { pinsMax: 8 }), /there is no token race/)
    })

    test('an expired token can be made valid again', async () => {
      const made = await add('late', { forMs: hour, copiesMax: 1 })
      world.nowMs += 2 * hour
      await assert.rejects(other.as(made), /has expired/)
      assert.equal((await one.tokens.change('late', { forMs: hour })).expireAt, world.nowMs + hour)
      await other.as(made)
      assert.equal((await one.tokens.change('late', { forMs: null })).expireAt, null)
    })

    test('the previous secret ends with a rotation, or with its grace period, also for a batch that is under way', async () => {
      const first = await add('turn')
      const second = await one.tokens.rotate('turn', { graceMs: hour, author })
      assert.match(world.events.at(-1) ?? '', /^root: the token turn has a new secret, and the previous one is valid until/)
      const api = await other.as(first)
      const cid = testCid('turn')
      async function* slowly() {
        yield* pinsOf([cid])
        world.nowMs += hour
      }
      await assert.rejects(collect(api.changePins(slowly())), isUnauthorized)
      assert.deepEqual(await one.names(cid), [])
      const third = await one.tokens.rotate('turn', { graceMs: hour })
      await other.as(second)
      assert.equal((await one.tokens.change('turn', { endsGrace: true })).graceUntil, null)
      await assert.rejects(other.as(second), isUnauthorized)
      const fourth = await one.tokens.rotate('turn')
      await assert.rejects(other.as(third), isUnauthorized)
      await other.as(fourth)
    })

    test('a customer is removed with its requests and no others, also after an interruption, and the trash brings them back', async () => {
      const [ann, anna, bob] = [await add('ann', { prefix: 'ann' }), await add('anna', { prefix: 'ann/a' }), await add('bob')]
      const cids = cidsOf('ann', 300)
      const [shared, nested] = cids as [Cid, Cid]
      const api = await other.as(ann)
      await collect(api.changePins(streamOf(pinsOf(cids))))
      await (await one.as(bob)).pin(shared, { name: 'y' })
      await one.pins.pin(shared, { name: 'operator' })
      await (await one.as(anna)).pin(nested, { name: '/z' })
      await add('ann-ci', { prefix: 'ann' })
      await assert.rejects(collect(one.remove('ann')), /also belong to the token ann-ci/)
      await one.tokens.remove('ann-ci')
      assert.deepEqual((await collect(one.remove('ann', { isTrial: true }))).at(-1)?.pins, 300)
      await other.as(ann)

      const since = world.nowMs
      for await (const _ of one.remove('ann')) break
      await assert.rejects(other.as(ann), isUnauthorized)
      await assert.rejects(async () => api.pin(testCid('late')), isUnauthorized)
      assert.equal((await other.tokens.get('ann')).isRemoving, true)
      await assert.rejects(other.tokens.rotate('ann'), /is being removed/)
      world.nowMs += hour
      world.proposed.length = 0
      const last = (await collect(other.remove('ann'))).at(-1)
      assert.deepEqual(last, {
        prefix: 'ann',
        pins: 300,
        removed: 300,
        leftOut: 1,
        since,
        until: since + hour,
        unconfirmed: [],
        done: true
      })
      assert.ok(world.proposed.length < 12, `${world.proposed.length} entries`)
      assert.match(world.events.at(-1) ?? '', /^root: the token ann was removed with 300 of its pins/)
      await assert.rejects(one.tokens.get('ann'), /no token/)
      assert.deepEqual(await Promise.all(cids.slice(0, 3).map(one.names)), [['bob/y', 'operator'], ['ann/a/z'], []])

      world.nowMs++
      await (await one.as(anna)).unpin(nested)
      const restored = await collect(one.trash.restore({ namePrefix: 'ann', since, until: last?.until }))
      assert.equal(restored.filter(({ result }) => result === 'restored').length, 300)
      assert.deepEqual(await Promise.all([shared, nested].map(other.names)), [['annx', 'bob/y', 'operator'], ['annx']])
      assert.match((await add('ann', { prefix: 'ann' })).warnings?.join() ?? '', /ann sees the pins of anna.*300 existing pins/)
    })

    test('a pin that was under way when its customer was removed does not stay behind', async () => {
      const api = await other.as(await add('gone'))
      const cid = testCid('under way')
      await api.pin(testCid('of gone'))
      const removal = one.remove('gone')[Symbol.asyncIterator]()
      // The token ends, and the first pass is over, before the pin is in the log.
      world.meanwhile = async () => [await removal.next(), await removal.next()]
      await api.pin(cid)
      while (!(await removal.next()).done);
      assert.deepEqual(await one.names(cid), [])
    })

    test('a batch with a prefix takes as few entries as one without, also under a quota', async () => {
      world.proposed.length = 0
      await collect(one.changePins(streamOf(pinsOf(cidsOf('operator', 200)))))
      const entries = world.proposed.splice(0).filter(type => type === 'several').length
      assert.ok(entries <= 3)
      for (const [name, options] of Object.entries({ free: {}, limited: { pinsMax: 1_000, bytesMax: 1e9 } })) {
        const api = await one.as(await add(name, options))
        world.proposed.length = 0
        assert.deepEqual(summaryOf(await collect(api.changePins(streamOf(pinsOf(cidsOf(name, 200)))))), { done: 200 })
        assert.equal(world.proposed.length, entries)
      }
    })

    test('idempotency keys belong to the customer, and a retry at the quota repeats nothing and counts nothing twice', async () => {
      const [left, right] = [await add('left', { pinsMax: 150 }), await add('right')]
      const send = async (peer: typeof one, token: MadeToken, changes: readonly WishedChange[]) =>
        summaryOf(await collect((await peer.as(token)).changePins(streamOf(changes), { key: 'same' })))
      const changes = pinsOf(cidsOf('keys', 160))
      // The connection breaks after the first entry.
      for await (const _ of (await one.as(left)).changePins(streamOf(changes), { key: 'same' })) break
      assert.deepEqual(await send(other, left, changes), { repeated: 124, done: 26, refused: 10 })
      assert.deepEqual(await send(one, left, changes), { repeated: 150, refused: 10 })
      assert.deepEqual(await send(one, right, changes), { done: 160 })
      await assert.rejects(send(one, left, changes.slice(1)), /belongs to a call with other changes/)
      await one.tokens.change('left', { pinsMax: 160 })
      assert.deepEqual(await send(other, await one.tokens.rotate('left'), changes), { repeated: 150, done: 10 })
    })
  })
}
