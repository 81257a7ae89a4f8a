/** Owners, removals and the trash on real consensus, with both engines. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Removals } from '../../../../cluster/features/trash/removals.ts'
import { Trash } from '../../../../cluster/features/trash/trash.ts'
import { BulkChanges } from '../../../../cluster/pins/bulk-changes.ts'
import { ExportImport } from '../../../../cluster/pins/export-import.ts'
import { Owners } from '../../../../cluster/pins/owners.ts'
import { Pins } from '../../../../cluster/pins/pins.ts'
import { ClusterError, isFault } from '../../../../src/errors.ts'
import { requestsOf } from '../../../../src/pin-requests.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import type { ImportOptions, Pin } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { type TestPeer, TestPeers } from '../../../support/consensus.ts'
import { three } from '../../../support/consensus-pins.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { EtcdPeers } from '../../../support/etcd-peers.ts'
import { idleTracker, pinHooks, trashHook } from '../../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../../support/pin-parts.ts'
import { collect, streamOf } from '../../../support/stream.ts'

const day = 86_400_000
const scopeOf = (name: string) => ({ name, prefix: `${name}/`, pinsMax: null, bytesMax: null })
const [a, b] = [scopeOf('a'), scopeOf('b')]
const by = (name: string) => ({ name, address: '10.0.0.1', port: 'proxy' }) as const
const cid = testCid('shared')

class World {
  nowMs = Date.now()
  delayMs = 0
  isFull = false
  /** What the events are told of removals that skip the trash. */
  readonly untrashed: unknown[] = []
  isThirdAlive = true
  /** Called once, before the next proposal. */
  meanwhile: (() => Promise<unknown>) | undefined

  partsOf({
    id: self,
    pinset,
    consensus: real
  }: Pick<TestPeer, 'id' | 'pinset'> & { consensus: Pick<TestPeer['consensus'], 'propose' | 'readBarrier'> }) {
    const nowMs = () => this.nowMs
    const propose: typeof real.propose = async (data, options) => {
      const { meanwhile } = this
      this.meanwhile = undefined
      await meanwhile?.()
      const isPut = this.isFull && (await pinset.plan(data, 0)).writes.some(({ type }) => type === 'put')
      if (isPut) throw new ClusterError({ code: 'overloaded', retryAfterMs: 1, isFull: true }, 'etcd is full')
      return real.propose(data, options)
    }
    const consensus = { propose, readBarrier: () => real.readBarrier() }
    const owners = new Owners(() => ({ byName: new Map([a, b].map(token => [token.name, token as never])) }))
    const candidates = () =>
      ['p1', 'p2', 'p3'].map(id => ({ id: id as never, isAlive: id !== 'p3' || this.isThirdAlive, freeBytes: 1_000 }))
    const parts = {
      ...{
        self,
        consensus,
        pinset,
        owners,
        candidates,
        nowMs,
        agreedTimeMs: nowMs,
        time: timeOf(nowMs),
        uploads,
        clock: systemClock
      },
      completeHolders: async () => [],
      ...{ requireState: () => {}, isLeader: () => true, emit: () => {}, prefixOf: (name: string) => owners.prefixOf(name) }
    }
    const removals = new Removals({ ...parts, delayMs: () => this.delayMs })
    const hooks = pinHooks({ trash: trashHook(removals, (...removed) => void this.untrashed.push(removed)) })
    const tracker = idleTracker
    const defaults = { replicationMin: 2, replicationMax: 2 }
    const pins = new Pins({ ...parts, hooks, isUnder: owners.isUnder, rowsMax: 124, tracker, resolve: () => assert.fail() }, defaults)
    const changes = new BulkChanges({ ...parts, hooks, pins, rowsMax: 124 })
    const contentOf = async (some: readonly unknown[]) => some.map(() => 'present' as const)
    const trash = new Trash({ ...parts, pins, changes, contentOf }, { intervalMs: day, rowsMax: 400 })
    const transfer = new ExportImport({ ...parts, hooks }, { min: 2, max: 2 })
    const get = async (of = cid) => {
      await consensus.readBarrier()
      return pinset.get(of)
    }
    return {
      ...{ pinset, pins, changes, trash, get },
      names: async (of = cid) => ((pin?: Pin) => (pin ? requestsOf(pin).map(({ name }) => name) : []).sort())(await get(of)),
      listed: (query = {}) => get().then(() => collect(trash.list(query))),
      results: async (options = {}) => (await collect(trash.restore(options))).map(({ request, result }) => `${request.name} ${result}`),
      exported: async () => collect((await transfer.export({ consistency: 'linearizable' })).pins),
      imported: async (given: Pin[], options?: ImportOptions) => (await collect(transfer.import(streamOf(given), options))).at(-1)
    }
  }
}

for (const engine of ['raft', 'etcd'] as const) {
  describe(engine, { skip: engine === 'etcd' && withoutEtcd }, () => {
    async function open() {
      const world = new World()
      const peers = engine === 'raft' ? await TestPeers.open() : await EtcdPeers.open()
      if (peers instanceof TestPeers) await three(peers)
      else await peers.startReady(1, 2)
      const [one, other] = [world.partsOf(peers.get(1)), world.partsOf(peers.get(2))]
      return { world, one, other, [Symbol.asyncDispose]: () => peers[Symbol.asyncDispose]() }
    }

    test('a removed pin comes back exactly, through another peer, with all its owners or with one', async () => {
      await using opened = await open()
      const { one, other, world } = opened
      await one.pins.pin(cid, { name: 'operator', metadata: { k: 'v' }, replicationMin: 1, replicationMax: 1, author: by('root') })
      await one.pins.pin(cid, { scope: a, name: 'x', expireAt: world.nowMs + day, replicationMin: 3, replicationMax: 3 })
      await one.pins.pin(cid, { scope: b, name: 'y', service: { key: 'k', user: 'b' } })
      const before = await one.get()
      await one.pins.unpin(cid, { isAll: true, author: by('root') })
      const listed = await other.listed()
      assert.deepEqual(listed.map(({ owner, name }) => `${owner} ${name}`).sort(), ['a a/x', 'b b/y', 'root operator'])
      assert.deepEqual([listed[0]?.removedBy, listed[0]?.removedAt, listed[0]?.heldUntil], [by('root'), world.nowMs, null])
      assert.deepEqual(await other.listed({ cursor: listed[0]?.entry, limit: 1 }), [listed[1]])
      const own = await other.listed({ scope: b })
      assert.deepEqual([own.length, own[0]?.name, own[0]?.removedBy], [1, 'b/y', { name: '', address: '' }])
      assert.deepEqual(await other.listed({ scope: b, removedBy: 'root' }), [], 'a filter does not confirm a login')
      assert.deepEqual(await other.results({ scope: b }), ['b/y restored'])
      assert.deepEqual([await one.names(), (await one.get())?.replicationMax], [['b/y'], 2])
      assert.deepEqual((await one.results({ removedBy: 'root' })).sort(), ['a/x restored', 'operator restored'])
      assert.deepEqual({ ...(await other.get()), version: 0 }, { ...before, version: 0 })
      assert.deepEqual([await other.listed(), other.pinset.trashCounts], [[], { rows: 0, held: 0 }])
      await one.pins.unpin(cid, { isAll: true })
      await collect(one.trash.empty({ scope: a }))
      assert.deepEqual(
        (await other.listed()).map(({ name }) => name).sort(),
        ['b/y', 'operator'],
        'a purge takes only its own part of a row'
      )
    })

    test('a restore undoes no later pin of the same owner, and revives an expired request only if asked', async () => {
      await using opened = await open()
      const { one, world } = opened
      await one.pins.pin(cid, { scope: a, name: 'first' })
      await one.pins.unpin(cid, { scope: a })
      await one.pins.pin(cid, { scope: a, name: 'second' })
      await one.pins.pin(cid, { scope: b, name: 'short', expireAt: world.nowMs + 1, replicationMin: 3, replicationMax: 3 })
      world.nowMs += 1
      assert.equal(await one.pins.expire(), 1)
      assert.deepEqual([await one.names(), (await one.get())?.allocations.length], [['a/second'], 2])
      assert.deepEqual(await one.results(), ['b/short expired', 'a/first exists'])
      assert.deepEqual(await one.results({ namePrefix: 'b/', withExpired: true }), ['b/short restored'])
      assert.deepEqual([await one.names(), await one.pins.expire()], [['a/second', 'b/short'], 0])
    })

    test('hundreds of removals are held until the delay is over, and the busiest author is purged first', async () => {
      await using opened = await open()
      const { one, other, world } = opened
      const cids = Array.from({ length: 500 }, (_, at) => testCid(at))
      const change = async (some: typeof cids, options: object | null, author = by('script')) => {
        const outcomes = await collect(one.changes.change(streamOf(some.map(cid => ({ cid, options }))), { author }))
        assert.deepEqual([...new Set(outcomes.map(({ error }) => error))], [''])
      }
      await change(cids, {})
      world.delayMs = 40 * day
      await change(cids.slice(0, 10), null, by('careful'))
      world.nowMs += 1
      await change(cids.slice(10), null)
      world.nowMs += 31 * day
      await other.get()
      await other.trash.upkeep()
      assert.deepEqual(other.pinset.trashCounts, { rows: 500, held: 500 }, 'neither age nor number ends a hold')
      assert.equal((await collect(other.pinset.trash.heldCids())).length, 500)
      assert.equal((await other.results({ until: world.nowMs })).length, 500)
      world.delayMs = day
      await one.get()
      await change(cids.slice(0, 10), null, by('careful'))
      await change(cids.slice(10), null)
      world.nowMs += day
      await one.trash.upkeep()
      assert.deepEqual([one.pinset.trashCounts, await one.pinset.trash.held(testCid(0))], [{ rows: 360, held: 0 }, []])
      assert.equal((await one.listed({ removedBy: 'careful' })).length, 10)
      assert.equal((await collect(one.trash.empty({ removedBy: 'careful' }))).at(-1), 10)
      world.nowMs += 30 * day
      await one.trash.upkeep()
      assert.deepEqual(await other.listed(), [])
    })

    test('removals of the last day stay in a trash that is above its limit', async () => {
      await using opened = await open()
      const { one, world } = opened
      for (const options of [{}, null])
        await collect(one.changes.change(streamOf(Array.from({ length: 401 }, (_, at) => ({ cid: testCid(at), options })))))
      await one.trash.upkeep()
      assert.equal(one.pinset.trashCounts.rows, 401)
      world.nowMs += day
      await one.trash.upkeep()
      assert.equal(one.pinset.trashCounts.rows, 360)
    })

    test('two restores of one request at the same time bring it back once, and a purge in between wins', async () => {
      await using opened = await open()
      const { one, other, world } = opened
      await one.pins.pin(cid, { scope: a })
      await one.pins.unpin(cid, { isAll: true })
      const both = (await Promise.all([one.results(), other.results()])).flat()
      assert.equal(both.filter(result => result === 'a/ restored').length, 1)
      await one.get()
      await one.pins.unpin(cid, { isAll: true })
      world.meanwhile = () => collect(other.trash.empty())
      assert.deepEqual([await one.results(), await one.names()], [['a/ failed'], []])
    })

    test('many owners pin one CID through two peers at once, and none is lost', async () => {
      await using opened = await open()
      const { one, other } = opened
      const scopes = Array.from({ length: 60 }, (_, at) => scopeOf(`owner ${at}`))
      await Promise.all(scopes.map((scope, at) => (at % 2 ? one : other).pins.pin(cid, { scope })))
      assert.deepEqual(await one.names(), scopes.map(({ prefix }) => prefix).sort())
      await other.get()
      await Promise.all(scopes.map((scope, at) => (at % 2 ? one : other).pins.unpin(cid, { scope })))
      assert.deepEqual([await one.names(), (await one.listed()).length], [[], 60])
    })

    test('the copies that one owner asks for keep no other from pinning or unpinning while a peer is down', async () => {
      await using opened = await open()
      const { one, world } = opened
      await one.pins.pin(cid, { scope: a, replicationMin: 3, replicationMax: 3 })
      world.isThirdAlive = false
      await one.pins.pin(cid, { scope: b })
      assert.equal((await one.get())?.allocations.length, 3)
      await one.pins.unpin(cid, { scope: b })
      assert.deepEqual(await one.names(), ['a/'])
    })

    test('where the trash cannot take a removal, it goes ahead only if no content must be held', async () => {
      await using opened = await open()
      const { one, world } = opened
      await one.pins.pin(cid)
      Object.assign(world, { isFull: true, delayMs: day })
      await assert.rejects(one.pins.unpin(cid), error => isFault(error, 'refused') && /unpin_delay/.test(error.message))
      world.delayMs = 0
      await one.pins.unpin(cid, { author: by('ann') })
      world.isFull = false
      await one.pins.pin(cid)
      world.isFull = true
      await collect(one.changes.change(streamOf([cid, testCid('absent')].map(cid => ({ cid, options: null }))), { author: by('bob') }))
      world.isFull = false
      assert.deepEqual(world.untrashed, [
        [1, by('ann')],
        [1, by('bob')]
      ])
      assert.deepEqual([await one.names(), await one.listed()], [[], []])
    })

    test('a full etcd fails only those removals of a batch that are no deletions, and a restore keeps to the limits of a pin', async () => {
      await using opened = await open()
      const { one, world } = opened
      const large = (key: string) => ({ scope: a, metadata: { m: 'x'.repeat(200_000) }, service: { key, user: 'a' } })
      await one.pins.pin(cid, { scope: b })
      await one.pins.pin(cid, large('first'))
      await one.pins.unpin(cid, { scope: a, isAll: true })
      await one.pins.pin(cid, large('second'))
      assert.deepEqual(await one.results(), ['a/ failed'])
      await one.pins.pin(testCid('own'), { scope: a })
      world.isFull = true
      const removals = streamOf([cid, testCid('own')].map(cid => ({ cid, options: null })))
      const outcomes = await collect(one.changes.change(removals, { scope: a, owner: 'a' }))
      assert.deepEqual(
        outcomes.map(({ fault }) => fault),
        ['overloaded', null]
      )
    })

    test('an import says if a pin has only got the request of another owner', async () => {
      await using opened = await open()
      const { one, other } = opened
      await one.pins.pin(cid, { name: 'operator' })
      await one.pins.pin(cid, { scope: a })
      const backup = await one.exported()
      await one.pins.unpin(cid, { scope: a })
      assert.deepEqual(await other.imported(backup), { pins: 1, added: 0, replaced: 1, extended: 1, unchanged: 0, done: true })
      await other.pins.unpin(cid, { scope: a })
      await other.pins.pin(cid, { name: 'renamed' })
      assert.deepEqual(await other.imported(backup), { pins: 1, added: 0, replaced: 1, unchanged: 0, done: true })
    })

    test('an old backup brings owners back, and undoes nothing that owners have done since', async () => {
      await using opened = await open()
      const { one, other, world } = opened
      await one.pins.pin(cid, { name: 'operator', expireAt: world.nowMs + day })
      await one.pins.pin(cid, { scope: a, name: 'old', timestamp: 1, replicationMin: 1, replicationMax: 1 })
      await one.pins.pin(cid, { scope: scopeOf('gone') })
      const backup = await one.exported()
      await one.pins.unpin(cid, { scope: scopeOf('gone') })
      await one.pins.pin(cid, { scope: a, name: 'new', replicationMin: 3, replicationMax: 3 })
      await one.pins.pin(cid, { scope: b, name: 'later' })
      // The operator renews the pin after the import has read it.
      world.meanwhile = async () => {
        world.meanwhile = () => one.pins.pin(cid, { name: 'operator', expireAt: world.nowMs + 9 * day })
      }
      assert.equal((await other.imported(backup))?.replaced, 1)
      assert.equal(world.meanwhile, undefined)
      assert.deepEqual(await one.names(), ['a/new', 'b/later', 'gone/', 'operator'])
      assert.deepEqual([(await one.get())?.replicationMin, (await one.get())?.expireAt], [3, world.nowMs + 9 * day])
      assert.equal((await other.imported(backup))?.unchanged, 1)
      await other.imported(backup, { existing: 'replace-all' })
      assert.deepEqual(await one.names(), ['a/old', 'b/later', 'gone/', 'operator'])
    })
  })
}
