/**
 * Pages of the pins that a token with a prefix sees. The cluster's indexes know only one name for each CID, which may be another owner's.
 * So all pins of the owner are read for each page, and only their index keys are kept.
 */
import { invalid } from '../../src/errors.ts'
import { matchesCid } from '../../src/text/cid-pattern.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin, PinQuery, PinsPage, ShownPin } from '../../src/types.ts'
import { cidPatternOf, formatCursor, hasStatus, requestedPage } from '../copies/pin-table.ts'
import { compare, meets } from '../state/pin-finder.ts'
import { indexKeyOf } from '../state/pin-rows.ts'

/** Time budget for filtering by status. A page ends with the pins that were found until then. */
const budgetMs = 300

interface Match {
  readonly cid: Cid
  readonly indexKey: Uint8Array
}

/**
 * @param pins all pins of the owner, as the owner sees them
 * @param withCopies loads pins with their copies, without those that were removed meanwhile
 * @throws ClusterError `invalid` for an invalid limit or cursor
 */
export async function ownPage(
  pins: AsyncIterable<Pin>,
  query: PinQuery,
  withCopies: (cids: readonly Cid[]) => Promise<readonly ShownPin[]>
): Promise<PinsPage> {
  const { search, metadata, peer, status, after, before } = query
  if (query.shortage !== undefined)
    throw invalid('copies are counted for the whole cluster, and this token is for some of the pins: choose them by status')
  const pattern = cidPatternOf(query)
  const wanted = status && new Set(status)
  const { isByName, isReverse, limit, indexKey, offset } = requestedPage(query)
  const found: Match[] = []
  for await (const pin of pins)
    if (matchesCid(pattern, pin.cid) && meets(pin, { part: search, metadata, peer, after, before }))
      found.push({ cid: pin.cid, indexKey: indexKeyOf(pin, cidBytes(pin.cid), isByName) })
  const rest = found
    .sort((one, other) => compare(one.indexKey, other.indexKey, isReverse))
    .filter(one => indexKey === null || compare(one.indexKey, indexKey, isReverse) > 0)
  const page: ShownPin[] = []
  const endMs = performance.now() + budgetMs
  let last: Match | undefined
  for (let at = 0; at < rest.length && page.length < limit; at += limit) {
    if (at > 0 && performance.now() > endMs) break
    const some = rest.slice(at, at + limit)
    const byCid = new Map((await withCopies(some.map(({ cid }) => cid))).map(pin => [pin.cid, pin]))
    for (const one of some) {
      if (page.length === limit) break
      last = one
      const pin = byCid.get(one.cid)
      if (pin !== undefined && (wanted === undefined || hasStatus(pin, wanted, query))) page.push(pin)
    }
  }
  const hasMore = last !== undefined && last !== rest.at(-1)
  const returnedSoFar = offset + page.length
  const total = status === undefined ? found.length : returnedSoFar
  return {
    pins: page,
    total,
    isTotalExact: status === undefined || !hasMore,
    next: hasMore && last ? formatCursor({ indexKey: last.indexKey, offset: returnedSoFar }) : null
  }
}
