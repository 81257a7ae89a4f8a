import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CidPage } from '../../../cluster/copies/cid-pages.ts'
import type { CopyHolder } from '../../../cluster/copies/copy-counts.ts'
import { ShortageCounter } from '../../../cluster/copies/shortage.ts'
import { holds } from '../../../cluster/placement/allocator.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import { type Cid, type PeerId, type Pin, type Shortage, type ShortageKind, shortageKinds } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, intact, noArrivals, noObserver } from '../../support/copies-world.ts'
import { until } from '../../support/until.ts'

const ids = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [a, b, c] = ids
const shortageCall = /^copies\/shortage/

/** Three peers. The first one counts. */
class World extends CopiesWorld implements AsyncDisposable {
  readonly sorted: readonly Pin[]
  readonly silent = new Set<PeerId>()
  readonly short: ShortageCounter
  /** That of the second peer, which has the first as its leader. */
  readonly nonLeader: ShortageCounter
  kuboOf = (id: PeerId): string => id
  lossesKey = ''
  ofLeader: Shortage | null | undefined
  readonly #stop = new AbortController()
  readonly #running: Promise<void>

  constructor(allocations: readonly (readonly PeerId[])[], settings: { keptMax?: number } = {}) {
    super(ids)
    this.sorted = allocations
      .map((holders, number) => this.add(inline(`${number}`), { allocations: holders, replicationMin: holders.length > 0 ? 1 : -1 }))
      .sort((one, other) => Buffer.compare(cidBytes(one.cid), cidBytes(other.cid)))
    const partsOf = (id: PeerId) => ({
      ...this.peer(id).parts,
      rpc: this.peer(id).rpc,
      leader: () => a,
      members: () => ids.map((id): CopyHolder => ({ id, kubo: this.kuboOf(id), isSilent: this.silent.has(id), isBusy: true })),
      arrivals: noArrivals,
      observer: noObserver,
      reportsKey: () => ids.map(id => this.peer(id).records.size).join(),
      unfinished: () => ids.reduce((sum, id) => sum + this.peer(id).records.size, 0),
      lossesKey: () => this.lossesKey,
      onChange: () => {},
      wasWithout: () => false
    })
    const listUnplaced = async (kind: string) => ({ cids: [inline(kind)], next: null, total: 1 })
    this.short = new ShortageCounter({ ...partsOf(a), listUnplaced, ofLeader: () => this.ofLeader }, settings)
    this.nonLeader = new ShortageCounter({ ...partsOf(b), listUnplaced: () => undefined, ofLeader: () => this.short.own })
    this.short.start()
    this.#running = runWorker(this.short.worker, { clock: this.clock, signal: this.#stop.signal }).catch(() => {})
  }

  /** Waits until a count that began after this call has the figures that the records give. */
  async settles(what: string): Promise<Pick<Shortage, 'short' | 'unreachable' | 'arriving'>> {
    const startMs = this.clock.monotonicMs()
    return until(what, async () => {
      await this.clock.advance(1_000)
      const said = this.short.current
      const truth = this.#counted()
      if (said === null || this.clock.monotonicMs() - said.ageMs <= startMs) return undefined
      return said.short === truth.short && said.unreachable === truth.unreachable && said.arriving === truth.arriving ? truth : undefined
    })
  }

  /** Time stands still while a call is under way, which is whenever the counter has no timer. */
  async passSeconds(seconds: number): Promise<void> {
    for (let passed = 0; passed < seconds; passed++) {
      while (this.clock.pendingMs.length === 0) await this.clock.advance(0)
      await this.clock.advance(1_000)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('over'))
    await this.#running
  }

  #counted() {
    const { short, unreachable, arriving } = this.flawed()
    return { short: short.length, unreachable: unreachable.length, arriving: arriving.length }
  }

  /** The pins of each kind, as the records give them. */
  flawed(): Record<ShortageKind, Cid[]> {
    const tally: Record<ShortageKind, Cid[]> = { short: [], unreachable: [], arriving: [] }
    for (const pin of this.sorted) {
      const holders = ids.filter(id => holds(id, pin))
      const copies = holders.filter(id => !this.silent.has(id) && !this.peer(id).records.has(pin.cid))
      if (new Set(copies.map(this.kuboOf)).size >= new Set(holders.map(this.kuboOf)).size) continue
      tally.short.push(pin.cid)
      if (copies.length > 0) continue
      const wasHeld = holders.some(id => this.silent.has(id) || this.peer(id).records.get(pin.cid) !== undefined)
      if (wasHeld) tally.unreachable.push(pin.cid)
      else tally.arriving.push(pin.cid)
    }
    return tally
  }
}

test('pins without enough copies are counted, also if thousands are missing or peers do not answer', async () => {
  const holders = [[a, b], [b, c], [a, c], [a], []]
  await using world = new World(Array.from({ length: 6_000 }, (_, number) => holders[number % holders.length] ?? []))
  assert.deepEqual(await world.settles('nothing is missing'), { short: 0, unreachable: 0, arriving: 0 })
  assert.equal(world.scans, 0, 'the pinset was not scanned')

  const [first, second] = world.sorted.filter(({ allocations }) => allocations.length === 1)
  assert.ok(first && second)
  world.peer(a).lack(first.cid, { ...intact, isDamaged: true })
  world.peer(a).lack(second.cid)
  assert.deepEqual(await world.settles('two are missing'), { short: 2, unreachable: 1, arriving: 1 })
  assert.equal(world.scans, 0, 'only the missing pins were looked up')

  world.silent.add(c)
  const away = await world.settles('a peer is silent')
  assert.equal(away.short, 2 + 3 * 1_200)
  assert.equal(world.scans, 0, 'the pins of the silent peer were counted by their groups')

  // A Kubo that was emptied has more to fetch than fits into memory.
  world.peer(b).isPartial = true
  for (const pin of world.sorted) if (holds(b, pin)) world.peer(b).lack(pin.cid, { ...intact, isPinned: false })
  const emptied = await world.settles('a Kubo was emptied')
  assert.equal(emptied.unreachable, 1 + 1_200)

  world.silent.clear()
  await world.settles('the silent peer is back')
})

test('thousands of dead pins are counted without reading the others', async () => {
  await using world = new World(Array.from({ length: 9_000 }, () => [a, b]))
  for (const { cid } of world.sorted.slice(0, 3_000)) for (const id of [a, b]) world.peer(id).fail(cid)
  await until('they are counted', () => world.clock.advance(1_000).then(() => world.short.current?.neverArrived === 3_000))
  assert.deepEqual([world.short.current?.short, world.short.current?.unreachable, world.scans], [3_000, 0, 0])
})

/** One peer has a backlog, so each count reads all its pins. That takes 10 s. */
function worldOfSlowScans(): World {
  const world = new World([[a, b], [b], [c]])
  world.peer(b).isPartial = true
  const { list } = world.pinset
  world.pinset.list = async function* (options) {
    await world.clock.sleep(10_000)
    yield* list(options)
  }
  return world
}

test('scans become rare while nothing changes, but do not end', async () => {
  await using world = worldOfSlowScans()
  await world.passSeconds(600)
  assert.equal(world.scans, 3)
  await world.passSeconds(1_200)
  assert.equal(world.scans, 4)
})

test('a long rest ends as soon as a report or the pinset changes', async () => {
  await using world = worldOfSlowScans()
  await world.passSeconds(300)
  world.peer(b).lack(inline('0'))
  await world.passSeconds(15)
  assert.equal(world.short.current?.short, 1)

  await world.passSeconds(300)
  world.pins.delete(inline('0'))
  world.pinset.index++
  await world.passSeconds(15)
  assert.equal(world.short.current?.short, 0)
})

test('the long rest after a costly count ends once most unfinished pins are done', async () => {
  await using world = new World([[a, b], [b], [b, c]])
  const { get } = world.pinset
  world.pinset.get = cid => world.clock.sleep(2_000).then(() => get(cid))
  for (const { cid } of world.sorted) world.peer(b).lack(cid)
  await world.passSeconds(30)
  assert.equal(world.short.current?.short, 3)

  world.peer(b).records.delete(inline('0'))
  await world.passSeconds(30)
  assert.equal(world.short.current?.short, 3)
  world.peer(b).records.clear()
  await world.passSeconds(30)
  assert.equal(world.short.current?.short, 0)
})

test('no long rest follows a count that a member has not answered', async () => {
  await using world = worldOfSlowScans()
  world.peer(c).unknownCalls = /^copies/
  await world.passSeconds(300)
  assert.equal(world.short.current?.short, 1)
  world.peer(c).unknownCalls = undefined
  await world.passSeconds(45)
  assert.equal(world.short.current?.short, 0)
})

test('the copies of a peer that is reported as running, but does not answer, do not count', async () => {
  await using world = new World([[a, b], [b], [c]])
  await world.settles('all is well')
  world.network.cut(a, b)
  await until('they are counted', () => world.clock.advance(1_000).then(() => world.short.current?.short === 2))
  assert.equal(world.short.current?.unreachable, 1)
})

test('members that share a Kubo have one copy, and a peer has no copy of a pin that it has not applied', async () => {
  await using world = new World([[a, b], [a], []])
  world.kuboOf = id => (id === b ? a : id)
  assert.deepEqual(await world.settles('all is well'), { short: 0, unreachable: 0, arriving: 0 })
  world.peer(c).applied = 0
  world.silent.add(b)
  await until('the pin on every peer lacks a copy', () => world.clock.advance(1_000).then(() => world.short.current?.short === 1))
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
  const reported = { ageMs: 5, pins: 7, short: 3, unreachable: 2, arriving: 1 }
  world.ofLeader = reported
  assert.deepEqual(world.short.current, reported)
  world.ofLeader = null
  assert.equal(world.short.current, null)
})

async function listed(short: ShortageCounter, kind: ShortageKind): Promise<readonly Cid[]> {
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
  const [damaged, fresh] = world.sorted.filter(({ allocations }) => allocations.length === 1)
  assert.ok(damaged && fresh)
  world.peer(a).lack(damaged.cid, { ...intact, isDamaged: true })
  world.peer(a).lack(fresh.cid)
  await world.settles('two are missing')
  for (const short of [world.short, world.nonLeader]) {
    assert.deepEqual(await short.list('unreachable', null), { cids: [damaged.cid], next: null, total: 1 })
    assert.deepEqual(await short.list('arriving', null), { cids: [fresh.cid], next: null, total: 1 })
    assert.deepEqual(await short.list('short', damaged.cid), { cids: [fresh.cid], next: null, total: 2 })
  }
  assert.equal(world.scans, 0)
})

test('a pin that is reported as lost is listed before the next count, so that a restore finds it', async () => {
  await using world = new World([[a], [a]])
  await world.settles('none is missing')
  const { cid } = world.sorted[0] ?? assert.fail()
  world.peer(a).lack(cid, { ...intact, isDamaged: true })
  world.lossesKey = 'one'
  assert.deepEqual((await world.nonLeader.list('unreachable', null)).cids, [cid])
})

test('a list goes on behind the pins that the count has kept, and without a leader that lists', async () => {
  const holders = [[a, b], [b, c], [c], [b], []]
  await using world = new World(
    Array.from({ length: 3_000 }, (_, number) => holders[number % holders.length] ?? []),
    { keptMax: 70 }
  )
  world.silent.add(c)
  for (const { cid } of world.sorted.slice(0, 1_000)) world.peer(b).lack(cid)
  await world.settles('a peer is silent, and another one lacks pins')
  for (const kind of shortageKinds) {
    assert.ok(world.flawed()[kind].length > 70, kind)
    assert.deepEqual(await listed(world.nonLeader, kind), world.flawed()[kind], kind)
  }
  world.peer(a).unknownCalls = shortageCall
  assert.deepEqual(await listed(world.nonLeader, 'unreachable'), world.flawed().unreachable)
})

test('pins without a peer that can take them are listed by the leader, or not at all', async () => {
  await using world = new World([[a, b]])
  for (const kind of ['stuck', 'unplaced'] as const) assert.deepEqual((await world.nonLeader.list(kind, null)).cids, [inline(kind)])
  world.peer(a).unknownCalls = shortageCall
  await assert.rejects(world.nonLeader.list('stuck', null), /only the leader lists these pins/)
})

test('a pin that gets a new holder during a count keeps the copy of its old one', async () => {
  const world = new CopiesWorld(ids)
  const snapshot = await world.peer(a).view.snapshot([b, c], { detail: 'lack' })
  const moved = world.add(inline('moved'), { allocations: [b, c], version: 6 })
  for (const id of ids) world.peer(id).applied = 6
  world.peer(c).lack(moved.cid)
  const lacks = (await snapshot.about([moved])).map(copies => copies.lackOf(moved))
  assert.deepEqual(lacks, [null, 'missing'])
})

test('many pins whose holders are all silent are counted without reading them', async () => {
  await using world = new World([...Array.from({ length: 20_001 }, () => [c]), [a, c], [a, b]])
  world.silent.add(c)
  assert.deepEqual(await world.settles('they are counted'), { short: 20_002, unreachable: 20_001, arriving: 0 })
  assert.deepEqual([world.scans, world.short.withoutCopy?.unreachable?.count, world.short.tolerance?.machines], [0, 20_001, 0])
  assert.deepEqual((await world.short.list('unreachable', null)).cids, world.flawed().unreachable.slice(0, 1_000))
})
