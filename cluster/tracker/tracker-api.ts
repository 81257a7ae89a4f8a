/** The types that the tracker (`tracker.ts`) takes from the rest of the peer, and gives to it. */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress, Multiaddr, PinMode, Status } from '../../src/types.ts'
import type { CopyErrorCode } from '../kubo/copy-errors.ts'
import type { HeldCopies } from './records.ts'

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

/** What a comparison with the records needs of a wanted pin. */
export type WantedVersion = Pick<Wanted, 'cid' | 'mode' | 'version'>
