/** A wait ends whenever its caller has enough, even if a peer answers at that very moment. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Copy } from '../../../cluster/copies/copy.ts'
import { type WaitParts, waitForCopies } from '../../../cluster/copies/wait.ts'
import { OwnPins, type OwnPinsParts } from '../../../cluster/features/customers/own-pins.ts'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { followOptionsOf } from '../../../src/api/copy-levels.ts'
import { notPinned } from '../../../src/errors.ts'
import { requestsOf, withRequests } from '../../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { noFailover } from '../../support/copies-world.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { peerId } from '../../support/newcomer.ts'
import { examplePin } from '../../support/pins.ts'

const [first, second] = [peerId(1), peerId(2)]
const copyOf = (peer: PeerId) => ({ peerName: peer, status: 'pinned', error: '', progress: null }) as unknown as Copy

test('a wait ends even if a peer answers at the moment of its end', async () => {
  const pin: Pin = { ...examplePin, replicationMin: 1, replicationMax: 1, allocations: [first, second] }
  let late = 0
  const parts: WaitParts = {
    takedownOf: async () => undefined,
    pinset: { get: async () => pin, watch: () => ({ [Symbol.dispose]: () => {} }) },
    view: {
      copy: async (peer, _pin, { signal } = {}) => {
        if (peer === first) return copyOf(first)
        await new Promise<void>(resolve => signal?.addEventListener('abort', () => resolve()))
        late++
        return copyOf(second)
      }
    },
    clock: new ManualClock(),
    members: () => [first, second].map(id => ({ id, name: id, ipfsId: id, ipfsAddresses: [], isAlive: true })),
    requireState: () => {},
    ...noFailover,
    readBarrier: async () => {}
  }
  const seen: number[] = []
  for await (const { pinned } of waitForCopies(parts, pin.cid)) seen.push(pinned)
  assert.deepEqual([seen.at(-1), late], [1, 1])
  // The same if the caller gives up.
  const leaving = new AbortController()
  const all = (async () => {
    for await (const _ of waitForCopies(parts, pin.cid, { until: 'all', signal: leaving.signal })) leaving.abort(new Error('enough'))
  })()
  await assert.rejects(all, /enough/)
})

test('a caller waits for the copies of its own request, not for those that another owner asks for', async () => {
  const [base = assert.fail()] = requestsOf(examplePin)
  for (const copies of [2, -1]) {
    const requests = [
      { ...base, key: 'a', name: 'a/', replicationMin: 1, replicationMax: 1 },
      { ...base, key: 'b', name: 'b/', replicationMin: copies, replicationMax: copies }
    ]
    let pin = withRequests({ ...examplePin, allocations: copies === -1 ? [] : [first, second] }, requests)
    const parts: WaitParts = {
      takedownOf: async () => undefined,
      pinset: { get: async () => pin, watch: () => ({ [Symbol.dispose]: () => {} }) },
      view: { copy: async peer => copyOf(peer) },
      clock: new ManualClock(),
      members: () => [first, second].map(id => ({ id, name: id, ipfsId: id, ipfsAddresses: [], isAlive: true })),
      requireState: () => {},
      ...noFailover,
      readBarrier: async () => {}
    }
    const wantedBy = async (prefix?: string) => {
      const scope = prefix === undefined ? undefined : { name: prefix, prefix, pinsMax: null, bytesMax: null }
      for await (const { wanted } of waitForCopies(parts, pin.cid, { scope })) return wanted
    }
    assert.deepEqual([await wantedBy('a/'), await wantedBy('b/')], [1, 2])
    await assert.rejects(wantedBy('c/'), /was unpinned/)
    assert.equal(await wantedBy(), 2, 'an operator without a request waits for the whole pin')
    pin = withRequests(pin, [{ ...base, replicationMin: 1, replicationMax: 1 }, ...requests])
    assert.equal(await wantedBy(), 1)
  }
})

test('a wait finds a pin that another peer has just acknowledged, as behind a load balancer', async () => {
  const pin: Pin = { ...examplePin, name: 'a/file', expireAt: null, replicationMin: 1, replicationMax: 1, allocations: [first] }
  let applied: Pin | undefined
  let barriers = 0
  const parts: WaitParts = {
    takedownOf: async () => undefined,
    pinset: { get: async () => applied, watch: () => ({ [Symbol.dispose]: () => {} }) },
    view: { copy: async peer => copyOf(peer) },
    clock: new ManualClock(),
    members: () => [{ id: first, name: first, ipfsId: first, ipfsAddresses: [], isAlive: true }],
    requireState: () => {},
    ...noFailover,
    readBarrier: async () => {
      barriers++
      applied = pin
    }
  }
  const api: Pick<ClusterApi, 'allocation' | 'follow'> = {
    follow: (cid, options) => waitForCopies(parts, cid, options),
    async allocation(cid, { consistency } = {}) {
      if (consistency === 'linearizable') await parts.readBarrier({})
      return applied ?? Promise.reject(notPinned(cid))
    }
  }
  const ownParts = { api, owners: { isUnder: () => false }, time: { passedMs: () => 0 } } as unknown as OwnPinsParts // a wait needs no more
  for (const caller of [api, new OwnPins(ownParts, { name: 'a', prefix: 'a/', pinsMax: null, bytesMax: null })]) {
    applied = undefined
    for (const _ of ['lagging', 'caught up']) assert.equal((await Array.fromAsync(caller.follow(pin.cid))).at(-1)?.done, true)
  }
  assert.equal(barriers, 2, 'a peer that has the pin asks no other')
})

// Evidence for: A member is sick
test('a slow member is awaited only briefly once a majority has a pin on every peer, unless more was asked for', async () => {
  const secondsOf = async ({
    pinned = 2,
    members = 3,
    replicationMin = -1,
    until = 'min' as 'min' | 'available' | 'all',
    status = 'pinning'
  }) => {
    const clock = new ManualClock()
    const ids = Array.from({ length: members }, (_, number) => peerId(number))
    const pin = { ...examplePin, replicationMin, replicationMax: -1, allocations: [] }
    const parts: WaitParts = {
      takedownOf: async () => undefined,
      pinset: { get: async () => pin, watch: () => ({ [Symbol.dispose]: () => {} }) },
      view: {
        copy: async (peer, _pin, { signal } = {}) => {
          if (ids.indexOf(peer) < pinned) return copyOf(peer)
          await clock.sleep(500, { signal })
          return clock.monotonicMs() < 20_000 ? ({ ...copyOf(peer), status } as Copy) : copyOf(peer)
        }
      },
      clock,
      members: () => ids.map(id => ({ id, name: id, ipfsId: id, ipfsAddresses: [], isAlive: true })),
      requireState: () => {},
      ...noFailover,
      readBarrier: async () => {}
    }
    const steps = await clock.settle(Array.fromAsync(waitForCopies(parts, pin.cid, followOptionsOf(until))))
    assert.equal(steps.at(-1)?.wanted, members)
    return Math.floor(clock.monotonicMs() / 1_000)
  }
  for (const wait of [{}, { replicationMin: 2 }, { status: 'pin_error' }]) assert.equal(await secondsOf(wait), 5)
  for (const wait of [{ members: 4 }, { replicationMin: 3 }, { until: 'all' as const }, { until: 'available' as const }])
    assert.equal(await secondsOf(wait), 20)
})
