import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { AbortScope, aborted, deadline, Tasks } from '../../../src/runtime/lifetime.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { until } from '../../support/until.ts'

// Real time: the subject is how Node.js keeps and frees its own timeout signals.

test('a deadline within another aborts with a timeout, and both are freed after that', async () => {
  setFlagsFromString('--expose-gc')
  const gc: () => void = runInNewContext('gc')
  const stop = new AbortController()
  const expired = async () => {
    const outer = deadline(1, stop.signal)
    const inner = deadline(1, outer)
    await until('the deadlines', () => outer.aborted && inner.aborted)
    assert.equal(inner.reason.name, 'TimeoutError')
    // Node.js frees a signal whose state was read after its timeout. Most are never read.
    const unread = deadline(1, stop.signal)
    return [outer, inner, unread, deadline(1, unread)].map(signal => new WeakRef(signal))
  }
  const signals = await expired()
  await until('their collection', () => {
    gc()
    return signals.every(signal => signal.deref() === undefined)
  })
})

test('a limit aborts with the first of its signals, or when its time is over, and leaves no listener behind', async () => {
  const [one, other] = [new AbortController(), new AbortController()]
  {
    using limit = new AbortScope([one.signal, undefined, other.signal])
    assert.equal(limit.signal.aborted, false)
    other.abort(new Error('enough'))
    assert.equal(limit.signal.reason.message, 'enough')
    assert.equal(getEventListeners(one.signal, 'abort').length, 1)
  }
  assert.equal(getEventListeners(one.signal, 'abort').length, 0)
  using late = new AbortScope([other.signal])
  assert.equal(late.signal.reason.message, 'enough')
  using short = new AbortScope([one.signal], { ms: 1 })
  await aborted(short.signal)
  assert.equal(short.signal.reason.name, 'TimeoutError')
  using named = new AbortScope([], { ms: 1, reason: () => new Error('over') })
  await aborted(named.signal)
  assert.equal(named.signal.reason.message, 'over')
  using endless = new AbortScope([], { ms: 2 ** 31 })
  await new Promise(resolve => setImmediate(resolve))
  assert.equal(endless.signal.aborted, false)
})

test('a loop that fails begins again after a pause, and ends with its owner', async () => {
  const failures: string[] = []
  const starts: number[] = []
  const clock = new ManualClock()
  await using tasks = new Tasks((name, error) => failures.push(`${name}: ${(error as Error).message}`))
  const loop = async (stop: AbortSignal) => {
    starts.push(clock.monotonicMs())
    if (starts.length <= 3) throw new Error(`number ${starts.length}`)
    await aborted(stop)
  }
  tasks.spawn(clock, { name: 'watch', intervalMs: 0, work: loop })
  await clock.advanceUntil('it runs', () => starts.length === 4)
  assert.deepEqual(failures, ['watch: number 1', 'watch: number 2', 'watch: number 3'])
  const pauses = starts.slice(1).map((at, index) => at - (starts[index] ?? 0))
  assert.deepEqual(pauses, [1_000, 2_000, 4_000])
  await tasks[Symbol.asyncDispose]()
  assert.equal(starts.length, 4)
})

test('a task that fails goes to its owner, also if it fails at once, and a caller that waits for it continues', async () => {
  const failures: string[] = []
  await using tasks = new Tasks(name => failures.push(name))
  await tasks.runToEnd('soon', async () => {
    throw new Error('soon')
  })
  await tasks.runToEnd('at once', () => {
    throw new Error('at once')
  })
  assert.deepEqual(failures, ['soon', 'at once'])
})
