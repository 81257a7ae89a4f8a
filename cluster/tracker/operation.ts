/**
 * The state machine of one operation: the pin or unpin that Kubo still has to perform for a CID. It is pure: time comes in as a parameter,
 * and `scheduler.ts`, the only caller of {@link transition}, performs the effects.
 *
 *     queued -> preparing -> pinning | unpinning -> (done)
 *        ^          \____________|
 *        |______ failed | cancelled
 */
import type { Cid, FetchProgress } from '../../src/types.ts'
import type { CopyErrorCode } from '../kubo/copy-errors.ts'
import type { Wanted } from './tracker-api.ts'

export interface Operation extends Facts {
  readonly cid: Cid
  /** The newest version of the wanted pin. `null` to unpin. */
  readonly pin: Wanted | null
  /** See `Wanted.owner`. */
  readonly owner: string
  /** A new object each time the operation is queued, fails or is cancelled. */
  readonly state: State
  /** Why the last attempt failed. Empty if none has failed since the pin was last requested. */
  readonly error: string
  /** Only meaningful with an `error`. */
  readonly errorCode?: CopyErrorCode | undefined
  /** Consecutive failed attempts. */
  readonly attempts: number
  /** Consecutive attempts that ended because Kubo stopped answering. */
  readonly interruptions: number
  /** This operation replaced an interrupted pin, which Kubo may still complete. */
  readonly followsPin: boolean
  readonly isPriority: boolean
  /** It was preempted in the lane `main`, and continues in the lane `long`. */
  readonly isLarge: boolean
  readonly progress: FetchProgress | null
  /** When it was first scheduled, on the monotonic clock. */
  readonly sinceMs: number
  /** Unix milliseconds of the last change of status, of the last block (0 if none came), and of the next retry. */
  readonly timestamp: number
  readonly lastBlock: number
  readonly nextAttempt: number
}

/** What is learned about a CID while its operation exists. Facts never change the state. */
interface Facts {
  /** The CID had no operation in memory before, nor a deferred one, so it may be counted as an evicted failure. False once its record was read. */
  readonly mayBeEvicted: boolean
  /** What Kubo has lost of the pin. Empty if nothing is known to be missing. */
  readonly damage: string
  /** Size of the content in bytes. `null` if Kubo has not reported it, `undefined` until Kubo is asked. */
  readonly size: number | null | undefined
  /** The most bytes that any attempt has found or fetched. */
  readonly maxBytes: number
  /** Number of nodes that announce the content. `undefined` until they were looked up. */
  readonly providers: number | undefined
  /** Providers are looked up after this time without progress. */
  readonly providersAfterMs: number
}

/** Times are on the monotonic clock. */
export type State =
  | { readonly name: 'queued'; readonly awaitsLookup?: true }
  | Running
  | { readonly name: 'failed'; readonly retryAtMs: number }
  /** Never retried automatically. If it `wasRunning`, the aborted attempt may still succeed. */
  | { readonly name: 'cancelled'; readonly wasRunning: boolean }

export interface Running {
  /** `preparing`: the attempt runs its checks, and is still reported as queued. */
  readonly name: 'preparing' | 'pinning' | 'unpinning'
  readonly startedMs: number
  /** When the attempt began or last made progress. */
  readonly progressMs: number
  /** Kubo accepts no pins at the moment, because of a garbage collection. */
  readonly isBlocked: boolean
}

/** What the record of a CID says about earlier attempts, and since when an unpin has been deferred. */
export type History = Partial<Pick<Operation, 'error' | 'errorCode' | 'attempts' | 'sinceMs' | 'followsPin'>>

export type OperationEvent =
  | { readonly type: 'want'; readonly pin: Wanted }
  | { readonly type: 'release'; readonly version: number; readonly owner?: string | undefined }
  /** Replaces any operation, whatever its version. */
  | { readonly type: 'schedule'; readonly pin: Wanted | null; readonly history: History }
  | { readonly type: 'cancel'; readonly reason: string }
  /** `recover` is a user's request, and forgets the failures. `retry` is the end of the backoff. `evict` leaves a waiting operation to the reconciler. */
  | { readonly type: 'recover' | 'retry' | 'evict' | 'start' }
  | AttemptEvent

/** What an attempt reports. A CID has one attempt at a time, so one whose operation is not running was superseded. */
export type AttemptEvent =
  | { readonly type: 'learned'; readonly facts: Partial<Facts> }
  /** `calling`: the checks have passed. `preempted`: a large pin gives way to others. `deferred`: it waits for a provider lookup. */
  | { readonly type: 'calling' | 'preempted' | 'deferred' | 'succeeded' }
  | { readonly type: 'progress'; readonly progress: FetchProgress }
  | { readonly type: 'blocked'; readonly isBlocked: boolean }
  | {
      readonly type: 'failed'
      readonly reason: string
      readonly code: CopyErrorCode
      readonly isKuboGone: boolean
      readonly backoffMs: number
    }

export interface Context {
  readonly monotonicMs: number
  readonly wallMs: number
  /** Pins that are younger than this and have failed no more than `priorityMaxRetries` times start first. */
  readonly priorityMaxAgeMs: number
  readonly priorityMaxRetries: number
}

/** A fetch has stalled after this time without a new block. Shorter pauses are normal. */
export const stalledFetchMs = 10_000
/** If Kubo stops answering this many times in a row during one operation, it fails: it may be the cause. */
const interruptionsMax = 3

/** @returns the operation of `cid` after `event`: the same object if the event is ignored, `undefined` if none is left */
export function transition(cid: Cid, before: Operation | undefined, event: OperationEvent, context: Context): Operation | undefined {
  const after = next(cid, before, event, context)
  return before && after && statusOf(after) !== statusOf(before) ? { ...after, timestamp: context.wallMs } : after
}

function next(cid: Cid, operation: Operation | undefined, event: OperationEvent, context: Context): Operation | undefined {
  switch (event.type) {
    case 'want':
      if (operation?.pin && operation.pin.version >= event.pin.version) return operation
      // A fetch that makes progress continues: it could take hours, and a pin that is renewed hourly would never complete.
      if (operation?.pin?.mode === event.pin.mode && isProgressing(operation, context))
        return { ...operation, pin: slim(event.pin), error: '', attempts: 0 }
      return create(cid, event.pin, operation, {}, context)
    case 'release':
      if (operation && (operation.pin ? operation.pin.version > event.version : operation.state.name !== 'failed')) return operation
      return { ...create(cid, null, operation, {}, context), owner: event.owner ?? '' }
    case 'schedule':
      return create(cid, event.pin, operation, event.history, context)
    default:
      return operation && advance(operation, event, context)
  }
}

function advance(operation: Operation, event: OperationEvent, context: Context): Operation | undefined {
  const { state, pin } = operation
  const nowMs = context.monotonicMs
  switch (event.type) {
    case 'start':
      if (state.name !== 'queued') return operation
      return { ...operation, state: { name: 'preparing', startedMs: nowMs, progressMs: nowMs, isBlocked: false } }
    case 'cancel':
      if (pin === null || state.name === 'cancelled') return operation
      return { ...operation, state: { name: 'cancelled', wasRunning: isRunning(state) }, error: event.reason, errorCode: 'cancelled' }
    case 'recover':
      return operation.error === '' ? operation : recover({ ...operation, error: '', attempts: 0 }, context)
    case 'retry':
      return state.name === 'failed' ? enqueue(operation, context) : operation
    case 'evict':
      return state.name === 'failed' || isUntried(operation) ? undefined : operation
    case 'learned':
      return { ...operation, ...event.facts }
    case 'succeeded':
      return ownsAttempt(operation) ? undefined : operation
    default:
      return isRunning(state) ? advanceAttempt(operation, state, event, context) : operation
  }
}

function advanceAttempt(operation: Operation, state: Running, event: OperationEvent, context: Context): Operation {
  const { monotonicMs: progressMs, wallMs } = context
  switch (event.type) {
    case 'calling':
      return { ...operation, state: { ...state, name: operation.pin ? 'pinning' : 'unpinning', progressMs } }
    case 'progress': {
      const maxBytes = Math.max(operation.maxBytes, event.progress.bytes ?? 0)
      return { ...operation, state: { ...state, progressMs }, progress: event.progress, lastBlock: wallMs, maxBytes }
    }
    case 'blocked':
      // Time in which Kubo accepts no pins says nothing about the content.
      return { ...operation, state: { ...state, isBlocked: event.isBlocked, ...(event.isBlocked && { progressMs }) } }
    case 'preempted':
      return enqueue({ ...operation, isLarge: true }, context)
    case 'deferred':
      return { ...enqueue(operation, context), state: { name: 'queued', awaitsLookup: true }, followsPin: true }
    case 'failed':
      return fail(operation, event, context)
    default:
      return operation
  }
}

function create(cid: Cid, pin: Wanted | null, replaced: Operation | undefined, history: History, context: Context): Operation {
  const { error = '', errorCode, attempts = 0, sinceMs = context.monotonicMs, followsPin = false } = history
  const operation: Operation = {
    cid,
    pin: pin && slim(pin),
    owner: pin?.owner ?? replaced?.owner ?? '',
    state: { name: 'cancelled', wasRunning: false },
    error,
    errorCode,
    attempts,
    interruptions: 0,
    followsPin:
      followsPin || (replaced !== undefined && (replaced.followsPin || replaced.state.name === 'pinning' || replaced.interruptions > 0)),
    isPriority: false,
    isLarge: false,
    progress: null,
    sinceMs,
    timestamp: context.wallMs,
    lastBlock: 0,
    nextAttempt: context.wallMs,
    mayBeEvicted: replaced === undefined && history.sinceMs === undefined,
    damage: '',
    size: replaced?.size,
    maxBytes: replaced?.maxBytes ?? 0,
    providers: undefined,
    providersAfterMs: stalledFetchMs / 2
  }
  return errorCode === 'cancelled' ? operation : enqueue(operation, context)
}

function enqueue(operation: Operation, { wallMs, priorityMaxAgeMs, priorityMaxRetries }: Context): Operation {
  const { pin, attempts } = operation
  const isPriority = pin !== null && wallMs - pin.timestamp < priorityMaxAgeMs && attempts <= priorityMaxRetries
  return { ...operation, state: { name: 'queued' }, progress: null, isPriority }
}

function recover(operation: Operation, context: Context): Operation {
  const { cid, pin, state } = operation
  if (state.name === 'failed' || state.name === 'cancelled') return enqueue(operation, context)
  // A stalled fetch is worth restarting, because Bitswap can stall although a connected node has every block.
  return state.name === 'pinning' && !isProgressing(operation, context) ? create(cid, pin, operation, {}, context) : operation
}

function fail(
  operation: Operation,
  { reason, code, isKuboGone, backoffMs }: AttemptEvent & { type: 'failed' },
  context: Context
): Operation {
  const interruptions = operation.interruptions + 1
  // Most likely this operation is not why Kubo is gone. It waits for Kubo like all others, and the attempt does not count.
  if (isKuboGone && interruptions < interruptionsMax) return enqueue({ ...operation, interruptions }, context)
  return {
    ...operation,
    state: { name: 'failed', retryAtMs: context.monotonicMs + backoffMs },
    error: isKuboGone ? `Kubo went away ${interruptionsMax} times while it worked on this: ${reason}` : reason,
    errorCode: code,
    attempts: operation.attempts + 1,
    interruptions: 0,
    nextAttempt: context.wallMs + Math.round(backoffMs)
  }
}

/** The status that others see. After a failure it stays an error while a retry waits or runs, until one succeeds. */
export function statusOf({ state, error, pin }: Operation) {
  if (error !== '' || state.name === 'failed' || state.name === 'cancelled') return pin ? 'pin_error' : 'unpin_error'
  if (state.name === 'pinning' || state.name === 'unpinning') return state.name
  return pin ? 'pin_queued' : 'unpin_queued'
}

/** Whether the operation waits, and knows nothing that the reconciler could not find again. */
export function isUntried({ state, attempts, interruptions, followsPin, damage }: Operation): boolean {
  return state.name === 'queued' && attempts + interruptions === 0 && !followsPin && damage === ''
}

export function isRunning(state: State): state is Running {
  return state.name === 'preparing' || state.name === 'pinning' || state.name === 'unpinning'
}

/** Whether the attempt that runs for the CID was started for this operation, so that its success completes it. */
export function ownsAttempt({ state }: Operation): boolean {
  return isRunning(state) || (state.name === 'cancelled' && state.wasRunning)
}

export function isProgressing({ state }: Operation, { monotonicMs }: Pick<Context, 'monotonicMs'>): boolean {
  return state.name === 'pinning' && monotonicMs - state.progressMs < stalledFetchMs
}

/** The bytes that a pin has to fetch at most. `undefined` if its size is unknown. */
export function missingBytesOf({ size, maxBytes }: Operation): number | undefined {
  return size == null ? undefined : Math.max(0, size - maxBytes)
}

/** Copies only the fields that an operation needs. The agreed pin has more, which would stay in memory. */
function slim({ cid, mode, name, origins, timestamp, version, pinUpdate }: Wanted): Wanted {
  return { cid, mode, name, origins, timestamp, version, ...(pinUpdate && { pinUpdate }) }
}
