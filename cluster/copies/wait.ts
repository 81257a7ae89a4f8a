/** Waits until a pin has enough copies, or until it is certain that it will not get them, and reports the progress meanwhile. */

import { type CopyLevel, copyLevelOf } from '../../src/api/copy-levels.ts'
import type { FollowOptions } from '../../src/api/core.ts'
import { ClusterError } from '../../src/errors.ts'
import { combinedFactors, hasRequests, ownRequests, requestsOf } from '../../src/pin-requests.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { Wakeup } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin, PinProgress } from '../../src/types.ts'
import { holds, isUnderReplicated } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import { type Copy, fingerprint, notStarted, operationStatuses, plainCopy } from './copy.ts'
import {
  exceedsCluster,
  faultOf,
  holdersAreSick,
  type KnownPeer,
  kubosOf,
  tooFewHolders,
  type WaitState,
  waitStateOf
} from './enough-copies.ts'
import type { EarlierHolder, Renewals } from './renewals.ts'
import type { CopiesView } from './view.ts'

export interface WaitParts {
  readonly pinset: Pick<Pinset, 'get' | 'watch'>
  /** The error to report if a pin is gone because it was taken down. */
  readonly takedownOf: (cid: Cid) => Promise<ClusterError | undefined>
  readonly view: Pick<CopiesView, 'copy'>
  readonly clock: Clock
  /** All members, sorted by id. */
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` while this peer has no state */
  readonly requireState: () => void
  /** Resolves when this peer has applied all that any peer has acknowledged. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  /** See `repair/holder-grace.ts`. */
  readonly grace: { applies(peer: PeerId, cid: Cid, seenMs: number): boolean }
  /** See `repair/sick-holders.ts`. */
  readonly failover: {
    hasJustChanged(cid: Cid): boolean
    replace(
      pin: Pin,
      faults: ReadonlyMap<PeerId, string>,
      options: Abortable & { readonly kept: readonly PeerId[]; readonly isAwaited: true }
    ): Promise<boolean>
  }
  readonly renewals: Pick<Renewals, 'earlierHolders'>
  /** See `PinSets.extendUpload`. */
  readonly extendSet?: (cid: Cid) => Disposable | undefined
}

export interface WaitOptions extends FollowOptions {
  /** In place of the minimum. */
  readonly isOneEnough?: boolean
}

/** The caller gets the progress at least this often, even if nothing has changed. */
const progressMs = 500
/** Length of a long poll if the caller ignores the progress. A holder still reports a new status at once. */
const quietPollMs = 2_000
/** The wait fails if the pin has had too few holders for this long. If other members can take it, they get it within seconds. */
const underReplicatedMs = 10_000
/** The wait fails if sick holders have kept it from its minimum for this long. A broken connection is restored sooner. */
export const stuckMs = 3_000
/** How long the other members are awaited once a majority has a pin that is on every peer. Healthy ones have their copies by then. */
const stragglerMs = 5_000
const ended = new Error('the wait has ended')

export async function* waitForCopies(parts: WaitParts, cid: Cid, options: WaitOptions = {}): AsyncIterable<PinProgress> {
  const { pinset, view, clock, members, requireState, failover } = parts
  const until = copyLevelOf(options)
  const { isBlind: ignoresProgress = false, signal } = options
  requireState()
  using _set = parts.extendSet?.(cid)
  using limit = new AbortScope([signal])
  const copies = new Map<PeerId, Copy>()
  /** The holders that were seen without their copies. */
  const unfinished = new Set<PeerId>()
  const work = new SeenWork(clock)
  const changed = new Wakeup()
  const wake = () => changed.wake()
  /** Resolves when the caller has consumed the latest progress. */
  let consumed = Promise.withResolvers<void>()

  const poll = async (peer: PeerId, pin: Pin) => {
    const { signal } = limit
    // A new pin is queued or being fetched everywhere. So the first answer is already a change, and often the last one.
    for (let known = notStarted; !signal.aborted;) {
      const copy = await view.copy(peer, pin, { known, waitMs: ignoresProgress ? quietPollMs : progressMs, ignoresProgress, signal })
      // An answer can arrive right after the end, when nothing would resolve `consumed` any more.
      if (signal.aborted) return
      const isChanged = fingerprint(copy) !== known
      known = fingerprint(copy)
      // The fingerprint of a stalled fetch stays the same, but its error says for how long.
      copies.set(peer, copy)
      work.note(peer, copy)
      if (operationStatuses.has(copy.status)) unfinished.add(peer)
      if (isChanged) {
        wake()
        // If this was the last change that the caller needs, no other call is made.
        await consumed.promise
      }
      // Pause, because a call to an unreachable peer fails at once, and a pinned copy rarely changes.
      if (copy.status === 'cluster_error' || copy.status === 'pinned') await clock.sleep(progressMs, { signal })
    }
  }
  // A poll fails only when it is aborted: the view turns every other error into a status.
  const startPoll = (peer: PeerId, pin: Pin) => poll(peer, pin).catch(() => {})

  let isRequested = false
  /** The holders that this wait has replaced. The pin does not return to them. */
  let replaced: WaitState['faults'] = new Map()
  const replaceSickHolders = async (pin: Pin, { faults }: WaitState, earlier: readonly EarlierHolder[]): Promise<boolean> => {
    const kept = earlier.map(({ peer }) => peer)
    // Merely watching an older pin must not move the copy of a member that is down for a moment.
    const movable = [...faults].filter(([peer]) => isRequested || unfinished.has(peer) || kept.includes(peer))
    if (movable.length === 0 || pin.allocations.length === 0 || options.isOneEnough) return false
    const unfit = new Map([...replaced, ...movable])
    const isMoved = await failover.replace(pin, unfit, { kept, isAwaited: true, signal })
    if (isMoved) replaced = unfit
    return isMoved
  }

  /** A holder that is waited for counts like a cordoned one: it fails no call, and delays only one that needs its copy. */
  const withGrace = (peer: KnownPeer): KnownPeer => {
    const { id, unavailable } = peer
    const isWaitedFor = unavailable?.isSick && parts.grace.applies(id, cid, work.fetchedMsOf(id))
    return isWaitedFor ? { ...peer, unavailable: { ...unavailable, isSick: false } } : peer
  }

  using _agreed = pinset.watch(cid, wake)
  using _timer = clock.every(progressMs, wake)
  signal?.addEventListener('abort', wake)
  const polls = new Map<PeerId, Promise<void>>()
  const staysUnderReplicated = lastsFor(underReplicatedMs, clock)
  const staysStuck = lastsFor(stuckMs, clock)
  const keepsMajority = lastsFor(stragglerMs, clock)
  const startMs = clock.monotonicMs()
  let mayLag = true
  try {
    for (;;) {
      signal?.throwIfAborted()
      const woken = changed.reset()
      const agreed = await pinset.get(cid)
      const pin = withOwnMinimum(agreed, options)
      // Behind a load balancer, another peer may have acknowledged the pin a moment ago.
      if (pin === undefined && mayLag && polls.size === 0) {
        mayLag = false
        await parts.readBarrier({ signal })
        continue
      }
      if (pin === undefined) throw (await parts.takedownOf(cid)) ?? new ClusterError({ code: 'not_pinned', cid }, `${cid} was unpinned`)
      const all = members()
      const holders = holdersToAwait(agreed ?? pin, all, copies).map(withGrace)
      const lacksHolders = isUnderReplicated(pin, kubosOf(all)) || exceedsCluster(pin, all)
      if (staysUnderReplicated(lacksHolders)) throw tooFewHolders(pin, all)
      for (const { id } of holders) if (!polls.has(id)) polls.set(id, startPoll(id, pin))
      isRequested ||= failover.hasJustChanged(cid)
      const earlier = holders.some(isSick) ? parts.renewals.earlierHolders(pin, startMs) : []
      const asked = options.isOneEnough ? { ...pin, replicationMin: 1, replicationMax: 1 } : pin
      const count = waitStateWith(earlier, { pin: asked, holders, copies, until })
      if ((count.isStuck || until === 'all') && (await replaceSickHolders(pin, count, earlier))) continue
      if (staysStuck(count.isStuck && !count.awaitsCollection)) throw holdersAreSick(pin, count)
      const { progress } = count
      if (keepsMajority(progress.hasMajority ?? false)) return yield { ...progress, done: true }
      yield progress
      if (progress.done) return
      consumed.resolve()
      consumed = Promise.withResolvers()
      await woken
    }
  } finally {
    signal?.removeEventListener('abort', wake)
    limit.abort(ended)
    consumed.resolve()
    await Promise.all(polls.values())
  }
}

/** Holders that are sick, or cannot store the pin, are left out if others stand in for all of them. */
function holdersToAwait(pin: Pin, members: readonly KnownPeer[], copies: ReadonlyMap<PeerId, Copy>): readonly KnownPeer[] {
  const holders = members.filter(({ id }) => holds(id, pin))
  const healthy = holders.filter(holder => !isSick(holder))
  const working = healthy.filter(holder => faultOf(holder, copies.get(holder.id)) === undefined)
  return [working, healthy].find(({ length }) => pin.replicationMax > 0 && length >= pin.replicationMax) ?? holders
}

/** Like `waitStateOf`, but if the wait needs a sick holder, a copy counts that it had confirmed before the pin was pinned again. */
function waitStateWith(
  earlier: readonly EarlierHolder[],
  { pin, holders, copies, until }: { pin: Pin; holders: readonly KnownPeer[]; copies: ReadonlyMap<PeerId, Copy>; until: CopyLevel }
): WaitState {
  const sick = holders.filter(isSick)
  const healthy = holders.length - sick.length
  const confirmed = sick.filter(({ id }) => earlier.some(({ peer, isConfirmed }) => peer === id && isConfirmed))
  const areNeeded = until === 'all' || healthy < pin.replicationMin
  if (confirmed.length === 0 || healthy === 0 || !areNeeded) return waitStateOf(pin, holders, copies, until)
  const known = new Map([...copies, ...confirmed.map(({ id }) => [id, plainCopy('pinned', pin.timestamp)] as const)])
  // The content must be readable when the call returns, so at least one copy is that of a healthy holder.
  return waitStateOf({ ...pin, replicationMin: Math.max(pin.replicationMin, confirmed.length + 1) }, holders, known, until)
}

function isSick({ unavailable }: KnownPeer): boolean {
  return unavailable?.isSick === true
}

/** For how long a wait has seen blocks arrive. This also covers a holder whose copy is complete, which its reports do not name. */
class SeenWork {
  readonly #clock: Clock
  /** The most blocks of each holder that has any. */
  readonly #nodes = new Map<PeerId, number>()
  #firstMs: number | undefined
  #fetchedMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  note(peer: PeerId, { status, progress }: Copy): void {
    if (status === 'pinned') this.#nodes.set(peer, Number.POSITIVE_INFINITY)
    if (progress === null || progress.nodes <= (this.#nodes.get(peer) ?? 0)) return
    this.#nodes.set(peer, progress.nodes)
    this.#firstMs ??= this.#clock.monotonicMs()
    this.#fetchedMs = this.#clock.monotonicMs() - this.#firstMs
  }

  fetchedMsOf(peer: PeerId): number {
    return this.#nodes.has(peer) ? this.#fetchedMs : 0
  }
}

/** @returns a function that takes the current value of a condition, and says whether it has been true for `ms` without a break */
function lastsFor(ms: number, clock: Clock): (isTrue: boolean) => boolean {
  let sinceMs: number | undefined
  return isTrue => {
    sinceMs = isTrue ? (sinceMs ?? clock.monotonicMs()) : undefined
    return sinceMs !== undefined && clock.monotonicMs() - sinceMs >= ms
  }
}

/** A caller does not wait for the copies that other owners ask for. `undefined` if the owner of a prefix no longer has a request. */
function withOwnMinimum(pin: Pin | undefined, { scope, request }: FollowOptions): Pin | undefined {
  if (pin !== undefined && request !== undefined) {
    const own = requestsOf(pin).find(({ key }) => key === request)
    return own && { ...pin, ...combinedFactors([own]) }
  }
  if (pin === undefined || !hasRequests(pin)) return pin
  const own = scope === undefined ? requestsOf(pin).filter(({ key }) => key === '') : ownRequests(requestsOf(pin), scope.prefix)
  if (own.length === 0 && scope !== undefined) return undefined
  return { ...pin, ...combinedFactors(own.length > 0 ? own : requestsOf(pin)) }
}
