/** Pages of an owner's pins that have too few copies. A few come from the last count. Many are filtered from the owner's other pages. */
import type { ListOptions } from '../../../src/api/call-options.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { tryCid } from '../../../src/text/codec.ts'
import { type Cid, type PinQuery, type PinsPage, pageLimitMax, type ShortageKind, type ShownPin } from '../../../src/types.ts'
import { sortedAfter } from '../../copies/cid-pages.ts'
import { queryPinsMax } from '../../copies/endpoints.ts'
import type { OwnShortages } from './own-shortage.ts'

export interface ShortPageParts {
  readonly prefix: string
  readonly shortages: Pick<OwnShortages, 'of' | 'candidates' | 'select'>
  /** A page of the owner's pins, for a query without `shortage`. */
  readonly page: (query: PinQuery & Abortable) => Promise<PinsPage>
  /** The owner's view of these pins, without those that were removed meanwhile. */
  readonly shown: (cids: readonly Cid[], options: Abortable) => Promise<readonly ShownPin[]>
}

const limitDefault = 50
/** Time budget for filtering. A page ends with the pins that were found until then. */
const budgetMs = 300
/** Begins a cursor in the kept CIDs. No other cursor has a colon. */
const keptMark = 'short:'

/** @throws ClusterError `invalid`; `conflict` if the list can no longer be continued */
export async function ownShortPage(parts: ShortPageParts, query: PinQuery & ListOptions): Promise<PinsPage> {
  const { prefix, shortages } = parts
  const { shortage: kind = 'short', limit = limitDefault, cursor, signal, reader: _, owner: _owner, ...filters } = query
  if (kind === 'stuck' || kind === 'unplaced')
    throw invalid(`the pins that are ${kind} are listed for the whole cluster only: yours with too few copies are "short"`)
  if (!Number.isInteger(limit) || limit < 1 || limit > pageLimitMax) throw invalid(`a page has 1 to ${pageLimitMax} pins`)
  const isUnfiltered = Object.values(filters).every(value => value === undefined || value === '' || JSON.stringify(value) === '{}')
  const after = cursor?.startsWith(keptMark) ? tryCid(cursor.slice(keptMark.length)) : undefined
  const kept = isUnfiltered && (!cursor || after !== undefined) ? await shortages.candidates(prefix, { signal }) : undefined
  if (after !== undefined && kept === undefined)
    throw new ClusterError({ code: 'conflict' }, 'the state of your pins has changed too much to continue: begin with the first page')
  const { pins, next } = kept
    ? await fromKept(parts, kind, sortedAfter(kept, after ?? null), { limit, signal })
    : await filtered(parts, kind, { ...filters, cursor, limit, signal })
  const isWhole = !cursor && next === null
  const counted = isUnfiltered && !isWhole ? (await shortages.of(prefix, { signal }))?.shortage[kind] : undefined
  return { pins, next, total: Math.max(pins.length, counted ?? 0), isTotalExact: isWhole || counted !== undefined }
}

type Found = Pick<PinsPage, 'pins' | 'next'>

async function fromKept(
  { prefix, shortages, shown }: ShortPageParts,
  kind: ShortageKind,
  cids: readonly Cid[],
  { limit, signal }: { readonly limit: number } & Abortable
): Promise<Found> {
  const found: Cid[] = []
  for (let at = 0; at < cids.length && found.length <= limit; at += queryPinsMax)
    found.push(...(await shortages.select(prefix, kind, cids.slice(at, at + queryPinsMax), { signal })))
  return { pins: await shown(found.slice(0, limit), { signal }), next: found.length > limit ? `${keptMark}${found[limit - 1]}` : null }
}

async function filtered(
  { prefix, shortages, page }: ShortPageParts,
  kind: ShortageKind,
  { limit, ...query }: PinQuery & { readonly limit: number } & Abortable
): Promise<Found> {
  const found: ShownPin[] = []
  const endMs = performance.now() + budgetMs
  for (let { cursor } = query, size = pageLimitMax; ;) {
    const { pins, next } = await page({ ...query, cursor, limit: size })
    const selected = await shortages.select(
      prefix,
      kind,
      pins.map(({ cid }) => cid),
      query
    )
    const matches = pins.filter(({ cid }) => selected.has(cid))
    const surplus = matches[limit - found.length]
    // The cursor must not pass a pin that does not fit, so a shorter page is read.
    size = surplus === undefined ? pageLimitMax : pins.indexOf(surplus)
    if (surplus !== undefined) continue
    found.push(...matches)
    if (next === null || found.length === limit || performance.now() > endMs) return { pins: found, next }
    cursor = next
  }
}
