import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListLimiter, type ListLimiterSettings } from '../../../cluster/pins/list-limits.ts'
import type { Reader } from '../../../src/api/call-options.ts'
import { isFault } from '../../../src/errors.ts'
import { systemClock } from '../../../src/runtime/clock.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

// Real time: endless lists keep the process busy, and must let a timer run all the same.

const settings: ListLimiterSettings = { activeMax: 2, waitingMax: 3, waitMs: 10_000, stallTimeoutMs: 5_000 }

class FakeReader implements Reader {
  takenBytes = 0
  isAwaited = false
  isGivenUp = false
  #run: (() => void) | undefined

  onDone(run: () => void): void {
    this.#run = run
  }

  giveUp(): void {
    this.isGivenUp = true
    this.finish()
  }

  finish(): void {
    this.#run?.()
  }
}

function world() {
  let nowMs = 0
  let check = () => {}
  const every = (_ms: number, run: () => void) => {
    check = run
    return { [Symbol.dispose]: () => void (check = () => {}) }
  }
  const lines: string[] = []
  const log = { warn: (_fields: object, event: string) => lines.push(event) }
  const lists = new ListLimiter({ clock: { ...systemClock, monotonicMs: () => nowMs, every }, log: log as never }, settings)
  /** The state of a list that has been asked for. */
  const ask = (signal?: AbortSignal, prefix?: string) => {
    const scope = prefix === undefined ? undefined : { name: prefix, prefix, pinsMax: null, bytesMax: null }
    const reader = new FakeReader()
    const asked = { reader, state: 'waits', error: undefined as unknown }
    lists.enter('pins', { reader, scope, signal }).then(
      () => (asked.state = 'begun'),
      error => Object.assign(asked, { state: 'refused', error })
    )
    return asked
  }
  const later = (ms: number) => {
    nowMs += ms
    check()
  }
  return { lists, ask, later, lines }
}

const settled = () => new Promise(resolve => setImmediate(resolve))

test('as many lists as are allowed begin, the next ones in the order in which they came', async () => {
  const { ask } = world()
  const asked = [ask(), ask(), ask(), ask()]
  await settled()
  assert.deepEqual(
    asked.map(({ state }) => state),
    ['begun', 'begun', 'waits', 'waits']
  )
  asked[1]?.reader.finish()
  await settled()
  assert.deepEqual(
    asked.map(({ state }) => state),
    ['begun', 'begun', 'begun', 'waits']
  )
})

test('a client that waits too long, or finds the queue full, gets a time to retry', async () => {
  const { ask, later, lines } = world()
  const asked = [ask(), ask(), ask(), ask(), ask(), ask()]
  await settled()
  assert.deepEqual(
    asked.map(({ state }) => state),
    ['begun', 'begun', 'waits', 'waits', 'waits', 'refused']
  )
  later(9_999)
  await settled()
  assert.equal(asked[2]?.state, 'waits')
  later(1)
  await settled()
  for (const { state, error } of asked.slice(2)) {
    assert.equal(state, 'refused')
    assert.ok(isFault(error, 'overloaded') && error.fault.retryAfterMs >= 5_000 && error.fault.retryAfterMs <= 15_000)
  }
  assert.equal(lines.length, 1)
})

test('a stalled reader is dropped, but only if others wait, and not if its list has nothing to send', async () => {
  const { ask, later } = world()
  const [still, slow] = [ask(), ask()]
  await settled()
  still.reader.isAwaited = true
  slow.reader.isAwaited = true
  later(60_000)
  assert.ok(!still.reader.isGivenUp)
  const next = ask()
  slow.reader.takenBytes++
  later(4_999)
  later(1)
  await settled()
  assert.deepEqual([still.reader.isGivenUp, slow.reader.isGivenUp, next.state], [true, false, 'begun'])
  slow.reader.isAwaited = false
  ask()
  later(9_000)
  assert.ok(!slow.reader.isGivenUp)
})

test('a client that leaves while it waits takes no slot', async () => {
  const { ask } = world()
  const first = [ask(), ask()]
  const gone = new AbortController()
  const left = ask(gone.signal)
  const next = ask()
  gone.abort(new Error('gone'))
  first[0]?.reader.finish()
  await settled()
  assert.deepEqual([left.state, next.state], ['refused', 'begun'])
})

test('a response made of several lists uses one slot, and the peer itself needs none', async () => {
  const { lists } = world()
  const reader = new FakeReader()
  for (let count = 0; count < 5; count++) {
    assert.deepEqual(await collect(lists.of('pins', { reader }, async () => streamOf([1, 2]))), [1, 2])
    assert.deepEqual(await collect(lists.of('pins', {}, async () => streamOf([3]))), [3])
  }
})

test('long lists leave time for others, and end with their reader', async () => {
  const { lists } = world()
  let open = 0
  async function* endless() {
    open++
    try {
      for (;;) yield 0
    } finally {
      open--
    }
  }
  const gone = new AbortController()
  const reading = Array.from({ length: 20 }, async () => {
    for await (const _ of lists.of('pins', { signal: gone.signal }, async () => endless()));
  })
  await until('all are read', () => open === 20)
  // A timer runs beside twenty lists that never wait for anything.
  gone.abort(new Error('gone'))
  for (const { status } of await Promise.allSettled(reading)) assert.equal(status, 'rejected')
  assert.equal(open, 0)
})

test('an owner gets a list at once beside those of another, however long those take', async () => {
  const { ask } = world()
  const ofA = Array.from({ length: settings.activeMax + 1 }, () => ask(undefined, 'a/'))
  const ofB = [ask(undefined, 'b/'), ask(undefined, 'b/')]
  const states = async () => {
    await new Promise(resolve => setImmediate(resolve))
    return [ofA.at(-1), ...ofB].map(asked => asked?.state)
  }
  assert.deepEqual(await states(), ['waits', 'begun', 'waits'])

  ofB[0]?.reader.finish()

  assert.deepEqual(await states(), ['waits', 'begun', 'begun'])
})
