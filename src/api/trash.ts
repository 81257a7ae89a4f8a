/** Pin requests as their owners and operators see them, and the trash, which keeps removed requests. Times are Unix milliseconds. */
import { invalid } from '../errors.ts'
import type { Author, Cid, OwnedRequest } from '../types.ts'
import type { OfOwner, ReadOptions, Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields } from './descriptions.ts'
import { field, object, onlyField, optional } from './json/fields.ts'
import { authorJson } from './json/monitoring.ts'
import { requestJson } from './json/requests.ts'
import { choice, cid, count, flag, nullable, orEmpty, text, textList, texts, time } from './json/values.ts'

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
   * Purges requests from the trash for good, and ends the hold on their content. It needs a filter or `isAll`. Yields the number so
   * far; the last item is the total.
   * @throws ClusterError `invalid`, `no_leader`, `not_ready`
   */
  emptyTrash(options?: TrashFilter & WholeTrash & OfOwner & Signed): AsyncIterable<number>
}

// ---- JSON ----

export const trashedJson = object<TrashedRequest>({
  entry: field('entry', text),
  ...requestJson.fields,
  removedAt: field('removed', time),
  removedBy: field('removed_by', authorJson),
  reason: field('reason', choice(removalReasons, 'removed')),
  heldUntil: field('held_until', orEmpty(time)),
  deniedCid: optional('denied_cid', cid)
})
component(trashedJson, 'TrashedRequest', 'A request that was removed or has expired.', {
  entry: 'a unique id, since a CID can be in the trash several times',
  denied_cid: 'the CID of the deny rule that took the pin down, or ended its hold',
  removed: 'the time of the removal',
  removed_by: 'who removed it, from which address and through which port',
  held_until: 'the Kubos keep the content until then; empty: they do not, or no longer'
})

export const restoreOutcomeJson = object<RestoreOutcome>({
  result: field('result', choice(restoreResults, 'failed')),
  content: field('content', nullable(choice(contentStates, 'unknown'))),
  error: field('error', text),
  request: field('request', trashedJson)
})
component(restoreOutcomeJson, 'RestoreOutcome', 'What became of one request in the trash.', {
  result: '`exists`: its owner has pinned the CID again; only a `restored` request leaves the trash',
  content: '`present`: a Kubo has every block; `gone`: none has; `unknown`: not all have answered; `null` unless it was restored',
  error: 'why it has failed'
})

export const purgedJson = onlyField('purged', count)
describeFields(purgedJson, { purged: 'requests so far; the last line has the total' })

type Owned = Pick<OfOwner, 'owner'>

export const trashFilterJson = object<TrashFilter & Owned>({
  cids: optional('cids', textList(cid)),
  entries: optional('entries', texts),
  namePrefix: optional('name_prefix', text),
  owner: optional('owner', text),
  removedBy: optional('removed_by', text),
  since: optional('since', time),
  until: optional('until', time)
})

export const trashQueryJson = object<TrashQuery & Owned>({
  ...trashFilterJson.fields,
  cursor: optional('cursor', text),
  limit: optional('limit', count)
})
component(trashQueryJson, 'TrashQuery', 'Selects requests in the trash. A request must match all given fields.', {
  cids: 'an empty list selects nothing',
  entries: 'values of `entry`; an empty list selects nothing',
  owner: 'a token with a prefix',
  removed_by: 'a user or a token; empty: callers that needed neither, and expiry',
  since: 'the earliest time of the removal',
  until: 'the latest time of the removal',
  cursor: 'the last `entry` of the page before'
})

/** A call that changes the trash has a filter, or says that it means all of it. */
export interface WholeTrash {
  readonly isAll?: boolean | undefined
}

export const purgeJson = object<TrashFilter & Owned & WholeTrash>({ ...trashFilterJson.fields, isAll: optional('all', flag) })
component(purgeJson, 'TrashSelection', 'A filter, or `all`.', { all: 'instead of a filter: every request that the caller sees' })

export const restoreJson = object<RestoreOptions & Owned & WholeTrash>({ ...purgeJson.fields, withExpired: optional('expired', flag) })
component(restoreJson, 'RestoreSelection', 'A filter, or `all`.', {
  expired: 'also restores requests whose expiry has passed; they come back without one'
})

export function hasFilter(options: TrashFilter & Owned): boolean {
  return Object.keys(trashFilterJson.write(options)).length > 0
}

/** A missing filter mostly comes from an unset variable. @throws ClusterError `invalid` */
export function requireSelection(options: TrashFilter & Owned & WholeTrash): void {
  if (Boolean(options.isAll) === hasFilter(options)) throw invalid('to empty the trash, give either a filter or isAll')
}

// ---- calls ----

export const trashCalls: Declarations<TrashApi> = {
  trash: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' },
  restoreTrash: { route: null, optionsAt: 0, right: 'pin', customers: 'filtered', isSigned: true },
  // With a lower right, a stolen token could end the protection that the trash gives.
  emptyTrash: { route: null, optionsAt: 0, right: 'administer', customers: 'refused', isSigned: true }
}
