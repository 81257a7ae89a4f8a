/** Quotas for pins, replacements, batches and restores through two peers, on real consensus with both engines. Each CID has 1,000 bytes. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Quotas } from '../../../../cluster/features/customers/quotas.ts'
import { Removals } from '../../../../cluster/features/trash/removals.ts'
import { Trash } from '../../../../cluster/features/trash/trash.ts'
import { BulkChanges } from '../../../../cluster/pins/bulk-changes.ts'
import { Owners } from '../../../../cluster/pins/owners.ts'
import { Pins } from '../../../../cluster/pins/pins.ts'
import type { TokenScope } from '../../../../src/api/call-options.ts'
import { systemClock } from '../../../../src/runtime/clock.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { TestPeers } from '../../../support/consensus.ts'
import { three } from '../../../support/consensus-pins.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { EtcdPeers } from '../../../support/etcd-peers.ts'
import { idleTracker, pinHooks, trashHook } from '../../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../../support/pin-parts.ts'
import { quotasOver } from '../../../support/quotas.ts'
import { collect, streamOf } from '../../../support/stream.ts'

let nowMs = Date.now()

function partsOf({ id: self, consensus, pinset }: ReturnType<(TestPeers | EtcdPeers)['get']>) {
  const owners = new Owners(() => pinset.tokens)
  const quotas: Quotas = quotasOver(pinset, options => pins.expire(options))
  const parts = {
    ...{
      self,
      consensus,
      pinset,
      owners,
      quotas,
      nowMs: () => nowMs,
      agreedTimeMs: () => nowMs,
      time: timeOf(() => nowMs),
      uploads,
      clock: systemClock
    },
    ...{ requireState: () => {}, isLeader: () => true, emit: () => {} },
    ...{ candidates: () => [], prefixOf: (name: string) => owners.prefixOf(name) }
  }
  const removals = new Removals({ ...parts, delayMs: () => 3_600_000 })
  const hooks = pinHooks({ quotas, trash: trashHook(removals) })
  const ipfs = { tracker: idleTracker }
  const pins = new Pins(
    { ...parts, ...ipfs, hooks, completeHolders: async () => [], isUnder: owners.isUnder, rowsMax: 124, resolve: () => assert.fail() },
    { replicationMin: -1, replicationMax: -1 }
  )
  const changes = new BulkChanges({ ...parts, hooks, pins, rowsMax: 124 })
  const contentOf = async (some: readonly unknown[]) => some.map(() => 'present' as const)
  return {
    pins,
    trash: new Trash({ ...parts, pins, changes, contentOf }, { intervalMs: 3_600_000 }),
    pinAll: (cids: readonly Cid[], scope: TokenScope) =>
      collect(changes.change(streamOf(cids.map(cid => ({ cid, options: {} }))), { scope })),
    async use({ prefix }: TokenScope) {
      await consensus.readBarrier()
      const { pins, bytes } = await quotas.use(prefix)
      return { pins, bytes }
    }
  }
}

const scopeOf = (name: string, limits: Partial<TokenScope>) => ({ name, prefix: `${name}/`, pinsMax: null, bytesMax: null, ...limits })
const cidsOf = ({ name }: TokenScope, length: number) => Array.from({ length }, (_, number) => testCid(`${name} ${number}`))

for (const engine of ['raft', 'etcd'] as const) {
  describe(engine, { skip: engine === 'etcd' && withoutEtcd }, () => {
    let peers: TestPeers | EtcdPeers
    let one: ReturnType<typeof partsOf>
    let other: typeof one
    before(async () => {
      peers = engine === 'raft' ? await TestPeers.open() : await EtcdPeers.open()
      if (peers instanceof TestPeers) await three(peers)
      else await peers.startReady(1, 2)
      one = partsOf(peers.get(1))
      other = partsOf(peers.get(2))
    })
    after(() => peers[Symbol.asyncDispose]())

    for (const [unit, limit] of [
      ['pins', (count: number) => ({ pinsMax: count })],
      ['bytes', (count: number) => ({ bytesMax: count * 1_000 })]
    ] as const) {
      const isFull = unit === 'pins' ? /allows \d+ pins?,/ : /allows [\d.]+ k?B/

      test(`${unit}: single pins and batches at two peers at once fill the quota exactly`, async () => {
        const [batch, single] = [scopeOf(`batch-${unit}`, limit(150)), scopeOf(`single-${unit}`, limit(1))]
        const cids = cidsOf(batch, 240)
        await Promise.all([one.pinAll(cids.slice(0, 120), batch), other.pinAll(cids.slice(120), batch)])
        await Promise.allSettled(cidsOf(single, 6).map((cid, at) => (at % 2 ? one : other).pins.pin(cid, { scope: single })))
        for (const peer of [one, other]) assert.deepEqual([(await peer.use(batch)).pins, (await peer.use(single)).pins], [150, 1])
      })

      test(`${unit}: a replacement fits at the limit, but only once while the old pin stays`, async () => {
        const scope = scopeOf(`update-${unit}`, limit(1))
        const [first, second, third, fourth] = cidsOf(scope, 4) as [Cid, Cid, Cid, Cid]
        const service = (cid: Cid) => ({ key: 'new', user: scope.name, replaces: { cid, key: '' } })
        await one.pins.pin(first, { scope })
        await assert.rejects(one.pins.pin(second, { scope, service: service(third) }), isFull)
        await one.pins.pin(second, { scope, pinUpdate: first })
        for (const old of [first, second]) {
          await assert.rejects(one.pins.pin(third, { scope, pinUpdate: old }), isFull)
          await assert.rejects(one.pins.pin(third, { scope, service: service(old) }), isFull)
        }
        await one.pins.unpin(first, { scope })
        await one.pins.pin(fourth, { scope, service: service(second) })
      })

      test(`${unit}: held content does not count, and a restore ends at the limit`, async () => {
        const scope = scopeOf(`restore-${unit}`, limit(5))
        const cids = cidsOf(scope, 8)
        // Their requests have no estimates.
        await one.pinAll(cids.slice(0, 5), { ...scope, bytesMax: null })
        for (const cid of cids.slice(0, 5)) await one.pins.unpin(cid, { scope })
        await one.pinAll(cids.slice(5), scope)
        assert.equal((await other.use(scope)).pins, 3)
        await collect(other.trash.restore({ scope, namePrefix: scope.prefix }))
        assert.deepEqual(await one.use(scope), { pins: 5, bytes: unit === 'bytes' ? 5_000 : 0 })
      })

      test(`${unit}: an expired request makes room before the leader removes it`, async () => {
        const scope = scopeOf(`expiry-${unit}`, limit(1))
        const [first, second] = cidsOf(scope, 2) as [Cid, Cid]
        await one.pins.pin(first, { scope, expireAt: nowMs + 1_000 })
        await assert.rejects(one.pins.pin(second, { scope }), isFull)
        nowMs += 1_000
        await one.pins.pin(second, { scope })
        await assert.rejects(one.pins.pin(first, { scope }), isFull)
      })

      test(`${unit}: above a lowered limit, pins can be renamed and removed, but not added or made recursive`, async () => {
        const generous = scopeOf(`lowered-${unit}`, limit(3))
        const [first, second, direct, next] = cidsOf(generous, 4) as [Cid, Cid, Cid, Cid]
        await one.pinAll([first, second], generous)
        await one.pins.pin(direct, { scope: generous, mode: 'direct' })
        const scope = { ...generous, ...limit(2) }
        await one.pins.pin(first, { scope, name: 'renamed' })
        await assert.rejects(one.pins.pin(next, { scope }), isFull)
        await assert.rejects(one.pins.pin(direct, { scope, mode: 'recursive' }), isFull)
        await one.pins.unpin(first, { scope })
        await one.pins.pin(direct, { scope, mode: 'recursive' })
      })
    }
  })
}
