/** Watches the pins that Kubo is fetching. Moves stalled and long ones to their own lanes (`queue/queue.ts`), and notices garbage collections. */

import type { Clock } from '../../src/runtime/clock.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { notProvided } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { Attempt } from './executor.ts'
import { isRunning, type Operation, type Running, stalledFetchMs } from './operation.ts'
import type { RunningFetch } from './overdue/oversized-blocks.ts'
import type { PartialCopies } from './partial-copies.ts'
import type { LaneName, Queue } from './queue/queue.ts'

export interface FetchMonitorParts {
  readonly kubo: Pick<Kubo, 'providers' | 'isCollecting'>
  readonly partial: Pick<PartialCopies, 'isWorthWaiting' | 'forget'>
  /** Called four times a second while pins run. */
  readonly onTick: () => void
  /** Called after each tick that has inspected the pins, which is once a second while only dead ones are retried. */
  readonly onInspected: () => void
  /** Called at each tick for each pin that has made no progress for a second. */
  readonly onSilence: () => void
  /**
   * Called at each tick for each first attempt that has stalled, with the time of its last progress. Retries are left out, because those of
   * dead content never end, and would cause write probes for ever.
   */
  readonly onStall: (sinceMs: number) => void
  /** Called if Kubo has become unable to pin, or able again. */
  readonly onKuboChange: () => void
  /** Called when the last of the running pins has ended. */
  readonly onDrained: () => void
  readonly clock: Clock
}

/** The abort reason of a pin that gives way to others. It continues later in `lane`, with the blocks that it has. */
export class Preempted extends Error {
  readonly lane: 'long' | 'lookup'

  constructor(lane: Preempted['lane'] = 'long') {
    super()
    this.lane = lane
  }
}

interface Tick {
  readonly nowMs: number
  /** Searching for a slot in the lane `stalled` takes as long as a whole tick, so it is not repeated once it has failed. */
  mayFindSlot: boolean
}

/** A running pin as one tick has found it. */
interface Observation {
  readonly operation: Operation
  readonly lane: LaneName
  readonly idleMs: number
  readonly ageMs: number
}

const tickMs = 250
/** Hundreds of dead pins may be retried for ever. Inspecting them at each tick would be a quarter of the work of an idle peer. */
const dormantTicks = 4
/** A pin without any block after this time moves to the lane `stalled`. Blocks from a nearby node arrive sooner. */
const firstBlockMs = 300
/** The same for a pin that has blocks already. Kubo reports progress only twice a second. */
const pauseMs = 2_000
/** By this time Kubo has reported a root that it has. */
const lateRootMs = 600
/** After this time a fetch moves to the lane `long`. */
const longMs = 10_000
/** A pin still counts as awaited for this time, because there are gaps between the long polls of a client. */
const pollGapMs = 5_000
/** A stalled pin keeps its slot for this time if others wait. If only retries wait, the time doubles with each attempt. */
const timeSliceMs = 10_000
/** Concurrent provider lookups. Each queries dozens of nodes. */
const lookupsMax = 2
const lookupTimeoutMs = 20_000
const silenceMs = 1_000
/** Probes in a row that must find the pin lock taken before other peers are told. A single one may only have met a busy Kubo. */
const blockedProbesMin = 2

export class FetchMonitor {
  readonly #parts: FetchMonitorParts
  readonly #queue: Queue
  readonly #attempts = new Set<Attempt>()
  /** When each was last seen with a waiter. */
  readonly #awaitedMs = new WeakMap<Attempt, number>()
  #ticker: Disposable | null = null
  #ticksToSkip = 0
  #lookups = 0
  /** How many probes in a row have found that a garbage collection blocks all pins. */
  #blockedProbes = 0
  #blockedSinceMs = 0
  #probedMs = Number.NEGATIVE_INFINITY

  constructor(parts: FetchMonitorParts, queue: Queue) {
    this.#parts = parts
    this.#queue = queue
  }

  /** See `KuboTracker.isKuboBlocked`. */
  get isKuboBlocked(): boolean {
    return this.#blockedProbes >= blockedProbesMin
  }

  /** The attempts for which Kubo is at work. */
  get fetches(): readonly RunningFetch[] {
    const nowMs = this.#parts.clock.monotonicMs()
    return [...this.#attempts].flatMap(({ operation, signal, abort }) => {
      const { cid, pin, state, progress, damage } = operation()
      if (state.name !== 'pinning') return []
      // A repair may wait for a block below the root before it reports any progress.
      const nodes = pin?.mode === 'recursive' ? (progress?.nodes ?? 0) + (damage === '' ? 0 : 1) : 0
      return { root: cid, nodes, idleMs: nowMs - state.progressMs, signal, abort }
    })
  }

  /** Whether a pin has not got its first block in the time that a member needs for it. Retries say nothing about the pins that wait. */
  get isRootLate(): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    return this.#attempts.values().some(attempt => {
      const { state, progress, attempts } = attempt.operation()
      return state.name === 'pinning' && attempts === 0 && !progress?.nodes && nowMs - state.progressMs >= lateRootMs
    })
  }

  /** Watches an attempt until the result is disposed. */
  watch(attempt: Attempt): Disposable {
    this.#attempts.add(attempt)
    if (!isDormant(attempt)) this.#ticksToSkip = 0
    this.#ticker ??= this.#parts.clock.every(tickMs, () => this.#tick())
    return {
      [Symbol.dispose]: () => {
        this.#attempts.delete(attempt)
        if (this.#attempts.size === 0) this.#parts.onDrained()
        this.#stopTickerIfIdle()
      }
    }
  }

  /** Probes Kubo's lock for a call that is no pin, and has stalled. */
  checkForCollection(): void {
    const { clock } = this.#parts
    if (clock.monotonicMs() - this.#probedMs < pauseMs) return
    this.#ticker ??= clock.every(tickMs, () => this.#tick())
    void this.#probeForCollection()
  }

  /** Aborts all fetches. They continue later with the blocks that they have. @returns how many there were */
  preemptAll(): number {
    for (const attempt of this.#attempts) attempt.abort(new Preempted())
    return this.#attempts.size
  }

  /** Aborts the fetches that may have Kubo's pin lock. One that waits for its root has not taken it yet. */
  preemptLockHolders(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const attempt of this.#attempts) {
      const { state, progress, damage } = attempt.operation()
      if (isRunning(state) && damage === '' && (progress?.nodes || nowMs - state.startedMs < pauseMs)) attempt.abort(new Preempted())
    }
  }

  /** A blocked Kubo is probed also after its pins have gone to other peers, because it gets no new ones until a probe succeeds. */
  #stopTickerIfIdle(): void {
    if (this.#attempts.size > 0 || this.#blockedProbes > 0) return
    this.#ticker?.[Symbol.dispose]()
    this.#ticker = null
  }

  #tick(): void {
    const inspects = this.#ticksToSkip-- <= 0
    if (inspects) this.#inspectAll()
    this.#parts.onTick()
    if (inspects) this.#parts.onInspected()
  }

  #inspectAll(): void {
    const queue = this.#queue
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#blockedProbes > 0 && nowMs > this.#probedMs) void this.#probeForCollection()
    const tick: Tick = { nowMs, mayFindSlot: true }
    for (const attempt of this.#attempts) this.#inspect(attempt, tick)
    if (queue.hasWaiting('stalled') && queue.isFull('stalled'))
      this.#abortLongestStalled(attempts => timeSliceMs * 2 ** Math.min(attempts, 4))
    this.#ticksToSkip = this.#blockedProbes === 0 && this.#attempts.values().every(isDormant) ? dormantTicks - 1 : 0
  }

  #inspect(attempt: Attempt, tick: Tick): void {
    const { nowMs } = tick
    const operation = attempt.operation()
    const { cid, state, progress, providersAfterMs } = operation
    if (!isRunning(state)) return
    if (attempt.waiter() !== null) this.#awaitedMs.set(attempt, nowMs)
    // A pin that has read a node may be what the garbage collection waits for.
    const isBlocked = this.#blockedProbes > 0 && !progress?.nodes
    if (isBlocked || state.isBlocked) attempt.report({ type: 'blocked', isBlocked })
    const idleMs = isBlocked ? 0 : nowMs - state.progressMs
    const ageMs = nowMs - state.startedMs
    if (idleMs >= silenceMs) this.#parts.onSilence()
    if (idleMs >= pauseMs && operation.attempts === 0) this.#parts.onStall(state.progressMs)
    if (idleMs >= pauseMs && nowMs - this.#probedMs >= pauseMs) void this.#probeForCollection()
    this.#yieldIfBlocking(attempt, state, idleMs)
    const lane = this.#queue.laneOf(cid)
    if (lane === undefined) return
    if (lane !== 'lookup') this.#changeLane(attempt, { operation, lane, idleMs, ageMs }, tick)
    if (idleMs >= providersAfterMs && this.#lookups < lookupsMax) void this.#findProviders(attempt, idleMs)
  }

  /** A collection that Kubo has started itself waits for a stalled fetch, and all other pins wait for that collection. */
  #yieldIfBlocking(attempt: Attempt, { startedMs }: Running, idleMs: number): void {
    const { cid, damage } = attempt.operation()
    // A repair takes no lock, and a later attempt waits behind the collection.
    if (!this.isKuboBlocked || idleMs < stalledFetchMs || damage !== '' || startedMs > this.#blockedSinceMs) return
    this.#parts.partial.forget(cid)
    attempt.abort(new Preempted())
  }

  /** Moves a pin that has stalled, has resumed, is awaited or has run for long to the lane for such pins. */
  #changeLane(attempt: Attempt, { operation, lane, idleMs, ageMs }: Observation, tick: Tick): void {
    const queue = this.#queue
    const { cid, progress, isLarge } = operation
    const isAwaited = tick.nowMs - (this.#awaitedMs.get(attempt) ?? Number.NEGATIVE_INFINITY) < pollGapMs
    if (idleMs >= (progress?.nodes ? pauseMs : firstBlockMs)) {
      if (lane !== 'stalled' && this.#findStalledSlot(tick)) queue.move(cid, 'stalled')
    } else if (lane === 'stalled') {
      // Progress in the first seconds of an attempt does not count: Kubo also reports the blocks that it has already.
      if (ageMs - idleMs >= pauseMs) queue.move(cid, queue.hasRoom(cid, 'long') ? 'long' : 'main')
    } else if (isAwaited) {
      if (queue.hasRoom(cid, 'awaited')) queue.move(cid, 'awaited')
    } else if (lane !== 'long' && ageMs >= longMs) {
      if (queue.hasRoom(cid, 'long')) queue.move(cid, 'long')
      else if (lane === 'awaited' || (queue.hasWaiting('main') && !isLarge)) attempt.abort(new Preempted())
    }
  }

  #findStalledSlot(tick: Tick): boolean {
    const queue = this.#queue
    const areOthersWaiting = queue.hasWaiting('main') || queue.hasWaiting('awaited')
    tick.mayFindSlot &&= !queue.isFull('stalled') || (areOthersWaiting && this.#abortLongestStalled(() => timeSliceMs))
    return tick.mayFindSlot
  }

  async #probeForCollection(): Promise<void> {
    this.#probedMs = Number.POSITIVE_INFINITY
    const isLocked = await this.#parts.kubo.isCollecting()
    const wasBlocked = this.isKuboBlocked
    this.#blockedProbes = isLocked ? this.#blockedProbes + 1 : 0
    this.#probedMs = this.#parts.clock.monotonicMs()
    if (this.#blockedProbes === 1) this.#blockedSinceMs = this.#probedMs
    if (this.isKuboBlocked !== wasBlocked) this.#parts.onKuboChange()
    this.#stopTickerIfIdle()
  }

  /** Aborts the pin that has been stalled longest, if it has used up its time slice. @returns whether there was one */
  #abortLongestStalled(timeSliceMsOf: (attempts: number) => number): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    let longest: Attempt | undefined
    let idleMs = 0
    for (const attempt of this.#attempts) {
      const { cid, state } = attempt.operation()
      if (!isRunning(state) || this.#queue.laneOf(cid) !== 'stalled' || attempt.signal.aborted) continue
      // A waiting client would see the pin fail.
      if (attempt.waiter() !== null || nowMs - state.progressMs <= idleMs || this.#parts.partial.isWorthWaiting(cid)) continue
      longest = attempt
      idleMs = nowMs - state.progressMs
    }
    if (longest === undefined || idleMs < timeSliceMsOf(longest.operation().attempts)) return false
    longest.abort(notProvided(`no block arrived for ${Math.round(idleMs / 1_000)} s, and other pins wait`))
    return true
  }

  async #findProviders({ operation, report, signal }: Attempt, idleMs: number): Promise<void> {
    const { cid, providersAfterMs } = operation()
    report({ type: 'learned', facts: { providersAfterMs: Math.max(2 * providersAfterMs, idleMs) } })
    this.#lookups++
    // This fails in an older Kubo, and in one without a routing system, which finds content only on connected nodes.
    const providers = await this.#parts.kubo.providers(cid, { signal: deadline(lookupTimeoutMs, signal) }).catch(() => undefined)
    this.#lookups--
    if (providers !== undefined) report({ type: 'learned', facts: { providers } })
  }
}

/** Whether an attempt is a retry that has got no block, and that nobody waits for. */
function isDormant({ operation, waiter, signal }: Attempt): boolean {
  const { errorCode, progress } = operation()
  return errorCode === 'not_provided' && !progress?.nodes && waiter() === null && !signal.aborted
}
