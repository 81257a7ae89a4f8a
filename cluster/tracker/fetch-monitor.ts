/**
 * Watches the pins that Kubo is fetching. Moves stalled and long ones to their own lanes (`queue.ts`), and stops those that do not fit on
 * the disk. Size and providers are requested only for pins that take time.
 */

import { isFault } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { formatSize } from '../../src/text/size.ts'
import type { Cid } from '../../src/types.ts'
import { CopyError, notProvided } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'
import type { Attempt } from './executor.ts'
import { isRunning, type Operation } from './operation.ts'
import type { RunningFetch } from './overdue/oversized-blocks.ts'
import type { Lane, Queue } from './queue.ts'

export interface FetchMonitorParts {
  readonly kubo: Pick<Kubo, 'sizeOf' | 'providers' | 'missing' | 'isHoldingPins'>
  /** The free space of Kubo. `null` if it is unknown. */
  readonly space: () => KuboSpace | null
  /** Allocates a pin that needs `bytes` more than Kubo has free to another peer. @returns `false` if no other peer can take it */
  readonly onNoSpace: (cid: Cid, bytes: number) => Promise<boolean>
  /** Called four times a second while pins run. */
  readonly onTick: () => void
  /** Called at each tick for each pin that has made no progress for a second. */
  readonly onSilence: () => void
  /** Called if Kubo has become unable to pin, or able again. */
  readonly onKuboChange: () => void
  /** Called when the last of the running pins has ended. */
  readonly onDrained: () => void
  readonly clock: Clock
}

/** The space that a Kubo has left for pins. */
export interface KuboSpace {
  /** Bytes left up to `Datastore.StorageMax`. Kubo itself may exceed that limit. */
  readonly limitBytes: number
  /** Free bytes on its disk. `null` if Kubo does not report them. */
  readonly diskBytes: number | null
  /** With fewer bytes left than this, Kubo counts as full: pins are still being fetched, and a full disk can damage a repository. */
  readonly reserveBytes: number
}

/** The abort reason of a large pin that gives way to others. It continues later in the lane `long`, with the blocks that it has. */
export class Preempted extends Error {}

interface Tick {
  readonly nowMs: number
  /** Searching for a slot in the lane `stalled` takes as long as a whole tick, so it is not repeated once it has failed. */
  mayFindSlot: boolean
}

/** A running pin as one tick has found it. */
interface Observation {
  readonly operation: Operation
  readonly lane: Lane
  readonly idleMs: number
  readonly ageMs: number
}

const tickMs = 250
/** A pin without any block after this time moves to the lane `stalled`. Blocks from a nearby node arrive sooner. */
const firstBlockMs = 300
/** The same for a pin that has blocks already. Kubo reports progress only twice a second. */
const pauseMs = 2_000
/** By this time Kubo has reported a root that it has. */
const lateRootMs = 600
/** After this time a fetch moves to the lane `long`. */
const longMs = 10_000
/** A stalled pin keeps its slot for this time if others wait. If only retries wait, the time doubles with each attempt. */
const timeSliceMs = 10_000
/** Concurrent provider lookups. Each queries dozens of nodes. */
const lookupsMax = 2
const lookupTimeoutMs = 20_000
const silenceMs = 1_000
/** Probes in a row that must find the pin lock taken before other peers are told. A single one may only have met a slow disk. */
const blockedProbesMin = 2

export class FetchMonitor {
  readonly #parts: FetchMonitorParts
  readonly #queue: Queue
  readonly #attempts = new Set<Attempt>()
  /** Attempts whose pin was offered to other peers for lack of space. */
  readonly #offered = new WeakSet<Attempt>()
  #ticker: Disposable | null = null
  #lookups = 0
  /** How many probes in a row have found that a garbage collection blocks all pins. */
  #blockedProbes = 0
  #probedMs = Number.NEGATIVE_INFINITY

  constructor(parts: FetchMonitorParts, queue: Queue) {
    this.#parts = parts
    this.#queue = queue
  }

  /** See `Tracker.isKuboBlocked`. */
  get isKuboBlocked(): boolean {
    return this.#blockedProbes >= blockedProbesMin
  }

  /** Bytes that running pins still have to fetch, as far as their size is known. */
  get missingBytes(): number {
    return [...this.#attempts].reduce((bytes, attempt) => bytes + (missingBytesOf(attempt.operation()) ?? 0), 0)
  }

  /** Free bytes in Kubo beyond those that running pins will take. 0 if its space is unknown. */
  get spareBytes(): number {
    const space = this.#parts.space()
    if (!space) return 0
    return Math.min(space.limitBytes, (space.diskBytes ?? Number.POSITIVE_INFINITY) - space.reserveBytes) - this.missingBytes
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
    this.#ticker ??= this.#parts.clock.every(tickMs, () => this.#tick())
    return {
      [Symbol.dispose]: () => {
        this.#attempts.delete(attempt)
        if (this.#attempts.size === 0) this.#parts.onDrained()
        this.#stopTickerIfIdle()
      }
    }
  }

  /** Aborts all fetches. They continue later with the blocks that they have. @returns how many there were */
  preemptAll(): number {
    for (const attempt of this.#attempts) attempt.abort(new Preempted())
    return this.#attempts.size
  }

  /**
   * Checks before a pin starts that it fits on the disk. Otherwise each attempt would fill a full disk a little more. Blocks that are
   * already there need no space.
   *
   * @throws ClusterError `refused`
   */
  async requireSpace(attempt: Attempt, pin: KuboPin): Promise<void> {
    const { kubo, space } = this.#parts
    const { diskBytes = null, reserveBytes = 0 } = space() ?? {}
    if (diskBytes === null || diskBytes - reserveBytes >= (missingBytesOf(attempt.operation()) ?? 0)) return
    const missing = await kubo.missing(pin, { signal: attempt.signal }).catch(error => {
      // Kubo may be configured to allow only some commands.
      if (!isFault(error, 'kubo_error')) throw error
    })
    const { maxBytes, size } = attempt.operation()
    // Kubo may need long to walk the blocks that it has, and the pin must not be aborted for lack of space meanwhile.
    if (missing === null) return attempt.report({ type: 'learned', facts: { maxBytes: Math.max(maxBytes, size ?? 0) } })
    await this.#offerToOthers(attempt, diskBytes)
    attempt.signal.throwIfAborted()
  }

  /** A blocked Kubo is probed also after its pins have gone to other peers, because it gets no new ones until a probe succeeds. */
  #stopTickerIfIdle(): void {
    if (this.#attempts.size > 0 || this.isKuboBlocked) return
    this.#ticker?.[Symbol.dispose]()
    this.#ticker = null
    this.#blockedProbes = 0
  }

  #tick(): void {
    const queue = this.#queue
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#blockedProbes > 0 && nowMs > this.#probedMs) void this.#probeForCollection()
    const tick: Tick = { nowMs, mayFindSlot: true }
    for (const attempt of this.#attempts) this.#inspect(attempt, tick)
    if (queue.hasWaiting('stalled') && queue.isFull('stalled'))
      this.#abortLongestStalled(attempts => timeSliceMs * 2 ** Math.min(attempts, 4))
    this.#parts.onTick()
  }

  #inspect(attempt: Attempt, tick: Tick): void {
    const { nowMs } = tick
    const operation = attempt.operation()
    const { cid, state, progress, size, providersAfterMs } = operation
    if (!isRunning(state)) return
    // A pin that has read a node may be what the garbage collection waits for.
    const isBlocked = this.#blockedProbes > 0 && !progress?.nodes
    if (isBlocked || state.isBlocked) attempt.report({ type: 'blocked', isBlocked })
    const idleMs = isBlocked ? 0 : nowMs - state.progressMs
    const ageMs = nowMs - state.startedMs
    if (idleMs >= silenceMs) this.#parts.onSilence()
    if (idleMs >= pauseMs && nowMs - this.#probedMs >= pauseMs) void this.#probeForCollection()
    const lane = this.#queue.laneOf(cid)
    if (lane === undefined || lane === 'quick') return
    this.#changeLane(attempt, { operation, lane, idleMs, ageMs }, tick)
    if (idleMs >= providersAfterMs && this.#lookups < lookupsMax) void this.#findProviders(attempt, idleMs)
    // A small pin is complete before the rest is worth checking.
    if (ageMs < pauseMs) return
    this.#checkSpace(attempt)
    if (progress?.nodes && size === undefined) void this.#measure(attempt)
  }

  /** Moves a pin that has stalled, has resumed or has run for long to the lane for such pins. */
  #changeLane(attempt: Attempt, { operation, lane, idleMs, ageMs }: Observation, tick: Tick): void {
    const queue = this.#queue
    const { cid, progress, isLarge } = operation
    const isStalled = idleMs >= (progress?.nodes ? pauseMs : firstBlockMs)
    if (isStalled && lane !== 'stalled') {
      tick.mayFindSlot &&= !queue.isFull('stalled') || (queue.hasWaiting('main') && this.#abortLongestStalled(() => timeSliceMs))
      if (tick.mayFindSlot) queue.move(cid, 'stalled')
    } else if (!isStalled && lane === 'stalled') {
      // Progress in the first seconds of an attempt does not count: Kubo also reports the blocks that it has already.
      if (ageMs - idleMs >= pauseMs) queue.move(cid, queue.isFull('long') ? 'main' : 'long')
    } else if (lane === 'main' && ageMs >= longMs) {
      if (!queue.isFull('long')) queue.move(cid, 'long')
      else if (queue.hasWaiting('main') && !isLarge) attempt.abort(new Preempted())
    }
  }

  async #probeForCollection(): Promise<void> {
    this.#probedMs = Number.POSITIVE_INFINITY
    const isLocked = await this.#parts.kubo.isHoldingPins()
    const wasBlocked = this.isKuboBlocked
    this.#blockedProbes = isLocked ? this.#blockedProbes + 1 : 0
    this.#probedMs = this.#parts.clock.monotonicMs()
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
      if (attempt.waiter() !== null || nowMs - state.progressMs <= idleMs) continue
      longest = attempt
      idleMs = nowMs - state.progressMs
    }
    if (longest === undefined || idleMs < timeSliceMsOf(longest.operation().attempts)) return false
    longest.abort(notProvided(`no block arrived for ${Math.round(idleMs / 1_000)} s, and other pins wait`))
    return true
  }

  #checkSpace(attempt: Attempt): void {
    const space = this.#parts.space()
    if (!space) return
    const { limitBytes, diskBytes, reserveBytes } = space
    const missing = missingBytesOf(attempt.operation())
    const isDiskFull = diskBytes !== null && diskBytes - reserveBytes < (missing ?? 0)
    if (isDiskFull || limitBytes < (missing ?? 1)) void this.#offerToOthers(attempt, isDiskFull ? diskBytes : null)
  }

  /**
   * @param diskBytes free bytes if the pin does not fit on the disk. It then fails unless another peer takes it. `null` if only
   * `StorageMax` is reached: then Kubo continues to fetch
   */
  async #offerToOthers(attempt: Attempt, diskBytes: number | null): Promise<void> {
    if (this.#offered.has(attempt) || !attempt.isCurrent()) return
    this.#offered.add(attempt)
    const missing = missingBytesOf(attempt.operation())
    const isTaken = await this.#parts.onNoSpace(attempt.operation().cid, missing ?? 0).catch(() => false)
    if (isTaken || diskBytes === null) return
    const need = missing === undefined ? '' : `, and this pin needs ${formatSize(missing)} more`
    const reason = `the disk of its Kubo has ${formatSize(diskBytes)} left${need}: make room there, or add a peer`
    attempt.abort(new CopyError('disk_full', reason))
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

  async #measure({ operation, report, signal }: Attempt): Promise<void> {
    report({ type: 'learned', facts: { size: null } })
    // Only files and directories have a size.
    const size = await this.#parts.kubo.sizeOf(operation().cid, { signal }).catch(() => null)
    report({ type: 'learned', facts: { size } })
  }
}

/** The bytes that a pin still has to fetch. `undefined` if its size is unknown. */
export function missingBytesOf({ size, maxBytes }: Operation): number | undefined {
  return size == null ? undefined : Math.max(0, size - maxBytes)
}
