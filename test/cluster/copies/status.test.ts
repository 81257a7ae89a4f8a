import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Copies, type Copy } from '../../../cluster/copies/copies.ts'
import { judge, type KnownPeer } from '../../../cluster/copies/enough-copies.ts'
import { encodeUnsettled, fingerprint, type UnsettledPage } from '../../../cluster/copies/messages.ts'
import { PinStatuses, type StatusParts } from '../../../cluster/copies/status.ts'
import { Unsettled } from '../../../cluster/copies/unsettled.ts'
import { Following } from '../../../cluster/copies/wait.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import type { WaitLevel } from '../../../src/api.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import type { Cid, PeerId, Pin, PinProgress, Status } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { collect } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

const cid = inline('status')
const [self, second, third] = ['peer-1', 'peer-2', 'peer-3'] as [PeerId, PeerId, PeerId]
const known = (id: PeerId, isAlive = true): KnownPeer => ({ id, name: id, ipfsId: null, ipfsAddresses: [], isAlive })
const copy = (status: LocalStatus['status'], changes: Partial<LocalStatus> = {}): LocalStatus => {
  return { status, error: '', attemptCount: 0, priorityPin: false, timestamp: 1, progress: null, ...changes }
}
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

/** Three peers: this one's tracker, and what the others answer. */
class Three {
  readonly pins = new Map<Cid, Pin>()
  readonly operations = new Map<Cid, LocalStatus>()
  readonly copies = new Map<PeerId, LocalStatus | ClusterError>()
  readonly questions: [PeerId, number][] = []
  /** What the others say of all that is under way there; they cannot say it if this is not set. */
  word: UnsettledPage | undefined
  members = [known(self), known(second), known(third)]
  isReady = true
  readonly #watchers = new Set<() => void>()
  readonly statuses: PinStatuses
  readonly following: Following

  constructor(clock = systemClock) {
    const pinset = {
      get: async (at: Cid) => this.pins.get(at),
      list: () => this.#list(),
      watch: (_cid: Cid, watcher: () => void) => this.#watch(watcher),
      onChange: () => this.#watch(() => {}),
      onReplaced: () => this.#watch(() => {})
    }
    const answer = (peer: PeerId): Copy => {
      const found = this.copies.get(peer) ?? copy('pin_queued')
      if (found instanceof ClusterError) throw found
      return found
    }
    const real = new Copies({
      rpc: { self } as never,
      pinset,
      tracker: { status: async () => copy('pinned'), confirmed: async () => copy('pinned'), onChange: () => this.#watch(() => {}) },
      clock: systemClock
    })
    const isPartial = () => this.word === undefined
    const tracker = {
      operations: () => this.operations,
      kuboError: '',
      get isPartial() {
        return isPartial()
      }
    }
    const copies: StatusParts['copies'] = {
      remote: () => real.remote(),
      queued: () => real.queued(),
      silent: reason => real.silent(reason),
      of: async (peer, _pin, { signal, waitMs = 0, known = '' } = {}) => {
        const look = () => {
          try {
            return answer(peer)
          } catch (error) {
            return real.silent(error)
          }
        }
        const seen = (now: Copy) => known === fingerprint(now as LocalStatus)
        const end = performance.now() + waitMs
        while (seen(look()) && performance.now() < end && !signal?.aborted) await new Promise(resolve => setTimeout(resolve, 1))
        signal?.throwIfAborted()
        return look()
      },
      ofMany: async (peer, cids) => {
        this.questions.push([peer, cids.length])
        return cids.map(() => answer(peer))
      }
    }
    const parts = {
      pinset,
      copies,
      clock,
      members: () => this.members,
      requireState: () => {
        if (!this.isReady) throw new ClusterError({ code: 'not_ready' }, 'joining')
      }
    }
    // Others are asked about each pin, as if they had an older version.
    const unsettled = new Unsettled({
      rpc: { self, call: async () => encodeUnsettled(this.word ?? assert.fail('no such question')) } as never,
      tracker,
      applied: () => 5
    })
    this.statuses = new PinStatuses({ ...parts, self, unsettled })
    this.following = new Following(parts)
  }

  change(change: () => void): void {
    change()
    for (const watcher of this.#watchers) watcher()
  }

  async *#list(): AsyncIterable<Pin> {
    yield* this.pins.values()
  }

  #watch(watcher: () => void): Disposable {
    this.#watchers.add(watcher)
    return { [Symbol.dispose]: () => this.#watchers.delete(watcher) }
  }
}

const everyone = (three: Three, status: LocalStatus['status']) => {
  for (const { id } of three.members) three.copies.set(id, copy(status))
}

test('following a pin ends when enough peers hold it: the minimum, or all', async () => {
  for (const [level, wanted] of [
    ['min', 2],
    ['all', 3]
  ] as const) {
    const three = new Three()
    three.pins.set(cid, agreed())
    everyone(three, 'pinning')
    const seen: PinProgress[] = []
    const follow = (async () => {
      for await (const progress of three.following.follow(cid, { until: level })) seen.push(progress)
    })()
    await until('a first word', () => seen.length > 0)
    assert.deepEqual([seen[0]?.done, seen[0]?.wanted], [false, wanted])
    for (const id of [self, second, third].slice(0, wanted)) three.copies.set(id, copy('pinned'))
    await follow
    assert.deepEqual([seen.at(-1)?.done, seen.at(-1)?.pinned], [true, wanted])
  }
})

test('a pin that cannot reach the level is a fault with the words of the first failure', async () => {
  const three = new Three()
  three.pins.set(cid, agreed())
  three.copies.set(self, copy('pinned'))
  for (const id of [second, third]) three.copies.set(id, copy('pin_error', { error: 'merkledag: not found' }))
  await assert.rejects(
    collect(three.following.follow(cid)),
    error => isFault(error, 'pin_failed') && error.message === 'merkledag: not found' && error.fault.peers.length === 2
  )
})

test('a pin that is unpinned meanwhile, and one that never was, are said to be that', async () => {
  const three = new Three()
  await assert.rejects(collect(three.following.follow(cid)), error => isFault(error, 'not_pinned'))
  three.pins.set(cid, agreed())
  everyone(three, 'pinning')
  let isFirst = true
  await assert.rejects(
    (async () => {
      for await (const _progress of three.following.follow(cid)) {
        if (isFirst) three.change(() => three.pins.delete(cid))
        isFirst = false
      }
    })(),
    error => isFault(error, 'not_pinned')
  )
})

test('who leaves, or aborts, is followed no longer', async () => {
  const three = new Three()
  three.pins.set(cid, agreed())
  everyone(three, 'pinning')
  for await (const _progress of three.following.follow(cid)) break
  const abort = new AbortController()
  const follow = collect(three.following.follow(cid, { signal: abort.signal }))
  abort.abort(new Error('enough'))
  await assert.rejects(follow, /enough/)
})

test('a peer without state answers not_ready, never an empty list', async () => {
  const three = new Three()
  three.isReady = false
  await assert.rejects(three.statuses.one(cid), error => isFault(error, 'not_ready'))
  await assert.rejects(collect(three.statuses.many()), error => isFault(error, 'not_ready'))
  await assert.rejects(collect(three.following.follow(cid)), error => isFault(error, 'not_ready'))
})

const judged = (
  pin: Pin,
  copies: Record<string, Copy['status']>,
  { dead = [], until = 'min' }: { dead?: PeerId[]; until?: WaitLevel } = {}
) => {
  const holders = [self, second, third].filter(id => pin.allocations.length === 0 || pin.allocations.includes(id))
  const answers = Object.entries(copies).map(([id, status]) => [id as PeerId, { ...copy('pinned'), status }] as const)
  return judge(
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

test('of a pin on every peer the living ones are waited for, and no others', () => {
  const pin = agreed({ allocations: [], replicationMin: -1, replicationMax: -1 })
  assert.equal(judged(pin, { [self]: 'pinned', [second]: 'pinned', [third]: 'cluster_error' }).done, true)
  assert.equal(judged(pin, { [self]: 'pinned', [second]: 'pinning' }, { dead: [third] }).done, false)
  assert.throws(
    () => judged(pin, { [self]: 'pinned', [second]: 'pin_error' }, { dead: [third] }),
    error => isFault(error, 'pin_failed')
  )
})

test('no pin is done without a copy, or with fewer than its minimum, whoever is left to hold it', () => {
  const strangers = agreed({ allocations: ['stranger' as PeerId], replicationMin: 1 })
  const { done, pinned, wanted } = judged(strangers, {})
  assert.deepEqual({ done, pinned, wanted }, { done: false, pinned: 0, wanted: 1 })
  const few = agreed({ allocations: [self, 'stranger' as PeerId], replicationMin: 2 })
  for (const until of ['min', 'all'] as const) assert.equal(judged(few, { [self]: 'pinned' }, { until }).done, false)
})

test('members in front of one Kubo have one copy together', () => {
  const holders = [self, second, third].map(id => ({ ...known(id), ipfsId: id === third ? 'other' : 'same' }))
  const copies = (...ids: PeerId[]) => new Map(ids.map(id => [id, copy('pinned')]))
  for (const pin of [agreed(), agreed({ allocations: [], replicationMin: -1 })]) {
    assert.deepEqual(
      [judge(pin, holders, copies(self, second), 'min').pinned, judge(pin, holders, copies(self, second), 'min').done],
      [1, false]
    )
    assert.equal(judge(pin, holders, copies(second, third), 'min').done, true)
  }
})

test('a pin with too few members says so in its status, and who waits for it is told after some seconds', async () => {
  let nowMs = 0
  const three = new Three({ ...systemClock, monotonicMs: () => (nowMs += 3_000) })
  everyone(three, 'pinned')
  three.pins.set(cid, agreed({ allocations: ['a stranger' as PeerId], replicationMin: 1 }))
  const row = (await three.statuses.one(cid)).peers.get('a stranger' as PeerId)
  assert.deepEqual([row?.status, row?.error], ['cluster_error', 'it has left the cluster: another peer will replace it'])
  assert.equal((await collect(three.statuses.many({ filter: ['cluster_error'] }))).length, 1)
  const seen: boolean[] = []
  await assert.rejects(
    (async () => {
      for await (const { done } of three.following.follow(cid)) seen.push(done)
    })(),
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
  three.copies.set(second, new ClusterError({ code: 'timeout' }, 'peer-2 does not answer'))
  const all = await collect(three.statuses.many())
  assert.equal(three.questions.filter(([peer]) => peer === second).length, 1)
  assert.equal(three.questions.filter(([peer]) => peer === third).length, 3)
  for (const at of [0, 2_499]) assert.equal(all[at]?.peers.get(second)?.error, 'peer-2 does not answer')
})

test('a list takes the word of peers that say what is under way there, and asks them for nothing else', async () => {
  const three = new Three()
  const [busy, young, fine] = ['busy', 'young', 'fine'].map(inline) as [Cid, Cid, Cid]
  for (const one of [busy, young, fine]) three.pins.set(one, agreed({ cid: one, timestamp: 7 }))
  three.pins.set(young, agreed({ cid: young, version: 6 }))
  three.word = { isWhole: true, operations: [[busy, copy('pin_error', { error: 'full' })]], applied: 5, kuboError: '' }
  const list = async () =>
    (await collect(three.statuses.many())).map(({ peers }) =>
      [...peers.values()].map(({ status, error, timestamp }) => [status, error || timestamp])
    )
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
  assert.deepEqual(three.questions, [])
  three.word = { ...three.word, kuboError: 'Kubo does not answer' }
  assert.deepEqual((await list())[2]?.slice(1), [
    ['cluster_error', 'Kubo does not answer'],
    ['cluster_error', 'Kubo does not answer']
  ])
})

test('a long list asks each peer a question a page, and filters by status', async () => {
  const three = new Three()
  const cids = Array.from({ length: 2_500 }, (_, index) => inline(`listed ${index}`))
  for (const one of cids) three.pins.set(one, agreed({ cid: one, allocations: [self, second] }))
  three.copies.set(self, copy('pinned'))
  three.copies.set(second, copy('pin_error', { error: 'full' }))
  const all = await collect(three.statuses.many())
  assert.equal(all.length, 2_500)
  assert.deepEqual(
    [...(all[0]?.peers.values() ?? [])].map(({ status }) => status),
    ['pinned', 'pin_error', 'remote'] satisfies Status[]
  )
  assert.deepEqual(
    three.questions.filter(([peer]) => peer === second).map(([, count]) => count),
    [1_000, 1_000, 500]
  )
  assert.equal(three.questions.filter(([peer]) => peer === third).length, 0)
  const failed = await collect(three.statuses.many({ filter: ['pin_error'] }))
  assert.deepEqual([failed.length, failed[0]?.peers.size], [2_500, 1])
})

test('recorded statuses take one question to each peer, and name what is under way', async () => {
  const three = new Three()
  const [other, failed] = [inline('other'), inline('failed')]
  for (const one of [cid, other, failed]) three.pins.set(one, agreed({ cid: one }))
  three.operations.set(failed, copy('pin_error', { error: 'nobody has it' }))
  three.word = { isWhole: true, operations: [], applied: 9, kuboError: '' }
  const listed = async (cids?: readonly Cid[]) =>
    (await collect(three.statuses.many({ isRecorded: true, cids }))).map(({ cid, peers }) => [cid, peers.get(self)?.status])
  assert.deepEqual(await listed(), [[failed, 'pin_error']])
  assert.deepEqual(await listed([cid, failed, inline('unknown')]), [
    [cid, 'pinned'],
    [failed, 'pin_error']
  ])
})
