/** Pin requests as their owners and operators see them, and the trash, which keeps removed requests. Times are Unix milliseconds. */
import type { Author, Cid, Multiaddr } from '../types.ts'
import type { OfOwner, ReadOptions, Signed } from './call-options.ts'

/** One owner's wish to keep a CID pinned. */
export interface OwnedRequest {
  readonly cid: Cid
  /** Unique among the requests of the CID. */
  readonly id: string
  /** The token under whose prefix the name is. Without one: the user that made the request, or empty. */
  readonly owner: string
  readonly name: string
  readonly metadata: Readonly<Record<string, string>>
  readonly origins: readonly Multiaddr[]
  readonly replicationMin: number
  readonly replicationMax: number
  /** `null` if it never expires. */
  readonly expireAt: number | null
  readonly createdAt: number
  /** The user or the token that made it; empty if the port needed neither. */
  readonly createdBy: string
}

/** `denied`: a deny rule took the pin down. A position in this list is stored, so the order must not change. */
export const removalReasons = ['removed', 'expired', 'denied'] as const
export type RemovalReason = (typeof removalReasons)[number]

export interface TrashedRequest extends OwnedRequest {
  /** Unique in the trash. A CID can be there many times. */
  readonly entry: string
  readonly removedAt: number
  /** Empty texts if the request expired. A token with a prefix sees only authors under that prefix. */
  readonly removedBy: Author
  readonly reason: RemovalReason
  /** The CID of the deny rule that has taken the pin down, or ended its hold. While that rule exists, the request cannot be restored. */
  readonly deniedCid?: Cid | undefined
  /** The Kubos keep the content until then (`flotilla.unpin_delay`). `null`: they do not, or no longer. */
  readonly heldUntil: number | null
}

/** Selects requests in the trash. A request must match all given fields. */
export interface TrashFilter {
  readonly cids?: readonly Cid[] | undefined
  /** Values of {@link TrashedRequest.entry}. */
  readonly entries?: readonly string[] | undefined
  readonly namePrefix?: string | undefined
  /** The name of the user or the token that removed the request; empty for callers that needed neither. */
  readonly removedBy?: string | undefined
  /** Limits for the time of the removal, both inclusive. */
  readonly since?: number | undefined
  readonly until?: number | undefined
}

export interface TrashQuery extends TrashFilter {
  /** Continues a list after this {@link TrashedRequest.entry}. */
  readonly cursor?: string | undefined
  readonly limit?: number | undefined
}

export interface RestoreOptions extends TrashFilter {
  /** Also restores requests whose expiry has passed. They come back without one. */
  readonly withExpired?: boolean | undefined
}

/**
 * `restored`: the request is back. `exists`: its owner has pinned the CID again, and that request stays as it is. `expired`: its expiry has
 * passed. `failed`: see the error. In the last three cases it stays in the trash.
 */
export const restoreResults = ['restored', 'exists', 'expired', 'failed'] as const
export type RestoreResult = (typeof restoreResults)[number]

/** `present`: a Kubo of the cluster has every block. `gone`: all have answered, and none has. `unknown`: neither was confirmed. */
export const contentStates = ['present', 'gone', 'unknown'] as const
export type ContentState = (typeof contentStates)[number]

export interface RestoreOutcome {
  readonly request: TrashedRequest
  readonly result: RestoreResult
  /** `null` unless the request was restored. */
  readonly content: ContentState | null
  /** Empty unless it failed. */
  readonly error: string
}

export interface TrashApi {
  /** Removed and expired requests, the latest removal first. @throws ClusterError `invalid`, `not_ready` before the first item */
  trash(query?: TrashQuery & OfOwner & ReadOptions): AsyncIterable<TrashedRequest>

  /**
   * Brings requests back from the trash, as they were. Yields one outcome for each request that the options select; without a filter, that
   * is all of them. Other requests for the same CIDs stay as they are.
   * @throws ClusterError `invalid`, `no_leader`, `not_ready`
   */
  restoreTrash(options?: RestoreOptions & OfOwner & Signed): AsyncIterable<RestoreOutcome>

  /**
   * Purges requests from the trash for good, and ends the hold on their content. Yields the number so far; the last item is the total.
   * @throws ClusterError `invalid`, `no_leader`, `not_ready`
   */
  emptyTrash(options?: TrashFilter & OfOwner & Signed): AsyncIterable<number>
}
