/**
 * Watches the pins that Kubo is fetching. Those without progress, and those that take long, make room for others. Some things are asked
 * only for pins that take time: the size, and which nodes say that they have the content.
 */

import { ClusterError, isFault } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'
import type { Operation, Operations } from './operations.ts'
import type { Queue } from './queue.ts'

export interface FetchesParts {
  readonly kubo: Pick<Kubo, 'sizeOf' | 'providers' | 'missing' | 'isHoldingPins'>
  readonly queue: Pick<Queue, 'laneOf' | 'isFull' | 'isAwaited' | 'move'>
  readonly operations: Pick<Operations, 'notify' | 'awaited'>
  /** The room that Kubo has left. `null` if it is unknown. */
  readonly room: () => KuboRoom | null
  /**
   * Called if Kubo has no room for a pin that needs `bytes` more. Gives the pin to another peer.
   *
   * @returns `false` if no other peer can take it
   */
  readonly onNoRoom: (cid: Cid, bytes: number) => Promise<boolean>
  readonly clock: Clock
}

const tickMs = 250
/** A pin without any block after this time moves to the lane `still`. Blocks on a nearby node arrive sooner. */
const firstBlockMs = 300
/** The same for a pin that has blocks already. Kubo reports progress only twice a second. */
const pauseMs = 2_000
/** After this time a fetch moves to the lane `long`. */
const longMs = 10_000
/**
 * A pin without progress keeps its place for this time if others wait. If only pins wait that have had a place before, the time doubles
 * with each attempt.
 */
const turnMs = 10_000
/** After this time without progress the providers of a pin are looked up, and then less and less often. */
export const providersMs = 5_000
/** Parallel lookups. Each asks dozens of nodes. */
const lookupsMax = 2
const lookupMs = 20_000

/** The bytes that a pin still has to fetch. `undefined` if its size is unknown. */
function missingOf({ size, mostBytes }: Operation): number | undefined {
  return size == null ? undefined : Math.max(0, size - mostBytes)
}

function mebibytes(bytes: number): string {
  return `${Math.floor(bytes / 2 ** 20)} MiB`
}

/** The room that a Kubo has left for pins. */
export interface KuboRoom {
  /** Bytes left up to `Datastore.StorageMax`. Kubo itself may exceed that limit. */
  readonly limitBytes: number
  /** Free bytes on its disk. `null` if Kubo does not say. */
  readonly diskBytes: number | null
  /** With fewer bytes left than this, Kubo counts as full: pins are still being fetched, and a full disk can damage a repository. */
  readonly reserveBytes: number
}

/** The reason to abort a large pin that makes room for others. It goes on later in the lane `long`. */
export class TurnOver extends Error {}

export class Fetches {
  readonly #parts: FetchesParts
  readonly #running = new Set<Operation>()
  #ticking: Disposable | null = null
  #lookups = 0
  /** Whether Kubo made no pins at all when it was last asked, because of a garbage collection. */
  #isHeldUp = false
  #askedMs = Number.NEGATIVE_INFINITY

  constructor(parts: FetchesParts) {
    this.#parts = parts
  }

  /** Watches an operation until the result is disposed. */
  watch(operation: Operation): Disposable {
    this.#running.add(operation)
    this.#ticking ??= this.#parts.clock.every(tickMs, () => this.#tick())
    return {
      [Symbol.dispose]: () => {
        this.#running.delete(operation)
        if (this.#running.size > 0) return
        this.#ticking?.[Symbol.dispose]()
        this.#ticking = null
        this.#isHeldUp = false
      }
    }
  }

  /**
   * Checks before a pin starts that the disk has room for it. Otherwise each attempt would fill a full disk a little more. Blocks that are
   * already there need no room.
   *
   * @throws ClusterError `refused`
   */
  async admit(operation: Operation, pin: KuboPin, { signal }: Abortable): Promise<void> {
    const { room } = this.#parts
    const { diskBytes, reserveBytes } = room() ?? { diskBytes: null, reserveBytes: 0 }
    const missing = missingOf(operation)
    if (diskBytes === null || diskBytes - reserveBytes >= (missing ?? 0)) return
    if (await this.#isComplete(pin, { signal })) {
      // Kubo may need long to walk the blocks, and the pin must not be aborted for lack of room meanwhile.
      operation.mostBytes = Math.max(operation.mostBytes, operation.size ?? 0)
      return
    }
    await this.#giveAway(operation, { missing, diskBytes })
    signal?.throwIfAborted()
  }

  async #isComplete(pin: KuboPin, options: Abortable): Promise<boolean> {
    try {
      return (await this.#parts.kubo.missing(pin, options)) === null
    } catch (error) {
      // Kubo may be configured to allow only some commands.
      if (isFault(error, 'kubo_error')) return false
      throw error
    }
  }

  /** Bytes that running pins still have to fetch, as far as their size is known. */
  get missingBytes(): number {
    let bytes = 0
    for (const operation of this.#running) bytes += missingOf(operation) ?? 0
    return bytes
  }

  #tick(): void {
    const { clock, queue } = this.#parts
    const nowMs = clock.monotonicMs()
    // To look for a place takes as long as this loop, so nobody looks again after it was in vain.
    let hasPlace = true
    for (const operation of this.#running) {
      // Time in which Kubo makes no pins says nothing about the content. But a pin that has read a node may be what the collection waits for.
      operation.isHeldUp = this.#isHeldUp && !operation.progress?.nodes
      if (operation.isHeldUp) operation.movedMs = nowMs
      const { cid, movedMs, startedMs, progress } = operation
      const lane = queue.laneOf(cid)
      const stoodMs = nowMs - movedMs
      if ((this.#isHeldUp || stoodMs >= pauseMs) && nowMs - this.#askedMs >= pauseMs) void this.#askForHoldUp()
      if (lane === undefined || lane === 'quick') continue
      const isStill = stoodMs >= (progress?.nodes ? pauseMs : firstBlockMs)
      if (isStill && lane !== 'still') {
        if (hasPlace) hasPlace = this.#rest(operation)
      } else if (!isStill && lane === 'still') {
        // Progress in the first seconds of an attempt does not count: Kubo also reports the blocks that it has already.
        if (movedMs - startedMs >= pauseMs) queue.move(cid, queue.isFull('long') ? 'first' : 'long')
      } else if (lane === 'first' && nowMs - startedMs >= longMs) this.#makeLong(operation)
      if (stoodMs >= operation.lookupMs) void this.#lookUp(operation)
      // A small pin is complete before this is worth checking.
      if (nowMs - startedMs >= pauseMs) this.#checkRoom(operation)
      if (progress?.nodes && operation.size === undefined && nowMs - startedMs >= pauseMs) void this.#measure(operation)
    }
    if (queue.isAwaited('still') && queue.isFull('still'))
      this.#endOldest({ turnOf: ({ attempts }) => turnMs * 2 ** Math.min(attempts, 4) })
  }

  async #askForHoldUp(): Promise<void> {
    this.#askedMs = Number.POSITIVE_INFINITY
    this.#isHeldUp = await this.#parts.kubo.isHoldingPins()
    this.#askedMs = this.#parts.clock.monotonicMs()
  }

  /** @returns whether there was a place for it among the pins that stand still */
  #rest({ cid }: Operation): boolean {
    const { queue } = this.#parts
    if (queue.isFull('still') && !(queue.isAwaited('first') && this.#endOldest({ turnOf: () => turnMs }))) return false
    queue.move(cid, 'still')
    return true
  }

  #makeLong(operation: Operation): void {
    const { queue } = this.#parts
    if (!queue.isFull('long')) queue.move(operation.cid, 'long')
    else if (queue.isAwaited('first') && !operation.isLarge) {
      // The blocks that it has fetched stay in Kubo.
      operation.isLarge = true
      operation.abort?.abort(new TurnOver())
    }
  }

  /** Aborts the pin that has made no progress for the longest time, if it has used its turn. @returns whether there was one */
  #endOldest({ turnOf }: { readonly turnOf: (operation: Operation) => number }): boolean {
    const { clock, queue, operations } = this.#parts
    let oldest: Operation | undefined
    for (const operation of this.#running) {
      if (queue.laneOf(operation.cid) !== 'still' || operation.abort?.signal.aborted) continue
      // A client that waits would be told that the pin has failed.
      if (operations.awaited(operation.cid) !== null) continue
      if (oldest === undefined || operation.movedMs < oldest.movedMs) oldest = operation
    }
    const stoodMs = oldest === undefined ? 0 : clock.monotonicMs() - oldest.movedMs
    if (oldest === undefined || stoodMs < turnOf(oldest)) return false
    const seconds = Math.round(stoodMs / 1_000)
    const reason = `no block arrived for ${seconds} s, and other pins wait: no reachable node seems to have the content`
    oldest.abort?.abort(new ClusterError({ code: 'timeout' }, reason))
    return true
  }

  #checkRoom(operation: Operation): void {
    const room = this.#parts.room()
    if (room === null) return
    const { limitBytes, diskBytes, reserveBytes } = room
    const missing = missingOf(operation)
    const isDiskFull = diskBytes !== null && diskBytes - reserveBytes < (missing ?? 0)
    if (isDiskFull || limitBytes < (missing ?? 1)) void this.#giveAway(operation, { missing, diskBytes: isDiskFull ? diskBytes : null })
  }

  /**
   * @param options.diskBytes free bytes if the disk cannot take the pin. The pin then fails if no other peer takes it. `null` if only the
   * limit is reached: then Kubo goes on fetching
   */
  async #giveAway(operation: Operation, { missing, diskBytes }: { missing: number | undefined; diskBytes: number | null }): Promise<void> {
    if (operation.isOffered) return
    operation.isOffered = true
    const isTaken = await this.#parts.onNoRoom(operation.cid, missing ?? 0).catch(() => false)
    if (isTaken || diskBytes === null) return
    const need = missing === undefined ? '' : `, and this pin needs ${mebibytes(missing)} more`
    const reason = `the disk of its Kubo has ${mebibytes(diskBytes)} left${need}: make room there, or add a peer`
    operation.abort?.abort(new ClusterError({ code: 'refused' }, reason))
  }

  async #lookUp(operation: Operation): Promise<void> {
    if (this.#lookups >= lookupsMax) return
    this.#lookups++
    operation.lookupMs = Math.max(2 * operation.lookupMs, this.#parts.clock.monotonicMs() - operation.movedMs)
    try {
      const signal = AbortSignal.any([AbortSignal.timeout(lookupMs), ...(operation.abort ? [operation.abort.signal] : [])])
      operation.providers = await this.#parts.kubo.providers(operation.cid, { signal })
      this.#parts.operations.notify(operation.cid)
    } catch {
      // A Kubo without a routing system finds content only on connected nodes.
    } finally {
      this.#lookups--
    }
  }

  async #measure(operation: Operation): Promise<void> {
    operation.size = null
    try {
      operation.size = await this.#parts.kubo.sizeOf(operation.cid, { signal: operation.abort?.signal })
      this.#parts.operations.notify(operation.cid)
    } catch {
      // Only files and folders have a size.
    }
  }
}
