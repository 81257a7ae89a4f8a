/** The tracker as the rest of the peer sees it. It makes this peer's Kubo hold the wanted pins, and reports their status. */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress, Multiaddr, PinMode, Status } from '../../src/types.ts'
import type { CopyErrorCode } from '../kubo/copy-errors.ts'
import type { NamedPin } from '../kubo/kubo-pin.ts'
import type { ArrivingBlocks } from './offered-pins.ts'
import type { CopyRecord, HeldCopies } from './records.ts'

/** A pin that this peer should hold. */
export interface Wanted {
  readonly cid: Cid
  readonly mode: PinMode
  /** The name of the pin in Kubo. */
  readonly name: string
  readonly origins: readonly Multiaddr[]
  /** When the pin was requested, in Unix milliseconds. Young pins start first. */
  readonly timestamp: number
  /** Log index of the last change. A newer version replaces the operation for an older one. */
  readonly version: number
  /** The content of which this is a new version. */
  readonly pinUpdate?: Cid | null
  /** Whose share of the queues it uses: the prefix of a customer, or {@link repairOwner}. All other pins share one. */
  readonly owner?: string | undefined
}

/** The owner of copies that replace lost ones, or move. No prefix of a token has a control character. */
export const repairOwner = '\0repair'

export interface LocalStatus {
  readonly status: Extract<
    Status,
    | 'cluster_error'
    | 'pin_queued'
    | 'pinning'
    | 'pinned'
    | 'pin_error'
    | 'unpin_queued'
    | 'unpinning'
    | 'unpin_error'
    | 'unpinned'
    | 'unexpectedly_unpinned'
  >
  readonly error: string
  /** Set if the status is `pin_error`. */
  readonly errorCode?: CopyErrorCode
  readonly attemptCount: number
  readonly priorityPin: boolean
  /** Unix milliseconds of the last change of status. */
  readonly timestamp: number
  readonly progress: FetchProgress | null
  /** Unix milliseconds of the next retry. If that is past, the retry is queued or runs. If absent, the next sweep retries. */
  readonly nextAttempt?: number
}

/** Why a Kubo that answers fails to store pins. */
export interface KuboFailure {
  readonly code: CopyErrorCode
  readonly text: string
  /** It gets no new pins. `false` while it gets some again, because only a pin can show that it has recovered. */
  readonly isExcluded: boolean
}

export interface TrackerCounts {
  readonly queued: number
  readonly pinning: number
  readonly failed: number
  readonly unpinning: number
  /** Wanted pins that this peer's Kubo holds. */
  readonly pinned: number
  /** Wanted pins that this peer's Kubo once had, and does not have whole now. */
  readonly lost: number
  /** Those among them with blocks that Kubo cannot read. Absent if there are none. */
  readonly unreadable?: number
  /** Copies that stay only because the trash holds them. Absent if there are none. */
  readonly held?: HeldCopies
}

export interface KeepOptions extends Abortable {
  /** Set for the root of an upload, for which a client waits. */
  readonly upload?: KeptUpload | undefined
}

export interface KeptUpload {
  /** It is one small block, so its pin may join a batch. */
  readonly isSmall: boolean
  readonly onProgress?: (() => void) | undefined
  /** Takes the place of `pin/add`. See `Blocks.pinWithoutLinks`. */
  readonly pinWithoutLinks?: ((options: Abortable) => Promise<boolean>) | undefined
}

export interface Tracker extends AsyncDisposable {
  /** Starts the background loops, which wait for a Kubo that does not answer. Returns at once. */
  start(): void
  /** Like {@link start}, but only finds out what Kubo has. Operations stay queued until {@link start} is called. */
  startSuspended(): void
  /** Has Kubo hold `pin` from now on. For each newer version, Kubo is asked again whether it has the pin. Returns at once. */
  want(pin: Wanted): void
  /** Removes a pin from Kubo as soon as no needed copy is lost by that. Manual pins stay. Returns at once. */
  release(cid: Cid, version: number, owner?: string): void
  /** Call it if a hold of `cid` has ended: its copy may have to go now. Returns at once. */
  review(cid: Cid): void
  /** Call it for a restored pin whose content no Kubo has. While it is wanted and missing here, it counts as lost instead of new. */
  markGone(cid: Cid): Promise<void>
  /** Call it if another member has made a copy in place of one that kept failing here with `error`. */
  onReplaced(error: string): Promise<void>
  /** Stops fetching a pin that is still wanted, until {@link recover}, or {@link want} with a newer version. */
  cancel(cid: Cid): void
  /** Records that a client has removed the manual pin of `cid` from Kubo, which a sweep would notice only later. */
  forgetManual(cid: Cid): Promise<void>
  /** Removes no copy of `cid` until the result is disposed, as while the pin of an upload is being agreed. Call {@link reconcile} after that. */
  retain(cid: Cid): Disposable
  /**
   * Pins content that is in Kubo's store, although no agreed pin asks this peer for it. A pin that Kubo has already stays as it is. A new one
   * is ours, and stays until the holders have their copies, if there are any.
   */
  keep(pin: NamedPin, options?: KeepOptions): Promise<void>
  /** Compares the wanted pin of one CID with its record, and starts the operation that it needs. */
  reconcile(cid: Cid): Promise<void>
  /**
   * Retries failed operations, and requests a sweep. With `cid`, checks the blocks of that pin, and retries only if it is incomplete.
   *
   * @param options.hasMissedChanges wanted pins have changed without {@link want} and {@link release}, as by a snapshot. Until they are
   * reconciled, a pin without an operation does not count as pinned
   * @returns how many operations were started
   */
  recover(options?: { cid?: Cid; hasMissedChanges?: boolean }): Promise<number>
  /** Checks the blocks of all pins now, without throttling, and repairs damaged ones. Returns at once. */
  scrubAll(): void
  /** The same with throttling, and harmless to repeat: see `ScrubPasses.requestThrottled`. */
  scrubInBackground(): void

  /** Hint: whether Kubo should skip announcing `cid` to the network when it pins it next. */
  skipProvide(cid: Cid, isSkipped: boolean): void
  /** Hint: all blocks of these pins are being written into Kubo. @returns also the roots that Kubo is `fetching` already */
  expectBlocks(roots: readonly Cid[]): ArrivingBlocks & { readonly fetching: readonly Cid[] }
  /** Hint: `cid` will probably be wanted in a moment, so its lookup in Kubo can begin now. */
  lookUpEarly(cid: Cid): void
  /**
   * Hint: a client waits for `cid`, so its operation goes before others. Until the result is disposed, `listener` is called after each
   * change of status or progress. With `wantsProgress: false` the pin may join a batch, which reports no progress. With `isBrief` the
   * client only asks for the status.
   */
  prioritize(cid: Cid, listener: () => void, options?: { readonly wantsProgress?: boolean; readonly isBrief?: boolean }): Disposable

  /** Whether Kubo has the pin now, and it is not known to be damaged. `false` while the CID has an operation. */
  hasPin(pin: Pick<Wanted, 'cid' | 'mode'>, options?: Abortable): Promise<boolean>
  /** Like {@link hasPin}, but all blocks must match their hashes, or the copy is marked as damaged. `false` during a long read: ask again. */
  verify(pin: Pick<Wanted, 'cid' | 'mode'>, options?: Abortable): Promise<boolean>
  /**
   * The status from the operation or the record, without asking Kubo. `cluster_error` for a copy in a Kubo that does not answer.
   *
   * @param wanted the version of the pin that this peer should hold, or `null` if it should not hold it
   */
  status(cid: Cid, wanted: Pick<Wanted, 'version'> | null): Promise<LocalStatus>
  /** Like {@link status}, but asks Kubo whether it has the pin. A pin that it has lost is pinned again. */
  confirmed(pin: Pick<Wanted, 'cid' | 'mode' | 'version'>, options?: Abortable): Promise<LocalStatus>
  /** The operations in memory that wait, run or have failed, in no order. {@link isPartial} says whether there are more. */
  operations(): Iterable<readonly [Cid, LocalStatus]>
  hasOperation(cid: Cid): boolean
  readonly isPartial: boolean
  /** The CIDs whose last operation has failed, also if it is no longer in memory. The pins of a few may have been removed since. */
  failures(): AsyncIterable<readonly [Cid, CopyRecord]>
  /** Whether a copy may be missing that is neither among the {@link operations} nor the {@link failures}. */
  readonly hasBacklog: boolean
  /** Within this time every pin was scrubbed or fetched. `null` until the first scrub has ended. Named as in the peers' reports. */
  readonly inspectionAgeMs: number | null
  /** Why Kubo does not let this peer scrub its pins. Empty if it does. */
  readonly inspectionError: string
  /** Whether the last check of this copy's blocks had no result, or Kubo refuses all checks. */
  isUnchecked(cid: Cid): boolean
  /** Milliseconds since the records were compared with all pins of Kubo. `null` until then, and again after an outage of Kubo or a loss of its content. */
  readonly recordsAgeMs: number | null
  counts(): TrackerCounts
  /** Wanted pins that Kubo has got since the start of this peer, and did not have whole before. */
  readonly arrived: number
  /** Bytes that running pins still have to fetch, as far as their size is known. */
  readonly missingBytes: number
  /** Why Kubo does not answer. Empty if it does. */
  readonly kuboError: string
  /** Milliseconds since Kubo stopped answering. `null` if it answers. */
  readonly kuboGoneMs: number | null
  /** Whether {@link kuboError} is due to a disk that hangs. */
  readonly isKuboDiskHung: boolean
  /** Whether Kubo answers, but has been unable to begin a pin for seconds, because a garbage collection has its pin lock or waits for it. */
  readonly isKuboBlocked: boolean
  /** Set until Kubo is seen to work again (`kubo-failures.ts`). */
  readonly kuboFailure: KuboFailure | undefined
  /** The text of that failure while this peer is to get no new pins. */
  readonly kuboPinError: string | undefined
}

/** What a comparison with the records needs of a wanted pin. */
export type WantedVersion = Pick<Wanted, 'cid' | 'mode' | 'version'>
