/** Feeds of peers in one process, with their pins and copies in memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { CopiesView } from '../../../../cluster/copies/view.ts'
import { ChangeRecorder } from '../../../../cluster/features/feed/change-recorder.ts'
import { Feed } from '../../../../cluster/features/feed/feed.ts'
import type { PinChange } from '../../../../cluster/state/draft.ts'
import type { LocalStatus } from '../../../../cluster/tracker/tracker-api.ts'
import type { Scoped } from '../../../../src/api/call-options.ts'
import type { Change, FeedOptions, FeedPage } from '../../../../src/api/feed.ts'
import { type Clock, systemClock } from '../../../../src/runtime/clock.ts'
import type { Cid, ClusterEvent, Overview, PeerId, Pin } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { MemoryNetwork } from '../../../support/memory-rpc.ts'
import { requestOf, sharedPin } from '../../../support/shared-pins.ts'
import { startCluster } from '../../../support/test-cluster.ts'

const ids = [
  '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  '12D3KooWHdNTvK5F1XCBBGm3Xt6vZ6aPHZ4XFzXqgYsKZ5pd6aJq'
] as string[] as PeerId[]
const [a, b] = ids as [PeerId, PeerId]
const cluster = await startCluster({ peers: 3 })
const overview = await cluster.overview()
await cluster[Symbol.asyncDispose]()

/** A peer with agreed pins, and the status of its copies. */
class FeedPeer {
  readonly pins = new Map<Cid, Pin>()
  readonly copies = new Map<Cid, LocalStatus['status']>()
  overview: Overview = overview
  index = 0
  readonly #changed = new Set<(changes: readonly PinChange[]) => void>()
  readonly #replaced = new Set<() => void>()
  readonly #copied = new Set<(cid: Cid) => void>()
  readonly feed: Feed
  #recorder: ChangeRecorder

  constructor(id: PeerId, network: MemoryNetwork, { isOld = false, clock = systemClock }: { isOld?: boolean; clock?: Clock } = {}) {
    const rpc = network.open(id)
    rpc.setMembers(ids.map(id => ({ id })))
    const listen = <T>(to: Set<T>, listener: T) => {
      to.add(listener)
      return { [Symbol.dispose]: () => to.delete(listener) }
    }
    const tracker = {
      onEveryChange: (listener: (cid: Cid) => void) => listen(this.#copied, listener),
      status: async (cid: Cid): Promise<LocalStatus> => ({
        ...{ status: this.copies.get(cid) ?? 'unpinned', error: '', attemptCount: 0 },
        ...{ priorityPin: false, timestamp: 0, progress: null }
      })
    }
    const record = () => new ChangeRecorder({ rpc, tracker, wantedPin: async () => undefined, clock })
    this.#recorder = record()
    if (!isOld) this.#recorder.start()
    this.restart = () => {
      this.#recorder[Symbol.dispose]()
      this.#recorder = record()
      this.#recorder.start()
    }
    const peer = this
    this.feed = new Feed({
      self: id,
      view: new CopiesView({ rpc, clock }),
      pinset: {
        get index() {
          return peer.index
        },
        get: async cid => this.pins.get(cid),
        onChange: listener => listen(this.#changed, listener),
        onReplaced: listener => listen(this.#replaced, listener)
      },
      events: {
        async *all({ follow, signal } = {}): AsyncGenerator<ClusterEvent> {
          if (follow) await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
        }
      },
      members: () => ids.map(id => ({ id, name: id === a ? 'peer a' : 'peer b', ipfsId: null, ipfsAddresses: [], isAlive: true })),
      overview: () => this.overview,
      clusterId: () => 'e2c5b7f0e2c5b7f0',
      requireState: () => {},
      clock
    })
  }

  /** Forgets which copies have changed. */
  readonly restart: () => void

  /** Applies one entry of the log. @param names by CID, or whole pins; `null` removes the pin */
  apply(index: number, names: ReadonlyMap<Cid, string | Pin | null>): void {
    const changes = [...names].map(([cid, name]) => {
      const before = this.pins.get(cid)
      const fields = typeof name === 'string' ? { cid, name, type: 'pin', allocations: [] } : name
      const after = fields === null ? undefined : ({ ...fields, version: index } as unknown as Pin)
      if (after) this.pins.set(cid, after)
      else this.pins.delete(cid)
      return { cid, before, after, index } as PinChange
    })
    this.index = index
    for (const listener of this.#changed) listener(changes)
  }

  copy(cid: Cid, status: LocalStatus['status']): void {
    this.copies.set(cid, status)
    for (const listener of this.#copied) listener(cid)
  }

  takeSnapshot(index: number): void {
    this.index = index
    for (const listener of this.#replaced) listener()
  }
}

/** Reads pages until `isOver` says so of everything that has come. */
async function read(
  { feed }: FeedPeer,
  options: FeedOptions & Scoped,
  isOver: (changes: readonly Change[], page: FeedPage) => boolean
): Promise<{ readonly changes: readonly Change[]; readonly place: string; readonly pages: number }> {
  const changes: Change[] = []
  let pages = 0
  for await (const page of feed.pages({ ...options, signal: AbortSignal.timeout(20_000) })) {
    changes.push(...page.items)
    pages++
    if (isOver(changes, page)) return { changes, place: page.place, pages }
  }
  return assert.fail('the feed has ended')
}

const summarize = (changes: readonly Change[]) =>
  changes.flatMap(change => {
    if (change.kind === 'pin') return `${change.name} ${change.pin === null ? 'removed' : change.pin.version}`
    if (change.kind === 'copy') return `${change.name} ${change.copy.status} on ${change.copy.peerName}`
    return change.kind === 'reset' ? `read ${change.lists.join(' and ')}${change.peer === null ? '' : ` of ${change.peer}`}` : []
  })
const [one, two, three] = [testCid(1), testCid(2), testCid(3)]

test('a reader resumes on another peer, which sends only what is new, with its latest value', async () => {
  const network = new MemoryNetwork()
  const peers = ids.map(id => new FeedPeer(id, network)) as [FeedPeer, FeedPeer]
  const apply = (index: number, names: ReadonlyMap<Cid, string | null>) => peers.forEach(peer => void peer.apply(index, names))
  apply(5, new Map([[one, 'one']]))
  const first = await read(peers[0], {}, () => true)
  assert.deepEqual(summarize(first.changes), ['read pins and copies'])
  apply(6, new Map([[two, 'two']]))
  peers[1].copy(two, 'pinned')
  const second = await read(peers[0], { since: first.place }, changes => summarize(changes).length === 2)
  assert.deepEqual(summarize(second.changes).toSorted(), ['two 6', 'two pinned on peer b'])
  for (let index = 7; index < 20; index++) apply(index, new Map([[three, `three ${index}`]]))
  apply(20, new Map([[one, null]]))
  peers[1].copy(one, 'unpinned')
  const third = await read(peers[1], { since: second.place }, changes => summarize(changes).length === 3)
  assert.deepEqual(summarize(third.changes).toSorted(), ['one removed', 'one unpinned on peer b', 'three 19 19'])
  // A search for a name finds a pin that had it before, too.
  const named = await read(peers[1], { since: second.place, search: 'THREE 18', kinds: ['pin'] }, changes => changes.length > 0)
  assert.deepEqual(summarize(named.changes), ['three 19 19'])
})

test('a change of thousands of pins comes in pages, and all of it', async () => {
  const peer = new FeedPeer(a, new MemoryNetwork())
  const { place } = await read(peer, { kinds: ['pin'] }, () => true)
  for (let entry = 0; entry < 20; entry++)
    peer.apply(1 + entry, new Map(Array.from({ length: 500 }, (_, at) => [testCid(1_000 + 500 * entry + at), `${entry} ${at}`])))
  const { changes, pages } = await read(peer, { since: place, kinds: ['pin'] }, changes => changes.length >= 10_000)
  assert.equal(new Set(summarize(changes)).size, 10_000)
  assert.ok(pages >= 20, `${pages}`)
})

test('a reader whose changes are not all known gets a reset', async () => {
  const network = new MemoryNetwork()
  const peers = ids.map(id => new FeedPeer(id, network)) as [FeedPeer, FeedPeer]
  const [peer, other] = peers
  peer.apply(5, new Map([[one, 'one']]))
  const { place } = await read(peer, {}, () => true)
  for (const since of ['nonsense', place.replace(/^./, 'x'), `${place}_12D3`])
    assert.deepEqual(summarize((await read(peer, { since }, () => true)).changes), ['read pins and copies'], since)
  // The other peer has started again, and has lost its change log. A log is numbered by the wall clock, so a restart has to take time.
  await sleep(2)
  other.restart()
  const after = await read(peer, { since: place }, changes => summarize(changes).length > 0)
  assert.deepEqual(summarize(after.changes), [`read copies of ${b}`])
  peer.takeSnapshot(9)
  const next = await read(peer, { since: after.place }, changes => summarize(changes).length > 0)
  assert.deepEqual(summarize(next.changes), ['read pins'])
  // The index of an export says nothing about copies.
  const exported = await read(peer, { since: '9', kinds: ['pin'] }, (_, page) => page.place !== '9')
  assert.deepEqual(summarize(exported.changes), [])
})

test('a peer that does not report its copies is named on every page', async () => {
  const network = new MemoryNetwork()
  const peer = new FeedPeer(a, network)
  new FeedPeer(b, network, { isOld: true })
  let missing: FeedPage['missing'] = []
  await read(peer, {}, (_, page) => {
    missing = page.missing
    return true
  })
  assert.deepEqual(
    missing.map(({ kind, peerName }) => [kind, peerName]),
    [['copy', 'peer b']]
  )
})

test('a peer without a leader says that it may lack changes of pins', async () => {
  const peer = new FeedPeer(a, new MemoryNetwork())
  peer.overview = { ...overview, leader: null }
  const missing: string[] = []
  await read(peer, { kinds: ['pin'] }, (_, page) => {
    missing.push(...page.missing.filter(({ kind }) => kind === 'pin').map(({ peerName }) => peerName))
    return true
  })
  assert.deepEqual(missing, ['peer a'])
})

test('lists of peers and problems are sent when a peer stops answering, and not when a figure changes', async () => {
  const peer = new FeedPeer(a, new MemoryNetwork())
  const { place } = await read(peer, {}, () => true)
  const problem = (text: string) => [text] as unknown as Overview['problems']
  const reading = read(peer, { since: place, kinds: ['problems'] }, changes => changes.length === 2)
  peer.overview = { ...overview, problems: problem('peer b is silent for 12 s') }
  const { changes } = await reading
  assert.deepEqual(
    changes.map(change => change.kind === 'problems' && change.problems),
    [overview.problems, peer.overview.problems]
  )
})

test('a search finds every request of a pin, and an owner gets only the changes that concern it, also when it resumes', async () => {
  const peer = new FeedPeer(a, new MemoryNetwork())
  const own = requestOf('k1', 'a/contract')
  // Other copies rewrite the stored form of every request.
  const other = requestOf('k2', 'b/logo', { created: 2_000, replicationMin: 3, replicationMax: 3 })
  const scope = { name: 'a', prefix: 'a/', pinsMax: null, bytesMax: null }
  let index = 0
  /** What readers get who were away during the changes. A last pin that matches all of them marks the end. */
  const resumed = async (...pins: (Pin | null)[]) => {
    const since = String(index)
    for (const pin of pins) peer.apply(++index, new Map([[one, pin]]))
    peer.apply(++index, new Map([[two, 'a/contract end']]))
    const readers = [{ scope }, { search: 'CONTRACT' }].map(async filter => {
      const { changes } = await read(peer, { ...filter, since, kinds: ['pin'] }, changes => String(summarize(changes)).includes('end'))
      return summarize(changes).slice(0, -1).join()
    })
    return Promise.all(readers)
  }
  const few = { ...own, replicationMin: 1, replicationMax: 1 }
  const both = sharedPin(1, [few, other])
  assert.deepEqual(await resumed(sharedPin(1, [few])), ['a/contract 1', 'a/contract 1'])
  assert.deepEqual(await resumed(both), ['', 'a/contract 3'])
  assert.deepEqual(await resumed({ ...both, allocations: [b] }), ['a/contract 5', 'a/contract 5'])
  assert.deepEqual(await resumed(sharedPin(1, [other]), null, sharedPin(1, [other])), ['a/contract 9', 'b/logo 9'])
  assert.equal((await resumed(null))[0], '')
  assert.equal((await resumed(both, null))[0], 'a/contract removed')
})

test('readers that lag behind the heartbeats of an idle feed do not freeze the peer', async () => {
  const [network, clock] = [new MemoryNetwork(), new ManualClock()]
  // Reading the clock takes time, so a busy loop that waits for a heartbeat fails this test and does not hang it.
  const monotonicMs = () => {
    clock.jump(1)
    return clock.monotonicMs()
  }
  const [peer, other] = [new FeedPeer(a, network, { clock: { ...clock, monotonicMs } }), new FeedPeer(b, network, { clock })]
  await using _other = other.feed
  await using feed = peer.feed
  await using prompt = feed.pages()
  await using slow = feed.pages()
  await using slower = feed.pages()
  await clock.settle(Promise.all([prompt, slow, slower].map(reader => reader.next())))
  for (const reader of [prompt, slow, prompt, slower]) assert.deepEqual((await clock.settle(reader.next())).value?.items, [])

  setImmediate(() => peer.apply(1, new Map([[testCid(1), 'new']])))
  // A reader that never yields to the event loop gets a heartbeat before that change is applied.
  assert.equal(await clock.settle(slower.next().then(() => peer.index)), 1)
})
