import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { ManualClock } from '../../support/manual-clock.ts'

/** Spawns a worker, and records when each run starts. `work` gets the number of the run, from 1. */
function spawn(schedule: Omit<Worker, 'name' | 'work'>, work: (run: number, clock: ManualClock) => ReturnType<Worker['work']> = () => {}) {
  const clock = new ManualClock()
  const starts: number[] = []
  const failures: string[] = []
  const tasks = new Tasks((name, error) => failures.push(`${name}: ${(error as Error).message}`))
  tasks.spawn(clock, { ...schedule, name: 'probe', work: () => work(starts.push(clock.monotonicMs()), clock) })
  return { clock, starts, failures, [Symbol.asyncDispose]: () => tasks[Symbol.asyncDispose]() }
}

test('the interval counts from the end of a run, and an idle worker holds one timer', async () => {
  await using worker = spawn({ intervalMs: 1_000 }, (_run, clock) => clock.sleep(200))
  await worker.clock.advance(2_600)
  assert.deepEqual(worker.starts, [0, 1_200, 2_400])
  assert.deepEqual(worker.clock.pendingMs, [1_000])
})

test('a delayed worker waits first, and a run can choose the next pause', async () => {
  await using worker = spawn({ intervalMs: 1_000, isDelayed: true }, async run => (run === 1 ? 50 : undefined))
  await worker.clock.advance(2_500)
  assert.deepEqual(worker.starts, [1_000, 1_050, 2_050])
})

test('the duty cycle lengthens the pause after a long run only', async () => {
  await using worker = spawn({ intervalMs: 1_000, dutyCycle: 0.1 }, (run, clock) => clock.sleep(run === 1 ? 2_000 : 10))
  await worker.clock.advance(21_500)
  assert.deepEqual(worker.starts, [0, 20_000, 21_010])
})

test('a wake-up ends the pause, and those during a run cause exactly one more run', async () => {
  const wakeup = new Wakeup()
  await using worker = spawn({ intervalMs: 10_000, wakeup }, (_run, clock) => clock.sleep(100))
  await worker.clock.advance(500)
  wakeup.wake()
  await worker.clock.advance(50)
  wakeup.wake()
  wakeup.wake()
  await worker.clock.advance(5_000)
  assert.deepEqual(worker.starts, [0, 500, 600])
})

test('a wake-up does not break the duty cycle', async () => {
  const wakeup = new Wakeup()
  await using worker = spawn({ intervalMs: 10_000, dutyCycle: 0.25, wakeup }, (_run, clock) => clock.sleep(100))
  await worker.clock.advance(150)
  wakeup.wake()
  await worker.clock.advance(5_000)
  assert.deepEqual(worker.starts, [0, 400])
})

test('a failed run is reported and repeated with backoff, and disposal stops the worker without a failure', async () => {
  await using worker = spawn({ intervalMs: 10_000 }, run => {
    if (run <= 2) throw new Error(`run ${run}`)
  })
  await worker.clock.advance(13_000)
  await worker[Symbol.asyncDispose]()
  assert.deepEqual(worker.starts, [0, 1_000, 3_000, 13_000])
  assert.deepEqual(worker.failures, ['probe: run 1', 'probe: run 2'])
  assert.deepEqual(worker.clock.pendingMs, [])
})

test('a run can skip the pause, and end its worker', async () => {
  await using worker = spawn({ intervalMs: 1_000 }, async run => (['none', undefined, 'done'] as const)[run - 1])
  await worker.clock.advance(5_000)
  assert.deepEqual(worker.starts, [0, 0, 1_000])
  assert.deepEqual(worker.clock.pendingMs, [])
})

test('a run that resets its wakeup discards the earlier calls, but not later ones', async () => {
  const wakeup = new Wakeup()
  await using worker = spawn({ intervalMs: 10_000, wakeup }, run => {
    if (run === 1) wakeup.wake()
    void wakeup.reset()
  })
  await worker.clock.advance(500)
  wakeup.wake()
  await worker.clock.advance(500)
  assert.deepEqual(worker.starts, [0, 500])
})

test('a worker is torn down after a failure and at its end, and restarts with new state', async () => {
  const clock = new ManualClock()
  const steps: string[] = []
  let starts = 0
  const worker: Worker<number> = {
    name: 'probe',
    intervalMs: 10_000,
    setUp: async () => ++starts,
    work(_signal, start) {
      steps.push(`work ${start}`)
      if (start === 1) throw new Error('broken')
    },
    tearDown: start => void steps.push(`tear down ${start}`)
  }
  const tasks = new Tasks(() => steps.push('failed'))
  tasks.spawn(clock, worker)
  await clock.advanceUntil('it has restarted', () => steps.includes('work 2'))
  await tasks[Symbol.asyncDispose]()
  assert.deepEqual(steps, ['work 1', 'tear down 1', 'failed', 'work 2', 'tear down 2'])
})
