import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CidPage } from '../../../cluster/copies/cid-search.ts'
import { Lacking } from '../../../cluster/copies/lacking.ts'
import { methods } from '../../../cluster/copies/messages.ts'
import { type CopyHolder, ShortPins } from '../../../cluster/copies/shortage.ts'
import { holds } from '../../../cluster/placement/allocator.ts'
import type { CopyRecord } from '../../../cluster/tracker/records.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import { ClusterError } from '../../../src/errors.ts'
import { type Clock, systemClock } from '../../../src/runtime/clock.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import { type Cid, type PeerId, type Pin, type Shortage, type ShortageKind, shortageKinds } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { examplePin } from '../../support/pins.ts'
import { until } from '../../support/until.ts'

const ids = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [a, b, c] = ids
const row: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: 1,
  generation: 2,
  timestamp: 1,
  error: ''
}
const noStatus: LocalStatus = { status: 'pinning', error: '', attemptCount: 0, priorityPin: false, timestamp: 1, progress: null }

/** Three peers whose Kubos have what `rows` says. The first one counts. */
class World implements AsyncDisposable {
  readonly pins: readonly Pin[]
  readonly rows = new Map(ids.map(id => [id, new Map<Cid, CopyRecord>()]))
  readonly partial = new Set<PeerId>()
  readonly silent = new Set<PeerId>()
  readonly older = new Set<PeerId>()
  readonly applied = new Map<PeerId, number>()
  readonly short: ShortPins
  /** That of the second peer, which has the first as its leader. */
  readonly follower: ShortPins
  kuboOf = (id: PeerId): string => id
  lists = 0
  ofLeader: Shortage | null | undefined
  readonly #stop = new AbortController()
  readonly #running: Promise<void>

  constructor(allocations: readonly (readonly PeerId[])[], settings: { keptMax?: number } = {}) {
    this.pins = allocations
      .map((holders, number) => ({
        ...examplePin,
        cid: inline(`${number}`),
        allocations: holders,
        replicationMin: holders.length > 0 ? 1 : -1,
        version: 1
      }))
      .sort((one, other) => Buffer.compare(cidBytes(one.cid), cidBytes(other.cid)))
    for (const pin of this.pins) for (const id of ids) if (holds(id, pin)) this.rowsOf(id).set(pin.cid, row)
    const network = new MemoryNetwork()
    const byCid = new Map(this.pins.map(pin => [pin.cid, pin]))
    const after = (cid?: Cid) => (cid === undefined ? 0 : this.pins.findIndex(pin => pin.cid === cid) + 1)
    const [first, second] = ids.map(id => {
      const rpc = network.open(id)
      rpc.setMembers(ids.map(member => ({ id: member })))
      const call = rpc.call.bind(rpc)
      rpc.call = async (to, method, ...rest) => {
        if ((method === methods.lacking || method === 'pins/short') && this.older.has(to))
          throw new ClusterError({ code: 'not_ready' }, `${to} does not know the call`)
        return call(to, method, ...rest)
      }
      const world = this
      const list = async function* (from?: Cid) {
        world.lists++
        yield* world.pins.slice(after(from))
      }
      const served = new Lacking({
        rpc,
        tracker: {
          isPartial: false,
          operations: () =>
            this.pins.filter(pin => holds(id, pin) && !isWhole(this.rowsOf(id).get(pin.cid))).map(pin => [pin.cid, noStatus] as const),
          ...Object.defineProperty({}, 'isPartial', { get: () => this.partial.has(id), enumerable: true })
        },
        wanted: async function* ({ after }) {
          for await (const pin of list(after)) if (holds(id, pin)) yield pin
        },
        wish: async cid => byCid.get(cid),
        holdings: { get: async cid => this.rowsOf(id).get(cid) },
        pinset: { list: ({ after } = {}) => list(after) },
        copies: {
          ofMany: async (peer, cids) =>
            cids.map(cid => ({ ...noStatus, status: isWhole(this.rowsOf(peer).get(cid)) ? ('pinned' as const) : ('pinning' as const) }))
        },
        applied: () => this.applied.get(id) ?? 1
      })
      served.start()
      return { rpc, lacking: served }
    })
    assert.ok(first && second)
    const parts = {
      pinset: {
        get: async (cid: Cid) => byCid.get(cid),
        list: (from: { after?: Cid | undefined } = {}) => this.#list(after(from.after)),
        count: this.pins.length
      },
      leader: () => a,
      members: () => ids.map((id): CopyHolder => ({ id, kubo: this.kuboOf(id), isSilent: this.silent.has(id), isBusy: true })),
      wasWithout: () => false,
      isAnyUnplaced: () => false,
      clock: { ...systemClock, sleep: (ms, options) => systemClock.sleep(ms / 100, options) } satisfies Clock
    }
    const listUnplaced = async (kind: string) => ({ cids: [inline(kind)], next: null, total: 1 })
    this.short = new ShortPins({ ...parts, ...first, listUnplaced, ofLeader: () => this.ofLeader }, settings)
    this.follower = new ShortPins({ ...parts, ...second, listUnplaced: () => undefined, ofLeader: () => this.short.own })
    this.short.start()
    this.#running = this.short.run(this.#stop.signal).catch(() => {})
  }

  rowsOf(id: PeerId): Map<Cid, CopyRecord> {
    return this.rows.get(id) ?? new Map()
  }

  /** Waits until the figures are those that the rows give. */
  async settles(what: string): Promise<Pick<Shortage, 'short' | 'unreachable' | 'arriving'>> {
    return until(what, () => {
      const said = this.short.current
      const truth = this.#counted()
      return said?.short === truth.short && said.unreachable === truth.unreachable && said.arriving === truth.arriving ? truth : undefined
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('over'))
    await this.#running
  }

  async *#list(from: number): AsyncIterable<Pin> {
    this.lists++
    yield* this.pins.slice(from)
  }

  #counted() {
    const { short, unreachable, arriving } = this.flawed()
    return { short: short.length, unreachable: unreachable.length, arriving: arriving.length }
  }

  /** The pins of each kind, as the rows give them. */
  flawed(): Record<ShortageKind, Cid[]> {
    const tally: Record<ShortageKind, Cid[]> = { short: [], unreachable: [], arriving: [] }
    for (const pin of this.pins) {
      const holders = ids.filter(id => holds(id, pin))
      const copies = holders.filter(id => !this.silent.has(id) && isWhole(this.rowsOf(id).get(pin.cid)))
      if (new Set(copies.map(this.kuboOf)).size >= new Set(holders.map(this.kuboOf)).size) continue
      tally.short.push(pin.cid)
      if (copies.length > 0) continue
      const wasHeld = holders.some(id => this.silent.has(id) || (!this.older.has(id) && this.rowsOf(id).has(pin.cid)))
      if (wasHeld) tally.unreachable.push(pin.cid)
      else tally.arriving.push(pin.cid)
    }
    return tally
  }
}

function isWhole(found: CopyRecord | undefined): boolean {
  return found?.isPinned === true && !found.isDamaged
}

test('pins without enough copies are counted, also if thousands are missing, peers are silent, or know less', async () => {
  const places = [[a, b], [b, c], [a, c], [a], []]
  await using world = new World(Array.from({ length: 6_000 }, (_, number) => places[number % places.length] ?? []))
  assert.deepEqual(await world.settles('nothing is missing'), { short: 0, unreachable: 0, arriving: 0 })
  assert.equal(world.lists, 0, 'nobody has read all pins for that')

  const [first, second] = world.pins.filter(({ allocations }) => allocations.length === 1)
  assert.ok(first && second)
  world.rowsOf(a).set(first.cid, { ...row, isDamaged: true })
  world.rowsOf(a).delete(second.cid)
  assert.deepEqual(await world.settles('two are missing'), { short: 2, unreachable: 1, arriving: 1 })
  assert.equal(world.lists, 0, 'only the missing pins were looked up')

  world.silent.add(c)
  const away = await world.settles('a peer is silent')
  assert.equal(away.short, 2 + 3 * 1_200)

  // A Kubo that was emptied has more to fetch than fits into memory.
  world.partial.add(b)
  for (const cid of world.rowsOf(b).keys()) world.rowsOf(b).set(cid, { ...row, isPinned: false })
  const emptied = await world.settles('a Kubo was emptied')
  assert.equal(emptied.unreachable, 1 + 1_200)

  world.silent.clear()
  await world.settles('the silent peer is back')
  world.older.add(b)
  await world.settles('the peer with the empty Kubo has an older version')
})

test('members that share a Kubo have one copy, and a pin that a peer has not heard of is not there', async () => {
  await using world = new World([[a, b], [a], []])
  world.kuboOf = id => (id === b ? a : id)
  assert.deepEqual(await world.settles('all is well'), { short: 0, unreachable: 0, arriving: 0 })
  world.applied.set(c, 0)
  world.silent.add(b)
  await until('the pin on every peer lacks a copy', () => world.short.current?.short === 1)
})

test('the figures of the leader are those of all, and none are shown from before a peer was lost', async () => {
  await using world = new World([
    [a, b],
    [b, c]
  ])
  await world.settles('all is well')
  world.silent.add(c)
  assert.equal(world.short.current, null, 'the old figures do not hold any more')
  await world.settles('a peer is silent')
  const told = { ageMs: 5, pins: 7, short: 3, unreachable: 2, arriving: 1 }
  world.ofLeader = told
  assert.deepEqual(world.short.current, told)
  world.ofLeader = null
  assert.equal(world.short.current, null)
})

async function listed(short: ShortPins, kind: ShortageKind): Promise<readonly Cid[]> {
  const all: Cid[] = []
  let after: Cid | null = null
  do {
    const part: CidPage = await short.list(kind, after)
    all.push(...part.cids)
    after = part.next
  } while (after !== null)
  return all
}

test('the pins that are counted are listed by any peer, without reading the others', async () => {
  await using world = new World(Array.from({ length: 300 }, (_, number) => (number % 100 === 0 ? [a] : [a, b])))
  const [damaged, fresh] = world.pins.filter(({ allocations }) => allocations.length === 1)
  assert.ok(damaged && fresh)
  world.rowsOf(a).set(damaged.cid, { ...row, isDamaged: true })
  world.rowsOf(a).delete(fresh.cid)
  await world.settles('two are missing')
  for (const short of [world.short, world.follower]) {
    assert.deepEqual(await short.list('unreachable', null), { cids: [damaged.cid], next: null, total: 1 })
    assert.deepEqual(await short.list('arriving', null), { cids: [fresh.cid], next: null, total: 1 })
    assert.deepEqual(await short.list('short', damaged.cid), { cids: [fresh.cid], next: null, total: 2 })
  }
  assert.equal(world.lists, 0)
})

test('a list goes on behind the pins that the count has kept, and without a leader that lists', async () => {
  const places = [[a, b], [b, c], [c], [b], []]
  await using world = new World(
    Array.from({ length: 3_000 }, (_, number) => places[number % places.length] ?? []),
    { keptMax: 70 }
  )
  world.silent.add(c)
  for (const { cid } of world.pins.slice(0, 1_000)) world.rowsOf(b).delete(cid)
  await world.settles('a peer is silent, and another one lacks pins')
  for (const kind of shortageKinds) {
    assert.ok(world.flawed()[kind].length > 70, kind)
    assert.deepEqual(await listed(world.follower, kind), world.flawed()[kind], kind)
  }
  world.older.add(a)
  assert.deepEqual(await listed(world.follower, 'unreachable'), world.flawed().unreachable)
})

test('pins without a peer that can take them are listed by the leader, or not at all', async () => {
  await using world = new World([[a, b]])
  for (const kind of ['stuck', 'unplaced'] as const) assert.deepEqual((await world.follower.list(kind, null)).cids, [inline(kind)])
  world.older.add(a)
  await assert.rejects(world.follower.list('stuck', null), /only the leader lists these pins/)
})
