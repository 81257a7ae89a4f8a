/** What prefixes use, over a real pinset and store, with holders that are faked and a manual clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Usage } from '../../../../cluster/features/customers/usage.ts'
import { type PinRequest, withRequests } from '../../../../src/pin-requests.ts'
import { runWorker } from '../../../../src/runtime/worker.ts'
import type { Cid, Pin } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import fc from '../../../support/fast-check.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { MemoryDisk } from '../../../support/memory-store.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'

const changedMax = 1_200

class World extends PinsetWorld {
  readonly clock = new ManualClock()
  /** What the holders have measured, by mode and CID. */
  readonly sizes = new Map<string, number>()
  readonly asked: Cid[] = []
  /** Prefixes whose index was read. */
  readonly counted: string[] = []
  hasKubo = true
  usage!: Usage
  stop: () => Promise<void> = async () => {}

  static async with(...prefixes: string[]): Promise<World> {
    const world = new World('')
    await world.start(new MemoryDisk().open({ isOver: false }))
    const under = world.pinset.under.bind(world.pinset)
    world.pinset.under = prefix => {
      world.counted.push(prefix)
      return under(prefix)
    }
    for (const prefix of prefixes) {
      const limits = { expireAt: null, pinsMax: null, bytesMax: null }
      const token = { name: prefix, prefix, hash: '0'.repeat(64), may: 'pin', createdAt: 0, createdBy: '', ...limits } as const
      await world.apply({ type: 'token', change: { verb: 'add', token } })
    }
    await world.restart()
    return world
  }

  async restart(): Promise<void> {
    await this.stop()
    const tasks = new AbortController()
    const measure = async (pins: readonly Pin[]) => {
      this.asked.push(...pins.map(({ cid }) => cid))
      return pins.map(({ cid, mode }) => this.sizes.get(`${mode} ${cid}`) ?? null)
    }
    this.usage = new Usage(
      { pinset: this.pinset, store: this.store, clock: this.clock, tasks, measure, canMeasure: () => this.hasKubo },
      { changedMax }
    )
    const subscription = await this.usage.start()
    const running = runWorker(this.usage.worker, { clock: this.clock, signal: tasks.signal }).catch(error =>
      assert.equal(error, tasks.signal.reason)
    )
    this.stop = async () => {
      tasks.abort()
      await running
      subscription[Symbol.dispose]()
    }
  }

  async unpin(cid: Cid): Promise<void> {
    await this.apply({ type: 'unpin', cid, basedOn: (await this.pinset.get(cid))?.version ?? 0 })
  }

  async use(prefix: string): Promise<readonly [pins: number, bytes: number, unsized: number]> {
    const { pins, bytes, unsized } = await this.usage.of(prefix)
    return [pins, bytes, unsized]
  }

  override [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}

function pinOf(cid: Cid, requests: readonly Pick<PinRequest, 'name' | 'size'>[], mode: Pin['mode'] = 'recursive'): Pin {
  const rest = { user: '', created: 1_000, meta: {}, origins: [], replicationMin: -1, replicationMax: -1 }
  const all = requests.map((request, at) => ({ ...rest, ...request, key: `key${at}` }))
  return withRequests({ ...examplePin, cid, mode, maxDepth: mode === 'direct' ? 0 : -1 }, all)
}

const cidsOf = (label: string, length: number) => Array.from({ length }, (_, number) => testCid(`${label} ${number}`))
const [one, two, three] = cidsOf('few', 3) as [Cid, Cid, Cid]

test('a pin counts its estimate until a holder has measured it, and is unsized without one', async () => {
  await using world = await World.with('a/')
  await world.merge(pinOf(one, [{ name: 'a/', size: 5 }]), pinOf(two, [{ name: 'a/x' }, { name: 'a/y' }]))
  await world.merge(pinOf(three, [{ name: 'a/', size: 2 ** 64 }]))
  assert.deepEqual(await world.use('a/'), [3, 5, 2])
  const { index } = world.pinset
  world.sizes.set(`recursive ${one}`, 9_000).set(`recursive ${two}`, 0)
  await world.clock.advance(2_000)
  assert.deepEqual(await world.use('a/'), [3, 9_000, 1])
  assert.equal(world.pinset.index, index)
  await world.unpin(one)
  assert.deepEqual(await world.use('a/'), [2, 0, 1])
})

test('a restart neither counts nor measures again, and notices changes that it has missed', async () => {
  await using world = await World.with('a/')
  world.sizes.set(`recursive ${one}`, 100).set(`recursive ${two}`, 20)
  await world.merge(pinOf(one, [{ name: 'a/' }]), pinOf(two, [{ name: 'a/' }]))
  await world.clock.advance(2_000)
  await world.restart()
  await world.clock.advance(2_000)
  assert.deepEqual([await world.use('a/'), world.counted, world.asked.length], [[2, 120, 0], ['a/'], 2])
  await world.stop()
  await world.unpin(one)
  await world.merge(pinOf(three, [{ name: 'a/' }]))
  await world.restart()
  assert.deepEqual(await world.use('a/'), [2, 20, 1])
})

test('many pins are measured at a bounded rate, those that nobody has delay no other prefix, and then holders are left alone', async () => {
  await using world = await World.with('a/', 'b/')
  const lost = cidsOf('lost', 1_500)
  await world.merge(...lost.map(cid => pinOf(cid, [{ name: 'a/' }])))
  await world.clock.advance(2_000)
  assert.ok(world.asked.length > 0 && world.asked.length <= 400, `${world.asked.length} were asked for`)
  world.sizes.set(`recursive ${one}`, 7)
  await world.merge(pinOf(one, [{ name: 'b/' }]))
  await world.clock.advance(1_500)
  assert.deepEqual(await world.use('b/'), [1, 7, 0])
  for (const cid of lost) world.sizes.set(`recursive ${cid}`, 2)
  await world.clock.advance(30_000)
  assert.deepEqual(await world.use('a/'), [1_500, 3_000, 0])
  const { length } = world.asked
  await world.clock.advance(7_200_000)
  assert.equal(world.asked.length, length)
})

test('nothing is measured while no Kubo answers, and everything soon after one does', async () => {
  await using world = await World.with('a/')
  world.hasKubo = false
  world.sizes.set(`recursive ${one}`, 100)
  await world.merge(pinOf(one, [{ name: 'a/', size: 5 }]))
  await world.clock.advance(60_000)
  assert.deepEqual([await world.use('a/'), world.asked], [[1, 5, 0], []])
  world.hasKubo = true
  await world.clock.advance(6_000)
  assert.deepEqual(await world.use('a/'), [1, 100, 0])
})

test('a change is counted without reading its pin again', async () => {
  await using world = await World.with('a/', 'b/')
  await Promise.all([world.use('a/'), world.use('b/')])
  await world.merge(pinOf(one, [{ name: 'a/', size: 5 }]), pinOf(two, [{ name: 'a/', size: 30 }]))
  await world.merge(pinOf(two, [{ name: 'b/', size: 30 }]))
  world.pinset.get = () => assert.fail('a pin was read')
  assert.deepEqual(
    [await world.use('a/'), await world.use('b/')],
    [
      [1, 5, 0],
      [1, 30, 0]
    ]
  )
})

test('changes that wait are not counted if later ones overflow the queue, or if a snapshot replaces the state', async () => {
  for (const isReplaced of [false, true]) {
    await using world = await World.with('a/')
    world.hasKubo = false
    await world.use('a/')
    // More than a page, so that some are compared after the first page of the count.
    const cids = cidsOf('waiting', changedMax + 1)
    await world.merge(...cids.slice(0, isReplaced ? changedMax : undefined).map(cid => pinOf(cid, [{ name: 'a/', size: 1 }])))
    const later = cids.map(cid => pinOf(cid, [{ name: 'a/', size: 2 }]))
    if (isReplaced) {
      const unnoticed = world.pinset.within(world.state.current)
      await unnoticed.start()
      const { pinset } = world
      world.pinset = unnoticed
      await world.merge(...later)
      world.pinset = pinset
      ;(await pinset.adopt(world.state.current))()
    } else await world.merge(...later)
    assert.deepEqual(await world.use('a/'), [cids.length, 2 * cids.length, 0])
  }
})

test('the rows of a prefix go with its last token', async () => {
  await using world = await World.with('a/')
  await world.merge(pinOf(one, [{ name: 'a/' }]))
  await world.use('a/')
  const rows = async () => (await Array.fromAsync(world.store.rows({ gte: Buffer.from('j/t'), lt: Buffer.from('j/v') }))).length
  assert.equal(await rows(), 2)
  await world.apply({ type: 'token', change: { verb: 'remove', name: 'a/' } })
  await world.clock.advance(2_000)
  assert.equal(await rows(), 0)
})

test('after any changes, measurements and restarts, also during a count, the totals are those of the pins', async () => {
  const prefixes = ['a', 'a/b', 'c']
  const cids = cidsOf('random', 4)
  const names = fc.array(fc.constantFrom('a/1', 'a/b', 'a/b2', 'c', 'd'), { maxLength: 3 })
  const step = fc.record({
    cid: fc.constantFrom(...cids),
    names,
    mode: fc.constantFrom('recursive' as const, 'direct' as const),
    next: fc.constantFrom('nothing', 'wait', 'restart', 'miss', 'ask')
  })
  const bytesOf = ({ cid, mode }: Pin) => (mode === 'direct' ? 1 : 100) * 3 ** cids.indexOf(cid)
  const property = fc.property(fc.array(step, { maxLength: 20 }), async steps => {
    await using world = await World.with(...prefixes)
    const model = new Map<Cid, { pin: Pin; names: readonly string[] }>()
    const calls: Promise<unknown>[] = []
    for (const { cid, names, mode, next } of steps) {
      if (next === 'ask') calls.push(...prefixes.map(prefix => world.use(prefix)))
      if (next === 'miss' || next === 'restart') await Promise.all(calls)
      if (next === 'miss') await world.stop()
      const requests = names.map(name => ({ name, size: 7 }))
      const pin = requests.length === 0 ? { ...examplePin, cid, mode } : pinOf(cid, requests, mode)
      world.sizes.set(`${mode} ${cid}`, bytesOf(pin))
      model.set(cid, { pin, names })
      await (names.length === 0 ? world.unpin(cid) : world.merge(pin))
      if (next === 'wait') await world.clock.advance(600)
      if (next === 'miss' || next === 'restart') await world.restart()
    }
    await Promise.all(calls)
    await world.clock.advance(3_000)
    for (const prefix of prefixes) {
      const sizes = [...model.values()].filter(({ names }) => names.some(name => name.startsWith(prefix))).map(({ pin }) => bytesOf(pin))
      assert.deepEqual(await world.use(prefix), [sizes.length, sizes.reduce((sum, size) => sum + size, 0), 0])
      const [{ largestBytes }, largest] = [await world.usage.of(prefix), Math.max(0, ...sizes)]
      assert.ok(largestBytes >= largest && largestBytes <= Math.ceil(1.1 * largest))
    }
  })
  await fc.assert(property, { numRuns: 50 })
})
