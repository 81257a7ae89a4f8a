/** The block index as the rest of the peer sees it: which copies contain a block, on this peer and on all members. */
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../../src/types.ts'

/** A *copy* is a pin that this peer's Kubo has for the cluster: wanted, held by the trash, or not removed yet. Manual pins are not indexed. */
export interface BlockIndex {
  /** Keeps the index built and current until the result is disposed of. */
  need(): Disposable
  /** `null` while nothing needs the index. */
  readonly status: IndexStatus | null
  /**
   * The roots of the indexed copies that have a block with this multihash, under any codec, also as their root. It reads page by page, so
   * the caller may be slow, and may remove the pins meanwhile. Only complete if {@link status} says so before the call.
   *
   * @throws ClusterError `not_ready` if nothing needs the index, or it cannot be opened
   */
  copiesWith(multihash: Uint8Array, options?: Abortable): AsyncIterable<Cid>
  /**
   * Called with each batch of blocks that {@link copiesWith} has begun to find, and again if their copy is restored from the trash. The
   * first batch of a copy has its root. It is not repeated after a crash. Must neither throw nor wait.
   */
  onIndexed(listener: (root: Cid, multihashes: readonly Uint8Array[]) => void): Disposable
}

export interface IndexStatus {
  /** Every copy was read, except for `failed` and `damaged` ones. */
  readonly isCurrent: boolean
  /** Copies whose blocks are all in the index. */
  readonly indexed: number
  /** Copies that have not been read yet. An estimate, which can be 0 while the index is compared with the copies after a start. */
  readonly waiting: number
  /** Copies that Kubo could not read to their end, although they count as complete. They are tried again. */
  readonly failed: number
  /** Copies that lack blocks. They are indexed up to the first missing one, and again after their repair. */
  readonly damaged: number
  readonly blocks: number
  /** Why the index makes no progress. Empty if it does. */
  readonly error: string
}

/** Searches the indexes of all members. */
export interface BlockSearch {
  /**
   * Finds the copies that contain the multihash of `cid`, each root once. The members begin to build their indexes if nothing else needs
   * them, and keep them for an hour. Until these are current, or for `waitMs`, it yields `progress` every second. Then come the roots, and
   * one `end`.
   *
   * A root need not be pinned: the trash may hold it. A pin that no member has fetched yet is found only if `cid` is its root.
   */
  search(cid: Cid, options?: { readonly waitMs?: number } & Abortable): AsyncIterable<SearchItem>
}

export type SearchItem =
  | { readonly kind: 'progress'; readonly members: readonly SearchedMember[] }
  /** `peers` have the copy in their index. */
  | { readonly kind: 'root'; readonly cid: Cid; readonly peers: readonly PeerId[] }
  /** `isComplete`: every member has answered from a current index without failed or damaged copies. */
  | { readonly kind: 'end'; readonly isComplete: boolean; readonly members: readonly SearchedMember[] }

export type SearchedMember = { readonly peer: PeerId; readonly name: string } & (
  | { readonly state: 'answered'; readonly index: IndexStatus }
  | { readonly state: 'unreachable' }
)
