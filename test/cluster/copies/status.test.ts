import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Copy } from '../../../cluster/copies/copy.ts'
import { type KnownPeer, waitStateOf } from '../../../cluster/copies/enough-copies.ts'
import { waitForCopies } from '../../../cluster/copies/wait.ts'
import { unavailabilityOf } from '../../../cluster/reports/availability.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import type { FollowOptions, WaitLevel } from '../../../src/api/core.ts'
import { isFault } from '../../../src/errors.ts'
import type { Cid, PeerId, Pin, PinProgress, Status } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy } from '../../support/copies-world.ts'
import { examplePin } from '../../support/pins.ts'
import { collect } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

const cid = inline('status')
const [self, second, third] = ['peer-1', 'peer-2', 'peer-3'] as [PeerId, PeerId, PeerId]
const known = (id: PeerId, isAlive = true): KnownPeer => ({
  id,
  name: id,
  ipfsId: null,
  ipfsAddresses: [],
  isAlive,
  unavailable: unavailabilityOf({ isAlive, freeBytes: 1 })
})
const progressOf = (...args: Parameters<typeof waitStateOf>) => waitStateOf(...args).progress
const agreed = (changes: Partial<Pin> = {}): Pin => {
  return {
    ...examplePin,
    cid,
    replicationMin: 2,
    replicationMax: 3,
    allocations: [self, second, third],
    timestamp: 1,
    version: 5,
    ...changes
  }
}

class Three extends CopiesWorld {
  readonly statuses = this.peer(self).statuses

  constructor() {
    super([self, second, third])
  }

  wait(options?: FollowOptions): AsyncIterable<PinProgress> {
    return waitForCopies({ takedownOf: async () => undefined, ...this.peer(self).parts, readBarrier: async () => {} }, cid, options)
  }

  /** The number of pins in each call that asked `peer` about given pins. */
  lookups(peer: PeerId): number[] {
    return this.calls.flatMap(call => (call.startsWith(`${peer} copies/exceptions `) ? Number(call.split(' ')[2]) : []))
  }
}

const everyone = (three: Three, status: LocalStatus['status']) => {
  for (const { id } of three.members) three.peer(id).status = copy(status)
}

test('a wait ends when enough peers hold it: the minimum, or all', async () => {
  for (const [level, wanted] of [
    ['min', 2],
    ['all', 3]
  ] as const) {
    const three = new Three()
    three.pins.set(cid, agreed())
    everyone(three, 'pinning')
    const seen: PinProgress[] = []
    const waiting = (async () => {
      for await (const progress of three.wait({ until: level })) seen.push(progress)
    })()
    await until('the first progress', () => seen.length > 0)
    assert.deepEqual([seen[0]?.done, seen[0]?.wanted], [false, wanted])
    for (const id of [self, second, third].slice(0, wanted)) three.peer(id).status = copy('pinned')
    three.notify()
    await waiting
    assert.deepEqual([seen.at(-1)?.done, seen.at(-1)?.pinned], [true, wanted])
  }
})

test('a pin that cannot reach the level fails with the message of the first failed copy', async () => {
  const three = new Three()
  three.pins.set(cid, agreed())
  for (const id of [second, third]) three.peer(id).status = copy('pin_error', 'merkledag: not found')
  await assert.rejects(
    collect(three.wait()),
    error => isFault(error, 'pin_failed') && error.message === 'merkledag: not found' && error.fault.peers.length === 2
  )
})

test('a wait fails with not_pinned if the CID is not pinned, or is unpinned meanwhile', async () => {
  const three = new Three()
  await assert.rejects(collect(three.wait()), error => isFault(error, 'not_pinned'))
  three.pins.set(cid, agreed())
  everyone(three, 'pinning')
  await assert.rejects(
    (async () => {
      for await (const _progress of three.wait()) {
        if (three.pins.delete(cid)) three.notify()
      }
    })(),
    error => isFault(error, 'not_pinned')
  )
})

test('a wait ends when its caller leaves or aborts', async () => {
  const three = new Three()
  three.pins.set(cid, agreed())
  everyone(three, 'pinning')
  for await (const _progress of three.wait()) break
  const abort = new AbortController()
  const waiting = collect(three.wait({ signal: abort.signal }))
  abort.abort(new Error('enough'))
  await assert.rejects(waiting, /enough/)
})

// Evidence for: RS47
test('a peer without state answers not_ready, never an empty list', async () => {
  const three = new Three()
  three.isReady = false
  await assert.rejects(three.statuses.one(cid), error => isFault(error, 'not_ready'))
  await assert.rejects(collect(three.statuses.many()), error => isFault(error, 'not_ready'))
  await assert.rejects(collect(three.wait()), error => isFault(error, 'not_ready'))
})

const judged = (
  pin: Pin,
  copies: Record<string, Copy['status']>,
  { dead = [], until = 'min' }: { dead?: PeerId[]; until?: WaitLevel } = {}
) => {
  const holders = [self, second, third].filter(id => pin.allocations.length === 0 || pin.allocations.includes(id))
  const answers = Object.entries(copies).map(([id, status]) => [id as PeerId, { ...copy('pinned'), status }] as const)
  return progressOf(
    pin,
    holders.map(id => known(id, !dead.includes(id))),
    new Map(answers),
    until
  )
}

test('a copy of a peer that holds the pin no longer does not count', () => {
  const pin = agreed({ allocations: [self, second], replicationMin: 2 })
  assert.deepEqual(judged(pin, { [self]: 'pinned', [third]: 'pinned' }).done, false)
  assert.deepEqual(judged(pin, { [self]: 'pinned', [second]: 'pinned' }).done, true)
})

test('a failure beside a dead peer is not waited for in vain', () => {
  assert.throws(
    () => judged(agreed(), { [self]: 'pinned', [second]: 'pin_error', [third]: 'cluster_error' }, { dead: [third] }),
    error => isFault(error, 'pin_failed')
  )
})

test('a pin on every peer waits only for the running ones', () => {
  const pin = agreed({ allocations: [], replicationMin: -1, replicationMax: -1 })
  assert.equal(judged(pin, { [self]: 'pinned', [second]: 'pinned', [third]: 'cluster_error' }).done, true)
  assert.equal(judged(pin, { [self]: 'pinned', [second]: 'pinning' }, { dead: [third] }).done, false)
  assert.throws(
    () => judged(pin, { [self]: 'pinned', [second]: 'pin_error' }, { dead: [third] }),
    error => isFault(error, 'pin_failed')
  )
})

test('no pin is done without a copy, or with fewer than its minimum, however few holders are left', () => {
  const orphaned = agreed({ allocations: ['former member' as PeerId], replicationMin: 1 })
  const { done, pinned, wanted } = judged(orphaned, {})
  assert.deepEqual({ done, pinned, wanted }, { done: false, pinned: 0, wanted: 1 })
  const few = agreed({ allocations: [self, 'former member' as PeerId], replicationMin: 2 })
  for (const until of ['min', 'all'] as const) assert.equal(judged(few, { [self]: 'pinned' }, { until }).done, false)
})

test('members in front of one Kubo have one copy together', () => {
  const holders = [self, second, third].map(id => ({ ...known(id), ipfsId: id === third ? 'other' : 'same' }))
  const copies = (...ids: PeerId[]) => new Map(ids.map(id => [id, copy('pinned')]))
  for (const pin of [agreed(), agreed({ allocations: [], replicationMin: -1 })]) {
    assert.deepEqual(
      [progressOf(pin, holders, copies(self, second), 'min').pinned, progressOf(pin, holders, copies(self, second), 'min').done],
      [1, false]
    )
    assert.equal(progressOf(pin, holders, copies(second, third), 'min').done, true)
  }
})

test('a pin with too few members says so in its status, and a wait for it fails after some seconds', async () => {
  const three = new Three()
  everyone(three, 'pinned')
  three.pins.set(cid, agreed({ allocations: ['former member' as PeerId], replicationMin: 1 }))
  const row = (await three.statuses.one(cid)).peers.get('former member' as PeerId)
  assert.deepEqual([row?.status, row?.error], ['cluster_error', 'it has left the cluster: another peer will replace it'])
  assert.equal((await collect(three.statuses.many({ filter: ['cluster_error'] }))).length, 1)
  const seen: boolean[] = []
  await assert.rejects(
    three.clock.settle(
      (async () => {
        for await (const { done } of three.wait()) seen.push(done)
      })()
    ),
    error => isFault(error, 'not_enough_peers') && /should have 1 copy, but no member holds it/.test(error.message)
  )
  assert.ok(seen.length > 1 && seen.every(done => !done))
  three.pins.set(cid, agreed({ allocations: [self], replicationMin: 2 }))
  assert.match((await three.statuses.one(cid)).peers.get(self)?.error ?? '', /should have 2 copies, but only 1 member holds it/)
  assert.equal((await three.statuses.one(cid)).peers.get(second)?.error, '')
})

test('a list waits once for a peer that gives no answer, and not with each page', async () => {
  const three = new Three()
  for (let index = 0; index < 2_500; index++) three.pins.set(inline(`listed ${index}`), agreed({ cid: inline(`listed ${index}`) }))
  three.network.cut(self, second)
  three.peer(third).isPartial = true
  const all = await collect(three.statuses.many())
  assert.equal(three.calls.filter(call => call.startsWith(second)).length, 1)
  assert.equal(three.lookups(third).length, 3)
  for (const at of [0, 2_499]) assert.equal(all[at]?.peers.get(second)?.error, 'peer-2 does not answer')
  // A minute later, the same list asks it again.
  const statuses: (Status | undefined)[] = []
  for await (const { peers } of three.statuses.many()) {
    three.network.heal()
    three.clock.jump(60)
    statuses.push(peers.get(second)?.status)
  }
  assert.deepEqual([statuses[999], statuses[1_000]], ['cluster_error', 'pinned'])
})

test('a list makes one call to each peer that lists all its exceptions', async () => {
  const three = new Three()
  const [busy, young, fine] = ['busy', 'young', 'fine'].map(inline) as [Cid, Cid, Cid]
  for (const one of [busy, young, fine]) three.pins.set(one, agreed({ cid: one, timestamp: 7 }))
  three.pins.set(young, agreed({ cid: young, version: 6 }))
  for (const id of [second, third]) three.peer(id).operations.set(busy, copy('pin_error', 'full'))
  const list = async () =>
    (await collect(three.statuses.many()))
      .sort((a, b) => [busy, young, fine].indexOf(a.cid) - [busy, young, fine].indexOf(b.cid))
      .map(({ peers }) => [...peers.values()].map(({ status, error, timestamp }) => [status, error || timestamp]))
  const [first, second_, third_] = await list()
  assert.deepEqual(first?.slice(1), [
    ['pin_error', 'full'],
    ['pin_error', 'full']
  ])
  assert.deepEqual(
    second_?.map(([status]) => status),
    ['pin_queued', 'pin_queued', 'pin_queued']
  )
  assert.deepEqual(third_, [
    ['pinned', 7],
    ['pinned', 7],
    ['pinned', 7]
  ])
  assert.deepEqual(three.calls, ['peer-2 copies/exceptions', 'peer-3 copies/exceptions'])
  for (const id of [second, third]) three.peer(id).kuboError = 'Kubo does not answer'
  assert.deepEqual((await list())[2]?.slice(1), [
    ['cluster_error', 'Kubo does not answer'],
    ['cluster_error', 'Kubo does not answer']
  ])
})

test('a long list makes one call a page to each peer with too many exceptions, and filters by status', async () => {
  const three = new Three()
  const cids = Array.from({ length: 2_500 }, (_, index) => inline(`listed ${index}`))
  for (const one of cids) three.pins.set(one, agreed({ cid: one, allocations: [self, second] }))
  three.peer(second).status = copy('pin_error', 'full')
  for (const id of [self, second, third]) three.peer(id).isPartial = true
  const all = await collect(three.statuses.many())
  assert.equal(all.length, 2_500)
  assert.deepEqual(
    [...(all[0]?.peers.values() ?? [])].map(({ status }) => status),
    ['pinned', 'pin_error', 'remote'] satisfies Status[]
  )
  assert.deepEqual(three.lookups(second), [1_000, 1_000, 500])
  assert.equal(three.lookups(third).length, 0)
  const failed = await collect(three.statuses.many({ filter: ['pin_error'] }))
  assert.deepEqual([failed.length, failed[0]?.peers.size], [2_500, 1])
})

test('recorded statuses list the given pins, or else those with an operation', async () => {
  const three = new Three()
  const [other, failed] = [inline('other'), inline('failed')]
  for (const one of [cid, other, failed]) three.pins.set(one, agreed({ cid: one }))
  three.peer(self).operations.set(failed, copy('pin_error', 'no provider'))
  const listed = async (cids?: readonly Cid[]) =>
    (await collect(three.statuses.many({ isRecorded: true, cids }))).map(({ cid, peers }) => [cid, peers.get(self)?.status])
  assert.deepEqual(await listed(), [[failed, 'pin_error']])
  assert.deepEqual(await listed([cid, failed, inline('unknown')]), [
    [cid, 'pinned'],
    [failed, 'pin_error']
  ])
})
