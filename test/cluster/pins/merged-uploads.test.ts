/** Uploads of the same content at three peers at once, on real consensus with both engines. */
import assert from 'node:assert/strict'
import { after, before, describe, mock, test } from 'node:test'
import { Owners } from '../../../cluster/pins/owners.ts'
import { Pins } from '../../../cluster/pins/pins.ts'
import { undo } from '../../../proxy/kubo/commands/roll-back.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import type { AgreedPin, PinCall } from '../../../src/api/core.ts'
import { isFault } from '../../../src/errors.ts'
import { requestsOf } from '../../../src/pin-requests.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { TestPeers } from '../../support/consensus.ts'
import { three } from '../../support/consensus-pins.ts'
import { withoutEtcd } from '../../support/etcd.ts'
import { EtcdPeers } from '../../support/etcd-peers.ts'
import { idleTracker, pinHooks, withoutFeatures } from '../../support/pin-hooks.ts'
import { timeOf, uploads } from '../../support/pin-parts.ts'
import { quotasOver } from '../../support/quotas.ts'

function memberOf({ id: self, consensus, pinset }: ReturnType<(TestPeers | EtcdPeers)['get']>) {
  const owners = new Owners(() => pinset.tokens)
  const hooks = pinHooks({ quotas: quotasOver(pinset, async () => 0) })
  const pins = new Pins(
    {
      ...withoutFeatures,
      ...{ self, consensus, pinset, hooks, uploads, tracker: idleTracker },
      ...{ clock: systemClock, agreedTimeMs: () => Date.now(), time: timeOf() },
      ...{ requireState() {}, candidates: () => [], resolve: () => assert.fail() },
      prefixOf: name => owners.prefixOf(name)
    },
    { replicationMin: -1, replicationMax: -1 }
  )
  return {
    pins,
    proposals: mock.method(consensus, 'propose').mock,
    upload: (cid: Cid, call: PinCall = {}) => pins.pin(cid, { isUploaded: true, existing: 'renew', ...call }),
    async pinOf(cid: Cid) {
      await consensus.readBarrier()
      return await pinset.get(cid)
    }
  }
}

const scopeOf = (number: number, pinsMax: number | null = null) => ({ name: `c${number}`, prefix: `c${number}/`, pinsMax, bytesMax: null })

for (const engine of ['raft', 'etcd'] as const) {
  describe(engine, { skip: engine === 'etcd' && withoutEtcd }, () => {
    let peers: TestPeers | EtcdPeers
    let members: readonly ReturnType<typeof memberOf>[]
    const at = (number: number) => members[number % members.length] ?? assert.fail()
    const clients = <Result>(length: number, call: (number: number) => Promise<Result>) =>
      Promise.all(Array.from({ length }, (_, number) => call(number)))
    before(async () => {
      peers = engine === 'raft' ? await TestPeers.open() : await EtcdPeers.open()
      if (peers instanceof TestPeers) await three(peers)
      else await peers.startReady(1, 2, 3)
      members = [1, 2, 3].map(number => memberOf(peers.get(number)))
    })
    after(() => peers[Symbol.asyncDispose]())

    test('600 clients with their own names all succeed, with a few proposals for each member', async () => {
      const cid = testCid('names')
      for (const { proposals } of members) proposals.resetCalls()

      const agreed = await clients(600, number => at(number).upload(cid, { name: `job ${number}` }))

      const last = agreed.reduce((one, other) => (other.version > one.version ? other : one))
      assert.equal((await at(0).pinOf(cid))?.name, last.name)
      const proposals = members.reduce((sum, { proposals }) => sum + proposals.callCount(), 0)
      assert.ok(proposals <= 60, `${proposals} proposals`)
    })

    test('each customer gets its request, with a quota or without, while the operator uploads and unpins', async () => {
      const cid = testCid('customers')
      const unpin = (number: number) =>
        at(number)
          .pins.unpin(cid)
          .catch(error => assert.ok(isFault(error, 'not_pinned'), error))

      await Promise.all([
        clients(60, number => at(number).upload(cid, { name: `c${number}/file`, scope: scopeOf(number, number % 10 === 0 ? 5 : null) })),
        clients(12, async number => {
          for (let round = 0; round < 3; round++)
            await at(number)
              .upload(cid)
              .then(() => unpin(number + 1))
        })
      ])

      const names = requestsOf((await at(0).pinOf(cid)) ?? assert.fail()).map(({ name }) => name)
      assert.deepEqual(names.filter(Boolean).sort(), Array.from({ length: 60 }, (_, number) => `c${number}/file`).sort())
    })

    test('the rollbacks of all other uploads leave the pin of one that has succeeded', async () => {
      const { pins, upload, pinOf } = at(0)
      const api: Partial<ClusterApi> = {
        pin: (...call) => pins.pin(...call),
        unpin: (...call) => pins.unpin(...call),
        allocation: async cid => (await pinOf(cid as Cid)) ?? assert.fail() // a rollback passes no path
      }
      const rollBack = (pin: AgreedPin) => undo(api as ClusterApi, pin, new AbortController().signal) // it needs no other call
      for (let survivor = 0; survivor < 5; survivor++) {
        const cid = testCid(`rollback ${survivor}`)
        const agreed = await clients(5, () => upload(cid))

        const failed = agreed.toSpliced(survivor, 1)
        for (const pin of [...failed, ...failed.toReversed()]) await rollBack(pin)

        assert.equal((await pinOf(cid))?.timestamp, agreed[survivor]?.timestamp)
        assert.equal(new Set(agreed.map(({ timestamp }) => timestamp)).size, 5)
      }
    })
  })
}
