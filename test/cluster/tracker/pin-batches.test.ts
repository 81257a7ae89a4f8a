import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KuboPin } from '../../../cluster/kubo/kubo-pin.ts'
import { Executor, type ExecutorParts, type Waiter } from '../../../cluster/tracker/executor.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { until } from '../../support/until.ts'

/** An executor with a manual clock, and a Kubo whose calls end when the test says so. */
class World {
  readonly alone: Cid[] = []
  readonly together: (readonly Cid[])[] = []
  /** The name of each call in `together`. */
  readonly names: string[] = []
  readonly dead = new Set<Cid>()
  /** What Kubo has. */
  readonly pins = new Set<Cid>()
  /** Ends of calls for several pins, in their order; `null` ends them at once. */
  gates: PromiseWithResolvers<void>[] | null = null
  readonly clock = new ManualClock()
  /** Time that a pin takes. */
  pinMs = 1
  running = 0
  runningMost = 0
  readonly executor: Executor

  constructor() {
    const kubo = {
      hasPin: async ({ cid }: { cid: Cid }) => this.pins.has(cid),
      nameOf: async ({ cid, mode }: KuboPin) => (mode === 'recursive' && this.pins.has(cid) ? '' : null),
      fewPins: async () => new Map(),
      pin: async ({ cid }: { cid: Cid }) => {
        this.alone.push(cid)
        this.clock.jump(this.pinMs)
        if (this.dead.has(cid)) throw new Error(`no ${cid}`)
        this.pins.add(cid)
      },
      pinTogether: async (cids: readonly Cid[], { signal, name = '' }: Abortable & { name?: string } = {}) => {
        this.together.push(cids)
        this.names.push(name)
        this.runningMost = Math.max(this.runningMost, ++this.running)
        try {
          if (signal?.aborted) throw signal.reason
          const gate = Promise.withResolvers<void>()
          this.gates?.push(gate)
          signal?.addEventListener('abort', () => gate.reject(signal.reason))
          if (this.gates) await gate.promise
          for (const cid of cids) {
            if (this.dead.has(cid)) throw new Error('one of them')
            this.pins.add(cid)
          }
        } finally {
          this.running--
        }
      }
    }
    const prefetcher: ExecutorParts['prefetcher'] = { beside: () => ({ onProgress: progress => progress, [Symbol.dispose]() {} }) }
    const parts = { kubo, clock: this.clock, queue: { count: () => 0, adaptTo() {} }, prefetcher }
    this.executor = new Executor(parts as unknown as ExecutorParts, { concurrentPins: 20, takesOver: false }) // all that `ensurePinned` uses here
  }

  pin(
    cid: Cid,
    {
      signal = new AbortController().signal,
      awaited = null as Waiter | null,
      mode = 'recursive' as PinMode,
      name = '',
      /** The waiter once the record is written. */
      later = null as Waiter | null
    } = {}
  ): Promise<unknown> {
    let waiting = awaited
    const claim = async () => {
      waiting = later ?? awaited
    }
    return this.executor.ensurePinned({ cid, mode, name }, { signal, waiter: () => waiting, onProgress: () => {}, claim, isOurs: false })
  }

  /** Ten that were quick. */
  async warm(): Promise<void> {
    for (const cid of many(10, 'warm')) await this.pin(cid)
    this.alone.length = 0
  }

  /** @param options.lateMs time that passes before, without any timer firing */
  async pass(ms: number, { lateMs = 0 } = {}): Promise<void> {
    this.clock.jump(lateMs)
    await this.clock.advance(ms)
  }
}

const many = (count: number, name: string): Cid[] => Array.from({ length: count }, (_, index) => inline(`${name} ${index}`))

test('after ten quick pins, those that no client waits for linger and share a call', async () => {
  const world = new World()
  await world.warm()
  const cids = many(5, 'shared')
  const pins = cids.map(cid => world.pin(cid))
  assert.deepEqual([world.alone, world.together], [[], []])
  await world.pass(20)
  await Promise.all(pins)
  assert.deepEqual([world.alone, world.together], [[], [cids]])
})

test('before that, and with a new name or another mode, each has a call of its own', async () => {
  const world = new World()
  await Promise.all(many(9, 'first').map(cid => world.pin(cid)))
  assert.equal(world.alone.length, 9)
  await world.pin(inline('tenth'))
  await Promise.all([world.pin(inline('named'), { name: 'n' }), world.pin(inline('direct'), { mode: 'direct' })])
  assert.equal(world.alone.length, 12)
  // One that was slow had something to fetch, and so may the next.
  world.pinMs = 300
  await world.pin(inline('slow'), { name: 'other' })
  world.pinMs = 1
  await Promise.all(many(9, 'again').map(cid => world.pin(cid)))
  assert.deepEqual([world.alone.length, world.together.length], [22, 0])
})

test('pins with a name that repeats share a call, but not with those of another name', async () => {
  const world = new World()
  await world.warm()
  for (const name of ['a/', 'b/']) await world.pin(inline(name), { name })
  const [ofA, ofB] = [many(3, 'of a'), many(2, 'of b')]
  const pins = [...ofA.map(cid => world.pin(cid, { name: 'a/' })), ...ofB.map(cid => world.pin(cid, { name: 'b/' }))]
  await world.pass(20)
  await Promise.all(pins)
  assert.deepEqual(
    [world.together, world.names],
    [
      [ofA, ofB],
      ['a/', 'b/']
    ]
  )
})

test('a pin whose progress a client watches has its own call, also if it is already lingering', async () => {
  const world = new World()
  await world.warm()
  const [one, other, late] = many(3, 'seen') as [Cid, Cid, Cid]
  const kept = [world.pin(one), world.pin(late)]
  await world.pin(other, { awaited: 'progress' })
  assert.deepEqual([world.alone, world.together], [[other], []])
  world.executor.batches.prioritize(inline('another pin'), { wantsProgress: true })
  world.executor.batches.prioritize(late, { wantsProgress: true })
  await kept[1]
  assert.deepEqual([world.alone, world.together], [[other, late], []])
  await world.pass(20)
  await kept[0]
  assert.deepEqual(world.together, [[one]])
})

test('a pin whose client arrives while its record is written has its own call, too', async () => {
  const world = new World()
  await world.warm()
  const cid = inline('met on the way')
  await world.pin(cid, { later: 'progress' })
  assert.deepEqual([world.alone, world.together], [[cid], []])
})

test('a pin whose client needs only the result sends its batch at once', async () => {
  const world = new World()
  await world.warm()
  const [one, other, late] = many(3, 'awaited') as [Cid, Cid, Cid]
  await Promise.all([world.pin(one), world.pin(other, { awaited: 'result' })])
  assert.deepEqual([world.alone, world.together], [[], [[one, other]]])
  const pin = world.pin(late)
  await new Promise(resolve => setImmediate(resolve))
  world.executor.batches.prioritize(inline('another pin'), { wantsProgress: false })
  assert.equal(world.together.length, 1)
  world.executor.batches.prioritize(late, { wantsProgress: false })
  await pin
  assert.deepEqual(world.together[1], [late])
})

test('what Kubo has is not asked for again, alone or together, also if it came while the pin waited here', async () => {
  const world = new World()
  const [there, late, missing] = many(3, 'there') as [Cid, Cid, Cid]
  world.pins.add(there)
  await world.pin(there)
  assert.deepEqual(world.alone, [])
  await world.warm()
  const pins = [there, late, missing].map(cid => world.pin(cid))
  await new Promise(resolve => setImmediate(resolve))
  world.pins.add(late)
  // Longer than a lookup is valid.
  await world.pass(20, { lateMs: 580 })
  await Promise.all(pins)
  assert.deepEqual([world.alone, world.together], [[], [[missing]]])
})

test('one call at a time, of sixteen pins at most; the rest leaves when it ends', async () => {
  const world = new World()
  await world.warm()
  world.gates = []
  const cids = many(50, 'crowd')
  const pins = Promise.all(cids.map(cid => world.pin(cid, { awaited: 'result' })))
  for (let ended = 0; world.together.flat().length < 50; ended++) {
    await until('a call', () => world.gates![ended])
    world.gates[ended]?.resolve()
    await new Promise(resolve => setImmediate(resolve))
  }
  for (const gate of world.gates) gate.resolve()
  await pins
  assert.equal(world.runningMost, 1)
  assert.deepEqual(world.together.flat(), cids)
  assert.ok(world.together.every(({ length }) => length <= 16))
})

test('a batch that no more pins can join is sent at once: sixteen, or the concurrency limit', async () => {
  const world = new World()
  await world.warm()
  world.gates = []
  const cids = many(20, 'crowd')
  const pins = Promise.all(cids.map(cid => world.pin(cid)))
  await until('the first', () => world.together.length === 1)
  assert.deepEqual(world.together, [cids.slice(0, 16)])
  world.gates[0]?.resolve()
  await until('the rest', () => world.together.length === 2)
  assert.deepEqual(world.together[1], cids.slice(16))
  world.gates[1]?.resolve()
  await pins
})

test('if a batch fails, each pin is retried alone: one reports its error, the others are pinned', async () => {
  const world = new World()
  await world.warm()
  const cids = many(3, 'mixed') as [Cid, Cid, Cid]
  world.dead.add(cids[1])
  const ends = Promise.allSettled(cids.map(cid => world.pin(cid)))
  await world.pass(20)
  assert.deepEqual(
    (await ends).map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled']
  )
  assert.deepEqual(world.alone, cids.slice(1), 'the shared call had pinned the first')
  await world.pin(inline('next'))
  assert.equal(world.together.length, 1, 'no batch until single ones are quick again')
})

test('a stalled batch is aborted after a second, for single calls that show their progress', async () => {
  const world = new World()
  await world.warm()
  world.gates = []
  const cids = many(2, 'fetched')
  const pins = Promise.all(cids.map(cid => world.pin(cid)))
  await world.pass(20)
  await until('the call', () => world.running === 1)
  await world.pass(999)
  assert.equal(world.running, 1)
  await world.pass(1)
  assert.equal(world.running, 0)
  await world.pass(249)
  assert.deepEqual(world.alone, [], 'Kubo may not have noticed the abort, and the batch would remove a pin to make it again')
  await world.pass(1)
  await pins
  assert.deepEqual(world.alone, cids)
  const next = inline('next')
  await world.pin(next)
  assert.deepEqual(world.alone, [...cids, next], 'no batch until more of them are quick')
})

test('an aborted member waits for its batch, since Kubo may pin it; the batch is aborted with its last member', async () => {
  const world = new World()
  await world.warm()
  world.gates = []
  const [stop, other] = [new AbortController(), new AbortController()]
  const shared = Promise.allSettled([
    world.pin(inline('shared'), { signal: other.signal }),
    world.pin(inline('mate'), { signal: stop.signal })
  ])
  await world.pass(20)
  await until('the call', () => world.running === 1)
  stop.abort(new Error('enough'))
  await new Promise(resolve => setImmediate(resolve))
  assert.equal(world.running, 1, 'one of the two still wants it')
  other.abort(new Error('enough'))
  assert.deepEqual(
    (await shared).map(({ status }) => status),
    ['rejected', 'rejected']
  )
  assert.deepEqual(world.alone, [], 'nobody asks again')
})

test('awaited pins that begin together share one call, without a pause', async () => {
  const world = new World()
  await world.warm()
  const cids = many(5, 'awaited')
  await Promise.all(cids.map(cid => world.pin(cid, { awaited: 'result' })))
  assert.deepEqual(world.together, [cids])
})

test('after a batch has timed out, quick pins go alone for a while, and twice as long after the next', async () => {
  const world = new World()
  await world.warm()
  world.gates = []
  const accepts = () => world.executor.batches.accepts({ cid: inline('next'), mode: 'recursive', name: '' })
  for (const pauseMs of [2_000, 4_000]) {
    const pins = Promise.all(many(12, `pause of ${pauseMs}`).map(cid => world.pin(cid)))
    await world.pass(pauseMs + 900)
    await pins
    assert.equal(accepts(), false)
    await world.pass(200)
    assert.equal(accepts(), true)
  }
})
