/** Decides whether a garbage collection may begin: it must neither wait for Kubo's lock (`kubo/pin-lock.ts`), nor take an unfinished copy. */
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
  /** Whether blocks are arriving by a pipeline. Those of an upload belong to no pin yet. */
  readonly isReceiving: () => boolean
  readonly clock: Clock
}

/** Time for small pins and uploads to end. */
const drainMs = 3_000
const pollMs = 100

/** The methods throw ClusterError `refused`, or a fault of Kubo. */
export class GcGuard {
  readonly #parts: GcGuardParts

  constructor(parts: GcGuardParts) {
    this.#parts = parts
  }

  /** A quick check, for before the walk through all pins. */
  async requireNoLongFetch(): Promise<void> {
    const part = await this.#parts.tracker.partial.findSpared()
    if (part !== undefined && part.fetchedMs >= longFetchMs) throw this.#unfinished(part)
  }

  /** No pin starts until the result is disposed. Do that once Kubo has the request for the collection. */
  async admit({ signal }: Abortable): Promise<Disposable> {
    const { tracker, clock } = this.#parts
    using held = new DisposableStack()
    held.use(await tracker.holdQueue({ signal }))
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

  #unfinished(part: PartialCopy): ClusterError {
    const isFetching = this.#parts.clock.wallMs() - part.lastBlock < stalledFetchMs
    const state = isFetching ? `is fetching ${part.cid}` : `has a part of ${part.cid}, which is kept until ${formatTime(sparedUntil(part))}`
    return skipped(`its Kubo ${state}. Collect again once that pin is complete, or give the part up with "flotilla pin cancel"`)
  }
}

function skipped(reason: string): ClusterError {
  return refused(`nothing was collected: ${reason}`)
}
