/** The workers that enforce deny rules, on a manual clock, with a real pinset and a Kubo whose `block/rm` knows no pins at all. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tables } from '../../../../cluster/features/features.ts'
import { Denials } from '../../../../cluster/features/takedown/denials.ts'
import { blockKey, denyTable } from '../../../../cluster/features/takedown/deny-table.ts'
import { Takedown, type TakedownParts } from '../../../../cluster/features/takedown/takedown.ts'
import { encodeOperation, type PinOperation, tableOperation } from '../../../../cluster/state/operations.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import { KeySpaces } from '../../../../cluster/state/store/key-spaces.ts'
import { keyText, numberKey } from '../../../../cluster/state/store/keys.ts'
import type { Store } from '../../../../cluster/state/store/store.ts'
import type { LocalStatus } from '../../../../cluster/tracker/tracker-api.ts'
import { requireDeniable, requireReason } from '../../../../src/deny-refusals.ts'
import { ClusterError } from '../../../../src/errors.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import { cidFromBytes, multihashOf, otherVersionOf, parseCid } from '../../../../src/text/codec.ts'
import type { Cid, PinMode } from '../../../../src/types.ts'
import { inline, testCid } from '../../../support/cids.ts'
import { ManualClock } from '../../../support/manual-clock.ts'
import { MemoryDisk } from '../../../support/memory-store.ts'
import { examplePin } from '../../../support/pins.ts'

const node = (name: string) => cidFromBytes(Uint8Array.of(1, 0x70, ...multihashOf(testCid(name))))
const [file, folder, mfs, one, two, three] = ['file', 'folder', 'mfs', 'one', 'two', 'three'].map(node) as [Cid, Cid, Cid, Cid, Cid, Cid]
const minuteMs = 60_000
const nothing = { [Symbol.dispose]() {} }

class World implements AsyncDisposable {
  readonly clock = new ManualClock()
  /** The blocks in Kubo, with their links. */
  readonly blocks = new Map<string, readonly Cid[]>()
  readonly denylist = new Set<Cid>()
  readonly manualPins = new Set<Cid>()
  /** The roots in the index. */
  readonly copies = new Set<Cid>()
  readonly operations = new Map<Cid, LocalStatus>()
  readonly indexStatus = { isCurrent: true, indexed: 0, waiting: 0, failed: 0, damaged: 0, blocks: 0, error: '' }
  readonly tracker = { kuboError: '', kuboBackMs: Number.NEGATIVE_INFINITY }
  lockUsers: { id: number; command: string; args: string[] }[] = []
  mfsRoot = mfs
  hasLeader = true
  kuboCalls = 0
  needs = 0
  preempted = 0
  suspensions = 0
  /** When the oldest copy was recorded that the index has not read. */
  unindexedMs: number | null = null
  /** While set, Kubo answers no removal, and this gets the time for which each was awaited. */
  hangsMs: number[] | undefined
  onSuspend = () => {}
  onKeepAwaited = () => {}
  /** Called before Kubo removes a block. */
  onRemove = (_cid: Cid) => {}
  /** Called after Kubo has removed a block. */
  onRemoved = (_cid: Cid) => {}
  onPutBack = () => {}
  onOperation = () => {}
  /** The block in the file of `SavedBlock`. */
  saved: { readonly cid: Cid; readonly links: readonly Cid[] } | undefined
  pinset!: Pinset
  #takedown!: Takedown
  #state!: KeySpaces
  #index = 0
  #running = new AsyncDisposableStack()
  readonly #store: Store = new MemoryDisk().open({ isOver: false })
  readonly #failures: unknown[] = []

  static async open(): Promise<World> {
    const world = new World()
    world.put(mfs)
    world.put(file, one, two, three)
    for (const chunk of [one, two, three]) world.put(chunk)
    await world.restart()
    return world
  }

  put(cid: Cid, ...links: Cid[]): Cid {
    this.blocks.set(blockKey(cid), links)
    return cid
  }

  /** Which of the file and its chunks Kubo has. */
  get left(): readonly Cid[] {
    return [file, one, two, three].filter(cid => this.blocks.has(blockKey(cid)))
  }

  async state(isFresh = false): Promise<string> {
    const { state, detail, keptBy } = await this.#takedown.purger.stateOf(blockKey(file), { isFresh })
    return [state, detail, ...keptBy.map(({ name }) => name)].filter(Boolean).join(': ')
  }

  get report(): Takedown['purger']['reportSection'] {
    return this.#takedown.purger.reportSection
  }

  async apply(operation: PinOperation): Promise<void> {
    const { writes, committed } = await this.pinset.apply([{ index: ++this.#index, data: encodeOperation(operation) }])
    await this.#store.write(this.#state.current.writes(writes), { sync: false })
    committed()
  }

  setRule(isDenied: boolean): Promise<void> {
    const rule = isDenied ? { cid: file, reason: 'why', createdAt: 1, createdBy: 'ann' } : null
    return this.apply(tableOperation(denyTable, { multihash: multihashOf(file), rule }))
  }

  pin(cid: Cid, mode: PinMode = 'recursive'): Promise<void> {
    return this.apply({ type: 'pin', pin: { ...examplePin, cid, mode, maxDepth: mode === 'direct' ? 0 : -1, version: 0 }, basedOn: 0 })
  }

  async restart(): Promise<void> {
    await this.#running.disposeAsync()
    this.#running = new AsyncDisposableStack()
    this.#state = await KeySpaces.open(this.#store)
    this.pinset = new Pinset({ state: this.#state, store: this.#store, tables })
    await this.pinset.start()
    this.#takedown = new Takedown(this.#parts())
    this.#running.use(this.#takedown.start())
    this.#running.use(new Tasks((_, error) => this.#failures.push(error))).spawn(this.clock, ...this.#takedown.workers)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running.disposeAsync()
    assert.deepEqual(this.#failures, [])
  }

  #below(root: Cid): readonly Cid[] {
    return [root, ...(this.blocks.get(blockKey(root)) ?? []).flatMap(link => this.#below(link))]
  }

  #parts(): TakedownParts {
    const { pinset, clock, tracker, indexStatus } = this
    const world = this
    return {
      ...{
        pinset,
        clock,
        store: this.#store,
        denials: new Denials(pinset, async () => false),
        remainders: { detailOf: () => undefined },
        pinLock: { users: async () => this.lockUsers },
        async share() {},
        emit() {},
        onFound() {},
        onChange() {},
        keepAwaited: async () => this.onKeepAwaited()
      },
      records: { get: async () => undefined },
      trash: { async endHolds() {} },
      pins: { prepareRemoval: () => assert.fail('the changes do not prepare anything') },
      changes: {
        async *run(items) {
          for await (const item of items) {
            const cid = item.cid as Cid
            await world.apply({ type: 'unpin', cid, basedOn: (await pinset.get(cid))?.version ?? 0 })
            world.copies.delete(cid)
            world.operations.delete(cid)
            yield { item, outcome: { cid, change: 'unpin', isDone: true, isRepeated: false, fault: null, error: '' } }
          }
        }
      },
      async readBarrier() {
        if (!world.hasLeader) throw new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'no leader')
      },
      kubo: {
        hasPin: async ({ cid }) => this.manualPins.has(cid),
        async *pins(mode) {
          if (mode === 'recursive') yield* world.manualPins
        }
      },
      blocks: {
        async stat(cid) {
          world.kuboCalls++
          if (world.denylist.has(cid)) return { cid, fault: 'blocked', message: '' }
          return world.blocks.has(blockKey(cid)) ? { cid, size: 1 } : { cid, fault: 'absent', message: '' }
        },
        mfsRoot: async () => this.mfsRoot,
        brokenPin: async () => undefined,
        mfsEntries: async () => [],
        mfsCid: async () => this.mfsRoot,
        async *walk(root) {
          yield* world.#below(root)
        },
        async remove(cid, { signal } = {}) {
          const { hangsMs } = world
          const startMs = clock.monotonicMs()
          if (hangsMs) await clock.sleep(1_000 * minuteMs, { signal }).finally(() => hangsMs.push(clock.monotonicMs() - startMs))
          world.onRemove(cid)
          world.blocks.delete(blockKey(cid))
          world.onRemoved(cid)
          return null
        }
      },
      saved: {
        async save(cid) {
          assert.equal(world.saved, undefined)
          world.saved = { cid, links: world.blocks.get(blockKey(cid)) ?? [] }
        },
        async putBack() {
          if (world.saved === undefined) return
          world.onPutBack()
          world.put(world.saved.cid, ...world.saved.links)
          world.saved = undefined
        },
        async discard() {
          world.saved = undefined
        }
      },
      tracker: Object.assign(tracker, {
        operations: () => this.operations,
        recover: async ({ cid }: { cid?: Cid } = {}) => Number(cid !== undefined && this.copies.delete(cid)),
        suspend: async () => {
          this.suspensions++
          this.onSuspend()
          return { ...nothing, preempted: this.preempted }
        },
        onEveryChange(listener: (cid: Cid) => void) {
          world.onOperation = () => listener(folder)
          return nothing
        }
      }),
      index: {
        status: indexStatus,
        partlyIndexed: [folder],
        get lagMs() {
          if (world.unindexedMs !== null) return Math.max(1, clock.monotonicMs() - world.unindexedMs + 1)
          return indexStatus.isCurrent ? 0 : null
        },
        onIndexed: () => nothing,
        need() {
          world.needs++
          return { [Symbol.dispose]: () => world.needs-- }
        },
        async *copiesWith(multihash) {
          yield* [...world.copies].filter(root => world.#below(root).some(cid => blockKey(cid) === keyText(multihash)))
        }
      }
    }
  }
}

const fetching: LocalStatus = { status: 'pinning', error: '', attemptCount: 1, priorityPin: false, timestamp: 0, progress: null }
const unreachable = () => new ClusterError({ code: 'kubo_unreachable' }, 'Kubo does not answer')

test('without rules no worker asks Kubo, has a short timer, or needs the index, also after the last rule is removed', async () => {
  await using world = await World.open()
  for (const hasHadRule of [false, true]) {
    if (hasHadRule) {
      await world.setRule(true)
      await world.clock.advance(minuteMs)
      assert.equal(world.needs, 1)
      await world.setRule(false)
    }
    await world.clock.advance(minuteMs)
    world.kuboCalls = 0
    await world.clock.advance(120 * minuteMs)
    assert.deepEqual([world.kuboCalls, world.needs, world.report], [0, 0, undefined])
    assert.ok(world.clock.pendingMs.every(ms => ms > 60 * minuteMs))
  }
})

test('chunks stay that a copy, a manual pin or an unfinished pin has under the other version of their CID', async () => {
  await using world = await World.open()
  const around = (name: string, chunk: Cid) => world.put(node(name), otherVersionOf(chunk) as Cid, node('missing'))
  world.copies.add(around('copy', one))
  world.manualPins.add(around('manual', two))
  world.operations.set(around('unfinished', three), fetching)
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.deepEqual([world.left, await world.state()], [[one, two, three], 'removed'])
})

test("a chunk on Kubo's denylist is named, holds up no other chunk, and goes once it is off the list", async () => {
  await using world = await World.open()
  world.denylist.add(two)
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [two])
  assert.match(await world.state(), new RegExp(`^pending: .*denylist has ${two}`))
  world.denylist.clear()
  await world.clock.advance(minuteMs)
  assert.deepEqual([world.left, await world.state()], [[], 'removed'])
})

test('a chunk stays that enters MFS during the removal', async () => {
  await using world = await World.open()
  let kept: readonly Cid[] = []
  world.onRemove = cid => {
    if (cid === file || kept.length > 0) return
    kept = [one, two, three].filter(chunk => chunk !== cid).slice(0, 1)
    world.mfsRoot = world.put(node('later'), ...kept)
  }
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.equal(kept.length, 1)
  assert.deepEqual(world.left, kept)
})

const arrivals: Record<string, (world: World, root: Cid) => void> = {
  'a manual pin': (world, root) => world.manualPins.add(root),
  'a copy': (world, root) => world.copies.add(root),
  'a copy that the index has not read': (world, root) => {
    world.unindexedMs = world.clock.monotonicMs()
    void world.clock.sleep(10_000).then(() => {
      world.copies.add(root)
      world.unindexedMs = null
    })
  },
  'a file in MFS': (world, root) => {
    world.mfsRoot = root
  }
}
for (const [kind, arrive] of Object.entries(arrivals))
  test(`a chunk is put back that an upload needs, which became ${kind} while Kubo waited to remove it`, async () => {
    await using world = await World.open()
    const upload = world.put(node('upload'), otherVersionOf(two) as Cid)
    world.onRemove = cid => cid === two && arrive(world, upload)
    await world.setRule(true)
    await world.clock.advance(minuteMs)
    assert.deepEqual([world.left, world.saved, await world.state()], [[two], undefined, 'removed'])
  })

for (const isRestarted of [false, true])
  test(`a chunk is put back once Kubo answers again${isRestarted ? ', also by a restarted peer whose rule was lifted' : ''}`, async () => {
    await using world = await World.open()
    const fail = () => {
      throw unreachable()
    }
    world.onRemoved = cid => {
      if (cid !== two) return
      world.manualPins.add(world.put(node('upload'), otherVersionOf(two) as Cid))
      world.onPutBack = fail
      fail()
    }
    await world.setRule(true)
    await world.clock.advance(minuteMs)
    assert.ok(!world.left.includes(two))

    if (isRestarted) {
      await world.setRule(false)
      await world.restart()
    }
    world.onPutBack = world.onRemoved = () => {}
    await world.clock.advance(minuteMs)
    assert.ok(world.left.includes(two))
    assert.equal(world.saved, undefined)
  })

test('the chunks are removed after a crash that follows the removal of the denied block', async () => {
  await using world = await World.open()
  world.onRemove = cid => {
    if (cid !== file) throw unreachable()
  }
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [one, two, three])
  assert.match(await world.state(), /^pending: the block is gone, but not yet all blocks below it: Kubo does not answer/)

  world.onRemove = () => {}
  await world.restart()
  await world.clock.advance(minuteMs)
  assert.deepEqual([world.left, await world.state()], [[], 'removed'])
})

test('nothing is removed without a leader or an index, and no chunk while a copy is damaged', async () => {
  await using world = await World.open()
  Object.assign(world.indexStatus, { isCurrent: false, waiting: 7, damaged: 1 })
  world.hasLeader = false
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.deepEqual([world.left.length, await world.state()], [4, 'pending: it is indexing its pins, and 7 are left'])
  const since = world.report?.pendingSince

  world.indexStatus.isCurrent = true
  await world.clock.advance(minuteMs)
  assert.deepEqual([world.left.length, await world.state()], [4, 'pending: no leader'])

  world.hasLeader = true
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [one, two, three])
  assert.match(await world.state(), /damaged/)
  assert.deepEqual(world.report, { pending: 1, pendingSince: since, kept: 0, examples: [] })

  await world.setRule(false)
  world.indexStatus.damaged = 0
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [one, two, three], 'a lifted rule removes nothing more')
})

test('a manual pin keeps the block and is reported, until it is removed', async () => {
  await using world = await World.open()
  world.manualPins.add(world.put(folder, file))
  await world.setRule(true)
  await world.clock.advance(10 * minuteMs)
  assert.deepEqual([world.left.length, await world.state()], [4, `kept: ${folder}`])
  assert.deepEqual(world.report?.examples, [{ cid: file, keptBy: [{ kind: 'pin', name: folder }] }])

  world.manualPins.clear()
  await world.clock.advance(2 * minuteMs)
  assert.deepEqual([world.left, world.report?.kept], [[], 0])
})

test('a folder of MFS that cannot be listed is named with a slash, and a fresh state notices at once that it is gone', async () => {
  await using world = await World.open()
  world.mfsRoot = world.put(folder, file)
  await world.setRule(true)
  await world.clock.advance(10 * minuteMs)
  assert.deepEqual([world.left.length, await world.state(true)], [4, 'kept: /'])

  world.mfsRoot = mfs
  assert.match(await world.state(true), /^pending/)
  await world.clock.advance(1_000)
  assert.deepEqual(world.left, [])
})

test('a block that Kubo gets again is removed within the hour, after an outage of Kubo, and when its state is asked for', async () => {
  await using world = await World.open()
  await world.setRule(true)
  await world.clock.advance(minuteMs)

  world.put(file)
  await world.clock.advance(30 * minuteMs)
  assert.deepEqual(world.left, [file])
  await world.clock.advance(31 * minuteMs)
  assert.deepEqual(world.left, [])

  world.put(file)
  world.tracker.kuboError = 'gone'
  assert.equal(await world.state(), 'unknown: its Kubo does not answer')
  Object.assign(world.tracker, { kuboError: '', kuboBackMs: world.clock.monotonicMs() })
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [])

  world.put(file)
  assert.equal(await world.state(true), 'pending: its Kubo has got the block again')
  await world.clock.advance(1_000)
  assert.deepEqual(world.left, [])
})

test('a block that was fetched for a pin goes as soon as another peer has taken that pin down, also if it is stored a moment later', async () => {
  await using world = await World.open()
  await world.setRule(true)
  await world.pin(folder)
  await world.clock.advance(minuteMs)

  const stamp = numberKey('', 5, new Uint8Array(6))
  const removal = {
    stamp,
    by: '',
    address: '',
    port: '',
    reason: 'denied',
    heldUntil: null,
    count: 1,
    record: null,
    deniedCid: file
  } as const
  await world.apply({ type: 'unpin', cid: folder, basedOn: 2, removal })
  await world.clock.advance(1_000)
  world.put(file)
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [])
})

test('a block that comes back again and again preempts fetches only once a minute', async () => {
  await using world = await World.open()
  await world.setRule(true)
  world.preempted = 1
  let removals = 0
  world.onRemove = cid => void (cid === file && removals++)
  for (let seconds = 0; seconds < 170; seconds++) {
    world.put(file)
    await world.state(true)
    await world.clock.advance(1_000)
  }
  assert.equal(removals, 3)
})

test('pins are taken down whose root is denied in another version, that came after the rule, or that wait for the block', async () => {
  await using world = await World.open()
  await world.pin(otherVersionOf(file) as Cid)
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.equal(world.pinset.count, 0)

  const innocent = world.put(node('innocent'), node('missing'))
  for (const cid of [file, world.put(folder, node('missing'), file), innocent]) await world.pin(cid)
  for (const cid of [folder, innocent]) world.operations.set(cid, fetching)
  world.onOperation()
  await world.clock.advance(minuteMs)
  assert.deepEqual(
    (await Array.fromAsync(world.pinset.list())).map(({ cid }) => cid),
    [innocent]
  )
})

test('a direct pin stays if its recursive copy has the block, and is reported until Kubo has only its root', async () => {
  await using world = await World.open()
  await world.pin(world.put(folder, file), 'direct')
  for (const pins of [world.copies, world.manualPins]) pins.add(folder)
  await world.setRule(true)
  await world.clock.advance(10 * minuteMs)
  assert.deepEqual([world.pinset.count, world.left.length, await world.state(true)], [1, 4, `kept: ${folder}`])

  world.manualPins.clear()
  await world.clock.advance(2 * minuteMs)
  assert.deepEqual([world.pinset.count, world.left, await world.state()], [1, [], 'removed'])
})

test('no fetch is preempted while the index lags, and only once a minute if it begins to lag in each slice', async () => {
  await using world = await World.open()
  const lag = () => Object.assign(world.indexStatus, { isCurrent: false }) && (world.unindexedMs = world.clock.monotonicMs())
  world.preempted = 1
  world.onRemove = lag
  await world.setRule(true)
  await world.clock.advance(5 * minuteMs)
  assert.deepEqual([world.left, world.suspensions], [[one, two, three], 1])

  world.onSuspend = lag
  for (let tens = 0; tens < 17; tens++) {
    world.unindexedMs = null
    world.indexStatus.isCurrent = true
    // Each purge wakes the worker.
    world.manualPins.add(world.put(folder, file))
    world.put(file)
    await world.setRule(true)
    await world.clock.advance(10_000)
    world.manualPins.clear()
    world.blocks.delete(blockKey(file))
    await world.state(true)
  }
  assert.deepEqual([world.left, world.suspensions], [[one, two, three], 1 + 3])
})

test('a removal that hangs blocks pins for at most 16 minutes, for 2 again after a success, and not again while a copy is damaged', async () => {
  await using world = await World.open()
  const minutes = () => world.hangsMs?.map(ms => ms / minuteMs)
  world.hangsMs = []
  await world.setRule(true)
  await world.clock.advance(120 * minuteMs)
  assert.deepEqual(minutes(), [2, 4, 8, 16, 16])

  world.hangsMs = undefined
  await world.clock.advance(60 * minuteMs)
  assert.deepEqual(world.left, [])

  world.hangsMs = []
  world.indexStatus.damaged = 1
  world.put(file)
  await world.state(true)
  await world.clock.advance(60 * minuteMs)
  assert.deepEqual(minutes(), [2])
  assert.match(await world.state(), /^pending: Kubo did not remove a block in time, and has pins that are damaged/)
})

for (const when of ['before the rule', 'as the tracker is suspended'])
  test(`the block is not removed from under a pin that ends ${when}, and is not indexed yet`, async () => {
    await using world = await World.open()
    await world.pin(world.put(folder, otherVersionOf(file) as Cid))
    const finish = () => void (world.unindexedMs = world.clock.monotonicMs())
    if (when === 'before the rule') finish()
    else world.onSuspend = finish
    await world.setRule(true)
    await world.clock.advance(100)
    assert.equal(world.left.length, 4)

    const pinsAtRemoval = new Set<number>()
    world.onRemove = () => pinsAtRemoval.add(world.pinset.count)
    world.onSuspend = () => {}
    world.copies.add(folder)
    world.unindexedMs = null
    await world.clock.advance(minuteMs)
    assert.deepEqual([[...pinsAtRemoval], await world.state()], [[0], 'removed'])
  })

test('a block that is gone counts as removed only once every copy is indexed to its end, and later damage does not undo that', async () => {
  await using world = await World.open()
  world.blocks.delete(blockKey(file))
  world.indexStatus.isCurrent = false
  await world.setRule(true)
  for (const [status, state] of [
    [{}, /^pending: it is indexing/],
    [{ isCurrent: true, failed: 1 }, new RegExp(`^pending: the block is gone, but pins that are damaged.*\\(${folder}\\): .*trash empty`)],
    [{ failed: 0 }, /^removed/],
    [{ damaged: 1 }, /^removed/]
  ] as const) {
    Object.assign(world.indexStatus, status)
    await world.clock.advance(61 * minuteMs)
    assert.match(await world.state(), state)
  }
})

test('a chunk stays that a pin for other holders needs, if that is agreed between two slices', async () => {
  await using world = await World.open()
  world.onRemove = cid => {
    if (cid !== file) throw unreachable()
  }
  await world.setRule(true)
  await world.clock.advance(minuteMs)

  await world.pin(world.put(folder, two))
  world.onKeepAwaited = () => world.copies.add(folder)
  world.onRemove = () => {}
  await world.clock.advance(minuteMs)
  assert.deepEqual(world.left, [two])
})

test('inline CIDs, the empty file and the empty folder cannot be denied, and a rule needs a short reason', () => {
  const empty = ['QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', 'bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354']
  for (const cid of [...empty.map(parseCid), testCid('')]) assert.throws(() => requireDeniable(cid), /is the empty (file|folder)/)
  assert.throws(() => requireDeniable(inline('a')), /inline/)
  requireDeniable(file)
  for (const reason of [' ', 'x'.repeat(501), '\ud800']) assert.throws(() => requireReason(reason), /reason/)
})

test('no removal waits for the pin lock behind a command of MFS, where it would hold up all uploads', async () => {
  await using world = await World.open()
  world.lockUsers = [{ id: 1, command: 'files/cp', args: [] }]
  await world.setRule(true)
  await world.clock.advance(minuteMs)
  assert.match(await world.state(), /^pending: .*files\/cp/)
  assert.equal(world.left.length, 4)
  world.lockUsers = []
  await world.clock.advance(minuteMs)
  assert.deepEqual([await world.state(), world.left], ['removed', []])
})
