/** The filter of the Trash page, as it is kept in the page's address, and removals as text. */

import type { TrashedRequest, TrashFilter } from '../../../src/api/trash.ts'
import { formatDateTime, sanitize, shortId } from '../../../src/status/format.ts'
import { tryCid } from '../../../src/text/codec.ts'

export interface PageFilter extends Omit<TrashFilter, 'entries'> {
  /** The name of a token with a prefix. */
  readonly owner?: string | undefined
}

export function trashHref({ cids, namePrefix, owner, removedBy, since, until }: PageFilter = {}): string {
  const given = Object.entries({ cid: cids?.[0], prefix: namePrefix, owner, by: removedBy, since, until })
  const query = new URLSearchParams(
    given.flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)] satisfies [string, string]]))
  )
  return `#/trash${query.size > 0 ? `?${query}` : ''}`
}

/** @returns a sentence instead if a value is wrong. Ignoring it would widen what Restore and Empty affect */
export function filterIn(params: URLSearchParams): PageFilter | string {
  const [cidText, namePrefix, owner, since, until] = ['cid', 'prefix', 'owner', 'since', 'until'].map(key => params.get(key) || undefined)
  const cid = cidText === undefined ? undefined : tryCid(cidText)
  if (cidText !== undefined && cid === undefined) return `“${sanitize(cidText, 80)}” is not a CID. A CID begins with baf or Qm.`
  if ([since, until].some(time => time !== undefined && !/^\d{1,14}$/.test(time))) return 'The address has a wrong time. Choose it again.'
  const timeOf = (text: string | undefined) => (text === undefined ? undefined : Number(text))
  // An empty author is a filter too: callers without a login.
  return { cids: cid && [cid], namePrefix, owner, removedBy: params.get('by') ?? undefined, since: timeOf(since), until: timeOf(until) }
}

/** Such as `of ann, removed by ci`. Empty without a filter. */
export function describeFilter({ cids, namePrefix, owner, removedBy, since, until }: PageFilter): string {
  const parts = [
    cids?.[0] && `for ${shortId(cids[0])}`,
    owner && `of ${sanitize(owner, 60)}`,
    namePrefix && `with names that begin with “${sanitize(namePrefix, 60)}”`,
    removedBy !== undefined && (removedBy === '' ? 'expired or removed without a login' : `removed by ${sanitize(removedBy, 60)}`),
    since !== undefined && `since ${formatDateTime(since)}`,
    until !== undefined && `until ${formatDateTime(until)}`
  ]
  return parts.filter(Boolean).join(', ')
}

/** Such as `was removed by ci on 3 May 2026, 10:17`. */
export function describeRemoval({ reason, removedBy: { name }, removedAt }: TrashedRequest): string {
  return `${{ expired: 'expired', removed: 'was removed', denied: 'was taken down' }[reason]}${name && ` by ${sanitize(name, 60)}`} on ${formatDateTime(removedAt)}`
}
