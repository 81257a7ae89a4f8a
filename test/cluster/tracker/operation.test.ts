/** The state machine of an operation, stepped by scripts and by random events. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isRunning, type Operation, type OperationEvent, ownsAttempt, statusOf, transition } from '../../../cluster/tracker/operation.ts'
import type { PinMode } from '../../../src/types.ts'
import { Random } from '../../sim/random.ts'
import { inline } from '../../support/cids.ts'

const cid = inline('operation')
const pinOf = (version: number, mode: PinMode = 'recursive') => ({ cid, mode, name: '', origins: [], timestamp: 0, version })
const want = (version: number, mode?: PinMode) => ({ type: 'want', pin: pinOf(version, mode) }) as const
const release = (version: number) => ({ type: 'release', version }) as const
const failed = { type: 'failed', reason: 'not found', code: 'other', isKuboGone: false, backoffMs: 5_000 } as const
const interrupted = { ...failed, reason: 'connection refused', isKuboGone: true } as const
const cancel = { type: 'cancel', reason: 'cancelled' } as const
const progress = { type: 'progress', progress: { nodes: 1, bytes: 100 } } as const
const start = { type: 'start' } as const
const calling = { type: 'calling' } as const
const succeeded = { type: 'succeeded' } as const
const preempted = { type: 'preempted' } as const
const retry = { type: 'retry' } as const
const recover = { type: 'recover' } as const
const begin = [start, calling]
const contextAt = (nowMs: number) => ({ monotonicMs: nowMs, wallMs: nowMs, priorityMaxAgeMs: 60_000, priorityMaxRetries: 1 })

/** A number in the script lets that many milliseconds pass. */
function run(script: readonly (OperationEvent | number)[]): Operation | undefined {
  let operation: Operation | undefined
  let nowMs = 0
  for (const step of script) {
    if (typeof step === 'number') nowMs += step
    else operation = transition(cid, operation, step, contextAt(nowMs))
  }
  return operation
}

type Expected = Partial<Omit<Operation, 'state'>> & { readonly state: Operation['state']['name']; readonly status?: string }

const scripts: Readonly<Record<string, readonly [script: readonly (OperationEvent | number)[], expected: Expected | undefined]>> = {
  'a pin that succeeds is done': [[want(1), ...begin, succeeded], undefined],
  'a pin is reported as queued until its checks have passed': [[want(1), start], { state: 'preparing', status: 'pin_queued' }],
  'a fetch that makes progress continues with a newer version': [
    [want(1), ...begin, 9_000, progress, 9_000, want(2)],
    { state: 'pinning', pin: pinOf(2) }
  ],
  'a stalled fetch restarts with a newer version, and remembers its bytes': [
    [want(1), ...begin, progress, 10_000, want(2)],
    { state: 'queued', followsPin: true, maxBytes: 100, progress: null }
  ],
  'time during a garbage collection does not stall a fetch': [
    [want(1), ...begin, 60_000, { type: 'blocked', isBlocked: true }, want(2)],
    { state: 'pinning' }
  ],
  'another mode restarts a fetch, whose success then does not count': [
    [want(1, 'direct'), ...begin, want(2), succeeded],
    { state: 'queued', pin: pinOf(2) }
  ],
  'older versions change nothing': [[want(3), want(2), release(2)], { state: 'queued', pin: pinOf(3) }],
  'an unpin remembers that it interrupted a pin': [
    [want(1), ...begin, release(2), failed],
    { state: 'queued', followsPin: true, error: '' }
  ],
  'an unpin of a queued pin has interrupted nothing': [[want(1), release(2)], { state: 'queued', followsPin: false }],
  'a running unpin is not restarted by another release': [[release(1), ...begin, release(2)], { state: 'unpinning' }],
  'a retry keeps the status, the error and the time of the failure': [
    [want(1), ...begin, 7, failed, 5_000, retry, ...begin],
    { state: 'pinning', status: 'pin_error', error: 'not found', attempts: 1, timestamp: 7, nextAttempt: 5_007 }
  ],
  'a pin loses its priority after too many failures': [
    [want(1), ...begin, failed, retry, ...begin, failed, retry],
    { state: 'queued', isPriority: false }
  ],
  'recovery forgets the failures': [
    [want(1), ...begin, failed, recover],
    { state: 'queued', status: 'pin_queued', attempts: 0, isPriority: true }
  ],
  'two outages of Kubo are no failure': [
    [want(1), ...begin, interrupted, ...begin, interrupted],
    { state: 'queued', attempts: 0, error: '' }
  ],
  'the third outage in a row is a failure': [
    [want(1), ...begin, interrupted, ...begin, interrupted, ...begin, interrupted],
    { state: 'failed', attempts: 1, error: 'Kubo went away 3 times while it worked on this: connection refused' }
  ],
  'a preempted pin waits as a large one, without a failure': [
    [want(1), ...begin, preempted],
    { state: 'queued', isLarge: true, attempts: 0 }
  ],
  'a cancelled pin is neither retried nor evicted': [
    [want(1), ...begin, cancel, failed, retry, { type: 'evict' }],
    { state: 'cancelled', error: 'cancelled' }
  ],
  'a cancelled pin is done if Kubo completes it all the same': [[want(1), ...begin, cancel, succeeded], undefined],
  'a pin that is cancelled during its checks can be recovered': [[want(1), start, cancel, calling, failed, recover], { state: 'queued' }],
  'the aborted attempt of a cancelled pin is no failure of the recovered one': [
    [want(1), ...begin, cancel, recover, failed],
    { state: 'queued', attempts: 0, error: '' }
  ],
  'an unpin cannot be cancelled': [[release(1), cancel], { state: 'queued', status: 'unpin_queued' }],
  'an unpin knows that it follows an interrupted pin of an upload': [
    [{ type: 'schedule', pin: null, history: { followsPin: true } }],
    { state: 'queued', followsPin: true }
  ]
}

for (const [title, [script, expected]] of Object.entries(scripts))
  test(title, () => {
    const operation = run(script)
    const actual = operation && { ...operation, state: operation.state.name, status: statusOf(operation) }
    assert.deepEqual(actual, expected && { ...actual, ...expected })
  })

/** Feeds random events to one CID, as the scheduler would: one attempt at a time, which reports on even if it was superseded. */
function checkRandomEvents(random: Random): void {
  let operation: Operation | undefined
  /** What the running attempt was started for, and what the cluster wants. */
  let attempt = null as { readonly mode: PinMode | undefined } | null
  let wanted: Operation['pin'] = null
  let nowMs = 0
  for (let version = 1; version <= 200; version++) {
    nowMs += random.pick([0, 1, 11_000])
    const requests = [want(version, random.pick(['direct', 'recursive'] as const)), release(version), cancel, recover, retry] as const
    const reports = [calling, progress, succeeded, failed, interrupted, preempted] as const
    const event: OperationEvent = random.chance(0.3)
      ? random.pick<OperationEvent>(requests)
      : attempt
        ? random.pick<OperationEvent>(reports)
        : start
    const before = operation
    const copy = structuredClone(before)
    operation = transition(cid, before, event, contextAt(nowMs))

    assert.deepEqual(before, copy, 'the input is not changed')
    if (event.type === 'want' || event.type === 'release') wanted = event.type === 'want' ? event.pin : null
    if (before && !operation) {
      assert.equal(event.type, 'succeeded', 'only success ends an operation')
      assert.equal(attempt?.mode, wanted?.mode, 'and only that of an attempt which did what is wanted now')
    }
    if (event.type === 'start' && operation !== before) attempt = { mode: operation?.pin?.mode }
    if (['succeeded', 'failed', 'preempted'].includes(event.type)) attempt = null
    if (operation === undefined) continue
    assert.deepEqual(operation.pin, wanted, 'the newest version wins')
    if (isRunning(operation.state)) assert.ok(attempt, 'a running operation has an attempt, or it would never end')
    if (attempt && ownsAttempt(operation)) assert.equal(attempt.mode, wanted?.mode)
    if (operation.state.name === 'failed' || operation.state.name === 'cancelled') assert.notEqual(operation.error, '')
    if (before?.followsPin || (before?.state.name === 'pinning' && event.type === 'release')) assert.ok(operation.followsPin)
  }
}

test('in any order of events, an operation ends only when Kubo has done what is wanted last (seeds 1 to 300)', () => {
  for (let seed = 1; seed <= 300; seed++) assert.doesNotThrow(() => checkRandomEvents(new Random(seed)), `seed ${seed}`)
})
