/** The queue and its budget, on a manual clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CheckCause } from '../../../../cluster/tracker/scrub/check-causes.ts'
import { Tasks } from '../../../../src/runtime/lifetime.ts'
import { totalsOf } from '../../../../src/runtime/worker.ts'
import { startCheckQueue } from '../../../support/check-queue.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

const hourMs = 3_600_000

function open() {
  const clock = new ManualClock()
  const failed: string[] = []
  const tasks = new Tasks(name => failed.push(name))
  const checks = startCheckQueue({ tasks, clock })
  /** Adds a check, by default an endless one. @returns its progress */
  function add(cause: CheckCause, { key = '', roundMs = 1_000, rounds = Number.POSITIVE_INFINITY } = {}) {
    const progress = { isQueued: false, rounds: 0 }
    progress.isQueued = checks.add({
      cause,
      key,
      async run({ rest, signal }) {
        while (progress.rounds < rounds) {
          await clock.sleep(roundMs, { signal })
          progress.rounds++
          await rest(roundMs, signal)
        }
      }
    })
    return progress
  }
  return { clock, checks, failed, add, [Symbol.asyncDispose]: () => tasks[Symbol.asyncDispose]() }
}

test('all throttled causes together work a ninth of the time at most, by their weights, and the scrub keeps its share', async () => {
  await using world = open()
  const causes = ['check after a start', 'failed reads', 'check after an update', 'postponed checks', 'scrubber'] as const
  const added = causes.map(cause => ['a', 'b', 'c', 'd'].map(key => world.add(cause, { key })))

  await world.clock.advance(9_000_000)

  const rounds = added.map(checks => checks.reduce((sum, check) => sum + check.rounds, 0))
  const total = rounds.reduce((sum, count) => sum + count)
  assert.ok(total <= 1_000 + 8, `${total} rounds, of which eight checks still owe the rest for one`)
  assert.deepEqual(
    rounds.map(count => Math.round(count / 100)),
    [4, 2, 2, 1, 1]
  )
})

for (const [phase, afterMs] of [
  ['round', 1_000],
  ['rest', hourMs + 1_000]
] as const)
  test(`an urgent check does not wait for a long ${phase} of the scrub`, async () => {
    await using world = open()
    world.add('scrubber', { roundMs: hourMs })
    await world.clock.advance(afterMs)
    const urgent = world.add('failed reads', { roundMs: 10, rounds: 5 })
    await world.clock.advance(1_000)
    assert.equal(urgent.rounds, 5)
  })

test('reported damage is checked at full speed, also beside that of a huge pin', async () => {
  await using world = open()
  world.add('reported damage', { key: 'huge' })
  const small = world.add('reported damage', { key: 'small', rounds: 5 })
  await world.clock.advance(5_000)
  assert.equal(small.rounds, 5)
})

test('a flood of failed reads fills only its own part of the queue', async () => {
  await using world = open()
  const flood = Array.from({ length: 5_000 }, (_, index) => world.add('failed reads', { key: `${index}` }))
  const update = world.add('check after an update')
  await world.clock.advance(1_000)
  const queued = flood.filter(({ isQueued }) => isQueued)
  assert.deepEqual([queued.length, queued.filter(({ rounds }) => rounds > 0).length, update.rounds], [100, 1, 1])
})

test('a check that is not due takes no slot, and begins by itself', async t => {
  await using world = open()
  const run = t.mock.fn(async () => {})
  world.checks.add({ cause: 'failed reads', key: 'late', dueInMs: () => hourMs - world.clock.monotonicMs(), run })
  const due = world.add('failed reads', { rounds: 1 })
  await world.clock.advance(hourMs - 1)
  assert.deepEqual([due.rounds, run.mock.callCount()], [1, 0])
  await world.clock.advance(1)
  assert.deepEqual([run.mock.callCount(), world.checks.count('failed reads')], [1, 0])
})

test('a check that throws is logged and counted under its cause, backs off, and delays no other cause', async () => {
  await using world = open()
  const totals = totalsOf({ name: 'scrubber' })
  const before = { ...totals }
  world.checks.add({ cause: 'scrubber', run: () => Promise.reject(new Error('a bug')), isRepeated: () => true })
  const other = world.add('reported damage')
  await world.clock.advance(6_000)
  assert.deepEqual(world.failed, ['scrubber', 'scrubber', 'scrubber'])
  assert.deepEqual([totals.runs - before.runs, totals.errors - before.errors, other.rounds], [3, 3, 6])
})
