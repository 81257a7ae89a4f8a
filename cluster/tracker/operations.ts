/**
 * The operations for this peer's Kubo that wait, run or have failed, by CID. Their number in memory is limited. Also counts them, and tells
 * listeners about changes.
 */
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, FetchProgress } from '../../src/types.ts'
import { Watchers } from '../state/watchers.ts'
import type { Awaited } from './pin-batches.ts'
import type { LocalStatus, Wanted } from './tracker-api.ts'

export interface Operation {
  readonly cid: Cid
  /** The newest version of the wanted pin, which may arrive while the operation runs. `null` to unpin. */
  pin: Wanted | null
  /** No operation for this CID was in memory before. So its last failure may have been set aside, until the row was read. */
  mayBeSetAside: boolean
  /** A pin was interrupted before this operation, and Kubo may still complete it. */
  readonly followsPin: boolean
  /** Whether Kubo's pin was made for the cluster, as far as is known since the row was written. */
  isOurs: boolean
  /** Aborts the attempt. `null` if none runs. */
  abort: AbortController | null
  /** The present step. {@link standing} is the status that others see. */
  status: LocalStatus['status']
  /**
   * Why the last attempt failed. Empty if none has since somebody last asked for the pin. Change it only by `become`, because the counts
   * depend on it.
   */
  error: string
  /** What Kubo has lost of the pin. Empty if nothing is known to be missing. */
  damage: string
  attempts: number
  /** How many attempts in a row ended because Kubo stopped answering. */
  interruptions: number
  timestamp: number
  /** When it was first tried, on the monotonic clock. */
  readonly sinceMs: number
  /** When the attempt began or last made progress, on the monotonic clock. */
  movedMs: number
  isPriority: boolean
  progress: FetchProgress | null
  /** Kubo makes no pins at the moment, because of a garbage collection. */
  isHeldUp: boolean
  /** When the last block arrived, in Unix milliseconds. 0 if none did. */
  lastBlock: number
  /** When the present attempt began, on the monotonic clock. */
  startedMs: number
  /** It has used its time in the lane `first`, and goes on in the lane `long`. */
  isLarge: boolean
  /** The most bytes that any attempt has found or fetched. */
  mostBytes: number
  /** It was offered to other peers, because Kubo has no room for it. */
  isOffered: boolean
  /** Size of the content in bytes. `null` if it cannot be known, `undefined` until Kubo was asked. */
  size: number | null | undefined
  /** Number of nodes that say they have the content. `undefined` until they were looked up. */
  providers: number | undefined
  /** Providers are looked up after this time without progress. */
  lookupMs: number
  /** Somebody has cancelled it, so it is not tried again by itself. */
  isCancelled: boolean
  /** When a failed operation is tried again, on the monotonic clock. */
  retryAtMs: number
  /** The same in Unix milliseconds, for people. */
  nextAttempt: number
}

const fetchedMax = 1_000
const droppedMax = 1_000
const fewMax = 2

export class Operations {
  readonly #byCid = new Map<Cid, Operation>()
  readonly #watchers = new Watchers<Cid>()
  /** Called with each CID whose status or progress has changed. They must not throw. */
  readonly listeners = new Set<(cid: Cid) => void>()
  /** Listeners that do not need the progress. */
  readonly #blind = new Watchers<Cid>()
  /** The progress of recently completed pins, so that listeners get the final numbers. */
  readonly #fetched = new Recent<Cid, FetchProgress>(fetchedMax)
  /** Pins that Kubo has recently removed, until somebody asks for them again. */
  readonly #dropped = new Recent<Cid, true>(droppedMax)
  #tally = { queued: 0, pinning: 0, failed: 0, unpinning: 0 }

  get size(): number {
    return this.#byCid.size
  }

  /** Whether there are too few operations to write their rows together. */
  get areFew(): boolean {
    return this.size <= fewMax
  }

  get tally(): { readonly queued: number; readonly pinning: number; readonly failed: number; readonly unpinning: number } {
    return this.#tally
  }

  get(cid: Cid): Operation | undefined {
    return this.#byCid.get(cid)
  }

  has(cid: Cid): boolean {
    return this.#byCid.has(cid)
  }

  all(): Iterable<Operation> {
    return this.#byCid.values()
  }

  isCurrent(operation: Operation): boolean {
    return this.#byCid.get(operation.cid) === operation
  }

  /** Replaces the operation of the same CID. */
  set(operation: Operation): void {
    this.#count(this.#byCid.get(operation.cid), -1)
    this.#byCid.set(operation.cid, operation)
    this.#count(operation, 1)
  }

  /** @param error why it failed. Empty to forget an earlier failure; by default it stays as it is */
  become(operation: Operation, status: LocalStatus['status'], nowMs: number, error = operation.error): void {
    const isCurrent = this.isCurrent(operation)
    if (isCurrent) this.#count(operation, -1)
    const before = standing(operation)
    operation.status = status
    operation.error = error
    if (standing(operation) !== before) operation.timestamp = nowMs
    if (status === 'pin_queued' || status === 'unpin_queued') operation.progress = null
    if (!isCurrent) return
    this.#count(operation, 1)
    this.notify(operation.cid)
  }

  /** Removes an ended operation, unless a newer one has replaced it. */
  delete(operation: Operation): void {
    if (!this.isCurrent(operation)) return
    this.#byCid.delete(operation.cid)
    this.#count(operation, -1)
    if (operation.pin === null) this.#fetched.delete(operation.cid)
    // A pin that was already there has no new progress, so the numbers of its last fetch are kept.
    else if (operation.progress) this.#fetched.set(operation.cid, operation.progress)
    this.notify(operation.cid)
  }

  /** Call it if Kubo removes a pin that it has. */
  drop(cid: Cid): void {
    this.#dropped.set(cid, true)
  }

  /** Whether Kubo has recently removed this pin. If so, it still has the blocks until the next garbage collection. Forgets it. */
  takeDropped(cid: Cid): boolean {
    const isDropped = this.#dropped.get(cid) ?? false
    this.#dropped.delete(cid)
    return isDropped
  }

  fetched(cid: Cid): FetchProgress | null {
    return this.#fetched.get(cid) ?? null
  }

  onChange(cid: Cid, listener: () => void, isBlind: boolean): Disposable {
    return (isBlind ? this.#blind : this.#watchers).watch(cid, listener)
  }

  /** Whether anybody waits for `cid`, and needs its progress. */
  awaited(cid: Cid): Awaited {
    return this.#watchers.has(cid) ? 'seeing' : this.#blind.has(cid) ? 'blind' : null
  }

  notify(cid: Cid): void {
    this.#watchers.notify(cid)
    this.#blind.notify(cid)
    for (const listener of this.listeners) listener(cid)
  }

  #count(operation: Operation | undefined, step: 1 | -1): void {
    switch (operation && standing(operation)) {
      case 'pin_queued':
        this.#tally.queued += step
        break
      case 'pinning':
        this.#tally.pinning += step
        break
      case 'pin_error':
      case 'unpin_error':
        this.#tally.failed += step
        break
      case 'unpinning':
      case 'unpin_queued':
        this.#tally.unpinning += step
        break
      default:
    }
  }
}

/** The status that others see. After a failure it stays the same while a later attempt waits or runs, until one succeeds. */
export function standing({ status, error, pin }: Operation): LocalStatus['status'] {
  if (error === '') return status
  return pin ? 'pin_error' : 'unpin_error'
}

/** Whether it has failed, and no attempt waits or runs. */
export function isResting({ status }: Operation): boolean {
  return status === 'pin_error' || status === 'unpin_error'
}
