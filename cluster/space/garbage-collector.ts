/**
 * Garbage collections of this peer's Kubo that the cluster starts. They take no content for which a pin still waits: its only copy may lie
 * here without a pin, because the pin belongs to another peer that has not fetched it yet. So before Kubo begins, such content is pinned.
 * Like every copy that others are to hold, it goes once they have it (`desired.ts`).
 *
 * An operator chooses the moment of a collection, and accepts that all other blocks without a pin go. One that begins by itself has a
 * {@link Retention}, which keeps more.
 */

import { addAbortListener } from 'node:events'
import type { LeaseKind } from '../../src/api/leases.ts'
import { ClusterError, refused } from '../../src/errors.ts'
import { backoffAfter } from '../../src/runtime/backoff.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid, Collected, Pin, PinStatus } from '../../src/types.ts'
import type { PinStatuses } from '../copies/status.ts'
import { covers, type Kubo } from '../kubo/kubo.ts'
import type { Informer } from '../reports/informer.ts'
import type { Pinset } from '../state/pinset.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import { defaultTimeouts, type GcGuard, type GcTimeouts } from './gc-guard.ts'
import { fullDiskAdvice, type SpareBlock } from './spare-block.ts'

export interface GarbageCollectorParts {
  readonly kubo: Pick<Kubo, 'collect' | 'missing' | 'hasPin' | 'isCollecting'>
  readonly tracker: Pick<KuboTracker, 'keep' | 'recover' | 'prioritize' | 'hasPin' | 'kuboGoneMs' | 'counts' | 'operations'>
  readonly guard: Pick<GcGuard, 'requireNoLongFetch' | 'announce' | 'drainUploads' | 'holdLeases' | 'requireNoLease' | 'admit'>
  readonly spareBlock: Pick<SpareBlock, 'is' | 'removeIfDiskIsFull' | 'renew'>
  readonly informer: Pick<Informer, 'refresh' | 'reportSection'>
  readonly clock: Pick<Clock, 'every' | 'sleep'>
  readonly pinset: Pick<Pinset, 'get' | 'onChange'>
  readonly statuses: Pick<PinStatuses, 'many'>
  /** Whether this peer's Kubo once had the pin, and does not have it whole now. */
  readonly isLostCopy: (cid: Cid) => Promise<boolean>
  /** See `kubo/decodable.ts`. */
  readonly isUndecodable: (pin: Pin, options: { readonly damage: string } & Abortable) => Promise<boolean>
  /** Whether this peer should hold the pin. */
  readonly isOurs: (pin: Pin) => boolean
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  /** Resolves once no automatic collection runs. None begins until the result is disposed of. */
  readonly suspendAutomatic: () => Promise<Disposable>
}

/** Keeps blocks that have no pin through one collection. The methods are called in this order, and end the collection if they throw. */
export interface Retention {
  readonly keptBlocks: number
  /** The search for pins without a complete copy begins. */
  onSearch(): void
  /**
   * It has found one that is not whole here either.
   * @param options.doubt says that Kubo cannot read the blocks, so that it is unknown which belong to the pin
   */
  onIncomplete(pin: Pin, status: PinStatus, options: { readonly doubt?: Error } & Abortable): Promise<void>
  /** It has found one that is whole here, but Kubo fails to pin. */
  onWhole(pin: Pin, options: Abortable): Promise<void>
  /** Does the long part of the work, while no call is held back. */
  prepare(options: Abortable): Promise<void>
  /** Kubo stores and unpins nothing any more. */
  finish(options: Abortable): Promise<void>
}

/** A collection that Kubo has run to its end. */
export interface EndedCollection {
  /** In the measure of the reported space. */
  readonly freedBytes: number
  /** The blocks that were kept although they have no pin. */
  readonly keptBlocks: number
  /** Kubo has reported errors, or unpins were pending. */
  readonly hasLeftGarbage: boolean
}

interface GcOptions extends Abortable {
  readonly timeouts?: GcTimeouts
  readonly retention?: Retention
  /** With a retention: called when an upload without a pin has to wait for the collection. */
  readonly onUploadWaiting?: () => void
  /** Called right before Kubo begins, when it unpins nothing any more. The collection ends if this throws. */
  readonly confirm?: () => void
}

interface KeepOptions extends Abortable {
  readonly retention?: Retention | undefined
}

/** Pins that are checked in Kubo at the same time. */
const checksMax = 8
/** Passes over the pins that have changed since the last one. While pins change all the time there would be no last one. */
const passesMax = 3
/** Time limit for a pin whose blocks are all here. Kubo may be busy with others. */
const pinMs = 60_000
/** Kubo has asked for its lock within this time. */
const lockMs = 1_000
/** A collection has no time limit, but those of other members wait for it. */
const frozenMs = 60_000
/** The longest wait for queued unpins, of which there may be millions. */
const unpinsMs = 30_000
/** Most unpins end within the first pauses. */
const unpinsPoll = { firstMs: 10, maxMs: 100 } as const

export class GarbageCollector {
  readonly #parts: GarbageCollectorParts
  readonly #listeners = new Listeners<[EndedCollection]>()
  /** The collections in which Kubo has failed to pin whole content. They wait for no further pin, because each could take a minute. */
  readonly #failedToPin = new WeakSet<Retention>()

  constructor(parts: GarbageCollectorParts) {
    this.#parts = parts
  }

  /**
   * Like `Kubo.collect`, but first keeps what pins wait for. Whatever is agreed before the call is taken into account.
   * If it has to begin before the unpins of that time are done, its last item is an error that counts them.
   *
   * @throws ClusterError `refused` if parts of a lost pin are here that no retention keeps, or as `GcGuard` says; `no_leader` and others
   * if it cannot be found out what is agreed
   */
  async *collect(options: GcOptions = {}): AsyncIterable<Omit<Collected, 'peer'>> {
    const { guard, spareBlock, informer, tracker, clock, readBarrier, suspendAutomatic } = this.#parts
    const { timeouts = defaultTimeouts, retention, onUploadWaiting, confirm, signal } = options
    using _suspended = retention ? undefined : await suspendAutomatic()
    using limit = new AbortScope([signal])
    using _watching = clock.every(lockMs, () => {
      if ((tracker.kuboGoneMs ?? 0) >= frozenMs) limit.abort(new ClusterError({ code: 'timeout' }, 'its Kubo does not answer'))
    })
    await guard.requireNoLongFetch(timeouts)
    await readBarrier(limit)
    const pending = await this.waitForUnpins(unpinsMs, limit)
    using announced = new DisposableStack()
    using held = new DisposableStack()
    const leased: readonly LeaseKind[] = retention ? ['unpinned', 'import', 'mfs'] : ['import', 'mfs']
    const drain = async (): Promise<void> => {
      await retention?.prepare(limit)
      announced.defer(() => spareBlock.renew())
      announced.use(guard.announce())
      if (retention) announced.use(guard.holdLeases(['unpinned'], onUploadWaiting))
      held.use(await guard.drainUploads({ ...timeouts, leased: retention ? ['unpinned'] : [], signal: limit.signal }))
    }
    retention?.onSearch()
    await this.#keepApplied({ afterWalk: drain, retention, signal: limit.signal })
    held.use(await guard.admit({ ...timeouts, signal: limit.signal }))
    // The other kinds are held back only now, because Kubo's lock would not hold them back earlier.
    announced.use(guard.holdLeases(leased))
    await guard.requireNoLease(leased, limit)
    await spareBlock.removeIfDiskIsFull(limit)
    await retention?.finish(limit)
    confirm?.()
    // Pins that wait for the lock are what tells the other peers that the collection takes long.
    using _releasing = clock.every(lockMs, () => held.dispose())
    const usedBytes = (): number => informer.reportSection.repoBytes ?? 0
    const beforeBytes = usedBytes()
    let hasLeftGarbage = pending > 0
    for await (const item of this.#collectInKubo(limit)) {
      hasLeftGarbage ||= item.error !== ''
      yield item
    }
    held.dispose()
    // A member that was full takes pins again at once.
    await informer.refresh(limit)
    this.#listeners.notify({ freedBytes: Math.max(0, beforeBytes - usedBytes()), keptBlocks: retention?.keptBlocks ?? 0, hasLeftGarbage })
    if (pending > 0)
      yield { cid: null, error: `the collection began with ${counted(pending, 'unpin')} still pending: run it again to free the rest` }
  }

  /** The listener must neither throw nor wait. */
  onEnded(listener: (collection: EndedCollection) => void): Disposable {
    return this.#listeners.add(listener)
  }

  /** Pins the content here that pins wait for. @throws ClusterError as {@link collect} */
  async keepAwaited({ signal }: Abortable = {}): Promise<void> {
    await this.#parts.readBarrier({ signal })
    await this.#keepApplied({ signal })
  }

  /**
   * An unpin returns once it is agreed, so Kubo may still have the pins whose space the caller wants. Later unpins are not waited for.
   * @returns how many are left
   */
  async waitForUnpins(maxMs: number, { signal }: Abortable): Promise<number> {
    const { tracker, clock } = this.#parts
    const earlier = this.#queuedUnpins()
    const total = tracker.counts().unpinning
    // Unpins that do not fit into memory cannot be told from later ones.
    const countLeft = (): number =>
      total > earlier.size ? Math.min(total, tracker.counts().unpinning) : earlier.intersection(this.#queuedUnpins()).size
    for (let waitedMs = 0, polls = 1; ; polls++) {
      const left = countLeft()
      // The queue is paused while Kubo is down, so waiting would only delay the error.
      if (left === 0 || waitedMs >= maxMs || tracker.kuboGoneMs !== null) return left
      const pauseMs = backoffAfter(polls, unpinsPoll)
      await clock.sleep(pauseMs, { signal })
      waitedMs += pauseMs
    }
  }

  async *#collectInKubo({ signal }: Abortable): AsyncIterable<Omit<Collected, 'peer'>> {
    const { kubo, spareBlock } = this.#parts
    try {
      for await (const item of kubo.collect({ signal })) {
        if (item.error.endsWith('no space left on device')) yield { ...item, error: `${item.error}. ${fullDiskAdvice}` }
        else if (!spareBlock.is(item.cid)) yield item
      }
    } finally {
      // Kubo deletes blocks until it notices that the call is gone. This probe waits for its lock, for a second at most.
      if (signal?.aborted) await kubo.isCollecting()
    }
  }

  #queuedUnpins(): ReadonlySet<Cid> {
    const cids = new Set<Cid>()
    for (const [cid, { status }] of this.#parts.tracker.operations()) if (status === 'unpin_queued' || status === 'unpinning') cids.add(cid)
    return cids
  }

  /**
   * As {@link keepAwaited}, for the pins that this peer has applied.
   * @param options.afterWalk may take long: pins that change meanwhile are kept too
   */
  async #keepApplied({ afterWalk, ...options }: { readonly afterWalk?: () => Promise<void> } & KeepOptions): Promise<void> {
    const { pinset, statuses } = this.#parts
    const { signal } = options
    // Pins that are added or changed during the walk may be behind it.
    const changed = new Set<Cid>()
    using _changes = pinset.onChange(changes => {
      for (const { cid, after } of changes) if (after) changed.add(cid)
    })
    await this.#keepAll(statuses.many({ signal }), options)
    await afterWalk?.()
    // A pin that changes during the last pass is as safe as one that changes while Kubo collects. If it was agreed before the call, the walk
    // has seen it, and no Kubo removes a copy before the new holders have theirs. If it is new, its content has a pin in Kubo if it was
    // uploaded. Content that lay here without a pin could be collected at any time until now.
    for (let pass = 0; pass < passesMax && changed.size > 0; pass++) {
      const cids = [...changed]
      changed.clear()
      // Like the walk, this asks each peer once for many pins. One call for each pin would take about a second if a peer is down.
      await this.#keepAll(statuses.many({ cids, isRecorded: true, signal }), options)
    }
  }

  async #keepAll(pins: AsyncIterable<PinStatus>, options: KeepOptions): Promise<void> {
    const checks = new Set<Promise<void>>()
    try {
      for await (const status of pins) {
        if ([...status.peers.values()].some(({ status }) => status === 'pinned')) continue
        // A failed check stays in the set, so that `race` or `all` throws its error, also if it fails during the wait for the next pin.
        const check = this.#keep(status, options).then(() => void checks.delete(check))
        check.catch(() => {})
        checks.add(check)
        if (checks.size >= checksMax) await Promise.race(checks)
      }
      await Promise.all(checks)
    } finally {
      await Promise.allSettled(checks)
    }
  }

  /** Pins the content of a pin that no holder has, if all of it is here. A retention keeps the blocks of any other such pin. */
  async #keep(status: PinStatus, { retention, signal }: KeepOptions): Promise<void> {
    const { cid } = status
    const { kubo, pinset, isLostCopy, isUndecodable } = this.#parts
    const pin = await pinset.get(cid)
    if (pin === undefined || pin.type === 'meta-pin' || (await covers(kubo, pin, { signal }))) return
    const damage = await kubo.missing(pin, { signal })
    if (damage === null) return await this.#keepWhole(pin, status, { retention, signal })
    const isLost = await isLostCopy(cid)
    // Any customer can pin the CID of a block that cannot be decoded, which must not stop the collections of all.
    if (damage.code === 'unreadable' && (isLost || !(await isUndecodable(pin, { damage: damage.text, signal })))) {
      // All of it may be here, and readable again later.
      const doubt = wholeNowhere(cid, `may be here (${damage.text})`)
      if (retention === undefined) throw doubt
      return await retention.onIncomplete(pin, status, { doubt, signal })
    }
    if (retention !== undefined) return await retention.onIncomplete(pin, status, { signal })
    // Without its root nothing of it is here.
    if (isLost && (await kubo.missing({ cid, mode: 'direct' }, { signal })) === null) throw wholeNowhere(cid, 'parts of it are here')
  }

  async #keepWhole(pin: Pin, status: PinStatus, { retention, signal }: KeepOptions): Promise<void> {
    const { tracker, isOurs } = this.#parts
    if (retention !== undefined && this.#failedToPin.has(retention)) return await retention.onWhole(pin, { signal })
    const reason = () => new ClusterError({ code: 'timeout' }, `nothing was collected: Kubo has ${pin.cid}, but did not pin it in time`)
    using limit = new AbortScope([signal], { ms: pinMs, reason })
    try {
      if (!isOurs(pin)) return await tracker.keep(pin, limit)
      if (await this.#untilPinned(pin, limit)) return
    } catch (error) {
      if (retention === undefined || signal?.aborted || !(error instanceof ClusterError)) throw error
      this.#failedToPin.add(retention)
    }
    await this.#keep(status, { retention, signal })
  }

  /**
   * Waits for the tracker, which prioritises a pin that has a waiter.
   * @returns false if the tracker no longer has that task, because the pin was removed, has moved, or has another mode
   */
  async #untilPinned(pin: Pin, { signal }: Abortable): Promise<boolean> {
    const { tracker, pinset, isOurs } = this.#parts
    let changed = Promise.withResolvers<void>()
    const wake = () => changed.resolve()
    using _waiting = tracker.prioritize(pin.cid, wake, { wantsProgress: false })
    using _changes = pinset.onChange(changes => changes.some(({ cid }) => cid === pin.cid) && wake())
    using _abort = signal && addAbortListener(signal, wake)
    // It may have failed or been cancelled before its blocks came.
    await tracker.recover({ cid: pin.cid })
    while (!(await tracker.hasPin(pin, { signal }))) {
      const latest = await pinset.get(pin.cid)
      if (latest?.mode !== pin.mode || !isOurs(latest)) return false
      await changed.promise
      signal?.throwIfAborted()
      changed = Promise.withResolvers<void>()
    }
    return true
  }
}

function wholeNowhere(cid: Cid, what: string): ClusterError {
  return refused(
    `nothing was collected: ${cid} is whole on no peer, and ${what}. Once it is whole again, or unpinned, garbage can be collected`
  )
}
