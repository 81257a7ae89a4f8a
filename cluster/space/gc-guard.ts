/**
 * Decides whether a garbage collection may begin: it must neither wait for Kubo's lock (`kubo/pin-lock.ts`), nor take an unfinished copy.
 * A busy member would never get there, so it first has new uploads and pins go to the others, and lets the running ones end.
 */
import { type ClusterError, refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { formatTime } from '../../src/text/time.ts'
import type { LockUser, PinLock } from '../kubo/pin-lock.ts'
import { stalledFetchMs } from '../tracker/operation.ts'
import { longFetchMs, type PartialCopy, sparedUntil } from '../tracker/partial-copies.ts'
import type { KuboTracker } from '../tracker/tracker.ts'

export interface GcGuardParts {
  readonly pinLock: Pick<PinLock, 'users'>
  readonly tracker: Pick<KuboTracker, 'partial' | 'operations' | 'holdQueue' | 'yieldToCollection'>
  /** See `admission/upload-permits.ts`. */
  readonly uploads: { readonly running: number; hold(): Disposable }
  /** Whether blocks are arriving by a pipeline. Those of an upload belong to no pin yet. */
  readonly isReceiving: () => boolean
  /** {@link GcGuard.isCollecting} has changed. */
  readonly onChange: () => void
  readonly clock: Clock
}

/** How long a collection waits for the work that its Kubo has begun. */
export interface GcTimeouts {
  /** For the uploads at this peer's ports, and the copies of other members' uploads. Pins go on meanwhile. */
  readonly uploadsMs: number
  /** Then for the running fetches. No pin starts meanwhile. */
  readonly fetchesMs: number
}

/** Time for small pins and uploads to end. */
const drainMs = 3_000
const pollMs = 100
/** Pins that are held for longer count as blocked, like those that wait for Kubo's lock. */
const blockedMs = 5_000

export const defaultTimeouts: GcTimeouts = { uploadsMs: 20_000, fetchesMs: drainMs }

/** The methods throw ClusterError `refused`, or a fault of Kubo. */
export class GcGuard {
  readonly #parts: GcGuardParts
  #collections = 0
  /** For each collection that holds the queue of pins: since when, on the monotonic clock. */
  readonly #holds = new Set<{ readonly sinceMs: number }>()

  constructor(parts: GcGuardParts) {
    this.#parts = parts
  }

  /** Whether Kubo collects garbage for the cluster, or is about to. It then gets new uploads and pins only if no other can take them. */
  get isCollecting(): boolean {
    return this.#collections > 0
  }

  get isBlockingPins(): boolean {
    return this.#holds.size > 0 && this.#holds.values().some(({ sinceMs }) => this.#parts.clock.monotonicMs() - sinceMs >= blockedMs)
  }

  /** Sets {@link isCollecting} until the result is disposed. */
  announce(): Disposable {
    const { onChange } = this.#parts
    const announced = new DisposableStack()
    this.#collections++
    announced.defer(() => {
      this.#collections--
      onChange()
    })
    onChange()
    return announced
  }

  /** Waits for the running uploads, and holds back new ones until the result is disposed. {@link admit} judges those that are left. */
  async drainUploads({ uploadsMs, signal }: GcTimeouts & Abortable): Promise<Disposable> {
    const { uploads, isReceiving, clock } = this.#parts
    using held = new DisposableStack()
    held.use(uploads.hold())
    const endMs = clock.monotonicMs() + uploadsMs
    while ((uploads.running > 0 || isReceiving()) && clock.monotonicMs() < endMs) await clock.sleep(pollMs, { signal })
    return held.move()
  }

  /** A quick check, for before the walk through all pins. */
  async requireNoLongFetch({ fetchesMs }: GcTimeouts): Promise<void> {
    const part = await this.#parts.tracker.partial.findSpared()
    if (part !== undefined && part.fetchedMs >= Math.max(longFetchMs, fetchesMs)) throw this.#unfinished(part)
  }

  /** No pin starts until the result is disposed. Do that once Kubo has the request for the collection. */
  async admit({ fetchesMs, signal }: GcTimeouts & Abortable): Promise<Disposable> {
    const { tracker, clock } = this.#parts
    using held = new DisposableStack()
    const hold = held.adopt({ sinceMs: clock.monotonicMs() }, ended => void this.#holds.delete(ended))
    this.#holds.add(hold)
    held.use(await tracker.holdQueue({ signal }))
    await this.#awaitFetches(clock.monotonicMs() + fetchesMs - drainMs, { signal })
    const endMs = clock.monotonicMs() + drainMs
    const first = await this.#otherUsers({ signal })
    for (let users = first; ; users = await this.#otherUsers({ signal })) {
      const isLast = clock.monotonicMs() >= endMs
      // A busy Kubo always has some upload, so in the end only one counts that has lasted all this time.
      const obstacle = await this.#obstacle(isLast ? users.filter(({ id }) => first.some(user => user.id === id)) : users)
      if (obstacle === undefined) break
      if (isLast) throw obstacle
      await clock.sleep(pollMs, { signal })
    }
    tracker.yieldToCollection()
    return held.move()
  }

  async #awaitFetches(untilMs: number, options: Abortable): Promise<void> {
    const { tracker, clock } = this.#parts
    while (clock.monotonicMs() < untilMs) {
      const part = await tracker.partial.findSpared()
      if (part === undefined || !this.#isFetching(part)) return
      await clock.sleep(pollMs, options)
    }
  }

  /** Without the tracker's own calls, which it can end. */
  async #otherUsers(options: Abortable): Promise<readonly LockUser[]> {
    const { pinLock, tracker } = this.#parts
    const users = await pinLock.users(options)
    if (users.length === 0) return users
    const tracked = new Set<string>(Array.from(tracker.operations(), ([cid]) => cid))
    return users.filter(({ args }) => !args.some(arg => tracked.has(arg)))
  }

  async #obstacle([user]: readonly LockUser[]): Promise<ClusterError | undefined> {
    const { tracker, isReceiving } = this.#parts
    const part = await tracker.partial.findSpared()
    if (part !== undefined) return this.#unfinished(part)
    if (user !== undefined)
      return skipped(`its Kubo is running "${user.command}", and all pins would wait for that. Collect again afterwards`)
    return isReceiving() ? skipped('its Kubo is receiving the copy of an upload. Collect again afterwards') : undefined
  }

  #isFetching({ lastBlock }: PartialCopy): boolean {
    return this.#parts.clock.wallMs() - lastBlock < stalledFetchMs
  }

  #unfinished(part: PartialCopy): ClusterError {
    const state = this.#isFetching(part)
      ? `is fetching ${part.cid}`
      : `has a part of ${part.cid}, which is kept until ${formatTime(sparedUntil(part))}`
    return skipped(`its Kubo ${state}. Collect again once that pin is complete, or give the part up with "flotilla pin cancel"`)
  }
}

function skipped(reason: string): ClusterError {
  return refused(`nothing was collected: ${reason}`)
}
