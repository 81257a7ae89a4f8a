/**
 * Decides which pins this peer should hold, and which copies its Kubo may remove. A copy is removed only if its pin no longer exists,
 * or if its holders have had their Kubos read all its blocks: all that are not lost, and at least the minimum. No copy is removed while the
 * trash holds its CID, while a new version needs it (`versions/old-versions.ts`), or before the store has been checked.
 */

import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { Semaphore } from '../../src/runtime/semaphore.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { PinGroups } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import type { StoreCheck } from '../state/store-check.ts'
import { cidOfRow, type TrashRows } from '../state/tables/trash.ts'
import type { KuboTracker } from './tracker.ts'
import { repairOwner, type Wanted, type WantedVersion } from './tracker-api.ts'
import type { OldVersions } from './versions/old-versions.ts'
import type { VersionLinks } from './versions/version-links.ts'

export interface DesiredPinsParts {
  /** Whether this peer is a holder of the pin. */
  readonly isHolder: (pin: Allocation) => boolean
  /** See `Wanted.owner`. */
  readonly ownerOf: (pin: Pin) => string | undefined
  /** Whether some member has had the whole content. */
  readonly hasArrived: (pin: Pin) => boolean
  /** Has another holder ask its Kubo for the copy. @returns the peer id of that Kubo; `null` unless the copy is confirmed */
  readonly confirm: (peer: PeerId, pin: Pin, options: { readsBlocks: boolean } & Abortable) => Promise<string | null>
  readonly pinset: Pick<Pinset, 'get' | 'onChange' | 'onExpected' | 'onReplaced' | 'onTrashChange' | 'trashCounts' | 'watch'> & {
    readonly groups: Pick<PinGroups, 'select'>
    readonly trash: Pick<TrashRows, 'held' | 'heldCids'>
  }
  readonly links: Pick<VersionLinks, 'untilComplete'>
  readonly oldVersions: Pick<OldVersions, 'successorsOf' | 'isNeeded'>
  readonly storeCheck: Pick<StoreCheck, 'hasPassed' | 'passedRecently'>
  readonly clock: Pick<Clock, 'sleep' | 'monotonicMs' | 'wallMs'>
  /** Resolves once none of the failed proposals of this peer can be committed later, and those that were committed are applied. */
  readonly fenceAbandoned: (options: Abortable) => Promise<void>
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  /** The peer id of this peer's Kubo. `null` until it is known. */
  readonly kuboId: () => string | null
  /** The peer id of the Kubo that another member has last reported. */
  readonly kuboOf: (peer: PeerId) => string | null | undefined
  /** Whether a member has been away for so long that its copies no longer count. */
  readonly isLost: (peer: PeerId) => boolean
}

/** The monotonic clock alone would stand still while the machine is suspended. */
interface Moment {
  readonly monotonicMs: number
  readonly wallMs: number
}

type DrivenTracker = Pick<KuboTracker, 'start' | 'startSuspended' | 'want' | 'lookUpEarly' | 'release' | 'review' | 'recover'> &
  AsyncDisposable

/** If the pin changes during this many read barriers in a row, the removal of its copy is deferred. */
const readsMax = 3
/**
 * A read barrier serves further removals for this time. A removal allows at once that its content goes, so the barrier only has to show
 * that this peer is not working through an old part of the log.
 */
const barrierValidMs = 250
/** Removals for which other members read blocks at a time. A member refuses to verify many copies at once. */
const verifiedMax = 4
/** Number of recent removals that are remembered. */
const removalsMax = 20_000
/** An unpin waits this long for a check of the store. Then it is deferred, because new pins may need its slot. */
const checkWaitMs = 500
/** After an ordinary restart a peer has contact sooner, so its first sweep need not work from an old state. */
const contactWaitMs = 3_000

export class DesiredPins {
  readonly worker: Worker = {
    name: 'start without contact',
    intervalMs: contactWaitMs,
    isDelayed: true,
    work: async () => this.#startSuspended()
  }
  readonly #parts: DesiredPinsParts
  /** CIDs whose removal this process has applied, and that the trash does not hold, with the barriers begun until then. */
  #removed = new Recent<Cid, number>(removalsMax)
  readonly #verifications = new Semaphore(verifiedMax)
  #barriersBegun = 0
  #lastBarrier: { readonly number: number; readonly began: Moment; readonly ended: Moment } | undefined
  #tracker: DrivenTracker | undefined
  #isStarted = false
  #hasContact = false
  #hasState = false

  constructor(parts: DesiredPinsParts) {
    this.#parts = parts
  }

  /** The pins that this peer should hold, in the order of CID bytes, after `after`. */
  wanted({ after }: { after?: Cid | undefined }): AsyncIterable<WantedVersion> {
    return this.#parts.pinset.groups.select({ where: this.#parts.isHolder, after })
  }

  async wantedPin(cid: Cid): Promise<Wanted | undefined> {
    const pin = await this.#parts.pinset.get(cid)
    return pin && this.#parts.isHolder(pin) ? { ...pin, owner: this.#parts.ownerOf(pin) } : undefined
  }

  /** The CIDs whose copies are held, in the order of CID bytes, after `after`. */
  async *held(options: { after?: Cid | undefined }): AsyncIterable<Cid> {
    const { pinset } = this.#parts
    if (pinset.trashCounts.held > 0) yield* pinset.trash.heldCids(options)
  }

  /** By the state of this peer, which may be old. That is enough to keep a copy: the end of the hold is passed to the tracker. */
  async isHeld(cid: Cid): Promise<boolean> {
    const { pinset } = this.#parts
    return pinset.trashCounts.held > 0 && (await pinset.trash.held(cid)).length > 0
  }

  /** Once `tracker` has been started, passes every change of the pinset to it. */
  start(tracker: DrivenTracker): Disposable {
    const { pinset } = this.#parts
    this.#tracker = tracker
    const subscriptions = new DisposableStack()
    subscriptions.use(
      pinset.onChange(changes => {
        if (!this.#isStarted) return
        for (const { cid, before, after, index } of changes) {
          if (after === undefined) this.#removed.set(cid, this.#barriersBegun)
          else this.#removed.delete(cid)
          if (after && this.#parts.isHolder(after)) tracker.want({ ...after, owner: this.#ownerOf(after, before) })
          else if (before && this.#parts.isHolder(before)) tracker.release(cid, index, after ? repairOwner : this.#parts.ownerOf(before))
        }
      })
    )
    subscriptions.use(
      pinset.onTrashChange(changes => {
        if (!this.#isStarted) return
        for (const { after } of changes) if (after?.heldUntil != null) this.#removed.delete(cidOfRow(after))
        for (const { before, after } of changes) if (before?.heldUntil != null && after?.heldUntil == null) tracker.review(cidOfRow(before))
      })
    )
    subscriptions.use(pinset.onExpected(pin => this.#isStarted && this.#parts.isHolder(pin) && tracker.lookUpEarly(pin.cid)))
    subscriptions.use(pinset.onReplaced(() => (this.#removed = new Recent(removalsMax))))
    subscriptions.use(pinset.onReplaced(() => this.#isStarted && void tracker.recover({ hasMissedChanges: true })))
    return subscriptions
  }

  /**
   * Call it with each status of consensus. The tracker pins and unpins once this peer is in contact with the cluster, and stops for good if
   * the peer is removed. It must not do so earlier: a peer that was removed while it was down is still a member in its own stored state. The
   * first sweep finds what has changed until the tracker starts.
   */
  onStatus({
    isAvailable,
    isReady,
    removedAt
  }: {
    readonly isAvailable: boolean
    readonly isReady: boolean
    readonly removedAt: number | null
  }): void {
    this.#hasState = isReady
    if (removedAt !== null) {
      const tracker = this.#tracker
      this.#isStarted = false
      this.#tracker = undefined
      void tracker?.[Symbol.asyncDispose]()
    } else if (isAvailable && !this.#hasContact && this.#tracker) {
      this.#hasContact = true
      this.#isStarted = true
      this.#tracker.start()
    }
  }

  /** Whether Kubo may remove its copy of `cid` now. `false` if that cannot be found out. */
  async isSpare(cid: Cid, { signal }: Abortable): Promise<boolean> {
    const { pinset } = this.#parts
    try {
      if (!(await this.#isStoreTrusted(cid, { signal }))) return false
      // This may read all pins, so it comes before the read barrier, whose evidence must be recent.
      await this.#parts.links.untilComplete({ signal })
      const agreed = await this.#agreed(cid, { signal })
      if (agreed === undefined || agreed.isHeld) return false
      const { pin } = agreed
      if (pin === undefined) return await this.#isSpareWithoutPin(cid, { signal })
      if (pin.type === 'meta-pin') return true
      using _slot = await this.#verifications.acquire({ signal })
      if (!(await this.isCompleteElsewhere(pin, { signal }))) return false
      // The pin may have come back to this peer while the others were reading, and this peer may have fallen behind meanwhile.
      await this.#readBarrier({ signal })
      // A new hold also changes the version.
      return (await pinset.get(cid))?.version === pin.version
    } catch {
      signal?.throwIfAborted()
      return false
    }
  }

  /** Whether this peer is no holder of the pin, and enough holders have had their Kubos read all its blocks. */
  async isCompleteElsewhere(pin: Pin, { signal }: Abortable): Promise<boolean> {
    if (this.#parts.isHolder(pin)) return false
    // This is repeated until the slowest holder has fetched the pin. The others must not read all its blocks each time.
    if (pin.allocations.length > 1 && !(await this.#areEnough(pin, { readsBlocks: false, signal }))) return false
    return this.#areEnough(pin, { readsBlocks: true, signal })
  }

  /** A peer without contact may be the last one, so it has to find out which copies it has. */
  #startSuspended(): Pause | undefined {
    if (this.#isStarted || this.#tracker === undefined) return 'done'
    if (!this.#hasState) return undefined
    this.#isStarted = true
    this.#tracker.startSuspended()
    return 'done'
  }

  async #isSpareWithoutPin(cid: Cid, options: Abortable): Promise<boolean> {
    const { oldVersions } = this.#parts
    const successors = await oldVersions.successorsOf(cid, options)
    using _slot = successors.length > 0 ? await this.#verifications.acquire(options) : undefined
    if (await oldVersions.isNeeded(cid, successors, options)) return false
    if (successors.length === 0) return true
    // The old version may have been pinned again while the holders of the new ones were reading.
    const latest = await this.#agreed(cid, options)
    return latest !== undefined && latest.pin === undefined && !latest.isHeld
  }

  /** A pin that no member has had yet stays with its owner when it moves, or an import would fill the share of the repairs. */
  #ownerOf(pin: Pin, before: Pin | undefined): string | undefined {
    const { isHolder, hasArrived, ownerOf } = this.#parts
    const isMove = before !== undefined && !isHolder(before) && before.timestamp === pin.timestamp
    return isMove && hasArrived(before) ? repairOwner : ownerOf(pin)
  }

  async #isStoreTrusted(cid: Cid, { signal }: Abortable): Promise<boolean> {
    const { storeCheck, clock } = this.#parts
    const needsRecentCheck = await this.#reliesOnStoreAlone(cid)
    if (storeCheck.hasPassed && !needsRecentCheck) return true
    let hasPassed = false
    // The check reports damage itself. After any other failure, the unpin is tried again.
    const ended = storeCheck.passedRecently().then(
      () => void (hasPassed = true),
      () => {}
    )
    await sleepUnlessWoken(clock, checkWaitMs, { woken: ended, signal })
    // By the next regular attempt, this check may no longer be recent.
    if (!hasPassed) void ended.then(() => hasPassed && this.#tracker?.review(cid))
    return hasPassed
  }

  /** A row that the disk has lost looks like a removal. Other evidence is the removal itself, or holders that confirm their copies. */
  async #reliesOnStoreAlone(cid: Cid): Promise<boolean> {
    if (this.#removed.get(cid) !== undefined) return false
    const pin = await this.#parts.pinset.get(cid)
    return pin === undefined || pin.type === 'meta-pin'
  }

  /**
   * The pin and the hold of a CID at one moment after the call. The state of this peer may be old, if it has just started or is partitioned,
   * and two reads may see different states. A hold begins only with a change of the pin, so both are current if there was none until a
   * later barrier. For a removal that this process has applied, a barrier of a moment ago is enough.
   *
   * @returns `undefined` if the pin keeps changing
   */
  async #agreed(cid: Cid, { signal }: Abortable): Promise<{ readonly pin: Pin | undefined; readonly isHeld: boolean } | undefined> {
    const { pinset, fenceAbandoned } = this.#parts
    for (let reads = 0; reads < readsMax; reads++) {
      let hasChanged = false
      using _watching = pinset.watch(cid, () => (hasChanged = true))
      const [pin, isHeld] = await Promise.all([pinset.get(cid), this.isHeld(cid)])
      const isCurrent = pin === undefined && this.#hasRecentBarrier(cid)
      await (isCurrent ? fenceAbandoned({ signal }) : this.#readBarrier({ signal }))
      if (!hasChanged) return { pin, isHeld }
    }
    return undefined
  }

  async #readBarrier({ signal }: Abortable): Promise<void> {
    const { fenceAbandoned, readBarrier } = this.#parts
    // The pin of an upload may be agreed after its call has failed, and this Kubo may have its only copy.
    await fenceAbandoned({ signal })
    const started = { number: ++this.#barriersBegun, began: this.#now() }
    await readBarrier({ signal })
    this.#lastBarrier = { ...started, ended: this.#now() }
  }

  /** A barrier that began after the removal counts from its end. Otherwise none would serve twice if round trips are long. */
  #hasRecentBarrier(cid: Cid): boolean {
    const [removedAfter, last, now] = [this.#removed.get(cid), this.#lastBarrier, this.#now()]
    if (removedAfter === undefined || last === undefined) return false
    const since = last.number > removedAfter ? last.ended : last.began
    return Math.max(now.monotonicMs - since.monotonicMs, now.wallMs - since.wallMs) <= barrierValidMs
  }

  #now(): Moment {
    const { clock } = this.#parts
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() }
  }

  /** Whether all holders but lost ones confirm their copies, in as many Kubos as the minimum of the pin. */
  async #areEnough(pin: Pin, options: { readsBlocks: boolean } & Abortable): Promise<boolean> {
    const kubos = await Promise.all(pin.allocations.map(peer => this.#parts.confirm(peer, pin, options)))
    // Members that share a Kubo have one copy. If one of them should hold the pin, none of them may remove it.
    const own = this.#parts.kuboId()
    const isShared = kubos.includes(own) || pin.allocations.some(peer => this.#parts.kuboOf(peer) === own)
    if (own === null || isShared) return false
    // With the minimum alone, a move would leave the pin with a copy fewer until the new holder has fetched it, or for good if that fails.
    const isAwaited = pin.allocations.some((peer, at) => kubos[at] === null && !this.#parts.isLost(peer))
    const copies = new Set(kubos.filter(id => id !== null)).size
    return !isAwaited && copies >= Math.max(1, pin.replicationMin)
  }
}
