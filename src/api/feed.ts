/**
 * The change feed of `ClusterApi.feed`. Each item carries the full current value and not a delta, so duplicates are harmless, and a reader
 * that reconnects gets only the latest value.
 */
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid, ClusterEvent, Overview, PeerHealth, PeerId, PeerStatus, Pin } from '../types.ts'
import type { Scoped } from './call-options.ts'

export const changeKinds = ['pin', 'copy', 'peers', 'problems', 'event'] as const
export type ChangeKind = (typeof changeKinds)[number]

/** A pin was added, changed or removed. */
export interface PinItem {
  readonly kind: 'pin'
  readonly cid: Cid
  /** The name of the pin; the last one if it was removed. */
  readonly name: string
  /** Names that the pin had shortly before. Absent if it had no others. */
  readonly formerNames?: readonly string[]
  /** `null`: the pin was removed. */
  readonly pin: Pin | null
}

/** The status or the progress of a pin on one peer. */
export interface CopyItem {
  readonly kind: 'copy'
  readonly cid: Cid
  /** The name of the pin; the last one if it was removed. */
  readonly name: string
  readonly peer: PeerId
  /** As in {@link PinStatus.peers}, but without the addresses of the Kubo. */
  readonly copy: PeerStatus
}

/** All members. Sent when one joins, leaves, becomes unreachable, returns or gets another duty; for other fields at most every 10 s. */
export interface PeersItem {
  readonly kind: 'peers'
  readonly peers: readonly PeerHealth[]
}

/** All current problems. Sent when one begins or ends, and at most every 10 s if only their texts change. */
export interface ProblemsItem {
  readonly kind: 'problems'
  readonly problems: Overview['problems']
}

export interface EventItem {
  readonly kind: 'event'
  readonly event: ClusterEvent
}

/**
 * The reader may have missed changes, and has to read these lists again. All later changes come through the feed. This is also the first
 * item of a new feed.
 */
export interface ResetItem {
  readonly kind: 'reset'
  readonly lists: readonly ('pins' | 'copies')[]
  /** Only the copies on this peer; `null`: everything. */
  readonly peer: PeerId | null
  readonly reason: string
}

export type Change = PinItem | CopyItem | PeersItem | ProblemsItem | EventItem | ResetItem

/** A gap in the feed: changes of this kind are currently not reported. */
export interface MissingNews {
  readonly kind: 'pin' | 'copy'
  /** The peer that does not report them. */
  readonly peer: PeerId
  readonly peerName: string
  readonly reason: string
}

/** A batch of changes. If nothing changes, an empty page is sent every few seconds as a heartbeat. */
export interface FeedPage {
  readonly items: readonly Change[]
  /** The cursor that resumes after this page, also on another peer. Pass it as `since`. */
  readonly place: string
  readonly missing: readonly MissingNews[]
}

/** Selects changes. Resets are never left out if they concern a selected kind. */
export interface FeedFilter {
  readonly kinds?: readonly ChangeKind[] | undefined
  /** Only these pins and their copies. */
  readonly cids?: readonly Cid[] | undefined
  /** Only pins with this substring in their name, and their copies. Case-insensitive. */
  readonly search?: string | undefined
}

export interface FeedOptions extends FeedFilter, Abortable {
  /** {@link FeedPage.place} of the last page that the reader got, or the index of an export. Default: from now on. */
  readonly since?: string | undefined
}

export interface FeedApi {
  /**
   * The change feed, until the caller stops reading. A reader can resume after its last page, also on another peer. Delivery is at least
   * once: where the peer cannot guarantee that, an item of the kind `reset` says which lists to read again.
   * @throws ClusterError `not_ready`, also later if this peer cannot continue
   */
  feed(options?: FeedOptions & Scoped): AsyncIterable<FeedPage>
}
