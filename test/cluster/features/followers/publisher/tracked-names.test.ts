/** The leader's loop for tracked names, on a manual clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AgreedName, AgreedVersion } from '../../../../../cluster/features/names/name-table.ts'
import { TrackedNames } from '../../../../../cluster/features/names/tracked-names.ts'
import { stagingKey } from '../../../../../src/api/names.ts'
import { ClusterError } from '../../../../../src/errors.ts'
import { Tasks } from '../../../../../src/runtime/lifetime.ts'
import type { Cid, IpfsPath, PinProgress } from '../../../../../src/types.ts'
import { testCid } from '../../../../support/cids.ts'
import { ManualClock } from '../../../../support/manual-clock.ts'

const minuteMs = 60_000
const [first, second] = [testCid('first'), testCid('second')]

class World implements AsyncDisposable {
  readonly clock = new ManualClock()
  readonly names = new Map<string, AgreedName>()
  target: Cid | undefined = first
  /** What the root states, what the holders report while they fetch, and what they measure afterwards. */
  sizes = { stated: 10, fetched: 10, measured: 10 }
  /** What a holder whose Kubo counts no bytes reports. */
  nodes = 0
  readonly stagings: string[] = []
  fetchMs = 1_000
  isLeader = true
  lookups = 0
  fetches = 0
  fetching = 0
  readonly #failures: unknown[] = []
  readonly #tasks = new Tasks((_, error) => this.#failures.push(error))
  readonly tracked: TrackedNames

  constructor() {
    const world = this
    const progress = (bytes: number, done: boolean) => ({
      copies: { bytes, done, copies: [{ status: 'pinning', progress: { nodes: this.nodes, bytes: null } }] } as unknown as PinProgress,
      name: null,
      isNewVersion: false,
      done: false
    })
    this.tracked = new TrackedNames({
      names: () => ({ all: () => this.names.values(), byLabel: label => this.names.get(label) }),
      kubo: {
        resolve: async () => {
          this.lookups++
          return this.target ?? Promise.reject(new ClusterError({ code: 'timeout' }, 'no record'))
        },
        sizeOf: async () => this.sizes.stated
      },
      async *addVersion(label, cid, { staging, signal }) {
        world.stagings.push(staging)
        world.fetches++
        world.fetching++
        try {
          yield progress(world.sizes.fetched, false)
          await world.clock.sleep(world.fetchMs, { signal })
          yield progress(0, true)
          const name = world.names.get(label) as AgreedName
          world.names.set(label, { ...name, versions: [{ cid } as AgreedVersion, ...name.versions] })
        } finally {
          world.fetching--
        }
      },
      measure: async () => this.sizes.measured,
      isLeader: () => this.isLeader,
      onChange() {},
      tasks: this.#tasks,
      clock: this.clock
    })
    this.#tasks.spawn(this.clock, this.tracked.worker)
  }

  track(label = 'wiki', bytesMax = 100): void {
    const tracking = { source: '/ipns/wiki.example' as IpfsPath, bytesMax }
    this.names.set(label, { versions: [], ...this.names.get(label), label, tracking } as AgreedName)
    this.tracked.wake()
  }

  get versions(): readonly Cid[] {
    return this.names.get('wiki')?.versions.map(({ cid }) => cid) ?? []
  }

  get reasons(): string {
    return this.tracked.reportSection?.examples.map(({ reason }) => reason).join() ?? ''
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
    assert.deepEqual(this.#failures, [])
  }
}

test('each change of the source becomes one version, the first at once', async () => {
  await using world = new World()
  world.track()
  await world.clock.advance(2_000)
  assert.deepEqual(world.versions, [first])
  await world.clock.advance(10 * minuteMs)
  world.target = second
  await world.clock.advance(2 * minuteMs)
  assert.deepEqual([world.versions, world.fetches, world.reasons], [[second, first], 2, ''])
})

for (const [size, fetches] of [
  ['stated', 0],
  ['fetched', 1],
  ['measured', 1]
] as const)
  test(`a version whose ${size} size is above the limit is reported, and is not fetched again until the limit is raised`, async () => {
    await using world = new World()
    world.sizes[size] = 101
    world.track()
    await world.clock.advance(10 * minuteMs)
    assert.deepEqual([world.versions, world.fetches, world.fetching], [[], fetches, 0])
    assert.match(world.reasons, /has more than the 100 B /)

    world.track('wiki', 101)
    await world.clock.advance(2_000)
    assert.deepEqual([world.versions, world.reasons], [[first], ''])
  })

test('a source that does not resolve is reported at once for a new name, and after an hour for one with a version', async () => {
  await using world = new World()
  world.target = undefined
  world.track()
  await world.clock.advance(1_000)
  assert.match(world.reasons, /wiki.example does not resolve \(no record\)/)

  world.target = first
  await world.clock.advance(2 * minuteMs)
  world.target = undefined
  await world.clock.advance(55 * minuteMs)
  assert.equal(world.reasons, '')
  await world.clock.advance(25 * minuteMs)
  assert.match(world.reasons, /does not resolve/)
  assert.deepEqual(world.versions, [first])
})

test('a peer that stops leading ends its fetches, and then asks nothing', async () => {
  await using world = new World()
  world.fetchMs = 10 * minuteMs
  world.track()
  await world.clock.advance(1_000)
  world.isLeader = false
  world.tracked.wake()
  await world.clock.advance(60 * minuteMs)
  assert.deepEqual([world.versions, world.fetching, world.lookups], [[], 0, 1])
})

test('of many names, eight are fetched at a time, and about one is looked up each second', async () => {
  await using world = new World()
  for (let number = 0; number < 200; number++) world.track(`name-${number}`)
  await world.clock.advance(500)
  assert.equal(world.fetching, 8)
  await world.clock.advance(minuteMs)
  assert.ok(world.names.values().every(({ versions }) => versions.length === 1))
  world.lookups = 0
  await world.clock.advance(10 * minuteMs)
  assert.equal(world.lookups, 600)
})

test('a fetch that reports no bytes is bounded by its blocks', async () => {
  await using world = new World()
  world.nodes = 4_097
  world.track('wiki', 1 << 30)
  await world.clock.advance(2_000)
  assert.deepEqual([world.versions, world.fetching], [[], 0])
  assert.match(world.reasons, /as estimated from its blocks/)
  world.track('wiki', 2 ** 31)
  await world.clock.advance(2_000)
  assert.deepEqual(world.versions, [first])
})

test('each name has one staged request, whichever peer leads', async () => {
  const stagings = []
  for (const label of ['wiki', 'wiki', 'other']) {
    await using world = new World()
    world.track(label)
    await world.clock.advance(2_000)
    stagings.push(...world.stagings.map(stagingKey))
  }
  assert.deepEqual([stagings[0] === stagings[1], stagings[0] === stagings[2]], [true, false])
})
