/**
 * Decides whether a garbage collection may begin: it must neither wait for Kubo's lock (`kubo/pin-lock.ts`), nor take an unfinished copy.
 * A busy member would never get there, so it first has new uploads and pins go to the others, and lets the running ones end.
 */
import type { LeaseKind } from '../../src/api/leases.ts'
import { type ClusterError, refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { formatTime } from '../../src/text/time.ts'
import type { LockUser, PinLock } from '../kubo/pin-lock.ts'
import { stalledFetchMs } from '../tracker/operation.ts'
import { longFetchMs, type PartialCopy, sparedUntil } from '../tracker/partial-copies.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { Leases } from './leases.ts'

export interface GcGuardParts {
  readonly pinLock: Pick<PinLock, 'users'>
  readonly tracker: Pick<KuboTracker, 'partial' | 'operations' | 'holdQueue' | 'yieldToCollection'>
  /** See `admission/upload-permits.ts`. */
  readonly uploads: { readonly running: number; hold(): Disposable; endCustomers(reason: ClusterError): void }
  readonly leases: Pick<Leases, 'running' | 'hold' | 'endCustomers'>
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
  /** What happens to work that lasts longer. Each level includes the one before. Default: the collection is skipped. */
  readonly overrides?: 'fetches' | 'uploads of customers' | undefined
  /** The collection keeps the parts of unfinished copies, so a part is in its way only while blocks arrive. */
  readonly keepsParts?: boolean | undefined
}

/** Time for small pins and uploads to end. */
const drainMs = 3_000
const pollMs = 100
/** Pins that are held for longer count as blocked, like those that wait for Kubo's lock. */
const blockedMs = 5_000

const inTheWay = refused('this peer is nearly full, and the upload has kept it from collecting garbage for too long: send it again')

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

  /**
   * Waits for the running uploads, and holds back new ones until the result is disposed. {@link admit} judges those that are left.
   * @param options.leased calls of these kinds are waited for too. {@link holdLeases} holds them back
   */
  async drainUploads(options: GcTimeouts & { readonly leased?: readonly LeaseKind[] } & Abortable): Promise<Disposable> {
    const { uploads, leases, isReceiving, clock } = this.#parts
    const { uploadsMs, overrides, leased = [], signal } = options
    using held = new DisposableStack()
    held.use(uploads.hold())
    const endMs = clock.monotonicMs() + uploadsMs
    const isBusy = (): boolean => uploads.running > 0 || isReceiving() || this.#runningKind(leased) !== undefined
    while (isBusy() && clock.monotonicMs() < endMs) await clock.sleep(pollMs, { signal })
    if (overrides === 'uploads of customers') for (const calls of [uploads, leases]) calls.endCustomers(inTheWay)
    return held.move()
  }

  /** See `Leases.hold`. */
  holdLeases(kinds: readonly LeaseKind[], onWaiting?: () => void): Disposable {
    return this.#parts.leases.hold(kinds, onWaiting)
  }

  /** Gives the running calls of these kinds a moment to end. */
  async requireNoLease(kinds: readonly LeaseKind[], { signal }: Abortable): Promise<void> {
    const { clock } = this.#parts
    const endMs = clock.monotonicMs() + drainMs
    for (let kind = this.#runningKind(kinds); kind !== undefined; kind = this.#runningKind(kinds)) {
      if (clock.monotonicMs() >= endMs)
        throw skipped(`its Kubo is ${kind === 'mfs' ? 'changing MFS' : 'taking an upload'}. Collect again afterwards`)
      await clock.sleep(pollMs, { signal })
    }
  }

  /** A quick check, for before the walk through all pins. */
  async requireNoLongFetch(timeouts: GcTimeouts): Promise<void> {
    const part = await this.#partInTheWay(timeouts)
    if (part !== undefined && part.fetchedMs >= Math.max(longFetchMs, timeouts.fetchesMs)) throw this.#unfinished(part)
  }

  /** No pin starts until the result is disposed. Do that once Kubo has the request for the collection. */
  async admit({ signal, ...timeouts }: GcTimeouts & Abortable): Promise<Disposable> {
    const { tracker, clock } = this.#parts
    using held = new DisposableStack()
    const hold = held.adopt({ sinceMs: clock.monotonicMs() }, ended => void this.#holds.delete(ended))
    this.#holds.add(hold)
    held.use(await tracker.holdQueue({ signal }))
    await this.#awaitFetches(timeouts, { signal })
    const endMs = clock.monotonicMs() + drainMs
    const first = await this.#otherUsers({ signal })
    for (let users = first; ; users = await this.#otherUsers({ signal })) {
      const isLast = clock.monotonicMs() >= endMs
      // A busy Kubo always has some upload, so in the end only one counts that has lasted all this time.
      const lasting = isLast ? users.filter(({ id }) => first.some(user => user.id === id)) : users
      const obstacle = await this.#obstacle(lasting, timeouts)
      if (obstacle === undefined) break
      if (isLast) throw obstacle
      await clock.sleep(pollMs, { signal })
    }
    tracker.yieldToCollection()
    return held.move()
  }

  #runningKind(kinds: readonly LeaseKind[]): LeaseKind | undefined {
    return this.#parts.leases.running.find(({ kind }) => kinds.includes(kind))?.kind
  }

  async #awaitFetches(timeouts: GcTimeouts, options: Abortable): Promise<void> {
    const { clock } = this.#parts
    const untilMs = clock.monotonicMs() + timeouts.fetchesMs - drainMs
    while (clock.monotonicMs() < untilMs) {
      const part = await this.#partInTheWay(timeouts)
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

  async #obstacle([user]: readonly LockUser[], timeouts: GcTimeouts): Promise<ClusterError | undefined> {
    const { isReceiving } = this.#parts
    const part = await this.#partInTheWay(timeouts)
    if (part !== undefined) return this.#unfinished(part)
    if (user !== undefined)
      return skipped(`its Kubo is running "${user.command}", and all pins would wait for that. Collect again afterwards`)
    // The member that has the upload has all its blocks too.
    if (timeouts.overrides === 'uploads of customers') return undefined
    return isReceiving() ? skipped('its Kubo is receiving the copy of an upload. Collect again afterwards') : undefined
  }

  async #partInTheWay({ overrides, keepsParts }: GcTimeouts): Promise<PartialCopy | undefined> {
    if (overrides !== undefined) return undefined
    for await (const part of this.#parts.tracker.partial.spared()) if (!keepsParts || this.#isFetching(part)) return part
    return undefined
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
