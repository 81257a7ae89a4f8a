/** Pin requests and the trash as JSON of the REST API. */
import type { OfOwner } from '../call-options.ts'
import {
  contentStates,
  type OwnedRequest,
  type RestoreOptions,
  type RestoreOutcome,
  removalReasons,
  restoreResults,
  type TrashedRequest,
  type TrashFilter,
  type TrashQuery
} from '../trash.ts'
import { converted, field, object, optional } from './fields.ts'
import { authorJson } from './monitoring.ts'
import { choice, cid, count, flag, integer, multiaddr, nullable, orEmpty, text, textList, textMap, texts, time } from './values.ts'

export const requestJson = object<OwnedRequest>({
  cid: field('cid', cid),
  id: field('id', text),
  owner: field('owner', text),
  name: field('name', text),
  metadata: field('metadata', textMap),
  origins: field('origins', textList(multiaddr)),
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  expireAt: field('expire_at', orEmpty(time)),
  createdAt: field('created', time),
  createdBy: field('created_by', text)
})

export const trashedJson = object<TrashedRequest>({
  entry: field('entry', text),
  ...requestJson.fields,
  removedAt: field('removed', time),
  removedBy: field('removed_by', authorJson),
  reason: field('reason', choice(removalReasons, 'removed')),
  heldUntil: field('held_until', orEmpty(time)),
  deniedCid: optional('denied_cid', cid)
})

export const restoreOutcomeJson = object<RestoreOutcome>({
  result: field('result', choice(restoreResults, 'failed')),
  content: field('content', nullable(choice(contentStates, 'unknown'))),
  error: field('error', text),
  request: field('request', trashedJson)
})

export const purgedJson = converted(object<{ readonly purged: number }>({ purged: field('purged', count) }), {
  read: ({ purged }) => purged,
  write: (purged: number) => ({ purged })
})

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

/** A call that changes the trash has a filter, or says that it means all of it. */
export interface WholeTrash {
  readonly isAll?: boolean | undefined
}

export const purgeJson = object<TrashFilter & Owned & WholeTrash>({ ...trashFilterJson.fields, isAll: optional('all', flag) })

export const restoreJson = object<RestoreOptions & Owned & WholeTrash>({ ...purgeJson.fields, withExpired: optional('expired', flag) })

export function hasFilter(options: TrashFilter & Owned): boolean {
  return Object.keys(trashFilterJson.write(options)).length > 0
}
