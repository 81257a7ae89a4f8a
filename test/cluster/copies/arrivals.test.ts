import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Arrivals, type ArrivalsParts } from '../../../cluster/copies/arrivals.ts'
import { countCopies, isLostEverywhere, kindOf } from '../../../cluster/copies/copy-counts.ts'
import { giveUpCopiesOf } from '../../../cluster/copies/given-up.ts'
import { ShortageCounter } from '../../../cluster/copies/shortage.ts'
import { planStop } from '../../../cluster/copies/stop-plan.ts'
import type { CopyErrorCode } from '../../../cluster/kubo/copy-errors.ts'
import type { Cid, PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy, intact, noObserver } from '../../support/copies-world.ts'
import { MemoryNetwork, MemoryRpc } from '../../support/memory-rpc.ts'
import { MemoryDisk } from '../../support/memory-store.ts'
import { until } from '../../support/until.ts'

const ids = ['peer-a', 'peer-b', 'peer-c'] as [PeerId, PeerId, PeerId]
const [a, b, c] = ids
const [one, two, three] = [inline('one'), inline('two'), inline('three')]
const { signal } = new AbortController()

/** Three peers, whose workers the test runs step by step. */
class World extends CopiesWorld {
  readonly silent = new Set<PeerId>()
  readonly #arrivals = new Map<PeerId, Arrivals>()
  readonly #stores = new Map(ids.map(id => [id, new MemoryDisk().open({ isOver: false })]))
  #listeners: Parameters<ArrivalsParts['pinset']['onChange']>[0][] = []

  /** Starts all peers, or restarts them. */
  async start(settings = {}): Promise<this> {
    for (const arrivals of this.#arrivals.values()) await arrivals.storeWorker.tearDown?.()
    this.#listeners = []
    const network = new MemoryNetwork()
    const pinset = Object.assign(Object.create(this.pinset), { onChange: (listener: never) => this.#listeners.push(listener) })
    const memberOf = (id: PeerId) => ({
      id,
      isConnected: !this.silent.has(id),
      report: { arrivals: this.arrivals(id).sequence }
    })
    for (const [self, store] of this.#stores) {
      const rpc = network.open(self)
      rpc.setMembers(this.members)
      const others = () => ids.filter(id => id !== self).map(memberOf)
      const parts = { rpc, pinset, store, others, readBarrier: async () => {}, onCheckpoint: () => {}, clock: this.clock }
      this.#arrivals.set(self, new Arrivals(parts, settings))
      await this.arrivals(self).start()
    }
    return this
  }

  arrivals(id: PeerId): Arrivals {
    return this.#arrivals.get(id) ?? assert.fail()
  }

  /** Applies a change on all peers. `null` removes the pin. */
  change(cid: Cid, fields: Partial<Pin> | null): void {
    const index = ++this.pinset.index
    const before = this.pins.get(cid)
    this.pins.delete(cid)
    const after = fields ? this.add(cid, { timestamp: this.clock.wallMs(), ...before, ...fields, version: index }) : undefined
    for (const id of ids) this.peer(id).applied = index
    for (const listener of this.#listeners) listener([{ cid, before, after, index } as never])
  }

  /** Makes `holder` the only holder, which finds nobody to fetch the pin from. */
  failAt(holder: PeerId, cid: Cid, code: CopyErrorCode = 'not_provided'): void {
    this.change(cid, { allocations: [holder] })
    this.peer(holder).lack(cid)
    this.peer(holder).operations.set(cid, copy('pin_error', 'any sentence', code))
  }

  partsOf(self: PeerId) {
    const members = () => ids.map(id => ({ id, kubo: id, isSilent: this.silent.has(id), isBusy: true }))
    return { ...this.peer(self).parts, members, arrivals: this.arrivals(self), wasWithout: () => false, mayHave: () => true }
  }

  /** The leader counts once, and the others copy its checkpoint. */
  async count(leader = a) {
    await this.clock.advance(1_000)
    const counter = new ShortageCounter({
      observer: noObserver,
      reportsKey: () => '',
      unfinished: () => 0,
      lossesKey: () => '',
      ...this.partsOf(leader),
      rpc: this.peer(leader).rpc,
      leader: () => leader,
      listUnplaced: () => undefined,
      ofLeader: () => undefined,
      onChange: () => {}
    })
    await counter.worker.work(signal, (await counter.worker.setUp?.()) ?? assert.fail())
    for (const id of ids) if (!this.silent.has(id)) await this.arrivals(id).copyWorker.work(signal)
    const { lost, neverArrived } = counter.withoutCopy ?? {}
    return { lost: lost?.named.toSorted() ?? [], never: neverArrived?.named ?? [] }
  }
}

const nothing = { lost: [], never: [] }

test('a lost pin and one that never arrived stay apart when their holder is replaced, all peers restart and another one leads', async () => {
  const world = await new World(ids).start()
  world.change(one, { allocations: [c] })
  world.failAt(c, two)
  assert.deepEqual(await world.count(), { lost: [], never: [two] })
  world.silent.add(c)
  for (const cid of [one, two]) world.failAt(a, cid)
  for (const leader of [b, a, b]) {
    await world.start()
    assert.deepEqual(await world.count(leader), { lost: [one], never: [two] })
  }

  world.peer(a).operations.clear()
  assert.deepEqual(await world.count(), nothing)
  world.failAt(b, two)
  assert.deepEqual(await world.count(), { lost: [two], never: [] }, 'it has arrived in between')
})

test('a pin that moves is not lost while its former holder has it, or does not say', async () => {
  const world = await new World(ids).start()
  world.change(one, { allocations: [c] })
  await world.count()
  world.failAt(a, one)
  world.peer(c).records.set(one, intact)
  const verdict = async () => {
    const parts = world.partsOf(a)
    const { peers } = await parts.view.snapshot(ids, { detail: 'lack' })
    const counts = await countCopies(parts, { members: parts.members(), peers }, [...world.pins.values()], {})
    return counts.flatMap(count => [kindOf(count), isLostEverywhere(count)])
  }
  assert.deepEqual(await verdict(), ['short', false])
  world.peer(c).records.set(one, { ...intact, isDamaged: true })
  assert.deepEqual(await verdict(), ['unreachable', true])
  world.peer(c).unknownCalls = /recorded/
  assert.deepEqual(await verdict(), ['unreachable', false])
})

test('a failure is not blamed on the content if the disk is full, another member has it, or a member is silent', async () => {
  const world = await new World(ids).start()
  world.failAt(a, one, 'write_failed')
  world.failAt(a, two)
  world.peer(b).records.set(two, intact)
  world.failAt(a, three)
  world.silent.add(c)
  assert.deepEqual(await world.count(), nothing)
  world.silent.clear()
  assert.deepEqual(await world.count(), { lost: [], never: [three] })
})

test('a pin has not arrived if its holder had not applied it, if it was removed in between, or if only its root had', async () => {
  const world = await new World(ids).start()
  world.change(one, { allocations: [a] })
  world.change(two, { allocations: [a], mode: 'direct' })
  world.change(three, { allocations: [b] })
  world.peer(b).applied--
  await world.count()
  const states = () => [one, two, three].map(cid => world.arrivals(c).of(world.pins.get(cid) ?? assert.fail()))
  world.change(one, { name: 'renamed' })
  assert.deepEqual(states(), ['arrived', 'arrived', 'unknown'])
  world.change(one, null)
  world.change(one, {})
  world.change(two, { mode: 'recursive' })
  assert.deepEqual(states(), ['unknown', 'unknown', 'unknown'])
})

test('no loss is forgotten if more pins move than are remembered one by one', async () => {
  const world = await new World(ids).start({ changedMax: 1 })
  for (const cid of [one, two]) world.change(cid, { allocations: [c] })
  await world.count()
  for (const cid of [one, three, two]) world.failAt(a, cid)
  assert.deepEqual(await world.count(), { lost: [one, two].toSorted(), never: [three] })
})

test('a forced removal gives up the pins that only the peer had or may just have got, and not those that never arrived', async () => {
  const world = await new World(ids).start()
  world.change(one, { allocations: [c] })
  world.change(inline('shared'), { allocations: [b, c] })
  world.failAt(c, two)
  await world.count()
  world.change(three, { allocations: [c] })
  world.silent.add(c)
  assert.deepEqual(await giveUpCopiesOf(c, world.partsOf(b), {}), { count: 2, named: [one, three] })
  for (const cid of [one, two, three]) world.failAt(a, cid)
  assert.deepEqual(await world.count(), { lost: [one, three].toSorted(), never: [two] })
})

test('a pin that is removed during the count is not given up, and keeps no member from being stopped', async () => {
  const world = await new World(ids).start()
  const removingParts = () => {
    for (const cid of [one, two]) world.change(cid, { allocations: [c] })
    const parts = world.partsOf(b)
    const view: typeof parts.view = Object.assign(Object.create(null), {
      recorded: (...call: Parameters<typeof parts.view.recorded>) => parts.view.recorded(...call),
      async snapshot(...call: Parameters<typeof parts.view.snapshot>) {
        const { peers, about } = await parts.view.snapshot(...call)
        return { peers, about: (pins: readonly Pin[]) => about(pins).finally(() => world.change(two, null)) }
      }
    })
    return { ...parts, view }
  }
  world.silent.add(c)
  const consensus = { status: () => ({ isAvailable: false }) as never, readBarrier: async () => {} }
  const majority = () => ({ without: () => ({ takesChanges: true, voters: 3, votersLeft: 2 }) })
  assert.deepEqual((await planStop([c], { ...removingParts(), consensus, majority }, {})).named, [one])
  assert.deepEqual(await giveUpCopiesOf(c, removingParts(), {}), { count: 1, named: [one] })
})

test('there is no new checkpoint while nothing changes', async () => {
  const world = await new World(ids).start()
  world.failAt(a, one)
  await world.count()
  await world.count()
  assert.equal(world.arrivals(b).sequence, 1)
})

test('an upload whose receiver dies before any count is lost, also under a leader that was away at the time', async () => {
  for (const isLeaderAway of [false, true]) {
    const world = await new World(ids).start()
    if (isLeaderAway) world.silent.add(a)
    world.failAt(b, one)
    await world.arrivals(c).noteUpload({ cid: one, allocations: [b] })
    world.change(two, { allocations: [b] })
    world.silent.clear()
    world.silent.add(c)
    await world.count(a)
    assert.deepEqual(await world.count(a), { lost: [one], never: [] })
  }
})

test('uploads in quick succession share one call to each witness, which leaves out those that were removed', async t => {
  const world = await new World(ids).start()
  const calls = t.mock.method(MemoryRpc.prototype, 'call').mock
  const uploads = Array.from({ length: 10 }, (_, number) => inline(`upload ${number}`))
  for (const cid of uploads) {
    world.change(cid, { allocations: [b] })
    await world.arrivals(b).noteUpload({ cid, allocations: [b] })
  }
  const pins = uploads.map(cid => world.pins.get(cid) ?? assert.fail())
  const arrivedAtWitness = () => pins.filter(pin => world.arrivals(c).of(pin) === 'arrived').length
  await until('the witness knows of the first', () => arrivedAtWitness() === 1)
  world.change(uploads[5] ?? assert.fail(), null)
  await world.clock.advance(1_000)
  await until('the witness knows of the others', () => arrivedAtWitness() > 1)
  assert.deepEqual([arrivedAtWitness(), calls.callCount()], [9, 2 * (ids.length - 1)])
})
