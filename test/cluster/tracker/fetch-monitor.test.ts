/** What becomes of pins that take time: their size, the nodes that have them, and the space that they need. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Attempt } from '../../../cluster/tracker/executor.ts'
import { FetchMonitor } from '../../../cluster/tracker/fetch-monitor.ts'
import { type Operation, type OperationEvent, transition } from '../../../cluster/tracker/operation.ts'
import { Queue } from '../../../cluster/tracker/queue/queue.ts'
import type { KuboSpace } from '../../../cluster/tracker/space-guard.ts'
import { blockCidOf, withCodec } from '../../../src/blocks/cids.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { idleTrackerParts } from '../../support/tracker-parts.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

/** A raw block that Kubo has would need no space, whatever size it states. */
const fileCid = (name: string) => blockCidOf(withCodec(0x70, Uint8Array.of(0, name.length, ...Buffer.from(name))))
const cid = fileCid('large')
const plenty: KuboSpace = { limitBytes: 1e12, diskBytes: 1e12, reserveBytes: 1_000 }

test('a pin that takes time says how large it is, and when its last block came', async () => {
  await using world = await TrackerWorld.open()
  world.fake.sizes.set(cid, 5_000_000)
  world.fake.faults.set('pin/add', { type: 'slow', until: new Promise(() => {}) })
  world.want(cid)
  const { progress, error } = await until('its size', async () => {
    const status = await world.status(cid)
    return status.progress?.size === undefined ? undefined : status
  })
  assert.equal(progress?.size, 5_000_000)
  assert.ok(world.clock.wallMs() - (progress?.lastBlock ?? 0) < 5_000)
  assert.equal(error, '')
  assert.ok(world.tracker.missingBytes > 4_000_000)
})

test('a pin for which no block comes says how many nodes have it', async () => {
  await using world = await TrackerWorld.open()
  world.fake.faults.set('pin/add', { type: 'stuck' })
  world.fake.providers.set(cid, 2)
  const nobody = inline('nobody has it')
  for (const one of [cid, nobody]) world.want(one)
  const untilError = (one: Cid, words: RegExp) => until(String(words), async () => words.test((await world.status(one)).error))
  await untilError(cid, /^no block has come for \d+ s, although 2 nodes say that they have the content$/)
  await untilError(nobody, /^no block has come for \d+ s, and no node says that it has the content$/)
  assert.deepEqual((await world.status(nobody)).progress, { nodes: 0, bytes: null, providers: 0 })
})

test('a pin that exceeds StorageMax goes to another peer, or continues if none takes it', async () => {
  const offered: (readonly [Cid, number])[] = []
  let isTaken = true
  await using world = await TrackerWorld.open({
    space: () => ({ ...plenty, limitBytes: 1_000_000 }),
    onNoSpace: async (one, bytes) => {
      offered.push([one, bytes])
      return isTaken
    }
  })
  const enough = Promise.withResolvers<void>()
  world.fake.sizes.set(cid, 5_000_000)
  world.fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  world.want(cid)
  await until('it is offered', () => offered.length > 0)
  assert.ok(offered[0]?.[0] === cid && offered[0][1] > 4_000_000)
  world.release(cid)
  isTaken = false
  const other = fileCid('nobody else has room')
  world.fake.sizes.set(other, 5_000_000)
  world.want(other)
  await until('it is offered', () => offered.length > 1)
  enough.resolve()
  await world.untilStatus(other, 'pinned')
})

test('nothing is fetched to a full disk, and what is there already is pinned', async () => {
  let diskBytes = 2_000_000
  await using world = await TrackerWorld.open({ space: () => ({ ...plenty, diskBytes }) })
  world.tracker.start()
  world.fake.sizes.set(cid, 5_000_000)
  world.fake.lost.set(cid, inline('most of it'))
  const enough = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  world.want(cid)
  assert.match(
    (await world.untilStatus(cid, 'pin_error')).error,
    /^the disk of its Kubo has [12]\.\d MB left, 1\.0 kB must stay free, and this pin needs \d\.\d MB more: make room/
  )
  diskBytes = 500
  const [missing, present] = [inline('missing'), inline('present')]
  world.fake.lost.set(missing, inline('a block of it'))
  enough.resolve()
  world.want(missing)
  world.want(present)
  assert.match((await world.untilStatus(missing, 'pin_error')).error, /^the disk of its Kubo has 500 B left: make room/)
  await world.untilStatus(present, 'pinned')
  assert.equal(world.fake.count(`pin/add ${missing}`), 0)
  diskBytes = 1e12
  await world.untilStatus(missing, 'pinned')
  await world.untilStatus(cid, 'pinned')
})

test('a pin that is larger than the free disk is made if its blocks are there, however long Kubo walks them', async () => {
  await using world = await TrackerWorld.open({ space: () => ({ ...plenty, diskBytes: 2_000_000 }) })
  world.tracker.start()
  world.fake.sizes.set(cid, 5_000_000)
  const enough = Promise.withResolvers<void>()
  world.fake.faults.set('pin/add', { type: 'slow', until: enough.promise })
  world.want(cid)
  await until('the second attempt runs', () => world.fake.count(`pin/add ${cid}`) === 2 && world.fake.running === 1)
  assert.equal(world.tracker.missingBytes, 0)
  enough.resolve()
  await world.untilStatus(cid, 'pinned')
})

test('pins can be removed from a Kubo whose disk is full, however many it refuses', async () => {
  let diskBytes = 1e12
  await using world = await TrackerWorld.open({ tracker: { windowMax: 40 }, space: () => ({ ...plenty, diskBytes }) })
  world.tracker.start()
  const held = Array.from({ length: 30 }, (_, number) => inline(`held ${number}`))
  for (const one of held) world.want(one)
  await world.idle()
  diskBytes = 500
  for (let number = 0; number < 100; number++) {
    const missing = inline(`missing ${number}`)
    world.fake.lost.set(missing, inline(`block ${number}`))
    world.want(missing)
  }
  await until('many to be refused', () => world.tracker.counts().failed >= 40)
  for (const one of held) world.release(one)
  await until('Kubo to let go', () => world.fake.pins.size === 0)
})

for (const [what, movingMs, slots] of [
  ['no block comes', 0, 10],
  ['Kubo only reads the blocks that it has', 500, 10],
  ['blocks come for some seconds', 3_000, 14]
] as const)
  test(`retried pins take no more slots than there are if ${what}`, async () => {
    const clock = new ManualClock()
    const never = () => new Promise<never>(() => {})
    const queue = new Queue({ main: 2, long: 2, stalled: 10, lookup: 1, unpin: 1, awaited: 4 })
    const monitor = new FetchMonitor(
      {
        ...idleTrackerParts,
        onTick() {},
        onInspected() {},
        onSilence() {},
        onStall() {},
        onDrained() {},
        kubo: { providers: never, isCollecting: never },
        partial: { isWorthWaiting: () => false, forget() {} },
        clock
      },
      queue
    )
    const started: { readonly attempt: Attempt; readonly startedMs: number }[] = []
    for (let number = 0; number < 100; number++) {
      const cid = inline(`dead ${number}`)
      const pin = { cid, mode: 'recursive', name: '', origins: [], timestamp: 0, version: 1 } as const
      let operation: Operation | undefined
      const report = (event: OperationEvent) => {
        operation = transition(cid, operation, event, {
          monotonicMs: clock.monotonicMs(),
          wallMs: 0,
          priorityMaxAgeMs: 0,
          priorityMaxRetries: 0
        })
      }
      const run = () => {
        report({ type: 'schedule', pin, history: { attempts: 1 } })
        report({ type: 'start' })
        const { signal } = new AbortController()
        const attempt = {
          signal,
          abort() {},
          operation: () => operation as Operation,
          isCurrent: () => true,
          report,
          waiter: () => null,
          isUrgent: () => false
        }
        started.push({ attempt, startedMs: clock.monotonicMs() })
        monitor.watch(attempt)
        return never()
      }
      queue.add({ cid, lane: 'stalled', isPriority: false, isAwaited: false, owner: '', sinceMs: 0, run })
    }
    while (clock.monotonicMs() < 14_750) {
      clock.jump(250)
      for (const { attempt } of started.filter(({ startedMs }) => clock.monotonicMs() - startedMs <= movingMs))
        attempt.report({ type: 'progress', progress: { nodes: 3, bytes: null } })
      await clock.advance(0)
    }
    assert.equal(started.length, slots)
  })

test('a suspension preempts a running fetch and starts no pin; afterwards both are pinned without having failed', async () => {
  await using world = await TrackerWorld.open()
  world.fake.faults.set('pin/add', { type: 'slow', until: new Promise(() => {}) })
  world.want(cid)
  await world.untilStatus(cid, 'pinning')
  const later = inline('later')
  let preempted: number | undefined
  const suspension = world.tracker.suspend().then(held => {
    preempted = held.preempted
    return held
  })
  await until('the suspension', () => preempted !== undefined)
  world.fake.faults.delete('pin/add')
  world.want(later)
  await world.clock.sleep(5_000)
  assert.deepEqual([preempted, (await world.status(cid)).status, (await world.status(later)).status], [1, 'pin_queued', 'pin_queued'])

  ;(await suspension)[Symbol.dispose]()
  for (const one of [cid, later]) assert.equal((await world.untilStatus(one, 'pinned')).error, '')
})
